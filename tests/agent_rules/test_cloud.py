"""Rules for ServiceAccounts that a cloud provider trusts: which requests reach the webhook, how it
answers, and what reviewers are shown.
"""

import json
from dataclasses import replace
from datetime import UTC, datetime

import pytest

from countersign.api.intent import ANNOTATION_INTENT, Intent
from countersign.api.types import Mode, ProtectFrom
from countersign.decision.response import Reason
from countersign.features.cloud.intent import summarize_plan
from countersign.presentation.facts import list_key_facts_for_reviewer
from countersign.presentation.request_view import parse_change_request_view
from tests.agent_rules._approved_access import MAIN, grant_permission
from tests.agent_rules._cloud_steps import STEPS, build_request, send_to_webhook
from tests.agent_rules._escalating import without_room_for_rules
from tests.policies._hardened import ALICE, DEFAULT, GARDENER, IDENTITIES, KIRO, SITE
from tests.support.admission import collect_denials, list_called_rule_webhooks
from tests.support.agent_rules import compile_admission_objects
from tests.support.cloud import (
    AUDIENCE,
    DEPLOYER,
    ENTRY,
    PROJECTED,
    ROLE,
    SECRET,
    build_terraform_plan,
)
from tests.support.objects import HOUR, MINUTE, build_user_info
from tests.support.oddities import keep_only_metadata
from tests.support.replicas import KIRO_USER, WebhookScenario, get_change_request_name


def build_token_request(account="deployer", steps=STEPS, intent_annotation=None, **spec):
    notes = {
        ANNOTATION_INTENT: Intent(summarize_plan(build_terraform_plan(steps))).annotation
        if intent_annotation is None
        else intent_annotation
    }
    body = {
        "metadata": {"annotations": notes},
        "spec": {"audiences": [AUDIENCE], "expirationSeconds": 600, **spec},
    }
    return build_request("serviceaccounts/token", body, name=account)


def build_pod_request(account="deployer", **container):
    return build_request(
        "pods",
        {
            "spec": {
                "serviceAccountName": account,
                "containers": [MAIN | container],
                "volumes": PROJECTED,
            }
        },
    )


def build_image_update(account="deployer"):
    old, new = (
        {
            "metadata": {"name": "app"},
            "spec": {"template": build_pod_request(account, image=image).object},
        }
        for image in "ab"
    )
    return build_request("deployments", new, "UPDATE", old=old, group="apps")


def build_sidecar_injection(account="deployer", note="sidecar.istio.io/proxyImage"):
    one = build_image_update(account)
    one.object["spec"]["template"] = one.old["spec"]["template"] | {
        "metadata": {"annotations": {note: "mine"}}
    }
    return one


def build_debug_container_request(account="deployer"):
    old = build_pod_request(account).object
    return build_request(
        "pods/ephemeralcontainers",
        {"spec": old["spec"] | {"ephemeralContainers": [MAIN]}},
        "UPDATE",
        old=old,
    )


def build_workflow_request(account="deployer"):
    return build_request(
        "workflows", {"spec": {"serviceAccountName": account}}, group="argoproj.io"
    )


def build_exec_request(account="deployer"):
    return build_request(
        "pods/exec", {}, "CONNECT", account, read=build_pod_request(account).object
    )


def build_account_creation(account="deployer"):
    return build_request(
        "serviceaccounts",
        {"metadata": {"annotations": {"eks.amazonaws.com/role-arn": "admin"}}},
        name=account,
    )


def build_account_annotation_update(account="deployer"):
    return replace(
        build_account_creation(account), operation="UPDATE", old={"metadata": {"name": account}}
    )


def build_token_secret_request(account="deployer"):
    notes = {"kubernetes.io/service-account.name": account}
    return build_request(
        "secrets",
        {"metadata": {"annotations": notes}, "type": "kubernetes.io/service-account-token"},
    )


