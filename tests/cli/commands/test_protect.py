"""`kubectl countersign protect`: an environment for one namespace or for all with a label, and what
is wrong with it before it is written.
"""

from datetime import timedelta

import pytest
import yaml

from countersign.__main__ import main
from countersign.api.v1alpha1 import parse_environment
from countersign.cli.commands.protect import check, coverage, environment, labels_in, live
from countersign.cli.kubectl import KubectlError
from countersign.kube.errors import CountersignError
from tests.support.fake_kubectl import FakeKubectl

PAYMENTS = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "payments"}}


def reviewer(name, *teams, keys=1):
    return {
        "kind": "Reviewer",
        "metadata": {"name": name},
        "spec": {"teams": list(teams), "keys": [{}] * keys},
    }


def test_it_covers_this_namespace_alone(capsys):
    assert main(["protect", "payments", "--team", "sre", "--dry-run=client"]) == 0
    made = parse_environment(yaml.safe_load(capsys.readouterr().out))
    assert (made.approvals.required, made.approvals.teams) == (2, ("sre",))
    assert made.covers("payments", {"kubernetes.io/metadata.name": "payments"})
    assert not made.covers("shop", {"kubernetes.io/metadata.name": "shop"})


def test_each_namespace_has_an_environment_of_its_own():
    """None has that of the whole cluster: applied by GitOps, it would leave every other namespace
    unprotected.
    """
    namespaces = (
        "default",
        "namespace-default",
        "namespace-namespace-default",
        "payments",
        "namespace-payments",
    )
    names = {environment(namespace)["metadata"]["name"] for namespace in namespaces}
    assert len(names) == len(namespaces)
    assert "default" not in names


def test_a_misspelt_namespace_is_not_protected_in_silence():
    with pytest.raises(KubectlError, match='"paymnets" not found'):
        live(FakeKubectl(PAYMENTS), "paymnets")


def test_run_again_it_changes_only_what_is_given():
    old = environment("payments", 1, ["sre"])
    old["spec"] = dict(
        sorted(
            {
                **old["spec"],
                "mode": "Audit",
                "approvals": {**old["spec"]["approvals"], "useWithin": "1h"},
            }.items()
        )
    )
    found = live(FakeKubectl(PAYMENTS, old), "payments")
    assert environment("payments", old=found) == old
    changed = environment("payments", 3, old=found)["spec"]
    assert changed == {
        **old["spec"],
        "approvals": {"required": 3, "teams": ["sre"], "useWithin": "1h"},
    }
    assert list(changed) == list(old["spec"]), "or the order would show as a change"
    assert environment("payments", teams=["dba"], old=found)["spec"]["approvals"]["teams"] == [
        "dba"
    ]
    assert environment("payments", protect_from="People", old=found)["spec"] == {
        **old["spec"],
        "protectFrom": "People",
    }


def test_an_environment_for_other_namespaces_is_not_changed():
    other = environment("payments", 1)
    other["spec"]["namespaces"] = {"selector": {"matchLabels": {"tier": "production"}}}
    with pytest.raises(
        CountersignError,
        match=r"kubectl edit protectedenvironments\.kube-countersign\.dev payments",
    ):
        live(FakeKubectl(PAYMENTS, other), "payments")


def test_where_people_confirm_one_signature_is_enough_for_others():
    assert environment("shop", confirm=True)["spec"]["approvals"] == {"required": 1}
    assert environment("shop", confirm=True, old=environment("shop", 3))["spec"]["approvals"] == {
        "required": 3
    }


PEOPLE = (reviewer("bob", "sre"), reviewer("carol", "dba"), reviewer("alice", "sre", keys=0))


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
def test_too_few_reviewers_are_told_of_before_anybody_agrees(required, teams, says):
    for enough in (environment("payments", 1), environment("payments", 1, ["sre"])):
        check(FakeKubectl(*PEOPLE), enough)
    with pytest.raises(CountersignError, match=says):
        check(FakeKubectl(*PEOPLE), environment("payments", required, teams))


