"""Where each kind has its pod, under which ServiceAccount the pod runs, and whether it reaches into
its node.
"""

from functools import reduce
from typing import Final

from countersign.api.pod_kinds import HARMLESS_CAPABILITIES
from countersign.kube.terms import IS_NEW, NEW, OLD, RESOURCE, Term, either, fixed

CONTAINERS: Final = ("initContainers", "containers", "ephemeralContainers")
_ELSEWHERE: Final = {
    "pods": "spec",
    "podtemplates": "template.spec",
    "cronjobs": "spec.jobTemplate.spec.template.spec",
}
_FIELDS: Final = (
    "spec.serviceAccountName",
    "spec.template.spec.serviceAccountName",
    "spec.template.spec.serviceAccount",  # the field's old name, which the API server still accepts
    "spec.taskRunTemplate.serviceAccountName",
    "spec.workflowSpec.serviceAccountName",
    "spec.jobTargetRef.template.spec.serviceAccountName",
    "spec.driver.serviceAccount",
)


def _pod_of(tree: Term) -> Term:
    found = tree.at("spec.template.spec", {})
    for resource, path in _ELSEWHERE.items():
        found = RESOURCE.equals(resource).then(tree.at(path, {}), found)
    return found


def reaches_node(pod: Term) -> Term:
    """A node holds the credentials of its kubelet and of all its pods."""
    containers = reduce(Term.__add__, (pod.at(kind, []) for kind in CONTAINERS))
    return either(
        *(
            pod.at(flag, default=False)
            for flag in (
                "hostPID",
                "hostIPC",
                "hostNetwork",
                "securityContext.windowsOptions.hostProcess",
            )
        ),
        pod.at("volumes", []).exists("volume", lambda volume: volume.has("hostPath")),
        containers.exists(
            "one", lambda one: one.at("securityContext", {}).called("context", _is_privileged)
        ),
    )


def _is_privileged(context: Term) -> Term:
    return either(
        context.at("privileged", default=False),
        context.at("windowsOptions.hostProcess", default=False),
        ~context.at("procMount", "Default").equals("Default"),
        context.at("capabilities.add", []).exists(
            "added", lambda added: ~added.among(HARMLESS_CAPABILITIES)
        ),
    )


POD: Final = _pod_of(NEW)
RESTARTED: Final = "kubectl.kubernetes.io/restartedAt"
NOTES, _OLD_NOTES = (
    RESOURCE.equals("cronjobs")
    .then(tree.at("spec.jobTemplate.spec", {}), tree.at("spec", {}))
    .at("template.metadata.annotations", {})
    for tree in (NEW, OLD)
)
_GAINS_NOTES: Final = NOTES.exists(
    "note", lambda note: ~note.equals(RESTARTED) & ~NOTES.item(note).equals(_OLD_NOTES.item(note))
)
"""By a template's annotations, webhooks add containers and commands to the pods that a controller
creates later.
"""
RUNS_ANEW: Final = either(IS_NEW, ~POD.equals(_pod_of(OLD)), _GAINS_NOTES)
"""Scaling, labelling and restarting do not change the pod."""
ACCOUNT: Final = POD.at("serviceAccountName", "default")
"""The API server leaves an empty name out."""
CUSTOM_ACCOUNT: Final = reduce(
    lambda rest, path: NEW.at(path).equals("").then(rest, NEW.at(path)),
    reversed(_FIELDS),
    fixed("default"),
)
"""The account that an object of Tekton, Argo, Flux, Knative or the like names."""
