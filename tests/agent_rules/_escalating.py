"""Builds an agent's requests, and evaluates the compiled agent rules against them."""

from dataclasses import replace

from countersign.api.names import LABEL_AGENT
from countersign.rbac.privileged_accounts import AT_LEAST, KUBE_SYSTEM, Strength
from tests.policies import _hardened as hardened
from tests.policies._hardened import DEFAULT, IDENTITIES, SITE
from tests.policies._hardened import ask as asking
from tests.support.admission import at_the_door
from tests.support.agent_rules import guards

STRENGTH = Strength(
    accounts=AT_LEAST.accounts | {("shop", "known"), ("ops", "*")},
    namespaces=frozenset({KUBE_SYSTEM, "shop", "ops"}),
    deep=frozenset({KUBE_SYSTEM, "ops"}),
    far=frozenset({KUBE_SYSTEM, "shop", "ops"}),
    everywhere=frozenset({"strong", "runs"}),
    inside=frozenset({"strong"}),
    roles=frozenset({("shop", "strong")}),
)
ALL = guards(SITE, IDENTITIES, (DEFAULT,), strength=STRENGTH)


def ask(operation, resource, new=None, old=None, **more):
    """With the label that our mutating policy puts on what agents write."""
    if isinstance(new, dict) and "metadata" in new and "/" not in resource:
        labels = {**new["metadata"].get("labels", {}), LABEL_AGENT: "kiro"}
        new = {**new, "metadata": {**new["metadata"], "labels": labels}}
    return asking(operation, resource, new, old, **more)


WITHOUT_THE_DOOR = [
    guards(replace(SITE, **{why: True}), IDENTITIES, (DEFAULT,), strength=STRENGTH)
    for why in ("older_webhooks", "sleeps")
]


def is_refused(asked, *words, built=ALL):
    """Also by the policies that take the webhook's place."""
    hardened.is_refused(asked, *words, built=built)
    # An older webhook reads the pod itself.
    if built is ALL and (asked.operation != "CONNECT" or not asked.read):
        for each in WITHOUT_THE_DOOR:
            hardened.is_refused(asked, built=each)


def passes(asked):
    """Also while no webhook answers, except for `exec`."""
    for each in (ALL, *WITHOUT_THE_DOOR):
        hardened.passes(asked, built=each)
    assert set(at_the_door(ALL, asked)) <= {"agents-pods"}