ACCOUNT_USES = [
    build_token_request,
    build_pod_request,
    build_image_update,
    build_sidecar_injection,
    build_debug_container_request,
    build_workflow_request,
    build_exec_request,
    build_account_creation,
    build_account_annotation_update,
]
for_each_account_use = pytest.mark.parametrize("build_use", ACCOUNT_USES)


@pytest.fixture
def story():
    made = WebhookScenario()
    made.add_environment(
        "cloud", cloudAccounts=[ENTRY, ENTRY | {"name": "planner", "unsigned": True}]
    )
    for name in ("deployer", "planner"):
        made.world.put(
            f"/api/v1/namespaces/payments/pods/{name}",
            {"metadata": {"uid": "pod-1"}, "spec": {"serviceAccountName": name}},
        )
    return made


def compile_with_cloud_account(site=SITE, identities=IDENTITIES, **more):
    return compile_admission_objects(
        site, identities, (replace(DEFAULT, **{"cloud_accounts": (DEPLOYER,), **more}),)
    )


@pytest.mark.parametrize("build_use", [*ACCOUNT_USES, build_token_secret_request])
def test_cloud_account_use_calls_the_webhook_once_for_users_who_need_approval(build_use):
    built, person = (
        compile_with_cloud_account(protect_from=ProtectFrom.EVERYONE),
        replace(build_use(), user=ALICE),
    )
    assert [name[:7] for name in list_called_rule_webhooks(built, build_use())] == ["agents-"]
    assert (
        list_called_rule_webhooks(built, person)
        == list_called_rule_webhooks(
            compile_with_cloud_account(identities=(), protect_from=ProtectFrom.PEOPLE), person
        )
        == ["people-cloud"]
    )
    assert list_called_rule_webhooks(
        compile_with_cloud_account(protect_from=ProtectFrom.PEOPLE, mode=Mode.AUDIT), person
    ) == ["people-cloud-trial"]
    assert (
        list_called_rule_webhooks(compile_with_cloud_account(), person)
        == list_called_rule_webhooks(built, replace(person, namespace="shop"))
        == []
    )
    for machine in (GARDENER, "system:node:one", "system:serviceaccount:argo:controller"):
        assert list_called_rule_webhooks(built, replace(build_use(), user=machine)) == []
    for who in (KIRO, ALICE):
        assert bool(list_called_rule_webhooks(built, replace(build_use("app"), user=who))) is (
            build_use is build_exec_request
        )
    with without_room_for_rules():
        said = collect_denials(compile_with_cloud_account(), build_use())
    assert said
    assert "ERROR" not in str(said)


def test_cloud_account_that_needs_no_approval_does_not_change_the_admission_policies():
    assert (
        compile_with_cloud_account(cloud_accounts=(replace(DEPLOYER, unsigned=True),))
        == compile_with_cloud_account(cloud_accounts=())
        != compile_with_cloud_account()
    )


@for_each_account_use
@pytest.mark.parametrize("who", [KIRO_USER, build_user_info(ALICE)], ids=["agent", "person"])
def test_using_a_cloud_account_requires_approval(story, build_use, who):
    assert send_to_webhook(story, build_use(), build_user_info(ALICE)).allowed
    story.update_spec("protectedenvironments", "cloud", protectFrom="People")
    assert send_to_webhook(story, build_use("planner"), who).allowed
    assert not send_to_webhook(story, replace(build_use(), dry_run=True), who).allowed
    name = get_change_request_name(send_to_webhook(story, build_use(), who))
    assert ROLE in story.world.list_change_requests()[0].change.lines[0]
    assert not story.sign(name, "alice").allowed
    story.sign(name)
    assert send_to_webhook(story, build_use(), who).reason is Reason.APPROVED
    story.wait(HOUR)
    assert send_to_webhook(story, build_use(), who).reason is Reason.PENDING


