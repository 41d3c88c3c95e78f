"""Accounts that a cloud trusts: what the API server sends, what the webhook answers, and what
reviewers read.
"""

import json
from dataclasses import replace
from datetime import UTC, datetime

import pytest

from countersign.api.intent import ANNOTATION_INTENT, Intent
from countersign.api.types import Mode, ProtectFrom
from countersign.decision.response import Reason
from countersign.features.cloud.intent import plan_of
from countersign.presentation.facts import list_key_facts
from countersign.presentation.request_view import read_request
from tests.agent_rules._approved_access import MAIN, grant
from tests.agent_rules._cloud_steps import STEPS, asked, send
from tests.policies._hardened import ALICE, DEFAULT, GARDENER, IDENTITIES, KIRO, SITE
from tests.support.admission import at_the_door, refusals
from tests.support.agent_rules import guards
from tests.support.cloud import AUDIENCE, DEPLOYER, ENTRY, PROJECTED, ROLE, SECRET, saved_plan
from tests.support.objects import HOUR, MINUTE, user
from tests.support.replicas import KIRO_USER, Story, request_in


def token(account="deployer", steps=STEPS, said=None, **spec):
    notes = {
        ANNOTATION_INTENT: Intent(plan_of(saved_plan(steps))).annotation if said is None else said
    }
    body = {
        "metadata": {"annotations": notes},
        "spec": {"audiences": [AUDIENCE], "expirationSeconds": 600, **spec},
    }
    return asked("serviceaccounts/token", body, name=account)


def pod(account="deployer", **container):
    return asked(
        "pods",
        {
            "spec": {
                "serviceAccountName": account,
                "containers": [MAIN | container],
                "volumes": PROJECTED,
            }
        },
    )


def new_image(account="deployer"):
    old, new = (
        {"metadata": {"name": "app"}, "spec": {"template": pod(account, image=image).object}}
        for image in "ab"
    )
    return asked("deployments", new, "UPDATE", old=old, group="apps")


def inject(account="deployer", note="sidecar.istio.io/proxyImage"):
    one = new_image(account)
    one.object["spec"]["template"] = one.old["spec"]["template"] | {
        "metadata": {"annotations": {note: "mine"}}
    }
    return one


def debug(account="deployer"):
    old = pod(account).object
    return asked(
        "pods/ephemeralcontainers",
        {"spec": old["spec"] | {"ephemeralContainers": [MAIN]}},
        "UPDATE",
        old=old,
    )


def workflow(account="deployer"):
    return asked("workflows", {"spec": {"serviceAccountName": account}}, group="argoproj.io")


def shell(account="deployer"):
    return asked("pods/exec", {}, "CONNECT", account, read=pod(account).object)


def recreate(account="deployer"):
    return asked(
        "serviceaccounts",
        {"metadata": {"annotations": {"eks.amazonaws.com/role-arn": "admin"}}},
        name=account,
    )


def annotate(account="deployer"):
    return replace(recreate(account), operation="UPDATE", old={"metadata": {"name": account}})


def secret(account="deployer"):
    notes = {"kubernetes.io/service-account.name": account}
    return asked(
        "secrets",
        {"metadata": {"annotations": notes}, "type": "kubernetes.io/service-account-token"},
    )


DEEDS = [token, pod, new_image, inject, debug, workflow, shell, recreate, annotate]
each_deed = pytest.mark.parametrize("deed", DEEDS)


@pytest.fixture
def story():
    made = Story()
    made.environment("cloud", cloudAccounts=[ENTRY, ENTRY | {"name": "planner", "unsigned": True}])
    for name in ("deployer", "planner"):
        made.world.put(
            f"/api/v1/namespaces/payments/pods/{name}",
            {"metadata": {"uid": "pod-1"}, "spec": {"serviceAccountName": name}},
        )
    return made


def compiled(site=SITE, identities=IDENTITIES, **more):
    return guards(site, identities, (replace(DEFAULT, **{"cloud_accounts": (DEPLOYER,), **more}),))


@pytest.mark.parametrize("deed", [*DEEDS, secret])
def test_the_api_server_asks_once_and_only_about_those_who_are_held(deed):
    built, person = compiled(protect_from=ProtectFrom.EVERYONE), replace(deed(), user=ALICE)
    assert [name[:7] for name in at_the_door(built, deed())] == ["agents-"]
    assert (
        at_the_door(built, person)
        == at_the_door(compiled(identities=(), protect_from=ProtectFrom.PEOPLE), person)
        == ["people-cloud"]
    )
    assert at_the_door(compiled(protect_from=ProtectFrom.PEOPLE, mode=Mode.AUDIT), person) == [
        "people-cloud-trial"
    ]
    assert (
        at_the_door(compiled(), person)
        == at_the_door(built, replace(person, namespace="shop"))
        == []
    )
    for machine in (GARDENER, "system:node:one", "system:serviceaccount:argo:controller"):
        assert at_the_door(built, replace(deed(), user=machine)) == []
    for who in (KIRO, ALICE):
        assert bool(at_the_door(built, replace(deed("app"), user=who))) is (deed is shell)
    said = refusals(compiled(replace(SITE, older_webhooks=True)), deed())
    assert said
    assert "ERROR" not in str(said)


