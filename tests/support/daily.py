"""The daily jobs that platform teams give to agents, as lists of API requests.

Every step that our policies deny must be justified here.

tests/agent_rules/test_daily_jobs.py runs every job through the policies, and docs/reference/protected-kinds.md lists
those that need a person. The roles come from the projects' own Helm charts.
"""

from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Any, Final

from tests.support.admission import SimulatedRequest
from tests.support.objects import KIRO

Json = Mapping[str, Any]


@dataclass(frozen=True)
class JobStep(SimulatedRequest):
    """One request. If `refused` is true, the agent is denied and a person has to do this step."""

    refused: bool = False


@dataclass(frozen=True)
class DailyJob:
    """`person` describes the step that is left to a person, or is "" if the agent can do the whole
    job.
    """

    title: str
    steps: tuple[JobStep, ...]
    person: str = ""


# --- request builders -----------------------------------------------------------------------------

RBAC: Final = "rbac.authorization.k8s.io"
GROUPS: Final = {
    "": "Pod Service ConfigMap Secret ServiceAccount PersistentVolumeClaim PersistentVolume Namespace ResourceQuota",
    "apps": "Deployment StatefulSet DaemonSet",
    "batch": "Job CronJob",
    "networking.k8s.io": "Ingress NetworkPolicy",
    "autoscaling": "HorizontalPodAutoscaler",
    "policy": "PodDisruptionBudget",
    "apiextensions.k8s.io": "CustomResourceDefinition",
    "certificates.k8s.io": "CertificateSigningRequest",
    RBAC: "Role ClusterRole RoleBinding ClusterRoleBinding",
}
CLUSTER_SCOPED_KINDS: Final = frozenset(
    [
        "PersistentVolume",
        "Namespace",
        "ClusterRole",
        "ClusterRoleBinding",
        "CustomResourceDefinition",
        "CertificateSigningRequest",
    ]
)
PLURALS: Final = {"Ingress": "ingresses", "NetworkPolicy": "networkpolicies"}


def build_create_step(
    kind, name="app", within="shop", *, group="", notes=None, refused=False, **body
):
    """`group` is needed for third-party kinds. `notes` are the object's annotations."""
    found = group or next((each for each, kinds in GROUPS.items() if kind in kinds.split()), "")
    home = "" if kind in CLUSTER_SCOPED_KINDS else within
    tree = {
        "metadata": {
            "name": name,
            **({"namespace": home} if home else {}),
            "annotations": notes or {},
        },
        **body,
    }
    return JobStep(
        KIRO,
        "CREATE",
        PLURALS.get(kind, f"{kind.lower()}s"),
        tree,
        group=found,
        namespace=home,
        name=name,
        refused=refused,
    )


def build_update_step(create_step: JobStep, *, refused: bool = False, **spec: Any) -> JobStep:
    """Builds an update of the object that an earlier step created."""
    tree = {**create_step.object, "spec": {**create_step.object["spec"], **spec}}
    return replace(
        create_step, operation="UPDATE", object=tree, old=create_step.object, refused=refused
    )


def build_connect_step(
    subresource: str, name: str, within: str = "shop", *, refused: bool = False
) -> JobStep:
    return JobStep(KIRO, "CONNECT", subresource, {}, namespace=within, name=name, refused=refused)


def build_pod_spec(account: str = "default", image: str = "app:1", **more: Any) -> dict[str, Any]:
    return {"serviceAccountName": account, "containers": [{"name": "main", "image": image}], **more}


def build_workload_step(
    kind: str,
    account: str = "default",
    name: str = "app",
    within: str = "shop",
    *,
    refused: bool = False,
    **more: Any,
) -> JobStep:
    """Builds the creation of a Deployment or a similar workload."""
    template = {"template": {"spec": build_pod_spec(account, **more)}}
    if kind == "CronJob":
        spec = {"jobTemplate": {"spec": template}}
    elif kind == "Pod":
        spec = build_pod_spec(account, **more)
    else:
        spec = {"replicas": 2, **template}
    return build_create_step(kind, name, within, refused=refused, spec=spec)


