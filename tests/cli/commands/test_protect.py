"""Tests for `kubectl countersign protect`, which creates an environment for one namespace or for a
label selector, and validates it before writing it.
"""

from datetime import timedelta

import pytest
import yaml

from countersign.__main__ import main
from countersign.api.v1alpha1 import parse_environment
from countersign.cli.cluster.kubectl import KubectlError
from countersign.cli.commands.protect import (
    build_environment_manifest,
    check_enough_reviewers,
    describe_covered_namespaces,
    get_existing_environment,
    parse_label_selector,
)
from countersign.kube.errors import CountersignError
from tests.support.fake_kubectl import FakeKubectl

PAYMENTS = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "payments"}}


def build_reviewer(name, *teams, keys=1):
    return {
        "kind": "Reviewer",
        "metadata": {"name": name},
        "spec": {"teams": list(teams), "keys": [{}] * keys},
    }


def test_protect_covers_only_the_named_namespace(capsys):
    assert main(["protect", "payments", "--team", "sre", "--dry-run=client"]) == 0
    made = parse_environment(yaml.safe_load(capsys.readouterr().out))
    assert (made.approvals.required, made.approvals.teams) == (2, ("sre",))
    assert made.covers_namespace("payments", {"kubernetes.io/metadata.name": "payments"})
    assert not made.covers_namespace("shop", {"kubernetes.io/metadata.name": "shop"})


def test_environment_names_are_unique_per_namespace_and_never_default():
    """None may be called `default`, like the cluster-wide environment. If GitOps applied it, every
    other namespace would lose its protection.
    """
    namespaces = (
        "default",
        "namespace-default",
        "namespace-namespace-default",
        "payments",
        "namespace-payments",
    )
    names = {build_environment_manifest(namespace)["metadata"]["name"] for namespace in namespaces}
    assert len(names) == len(namespaces)
    assert "default" not in names


def test_protect_fails_for_a_namespace_that_does_not_exist():
    with pytest.raises(KubectlError, match='"paymnets" not found'):
        get_existing_environment(FakeKubectl(PAYMENTS), "paymnets")


def test_repeated_protect_changes_only_the_given_options():
    old = build_environment_manifest("payments", 1, ["sre"])
    old["spec"] = dict(
        sorted(
            {
                **old["spec"],
                "mode": "Audit",
                "approvals": {**old["spec"]["approvals"], "useWithin": "1h"},
            }.items()
        )
    )
    found = get_existing_environment(FakeKubectl(PAYMENTS, old), "payments")
    assert build_environment_manifest("payments", old=found) == old
    changed = build_environment_manifest("payments", 3, old=found)["spec"]
    assert changed == {
        **old["spec"],
        "approvals": {"required": 3, "teams": ["sre"], "useWithin": "1h"},
    }
    assert list(changed) == list(old["spec"]), "or the order would show as a change"
    assert build_environment_manifest("payments", teams=["dba"], old=found)["spec"]["approvals"][
        "teams"
    ] == ["dba"]
    assert build_environment_manifest("payments", protect_from="People", old=found)["spec"] == {
        **old["spec"],
        "protectFrom": "People",
    }


def test_protect_does_not_overwrite_an_environment_that_covers_other_namespaces():
    other = build_environment_manifest("payments", 1)
    other["spec"]["namespaces"] = {"selector": {"matchLabels": {"tier": "production"}}}
    with pytest.raises(
        CountersignError,
        match=r"kubectl edit protectedenvironments\.kube-countersign\.dev payments",
    ):
        get_existing_environment(FakeKubectl(PAYMENTS, other), "payments")


def test_protect_with_the_confirm_flag_defaults_to_one_required_approval():
    assert build_environment_manifest("shop", allow_self_confirmation=True)["spec"][
        "approvals"
    ] == {"required": 1}
    assert build_environment_manifest(
        "shop", allow_self_confirmation=True, old=build_environment_manifest("shop", 3)
    )["spec"]["approvals"] == {"required": 3}


