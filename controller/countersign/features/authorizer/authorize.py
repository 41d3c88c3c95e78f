"""Handles one SubjectAccessReview, with a denial or no opinion as the result.

It identifies the requester, evaluates the rule, records a denial, and responds. On an error the API
server denies.
"""

from datetime import datetime

from countersign.api.names import EXTRA_QUESTION
from countersign.cache.views import CachedState
from countersign.decision.identify import Agent
from countersign.decision.request import UserInfo
from countersign.decision_log.record import DecisionLog, extract_credential_fields, truncate_text
from countersign.features.authorizer.metrics import AuthorizerMetrics
from countersign.features.authorizer.rule import DenyOpinion, Opinion, ResourceAttributes, authorize
from countersign.kube.api import Clock
from countersign.kube.errors import CannotDecideError
from countersign.kube.times import render_time_microseconds


class AuthorizationService:
    """The service behind /authorize. It decides from the cache, and never waits."""

    def __init__(
        self,
        state: CachedState,
        clock: Clock,
        log: DecisionLog,
        metrics: AuthorizerMetrics,
        *,
        our_namespace: str,
    ) -> None:
        self._state = state
        self._clock = clock
        self._log = log
        self._metrics = metrics
        self._our_namespace = our_namespace

    def authorize(self, user: UserInfo, resource_attributes: ResourceAttributes) -> Opinion:
        """Returns the opinion on one access, and records a denial in the decision log.

        The operator also sends reviews, to assess an agent's posture. It gets the same answer, but
        the log records only the agents' own attempts. An agent cannot pretend to be the operator,
        because `extra` comes from the authenticator.

        Raises CannotDecideError if the cache is not synced yet, or if a denial cannot be recorded.
        """
        who = self._state.snapshot().directory.identify_user(user)  # Step 1: identify the requester
        opinion = authorize(
            resource_attributes, who, self._our_namespace
        )  # Step 2: evaluate the rule
        if EXTRA_QUESTION in user.extra:
            self._metrics.count_access_review_from_operator()
            return opinion
        if isinstance(opinion, DenyOpinion) and isinstance(who, Agent):
            self._record_denial(
                user, who, resource_attributes, opinion
            )  # Step 3: record the denial
        self._metrics.count_authorizer_decision(
            denied=isinstance(opinion, DenyOpinion), decision_reason=opinion.ground.value
        )
        return opinion

    def _record_denial(
        self,
        user: UserInfo,
        agent: Agent,
        resource_attributes: ResourceAttributes,
        deny_decision: DenyOpinion,
    ) -> None:
        try:
            self._log.append(
                _build_denial_record(
                    user, agent, resource_attributes, deny_decision, now=self._clock.now()
                )
            )
        except OSError as error:
            raise CannotDecideError(f"the denial could not be recorded: {error}.") from error


def _build_denial_record(
    user: UserInfo,
    agent: Agent,
    resource_attributes: ResourceAttributes,
    deny_decision: DenyOpinion,
    *,
    now: datetime,
) -> dict[str, object]:
    """The decision log's record of a denial.

    The API server also calls the authorizer when somebody only checks a permission (`kubectl auth
    can-i`).
    """
    return {
        "time": render_time_microseconds(now),
        "user": truncate_text(user.username),
        "agents": list(agent.identities),
        "sponsors": list(agent.sponsors),
        "decision": "Deny",
        "reason": deny_decision.ground.value,
        "access": {
            "verb": truncate_text(resource_attributes.verb),
            "group": truncate_text(resource_attributes.group),
            "version": truncate_text(resource_attributes.version),
            "resource": truncate_text(
                f"{resource_attributes.resource}/{resource_attributes.subresource}"
                if resource_attributes.subresource
                else resource_attributes.resource
            ),
            "namespace": truncate_text(resource_attributes.namespace),
            "name": truncate_text(resource_attributes.name),
        },
        **extract_credential_fields(user),
    }
