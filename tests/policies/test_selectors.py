"""Another mutating webhook can drop any of our labels. No selector may then let a request pass."""

import re
from dataclasses import replace

from countersign.api.names import GROUP
from tests.docs.admission_objects import compile_objects
from tests.policies._cluster import IDENTITIES, MANY_ENVIRONMENTS, SITE
from tests.support.agent_rules import compile_admission_objects
from tests.support.objects import HOUR

REQUIRED_ON_NAMESPACES = (
    "The policy countersign-label denies a write that drops this label. If the operator cannot "
    "set it, the environment's condition says so, and `protect` and `doctor` fail."
)
# By a pattern for the webhook or binding, and by label: why a missing label fails closed.
REASONS = {
    (r"(people|everyone)(-trial)?-(inside|listed)\..*", "protected"): REQUIRED_ON_NAMESPACES,
    (r"countersign-stand-in-(people|everyone)-inside", "protected"): REQUIRED_ON_NAMESPACES,
    (r"people\.history\..*", "protected"): REQUIRED_ON_NAMESPACES,
    (r"people-0\.label\..*", "protected"): "An object without a creator is nobody's own work.",
    ("countersign-volume-hold", "kept"): "Without the label, nothing calls the disk retained.",
}


def list_selectors(tree, owner=""):
    """Yields each selector in the tree, with the name of its webhook or admission object."""
    if isinstance(tree, list):
        for child in tree:
            yield from list_selectors(child, owner)
    elif isinstance(tree, dict):
        owner = tree.get("metadata", tree).get("name", owner)
        for key, child in tree.items():
            if key.endswith("Selector"):
                yield owner, child
            else:
                yield from list_selectors(child, owner)


def list_our_labels(selector):
    expressions = selector.get("matchExpressions", [])
    keys = [*selector.get("matchLabels", {}), *(expression["key"] for expression in expressions)]
    return [key.rpartition("/")[2] for key in keys if GROUP in key]


def test_each_selector_on_one_of_our_labels_has_a_reason():
    with_many = compile_admission_objects(
        replace(SITE, mutating=False),
        IDENTITIES,
        [replace(environment, own_work=HOUR) for environment in MANY_ENVIRONMENTS],
    )
    found = set()
    for name, selector in list_selectors([*compile_objects(), *(each.body for each in with_many)]):
        for label in list_our_labels(selector):
            known = (key for key in REASONS if re.fullmatch(key[0], name) and key[1] == label)
            found.add(next(known, (name, label)))
    assert found == set(REASONS), "select by something else, or say why a missing label is safe"
