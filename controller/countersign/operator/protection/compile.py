"""Compiles the guards from identities and environments: all objects of the API server's admission
that the operator maintains.

`policies` hold deletions back, `rules` and `escalation` keep agents from becoming stronger, and
`tampering` keeps anybody from taking the guards away.
"""

import asyncio
import logging
from collections.abc import Awaitable, Callable, Collection, Mapping, Sequence
from dataclasses import replace
from functools import partial
from typing import Final

from countersign.agent_rules.match_conditions import net
from countersign.api.data_owners import NAMESPACE_FOUNDERS, Observed
from countersign.api.types import AgentIdentity, Profile, ProtectedEnvironment, Reviewer
from countersign.kube.api import Api, ApiError, Clock
from countersign.kube.document import items, text
from countersign.operator.protection.apply import GuardWriter
from countersign.operator.protection.label_policy import LabelPolicy
from countersign.operator.protection.versions import configuration_is_older, webhooks_are_older
from countersign.policies.agent_label import label_policies
from countersign.policies.agent_tokens import agent_token_policies
from countersign.policies.controller_accounts import controller_policies
from countersign.policies.hardened.destructive_updates import emptying_policies
from countersign.policies.hardened.policy_jail import jail
from countersign.policies.objects import API, Guard, Site, quarter
from countersign.policies.resource_writers import record_policies
from countersign.policies.retained_volumes import kept_policies
from countersign.policies.self_protection.agents import agent_policies
from countersign.policies.self_protection.policies import self_policies
from countersign.policies.shards import deal
from countersign.policies.suspension import suspension_policies
from countersign.policies.unprotect_warning import leaving_policies
from countersign.policies.webhooks.configuration import webhook_configuration
from countersign.rbac.privileged_accounts import AT_LEAST, Strength

_log: Final = logging.getLogger(__name__)

Strengths = Callable[[Sequence[AgentIdentity], Sequence[ProtectedEnvironment]], Awaitable[Strength]]


def guards(
    site: Site,
    identities: Sequence[AgentIdentity],
    environments: Sequence[ProtectedEnvironment],
    reviewers: Sequence[Reviewer] = (),
    strength: Strength = AT_LEAST,
) -> tuple[Guard, ...]:
    """All guards. The last is the webhook configuration."""
    shards = deal(identities, agents_only=site.agents_only).shards
    ordered = sorted(environments, key=lambda environment: environment.meta.name)
    rules = net(site, strength, identities, shards, ordered)
    configuration = webhook_configuration(site, shards, ordered, rules.entries)
    return (
        *self_policies(site, configuration),
        *rules.policies,
        *jail(site, identities),
        *label_policies(site, shards, identities, ordered),
        *agent_policies(site, shards),
        *record_policies(site),
        *suspension_policies(site, identities),
        *leaving_policies(site, ordered, reviewers, agents=bool(shards)),
        *kept_policies(site, shards),
        *emptying_policies(site, shards, ordered),
        *controller_policies(site, shards),
        *agent_token_policies(site, identities, ordered, reviewers),
        configuration,
    )