PEOPLE = (
    build_reviewer("bob", "sre"),
    build_reviewer("carol", "dba"),
    build_reviewer("alice", "sre", keys=0),
)


@pytest.mark.parametrize(
    ("required", "teams", "says"),
    [
        (
            3,
            [],
            r"(?s)required: 3\. Eligible reviewers: bob, carol\..*add reviewer NAME --keys FILE$",
        ),
        (
            2,
            ["sre"],
            r"(?s)required: 2\. Eligible reviewers: bob\..*add reviewer NAME --keys FILE --team sre$",
        ),
        (1, ["web"], r"required: 1\. Eligible reviewers: none\."),
    ],
)
def test_protect_fails_if_too_few_reviewers_could_approve(required, teams, says):
    for enough in (
        build_environment_manifest("payments", 1),
        build_environment_manifest("payments", 1, ["sre"]),
    ):
        check_enough_reviewers(FakeKubectl(*PEOPLE), enough)
    with pytest.raises(CountersignError, match=says):
        check_enough_reviewers(
            FakeKubectl(*PEOPLE), build_environment_manifest("payments", required, teams)
        )


def test_protect_requires_one_more_reviewer_than_the_quorum():
    """Nobody may approve their own change, so registering another reviewer takes one person more
    than the quorum.
    """
    both = build_environment_manifest("payments", 2)
    check_enough_reviewers(FakeKubectl(*PEOPLE), both)
    with pytest.raises(CountersignError, match="One more is needed"):
        check_enough_reviewers(FakeKubectl(*PEOPLE[:2]), both)


TIER = {"tier": "production"}


def build_namespace(name, **labels):
    return {
        "apiVersion": "v1",
        "kind": "Namespace",
        "metadata": {"name": name, "labels": {"kubernetes.io/metadata.name": name, **labels}},
    }


def test_protect_with_selector_can_require_approval_from_humans(capsys):
    assert (
        main(
            [
                "protect",
                "production",
                "--selector",
                "tier=production",
                "--from",
                "People",
                "--dry-run=client",
            ]
        )
        == 0
    )
    made = parse_environment(yaml.safe_load(capsys.readouterr().out))
    assert (made.meta.name, made.protect_from, made.own_work) == ("production", "People", None)
    assert made.covers_namespace("shop", TIER)
    assert not made.covers_namespace("production", {"tier": "test"})


@pytest.mark.parametrize(
    ("flags", "own_work"),
    [
        ([], timedelta(days=1)),
        (["--from=Agents"], timedelta(days=1)),
        (["--from=Everyone"], None),
        (["--people-confirm"], None),
    ],
)
def test_selector_sets_own_work_only_if_people_need_no_approval(capsys, flags, own_work):
    assert main(["protect", "production", "-l", "tier=production", "-o", "yaml", *flags]) == 0
    assert parse_environment(yaml.safe_load(capsys.readouterr().out)).own_work == own_work


def test_selector_preview_lists_matched_and_possibly_missed_namespaces():
    cluster = FakeKubectl(
        build_namespace("shop", tier="production"),
        build_namespace("payments", tier="production"),
        build_namespace("billing-prod"),
        build_namespace("mail", env="Production"),
        *map(build_namespace, ("products", "non-prod", "pre-prod", "nonprod", "test")),
    )
    covers, misses = describe_covered_namespaces(
        cluster, build_environment_manifest("production", labels=TIER), TIER
    )
    assert covers == "Namespaces selected by tier=production: shop, payments"
    assert (
        "not selected: billing-prod, mail. To include one, run: kubectl label namespace NAME tier=production"
        in misses
    )
    assert list(
        describe_covered_namespaces(
            FakeKubectl(build_namespace("test")),
            build_environment_manifest("production", labels=TIER),
            TIER,
        )
    ) == ["Namespaces selected by tier=production: none yet"]


