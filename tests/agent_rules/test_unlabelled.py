"""An update does not label a custom resource, so no rule on one may depend on the agent label."""

from dataclasses import replace

import pytest

from countersign.agent_rules.deletion_triggers import list_rules
from countersign.agent_rules.finalizers import FINALIZER_RULE
from countersign.agent_rules.owners import OWNER_RULE
from countersign.api.built_in_groups import BUILT_IN_GROUPS
from countersign.api.data_owners import GITOPS_KINDS, ObservedOwners
from countersign.api.types import GroupResource
from countersign.policies.agent_label import list_kinds_that_get_agent_label
from tests.agent_rules._escalating import PRIVILEGED, without_room_for_rules
from tests.policies._hardened import DEFAULT, IDENTITIES, SITE, build_object, build_request
from tests.support.admission import collect_denials, list_called_rule_webhooks
from tests.support.agent_rules import compile_admission_objects
from tests.support.cloud import DEPLOYER

LISTED = GroupResource("example.com", "queues")
OWNER = GroupResource("example.com", "databases")
ENVIRONMENT = replace(DEFAULT, resources=(LISTED,), cloud_accounts=(DEPLOYER,))
CONFIG = replace(SITE, observed=ObservedOwners(kinds=frozenset({OWNER})))
BUILT = compile_admission_objects(CONFIG, IDENTITIES, (ENVIRONMENT,), privileged=PRIVILEGED)
with without_room_for_rules():
    WITHOUT_WEBHOOK = compile_admission_objects(
        CONFIG, IDENTITIES, (ENVIRONMENT,), privileged=PRIVILEGED
    )
LABELLED_KINDS = list_kinds_that_get_agent_label(CONFIG, (ENVIRONMENT,))
CUSTOM_KINDS = sorted(
    {each for each in LABELLED_KINDS if each.group not in BUILT_IN_GROUPS}, key=str
)
PLAIN = build_object(spec={})


def with_metadata(**metadata):
    return {**PLAIN, "metadata": {"name": "x", **metadata}}


def with_account(name):
    """Names the ServiceAccount wherever one of the custom workloads reads it."""
    pod = {"serviceAccountName": name}
    job = {"template": {"spec": pod}}
    others = {"workflowSpec": pod, "jobTargetRef": job, "driver": {"serviceAccount": name}}
    return build_object(spec={**pod, **job, **others})


OWNED = with_metadata(
    ownerReferences=[{"apiVersion": "v1", "kind": "Pod", "name": "p", "uid": "1"}]
)
SUSPENDED = {
    **with_metadata(annotations={"argocd.argoproj.io/skip-reconcile": "true"}),
    "spec": {"suspend": True},
}
# By rule, the stored and the sent object of an update that matches it.
UPDATES = {
    "NewOwner": (PLAIN, OWNED),
    "Finalizer": (with_metadata(finalizers=["orphan"]), PLAIN),
    "DropsDatabase": (PLAIN, build_object(spec={"ensure": "absent"})),
    "SnapshotPolicy": (PLAIN, build_object(spec={"deletionPolicy": "Delete"})),
    "Resume": (SUSPENDED, PLAIN),
    "FluxAsAdmin": (PLAIN, build_object(spec={"path": "./other"})),
    "ArgoCD": (PLAIN, build_object(spec={"project": "other"})),
    "FluxSource": (PLAIN, build_object(spec={"url": "https://example.com/other"})),
    "CustomWorkload": (PLAIN, with_account("known")),
    "CloudCustomWorkload": (PLAIN, with_account(DEPLOYER.name)),
    "DeletionTrigger": (PLAIN, with_metadata(annotations={"janitor/expires": "2020-01-01"})),
}


def list_custom_kinds(rule):
    if rule.name == "DeletionTrigger":  # It applies only to kinds that may hold data.
        return [LISTED, OWNER, GroupResource("kafka.strimzi.io", "kafkas")]
    if any(each.resources == ["*"] for each in rule.on):
        return CUSTOM_KINDS
    named = [GroupResource(each.group, name) for each in rule.on for name in each.resources]
    return [
        kind
        for kind in named
        if kind.group not in BUILT_IN_GROUPS and not kind.resource.endswith("/status")
    ]


# test_owners.py has the rule for new objects, and test_finalizers.py that for finalizers.
RULES = [
    rule
    for rule in list_rules()
    if list_custom_kinds(rule) and rule not in (OWNER_RULE, FINALIZER_RULE)
]


@pytest.mark.parametrize("rule", RULES, ids=lambda rule: rule.name)
def test_rule_applies_to_an_update_of_an_unlabelled_custom_resource(rule):
    old, new = UPDATES[rule.name]
    place = DEPLOYER.namespace if rule.cloud else "shop"
    for kind in list_custom_kinds(rule):
        update = build_request("UPDATE", kind.resource, new, old, group=kind.group, place=place)
        assert list_called_rule_webhooks(BUILT, update) == ["agents-data"], kind
        assert collect_denials(WITHOUT_WEBHOOK, update), kind


@pytest.mark.parametrize("kind", sorted(GITOPS_KINDS, key=str), ids=str)
def test_rule_applies_to_the_creation_of_an_unlabelled_custom_resource(kind):
    creation = build_request("CREATE", kind.resource, OWNED, group=kind.group)
    assert "ownerReferences" in str(collect_denials(BUILT, creation))
