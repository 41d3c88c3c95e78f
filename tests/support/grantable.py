"""The table of what an agent may grant, although agent rules or admission policies restrict it.

Those rules and policies bind only agents, and RBAC lets an agent pass on its permissions. So for
each kind that they restrict, either the permission makes an account privileged wherever it is
granted (rbac/privileged_accounts.py), or an entry here says why it does not.
tests/agent_rules/test_grantable.py checks that, and docs/reference/protected-kinds.md shows the
table.
"""

from dataclasses import dataclass
from typing import Final


@dataclass(frozen=True, slots=True, kw_only=True)
class Grantable:
    resources: tuple[str, ...] = ()
    """Each has the form `resource.group`, or `resource/subresource.group`."""
    policies: tuple[str, ...] = ()
    """The names of admission policies that match all kinds."""
    reason: str
    limit: str = ""
    """A quotation from docs/security/further-limits.md about the risk. Empty if there is none."""


GRANTABLE: Final = (
    Grantable(
        resources=(
            "pods",
            "pods/attach",
            "pods/ephemeralcontainers",
            "pods/exec",
            "replicationcontrollers",
            "replicasets.apps",
            "jobs.batch",
            "cronworkflows.argoproj.io",
            "rollouts.argoproj.io",
            "workflows.argoproj.io",
            "scaledjobs.keda.sh",
            "services.serving.knative.dev",
            "sparkapplications.sparkoperator.k8s.io",
            "pipelineruns.tekton.dev",
            "taskruns.tekton.dev",
            "serviceaccounts/token",
        ),
        reason="CI runners need these. They are privileged in all namespaces, and in one that has a privileged ServiceAccount or a cloud account. Elsewhere, an agent can grant starting pods only under Pod Security. The account can still enter or patch an existing pod with host access.",
        limit="enters or patches a pod with host access",
    ),
    Grantable(
        resources=(
            "configmaps",
            "secrets",
            "roles.rbac.authorization.k8s.io",
            "rolebindings.rbac.authorization.k8s.io",
        ),
        policies=("countersign-agents-inside",),
        reason="Ordinary charts need these, and Kubernetes lets the account pass on only what it holds. An agent cannot grant writes for all namespaces, but can in `kube-system`.",
        limit="can grant writes to ConfigMaps there",
    ),
    Grantable(
        resources=("pods/portforward",),
        reason="The account can reach a pod's ports, also in the control plane, but gets no credentials.",
        limit="to reach a privileged pod that requires no authentication",
    ),
    Grantable(
        resources=("serviceaccounts",),
        reason="The account can change a cloud account's annotations. Running a pod under that account takes a privileged permission.",
        limit="changes the annotations of a cloud account",
    ),
    Grantable(
        resources=("volumesnapshots.snapshot.storage.k8s.io",),
        reason="The account can delete a VolumeSnapshot, like any custom resource that only a finalizer protects. If an environment lists the kind, the grant is privileged.",
        limit="RBAC cannot see finalizers",
    ),
    Grantable(
        policies=("countersign-hardened-emptying", "countersign-suspended"),
        reason="Neither the hardened profile nor a suspension restricts the account's writes to unprotected kinds.",
        limit="neither checked nor recorded",
    ),
    Grantable(
        resources=("podtemplates",),
        reason="No built-in controller creates pods from a PodTemplate.",
    ),
    Grantable(
        resources=(
            "certificatesigningrequests.certificates.k8s.io",
            "certificatesigningrequests/status.certificates.k8s.io",
            "podcertificaterequests/approval.certificates.k8s.io",
            "podcertificaterequests/status.certificates.k8s.io",
        ),
        reason="Issuing a certificate also takes the verb `approve` or `sign`, which is privileged.",
    ),
    Grantable(
        resources=(
            "gateways/status.gateway.networking.k8s.io",
            "grpcroutes/status.gateway.networking.k8s.io",
            "httproutes/status.gateway.networking.k8s.io",
            "tcproutes/status.gateway.networking.k8s.io",
            "tlsroutes/status.gateway.networking.k8s.io",
            "udproutes/status.gateway.networking.k8s.io",
        ),
        reason="A write to a custom resource's status cannot change its owners or finalizers.",
    ),
    Grantable(
        resources=("agentidentities/status.kube-countersign.dev",),
        reason="Whoever is not the operator can only add a suspension there.",
    ),
    Grantable(
        resources=(
            "approvals.kube-countersign.dev",
            "approvals/status.kube-countersign.dev",
            "changerequests.kube-countersign.dev",
            "changerequests/status.kube-countersign.dev",
            "decisionlogsegments.kube-countersign.dev",
            "protectedenvironments/status.kube-countersign.dev",
            "reviewers/status.kube-countersign.dev",
        ),
        reason="Countersign restricts these writes for every requester, and an approval needs a reviewer's signature.",
    ),
)
