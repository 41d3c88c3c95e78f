"""With very many environments and agents, the admission objects stay within the API server's limits
and still protect everything.
"""

import json
from dataclasses import replace

import pytest

from countersign.api.data_owners import ObservedOwners
from countersign.api.deletion_triggers import DeletionTrigger
from countersign.api.names import GROUP
from countersign.api.protected_kinds import STATEFUL_SETS
from countersign.api.types import AgentIdentity, Meta, Mode, Namespace, Subject, SubjectKind
from countersign.policies.shards import (
    MAX_SHARD_LENGTH,
    MAX_SHARD_NAMES,
    MAX_SHARDS,
    select_namespaces_that_fit,
    split_identities_into_cel_shards,
)
from countersign.rbac.evaluate import RoleRef
from countersign.rbac.privileged_accounts import BASELINE_PRIVILEGED_ACCOUNTS, PrivilegedAccounts
from tests.policies._cluster import (
    AGENTS_ONLY,
    ALICE,
    COLLECTOR,
    DEFAULT,
    DEPLOYER,
    GOLD,
    IDENTITIES,
    KIRO,
    MANY_ENVIRONMENTS,
    NAMESPACE_CONTROLLER,
    SITE,
    build_delete_request,
    build_many_agents,
    build_namespace,
    build_object,
    find_webhook_configuration,
)
from tests.support.admission import (
    SimulatedRequest,
    collect_audit_annotations,
    collect_denials,
    list_called_webhooks,
)
from tests.support.agent_rules import compile_admission_objects
from tests.support.objects import MINUTE, NOW, build_account_subject, build_identity


def test_match_condition_errs_towards_matching_with_many_environments():
    """The API server would reject the exact condition, or take seconds to compile it.

    Matching more is safe, because the webhook evaluates each request itself.
    """
    found = find_webhook_configuration(
        compile_admission_objects(SITE, IDENTITIES, MANY_ENVIRONMENTS)
    )
    many, one = (
        {each["expression"] for entry in made.body["webhooks"] for each in entry["matchConditions"]}
        for made in (
            found,
            find_webhook_configuration(
                compile_admission_objects(SITE, IDENTITIES, MANY_ENVIRONMENTS[:1])
            ),
        )
    )
    assert max(map(len, many - one)) < 20_000
    assert max(map(len, many)) < 36_000, "the agent rules, which environments do not lengthen"

    def match_relabel(user, after):
        return list_called_webhooks(
            found,
            SimulatedRequest(
                user,
                "UPDATE",
                "namespaces",
                object=build_namespace(labels=after),
                old=build_namespace(labels={"team": "t7"}),
            ),
        )

    assert match_relabel(KIRO, {"team": "t7"}) == []
    assert match_relabel(KIRO, {"team": "t7", "kube-countersign.dev/agent": "kiro"}) == []
    for after in ({}, None, {"team": "t7", "a": "1"}):
        assert match_relabel(KIRO, after) == ["agents-0"]
    assert match_relabel(ALICE, {"team": "t8"}) == match_relabel(ALICE, {}) == ["people"]
    assert match_relabel(DEPLOYER, {}) == ["everyone"]
    assert match_relabel(NAMESPACE_CONTROLLER, {}) == []

    for user, entries in (
        (KIRO, ["agents-0"]),
        (ALICE, ["people"]),
        (DEPLOYER, ["everyone"]),
        (COLLECTOR, []),
    ):
        assert (
            list_called_webhooks(
                found,
                build_delete_request(user, "namespaces", build_namespace(labels={"team": "t20"})),
            )
            == entries
        )


def test_many_audit_mode_and_enforced_environments_fit_the_expression_limit():
    mixed = [
        replace(each, mode=Mode.AUDIT) if int(each.meta.name[1:]) % 3 else each
        for each in MANY_ENVIRONMENTS
    ]
    found = find_webhook_configuration(compile_admission_objects(SITE, IDENTITIES, mixed))
    assert all(
        len(each["expression"]) < 40_000
        for entry in found.body["webhooks"]
        for each in entry["matchConditions"]
    )