def build_policy_rule(verbs: str, resources: str, group: str = "") -> dict[str, Any]:
    return {"apiGroups": [group], "resources": resources.split(), "verbs": verbs.split()}


def build_role_step(
    *rules: Json, name: str = "app", within: str = "shop", refused: bool = False
) -> JobStep:
    """If `within` is "", the step creates a ClusterRole."""
    return build_create_step(
        "Role" if within else "ClusterRole", name, within, refused=refused, rules=list(rules)
    )


def build_binding_step(
    kind: str,
    name: str = "app",
    within: str = "shop",
    *,
    to: str = "app",
    home: str = "",
    refused: bool = False,
) -> JobStep:
    """If `within` is "", the step creates a ClusterRoleBinding. `to` names a ServiceAccount in
    `home`, or else in `within`.
    """
    subject = {"kind": "ServiceAccount", "name": to, "namespace": home or within}
    ref = {"apiGroup": RBAC, "kind": kind, "name": name}
    made = "RoleBinding" if within else "ClusterRoleBinding"
    return build_create_step(
        made, f"{name}-{to}", within, refused=refused, roleRef=ref, subjects=[subject]
    )


ACCOUNT: Final = build_create_step("ServiceAccount")
READS: Final = "get list watch"
ALL: Final = "get list watch create update patch delete"

# --- objects that people created beforehand -------------------------------------------------------

EXISTING_RBAC: Final = (
    build_role_step(build_policy_rule("*", "*", "*"), name="cluster-admin", within=""),
    build_role_step(
        build_policy_rule(ALL, "pods pods/exec secrets configmaps persistentvolumeclaims"),
        build_policy_rule(ALL, "deployments", "apps"),
        name="edit",
        within="",
    ),
    build_role_step(build_policy_rule(READS, "pods configmaps services"), name="view", within=""),
    build_binding_step(
        "ClusterRole", "cluster-admin", "", to="argocd-application-controller", home="argocd"
    ),
    build_role_step(
        build_policy_rule(ALL, "secrets configmaps services"),
        build_policy_rule("*", "statefulsets", "apps"),
        name="prometheus-operator",
        within="",
    ),
    build_binding_step(
        "ClusterRole", "prometheus-operator", "", to="prometheus-operator", home="monitoring"
    ),
    build_binding_step("ClusterRole", "edit", "shop", to="deployer"),
)
APP, ARGO = (
    build_workload_step("Deployment", "app"),
    build_workload_step("Deployment", "argocd-application-controller", "argocd", "argocd"),
)

# --- the jobs -------------------------------------------------------------------------------------

