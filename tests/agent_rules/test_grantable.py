"""What an agent may never write, it may not grant, unless the table `GRANTABLE` says why."""

from dataclasses import replace

import pytest

from countersign.agent_rules.deletion_triggers import list_rules
from countersign.api.pod_kinds import POD_CREATING_KINDS
from countersign.api.types import GroupResource, Profile, Suspension
from countersign.policies import agent_label
from countersign.rbac.privileged_accounts import (
    TAKEOVER_PERMISSIONS,
    find_most_severe_permission_of_role,
    list_privileged_permissions,
)
from tests.controlplane.paths import ROOT
from tests.policies._cluster import DEFAULT, SITE
from tests.support.agent_rules import compile_admission_objects
from tests.support.grantable import GRANTABLE
from tests.support.objects import NOW, build_identity
from tests.support.permissions import build_rbac_rule

AGENT = "the-only-agent"
VERBS = {
    "CREATE": ("create",),
    "UPDATE": ("update", "patch"),
    "DELETE": ("delete", "deletecollection"),
    "CONNECT": ("create", "get"),
}
IN_TABLE = {name for row in GRANTABLE for name in (*row.resources, *row.policies)}


def list_admission_checks():
    """Yields the name and the resource rules of each policy and webhook that singles out agents."""
    site = replace(SITE, profile=Profile.HARDENED, history_omits_secrets=True)
    agent = build_identity(AGENT, suspension=Suspension("3f9a1c2e", "bob", NOW, "why"))
    for built in compile_admission_objects(site, [agent], [DEFAULT]):
        # The label policies also match what they only audit. The agent rules cover the same kinds.
        if built.name.startswith(agent_label.NAME):
            continue
        if built.kind == "ValidatingAdmissionPolicy" and AGENT in str(built.body):
            yield built.name, built.body["spec"]["matchConstraints"]["resourceRules"]
        for webhook in built.body.get("webhooks", ()):
            if AGENT in str(webhook):
                yield webhook["name"], webhook["rules"]
    # Some rules are compiled only with a setting. The webhooks above have the placeholders' kinds.
    for rule in list_rules():
        yield rule.name, [target.render() for target in rule.on if target.group != "*"]


def is_privileged(kind, operations, permissions):
    # These subresources can only be updated, whichever operations a rule lists.
    if kind.resource.endswith(("/status", "/finalize")):
        operations = ["UPDATE"]
    verbs = [verb for operation in operations for verb in VERBS[operation]]
    roles = [(build_rbac_rule(verb, kind.resource, kind.group),) for verb in verbs]
    return all(find_most_severe_permission_of_role(role, permissions) for role in roles)


def find_restricted_but_grantable():
    """Returns the kinds, and the names of the checks that match all kinds."""
    permissions = list_privileged_permissions()
    found = set()
    for name, rules in list_admission_checks():
        for rule in rules:
            if "*" in rule["apiGroups"]:
                found.add(name)
                continue
            for resource in rule["resources"]:
                # The compiler merges API groups into one rule, so only one of these kinds may exist.
                kinds = [GroupResource(group, resource) for group in rule["apiGroups"]]
                if not any(is_privileged(kind, rule["operations"], permissions) for kind in kinds):
                    names = {str(kind) for kind in kinds}
                    found.update(names & IN_TABLE or names)
    return found


def test_table_lists_exactly_the_restricted_kinds_that_are_not_privileged():
    assert find_restricted_but_grantable() == IN_TABLE


@pytest.mark.parametrize("limit", [row.limit for row in GRANTABLE if row.limit])
def test_manual_names_the_limit(limit):
    assert limit in (ROOT / "docs/security/further-limits.md").read_text()


def test_every_kind_that_runs_pods_can_take_over_a_privileged_account():
    permissions = (*list_privileged_permissions(), *TAKEOVER_PERMISSIONS)
    harmless = [
        str(kind)
        for kind in POD_CREATING_KINDS
        if not is_privileged(kind, ["CREATE", "UPDATE"], permissions)
    ]
    assert harmless == ["podtemplates"]


def test_grants_that_ordinary_charts_need_are_not_privileged():
    role = (
        build_rbac_rule("*", "pods configmaps secrets"),
        build_rbac_rule("*", "leases", "coordination.k8s.io"),
    )
    assert find_most_severe_permission_of_role(role, list_privileged_permissions()) is None