@pytest.mark.parametrize(
    ("build_use", "digest"),
    [
        (build_token_request, "58276832670f6542da90677e257d9fa599acec0ee245943a8eb05a3021705e00"),
        (build_pod_request, "faea3fa78983679550429c014c88e7bb59a469a64cd04cdb3bc56d5725e096d5"),
        (build_exec_request, "ff0bfc863dc4a2652a652032c2728b20e391ada901ed035e8e423dc59d606ee4"),
        (
            build_account_annotation_update,
            "52152ca5a491bd4cb5752eab0fc679a38f9ffb0516894b03600242cbb0b9fd2c",
        ),
    ],
)
def test_cloud_access_request_hashes_match_the_known_test_vectors(story, build_use, digest):
    """Never change these digests, because existing signatures cannot be migrated."""
    send_to_webhook(story, build_use())
    assert story.world.list_change_requests()[0].change.new == f"sha256:{digest}"


def test_cloud_request_shows_reviewers_the_role_plan_and_access_duration(story):
    request = story.world.get(
        "changerequests", get_change_request_name(send_to_webhook(story, build_token_request()))
    )
    assert request["spec"]["change"]["lines"] == [
        f"Log in as {ROLE}. Plan: 1 to destroy, 1 to replace, 1 to create.",
        "It can change the cloud for 2h15m after signing: 1h for the signature, 15m for the last token, 1h for the cloud's session.",
        "This list comes from the agent's machine. With this login it can do all that the role may.",
        "destroy aws_db_instance.orders",
        "replace aws_instance.web",
    ]
    assert SECRET not in str(build_token_request())
    now = datetime(2026, 3, 1, 23, 0, 1, tzinfo=UTC)
    facts = list_key_facts_for_reviewer(parse_change_request_view(request), now)
    assert "2026-03-02 01:15:01 UTC at the latest, if it is approved now" in facts[0].text
    shown = {part for fact in facts for line in fact.lines for part in line}
    assert set(request["spec"]["change"]["lines"]) <= shown
    request["status"] = {"outcome": "Expired", "approvals": [{"at": "2026-03-01T21:00:00Z"}]}
    assert (
        "2026-03-01 23:15:00 UTC at the latest."
        in list_key_facts_for_reviewer(parse_change_request_view(request), now)[0].text
    )


def test_large_terraform_plan_shows_only_100_resources_but_the_approval_covers_all(story):
    steps = {f'aws_a.x["{number}\n{"語" * 90}"]': "delete" for number in range(5000)} | STEPS
    story.sign(
        get_change_request_name(
            send_to_webhook(story, build_token_request(steps=steps | {"z.one": "update"}))
        )
    )
    lines = story.world.list_change_requests()[0].change.lines
    assert (len(lines), lines[3]) == (104, "destroy aws_db_instance.orders")
    assert lines[-1] == "Not listed: 4901 to destroy, 1 to replace, 1 to change."
    assert send_to_webhook(story, build_token_request(steps={"z.one": "update"} | steps)).allowed
    assert (
        send_to_webhook(story, build_token_request(steps=steps | {"z.two": "update"})).reason
        is Reason.PENDING
    )


@pytest.mark.parametrize(
    "other",
    [
        build_token_request(steps={}),
        build_token_request(intent_annotation=""),
        build_token_request(steps=STEPS | {"a.b": "forget"}),
        build_pod_request(env=[{"name": "A", "value": "2"}]),
    ],
)
def test_approval_of_one_cloud_access_request_does_not_cover_a_different_one(story, other):
    for signed in (build_token_request(), build_pod_request(env=[{"name": "A", "value": "1"}])):
        story.sign(get_change_request_name(send_to_webhook(story, signed)))
    assert send_to_webhook(story, other).reason is Reason.PENDING


def build_plan_annotation(counts, *listed):
    return json.dumps({"plan": {"counts": counts, "listed": listed, "digest": "0" * 64}})


MALFORMED = [
    "{",
    "[]",
    '{"command": "a\\nb"}',
    build_plan_annotation({"destroy": 1}),
    build_plan_annotation({"destroy": -1}),
    build_plan_annotation({"safe": 1}),
    build_plan_annotation({"destroy": 1}, 5),
    build_plan_annotation({"destroy": 1}, ["change", "a"]),
]


