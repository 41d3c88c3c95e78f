"""Kinds from which controllers create pods, or whose controllers act as an account that the object
names; and what a pod may have.
"""

from typing import Final

from countersign.api.types import GroupResource

BUILT_IN: Final = {
    "": ("pods", "podtemplates", "replicationcontrollers"),
    "apps": ("daemonsets", "deployments", "replicasets", "statefulsets"),
    "batch": ("cronjobs", "jobs"),
}
OF_OTHERS: Final = {
    "argoproj.io": ("cronworkflows", "rollouts", "workflows"),
    "helm.toolkit.fluxcd.io": ("helmreleases",),
    "keda.sh": ("scaledjobs",),
    "kustomize.toolkit.fluxcd.io": ("kustomizations",),
    "serving.knative.dev": ("services",),
    "sparkoperator.k8s.io": ("sparkapplications",),
    "tekton.dev": ("pipelineruns", "taskruns"),
}
REVISIONS: Final = GroupResource("apps", "controllerrevisions")
RUNS: Final = (
    *(
        GroupResource(group, kind)
        for table in (BUILT_IN, OF_OTHERS)
        for group, kinds in table.items()
        for kind in kinds
    ),
    REVISIONS,
)
HARMLESS_CAPABILITIES: Final = frozenset(
    [
        "AUDIT_WRITE",
        "CHOWN",
        "DAC_OVERRIDE",
        "FOWNER",
        "FSETID",
        "IPC_LOCK",
        "KILL",
        "MKNOD",
        "NET_ADMIN",
        "NET_BIND_SERVICE",
        "NET_RAW",
        "SETFCAP",
        "SETGID",
        "SETPCAP",
        "SETUID",
        "SYS_CHROOT",
        "SYS_NICE",
        "SYS_PTRACE",
        "SYS_RESOURCE",
    ]
)
"""Give a container no further power over its node: those of Pod Security's level `baseline`
(k8s.io/pod-security-admission policy/check_capabilities_baseline.go), and those that `kubectl
debug`, service meshes and databases usually add.
"""