def test_without_a_signed_account_the_guards_are_the_same():
    assert (
        compiled(cloud_accounts=(replace(DEPLOYER, unsigned=True),))
        == compiled(cloud_accounts=())
        != compiled()
    )


@each_deed
@pytest.mark.parametrize("who", [KIRO_USER, user(ALICE)], ids=["agent", "person"])
def test_it_waits_for_a_second_human(story, deed, who):
    assert send(story, deed(), user(ALICE)).allowed
    story.change("protectedenvironments", "cloud", protectFrom="People")
    assert send(story, deed("planner"), who).allowed
    assert not send(story, replace(deed(), dry_run=True), who).allowed
    name = request_in(send(story, deed(), who))
    assert ROLE in story.world.requests()[0].change.lines[0]
    assert not story.sign(name, "alice").allowed
    story.sign(name)
    assert send(story, deed(), who).reason is Reason.APPROVED
    story.wait(HOUR)
    assert send(story, deed(), who).reason is Reason.PENDING


@pytest.mark.parametrize(
    ("deed", "digest"),
    [
        (token, "58276832670f6542da90677e257d9fa599acec0ee245943a8eb05a3021705e00"),
        (pod, "faea3fa78983679550429c014c88e7bb59a469a64cd04cdb3bc56d5725e096d5"),
        (shell, "ff0bfc863dc4a2652a652032c2728b20e391ada901ed035e8e423dc59d606ee4"),
        (annotate, "52152ca5a491bd4cb5752eab0fc679a38f9ffb0516894b03600242cbb0b9fd2c"),
    ],
)
def test_golden_vectors(story, deed, digest):
    """Signatures cannot be migrated: never change these."""
    send(story, deed())
    assert story.world.requests()[0].change.new == f"sha256:{digest}"


def test_what_the_reviewer_reads(story):
    request = story.world.get("changerequests", request_in(send(story, token())))
    assert request["spec"]["change"]["lines"] == [
        f"Log in as {ROLE}. Plan: 1 to destroy, 1 to replace, 1 to create.",
        "It can change the cloud for 2h15m after signing: 1h for the signature, 15m for the last token, 1h for the cloud's session.",
        "This list comes from the agent's machine. With this login it can do all that the role may.",
        "destroy aws_db_instance.orders",
        "replace aws_instance.web",
    ]
    assert SECRET not in str(token())
    now = datetime(2026, 3, 1, 23, 0, 1, tzinfo=UTC)
    facts = list_key_facts(read_request(request), now)
    assert "2 March, 01:16 UTC at the latest, if it is approved now" in facts[0].text
    shown = {part for fact in facts for line in fact.lines for part in line}
    assert set(request["spec"]["change"]["lines"]) <= shown
    request["status"] = {"outcome": "Expired", "approvals": [{"at": "2026-03-01T21:00:00Z"}]}
    assert "1 March, 23:15 UTC at the latest." in list_key_facts(read_request(request), now)[0].text


def test_of_thousands_a_hundred_are_listed_and_all_are_signed(story):
    steps = {f'aws_a.x["{number}\n{"語" * 90}"]': "delete" for number in range(5000)} | STEPS
    story.sign(request_in(send(story, token(steps=steps | {"z.one": "update"}))))
    lines = story.world.requests()[0].change.lines
    assert (len(lines), lines[3]) == (104, "destroy aws_db_instance.orders")
    assert lines[-1] == "Not listed: 4901 to destroy, 1 to replace, 1 to change."
    assert send(story, token(steps={"z.one": "update"} | steps)).allowed
    assert send(story, token(steps=steps | {"z.two": "update"})).reason is Reason.PENDING


@pytest.mark.parametrize(
    "other",
    [
        token(steps={}),
        token(said=""),
        token(steps=STEPS | {"a.b": "forget"}),
        pod(env=[{"name": "A", "value": "2"}]),
    ],
)
def test_anything_else_needs_its_own_signature(story, other):
    for signed in (token(), pod(env=[{"name": "A", "value": "1"}])):
        story.sign(request_in(send(story, signed)))
    assert send(story, other).reason is Reason.PENDING


def plan(counts, *listed):
    return json.dumps({"plan": {"counts": counts, "listed": listed, "digest": "0" * 64}})


MALFORMED = [
    "{",
    "[]",
    '{"command": "a\\nb"}',
    plan({"destroy": 1}),
    plan({"destroy": -1}),
    plan({"safe": 1}),
    plan({"destroy": 1}, 5),
    plan({"destroy": 1}, ["change", "a"]),
]


@pytest.mark.parametrize(
    "other",
    [
        token(audiences=["api"]),
        token(audiences=[AUDIENCE, "api"]),
        token(expirationSeconds=601),
        secret(),
        *(token(said=each) for each in MALFORMED),
    ],
)
def test_what_nobody_can_sign_for(story, other):
    story.change("protectedenvironments", "cloud", protectFrom="People")
    story.sign(request_in(send(story, token())))
    for who in (KIRO_USER, user(ALICE)):
        answer = send(story, other, who)
        assert answer.reason is Reason.FORBIDDEN
        assert "kubectl countersign cloud" in answer.message


