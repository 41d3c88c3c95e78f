"""Guards of very many environments and agents: they stay within what the API server compiles, and
hold as surely.
"""

import json
from dataclasses import replace

import pytest

from countersign.api.names import GROUP
from countersign.api.types import AgentIdentity, Meta, Mode, Subject, SubjectKind
from countersign.policies.shards import MAX_SHARDS, SHARD_LETTERS, SHARD_NAMES, deal
from countersign.rbac.privileged_accounts import AT_LEAST, Strength
from tests.policies._cluster import (
    AGENTS_ONLY,
    ALICE,
    COLLECTOR,
    DEFAULT,
    DEPLOYER,
    GOLD,
    IDENTITIES,
    KIRO,
    MANY,
    NAMESPACE_CONTROLLER,
    SITE,
    configuration,
    crowd,
    deleting,
    namespace,
    thing,
)
from tests.support.admission import Ask, annotations, reached, refusals
from tests.support.agent_rules import guards
from tests.support.objects import account, identity


def test_a_condition_about_very_many_environments_is_wider_never_narrower():
    """The API server would refuse the exact one, or take seconds to compile it.

    The webhook judges each request by itself anyway.
    """
    found = configuration(guards(SITE, IDENTITIES, MANY))
    many, one = (
        {each["expression"] for entry in made.body["webhooks"] for each in entry["matchConditions"]}
        for made in (found, configuration(guards(SITE, IDENTITIES, MANY[:1])))
    )
    assert max(map(len, many - one)) < 20_000
    assert max(map(len, many)) < 25_000, "the agent rules, which environments do not lengthen"

    def relabelled(user, after):
        return reached(
            found,
            Ask(
                user,
                "UPDATE",
                "namespaces",
                object=namespace(labels=after),
                old=namespace(labels={"team": "t7"}),
            ),
        )

    assert relabelled(KIRO, {"team": "t7"}) == []
    assert relabelled(KIRO, {"team": "t7", "kube-countersign.dev/agent": "kiro"}) == []
    for after in ({}, None, {"team": "t7", "a": "1"}):
        assert relabelled(KIRO, after) == ["agents-0"]
    assert relabelled(ALICE, {"team": "t8"}) == relabelled(ALICE, {}) == ["people"]
    assert relabelled(DEPLOYER, {}) == ["everyone"]
    assert relabelled(NAMESPACE_CONTROLLER, {}) == []

    for user, entries in (
        (KIRO, ["agents-0"]),
        (ALICE, ["people"]),
        (DEPLOYER, ["everyone"]),
        (COLLECTOR, []),
    ):
        assert (
            reached(found, deleting(user, "namespaces", namespace(labels={"team": "t20"})))
            == entries
        )


def test_a_trial_beside_very_many_environments_fits_too():
    mixed = [
        replace(each, mode=Mode.AUDIT) if int(each.meta.name[1:]) % 3 else each for each in MANY
    ]
    found = configuration(guards(SITE, IDENTITIES, mixed))
    assert all(
        len(each["expression"]) < 40_000
        for entry in found.body["webhooks"]
        for each in entry["matchConditions"]
    )


