"""Compiles AgentIdentities and environments into the admission objects.

These are all the admission policies and webhook configurations that the operator maintains.

Some make deletions require approval, some prevent privilege escalation by agents, and those from
policies/self_protection keep anybody from removing the others.
"""

import asyncio
import logging
from collections.abc import Awaitable, Callable, Collection, Mapping, Sequence
from dataclasses import replace
from functools import partial
from typing import Final

from countersign.agent_rules.match_conditions import compile_agent_rules_to_admission_config
from countersign.api.built_in_groups import BUILT_IN_GROUPS
from countersign.api.data_owners import NAMESPACE_OWNER_KINDS, ObservedOwners
from countersign.api.deletion_triggers import DeletionTrigger
from countersign.api.history import UNSEEN_GROUPS
from countersign.api.types import (
    AgentIdentity,
    GroupResource,
    Profile,
    ProtectedEnvironment,
    Reviewer,
)
from countersign.kube.api import Api, ApiError, Clock
from countersign.kube.cel import TRUE
from countersign.kube.document import JsonObject, get_list, get_string
from countersign.operator.protection.apply import AdmissionObjectWriter
from countersign.operator.protection.label_policy import LabelPolicyWriter
from countersign.policies.agent_label import build_label_policies
from countersign.policies.agent_tokens import build_agent_token_policies
from countersign.policies.controller_accounts import build_controller_account_policies
from countersign.policies.hardened.destructive_updates import build_destructive_update_policies
from countersign.policies.hardened.policy_jail import build_policy_write_throttle
from countersign.policies.objects import (
    API,
    AdmissionObject,
    ClusterConfig,
    round_down_to_quarter_hour,
)
from countersign.policies.resource_writers import build_request_and_approval_write_policies
from countersign.policies.retained_volumes import build_retained_volume_policies
from countersign.policies.self_protection.agents import build_policies_restricting_agents
from countersign.policies.self_protection.policies import build_self_protection_policies
from countersign.policies.shards import split_identities_into_cel_shards
from countersign.policies.suspension import build_suspension_policies
from countersign.policies.unprotect_warning import build_lost_protection_warning_policies
from countersign.policies.volume_hold import build_volume_hold
from countersign.policies.webhooks.configuration import build_webhook_configuration
from countersign.rbac.privileged_accounts import BASELINE_PRIVILEGED_ACCOUNTS, PrivilegedAccounts

_REREAD_INTERVAL: Final = 60.0  # seconds

_log: Final = logging.getLogger(__name__)

type PrivilegedAccountsProvider = Callable[
    [Sequence[AgentIdentity], Sequence[ProtectedEnvironment]], Awaitable[PrivilegedAccounts]
]


def build_admission_objects(
    cluster_config: ClusterConfig,
    identities: Sequence[AgentIdentity],
    environments: Sequence[ProtectedEnvironment],
    reviewers: Sequence[Reviewer] = (),
    privileged_accounts: PrivilegedAccounts = BASELINE_PRIVILEGED_ACCOUNTS,
) -> tuple[AdmissionObject, ...]:
    """Builds all admission objects that the operator maintains.

    The last one is the webhook configuration.
    """
    shards = split_identities_into_cel_shards(
        identities, agents_only=cluster_config.agents_only
    ).shards
    ordered = sorted(environments, key=lambda environment: environment.meta.name)
    rules = compile_agent_rules_to_admission_config(
        cluster_config, privileged_accounts, identities, shards, ordered
    )
    configuration = build_webhook_configuration(cluster_config, shards, ordered, rules.entries)
    return (
        *build_self_protection_policies(cluster_config, configuration),
        *rules.policies,
        *build_policy_write_throttle(cluster_config, identities),
        *build_label_policies(cluster_config, shards, identities, ordered),
        *build_policies_restricting_agents(cluster_config, shards),
        *build_request_and_approval_write_policies(cluster_config, shards),
        *build_suspension_policies(cluster_config, identities),
        *build_lost_protection_warning_policies(
            cluster_config, ordered, reviewers, agents=bool(shards)
        ),
        *build_retained_volume_policies(cluster_config, shards),
        *build_volume_hold(cluster_config),
        *build_destructive_update_policies(cluster_config, shards, ordered, identities),
        *build_controller_account_policies(cluster_config, shards),
        *build_agent_token_policies(cluster_config, identities, ordered, reviewers),
        configuration,
    )