def test_somebody_must_be_left_who_can_register_another():
    """Nobody signs for their own change."""
    both = environment("payments", 2)
    check(FakeKubectl(*PEOPLE), both)
    with pytest.raises(CountersignError, match="One more is needed"):
        check(FakeKubectl(*PEOPLE[:2]), both)


TIER = {"tier": "production"}


def namespace(name, **labels):
    return {
        "apiVersion": "v1",
        "kind": "Namespace",
        "metadata": {"name": name, "labels": {"kubernetes.io/metadata.name": name, **labels}},
    }


def test_one_command_protects_production_from_people(capsys):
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
    assert (made.meta.name, made.protect_from, made.own_work) == (
        "production",
        "People",
        timedelta(days=1),
    )
    assert made.covers("shop", TIER)
    assert not made.covers("production", {"tier": "test"})


def test_it_says_what_a_selector_covers_and_what_it_may_have_forgotten():
    cluster = FakeKubectl(
        namespace("shop", tier="production"),
        namespace("payments", tier="production"),
        namespace("billing-prod"),
        namespace("mail", env="Production"),
        *map(namespace, ("products", "non-prod", "pre-prod", "nonprod", "test")),
    )
    covers, misses = coverage(cluster, environment("production", labels=TIER), TIER)
    assert covers == "Namespaces selected by tier=production: shop, payments"
    assert (
        "not selected: billing-prod, mail. To include one, run: kubectl label namespace NAME tier=production"
        in misses
    )
    assert list(
        coverage(FakeKubectl(namespace("test")), environment("production", labels=TIER), TIER)
    ) == ["Namespaces selected by tier=production: none yet"]


def test_a_selector_never_takes_over_another_environment():
    with pytest.raises(CountersignError, match="whole cluster"):
        environment("default", labels=TIER)
    with pytest.raises(CountersignError, match="Choose another name"):
        live(FakeKubectl(environment("production")), "production", TIER)
    known = environment("production", 1, labels=TIER)
    assert live(FakeKubectl(known), "production", TIER) == known


@pytest.mark.parametrize(
    ("selector", "labels"),
    [
        ("tier=production", TIER),
        ("tier==production, region = eu", {**TIER, "region": "eu"}),
        ("example.com/production=", {"example.com/production": ""}),
    ],
)
def test_selectors_are_written_as_for_kubectl(selector, labels):
    assert labels_in(selector) == labels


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
def test_another_selector_is_refused(selector):
    """An empty one would protect the whole cluster."""
    with pytest.raises(CountersignError, match="such as tier=production"):
        labels_in(selector)


def test_people_confirm_only_where_they_are_held_back(capsys):
    made = environment("shop", confirm=True)["spec"]
    assert (made["protectFrom"], made["peopleConfirm"]) == ("People", True)
    assert (
        environment("shop", old={"spec": {**made, "protectFrom": "Everyone"}}, confirm=True)[
            "spec"
        ]["protectFrom"]
        == "Everyone"
    )
    with pytest.raises(SystemExit):
        main(["protect", "shop", "--people-confirm", "--from", "Agents"])
    assert "has no effect with --from Agents" in capsys.readouterr().err


@pytest.mark.parametrize(("flags", "is_named"), [([], True), (["--required=2"], False)])
def test_the_default_number_of_approvals_is_named(monkeypatch, capsys, flags, is_named):
    cluster = FakeKubectl(PAYMENTS, *map(reviewer, ("alice", "bob", "carol")))
    for module in ("commands.protect", "apply"):
        monkeypatch.setattr(f"countersign.cli.{module}.kubectl_of", lambda _: cluster)
    assert main(["protect", "payments", "--yes", *flags]) == 0
    assert ("will require 2 approvals, the default" in capsys.readouterr().out) is is_named