class TestShards:
    def test_so_many_names_each(self):
        dealt = deal(crowd(SHARD_NAMES * 2 + 1))
        assert [len(shard.named) for shard in dealt.shards] == [SHARD_NAMES, SHARD_NAMES, 1]
        assert dealt.left_out == ()

    def test_long_names_fill_one_sooner(self):
        dealt = deal(crowd(1_000, length=200))
        assert len(dealt.shards) > 1
        assert all(len(shard.matches) < SHARD_LETTERS * 1.2 for shard in dealt.shards)

    def test_past_the_last_the_newest_are_left_out(self):
        many = crowd(SHARD_NAMES * MAX_SHARDS + 2)
        dealt = deal(reversed(many))
        assert len(dealt.shards) == MAX_SHARDS
        assert dealt.left_out == tuple(identity.meta.name for identity in many[-2:])

    def test_one_that_does_not_fit_as_a_whole_is_left_out_as_a_whole(self):
        huge = AgentIdentity(
            Meta("huge"),
            tuple(Subject(SubjectKind.USER, f"{index}*{'x' * 500}") for index in range(256)),
            ("s",),
        )
        dealt = deal([huge, *crowd(3)])
        assert dealt.left_out == ("huge",)
        assert all("huge" not in str(shard) for shard in dealt.shards)

    def test_a_new_identity_changes_the_last_shard_only(self):
        before, after = deal(crowd(SHARD_NAMES + 5)), deal(crowd(SHARD_NAMES + 6))
        assert before.shards[0] == after.shards[0]
        assert before.shards[1] != after.shards[1]

    def test_every_shard_has_its_entry_and_policies_hold_the_rules(self):
        built = guards(SITE, crowd(SHARD_NAMES + 1), (DEFAULT,))
        names = [entry["name"].partition(".")[0] for entry in configuration(built).body["webhooks"]]
        assert names[:2] == ["agents-0", "agents-1"]
        last = f"system:serviceaccount:ns:{SHARD_NAMES:010}"
        assert reached(configuration(built), deleting(last, "namespaces", namespace())) == [
            "agents-1"
        ]
        assert refusals(built, Ask(last, "DELETE", "reviewers", old=thing(), group=GROUP))
        assert refusals(list(built), Ask(last, "CONNECT", "nodes/proxy", object={}))
        assert (
            annotations(built, Ask(last, "DELETE", "pods", old=thing()))["agent"]
            == f"a{SHARD_NAMES:06}"
        )

    def test_agents_of_many_shards_are_asked_about_twice_rather_than_never(self):
        built = guards(SITE, crowd(SHARD_NAMES + 1), (DEFAULT, GOLD))
        ask = deleting(
            "system:serviceaccount:ns:0000000001", "namespaces", namespace("x", {"tier": "gold"})
        )
        assert reached(configuration(built), ask) == ["agents-0", "everyone"]

    @pytest.mark.parametrize(
        ("agents", "letters"), [(SHARD_NAMES * MAX_SHARDS, 17_000), (720, 3_800), (720, 40_000)]
    )
    def test_at_the_most_of_everything_each_guard_fits_into_etcd(self, agents, letters):
        names = frozenset(f"{index:024}" for index in range(letters // 28 - 1))
        pairs = frozenset((name[12:], name[12:]) for name in names)
        strength = Strength(
            accounts=AT_LEAST.accounts | pairs,
            namespaces=names,
            deep=names,
            everywhere=names,
            inside=names,
            roles=pairs,
        )
        built = guards(SITE, crowd(agents, length=32), (DEFAULT,), strength=strength)
        assert max(len(json.dumps(guard.body)) for guard in built) < 1_500_000
        assert (
            max(
                len(each["expression"])
                for hook in built[-1].body["webhooks"]
                for each in hook["matchConditions"]
            )
            < 100_000
        )

    def test_two_identities_of_one_name(self):
        both = [identity(name, Subject(SubjectKind.USER, "u")) for name in ("b", "a")]
        assert deal(both).shards[0].named == {"u": ("a", "b")}


class TestANamespaceOfAgentsAlone:
    """`countersign add agent` makes one, so that the guards hold its next agent before anybody
    compiles its name.
    """

    SITE = replace(SITE, agents_only=("agents",))
    NEWCOMER = "system:serviceaccount:agents:newcomer"

    ONE_MORE = (*IDENTITIES, identity("newcomer"))

    def test_one_more_agent_changes_none_of_what_holds_it(self):
        before, after = (
            guards(self.SITE, identities, (DEFAULT, GOLD))
            for identities in (IDENTITIES, self.ONE_MORE)
        )
        changed = {
            old.path.rpartition("/")[2]
            for old, new in zip(before, after, strict=True)
            if old != new
        }
        assert changed == {"countersign-label"}
        assert [
            old
            for old, new in zip(before, after, strict=True)
            if old != new and old.kind == "MutatingAdmissionPolicy"
        ] == []

    def test_an_account_is_an_agent_before_it_is_registered(self):
        built = guards(self.SITE, IDENTITIES, (DEFAULT,))
        assert reached(
            configuration(built), deleting(self.NEWCOMER, "namespaces", namespace())
        ) == ["agents-0"]
        assert refusals(built, Ask(self.NEWCOMER, "DELETE", "reviewers", old=thing(), group=GROUP))
        assert annotations(built, Ask(self.NEWCOMER, "DELETE", "pods", old=thing())) == {
            "agent": "newcomer"
        }
        assert reached(configuration(built), deleting(DEPLOYER, "namespaces", namespace())) == []

    def test_an_identity_of_another_name_is_told_by_the_account(self):
        team = identity("team", account("agents", "newcomer"), sponsors=("bob",))
        for identities, names, sponsors in (
            ((*IDENTITIES, team), "team", "bob"),
            ((*self.ONE_MORE, team), "newcomer, team", "alice, bob"),
        ):
            found = annotations(
                guards(self.SITE, identities, (DEFAULT,)),
                Ask(self.NEWCOMER, "DELETE", "pods", old=thing()),
            )
            assert found == {"agent": names, "sponsor": sponsors}

    def test_agents_do_not_make_agents_of_others(self):
        marked = namespace("ci", {"kube-countersign.dev/accounts": "agents"})
        for user, held in ((KIRO, True), (ALICE, False)):
            refused = refusals(
                AGENTS_ONLY, Ask(user, "UPDATE", "namespaces", object=marked, old=namespace("ci"))
            )
            assert (
                any(
                    "marks all ServiceAccounts of a namespace as agents" in each for each in refused
                )
                is held
            )