@pytest.mark.parametrize(
    "other",
    [
        build_token_request(audiences=["api"]),
        build_token_request(audiences=[AUDIENCE, "api"]),
        build_token_request(expirationSeconds=601),
        build_token_secret_request(),
        *(build_token_request(intent_annotation=each) for each in MALFORMED),
    ],
)
def test_other_ways_to_use_a_cloud_account_are_denied_and_point_to_the_cloud_command(story, other):
    story.update_spec("protectedenvironments", "cloud", protectFrom="People")
    story.sign(get_change_request_name(send_to_webhook(story, build_token_request())))
    for who in (KIRO_USER, build_user_info(ALICE)):
        answer = send_to_webhook(story, other, who)
        assert answer.reason is Reason.FORBIDDEN
        assert "kubectl countersign cloud" in answer.message


@pytest.mark.parametrize(
    "build_use",
    [build_token_request, build_token_secret_request, lambda: build_exec_request("missing")],
)
@pytest.mark.parametrize("reason", [Reason.AUDIT, Reason.EXCEPTED, Reason.GLASS_BROKEN])
def test_people_may_use_cloud_accounts_in_audit_mode_when_exempt_or_during_break_glass(
    story, build_use, reason
):
    story.update_spec("protectedenvironments", "cloud", protectFrom="People")
    assert not send_to_webhook(story, build_use(), build_user_info(ALICE)).allowed
    name, spec = {
        Reason.AUDIT: ("cloud", {"mode": "Audit"}),
        Reason.EXCEPTED: ("cloud", {"except": [{"kind": "User", "name": ALICE}]}),
        Reason.GLASS_BROKEN: (
            "default",
            {"glass": {"from": f"{story.world.now:%FT%TZ}", "by": ALICE, "why": "nobody can sign"}},
        ),
    }[reason]
    story.update_spec("protectedenvironments", name, **spec)
    assert send_to_webhook(story, build_use(), build_user_info(ALICE)).reason is reason
    assert not send_to_webhook(story, build_use()).allowed


def test_extending_a_cloud_accounts_access_duration_needs_a_new_approval(story):
    story.sign(get_change_request_name(send_to_webhook(story, build_token_request())))
    story.update_spec("protectedenvironments", "cloud", cloudAccounts=[ENTRY | {"useWithin": "3h"}])
    story.sign(get_change_request_name(send_to_webhook(story, build_token_request())))
    story.wait(3 * HOUR - MINUTE)
    assert send_to_webhook(story, build_token_request()).allowed
    story.wait(MINUTE)
    assert not send_to_webhook(story, build_token_request()).allowed


@pytest.mark.parametrize(
    "terms",
    [
        {"unsigned": True},
        {"session": "1m"},
        {"useWithin": "9h"},
        {"name": "x"},
        {"role": f"{ROLE}2"},
        {"audience": "x"},
    ],
)
def test_loosening_a_cloud_account_needs_approval_and_a_second_environment_cannot_loosen_it(
    story, terms
):
    story.update_spec("protectedenvironments", "cloud", protectFrom="People")
    answer = story.write(
        "protectedenvironments",
        "cloud",
        lambda it: it["spec"]["cloudAccounts"][0].update(terms),
        by=build_user_info(ALICE),
    )
    assert answer.reason is Reason.PENDING
    story.add_environment("mine", cloudAccounts=[ENTRY | terms])
    request = story.world.get(
        "changerequests",
        get_change_request_name(
            send_to_webhook(story, build_token_request(), build_user_info(ALICE))
        ),
    )
    assert "2h15m" in request["spec"]["change"]["lines"][1]


def test_environment_protects_its_cloud_account_even_in_a_namespace_that_it_does_not_cover(story):
    story.update_spec(
        "protectedenvironments",
        "cloud",
        namespaces={"exclude": ["payments"]},
        approvals={"required": 2},
    )
    story.sign(get_change_request_name(send_to_webhook(story, build_token_request())))
    assert not send_to_webhook(story, build_token_request()).allowed


