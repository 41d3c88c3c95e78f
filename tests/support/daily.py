"""What platform teams have agents do every day, as the requests that it takes.

What a guard refuses of it has to earn its place here.

tests/agent_rules/test_daily_jobs.py asks the guards about every job, docs/guarded.md shows those
that need a person. The roles are those of the projects' own charts.
"""

from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Any, Final

from tests.support.admission import Ask
from tests.support.objects import KIRO

Json = Mapping[str, Any]


@dataclass(frozen=True)
class Step(Ask):
    """One request. `refused`: a person does it instead."""

    refused: bool = False


@dataclass(frozen=True)
class Job:
    """`person`: what the agent's work ends with, "" where it does all itself."""

    title: str
    steps: tuple[Step, ...]
    person: str = ""


# --- requests in few words ------------------------------------------------------------------------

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
OF_THE_CLUSTER: Final = frozenset(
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


def create(kind, name="app", within="shop", *, group="", notes=None, refused=False, **body):
    """`group` is for kinds of others, `notes` are annotations."""
    found = group or next((each for each, kinds in GROUPS.items() if kind in kinds.split()), "")
    home = "" if kind in OF_THE_CLUSTER else within
    tree = {
        "metadata": {
            "name": name,
            **({"namespace": home} if home else {}),
            "annotations": notes or {},
        },
        **body,
    }
    return Step(
        KIRO,
        "CREATE",
        PLURALS.get(kind, f"{kind.lower()}s"),
        tree,
        group=found,
        namespace=home,
        name=name,
        refused=refused,
    )


def change(made: Step, *, refused: bool = False, **spec: Any) -> Step:
    """An update of what a step has made."""
    tree = {**made.object, "spec": {**made.object["spec"], **spec}}
    return replace(made, operation="UPDATE", object=tree, old=made.object, refused=refused)


def connect(way: str, name: str, within: str = "shop", *, refused: bool = False) -> Step:
    return Step(KIRO, "CONNECT", way, {}, namespace=within, name=name, refused=refused)


def pod(account: str = "default", image: str = "app:1", **more: Any) -> dict[str, Any]:
    return {"serviceAccountName": account, "containers": [{"name": "main", "image": image}], **more}


def runs(
    kind: str,
    account: str = "default",
    name: str = "app",
    within: str = "shop",
    *,
    refused: bool = False,
    **more: Any,
) -> Step:
    """A Deployment or its like."""
    template = {"template": {"spec": pod(account, **more)}}
    spec = (
        {"jobTemplate": {"spec": template}}
        if kind == "CronJob"
        else pod(account, **more)
        if kind == "Pod"
        else {"replicas": 2, **template}
    )
    return create(kind, name, within, refused=refused, spec=spec)


def may(verbs: str, resources: str, group: str = "") -> dict[str, Any]:
    return {"apiGroups": [group], "resources": resources.split(), "verbs": verbs.split()}


def role(*rules: Json, name: str = "app", within: str = "shop", refused: bool = False) -> Step:
    """`within` "": a ClusterRole."""
    return create(
        "Role" if within else "ClusterRole", name, within, refused=refused, rules=list(rules)
    )


def bind(
    kind: str,
    name: str = "app",
    within: str = "shop",
    *,
    to: str = "app",
    home: str = "",
    refused: bool = False,
) -> Step:
    """`within` "": in the whole cluster. `to` is an account of `home`, or of `within`."""
    subject = {"kind": "ServiceAccount", "name": to, "namespace": home or within}
    ref = {"apiGroup": RBAC, "kind": kind, "name": name}
    made = "RoleBinding" if within else "ClusterRoleBinding"
    return create(made, f"{name}-{to}", within, refused=refused, roleRef=ref, subjects=[subject])


ACCOUNT: Final = create("ServiceAccount")
READS: Final = "get list watch"
ALL: Final = "get list watch create update patch delete"

# --- what people have set up before ---------------------------------------------------------------

SETTING: Final = (
    role(may("*", "*", "*"), name="cluster-admin", within=""),
    role(
        may(ALL, "pods pods/exec secrets configmaps persistentvolumeclaims"),
        may(ALL, "deployments", "apps"),
        name="edit",
        within="",
    ),
    role(may(READS, "pods configmaps services"), name="view", within=""),
    bind("ClusterRole", "cluster-admin", "", to="argocd-application-controller", home="argocd"),
    role(
        may(ALL, "secrets configmaps services"),
        may("*", "statefulsets", "apps"),
        name="prometheus-operator",
        within="",
    ),
    bind("ClusterRole", "prometheus-operator", "", to="prometheus-operator", home="monitoring"),
    bind("ClusterRole", "edit", "shop", to="deployer"),
)
APP, ARGO = (
    runs("Deployment", "app"),
    runs("Deployment", "argocd-application-controller", "argocd", "argocd"),
)

# --- the jobs -------------------------------------------------------------------------------------

JOBS: Final = (
    Job(
        "Install an application by its chart, with an account that reads ConfigMaps and holds a Lease",
        (
            ACCOUNT,
            role(may(READS, "configmaps pods"), may(ALL, "leases", "coordination.k8s.io")),
            bind("Role"),
            create("ConfigMap", data={"a": "1"}),
            create("Secret", type="Opaque"),
            create("Secret", "sh.helm.release.v1.app.v1", type="helm.sh/release.v1"),
            APP,
            create("Service", spec={"ports": []}),
            create("Ingress", spec={"rules": []}),
            create("HorizontalPodAutoscaler", spec={"minReplicas": 1}),
            create("PodDisruptionBudget", spec={"minAvailable": 1}),
        ),
    ),
    Job(
        "Upgrade, scale, restart it and roll it back",
        (
            change(APP, template={"spec": pod("app", "app:2")}),
            change(APP, replicas=5),
            change(
                APP,
                template={
                    "metadata": {"annotations": {"kubectl.kubernetes.io/restartedAt": "now"}},
                    "spec": pod("app"),
                },
            ),
        ),
    ),
    Job(
        "Install a database as a StatefulSet with claims",
        (ACCOUNT, runs("StatefulSet", "app"), create("PersistentVolumeClaim", spec={})),
    ),
    Job(
        "Migrate a database by a Job; run a CronJob at once",
        (runs("Job"), runs("CronJob"), runs("Job", name="at-once")),
    ),
    Job(
        "Run a throwaway pod, also where a service mesh adds its own container",
        (
            runs("Pod"),
            runs(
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
    Job(
        "Debug a pod by exec and attach",
        (connect("pods/exec", "app-1"), connect("pods/attach", "app-1")),
    ),
    Job(
        "Debug a pod by an ephemeral container (kubectl debug)",
        (
            replace(
                change(
                    runs("Pod"),
                    ephemeralContainers=[
                        {"name": "d", "securityContext": {"capabilities": {"add": ["SYS_PTRACE"]}}}
                    ],
                ),
                resource="pods/ephemeralcontainers",
            ),
        ),
    ),
    Job(
        "Reach a pod by port-forward, Grafana too",
        (
            connect("pods/portforward", "app-1"),
            connect("pods/portforward", "grafana", "monitoring"),
        ),
    ),
    Job(
        "Install a GitLab runner, with its own Role for pods, exec and Secrets",
        (
            create("ServiceAccount", "runner", "ci"),
            role(
                may(ALL, "pods pods/exec pods/attach secrets configmaps"),
                name="runner",
                within="ci",
            ),
            bind("Role", "runner", "ci", to="runner"),
            runs("Deployment", "runner", within="ci"),
        ),
    ),
    Job(
        "Install Vault or Patroni, whose pods label themselves",
        (
            create("ServiceAccount", "vault", "vault"),
            role(
                may("get list watch update patch", "pods configmaps endpoints"),
                name="vault",
                within="vault",
            ),
            bind("Role", "vault", "vault", to="vault"),
            runs("StatefulSet", "vault", within="vault"),
        ),
    ),
    Job(
        "Install Jenkins, whose chart has a Role that can delete PVCs",
        (
            create("ServiceAccount", "jenkins", "ci"),
            role(
                may(ALL, "pods pods/exec persistentvolumeclaims"),
                name="jenkins",
                within="ci",
                refused=True,
            ),
            bind("Role", "jenkins", "ci", to="jenkins", refused=True),
            runs("StatefulSet", "jenkins", within="ci", refused=True),
        ),
        person="installs it, or removes PVCs from that Role",
    ),
    Job(
        "Give a CI account the role `edit`, which can delete PVCs",
        (
            create("ServiceAccount", "ci", "team"),
            bind("ClusterRole", "edit", "team", to="ci", refused=True),
        ),
        person="creates the binding",
    ),
    Job(
        "Give a team the role view; make it a namespace with quota and network policy",
        (
            create("Namespace", "team"),
            create("ResourceQuota", within="team", spec={"hard": {}}),
            create("NetworkPolicy", within="team", spec={"podSelector": {}}),
            bind("ClusterRole", "view", "team", to="team"),
        ),
    ),
    Job(
        "Install kube-state-metrics, external-dns or another that reads the whole cluster",
        (
            ACCOUNT,
            role(
                may(READS, "pods nodes services secrets persistentvolumeclaims"),
                may(READS, "ingresses", "networking.k8s.io"),
                within="",
            ),
            bind("ClusterRole", "app", "", home="shop"),
            runs("Deployment", "app"),
        ),
    ),
    Job(
        "Install Prometheus with permission for `nodes/metrics`",
        (
            ACCOUNT,
            role(may(READS, "pods nodes nodes/metrics services endpoints"), within=""),
            bind("ClusterRole", "app", "", home="shop"),
            APP,
        ),
    ),
    Job(
        "Install Prometheus with permission for `nodes/proxy`",
        (ACCOUNT, role(may(READS, "pods nodes nodes/proxy"), within="", refused=True)),
        person="installs it, or grants `nodes/metrics` instead",
    ),
    Job(
        "Install an ingress controller without an admission webhook of its own",
        (
            ACCOUNT,
            role(
                may(READS, "secrets services endpoints"),
                may("update", "ingresses/status", "networking.k8s.io"),
                within="",
            ),
            bind("ClusterRole", "app", "", home="shop"),
            APP,
        ),
    ),
    Job(
        "Install a node exporter",
        (
            ACCOUNT,
            runs(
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
    Job(
        "Install a log collector",
        (
            ACCOUNT,
            runs(
                "DaemonSet",
                "app",
                volumes=[{"name": "log", "hostPath": {"path": "/var/log"}}],
                refused=True,
            ),
        ),
        person="installs it, because it can read any file on its node through /var/log",
    ),
    Job(
        "Install an operator, such as cert-manager",
        (
            create(
                "CustomResourceDefinition", "databases.example.com", spec={"group": "example.com"}
            ),
            create("ServiceAccount", "operator", "ops"),
            role(
                may(ALL, "secrets pods"),
                may(ALL, "statefulsets", "apps"),
                name="operator",
                within="",
                refused=True,
            ),
            bind("ClusterRole", "operator", "", to="operator", home="ops", refused=True),
            runs("Deployment", "operator", within="ops", refused=True),
        ),
        person="installs its roles and its Deployment",
    ),
    Job(
        "Upgrade an operator",
        (
            change(
                ARGO,
                template={"spec": pod("argocd-application-controller", "argocd:2")},
                refused=True,
            ),
        ),
        person="changes its image",
    ),
    Job(
        "Restart and scale an operator",
        (
            change(ARGO, replicas=3),
            change(
                ARGO,
                template={
                    "metadata": {"annotations": {"kubectl.kubernetes.io/restartedAt": "now"}},
                    "spec": pod("argocd-application-controller"),
                },
            ),
        ),
    ),
    Job(
        "Use operators: a certificate, a database, a topic",
        (
            create("Certificate", group="cert-manager.io", spec={"secretName": "tls"}),
            create("Cluster", group="postgresql.cnpg.io", spec={"instances": 3}),
            create("KafkaTopic", group="kafka.strimzi.io", spec={"partitions": 3}),
        ),
    ),
    Job(
        "Create an Argo CD Application",
        (
            create(
                "Application",
                within="argocd",
                group="argoproj.io",
                spec={"project": "default"},
                refused=True,
            ),
        ),
        person="creates it, or merges it in Git",
    ),
    Job(
        "Start pipelines and rollouts (Tekton, Argo, Knative) under an ordinary account",
        (
            create(
                "PipelineRun",
                group="tekton.dev",
                spec={"taskRunTemplate": {"serviceAccountName": "app"}},
            ),
            create("Workflow", group="argoproj.io", spec={"serviceAccountName": "app"}),
            create("Rollout", group="argoproj.io", spec={"template": {"spec": pod("app")}}),
        ),
    ),
    Job(
        "Start a pipeline under a privileged ServiceAccount",
        (
            create(
                "PipelineRun",
                group="tekton.dev",
                spec={"taskRunTemplate": {"serviceAccountName": "deployer"}},
                refused=True,
            ),
        ),
        person="starts it, or adds the account to the agent's AgentIdentity",
    ),
    Job(
        "Issue a token of an ordinary account, for Vault or a dashboard",
        (
            Step(
                KIRO, "CREATE", "serviceaccounts/token", {"spec": {}}, namespace="shop", name="app"
            ),
            create(
                "Secret",
                "token",
                type="kubernetes.io/service-account-token",
                notes={"kubernetes.io/service-account.name": "app"},
            ),
        ),
    ),
    Job(
        "Issue a token for a privileged ServiceAccount",
        (
            Step(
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
    Job(
        "Issue a client certificate for a colleague",
        (
            create(
                "CertificateSigningRequest",
                "bob",
                spec={"signerName": "kubernetes.io/kube-apiserver-client"},
                refused=True,
            ),
        ),
        person="requests and approves it",
    ),
    Job(
        "Change a setting of CoreDNS",
        (create("ConfigMap", "coredns", "kube-system", data={"Corefile": "."}),),
    ),
    Job(
        "Use `exec` in a pod of kube-system or of an operator",
        (
            connect("pods/exec", "coredns-1", "kube-system", refused=True),
            connect("pods/exec", "argocd-server-1", "argocd", refused=True),
        ),
        person="approves it for an hour, or runs the command if the pod has Secrets or a privileged ServiceAccount",
    ),
    Job(
        "Debug a node (kubectl debug node/…)",
        (
            runs(
                "Pod",
                hostPID=True,
                hostNetwork=True,
                volumes=[{"name": "h", "hostPath": {"path": "/"}}],
                refused=True,
            ),
        ),
        person="does it",
    ),
    Job(
        "Provide storage: a claim, a volume of a storage driver",
        (
            create("PersistentVolumeClaim", spec={"storageClassName": "fast"}),
            create(
                "PersistentVolume",
                spec={"csi": {"driver": "d"}, "persistentVolumeReclaimPolicy": "Retain"},
            ),
        ),
    ),
    Job(
        "Create a volume from a node's folder",
        (
            create(
                "PersistentVolume",
                spec={"hostPath": {"path": "/data"}, "persistentVolumeReclaimPolicy": "Retain"},
                refused=True,
            ),
        ),
        person="creates it",
    ),
)
