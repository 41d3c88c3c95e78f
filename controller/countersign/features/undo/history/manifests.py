"""Turns an object as it was stored into one that can be created again."""

from copy import deepcopy
from datetime import datetime
from typing import Final

from countersign.features.undo.history.entry import Place
from countersign.features.undo.history.evidence import Change
from countersign.features.undo.history.fields import is_our_mark
from countersign.features.undo.history.kinds import is_custom
from countersign.kube.document import Json, JsonObject, items, mapping, strings, text
from countersign.kube.times import render_time

_SET_BY_CLUSTER: Final = (
    "kubernetes.io/metadata.name",
    "kubernetes.io/service-account.uid",
    "pv.kubernetes.io/b",  # with `bind-completed`, a new claim would count as lost
    "volume.kubernetes.io/",
    "volume.beta.kubernetes.io/storage-provisioner",
    "deployment.kubernetes.io/",
    "deprecated.daemonset.template.generation",
    "batch.kubernetes.io/controller-uid",
    "controller-uid",
    # With these, the cloud would look for the old load balancer, and make no new one.
    "loadbalancer.openstack.org/load-balancer-",
    "service.beta.kubernetes.io/hash",
    "service.k8s.alibaba/loadbalancer-id",
)
"""Prefixes of labels and annotations."""


def manifest(place: Place, document: JsonObject) -> Json:
    """Without owners and finalizers. Only custom resources have their status."""
    made = deepcopy(
        {key: value for key, value in document.items() if key != "status" or is_custom(place.group)}
    )
    made["metadata"] = {
        "name": place.name,
        **({"namespace": place.namespace} if place.namespace else {}),
        **_marks(document),
    }
    if place.kind == "namespaces":
        made.pop("spec", None)
    elif place.kind == "secrets" and text(made, "type") == "kubernetes.io/service-account-token":
        # The old token ended with its Secret, and Kubernetes writes a new one.
        made.pop("data", None)
    elif place.kind == "jobs.batch" and mapping(made, "spec", "template"):
        made["spec"]["suspend"] = True  # or it would run a second time
        if not made["spec"].get("manualSelector"):
            made["spec"].pop("selector", None)
            made["spec"]["template"]["metadata"] = _marks(made["spec"]["template"])
    return made


def without_conditions_since(change: Change, since: datetime) -> Change:
    """Drop what a controller concluded from the deletion itself.

    With `Issuing` restored, cert-manager would replace the key that has just come back.
    """
    if not items(change.body, "object", "status", "conditions"):
        return change
    body = deepcopy(dict(change.body))
    status = body["object"]["status"]
    status["conditions"] = [
        each
        for each in status["conditions"]
        if text(each, "lastTransitionTime") < render_time(since)
    ]
    return change._replace(body=body)


def _marks(document: JsonObject) -> Json:
    found = {
        member: {
            key: value
            for key, value in strings(document, "metadata", member).items()
            if not (is_our_mark(key) or key.startswith(_SET_BY_CLUSTER))
        }
        for member in ("labels", "annotations")
    }
    return {member: marks for member, marks in found.items() if marks}


def grants(document: JsonObject) -> str:
    """What a binding grants to whom, or ""."""
    subjects = ", ".join(
        f"{text(each, 'kind')} {text(each, 'name')}" for each in items(document, "subjects")
    )
    return (
        f"grants {text(document, 'roleRef', 'name')} to {subjects}" if "roleRef" in document else ""
    )