class AdmissionCompiler:
    """Compiles the admission objects, and writes them to the cluster.

    `owners` lists the kinds that may own namespaces besides the known ones, as `group/Kind`.
    `jail` turns on the `policy_jail` FlowSchema (policies/hardened/policy_jail.py).
    `observed` returns what has been seen to own data. `privileged_accounts` returns the privileged
    ServiceAccounts.
    """

    def __init__(
        self,
        api: Api,
        clock: Clock,
        writer: AdmissionObjectWriter,
        *,
        namespace: str,
        webhook_url: str,
        privileged_accounts: PrivilegedAccountsProvider,
        owners: tuple[str, ...] = (),
        profile: Profile = Profile.STANDARD,
        jail: bool = False,
        split_webhooks: bool = False,
        unkept_secrets: bool = False,
        deletion_triggers: tuple[DeletionTrigger, ...] = (),
        unlabelled_kinds: tuple[GroupResource, ...] = (),
        exempt_finalizers: tuple[str, ...] = (),
        observed: Callable[[], ObservedOwners] = ObservedOwners,
    ) -> None:
        self._api = api
        self._clock = clock
        self._writer = writer
        self._namespace = namespace
        self._webhook_url = webhook_url
        self._get_privileged_accounts = privileged_accounts
        self._owners = owners
        self._profile = profile
        self._jail = jail
        self._split_webhooks = split_webhooks
        self._unkept_secrets = unkept_secrets
        self._deletion_triggers = deletion_triggers
        self._unlabelled_kinds = unlabelled_kinds
        self._exempt_finalizers = exempt_finalizers
        # No group is ever removed, because an API server that has just started may omit some.
        self._api_groups: set[str] = set()
        self._observed = observed
        self._reads: dict[str, tuple[float, JsonObject]] = {}  # each path's expiry and answer
        self._label_policy = LabelPolicyWriter(writer, clock)
        # The compiled admission objects, cached with and without the MutatingAdmissionPolicy: while
        # the API server rejects that policy, each reconcile needs both variants.
        self._last: dict[bool, tuple[object, tuple[AdmissionObject, ...], tuple[str, ...]]] = {}
        self.cluster_config: ClusterConfig | None = None
        """None until the admission objects have been compiled once."""

    async def apply_admission_objects(
        self,
        identities: Sequence[AgentIdentity],
        environments: Sequence[ProtectedEnvironment],
        reviewers: Sequence[Reviewer],
        ca_bundle: bytes,
        agent_only_namespaces: Collection[str] = (),
        is_enforced_cel: str = TRUE,
    ) -> tuple[str, ...]:
        """Compiles and applies all admission objects.

        Returns the names of the AgentIdentities that did not fit within the size limits.

        It tries every object, and then raises the first ApiError. Raises CannotDecideError while
        the admission objects are not watched, or roles are not listed.
        """
        owner = await self._writer.fetch_owner_cluster_role_uid()
        if not owner:
            return ()
        served = get_list(await self._api.get("/apis"), "groups")
        self._api_groups.update(get_string(group, "name") for group in served)
        mutating, founders, privileged_accounts, system = await asyncio.gather(
            self._supports_mutating_policies(),
            self._discover_served_kinds(served, {*NAMESPACE_OWNER_KINDS, *self._owners}),
            self._get_privileged_accounts(identities, environments),
            self._read_cached("/api/v1/namespaces/kube-system"),
        )
        cluster_config = ClusterConfig(
            owner,
            self._namespace,
            self._webhook_url,
            ca_bundle,
            mutating,
            owners=tuple(served for served, kind in founders.items() if kind in self._owners),
            new_namespace_owners=tuple(founders),
            profile=self._profile,
            now=round_down_to_quarter_hour(self._clock.now())
            if self._profile is Profile.HARDENED
            else None,
            jail=self._jail,
            split_webhooks=self._split_webhooks,
            history_omits_secrets=self._unkept_secrets,
            deletion_triggers=self._deletion_triggers,
            unlabelled_kinds=self._unlabelled_kinds,
            custom_groups=tuple(sorted(self._api_groups - {*BUILT_IN_GROUPS, *UNSEEN_GROUPS})),
            exempt_finalizers=self._exempt_finalizers,
            is_enforced_cel=is_enforced_cel,
            observed=self._observed(),
            may_hibernate=bool(get_string(system, "metadata", "labels", "gardener.cloud/purpose")),
            agents_only=tuple(sorted(agent_only_namespaces)),
        )
        compile_for = partial(
            self._build_admission_objects_cached,
            identities,
            environments,
            reviewers,
            privileged_accounts,
        )
        made, left_out = await compile_for(cluster_config)
        if (
            cluster_config.mutating
            and not await self._label_policy.try_create_mutating_label_policy(made)
        ):
            cluster_config = replace(cluster_config, mutating=False)
            made, left_out = await compile_for(cluster_config)
        self.cluster_config = cluster_config
        await self._writer.apply_admission_objects(made)
        return left_out

    async def _build_admission_objects_cached(
        self,
        identities: Sequence[AgentIdentity],
        environments: Sequence[ProtectedEnvironment],
        reviewers: Sequence[Reviewer],
        privileged_accounts: PrivilegedAccounts,
        cluster_config: ClusterConfig,
    ) -> tuple[tuple[AdmissionObject, ...], tuple[str, ...]]:
        """The admission objects, and the names of the identities that do not fit into them."""
        key = (
            cluster_config,
            tuple(identities),
            tuple(environments),
            tuple(reviewers),
            privileged_accounts,
        )
        last = self._last.get(cluster_config.mutating)
        if last is None or last[0] != key:
            # With thousands of agents, compiling the policies takes a tenth of a second. It runs in
            # a thread, so that restoring a tampered object does not wait for it.
            made = await asyncio.to_thread(
                build_admission_objects,
                cluster_config,
                identities,
                environments,
                reviewers,
                privileged_accounts,
            )
            left_out = split_identities_into_cel_shards(
                identities, agents_only=cluster_config.agents_only
            ).left_out
            last = self._last[cluster_config.mutating] = (key, made, left_out)
        return last[1:]

    def get_seconds_until_policies_loaded(self) -> float:
        return self._writer.get_seconds_until_policies_loaded()

    async def _read_cached(self, path: str) -> JsonObject:
        """Reads something that hardly ever changes, at most once a minute. Raises ApiError."""
        now = self._clock.monotonic()
        expires, answer = self._reads.get(path, (now, {}))
        if now >= expires:
            answer = await self._api.get(path)
            self._reads[path] = (now + _REREAD_INTERVAL, answer)
        return answer

    async def _supports_mutating_policies(self) -> bool:
        """Returns whether the API server serves MutatingAdmissionPolicy v1.

        We keep asking, since an upgrade of the API server can add it.
        """
        listed = await self._read_cached(f"/apis/{API}")
        return any(
            get_string(resource, "name") == "mutatingadmissionpolicies"
            for resource in get_list(listed, "resources")
        )

    async def _discover_served_kinds(
        self, served_groups: Sequence[JsonObject], kinds: Collection[str]
    ) -> Mapping[str, str]:
        """Those of the kinds that the API server serves, keyed and sorted by `group/version/Kind`.

        Other kinds may not own namespaces: once somebody defined such a kind, the owner would count
        as deleted, and the garbage collector would delete the namespace.
        """
        groups = {kind.partition("/")[0] for kind in kinds}
        found: dict[str, str] = {}
        for group in served_groups:
            for version in (
                get_list(group, "versions") if get_string(group, "name") in groups else ()
            ):
                served_in = get_string(version, "groupVersion")
                try:
                    listed = get_list(await self._api.get(f"/apis/{served_in}"), "resources")
                except ApiError as error:  # an aggregated API server is down
                    _log.warning(
                        "cannot see whether objects of %s may own namespaces: %s", served_in, error
                    )
                    continue
                for name in {get_string(resource, "kind") for resource in listed}:
                    if (kind := f"{get_string(group, 'name')}/{name}") in kinds:
                        found[f"{served_in}/{name}"] = kind
        return dict(sorted(found.items()))
