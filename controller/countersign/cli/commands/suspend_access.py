"""For `suspend`: reads whether an operator runs and what RBAC grants the agents, and says what is
left for a person to do.
"""

import shlex
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Final, Self

from countersign.api import sentences
from countersign.api.names import MANUAL
from countersign.api.status_types import ReportedBypass
from countersign.api.types import AgentIdentity
from countersign.api.views import read_agent
from countersign.cli.kubectl import Cluster, KubectlError, at_once
from countersign.cli.terminal import Terminal, red, yellow
from countersign.kube.document import JsonObject, items, name_of, text
from countersign.kube.owner import OWNER
from countersign.rbac.access_review import PATH, parse_answer, render_review
from countersign.rbac.assess import OpenBypass, PostureTerms, assess, bearers
from countersign.rbac.evaluate import Binding, Rbac
from countersign.rbac.objects import (
    COLLECTIONS,
    parse_binding,
    parse_role,
    path_of,
)
from countersign.rbac.suspension_gaps import (
    IMPERSONATES,
    WRITES_POLICIES,
    gaps,
    write_bindings,
)

_JAIL: Final = "/apis/flowcontrol.apiserver.k8s.io/v1/flowschemas/countersign-jail"
_BEARERS: Final = 4  # usernames of one agent about which the authorizers are asked


def _get(cluster: Cluster, path: str) -> JsonObject | None:
    """None if it cannot be read, for any reason: a suspension must not fail for it."""
    try:
        found: JsonObject = cluster.raw("get", path)
    except KubectlError:
        return None
    return found


def operator_namespace(cluster: Cluster) -> str:
    binding = _get(cluster, f"{path_of('clusterrolebindings')}/{OWNER}")
    return next((text(each, "namespace") for each in items(binding, "subjects")), "countersign")


def operator_heartbeat(cluster: Cluster, namespace: str) -> str | None:
    """When the operator last renewed its Lease; "" if never. None if that cannot be read."""
    try:
        lease = cluster.raw(
            "get", f"/apis/coordination.k8s.io/v1/namespaces/{namespace}/leases/{OWNER}"
        )
    except KubectlError as error:
        return "" if error.not_found else None
    return text(lease, "spec", "renewTime")


@dataclass(frozen=True, slots=True)
class AgentAccess:
    """`rbac`: None if roles and bindings cannot be read.

    It is read anew, since the status of an identity lags some seconds behind a new binding.
    """

    cluster: Cluster
    identities: Mapping[str, AgentIdentity]
    reported: Mapping[str, Sequence[ReportedBypass]]
    """The bypasses in each identity's status."""
    rbac: Rbac | None
    terms: PostureTerms

    @classmethod
    def read(cls, cluster: Cluster, documents: Sequence[JsonObject]) -> Self:
        from countersign.api.v1alpha1 import parse_agent_identity  # noqa: PLC0415  # slow to load, so only after the suspension is stored
        from countersign.policies.hardened.policy_jail import is_jailed  # noqa: PLC0415  # as above

        namespace, jail, *lists = at_once(
            partial(operator_namespace, cluster),
            partial(_get, cluster, _JAIL),
            *(partial(_get, cluster, path_of(plural)) for plural in COLLECTIONS),
        )
        identities = {name_of(each): parse_agent_identity(each) for each in documents}
        jailed = frozenset(name for name, each in identities.items() if jail and is_jailed(each))
        found = [items(each, "items") for each in lists]
        rbac = Rbac(
            dict(map(parse_role, (*found[0], *found[1]))),
            list(map(parse_binding, (*found[2], *found[3]))),
        )
        return cls(
            cluster,
            identities,
            {name_of(each): read_agent(each).bypasses for each in documents},
            None if None in lists else rbac,
            PostureTerms(namespace, jailed=jailed),
        )

    def show_gaps(self, terminal: Terminal, names: Sequence[str]) -> bool:
        """False if one of the agents can bypass its suspension, or if that is not known."""
        is_closed = True
        for name in names:
            for sentence in self._gaps(name):
                is_closed = False
                terminal.say(red(f"{name} CAN BYPASS THE SUSPENSION. "), sentence)
            if self.rbac and assess(self.identities[name], self.rbac, self.terms).borrowed:
                terminal.say(
                    yellow(f"{name} uses the permissions of the person who runs it. "),
                    f"If that person may impersonate or write admission policies, it can bypass the suspension. To be sure, revoke its credentials: {MANUAL}suspend.md#limits",
                )
        if names and self.rbac is None:
            terminal.say(
                red("NOT CHECKED: "),
                "roles and bindings cannot be listed, so an agent may be able to impersonate or to write admission policies. Ask a cluster administrator to run the same command.",
            )
            return False
        return is_closed

    def _gaps(self, name: str) -> list[str]:
        identity = self.identities[name]
        by_rbac = gaps(identity, self.rbac, self.terms) if self.rbac else ()
        found = {
            each.bypass.name: each.sentence for each in by_rbac if self._is_allowed(identity, each)
        }
        # Only the operator has asked a cloud's own authorizer.
        for bypass in self.reported[name]:
            if bypass.name in (IMPERSONATES, WRITES_POLICIES) and (
                self.rbac is None or not bypass.is_granted_by_rbac
            ):
                found.setdefault(bypass.name, sentences.render_bypass(bypass))
        return list(found.values())

    def _is_allowed(self, identity: AgentIdentity, opening: OpenBypass) -> bool:
        """False only if the API server denies what RBAC grants, as with Countersign's authorizer."""
        assert self.rbac is not None
        users = bearers(identity, self.rbac)[::-1]  # the anonymous user last
        try:
            return len(users) > _BEARERS or any(
                parse_answer(self.cluster.raw("create", PATH, render_review(user, ask)))
                for user in users
                for ask in opening.asks
            )
        except KubectlError:
            return True

    def show_bindings(self, terminal: Terminal, names: Sequence[str]) -> None:
        """Print how to stop agents by RBAC alone."""
        for name in names:
            if self.rbac is None:
                terminal.say(
                    f"To stop {name} now, ask a cluster administrator to delete its role bindings. You do not have permission to list them."
                )
                continue
            bindings = write_bindings(self.identities[name], self.rbac)
            if bindings.own:
                terminal.say(
                    f"To stop {name} now, save a copy of its role bindings, then delete them:"
                )
                terminal.say("\n".join(f"  {_delete_command(each)}" for each in bindings.own))
            if bindings.shared:
                terminal.say(
                    f"These role bindings give write access to {name} and to other subjects. Remove only the agent from their subjects:"
                )
                terminal.say("\n".join(f"  {each}" for each in bindings.shared))
            if not bindings.own and not bindings.shared:
                terminal.say(
                    f"No role binding gives {name} write access by name. If it gets its permissions from a person or a cloud provider, revoke its credentials."
                )


def _delete_command(binding: Binding) -> str:
    where = (
        ["-n", binding.namespace, "rolebinding"] if binding.namespace else ["clusterrolebinding"]
    )
    # An agent may have chosen the name.
    dashes = ["--"] if binding.name.startswith("-") else []
    return shlex.join(["kubectl", "delete", *where, *dashes, binding.name])
