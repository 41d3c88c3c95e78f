"""Prepares the harness cluster: installs a profile, with all protections enabled or with some
disabled.
"""

import copy
from dataclasses import dataclass
from fnmatch import fnmatch
from typing import Any, Final

from countersign.policies.self_protection.webhook_shape import MUTATED_CONFIGURATION_MESSAGE
from tests.controlplane import waiting
from tests.controlplane.api import OURS, Api, ApiError, path
from tests.controlplane.chart import NAMESPACE
from tests.controlplane.cluster import Cluster
from tests.controlplane.sentinel import wait_for_admission_reload
from tests.jailbreak._attack import WEBHOOK, Profile

OPERATOR: Final = f"system:serviceaccount:{NAMESPACE}:countersign-operator"
_COLLECTIONS: Final = {
    "policy": "validatingadmissionpolicybindings",
    "mutation": "mutatingadmissionpolicybindings",
}
_STABLE_READS: Final = 3  # consecutive reads of the policies that must be identical
_SELF_PROTECTION_URLS: Final = tuple(
    path("validatingadmissionpolicies", name)
    for name in ("countersign-guards", "countersign-guards-2")
)
# The operator's username, which our policies allow, with an administrator's permissions.
_AS_OPERATOR: Final = {"Impersonate-User": OPERATOR, "Impersonate-Group": "system:masters"}
_CONFIGURATION: Final = path("validatingwebhookconfigurations", "countersign")


@dataclass(frozen=True, slots=True)
class ClusterSetup:
    """`disabled` is None while all protections are enabled. Otherwise the operator is stopped and
    the listed protections are disabled.
    """

    profile: Profile
    disabled: frozenset[str] | None = None

    @property
    def sort_key(self) -> tuple[int, list[str]]:
        """The sort key that makes each profile, and each set of disabled protections, be set up
        only once.
        """
        return list(Profile).index(self.profile), sorted(self.disabled or ())


