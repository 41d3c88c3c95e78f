"""Checks each request of `undo` against the rule on data, for seeded histories and flags.

The generator knows what it has built, so the check shares no code with the rule.
"""

import re
from copy import deepcopy
from random import Random
from typing import NamedTuple

import pytest

from countersign.kube.document import get_mapping, get_name, get_string
from tests.features.undo.cli._databases import build_claim, owned_by
from tests.features.undo.cli._history import STORE, build
from tests.support.objects import KIRO

TRIGGER = ("metadata", "labels", "cleanup.kyverno.io/ttl")
POLICY = ("metadata", "annotations", "example.com/deletion-policy")
SIZE = ("spec", "size")
IMAGE = ("spec", "template", "spec", "containers")
HARMLESS = (
    ("metadata", "labels", "helm.sh/chart"),
    ("metadata", "annotations", "reconcile.fluxcd.io/requestedAt"),
    ("spec", "template", "metadata", "labels", "version"),
)
UNKNOWN_DATABASE = (TRIGGER, POLICY, SIZE)
KNOWN_DATABASE = (*UNKNOWN_DATABASE, IMAGE)
FIELDS = (*KNOWN_DATABASE, *HARMLESS)
FLAGS = ("created", "replace", "accept_loss", "finish_deletions", "into_existing")


class Sort(NamedTuple):
    kind: str
    risky: tuple = ()
    may_be_deleted: bool = False
    finalizer: str = ""
    dependent: dict | None = None


SORTS = {
    "topic": Sort("KafkaTopic", KNOWN_DATABASE),
    "release": Sort("HelmRelease", KNOWN_DATABASE),
    # A restored CRD loses its time to live.
    "definition": Sort("CustomResourceDefinition", (POLICY, SIZE, IMAGE)),
    "cloud": Sort("Ledger", UNKNOWN_DATABASE, finalizer="example.com/drop"),
    "operated": Sort("Ledger", UNKNOWN_DATABASE, dependent=build_claim()),
    "stack": Sort("Ledger", dependent=build("Kafka", "part")),
    "source": Sort("HelmChart", UNKNOWN_DATABASE, may_be_deleted=True),
    "scaler": Sort("Ledger", may_be_deleted=True, finalizer="finalizer.keda.sh"),
    "web": Sort("Deployment", may_be_deleted=True),
    "settings": Sort("ConfigMap", may_be_deleted=True),
}


def write_field(document, path, number):
    """A greater number is a later deadline."""
    for key in path[:-1]:
        document = document.setdefault(key, {})
    value = f"{number}d"
    document[path[-1]] = [{"name": "main", "image": value}] if path == IMAGE else value


def read_fields(document, paths):
    return [get_mapping(document, *path[:-1]).get(path[-1]) for path in paths]


def generate_history(shop, random, name):
    """Returns the object's last version. The agent makes at least one of its changes."""
    sort = SORTS[name]
    document = build(sort.kind, name, "" if name == "definition" else "shop")
    if sort.finalizer:
        document["metadata"]["finalizers"] = [sort.finalizer]
    for path in FIELDS:
        write_field(document, path, 1)
    live = shop.create(document, random.choice(["", "", KIRO]))
    for number in range(2, random.randint(3, 6)):
        by = KIRO if number == 2 else random.choice(["", KIRO, KIRO])
        write_field(document, random.choice(FIELDS), number)
        if random.random() < 0.2:
            shop.delete(document, by)
            live = shop.create(document, random.choice(["", KIRO]))
        else:
            shop.update(document, by, **deepcopy(document))
    if sort.dependent:
        between = shop.create(build("ConfigMap", f"of-{name}", metadata=owned_by(live)))
        owners = owned_by(random.choice([live, between]))
        shop.create(sort.dependent | {"metadata": sort.dependent["metadata"] | owners})
    elif random.random() < 0.25:
        shop.delete(document)
    return document


@pytest.mark.parametrize("seed", range(60))
def test_no_request_breaks_the_rule(shop, monkeypatch, seed):
    random = Random(seed)
    latest = {name: generate_history(shop, random, name) for name in SORTS}
    allowed = random.sample(sorted(SORTS), random.randint(0, 3))
    send = shop.send_raw_request
    writes = []

    def check_and_send(verb, path, document=None):
        name = path.rpartition("/")[2] if verb == "delete" else get_name(document)
        if verb != "get" and STORE not in path and name in SORTS:
            writes.append(name)
            sort = SORTS[name]
            if verb == "delete":
                assert sort.may_be_deleted, name
            else:
                if name not in allowed:
                    before = read_fields(latest[name], sort.risky)
                    assert read_fields(document, sort.risky) == before, name
                latest[name] = document
        return send(verb, path, document)

    def add_finalizer(document):
        if finalizer := SORTS[get_name(document)].finalizer:
            document["metadata"]["finalizers"] = [finalizer]

    monkeypatch.setattr(shop, "send_raw_request", check_and_send)
    shop.mutate = add_finalizer
    reversals = []
    for _ in range(2):
        flags = {flag: random.random() < 0.5 for flag in FLAGS}
        allow = [f"{get_string(latest[name], 'kind')}/{name}" for name in allowed]
        status = shop.undo(allow=allow, privileged=True, **flags)
        for name in re.findall(r"(\w+) needs your consent", shop.shown):
            assert (status, bool(SORTS[name].risky), name in allowed) == (1, True, False)
        assert not re.search("countersign undo .*--allow", shop.shown)
        reversals += re.findall(r"undo (undo-\w+) --created", shop.shown)
    for reversal in reversed(reversals):
        shop.undo(reversal, created=True, privileged=True, accept_loss=True)
    assert writes


@pytest.mark.parametrize("path", FIELDS, ids="/".join)
@pytest.mark.parametrize("name", ["topic", "cloud", "scaler", "web"])
def test_only_risky_fields_get_a_question(shop, name, path):
    sort = SORTS[name]
    document = build(sort.kind, name, metadata={"finalizers": [sort.finalizer]})
    write_field(document, path, 1)
    shop.create(document)
    write_field(document, path, 2)
    shop.update(document, **document)
    asks = path in sort.risky
    assert (shop.undo(privileged=True), not shop.calls) == (int(asks), asks)