def test_selector_never_overwrites_another_environment():
    with pytest.raises(CountersignError, match="whole cluster"):
        build_environment_manifest("default", labels=TIER)
    with pytest.raises(CountersignError, match="Choose another name"):
        get_existing_environment(
            FakeKubectl(build_environment_manifest("production")), "production", TIER
        )
    known = build_environment_manifest("production", 1, labels=TIER)
    assert get_existing_environment(FakeKubectl(known), "production", TIER) == known


@pytest.mark.parametrize(
    ("selector", "labels"),
    [
        ("tier=production", TIER),
        ("tier==production, region = eu", {**TIER, "region": "eu"}),
        ("example.com/production=", {"example.com/production": ""}),
    ],
)
def test_selector_accepts_kubectl_label_syntax(selector, labels):
    assert parse_label_selector(selector) == labels


@pytest.mark.parametrize(
    "selector",
    [
        "",
        "tier",
        "tier!=test",
        "tier in (production, live)",
        "tier=production,tier=live",
        "tier=production,",
    ],
)
def test_empty_or_unsupported_selector_is_rejected(selector):
    """An empty selector would match the whole cluster."""
    with pytest.raises(CountersignError, match="such as tier=production"):
        parse_label_selector(selector)


def test_protect_accepts_the_confirm_flag_only_if_humans_require_approval(capsys):
    made = build_environment_manifest("shop", allow_self_confirmation=True)["spec"]
    assert (made["protectFrom"], made["peopleConfirm"]) == ("People", True)
    assert (
        build_environment_manifest(
            "shop", old={"spec": {**made, "protectFrom": "Everyone"}}, allow_self_confirmation=True
        )["spec"]["protectFrom"]
        == "Everyone"
    )
    with pytest.raises(SystemExit):
        main(["protect", "shop", "--people-confirm", "--from", "Agents"])
    assert "has no effect with --from Agents" in capsys.readouterr().err


@pytest.mark.parametrize(("flags", "is_named"), [([], True), (["--required=2"], False)])
def test_protect_tells_the_user_when_it_uses_the_default_number_of_approvals(
    monkeypatch, capsys, flags, is_named
):
    cluster = FakeKubectl(PAYMENTS, *map(build_reviewer, ("alice", "bob", "carol")))
    for module in ("commands.protect", "registering.apply"):
        monkeypatch.setattr(f"countersign.cli.{module}.build_kubectl", lambda _: cluster)
    assert main(["protect", "payments", "--yes", *flags]) == 0
    assert ("will require 2 approvals, the default" in capsys.readouterr().out) is is_named


def test_retain_volumes_is_written_only_when_asked_for_and_then_stays():
    assert "retainVolumes" not in build_environment_manifest("shop")["spec"]
    old = build_environment_manifest("shop", retain_volumes="Always")
    assert build_environment_manifest("shop", 3, old=old)["spec"]["retainVolumes"] == "Always"


def test_protect_fails_each_time_while_a_namespace_lacks_its_label(monkeypatch, capsys):
    cluster = FakeKubectl(PAYMENTS, *map(build_reviewer, ("alice", "bob", "carol")))
    for module in ("commands.protect", "registering.apply"):
        monkeypatch.setattr(f"countersign.cli.{module}.build_kubectl", lambda _: cluster)
    condition = {"type": "NamespacesLabelled", "status": "False", "message": "Allow the label."}
    status = {"conditions": [condition]}
    store = cluster.put
    monkeypatch.setattr(cluster, "put", lambda document: store({**document, "status": status}))
    command = ["protect", "payments", "--from", "People", "--yes"]

    for _ in range(2):
        assert main(command) == 1
        printed = capsys.readouterr()
        assert "its protection is incomplete. Allow the label." in printed.err
        assert "in force" not in printed.out
        assert "now apply" not in printed.out
    assert len(cluster.written) == 1

    cluster.objects["protectedenvironments", "", "payments"]["status"] = {}
    assert main(command) == 0
