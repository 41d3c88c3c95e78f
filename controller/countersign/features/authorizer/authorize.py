"""One authorization review, from question to opinion: a denial, or no opinion.

On an error the API server denies.

1. who asks   2. the rule   3. record a denial   4. answer
"""

from datetime import datetime

from countersign.api.names import EXTRA_QUESTION
from countersign.cache.views import State
from countersign.decision.identify import Agent
from countersign.decision.request import UserInfo
from countersign.decision_log.record import DecisionLog, credential_of, shortened
from countersign.features.authorizer.metrics import AccessCounters
from countersign.features.authorizer.rule import Access, Deny, Opinion, authorize
from countersign.kube.api import Clock
from countersign.kube.errors import UnableError
from countersign.kube.times import rfc3339


class Authorizing:
    """The service behind /authorize. It decides from memory, and never waits."""

    def __init__(
        self,
        state: State,
        clock: Clock,
        log: DecisionLog,
        metrics: AccessCounters,
        *,
        our_namespace: str,
    ) -> None:
        self._state = state
        self._clock = clock
        self._log = log
        self._metrics = metrics
        self._our_namespace = our_namespace

    def authorize(self, user: UserInfo, access: Access) -> Opinion:
        """The operator asks too, for an agent's posture.

        It gets the same answer, but the log records only what agents try.

        An agent cannot pretend to be the operator: `extra` comes from the authenticator. Raises
        UnableError if the cluster is not known yet, or if a denial cannot be recorded.
        """
        who = self._state.snapshot().directory.identify(user)  # 1
        opinion = authorize(access, who, self._our_namespace)  # 2
        if EXTRA_QUESTION in user.extra:
            self._metrics.questioned()
            return opinion
        if isinstance(opinion, Deny) and isinstance(who, Agent):
            self._record(user, who, access, opinion)  # 3
        self._metrics.authorized(denied=isinstance(opinion, Deny), ground=opinion.ground.value)
        return opinion

    def _record(self, user: UserInfo, who: Agent, access: Access, opinion: Deny) -> None:
        try:
            self._log.append(_denial(user, who, access, opinion, now=self._clock.now()))
        except OSError as error:
            raise UnableError(f"the denial could not be recorded: {error}.") from error


def _denial(
    user: UserInfo, who: Agent, access: Access, opinion: Deny, *, now: datetime
) -> dict[str, object]:
    """The record of a denial.

    The API server also asks if somebody only wants to know (`kubectl auth can-i`).
    """
    return {
        "time": rfc3339(now),
        "user": shortened(user.username),
        "agents": list(who.identities),
        "sponsors": list(who.sponsors),
        "decision": "Deny",
        "reason": opinion.ground.value,
        "access": {
            "verb": shortened(access.verb),
            "group": shortened(access.group),
            "version": shortened(access.version),
            "resource": shortened(
                f"{access.resource}/{access.subresource}" if access.subresource else access.resource
            ),
            "namespace": shortened(access.namespace),
            "name": shortened(access.name),
        },
        **credential_of(user),
    }