class TestShards:
    def test_each_shard_of_the_agent_list_holds_at_most_the_maximum_number_of_usernames(self):
        dealt = split_identities_into_cel_shards(build_many_agents(MAX_SHARD_NAMES * 2 + 1))
        assert [len(shard.named) for shard in dealt.shards] == [MAX_SHARD_NAMES, MAX_SHARD_NAMES, 1]
        assert dealt.left_out == ()

    def test_long_usernames_fill_a_shard_of_the_agent_list_sooner(self):
        dealt = split_identities_into_cel_shards(build_many_agents(1_000, length=200))
        assert len(dealt.shards) > 1
        assert all(len(shard.match_cel) < MAX_SHARD_LENGTH * 1.2 for shard in dealt.shards)

    def test_newest_agents_are_left_out_of_the_policies_when_the_size_limit_is_reached(self):
        many = build_many_agents(MAX_SHARD_NAMES * MAX_SHARDS + 2)
        dealt = split_identities_into_cel_shards(reversed(many))
        assert len(dealt.shards) == MAX_SHARDS
        assert dealt.left_out == tuple(identity.meta.name for identity in many[-2:])

    def test_agent_identity_that_fits_the_size_limit_only_partly_is_left_out_entirely(self):
        huge = AgentIdentity(
            Meta("huge"),
            tuple(Subject(SubjectKind.USER, f"{index}*{'x' * 500}") for index in range(256)),
            ("s",),
        )
        dealt = split_identities_into_cel_shards([huge, *build_many_agents(3)])
        assert dealt.left_out == ("huge",)
        assert all("huge" not in str(shard) for shard in dealt.shards)

    def test_new_agent_changes_only_the_last_shard_of_the_agent_list(self):
        before, after = (
            split_identities_into_cel_shards(build_many_agents(MAX_SHARD_NAMES + 5)),
            split_identities_into_cel_shards(build_many_agents(MAX_SHARD_NAMES + 6)),
        )
        assert before.shards[0] == after.shards[0]
        assert before.shards[1] != after.shards[1]

    def test_each_shard_of_the_agent_list_gets_a_webhook_and_policies_that_restrict_its_agents(
        self,
    ):
        built = compile_admission_objects(SITE, build_many_agents(MAX_SHARD_NAMES + 1), (DEFAULT,))
        names = [
            entry["name"].partition(".")[0]
            for entry in find_webhook_configuration(built).body["webhooks"]
        ]
        assert names[:2] == ["agents-0", "agents-1"]
        last = f"system:serviceaccount:ns:{MAX_SHARD_NAMES:010}"
        assert list_called_webhooks(
            find_webhook_configuration(built),
            build_delete_request(last, "namespaces", build_namespace()),
        ) == ["agents-1"]
        assert collect_denials(
            built, SimulatedRequest(last, "DELETE", "reviewers", old=build_object(), group=GROUP)
        )
        assert collect_denials(
            list(built), SimulatedRequest(last, "CONNECT", "nodes/proxy", object={})
        )
        assert (
            collect_audit_annotations(
                built, SimulatedRequest(last, "DELETE", "pods", old=build_object())
            )["agent"]
            == f"a{MAX_SHARD_NAMES:06}"
        )

    def test_with_very_many_agents_a_request_may_match_two_webhooks_but_is_never_missed(self):
        built = compile_admission_objects(
            SITE, build_many_agents(MAX_SHARD_NAMES + 1), (DEFAULT, GOLD)
        )
        ask = build_delete_request(
            "system:serviceaccount:ns:0000000001",
            "namespaces",
            build_namespace("x", {"tier": "gold"}),
        )
        assert list_called_webhooks(find_webhook_configuration(built), ask) == [
            "agents-0",
            "everyone",
        ]

    @pytest.mark.parametrize(
        ("agents", "letters"), [(MAX_SHARD_NAMES * MAX_SHARDS, 17_000), (720, 3_800), (720, 40_000)]
    )
    def test_each_admission_object_fits_in_etcd_at_maximum_scale(self, agents, letters):
        names = frozenset(f"{index:024}" for index in range(letters // 28 - 1))
        pairs = frozenset((name[12:], name[12:]) for name in names)
        cluster_roles = frozenset(RoleRef("", name) for name in names)
        privileged = PrivilegedAccounts(
            accounts=BASELINE_PRIVILEGED_ACCOUNTS.accounts | pairs,
            namespaces=names,
            cross_namespace=names,
            cluster_wide_roles=names,
            any_namespace_roles=names,
            roles=pairs,
            pod_starting_roles=frozenset(RoleRef(*pair) for pair in pairs) | cluster_roles,
            writing_cluster_roles=cluster_roles,
        )
        built = compile_admission_objects(
            SITE, build_many_agents(agents, length=32), (DEFAULT,), privileged=privileged
        )
        assert max(len(json.dumps(guard.body)) for guard in built) < 1_500_000
        assert (
            max(
                len(each["expression"])
                for hook in built[-1].body["webhooks"]
                for each in hook["matchConditions"]
            )
            < 100_000
        )

    def test_rules_that_outgrow_one_match_condition_move_to_admission_policies(self):
        """Each input is within its own limit."""
        keys = [f"{index:03}".ljust(317, "x") for index in range(32)]
        triggers = tuple(DeletionTrigger("x", "labels", key, ("*",), ("no",)) for key in keys)
        names = frozenset(f"{index:024}" for index in range(130))
        pairs = frozenset((name[12:], name[12:]) for name in names)
        cluster_roles = frozenset(RoleRef("", name) for name in names)
        privileged = PrivilegedAccounts(
            accounts=BASELINE_PRIVILEGED_ACCOUNTS.accounts | pairs,
            namespaces=names,
            cross_namespace=names,
            cluster_wide_roles=names,
            any_namespace_roles=names,
            roles=pairs,
            pod_starting_roles=frozenset(RoleRef(*pair) for pair in pairs) | cluster_roles,
            writing_cluster_roles=cluster_roles,
        )
        owners = frozenset((STATEFUL_SETS, f"{index:036}") for index in range(99))
        site = replace(SITE, deletion_triggers=triggers, observed=ObservedOwners(objects=owners))
        agents = build_many_agents(680, length=32)
        built = compile_admission_objects(site, agents, (DEFAULT,), privileged=privileged)
        entries = find_webhook_configuration(built).body["webhooks"]
        conditions = [each["expression"] for entry in entries for each in entry["matchConditions"]]
        assert max(map(len, conditions)) <= 100_000
        policies = {each.path.rpartition("/")[2] for each in built}
        assert "countersign-agents-escalation" in policies
        assert "countersign-agents-data" not in policies, "its condition still fits"

    def test_username_shared_by_two_agent_identities_maps_to_both(self):
        both = [build_identity(name, Subject(SubjectKind.USER, "u")) for name in ("b", "a")]
        assert split_identities_into_cel_shards(both).shards[0].named == {"u": ("a", "b")}


class TestAgentOnlyNamespace:
    """`countersign add agent` creates a namespace only for agents, so that the policies apply to
    the next agent in it before the operator compiles that agent's name.
    """

    SITE = replace(SITE, agents_only=("agents",))
    NEWCOMER = "system:serviceaccount:agents:newcomer"

    ONE_MORE = (*IDENTITIES, build_identity("newcomer"))

    def test_new_agent_in_a_namespace_reserved_for_agents_changes_only_the_label_policy(self):
        before, after = (
            compile_admission_objects(self.SITE, identities, (DEFAULT, GOLD))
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

    def test_serviceaccount_in_a_namespace_reserved_for_agents_is_an_agent_even_if_unregistered(
        self,
    ):
        built = compile_admission_objects(self.SITE, IDENTITIES, (DEFAULT,))
        assert list_called_webhooks(
            find_webhook_configuration(built),
            build_delete_request(self.NEWCOMER, "namespaces", build_namespace()),
        ) == ["agents-0"]
        assert collect_denials(
            built,
            SimulatedRequest(self.NEWCOMER, "DELETE", "reviewers", old=build_object(), group=GROUP),
        )
        assert collect_audit_annotations(
            built, SimulatedRequest(self.NEWCOMER, "DELETE", "pods", old=build_object())
        ) == {"agent": "newcomer"}
        assert (
            list_called_webhooks(
                find_webhook_configuration(built),
                build_delete_request(DEPLOYER, "namespaces", build_namespace()),
            )
            == []
        )

    def test_agent_identity_is_found_by_its_serviceaccount_even_if_their_names_differ(self):
        team = build_identity(
            "team", build_account_subject("agents", "newcomer"), sponsors=("bob",)
        )
        for identities, names, sponsors in (
            ((*IDENTITIES, team), "team", "bob"),
            ((*self.ONE_MORE, team), "newcomer, team", "alice, bob"),
        ):
            found = collect_audit_annotations(
                compile_admission_objects(self.SITE, identities, (DEFAULT,)),
                SimulatedRequest(self.NEWCOMER, "DELETE", "pods", old=build_object()),
            )
            assert found == {"agent": names, "sponsor": sponsors}

    @pytest.mark.parametrize(
        "username",
        [
            "system:serviceaccount:agents-2:bot",
            "system:serviceaccount:",
            "a:b:agents:bot",
            "agents",
        ],
    )
    def test_similar_username_is_no_agent(self, username):
        built = compile_admission_objects(self.SITE, (), (DEFAULT,))
        deletion = build_delete_request(username, "namespaces", build_namespace())
        assert list_called_webhooks(find_webhook_configuration(built), deletion) == []

    def test_namespaces_past_the_limit_push_out_no_older_one_and_no_registered_agent(self):
        namespaces = [
            Namespace(Meta(f"{9999 - number:032}", created=NOW + number * MINUTE), {}, {}, "")
            for number in range(2000)
        ]
        names = [namespace.meta.name for namespace in namespaces]
        listed = select_namespaces_that_fit(reversed(namespaces))
        assert listed == names[:1000]
        late = build_identity("late", build_account_subject(names[-1], "late"))
        identities = [*build_many_agents(1500), late]
        built = compile_admission_objects(
            replace(SITE, agents_only=tuple(listed)), identities, (DEFAULT,)
        )
        for account in (f"{names[0]}:any", f"{names[999]}:any", f"{names[-1]}:late"):
            user = f"system:serviceaccount:{account}"
            deletion = build_delete_request(user, "namespaces", build_namespace())
            assert len(list_called_webhooks(find_webhook_configuration(built), deletion)) == 1

    def test_agents_can_deploy_however_many_namespaces_have_the_label(self):
        namespaces = [Namespace(Meta(f"{number:063}"), {}, {}, "") for number in range(2000)]
        site = replace(SITE, agents_only=tuple(select_namespaces_that_fit(namespaces)))
        built = compile_admission_objects(site, [*IDENTITIES, *build_many_agents(100)], (DEFAULT,))
        pod = build_object(spec={"serviceAccountName": "default", "containers": []})
        creation = SimulatedRequest(KIRO, "CREATE", "pods", pod, namespace="shop")
        assert collect_denials(built, creation) == []

    def test_agents_cannot_label_a_namespace_as_reserved_for_agents(self):
        marked = build_namespace("ci", {"kube-countersign.dev/accounts": "agents"})
        for user, held in ((KIRO, True), (ALICE, False)):
            refused = collect_denials(
                AGENTS_ONLY,
                SimulatedRequest(
                    user, "UPDATE", "namespaces", object=marked, old=build_namespace("ci")
                ),
            )
            assert (
                any(
                    "marks all ServiceAccounts of a namespace as agents" in each for each in refused
                )
                is held
            )
