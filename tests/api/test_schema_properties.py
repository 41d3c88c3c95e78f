"""Properties that hold for every object: a parser raises only MalformedObjectError, and a rendered
object parses back to the same value.
"""

import json
from datetime import UTC, datetime

from hypothesis import example, given
from hypothesis import strategies as st

from countersign.api.types import (
    Change,
    ChangeRequest,
    Cluster,
    Losses,
    Meta,
    Requester,
    Target,
)
from countersign.api.v1alpha1 import (
    MalformedObjectError,
    parse_change_request,
    parse_namespace,
    render_change_request,
)
from countersign.kube.document import parse_json
from tests.api._parsers import PARSERS
from tests.support.resource_cases import SPECS

text = st.text(st.characters(exclude_categories=["Cs"]), max_size=20)
some = st.text(st.characters(exclude_categories=["Cs"]), min_size=1, max_size=20)
digests = st.just("") | st.binary(min_size=32, max_size=32).map(lambda raw: f"sha256:{raw.hex()}")
counts = st.sampled_from([None, 0, 1, 1000])

change_requests = st.builds(
    ChangeRequest,
    meta=st.builds(Meta, name=some),
    cluster=st.builds(Cluster, name=some, uid=some),
    operation=st.sampled_from(["CREATE", "UPDATE", "DELETE"]),
    target=st.builds(
        Target,
        group=st.sampled_from(["", "apps", "kube-countersign.dev"]),
        version=some,
        resource=some,
        name=some,
        namespace=text,
        uid=text,
    ),
    change=st.builds(Change, old=digests, new=digests, lines=st.lists(text, max_size=5).map(tuple)),
    losses=st.builds(Losses, volumes=counts, load_balancers=counts),
    requester=st.builds(
        Requester,
        username=some,
        key=some,
        agents=st.lists(some, max_size=3).map(tuple),
        sponsors=st.lists(some, max_size=3).map(tuple),
    ),
    environments=st.lists(some, max_size=3).map(tuple),
    required=st.integers(1, 21),
    round=st.integers(1, 1000),
    expires_at=st.datetimes(
        datetime(2020, 1, 1),  # noqa: DTZ001  # the bounds are naive by contract
        datetime(2100, 1, 1),  # noqa: DTZ001  # these bounds are naive too
        timezones=st.just(UTC),
    ).map(lambda time: time.replace(microsecond=0)),
    statement=some,
)

json_values = st.recursive(
    st.none()
    | st.booleans()
    | st.integers()
    | st.floats(allow_nan=False, allow_infinity=False)
    | text,
    lambda inner: st.lists(inner, max_size=4) | st.dictionaries(text, inner, max_size=4),
    max_leaves=8,
)


@given(change_requests)
def test_rendered_change_request_parses_back_to_the_same_value(request):
    written = json.dumps(render_change_request(request))
    assert parse_change_request(parse_json(written)) == request


@given(st.data())
def test_arbitrary_value_in_any_field_raises_only_the_parsers_own_error(data):
    kind = data.draw(st.sampled_from(sorted(SPECS)))
    obj = json.loads(json.dumps({"kind": kind, "metadata": {"name": "it"}, "spec": SPECS[kind]}))
    place, key = data.draw(st.sampled_from(list(_walk_containers_and_keys(obj))))
    place[key] = data.draw(json_values)
    try:
        PARSERS[kind](parse_json(json.dumps(obj)))
    except MalformedObjectError as error:
        assert str(error)  # noqa: PT017  # both success and this error are fine; any other exception fails the test


@given(st.dictionaries(st.sampled_from(["metadata", "spec", "status", "kind"]), json_values))
@example({"metadata": {"name": "a", "labels": {"x": None}, "annotations": 7}})
def test_arbitrary_namespace_json_is_parsed_or_rejected_cleanly(obj):
    try:
        namespace = parse_namespace(parse_json(json.dumps(obj)))
    except MalformedObjectError:
        return
    assert namespace.meta.name
    assert all(
        isinstance(value, str)
        for value in [*namespace.labels.values(), *namespace.annotations.values()]
    )


def _walk_containers_and_keys(tree):
    for key, value in tree.items() if isinstance(tree, dict) else enumerate(tree):
        yield tree, key
        if isinstance(value, dict | list):
            yield from _walk_containers_and_keys(value)
