"""Expressions that find a workload's pod spec, its ServiceAccount, and its access to the node."""

from functools import reduce
from typing import Final

from countersign.api.deletion_triggers import PVC_DELETING_POD_ANNOTATIONS
from countersign.api.pod_kinds import HARMLESS_CAPABILITIES
from countersign.kube.terms import (
    IS_NEW,
    NEW,
    OLD,
    RESOURCE,
    CelTerm,
    join_terms_with_or,
    make_constant_term,
)

CONTAINERS: Final = ("initContainers", "containers", "ephemeralContainers")
_POD_SPEC_PATHS: Final = {
    "pods": "spec",
    "podtemplates": "template.spec",
    "cronjobs": "spec.jobTemplate.spec.template.spec",
}
# In a pod template, the API server still accepts `serviceAccount` for `serviceAccountName`.
_SERVICE_ACCOUNT_PATHS: Final = {
    ("cronworkflows",): ("workflowSpec.serviceAccountName",),
    ("pipelineruns",): ("taskRunTemplate.serviceAccountName", "serviceAccountName"),
    ("rollouts", "services"): ("template.spec.serviceAccountName", "template.spec.serviceAccount"),
    ("scaledjobs",): (
        "jobTargetRef.template.spec.serviceAccountName",
        "jobTargetRef.template.spec.serviceAccount",
    ),
    ("sparkapplications",): ("driver.serviceAccount",),
}
"""Where in its spec a custom resource names its ServiceAccount, if not in `serviceAccountName`."""


def _select_custom_account() -> CelTerm:
    """Reads only the kind's own fields, since a CRD may keep fields that its controller ignores."""
    found = _select_first_account("serviceAccountName")
    for resources, paths in _SERVICE_ACCOUNT_PATHS.items():
        found = RESOURCE.is_in(resources).if_else(_select_first_account(*paths), found)
    return found


def _select_first_account(*paths: str) -> CelTerm:
    found = make_constant_term("default")
    for path in reversed(paths):
        name = NEW.get_field(f"spec.{path}")
        found = name.equals("").if_else(found, name)
    return found


def _select_pod_spec(workload: CelTerm) -> CelTerm:
    found = workload.get_field("spec.template.spec", {})
    for resource, path in _POD_SPEC_PATHS.items():
        found = RESOURCE.equals(resource).if_else(workload.get_field(path, {}), found)
    return found


def has_node_access(pod: CelTerm) -> CelTerm:
    """Whether the pod can access its node.

    The node holds the credentials of the kubelet and of all its pods.
    """
    containers = reduce(CelTerm.__add__, (pod.get_field(kind, []) for kind in CONTAINERS))
    return join_terms_with_or(
        *(
            pod.get_field(flag, default=False)
            for flag in (
                "hostPID",
                "hostIPC",
                "hostNetwork",
                "securityContext.windowsOptions.hostProcess",
            )
        ),
        pod.get_field("volumes", []).exists("volume", lambda volume: volume.has_field("hostPath")),
        containers.exists(
            "one",
            lambda one: one.get_field("securityContext", {}).bind_to_cel_variable(
                "context", _is_privileged_container
            ),
        ),
    )


def _is_privileged_container(security_context: CelTerm) -> CelTerm:
    return join_terms_with_or(
        security_context.get_field("privileged", default=False),
        security_context.get_field("windowsOptions.hostProcess", default=False),
        ~security_context.get_field("procMount", "Default").equals("Default"),
        security_context.get_field("capabilities.add", []).exists(
            "added", lambda added: ~added.is_in(HARMLESS_CAPABILITIES)
        ),
    )


POD: Final = _select_pod_spec(NEW)
RESTARTED_AT: Final = "kubectl.kubernetes.io/restartedAt"
# The annotations of the workload's pod template, after and before the request
NOTES, _OLD_NOTES = (
    RESOURCE.equals("cronjobs")
    .if_else(tree.get_field("spec.jobTemplate.spec", {}), tree.get_field("spec", {}))
    .get_field("template.metadata.annotations", {})
    for tree in (NEW, OLD)
)
_GAINS_ANNOTATIONS: Final = NOTES.exists(
    "note",
    lambda note: (
        ~note.equals(RESTARTED_AT)
        & ~NOTES.get_map_value(note).equals(_OLD_NOTES.get_map_value(note))
    ),
)
"""Whether the request adds or changes an annotation of the pod template, except RESTARTED_AT.

Such annotations can make mutating webhooks inject containers and commands into the pods that a
controller creates later.
"""
CHANGES_POD: Final = join_terms_with_or(
    IS_NEW, ~POD.equals(_select_pod_spec(OLD)), _GAINS_ANNOTATIONS
)
"""Whether the request creates or changes a pod spec, or sets an annotation of a pod template.

Scaling, labelling and restarting do not count.
"""
ACCOUNT: Final = POD.get_field("serviceAccountName", "default")
"""The pod's ServiceAccount. The API server omits an empty name, which means `default`."""
CUSTOM_ACCOUNT: Final = _select_custom_account()
"""The ServiceAccount that a custom resource of Tekton, Argo, Flux, Knative or a similar tool names.
"""


def _turns_on_pod_annotation(key: CelTerm) -> CelTerm:
    """Operators accept several spellings of `true`, so every value but `false` counts."""
    is_pod = RESOURCE.equals("pods")
    new = is_pod.if_else(NEW.get_field("metadata.annotations", {}), NOTES).get_map_value(key)
    old = is_pod.if_else(OLD.get_field("metadata.annotations", {}), _OLD_NOTES).get_map_value(key)
    return ~new.is_in(("", "false")) & (IS_NEW | ~new.equals(old))


DELETES_PVCS: Final = make_constant_term(list(PVC_DELETING_POD_ANNOTATIONS)).exists(
    "key", _turns_on_pod_annotation
)
"""Whether a pod or a pod template gains an annotation on which an operator deletes its PVCs."""