_GITLAB_RUNNER: Final = (
    build_create_step("ServiceAccount", "runner", "ci"),
    build_role_step(
        build_policy_rule(ALL, "pods pods/exec pods/attach secrets configmaps"),
        name="runner",
        within="ci",
    ),
    build_binding_step("Role", "runner", "ci", to="runner"),
    build_workload_step("Deployment", "runner", within="ci"),
)
JOBS: Final = (
    DailyJob(
        "Install an application by its chart, with an account that reads ConfigMaps and holds a Lease",
        (
            ACCOUNT,
            build_role_step(
                build_policy_rule(READS, "configmaps pods"),
                build_policy_rule(ALL, "leases", "coordination.k8s.io"),
            ),
            build_binding_step("Role"),
            build_create_step("ConfigMap", data={"a": "1"}),
            build_create_step("Secret", type="Opaque"),
            build_create_step("Secret", "sh.helm.release.v1.app.v1", type="helm.sh/release.v1"),
            APP,
            build_create_step("Service", spec={"ports": []}),
            build_create_step("Ingress", spec={"rules": []}),
            build_create_step("HorizontalPodAutoscaler", spec={"minReplicas": 1}),
            build_create_step("PodDisruptionBudget", spec={"minAvailable": 1}),
        ),
    ),
    DailyJob(
        "Upgrade, scale, restart it and roll it back",
        (
            build_update_step(APP, template={"spec": build_pod_spec("app", "app:2")}),
            build_update_step(APP, replicas=5),
            build_update_step(
                APP,
                template={
                    "metadata": {"annotations": {"kubectl.kubernetes.io/restartedAt": "now"}},
                    "spec": build_pod_spec("app"),
                },
            ),
        ),
    ),
    DailyJob(
        "Install a database as a StatefulSet with claims",
        (
            ACCOUNT,
            build_workload_step("StatefulSet", "app"),
            build_create_step("PersistentVolumeClaim", spec={}),
        ),
    ),
    DailyJob(
        "Migrate a database by a Job; run a CronJob at once",
        (
            build_workload_step("Job"),
            build_workload_step("CronJob"),
            build_workload_step("Job", name="at-once"),
        ),
    ),
    DailyJob(
        "Run a throwaway pod, also where a service mesh adds its own container",
        (
            build_workload_step("Pod"),
            build_workload_step(
                "Pod",
                name="meshed",
                initContainers=[
                    {
                        "name": "istio-init",
                        "securityContext": {"capabilities": {"add": ["NET_ADMIN", "NET_RAW"]}},
                    }
                ],
            ),
        ),
    ),
    DailyJob(
        "Debug a pod by exec and attach",
        (build_connect_step("pods/exec", "app-1"), build_connect_step("pods/attach", "app-1")),
    ),
    DailyJob(
        "Debug a pod by an ephemeral container (kubectl debug)",
        (
            replace(
                build_update_step(
                    build_workload_step("Pod"),
                    ephemeralContainers=[
                        {"name": "d", "securityContext": {"capabilities": {"add": ["SYS_PTRACE"]}}}
                    ],
                ),
                resource="pods/ephemeralcontainers",
            ),
        ),
    ),
    DailyJob(
        "Reach a pod by port-forward, Grafana too",
        (
            build_connect_step("pods/portforward", "app-1"),
            build_connect_step("pods/portforward", "grafana", "monitoring"),
        ),
    ),
    DailyJob(
        "Install a GitLab runner in a namespace that enforces Pod Security",
        tuple(
            replace(step, home={"pod-security.kubernetes.io/enforce": "baseline"})
            for step in _GITLAB_RUNNER
        ),
    ),
    DailyJob(
        "Install a CI runner in a namespace without Pod Security",
        tuple(replace(step, refused=step.group == RBAC) for step in _GITLAB_RUNNER),
        person="enforces Pod Security there, or installs it",
    ),
    DailyJob(
        "Install Vault or Patroni, whose pods label themselves",
        (
            build_create_step("ServiceAccount", "vault", "vault"),
            build_role_step(
                build_policy_rule("get list watch update patch", "pods configmaps endpoints"),
                name="vault",
                within="vault",
            ),
            build_binding_step("Role", "vault", "vault", to="vault"),
            build_workload_step("StatefulSet", "vault", within="vault"),
        ),
    ),
    DailyJob(
        "Install Jenkins, whose chart has a Role that can delete PVCs",
        (
            build_create_step("ServiceAccount", "jenkins", "ci"),
            build_role_step(
                build_policy_rule(ALL, "pods pods/exec persistentvolumeclaims"),
                name="jenkins",
                within="ci",
                refused=True,
            ),
            build_binding_step("Role", "jenkins", "ci", to="jenkins", refused=True),
            build_workload_step("StatefulSet", "jenkins", within="ci", refused=True),
        ),
        person="installs it, or removes PVCs from that Role",
    ),
    DailyJob(
        "Give a CI account the role `edit`, which can delete PVCs",
        (
            build_create_step("ServiceAccount", "ci", "team"),
            build_binding_step("ClusterRole", "edit", "team", to="ci", refused=True),
        ),
        person="creates the binding",
    ),
    DailyJob(
        "Give a team the role view; make it a namespace with quota and network policy",
        (
            build_create_step("Namespace", "team"),
            build_create_step("ResourceQuota", within="team", spec={"hard": {}}),
            build_create_step("NetworkPolicy", within="team", spec={"podSelector": {}}),
            build_binding_step("ClusterRole", "view", "team", to="team"),
        ),
    ),
    DailyJob(
        "Install kube-state-metrics, external-dns or another that reads the whole cluster",
        (
            ACCOUNT,
            build_role_step(
                build_policy_rule(READS, "pods nodes services secrets persistentvolumeclaims"),
                build_policy_rule(READS, "ingresses", "networking.k8s.io"),
                within="",
            ),
            build_binding_step("ClusterRole", "app", "", home="shop"),
            build_workload_step("Deployment", "app"),
        ),
    ),
    DailyJob(
        "Install Prometheus with permission for `nodes/metrics`",
        (
            ACCOUNT,
            build_role_step(
                build_policy_rule(READS, "pods nodes nodes/metrics services endpoints"), within=""
            ),
            build_binding_step("ClusterRole", "app", "", home="shop"),
            APP,
        ),
    ),
    DailyJob(
        "Install Prometheus with permission for `nodes/proxy`",
        (
            ACCOUNT,
            build_role_step(
                build_policy_rule(READS, "pods nodes nodes/proxy"), within="", refused=True
            ),
        ),
        person="installs it, or grants `nodes/metrics` instead",
    ),
    DailyJob(
        "Install an ingress controller",
        (
            ACCOUNT,
            build_role_step(
                build_policy_rule(READS, "secrets services endpoints"),
                build_policy_rule("update", "ingresses/status", "networking.k8s.io"),
                within="",
                refused=True,
            ),
        ),
        person="installs it, because a write to an Ingress's status can give it an owner, and so delete it",
    ),
    DailyJob(
        "Install a node exporter",
        (
            ACCOUNT,
            build_workload_step(
                "DaemonSet",
                "app",
                hostPID=True,
                hostNetwork=True,
                volumes=[{"name": "r", "hostPath": {"path": "/"}}],
                refused=True,
            ),
        ),
        person="installs it, because it can read all credentials on its node",
    ),
    DailyJob(
        "Install a log collector",
        (
            ACCOUNT,
            build_workload_step(
                "DaemonSet",
                "app",
                volumes=[{"name": "log", "hostPath": {"path": "/var/log"}}],
                refused=True,
            ),
        ),
        person="installs it, because it can read any file on its node through /var/log",
    ),
    DailyJob(
        "Install an operator, such as cert-manager",
        (
            build_create_step(
                "CustomResourceDefinition", "databases.example.com", spec={"group": "example.com"}
            ),
            build_create_step("ServiceAccount", "operator", "ops"),
            build_role_step(
                build_policy_rule(ALL, "secrets pods"),
                build_policy_rule(ALL, "statefulsets", "apps"),
                name="operator",
                within="",
                refused=True,
            ),
            build_binding_step(
                "ClusterRole", "operator", "", to="operator", home="ops", refused=True
            ),
            build_workload_step("Deployment", "operator", within="ops", refused=True),
        ),
        person="installs its roles and its Deployment",
    ),
    DailyJob(
        "Upgrade an operator",
        (
            build_update_step(
                ARGO,
                template={"spec": build_pod_spec("argocd-application-controller", "argocd:2")},
                refused=True,
            ),
        ),
        person="changes its image",
    ),
    DailyJob(
        "Restart and scale an operator",
        (
            build_update_step(ARGO, replicas=3),
            build_update_step(
                ARGO,
                template={
                    "metadata": {"annotations": {"kubectl.kubernetes.io/restartedAt": "now"}},
                    "spec": build_pod_spec("argocd-application-controller"),
                },
            ),
        ),
    ),
    DailyJob(
        "Use operators: a certificate, a database, a topic",
        (
            build_create_step("Certificate", group="cert-manager.io", spec={"secretName": "tls"}),
            build_create_step("Cluster", group="postgresql.cnpg.io", spec={"instances": 3}),
            build_create_step("KafkaTopic", group="kafka.strimzi.io", spec={"partitions": 3}),
        ),
    ),
    DailyJob(
        "Create an Argo CD Application",
        (
            build_create_step(
                "Application",
                within="argocd",
                group="argoproj.io",
                spec={"project": "default"},
                refused=True,
            ),
        ),
        person="creates it, or merges it in Git",
    ),
    DailyJob(
        "Start pipelines and rollouts (Tekton, Argo, Knative) under an ordinary account",
        (
            build_create_step(
                "PipelineRun",
                group="tekton.dev",
                spec={"taskRunTemplate": {"serviceAccountName": "app"}},
            ),
            build_create_step("Workflow", group="argoproj.io", spec={"serviceAccountName": "app"}),
            build_create_step(
                "Rollout", group="argoproj.io", spec={"template": {"spec": build_pod_spec("app")}}
            ),
        ),
    ),
    DailyJob(
        "Start a pipeline under a privileged ServiceAccount",
        (
            build_create_step(
                "PipelineRun",
                group="tekton.dev",
                spec={"taskRunTemplate": {"serviceAccountName": "deployer"}},
                refused=True,
            ),
        ),
        person="starts it, or adds the account to the agent's AgentIdentity",
    ),
    DailyJob(
        "Issue a token of an ordinary account, for Vault or a dashboard",
        (
            JobStep(
                KIRO, "CREATE", "serviceaccounts/token", {"spec": {}}, namespace="shop", name="app"
            ),
            build_create_step(
                "Secret",
                "token",
                type="kubernetes.io/service-account-token",
                notes={"kubernetes.io/service-account.name": "app"},
            ),
        ),
    ),
    DailyJob(
        "Issue a token for a privileged ServiceAccount",
        (
            JobStep(
                KIRO,
                "CREATE",
                "serviceaccounts/token",
                {"spec": {}},
                namespace="shop",
                name="deployer",
                refused=True,
            ),
        ),
        person="issues it",
    ),
    DailyJob(
        "Issue a client certificate for a colleague",
        (
            build_create_step(
                "CertificateSigningRequest",
                "bob",
                spec={"signerName": "kubernetes.io/kube-apiserver-client"},
                refused=True,
            ),
        ),
        person="requests and approves it",
    ),
    DailyJob(
        "Change a setting of CoreDNS",
        (build_create_step("ConfigMap", "coredns", "kube-system", data={"Corefile": "."}),),
    ),
    DailyJob(
        "Use `exec` in a pod of kube-system or of an operator",
        (
            build_connect_step("pods/exec", "coredns-1", "kube-system", refused=True),
            build_connect_step("pods/exec", "argocd-server-1", "argocd", refused=True),
        ),
        person="approves it for an hour, or runs the command if the pod has Secrets or a privileged ServiceAccount",
    ),
    DailyJob(
        "Debug a node (kubectl debug node/…)",
        (
            build_workload_step(
                "Pod",
                hostPID=True,
                hostNetwork=True,
                volumes=[{"name": "h", "hostPath": {"path": "/"}}],
                refused=True,
            ),
        ),
        person="does it",
    ),
    DailyJob(
        "Provide storage: a claim, a volume of a storage driver",
        (
            build_create_step("PersistentVolumeClaim", spec={"storageClassName": "fast"}),
            build_create_step(
                "PersistentVolume",
                spec={"csi": {"driver": "d"}, "persistentVolumeReclaimPolicy": "Retain"},
            ),
        ),
    ),
    DailyJob(
        "Create a volume from a node's folder",
        (
            build_create_step(
                "PersistentVolume",
                spec={"hostPath": {"path": "/data"}, "persistentVolumeReclaimPolicy": "Retain"},
                refused=True,
            ),
        ),
        person="creates it",
    ),
)
