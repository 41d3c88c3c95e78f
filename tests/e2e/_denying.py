"""Somebody else's admission policies, which deny our writes."""

from contextlib import contextmanager

from tests.controlplane.api import path
from tests.controlplane.objects import manifest, unique_name
from tests.controlplane.sentinel import wait_for_admission_reload


def deny_writes(cluster, resource):
    """Denies every write of our webhook configuration of this kind."""
    rule = {
        "apiGroups": ["admissionregistration.k8s.io"],
        "apiVersions": ["*"],
        "operations": ["CREATE", "UPDATE"],
        "resources": [resource],
        "resourceNames": ["countersign", "countersign-label"],
    }
    return _enforce(cluster, rule, {"expression": "false"})


@contextmanager
def deny_images(cluster, namespace, image):
    """Denies the Deployments with this image in this namespace."""
    rule = {
        "apiGroups": ["apps"],
        "apiVersions": ["v1"],
        "operations": ["CREATE", "UPDATE"],
        "resources": ["deployments"],
    }
    expression = f"request.namespace != '{namespace}' || object.spec.template.spec.containers[0].image != '{image}'"
    with _enforce(cluster, rule, {"expression": expression, "message": "It is withdrawn."}):
        yield
    # The API server enforces a deleted policy for up to a second.
    wait_for_admission_reload(cluster.api)


@contextmanager
def _enforce(cluster, rule, validation):
    name = unique_name("provider")
    spec = {"matchConstraints": {"resourceRules": [rule]}, "validations": [validation]}
    policy = manifest("ValidatingAdmissionPolicy", name, spec)
    bound = {"policyName": name, "validationActions": ["Deny"]}
    binding = manifest("ValidatingAdmissionPolicyBinding", name, bound)
    with (
        cluster.api.temporary(path("validatingadmissionpolicies"), policy),
        cluster.api.temporary(path("validatingadmissionpolicybindings"), binding),
    ):
        wait_for_admission_reload(cluster.api)
        yield
