"""Which requests on a custom resource with a finalizer fail closed, and which updates are denied."""

from dataclasses import replace

import pytest

from countersign.api.finalizers import HARMLESS_FINALIZERS, list_protecting_finalizers
from countersign.api.types import GroupResource, Mode, Protect, Selector
from countersign.policies.webhooks.finalizers import match_enforced_namespace
from tests.policies._cluster import (
    ALICE,
    DEFAULT,
    DEPLOYER,
    IDENTITIES,
    KIRO,
    SITE,
    build_many_agents,
    build_object,
)
from tests.policies._hardened import build_request
from tests.support.admission import collect_denials, list_called_webhooks
from tests.support.agent_rules import compile_admission_objects
from tests.support.objects import build_environment, build_namespace, build_snapshot

BUCKETS = GroupResource("example.com", "buckets")
SNAPSHOTS = GroupResource("snapshot.storage.k8s.io", "volumesnapshots")
ROUTES = GroupResource("gateway.networking.k8s.io", "httproutes")
GROUPS = (BUCKETS.group, SNAPSHOTS.group, ROUTES.group)
TOO_MANY_GROUPS = tuple(f"group-{number}.example.com" for number in range(5000))
DELETES = "example.com/delete-bucket"
HELD = build_object(uid="2", finalizers=[DELETES])
PLAIN = build_object()
TERMINATING = build_object(finalizers=[DELETES], deletionTimestamp="2026-01-01T00:00:00Z")
OWNERS = [{"apiVersion": "v1", "kind": "ConfigMap", "name": "notes", "uid": "1"}]
AUDIT = replace(DEFAULT, mode=Mode.AUDIT)
GOLD = build_environment("gold", selector=Selector({"tier": "gold"}))


def compile_for(*environments, exempt=(), groups=GROUPS, agents=IDENTITIES):
    environments = environments or (replace(DEFAULT, protect=Protect.DATA),)
    namespaces = (
        build_namespace("shop"),
        replace(build_namespace("bank"), labels={"tier": "gold"}),
    )
    snapshot = build_snapshot(*agents, *environments, *namespaces)
    site = replace(
        SITE,
        custom_groups=groups,
        exempt_finalizers=exempt,
        is_enforced_cel=match_enforced_namespace(snapshot),
    )
    built = compile_admission_objects(site, agents, environments)
    built.snapshot = replace(snapshot, exempt_finalizers=exempt)
    return built


def write(old, new=None, kind=BUCKETS, **more):
    return build_request(
        "UPDATE" if new else "DELETE", kind.resource, new, old, group=kind.group, **more
    )


@pytest.mark.parametrize("groups", [GROUPS, TOO_MANY_GROUPS], ids=["listed", "wildcard"])
@pytest.mark.parametrize(
    ("kind", "old", "exempt", "is_protected"),
    [
        (BUCKETS, HELD, (), True),
        (SNAPSHOTS, build_object(finalizers=["snapshot.storage.kubernetes.io/bound"]), (), True),
        (GroupResource("example.com", "httproutes"), HELD, (), True),
        (BUCKETS, build_object(finalizers=["finalizer.keda.sh", DELETES]), (), True),
        (BUCKETS, HELD, ("example.com/delete",), True),
        (BUCKETS, HELD, (DELETES,), False),
        (BUCKETS, HELD, ("other", "*"), False),
        (BUCKETS, build_object(finalizers=list(HARMLESS_FINALIZERS)), (), False),
        (BUCKETS, PLAIN, (), False),
        (BUCKETS, TERMINATING, (), False),
        (ROUTES, HELD, (), False),
        (GroupResource("policy", "poddisruptionbudgets"), HELD, (), False),
    ],
)
def test_api_server_and_webhook_agree_on_what_is_protected(groups, kind, old, exempt, is_protected):
    assert bool(list_protecting_finalizers(kind, old, exempt)) == is_protected
    configuration = compile_for(exempt=exempt, groups=groups)[-1]
    for new, entry in ((None, "agents-0"), (PLAIN, "agents-finalizers-0")):
        called = list_called_webhooks(configuration, write(old, new, kind))
        assert called == ([entry] if is_protected else [])
        for user in (ALICE, DEPLOYER):
            assert list_called_webhooks(configuration, write(old, new, kind, user=user)) == []


@pytest.mark.parametrize("old", [HELD, PLAIN])
def test_listed_kind_is_sent_once_with_or_without_a_finalizer(old):
    built = compile_for(replace(DEFAULT, resources=(BUCKETS,)))
    assert list_called_webhooks(built[-1], write(old)) == ["agents-0"]


@pytest.mark.parametrize(
    ("new", "words"),
    [
        (PLAIN, "use kubectl apply"),
        (build_object(finalizers=["example.com/mine"]), "may not remove"),
        (build_object(finalizers=[DELETES], ownerReferences=OWNERS), "may not add ownerReferences"),
    ],
)
@pytest.mark.parametrize(
    ("environments", "place", "is_denied"),
    [
        ((DEFAULT,), "shop", True),
        ((DEFAULT,), "", True),
        ((AUDIT,), "shop", False),
        ((AUDIT, GOLD), "bank", True),
        ((AUDIT, GOLD), "shop", False),
        ((AUDIT, GOLD), "", False),
        ((replace(DEFAULT, exclude=("shop", "bank")), GOLD), "shop", False),
        ((replace(DEFAULT, exclude=("shop", "bank")), GOLD), "bank", True),
    ],
)
def test_evading_update_fails_closed_only_where_it_is_denied(
    environments, place, is_denied, new, words
):
    built = compile_for(*environments)
    update = write(HELD, new, place=place)
    assert bool(list_called_webhooks(built[-1], update)) == is_denied
    assert (words in str(collect_denials(built, update))) == is_denied


@pytest.mark.parametrize(
    ("old", "new"),
    [
        (HELD, HELD | {"spec": {"size": 2}}),
        (PLAIN, HELD),
        (PLAIN, build_object(ownerReferences=OWNERS)),
        (build_object(finalizers=[DELETES, "finalizer.keda.sh"]), HELD),
        (build_object(finalizers=[DELETES], ownerReferences=OWNERS), HELD),
    ],
)
def test_no_other_update_fails_closed(old, new):
    assert list_called_webhooks(compile_for()[-1], write(old, new)) == []


@pytest.mark.parametrize("exempt", [(DELETES,), ("*",)])
def test_webhook_checks_an_update_that_another_entry_has_sent(exempt):
    update = write(HELD, PLAIN)
    assert compile_for().evaluate_agent_rules(update)
    assert not compile_for(exempt=exempt).evaluate_agent_rules(update)
    assert not compile_for(AUDIT, GOLD).evaluate_agent_rules(update)


def test_controllers_updates_pass_however_many_agents_there_are():
    built = compile_for(agents=(*IDENTITIES, *build_many_agents(2000, 60)))
    assert len([hook for hook in built[-1].body["webhooks"] if "finalizers" in hook["name"]]) > 1
    for user, calls in ((KIRO, 1), (f"system:serviceaccount:ns:{1999:060}", 1), (DEPLOYER, 0)):
        assert len(list_called_webhooks(built[-1], write(HELD, PLAIN, user=user))) == calls
