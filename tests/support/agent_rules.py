"""Compiled admission objects that remember their inputs, so that tests can also run the webhook's
real agent rules on a request.
"""

from dataclasses import dataclass, replace
from functools import cached_property

from countersign.api.types import Losses
from countersign.cache.views import LiveReadResult
from countersign.decision.request import Operation, Request, UserInfo
from countersign.decision.response import AdmissionAnswer
from countersign.operator.protection import compile as compiling
from countersign.rbac.cache import RbacCache
from countersign.rbac.privileged_accounts import BASELINE_PRIVILEGED_ACCOUNTS
from countersign.rbac.privileged_cache import LivePrivilegedAccounts
from countersign.webhook.agent_rules import AgentRuleEvaluator
from tests.support.objects import NOW, build_namespace, build_snapshot
from tests.support.operator import ManualWatches
from tests.support.replicas import run_sync

REQUIRES_APPROVAL_PREFIX = "Waits for signatures: tell the person you work for."
"""How `evaluate_agent_rules` marks a request that requires approval. The product never says it."""


class CompiledAdmissionObjects(tuple):  # noqa: SLOT001  # it needs instance attributes
    @cached_property
    def snapshot(self):
        return build_snapshot(*self.settings)

    def evaluate_agent_rules(self, ask):
        """Returns the webhook's reason for denying the request, or "" if it allows the request.

        If the request requires approval, the reason is REQUIRES_APPROVAL_PREFIX and the first line
        of what reviewers would read.
        """
        resource, _, part = ask.resource.partition("/")
        user = UserInfo(ask.user, groups=frozenset(ask.groups))
        about = (ask.group, "v1", resource, part, ask.namespace, ask.name)
        request = Request(
            "1", Operation(ask.operation), *about, user, ask.object, ask.old, ask.dry_run
        )
        outside = _FakeRuleDependencies(self, ask)
        evaluator = AgentRuleEvaluator(
            outside,
            outside,
            outside,
            history_omits_secrets=self.site.history_omits_secrets,
            profile=self.site.profile,
        )
        found = run_sync(evaluator.evaluate_rules(request, timeout=60))
        return (
            found.message
            if isinstance(found, AdmissionAnswer)
            else f"{REQUIRES_APPROVAL_PREFIX} {found.access.digests.lines[0]}"
        )


def compile_admission_objects(
    site, identities, environments, reviewers=(), privileged=BASELINE_PRIVILEGED_ACCOUNTS
):
    """Returns the admission objects that the operator would write. Tests call them `built`.

    `site` is the ClusterConfig, and `privileged` says which ServiceAccounts are privileged.
    """
    built = CompiledAdmissionObjects(
        compiling.build_admission_objects(site, identities, environments, reviewers, privileged)
    )
    built.settings, built.privileged = (*identities, *environments), privileged
    built.site = site
    return built


@dataclass
class _FakeRuleDependencies:
    built: CompiledAdmissionObjects
    ask: object

    def now(self):
        return NOW

    async def read_live(self, query, **_):
        snapshot = self.built.snapshot
        if query.namespace:
            live = build_namespace(query.namespace, self.ask.get_namespace_labels())
            snapshot = replace(snapshot, namespaces={**snapshot.namespaces, query.namespace: live})
        return LiveReadResult(snapshot, {})

    async def read_target(self, *_, **__):
        return self.ask.read

    async def count_losses(self, *_, **__):
        return Losses(volumes=0)

    async def resolve_owner(self, *_, **__):
        """No owner exists here. tests/webhook/test_new_owners.py has real ones."""

    async def list_flux_consumers(self, *_, **__):
        return []

    async def list_application_labels(self, **_):
        return frozenset()

    async def get_privileged_accounts(self, _):
        return self.built.privileged

    async def check_privilege_by_access_review(self, *about):
        return await LivePrivilegedAccounts(
            RbacCache(ManualWatches()), self
        ).check_privilege_by_access_review(*about)

    async def is_allowed(self, user, asked):
        account = "/".join(user.username.split(":")[2:])
        question = {
            "serviceAccount": account,
            "group": asked.group,
            "resource": asked.resource,
            "namespace": asked.namespace,
        }
        return any(self.ask.check_authorization(question, asked.verb).values())