@pytest.mark.parametrize("deed", [token, secret, lambda: shell("missing")])
@pytest.mark.parametrize("reason", [Reason.AUDIT, Reason.EXCEPTED, Reason.GLASS_BROKEN])
def test_people_keep_their_usual_ways_through(story, deed, reason):
    story.change("protectedenvironments", "cloud", protectFrom="People")
    assert not send(story, deed(), user(ALICE)).allowed
    name, spec = {
        Reason.AUDIT: ("cloud", {"mode": "Audit"}),
        Reason.EXCEPTED: ("cloud", {"except": [{"kind": "User", "name": ALICE}]}),
        Reason.GLASS_BROKEN: (
            "default",
            {"glass": {"from": f"{story.world.now:%FT%TZ}", "by": ALICE, "why": "nobody can sign"}},
        ),
    }[reason]
    story.change("protectedenvironments", name, **spec)
    assert send(story, deed(), user(ALICE)).reason is reason
    assert not send(story, deed()).allowed


def test_the_team_sets_the_length_and_a_longer_one_is_signed_anew(story):
    story.sign(request_in(send(story, token())))
    story.change("protectedenvironments", "cloud", cloudAccounts=[ENTRY | {"useWithin": "3h"}])
    story.sign(request_in(send(story, token())))
    story.wait(3 * HOUR - MINUTE)
    assert send(story, token()).allowed
    story.wait(MINUTE)
    assert not send(story, token()).allowed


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
def test_weaker_terms_need_signatures_and_a_second_entry_does_not_bring_them(story, terms):
    story.change("protectedenvironments", "cloud", protectFrom="People")
    answer = story.write(
        "protectedenvironments",
        "cloud",
        lambda it: it["spec"]["cloudAccounts"][0].update(terms),
        by=user(ALICE),
    )
    assert answer.reason is Reason.PENDING
    story.environment("mine", cloudAccounts=[ENTRY | terms])
    request = story.world.get("changerequests", request_in(send(story, token(), user(ALICE))))
    assert "2h15m" in request["spec"]["change"]["lines"][1]


def test_the_listing_environment_counts_wherever_the_account_is(story):
    story.change(
        "protectedenvironments",
        "cloud",
        namespaces={"exclude": ["payments"]},
        approvals={"required": 2},
    )
    story.sign(request_in(send(story, token())))
    assert not send(story, token()).allowed


@pytest.mark.parametrize("resource", ["pods", "pods/exec", "serviceaccounts/token"])
def test_no_other_account_fetches_the_token_for_an_agent(story, resource):
    grant(story, resource, "create", account="helper")
    assert send(story, pod("helper")).reason is Reason.FORBIDDEN
    role = {
        "metadata": {"name": "x"},
        "rules": [{"apiGroups": [""], "resources": [resource], "verbs": ["create"]}],
    }
    assert (
        send(story, asked("roles", role, group="rbac.authorization.k8s.io")).reason
        is Reason.FORBIDDEN
    )


def test_a_restart_is_free_and_other_annotations_are_signed(story):
    assert at_the_door(compiled(), inject(note="kubectl.kubernetes.io/restartedAt")) == []
    story.sign(request_in(send(story, inject())))
    assert send(story, inject(note="other")).reason is Reason.PENDING


def test_a_workload_without_an_account_runs_as_default(story):
    story.change("protectedenvironments", "cloud", cloudAccounts=[ENTRY | {"name": "default"}])
    assert send(story, workflow("")).reason is Reason.PENDING


_SCOPE = {"workspace": "staging", "backend": "s3 bucket=state key=shop", "folder": "/infra"}


@pytest.mark.parametrize(
    ("intent", "digest", "last"),
    [
        (
            Intent(plan_of(saved_plan(STEPS)), scope=_SCOPE),
            "a566bba5f41166f25260743484bfbd811904285949a297b328b7e906c0614e57",
            "replace aws_instance.web",
        ),
        (
            Intent(
                plan_of({"action_invocations": [{"address": "action.lambda.purge"}]}), scope=_SCOPE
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
def test_golden_vectors_with_a_scope(story, intent, digest, last):
    """Signatures cannot be migrated: never change these."""
    send(story, token(said=intent.annotation))
    change = story.world.requests()[0].change
    assert {f"{key}: {value}" for key, value in _SCOPE.items()} < set(change.lines)
    assert change.lines[-1] == last
    assert change.new == f"sha256:{digest}"


@pytest.mark.parametrize(
    "scope", ['"x"', '{"Plan": "no changes"}', '{"folder": "a\\nb"}', '{"folder": 1}']
)
def test_a_malformed_scope_opens_no_request(story, scope):
    answer = send(story, token(said=f'{{"command": "x", "scope": {scope}}}'))
    assert "cannot be read" in answer.message
    assert not story.world.requests()
