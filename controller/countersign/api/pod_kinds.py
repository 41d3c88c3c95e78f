"""Kinds whose controllers create pods, or act as a ServiceAccount that the object names.

This module also lists the Linux capabilities that are safe for a pod.
"""

from typing import Final

from countersign.api.types import GroupResource

BUILT_IN_POD_KINDS: Final = {
    "": ("pods", "podtemplates", "replicationcontrollers"),
    "apps": ("daemonsets", "deployments", "replicasets", "statefulsets"),
    "batch": ("cronjobs", "jobs"),
}
THIRD_PARTY_POD_KINDS: Final = {
    "argoproj.io": ("cronworkflows", "rollouts", "workflows"),
    "helm.toolkit.fluxcd.io": ("helmreleases",),
    "keda.sh": ("scaledjobs",),
    "kustomize.toolkit.fluxcd.io": ("kustomizations",),
    "serving.knative.dev": ("services",),
    "sparkoperator.k8s.io": ("sparkapplications",),
    "tekton.dev": ("pipelineruns", "taskruns"),
}
REVISIONS: Final = GroupResource("apps", "controllerrevisions")
POD_CREATING_KINDS: Final = (
    *(
        GroupResource(group, kind)
        for table in (BUILT_IN_POD_KINDS, THIRD_PARTY_POD_KINDS)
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
"""Capabilities that give a container no extra privileges on its node.

They are those of the Pod Security level `baseline` (k8s.io/pod-security-admission
policy/check_capabilities_baseline.go), and those that `kubectl debug`, service meshes and databases
usually add.
"""
