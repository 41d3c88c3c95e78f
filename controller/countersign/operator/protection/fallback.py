"""Decides when fallback policies replace a webhook configuration that could not be written.

The fallback policies (policies/self_protection/fallback.py) deny approved changes too, so a busy
API server must not turn them on. While the stored configuration is one that an operator wrote, it
still protects everything but the latest change.
"""

from typing import Final

from countersign.kube.api import ApiError, Clock
from countersign.kube.document import JsonObject, get_list
from countersign.operator.protection.diff import (
    OWN_FIELD_MANAGER_PREFIX,
    find_last_foreign_field_manager,
    list_missing_fields,
)
from countersign.operator.protection.unconfirmed import UnconfirmedWrites
from countersign.policies.objects import AdmissionObject
from countersign.policies.self_protection.policies import SELF_PROTECTION_POLICIES
from countersign.policies.self_protection.webhook_shape import build_same_webhook_structure_cel

RETRY_SECONDS: Final = 60.0
"""How long the operator retries after transient errors, before it falls back."""


def has_same_webhooks(configuration: AdmissionObject, live: JsonObject | None) -> bool:
    if live is None:
        return False
    return not list_missing_fields(configuration.body["webhooks"], get_list(live, "webhooks"))


class FallbackSwitch:
    def __init__(self, clock: Clock, unconfirmed: UnconfirmedWrites) -> None:
        self._clock = clock
        self._unconfirmed = unconfirmed
        self._stored: AdmissionObject | None = None
        self._retry_until: float | None = None

    def note_stored(self, configuration: AdmissionObject) -> None:
        self._stored = configuration
        self._retry_until = None

    def is_retrying(self) -> bool:
        return self._retry_until is not None and self._clock.monotonic() < self._retry_until

    def should_fall_back(
        self, configuration: AdmissionObject, error: ApiError, live: JsonObject | None
    ) -> bool:
        """Returns whether to fall back, after `error` kept `configuration` from replacing `live`.

        Once this is true, it stays true until a configuration is stored.
        """
        now = self._clock.monotonic()
        if self._retry_until is None:
            self._retry_until = now + RETRY_SECONDS
        if live is None or not self._is_untampered(configuration.path, live):
            self._retry_until = now
        if not error.is_transient and not self._may_await_own_policy(configuration, error):
            self._retry_until = now
        return not self.is_retrying()

    def _is_untampered(self, path: str, live: JsonObject) -> bool:
        if self._stored is None:
            # A new process does not know what the previous one wrote.
            has_webhooks = bool(get_list(live, "webhooks"))
            return has_webhooks and not find_last_foreign_field_manager(
                live, OWN_FIELD_MANAGER_PREFIX
            )
        return has_same_webhooks(self._stored, live) or self._unconfirmed.explains(path, live)

    def _may_await_own_policy(self, configuration: AdmissionObject, error: ApiError) -> bool:
        """Whether the error may be a denial by our own policies that will end by itself.

        They deny a webhook configuration with a new structure until the API server has stored and
        loaded their new version.
        """
        if error.denying_policy not in SELF_PROTECTION_POLICIES:
            return False
        if self._stored is None:
            return True
        structure = build_same_webhook_structure_cel(configuration)
        return structure != build_same_webhook_structure_cel(self._stored)