class CompiledGuards:
    """`owners`: what may own namespaces, as `group/Kind`, besides those that are known to.

    `jail`: as in policies/hardened/policy_jail.py.

    `observed`: what has been seen to own data. `strength` says which accounts are stronger than an
    agent.
    """

    def __init__(
        self,
        api: Api,
        clock: Clock,
        writer: GuardWriter,
        *,
        namespace: str,
        webhook_url: str,
        strength: Strengths,
        owners: tuple[str, ...] = (),
        profile: Profile = Profile.STANDARD,
        jail: bool = False,
        split_webhooks: bool = False,
        unkept_secrets: bool = False,
        observed: Callable[[], Observed] = Observed,
    ) -> None:
        self._api = api
        self._clock = clock
        self._writer = writer
        self._namespace = namespace
        self._webhook_url = webhook_url
        self._strength = strength
        self._owners = owners
        self._profile = profile
        self._jail = jail
        self._split_webhooks = split_webhooks
        self._unkept_secrets = unkept_secrets
        self._observed = observed
        self._label_policy = LabelPolicy(writer, clock)
        # By `Site.mutating`: both are needed in each round while the policy is rejected.
        self._last: dict[bool, tuple[object, tuple[Guard, ...], tuple[str, ...]]] = {}
        self.site: Site | None = None
        """None until the guards were compiled."""

    async def maintain(
        self,
        identities: Sequence[AgentIdentity],
        environments: Sequence[ProtectedEnvironment],
        reviewers: Sequence[Reviewer],
        ca_bundle: bytes,
        agents_only: Collection[str] = (),
    ) -> tuple[str, ...]:
        """Put everything in force; the names of the identities for which there is no room.

        Raises the first ApiError, once all has been tried; UnableError while the guards are not
        watched, or roles not listed.
        """
        owner = await self._writer.owner()
        if not owner:
            return ()
        mutating, founders, strength, older, system = await asyncio.gather(
            self._serves_mutation(),
            self._served({*NAMESPACE_FOUNDERS, *self._owners}),
            self._strength(identities, environments),
            webhooks_are_older(self._api, self._namespace),
            self._api.get("/api/v1/namespaces/kube-system"),
        )
        site = Site(
            owner,
            self._namespace,
            self._webhook_url,
            ca_bundle,
            mutating,
            owners=tuple(served for served, kind in founders.items() if kind in self._owners),
            founders=tuple(founders),
            profile=self._profile,
            now=quarter(self._clock.now()) if self._profile is Profile.HARDENED else None,
            jail=self._jail,
            split_webhooks=self._split_webhooks,
            unkept_secrets=self._unkept_secrets,
            observed=self._observed(),
            older_webhooks=older,
            sleeps=bool(text(system, "metadata", "labels", "gardener.cloud/purpose")),
            # Never the cluster's own controllers, nor ours, whatever label somebody sets.
            agents_only=tuple(
                sorted(
                    name
                    for name in agents_only
                    if name != self._namespace and not name.startswith("kube-")
                )
            ),
        )
        is_first = self.site is None
        compile_for = partial(self._compile, identities, environments, reviewers, strength)
        made, left_out = await compile_for(site)
        if site.mutating and not await self._label_policy.store(made):
            site = replace(site, mutating=False)
            made, left_out = await compile_for(site)
        if is_first and await configuration_is_older(self._api):
            # Policies hold each rule until the webhook is asked about it, also the rules that leave
            # a policy which stays.
            await self._writer.put_in_force(
                guards(
                    replace(site, older_webhooks=True),
                    identities,
                    environments,
                    reviewers,
                    strength,
                )
            )
        self.site = site
        await self._writer.put_in_force(made)
        return left_out

    async def _compile(
        self,
        identities: Sequence[AgentIdentity],
        environments: Sequence[ProtectedEnvironment],
        reviewers: Sequence[Reviewer],
        strength: Strength,
        site: Site,
    ) -> tuple[tuple[Guard, ...], tuple[str, ...]]:
        """The admission objects, and the names of the identities that do not fit into them."""
        key = (site, tuple(identities), tuple(environments), tuple(reviewers), strength)
        last = self._last.get(site.mutating)
        if last is None or last[0] != key:
            # With thousands of identities this takes a tenth of a second. In a thread: a repair
            # does not wait for it.
            made = await asyncio.to_thread(
                guards, site, identities, environments, reviewers, strength
            )
            left_out = deal(identities, agents_only=site.agents_only).left_out
            last = self._last[site.mutating] = (key, made, left_out)
        return last[1:]

    def loading(self) -> float:
        return self._writer.loading()

    async def _serves_mutation(self) -> bool:
        """Whether there is MutatingAdmissionPolicy v1. Asked each time: an upgrade of the API
        server brings it.
        """
        listed = await self._api.get(f"/apis/{API}")
        return any(
            text(resource, "name") == "mutatingadmissionpolicies"
            for resource in items(listed, "resources")
        )

    async def _served(self, kinds: Collection[str]) -> Mapping[str, str]:
        """Those of the kinds that the API server knows, in their order, by `group/version/Kind`.

        No others may own: once somebody defined such a kind, the owner would count as gone, and the
        garbage collector would delete the namespace.
        """
        groups = {kind.partition("/")[0] for kind in kinds}
        found: dict[str, str] = {}
        for group in items(await self._api.get("/apis"), "groups"):
            for version in items(group, "versions") if text(group, "name") in groups else ():
                served_in = text(version, "groupVersion")
                try:
                    listed = items(await self._api.get(f"/apis/{served_in}"), "resources")
                except ApiError as error:  # somebody's own API server is down
                    _log.warning(
                        "cannot see whether objects of %s may own namespaces: %s", served_in, error
                    )
                    continue
                for name in {text(resource, "kind") for resource in listed}:
                    if (kind := f"{text(group, 'name')}/{name}") in kinds:
                        found[f"{served_in}/{name}"] = kind
        return dict(sorted(found.items()))
