"""Finds out whether Pod Security would deny the pods of a workload's old version.

Pod Security denies only pods, and at most warns about their workload. So `undo` could write an old
Deployment without an error, and exchange its running pods for ones that can never be created.
"""

from countersign.cli.cluster.kubectl import KubectlClient, KubectlError
from countersign.features.undo.cli.apply.documents import build_creation
from countersign.features.undo.cli.apply.quotas import is_quota_denial
from countersign.features.undo.cli.apply.requests import write_object
from countersign.features.undo.cli.plan.notes import NoteReason, StepNote
from countersign.features.undo.cli.plan.step import UndoAction, UndoStep
from countersign.features.undo.cli.verify.rollouts import WORKLOADS
from countersign.features.undo.history.entry import ObjectLocation
from countersign.kube.document import Json, copy_json, get_list, get_mapping, get_name, get_string


def explain_denied_pods(cluster: KubectlClient, step: UndoStep) -> StepNote | None:
    """Returns an obstacle if the step would exchange a live workload's pods for denied ones.

    It creates one such pod in a dry run. That may fail before Pod Security has judged the pod, as
    when the user may not create pods. A revert then goes on. A replacement stops if Pod Security
    warns about the workload itself, although a namespace may warn of more than it denies.
    """
    is_workload = step.place.qualified_resource in WORKLOADS
    if not (is_workload and get_mapping(step.live, "spec").get("replicas", 1)):
        return None
    template = get_mapping(step.wanted, "spec", "template")
    is_revert = step.action is UndoAction.REVERT
    if is_revert and template == get_mapping(step.live, "spec", "template"):
        return None
    pods = ObjectLocation("", "v1", "pods", namespace=step.place.namespace, name="")
    try:
        write_object(cluster, "create", pods, _build_pod(step), dry_run=True)
    except KubectlError as error:
        if "violates PodSecurity" in error.status.message:
            return NoteReason.PODS_DENIED.of(error.status.message.partition("forbidden: ")[2])
        # The API server checks the name and the quotas only after Pod Security.
        has_passed = error.is_conflict or is_quota_denial(error.status)
        if not (is_revert or has_passed):
            return _find_warning(cluster, step)
    return None


def _build_pod(step: UndoStep) -> Json:
    """Returns a pod from the wanted template, with a volume for each volumeClaimTemplate."""
    template: Json = copy_json(dict(get_mapping(step.wanted, "spec", "template")))
    claims = [get_name(claim) for claim in get_list(step.wanted, "spec", "volumeClaimTemplates")]
    spec = template.get("spec", {})
    volumes = [
        volume for volume in get_list(spec, "volumes") if get_string(volume, "name") not in claims
    ]
    volumes += [{"name": name, "persistentVolumeClaim": {"claimName": name}} for name in claims]
    metadata = {"name": step.place.name, "namespace": step.place.namespace}
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {**get_mapping(template, "metadata"), **metadata},
        "spec": {**spec, "volumes": volumes},
    }


def _find_warning(cluster: KubectlClient, step: UndoStep) -> StepNote | None:
    """Returns an obstacle if Pod Security warns about a dry run of the workload's creation.

    Only a kubectl process shows warnings. Its dry run always fails, since the name is taken.
    """
    try:
        cluster.try_creation(build_creation(step, ()))
    except KubectlError as error:
        for line in error.answer.splitlines():
            if line.startswith("Warning: would violate PodSecurity"):
                return NoteReason.PODS_DENIED.of(line.removeprefix("Warning: "))
    return None
