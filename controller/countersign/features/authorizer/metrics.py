"""Prometheus metrics of /authorize, served on the webhook's /metrics endpoint."""

from prometheus_client import CollectorRegistry, Counter


class AuthorizerMetrics:
    def __init__(self, registry: CollectorRegistry) -> None:
        self._opinions = Counter(
            "countersign_authorizer_opinions_total",
            "Authorizer answers, by denial or no opinion, and by reason.",
            ["denied", "ground"],
            registry=registry,
        )
        self._questions = Counter(
            "countersign_authorizer_questions_total",
            "Authorizer answers to the operator's own questions about agents.",
            registry=registry,
        )
        self._received = Counter(
            "countersign_authorizer_requests_total", "Requests to /authorize.", registry=registry
        )
        self._unreadable = Counter(
            "countersign_authorizer_unreadable_total",
            "Requests to /authorize that were answered with a 4xx.",
            ["code"],
            registry=registry,
        )
        self._failed = Counter(
            "countersign_authorizer_undecided_total",
            "Requests to /authorize that failed, so that the API server denied them.",
            ["cause"],
            registry=registry,
        )
        for cause in ("unable", "error"):
            # initialize the counter to 0, so that Prometheus sees its first increase
            self._failed.labels(cause)

    def count_authorizer_decision(self, *, denied: bool, decision_reason: str) -> None:
        self._opinions.labels("true" if denied else "false", decision_reason).inc()

    def count_access_review_from_operator(self) -> None:
        self._questions.inc()

    def count_request(self) -> None:
        self._received.inc()

    def count_malformed_request(self, status: int) -> None:
        self._unreadable.labels(str(int(status))).inc()

    def count_internal_error(self, cause: str) -> None:
        """Counts a request that got no answer.

        `cause` is `unable` if the cluster state is unknown or a denial cannot be recorded, and
        `error` for an unexpected exception.
        """
        self._failed.labels(cause).inc()
