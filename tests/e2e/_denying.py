"""Somebody else's admission policy, which denies the operator's writes."""

from contextlib import contextmanager

from tests.controlplane.api import path
from tests.controlplane.objects import manifest, unique_name
from tests.controlplane.sentinel import wait_for_admission_reload


@contextmanager
def deny_writes(cluster, resource):
    """Denies every write of our webhook configuration of this kind."""
    name = unique_name("provider")
    rule = {
        "apiGroups": ["admissionregistration.k8s.io"],
        "apiVersions": ["*"],
        "operations": ["CREATE", "UPDATE"],
        "resources": [resource],
        "resourceNames": ["countersign", "countersign-label"],
    }
    spec = {"matchConstraints": {"resourceRules": [rule]}, "validations": [{"expression": "false"}]}
    policy = manifest("ValidatingAdmissionPolicy", name, spec)
    bound = {"policyName": name, "validationActions": ["Deny"]}
    binding = manifest("ValidatingAdmissionPolicyBinding", name, bound)
    with (
        cluster.api.kept(path("validatingadmissionpolicies"), policy),
        cluster.api.kept(path("validatingadmissionpolicybindings"), binding),
    ):
        wait_for_admission_reload(cluster.api)
        yield
