"""Reads for `suspend` whether the operator is running, and what RBAC grants the agents.

It also prints what the user still has to do.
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
from countersign.cli.cluster.kubectl import KubectlClient, KubectlError, run_concurrently
from countersign.cli.console.terminal import Terminal
from countersign.kube.document import JsonObject, get_list, get_name, get_string
from countersign.kube.owner import OWNER_CLUSTER_ROLE, get_operator_namespace
from countersign.presentation.text import Alert, Caution
from countersign.rbac.access_review import (
    PATH,
    build_subject_access_review,
    is_access_review_allowed,
)
from countersign.rbac.assess import (
    OpenBypass,
    PostureContext,
    find_bypasses_open_to_agent,
    list_users_agent_can_act_as,
)
from countersign.rbac.evaluate import Binding, Rbac
from countersign.rbac.objects import COLLECTIONS, build_rbac_path, parse_binding, parse_role
from countersign.rbac.suspension_gaps import (
    IMPERSONATES,
    WRITES_POLICIES,
    find_bindings_granting_writes,
    find_ways_to_bypass_suspension,
)

_POLICY_JAIL_PATH: Final = "/apis/flowcontrol.apiserver.k8s.io/v1/flowschemas/countersign-jail"
# How many of an agent's usernames to check with SubjectAccessReviews, at most
_MAX_USERS_CHECKED: Final = 4


def _get_or_none(cluster: KubectlClient, path: str) -> JsonObject | None:
    """Returns None on any error, because a failed read must not make a suspension fail."""
    try:
        found: JsonObject = cluster.send_raw_request("get", path)
    except KubectlError:
        return None
    return found


def find_operator_namespace(cluster: KubectlClient) -> str:
    binding = _get_or_none(
        cluster, f"{build_rbac_path('clusterrolebindings')}/{OWNER_CLUSTER_ROLE}"
    )
    return get_operator_namespace(binding)


def read_operator_heartbeat(cluster: KubectlClient, namespace: str) -> str | None:
    """When the operator last renewed its Lease; "" if never. None if that cannot be read."""
    try:
        lease = cluster.send_raw_request(
            "get",
            f"/apis/coordination.k8s.io/v1/namespaces/{namespace}/leases/{OWNER_CLUSTER_ROLE}",
        )
    except KubectlError as error:
        return "" if error.is_not_found else None
    return get_string(lease, "spec", "renewTime")


@dataclass(frozen=True, slots=True)
class AgentPermissions:
    """What the agents are authorized to do. `rbac` is None if roles and bindings cannot be read.

    RBAC is read live, because an identity's status lags a few seconds behind a new binding.
    """

    cluster: KubectlClient
    identities: Mapping[str, AgentIdentity]
    reported_bypasses: Mapping[str, Sequence[ReportedBypass]]
    """The bypasses in each identity's status."""
    rbac: Rbac | None
    terms: PostureContext

    @classmethod
    def from_cluster(cls, cluster: KubectlClient, documents: Sequence[JsonObject]) -> Self:
        from countersign.api.v1alpha1 import parse_agent_identity  # noqa: PLC0415  # Slow to import, so imported only after the suspension is stored
        from countersign.policies.hardened.policy_jail import can_flow_schema_throttle_agent  # noqa: PLC0415  # Slow to import, so imported only after the suspension is stored

        namespace, jail, *lists = run_concurrently(
            partial(find_operator_namespace, cluster),
            partial(_get_or_none, cluster, _POLICY_JAIL_PATH),
            *(partial(_get_or_none, cluster, build_rbac_path(plural)) for plural in COLLECTIONS),
        )
        identities = {get_name(each): parse_agent_identity(each) for each in documents}
        jailed = frozenset(
            name
            for name, each in identities.items()
            if jail and can_flow_schema_throttle_agent(each)
        )
        # In order: ClusterRoles, Roles, ClusterRoleBindings and RoleBindings.
        found = [get_list(each, "items") for each in lists]
        rbac = Rbac(
            dict(map(parse_role, (*found[0], *found[1]))),
            list(map(parse_binding, (*found[2], *found[3]))),
        )
        return cls(
            cluster,
            identities,
            {get_name(each): read_agent(each).bypasses for each in documents},
            None if None in lists else rbac,
            PostureContext(namespace, jailed=jailed),
        )

    def print_ways_to_bypass_suspension(
        self, terminal: Terminal, agent_names: Sequence[str]
    ) -> bool:
        """Prints how the agents can bypass their suspensions.

        Returns False if one of them can, or if that could not be checked.
        """
        is_closed = True
        for name in agent_names:
            for sentence in self._find_ways_to_bypass_suspension(name):
                is_closed = False
                terminal.print_line(Alert(f"{name} CAN BYPASS THE SUSPENSION. "), sentence)
            if (
                self.rbac
                and find_bypasses_open_to_agent(
                    self.identities[name], self.rbac, self.terms
                ).has_human_permissions
            ):
                terminal.print_line(
                    Caution(f"{name} uses the permissions of the person who runs it. "),
                    f"If that person may impersonate or write admission policies, it can bypass the suspension. To be sure, revoke its credentials: {MANUAL}operations/suspend-an-agent.md#limits",
                )
        if agent_names and self.rbac is None:
            terminal.print_line(
                Alert("NOT CHECKED: "),
                "roles and bindings cannot be listed, so an agent may be able to impersonate or to write admission policies. Ask a cluster administrator to run the same command.",
            )
            return False
        return is_closed

    def _find_ways_to_bypass_suspension(self, agent_name: str) -> list[str]:
        identity = self.identities[agent_name]
        by_rbac = (
            find_ways_to_bypass_suspension(identity, self.rbac, self.terms) if self.rbac else ()
        )
        found = {
            each.bypass.name: each.description
            for each in by_rbac
            if self._is_bypass_allowed_by_api_server(identity, each)
        }
        # Add the bypasses listed in the AgentIdentity's status, because only the operator has
        # queried the cloud provider's authorizer.
        for bypass in self.reported_bypasses[agent_name]:
            if bypass.name in (IMPERSONATES, WRITES_POLICIES) and (
                self.rbac is None or not bypass.is_granted_by_rbac
            ):
                found.setdefault(bypass.name, sentences.render_agent_bypass_message(bypass))
        return list(found.values())

    def _is_bypass_allowed_by_api_server(
        self, identity: AgentIdentity, rbac_bypass: OpenBypass
    ) -> bool:
        """Returns False only if the API server denies what RBAC grants.

        That happens, for example, with Countersign's authorizer.
        """
        assert self.rbac is not None
        # Reverse the list of the agent's users, so that the anonymous user is checked last.
        users = list_users_agent_can_act_as(identity, self.rbac)[::-1]
        try:
            return len(users) > _MAX_USERS_CHECKED or any(
                is_access_review_allowed(
                    self.cluster.send_raw_request(
                        "create", PATH, build_subject_access_review(user, ask)
                    )
                )
                for user in users
                for ask in rbac_bypass.access_requests
            )
        except KubectlError:
            return True

    def print_bindings_to_remove(self, terminal: Terminal, names: Sequence[str]) -> None:
        """Prints how to stop the agents with RBAC alone, by removing their bindings."""
        for name in names:
            if self.rbac is None:
                terminal.print_line(
                    f"To stop {name} now, ask a cluster administrator to delete its role bindings. You do not have permission to list them."
                )
                continue
            bindings = find_bindings_granting_writes(self.identities[name], self.rbac)
            if bindings.own:
                terminal.print_line(
                    f"To stop {name} now, save a copy of its role bindings, then delete them:"
                )
                for binding in bindings.own:
                    terminal.print_line(f"  {_format_delete_command(binding)}")
            if bindings.shared:
                terminal.print_line(
                    f"These role bindings give write access to {name} and to other subjects. Remove only the agent from their subjects:"
                )
                for binding in bindings.shared:
                    terminal.print_line(f"  {binding}")
            if not bindings.own and not bindings.shared:
                terminal.print_line(
                    f"No role binding gives {name} write access by name. If it gets its permissions from a person or a cloud provider, revoke its credentials."
                )


def _format_delete_command(binding: Binding) -> str:
    where = (
        ["-n", binding.namespace, "rolebinding"] if binding.namespace else ["clusterrolebinding"]
    )
    # An agent may have chosen a binding name that looks like a flag.
    dashes = ["--"] if binding.name.startswith("-") else []
    return shlex.join(["kubectl", "delete", *where, *dashes, binding.name])
