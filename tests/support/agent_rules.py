"""Guards that remember what they were compiled from, and the webhook's real door behind them."""

from dataclasses import dataclass
from functools import cached_property

from countersign.cache.views import Look
from countersign.decision.request import Operation, Request, UserInfo
from countersign.decision.response import Answer
from countersign.operator.protection import compile as compiling
from countersign.rbac.cache import RightsBook
from countersign.rbac.privileged_accounts import AT_LEAST
from countersign.rbac.privileged_cache import LiveStrengths
from countersign.webhook.agent_rules import Door
from tests.support.objects import NOW, snapshot
from tests.support.operator import HandWatches
from tests.support.replicas import at_once

SIGNABLE = "Waits for signatures: tell the person you work for."


class Built(tuple):  # noqa: SLOT001  # it has attributes
    @cached_property
    def snapshot(self):
        return snapshot(*self.settings)

    def answer(self, ask):
        """Why the webhook refuses the request; "" if it does not."""
        resource, _, part = ask.resource.partition("/")
        user = UserInfo(ask.user, groups=frozenset(ask.groups))
        about = (ask.group, "v1", resource, part, ask.namespace, ask.name)
        request = Request(
            "1", Operation(ask.operation), *about, user, ask.object, ask.old, ask.dry_run
        )
        outside = _Outside(self, ask)
        door = Door(outside, outside, outside, unkept=self.site.unkept_secrets)
        found = at_once(door.judge(request, timeout=60))
        return (
            found.message
            if isinstance(found, Answer)
            else f"{SIGNABLE} {found.access.change.lines[0]}"
        )


def guards(site, identities, environments, reviewers=(), strength=AT_LEAST):
    built = Built(compiling.guards(site, identities, environments, reviewers, strength))
    built.settings, built.strength = (*identities, *environments), strength
    built.site = site
    return built


@dataclass
class _Outside:
    built: Built
    ask: object

    def now(self):
        return NOW

    async def look(self, *_, **__):
        return Look(self.built.snapshot, None, {})

    async def target(self, *_, **__):
        return self.ask.read

    async def consumers(self, *_, **__):
        return []

    async def of(self, _):
        return self.built.strength

    async def checked(self, *about):
        return await LiveStrengths(RightsBook(HandWatches()), self).checked(*about)

    async def allowed(self, user, asked):
        account = "/".join(user.username.split(":")[2:])
        question = {
            "serviceAccount": account,
            "group": asked.group,
            "resource": asked.resource,
            "namespace": asked.namespace,
        }
        return any(self.ask.check(question, asked.verb).values())
