"""Prepares our test cluster: installs a profile, with all protections enabled or with some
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
_STILL: Final = 3  # consecutive reads of the policies that must be identical
_GUARDS: Final = tuple(
    path("validatingadmissionpolicies", name)
    for name in ("countersign-guards", "countersign-guards-2")
)
# The operator's username, which our policies allow, with an administrator's permissions.
_AS_OPERATOR: Final = {"Impersonate-User": OPERATOR, "Impersonate-Group": "system:masters"}
_CONFIGURATION: Final = path("validatingwebhookconfigurations", "countersign")


@dataclass(frozen=True, slots=True)
class ClusterSetup:
    """`away` is None while all protections are enabled. Otherwise the operator is stopped and the
    listed protections are disabled.
    """

    profile: Profile
    away: frozenset[str] | None = None

    @property
    def place(self) -> tuple[int, list[str]]:
        """The sort key that makes each profile, and each set of disabled protections, be set up
        only once.
        """
        return list(Profile).index(self.profile), sorted(self.away or ())


class ClusterSetupManager:
    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._scene = ClusterSetup(Profile.STANDARD)
        self._taken: dict[str, tuple[str, dict[str, Any]]] = {}
        """Maps each disabled protection to its collection and its original body."""
        self._exact: dict[str, dict[str, Any]] = {}
        """The original self-protection policies. They are relaxed, because their checks on the
        webhook configuration would prevent removing an entry.
        """

    def enter(self, scene: ClusterSetup) -> None:
        """Brings the cluster into the given setup. Raises HarnessError."""
        if scene == self._scene:
            return
        if scene.profile is not self._scene.profile:
            self._put_right()
            self._switch(scene.profile)
            self._scene = ClusterSetup(scene.profile)
            self._wait_for_policies(hardened=scene.profile is Profile.HARDENED)
        if scene.away is None:
            self._put_right()
        else:
            if self._scene.away is None:
                self._cluster.stop_operator()
            self._scene = scene
            self._take_away(scene.away)

    def leave(self) -> None:
        """Restores the cluster to its original state."""
        self.enter(ClusterSetup(Profile.STANDARD))

    def _switch(self, profile: Profile) -> None:
        if self._scene.profile is Profile.AUTHORIZER:
            self._cluster.authorization.clear()
        if self._scene.profile is Profile.STATIC:
            self._cluster.remove_static_manifest()
        if self._scene.profile is not Profile.STANDARD:
            self._cluster.reset_values()
        if profile is Profile.AUTHORIZER:
            self._cluster.add_authorizer()
        elif profile is Profile.STATIC:
            self._cluster.add_static_manifest()
        elif profile is Profile.HARDENED:
            self._cluster.reconfigure(profile="hardened")

    # --- disabling and restoring protections ---

    def _take_away(self, wanted: frozenset[str]) -> None:
        wanted = self._named(wanted)
        webhooks = {guard for guard in wanted if guard.partition("/")[0] == WEBHOOK}
        for guard in sorted(set(self._taken) - wanted - {WEBHOOK}):
            self._bring_back(guard)
        for guard in sorted(wanted - set(self._taken) - webhooks):
            self._remove(guard)
        if webhooks and not self._exact:
            self._relax()
        self._thin_out(webhooks)
        wait_for_admission_reload(self._cluster.api, mutating=True)

    def _named(self, guards: frozenset[str]) -> frozenset[str]:
        """Expands patterns such as `countersign-guards*` to the actual names."""
        named: set[str] = set()
        for guard in guards:
            kind, _, pattern = guard.partition("/")
            if not pattern.endswith("*"):
                named.add(guard)
                continue
            there = [
                each["metadata"]["name"]
                for each in self._cluster.api.list(path(_COLLECTIONS[kind]))
            ]
            found = {f"{kind}/{name}" for name in there if name.startswith(pattern[:-1])} | {
                each for each in self._taken if fnmatch(each, guard)
            }
            assert found, f"there is no guard {guard}"
            named |= found
        return frozenset(named)

    def _put_right(self) -> None:
        """Restores the protections before the operator restarts, so that it detects no tampering."""
        if self._scene.away is None:
            return
        for guard in sorted(set(self._taken) - {WEBHOOK}):
            self._bring_back(guard)
        self._thin_out(set())
        for url, spec in self._exact.items():
            _replace_spec(self._cluster.api, url, spec)
        self._exact.clear()
        wait_for_admission_reload(self._cluster.api, mutating=True)
        self._cluster.start_operator()
        self._cluster.wait_in_force()
        self._scene = ClusterSetup(self._scene.profile)

    def _wait_for_policies(self, *, hardened: bool) -> None:
        """Waits until the operator has created or deleted the profile's policies, and the API
        server has loaded the change.
        """
        seen: list[set[str]] = []

        def written() -> bool:
            there = {
                each["metadata"]["name"]
                for each in self._cluster.api.list(path(_COLLECTIONS["policy"]))
            }
            seen.append({name for name in there if name.startswith("countersign-hardened-")})
            return bool(seen[-1]) == hardened and seen[-3:].count(seen[-1]) == _STILL

        waiting.until(
            written, "the operator was to write the profile's policies", timeout=30, pause=0.3
        )
        wait_for_admission_reload(self._cluster.api, mutating=True)

    def _remove(self, guard: str) -> None:
        kind, _, name = guard.partition("/")
        if kind == "schema":
            self._loosen_schema(guard, f"{name}.{OURS}")
            return
        url = path(_COLLECTIONS[kind], name)
        body = self._cluster.api.get(url)
        self._cluster.api.delete(url)
        self._taken[guard] = path(_COLLECTIONS[kind]), _strip_server_fields(body)

    def _bring_back(self, guard: str) -> None:
        url, body = self._taken.pop(guard)
        if guard.startswith("schema/"):
            _replace_spec(self._cluster.api, url, body["spec"])
        else:
            self._cluster.api.create(url, body)

    def _loosen_schema(self, guard: str, name: str) -> None:
        """Removes the spec-level validation rules from a CRD, which only the operator may write."""
        url = path("customresourcedefinitions", name)
        body = self._cluster.api.get(url)
        self._taken[guard] = url, body
        loose = copy.deepcopy(body["spec"])
        for version in loose["versions"]:
            version["schema"]["openAPIV3Schema"]["properties"]["spec"].pop(
                "x-kubernetes-validations", None
            )
        _replace_spec(self._cluster.api, url, loose)

    def _relax(self) -> None:
        """The relaxed policies keep enforcing all their other checks."""
        for url in _GUARDS:
            spec = self._exact[url] = self._cluster.api.get(url)["spec"]
            kept = [
                each
                for each in spec["validations"]
                if each.get("message") != MUTATED_CONFIGURATION_MESSAGE
            ]
            assert len(kept) < len(spec["validations"])
            _replace_spec(self._cluster.api, url, {**spec, "validations": kept})
        wait_for_admission_reload(self._cluster.api, mutating=True)

    def _thin_out(self, away: set[str]) -> None:
        """Removes these entries from the webhook configuration. It writes as the operator, because
        our policy denies everybody else.
        """
        if WEBHOOK not in self._taken:
            if not away:
                return
            self._taken[WEBHOOK] = (
                path("validatingwebhookconfigurations"),
                _strip_server_fields(self._cluster.api.get(_CONFIGURATION)),
            )
        collection, whole = self._taken[WEBHOOK]
        kept = [webhook for webhook in whole["webhooks"] if not _is_disabled(webhook["name"], away)]
        _as_operator(self._cluster.api, "DELETE", _CONFIGURATION, missing_is_fine=True)
        if kept:
            _as_operator(self._cluster.api, "POST", collection, {**whole, "webhooks": kept})
        if not away:
            del self._taken[WEBHOOK]


def _is_disabled(name: str, away: set[str]) -> bool:
    return WEBHOOK in away or any(name.startswith(guard.partition("/")[2]) for guard in away)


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
