"""Which requests the API server sends to /access."""

from dataclasses import replace

import pytest

from countersign.api.types import AgentWrites, Mode, Selector, SelectorRequirement
from countersign.decision.request import Operation, Request, UserInfo
from countersign.decision.write_access import is_write_in_namespace
from countersign.operator.protection.reconciler import plan_label_and_status_updates
from countersign.operator.reports import Condition
from tests.policies._cluster import IDENTITIES, KIRO, SITE, build_many_agents
from tests.support.admission import SimulatedRequest, list_called_webhooks
from tests.support.agent_rules import compile_admission_objects
from tests.support.objects import NOW, build_environment, build_snapshot

NAME = "kubernetes.io/metadata.name"
SHOP = {"metadata": {"name": "shop", "labels": {NAME: "shop"}}}
WRITE = SimulatedRequest(KIRO, "CREATE", "configmaps", SHOP, namespace="shop")


def select(name, labels, **fields):
    return build_environment(
        name, selector=Selector(labels), agent_writes=AgentWrites.ON_APPROVAL, **fields
    )


BY_NAME = select("shop", {NAME: "shop"})


def count_calls(request, environments=(BY_NAME,), identities=IDENTITIES, site=SITE):
    configuration = compile_admission_objects(site, identities, environments)[-1]
    called = [name for name in list_called_webhooks(configuration, request) if "access" in name]
    assert "ERROR" not in str(called)
    return len(called)


@pytest.mark.parametrize(
    ("operation", "group", "resource", "dry_run", "needs_access"),
    [
        ("CREATE", "", "configmaps", False, True),
        ("CREATE", "", "configmaps", True, False),
        ("CREATE", "", "serviceaccounts/token", True, True),
        ("CONNECT", "", "services/proxy", False, True),
        ("UPDATE", "coordination.k8s.io", "leases", False, True),
        ("CREATE", "", "events", False, False),
        ("CREATE", "events.k8s.io", "events", False, False),
        ("CREATE", "example.com", "events", False, True),
        ("CREATE", "authorization.k8s.io", "localsubjectaccessreviews", False, False),
        ("CREATE", "", "namespaces", False, False),
        ("UPDATE", "", "namespaces", False, True),
        ("UPDATE", "", "namespaces/status", False, True),
        ("DELETE", "", "namespaces", False, True),
    ],
)
def test_api_server_and_webhook_agree(operation, group, resource, dry_run, needs_access):
    sent = SimulatedRequest(KIRO, operation, resource, SHOP, SHOP, group, "shop", dry_run=dry_run)
    plural, _, part = resource.partition("/")
    place = (group, "v1", plural, part, "shop", "shop")
    received = Request("1", Operation(operation), *place, UserInfo(KIRO), None, None, dry_run)
    assert count_calls(sent) == is_write_in_namespace(received) == needs_access


def test_peoples_writes_stay_in_the_api_server_however_many_agents_there_are():
    agents = build_many_agents(1600)
    last = f"system:serviceaccount:ns:{1599:010}"
    assert count_calls(replace(WRITE, user=last), identities=agents) == 1
    assert count_calls(replace(WRITE, user="alice"), identities=agents) == 0


def test_many_names_select_no_other_namespace():
    many = [select(f"team-{number}", {NAME: f"team-{number}"}) for number in range(300)]
    assert count_calls(replace(WRITE, namespace="team-299"), many) == 1
    assert count_calls(WRITE, many) == 0


def test_excluded_name_is_left_out_unless_another_environment_selects_it():
    excluding = select("excluding", {NAME: "shop"}, exclude=("shop",))
    assert count_calls(WRITE, [excluding]) == 0
    assert count_calls(WRITE, [BY_NAME, excluding]) == 1


@pytest.mark.parametrize("split", [False, True])
def test_label_selector_leaves_out_kube_system_and_excluded_namespaces(split):
    gold = [select("gold", {"tier": "gold"}, exclude=("trial",))]
    site = replace(SITE, split_webhooks=split)
    for namespace, calls in {"shop": 1, "trial": 0, "kube-system": 0}.items():
        write = replace(WRITE, namespace=namespace, home={"tier": "gold"})
        assert count_calls(write, gold, site=site) == calls
    assert count_calls(WRITE, gold, site=site) == 0


@pytest.mark.parametrize(
    ("operator", "calls"), [("In", 0), ("Exists", 0), ("NotIn", 1), ("DoesNotExist", 1)]
)
def test_stored_key_that_no_label_can_have_keeps_its_meaning(operator, calls):
    requirement = SelectorRequirement("${TEAM}", operator, ("shop",) if "In" in operator else ())
    stored = replace(BY_NAME, selector=Selector({"tier": "gold"}, (requirement,)))
    assert stored.covers_namespace("shop", {"tier": "gold"}) == calls
    assert count_calls(replace(WRITE, home={"tier": "gold"}), [stored]) == calls
    assert count_calls(WRITE, [stored]) == 0, "its other requirement still counts"
    entries = compile_admission_objects(SITE, IDENTITIES, [stored])[-1].body["webhooks"]
    assert "${TEAM}" not in str([entry["namespaceSelector"] for entry in entries])


@pytest.mark.parametrize("labels", [{NAME: "shop"}, {"tier": "gold"}])
def test_field_changes_no_admission_object_in_audit_mode(labels):
    audited = select("shop", labels, mode=Mode.AUDIT)
    without = compile_admission_objects(SITE, IDENTITIES, [replace(audited, agent_writes=None)])
    assert compile_admission_objects(SITE, IDENTITIES, [audited]) == without


def test_stored_selector_that_cannot_be_enforced_is_not_in_force():
    stored = [select(name, {name: "yes"}) for name in "abcd"]
    stored += [BY_NAME, select("every", {}), select("system", {NAME: "kube-system"})]
    answers = Condition("InForce", holds=True, reason="Answers", message="")
    plan = plan_label_and_status_updates(build_snapshot(*stored), (), stored, (), NOW, answers)
    in_force = [report.meta.name for report in plan.reports if answers in report.conditions]
    assert in_force == ["a", "b", "c", "shop"]
    for name in "abc":
        assert count_calls(replace(WRITE, namespace="x", home={name: "yes"}), stored) == 1