@pytest.mark.parametrize("resource", ["pods", "pods/exec", "serviceaccounts/token"])
def test_agent_cannot_get_a_cloud_token_through_another_service_account(story, resource):
    grant_permission(story, resource, "create", account="helper")
    assert send_to_webhook(story, build_pod_request("helper")).reason is Reason.FORBIDDEN
    role = {
        "metadata": {"name": "x"},
        "rules": [{"apiGroups": [""], "resources": [resource], "verbs": ["create"]}],
    }
    assert (
        send_to_webhook(
            story, build_request("roles", role, group="rbac.authorization.k8s.io")
        ).reason
        is Reason.FORBIDDEN
    )


def test_rollout_restart_is_allowed_but_other_pod_annotations_require_approval(story):
    assert (
        list_called_rule_webhooks(
            compile_with_cloud_account(),
            build_sidecar_injection(note="kubectl.kubernetes.io/restartedAt"),
        )
        == []
    )
    story.sign(get_change_request_name(send_to_webhook(story, build_sidecar_injection())))
    assert send_to_webhook(story, build_sidecar_injection(note="other")).reason is Reason.PENDING


def test_workload_without_service_account_is_treated_as_using_default(story):
    story.update_spec("protectedenvironments", "cloud", cloudAccounts=[ENTRY | {"name": "default"}])
    assert send_to_webhook(story, build_workflow_request("")).reason is Reason.PENDING


_SCOPE = {"workspace": "staging", "backend": "s3 bucket=state key=shop", "folder": "/infra"}


@pytest.mark.parametrize(
    ("intent", "digest", "last"),
    [
        (
            Intent(summarize_plan(build_terraform_plan(STEPS)), scope=_SCOPE),
            "a566bba5f41166f25260743484bfbd811904285949a297b328b7e906c0614e57",
            "replace aws_instance.web",
        ),
        (
            Intent(
                summarize_plan({"action_invocations": [{"address": "action.lambda.purge"}]}),
                scope=_SCOPE,
            ),
            "6b404f61bf10854f9f6591a28ea3609ca479bb1e2a48d7650f3baebf8ab3a11d",
            "invoke action.lambda.purge",
        ),
        (
            Intent(command="make apply", scope=_SCOPE),
            "d171b79ed294fa2b5840eb14ecc1945b058086056ef69b75bc2cc6d0a0d24f42",
            "The approval is not bound to any saved plan or script that this command uses.",
        ),
    ],
)
def test_hashes_of_cloud_access_requests_with_a_scope_match_the_known_test_vectors(
    story, intent, digest, last
):
    """Never change these digests, because existing signatures cannot be migrated."""
    send_to_webhook(story, build_token_request(intent_annotation=intent.annotation))
    change = story.world.list_change_requests()[0].change
    assert {f"{key}: {value}" for key, value in _SCOPE.items()} < set(change.lines)
    assert change.lines[-1] == last
    assert change.new == f"sha256:{digest}"


@pytest.mark.parametrize(
    "scope", ['"x"', '{"Plan": "no changes"}', '{"folder": "a\\nb"}', '{"folder": 1}']
)
def test_cloud_access_with_a_malformed_scope_is_denied_without_opening_a_change_request(
    story, scope
):
    answer = send_to_webhook(
        story, build_token_request(intent_annotation=f'{{"command": "x", "scope": {scope}}}')
    )
    assert "cannot be read" in answer.message
    assert not story.world.list_change_requests()


def test_unreadable_pod_may_have_a_cloud_account(story):
    story.world.update("pods", "deployer", keep_only_metadata, namespace="payments")
    alice = build_user_info(ALICE)
    assert send_to_webhook(story, build_exec_request(), alice).allowed
    story.update_spec("protectedenvironments", "cloud", protectFrom="People")
    assert "only the metadata" in send_to_webhook(story, build_exec_request(), alice).message