class ClusterSetupManager:
    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._setup = ClusterSetup(Profile.STANDARD)
        self._originals: dict[str, tuple[str, dict[str, Any]]] = {}
        """Maps each disabled protection to its collection and its original body."""
        self._original_policy_specs: dict[str, dict[str, Any]] = {}
        """The original self-protection policies. They are relaxed, because their checks on the
        webhook configuration would prevent removing an entry.
        """
        self._original_history_entries: list[dict[str, Any]] = []

    def apply(self, setup: ClusterSetup) -> None:
        """Brings the cluster into the given setup. Raises HarnessError."""
        if setup == self._setup:
            return
        if setup.profile is not self._setup.profile:
            self._enable_all()
            self._switch_profile(setup.profile)
            self._setup = ClusterSetup(setup.profile)
            self._wait_for_policies(hardened=setup.profile is Profile.HARDENED)
        if setup.disabled is None:
            self._enable_all()
        else:
            if self._setup.disabled is None:
                self._cluster.stop_operator()
            self._setup = setup
            self._disable_only(setup.disabled)

    def reset(self) -> None:
        """Restores the cluster to its original state."""
        self.apply(ClusterSetup(Profile.STANDARD))

    def _switch_profile(self, profile: Profile) -> None:
        if self._setup.profile is Profile.AUTHORIZER:
            self._cluster.authorization.clear()
        if self._setup.profile is Profile.STATIC:
            self._cluster.remove_static_manifest()
        if self._setup.profile is not Profile.STANDARD:
            self._cluster.reset_values()
        if profile is Profile.AUTHORIZER:
            self._cluster.add_authorizer()
        elif profile is Profile.STATIC:
            self._cluster.add_static_manifest()
        elif profile is Profile.HARDENED:
            self._cluster.reconfigure(profile="hardened")

    # --- disabling and restoring protections ---

    def _disable_only(self, wanted: frozenset[str]) -> None:
        """Disables these protections, and enables all others again."""
        wanted = self._expand_patterns(wanted)
        webhooks = {protection for protection in wanted if protection.partition("/")[0] == WEBHOOK}
        for protection in sorted(set(self._originals) - wanted - {WEBHOOK}):
            self._enable(protection)
        for protection in sorted(wanted - set(self._originals) - webhooks):
            self._disable(protection)
        if webhooks and not self._original_policy_specs:
            self._relax_self_protection()
        self._set_disabled_webhooks(webhooks)
        self._set_history_entries_for_writes(are_enabled=not webhooks)
        wait_for_admission_reload(self._cluster.api, mutating=True)

    def _expand_patterns(self, protections: frozenset[str]) -> frozenset[str]:
        """Expands patterns such as `countersign-guards*` to the actual names."""
        expanded: set[str] = set()
        for protection in protections:
            kind, _, pattern = protection.partition("/")
            if not pattern.endswith("*"):
                expanded.add(protection)
                continue
            names = [
                each["metadata"]["name"]
                for each in self._cluster.api.list(path(_COLLECTIONS[kind]))
            ]
            found = {f"{kind}/{name}" for name in names if name.startswith(pattern[:-1])} | {
                each for each in self._originals if fnmatch(each, protection)
            }
            assert found, f"there is no guard {protection}"
            expanded |= found
        return frozenset(expanded)

    def _enable_all(self) -> None:
        """Restores the protections before the operator restarts, so that it detects no tampering."""
        if self._setup.disabled is None:
            return
        for protection in sorted(set(self._originals) - {WEBHOOK}):
            self._enable(protection)
        self._set_disabled_webhooks(set())
        self._set_history_entries_for_writes(are_enabled=True)
        for url, spec in self._original_policy_specs.items():
            _replace_spec(self._cluster.api, url, spec)
        self._original_policy_specs.clear()
        wait_for_admission_reload(self._cluster.api, mutating=True)
        self._cluster.start_operator()
        self._cluster.wait_in_force()
        self._setup = ClusterSetup(self._setup.profile)

    def _wait_for_policies(self, *, hardened: bool) -> None:
        """Waits until the operator has created or deleted the profile's policies, and the API
        server has loaded the change.
        """
        seen: list[set[str]] = []

        def is_stable() -> bool:
            names = {
                each["metadata"]["name"]
                for each in self._cluster.api.list(path(_COLLECTIONS["policy"]))
            }
            seen.append({name for name in names if name.startswith("countersign-hardened-")})
            return bool(seen[-1]) == hardened and seen[-3:].count(seen[-1]) == _STABLE_READS

        waiting.until(
            is_stable, "the operator was to write the profile's policies", timeout=30, pause=0.3
        )
        wait_for_admission_reload(self._cluster.api, mutating=True)

    def _disable(self, protection: str) -> None:
        kind, _, name = protection.partition("/")
        if kind == "schema":
            self._loosen_schema(protection, f"{name}.{OURS}")
            return
        url = path(_COLLECTIONS[kind], name)
        body = self._cluster.api.get(url)
        self._cluster.api.delete(url)
        self._originals[protection] = path(_COLLECTIONS[kind]), _strip_server_fields(body)

    def _enable(self, protection: str) -> None:
        url, body = self._originals.pop(protection)
        if protection.startswith("schema/"):
            _replace_spec(self._cluster.api, url, body["spec"])
        else:
            self._cluster.api.create(url, body)

    def _loosen_schema(self, protection: str, name: str) -> None:
        """Removes the spec-level validation rules from a CRD, which only the operator may write."""
        url = path("customresourcedefinitions", name)
        body = self._cluster.api.get(url)
        self._originals[protection] = url, body
        loose = copy.deepcopy(body["spec"])
        for version in loose["versions"]:
            version["schema"]["openAPIV3Schema"]["properties"]["spec"].pop(
                "x-kubernetes-validations", None
            )
        _replace_spec(self._cluster.api, url, loose)

    def _relax_self_protection(self) -> None:
        """Removes the check of the webhook configuration's content from the self-protection
        policies, so that an entry can be removed. They keep enforcing all their other checks.
        """
        for url in _SELF_PROTECTION_URLS:
            spec = self._original_policy_specs[url] = self._cluster.api.get(url)["spec"]
            kept = [
                each
                for each in spec["validations"]
                if each.get("message") != MUTATED_CONFIGURATION_MESSAGE
            ]
            assert len(kept) < len(spec["validations"])
            _replace_spec(self._cluster.api, url, {**spec, "validations": kept})
        wait_for_admission_reload(self._cluster.api, mutating=True)

    def _set_history_entries_for_writes(self, *, are_enabled: bool) -> None:
        """These entries deny the same creations and updates as those that a control removes."""
        if are_enabled and not self._original_history_entries:
            return
        url = path("validatingwebhookconfigurations", "countersign-history")
        whole = self._original_history_entries or self._cluster.api.get(url)["webhooks"]
        self._original_history_entries = [] if are_enabled else whole
        removed = () if are_enabled else ("writes-", "people.", "relabels.")
        kept = [entry for entry in whole if not entry["name"].startswith(removed)]
        self._cluster.api.update(
            url, lambda live: {**live, "webhooks": kept}, headers=_AS_OPERATOR
        ).passed()

    def _set_disabled_webhooks(self, disabled: set[str]) -> None:
        """Recreates the original webhook configuration without these entries. An empty set restores
        all of it. It writes as the operator, because our policy denies everybody else.
        """
        if WEBHOOK not in self._originals:
            if not disabled:
                return
            self._originals[WEBHOOK] = (
                path("validatingwebhookconfigurations"),
                _strip_server_fields(self._cluster.api.get(_CONFIGURATION)),
            )
        collection, whole = self._originals[WEBHOOK]
        kept = [
            webhook for webhook in whole["webhooks"] if not _is_disabled(webhook["name"], disabled)
        ]
        _as_operator(self._cluster.api, "DELETE", _CONFIGURATION, missing_is_fine=True)
        if kept:
            _as_operator(self._cluster.api, "POST", collection, {**whole, "webhooks": kept})
        if not disabled:
            del self._originals[WEBHOOK]


def _is_disabled(name: str, disabled: set[str]) -> bool:
    return WEBHOOK in disabled or any(
        name.startswith(protection.partition("/")[2]) for protection in disabled
    )


def _strip_server_fields(body: dict[str, Any]) -> dict[str, Any]:
    """Returns a copy of the object that can be created again."""
    metadata = {
        key: body["metadata"][key]
        for key in ("name", "labels", "annotations", "ownerReferences")
        if key in body["metadata"]
    }
    return {**body, "metadata": metadata}


def _replace_spec(admin: Api, url: str, spec: dict[str, Any]) -> None:
    admin.update(url, lambda live: {**live, "spec": spec}, headers=_AS_OPERATOR).passed()


def _as_operator(
    admin: Api, method: str, url: str, body: Any = None, *, missing_is_fine: bool = False
) -> None:
    answer = admin.request(method, url, body, headers=_AS_OPERATOR)
    if not answer.ok and not (missing_is_fine and answer.body.get("reason") == "NotFound"):
        raise ApiError(answer, f"{method} {url} as {OPERATOR}")
