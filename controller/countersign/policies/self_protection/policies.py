"""Our guards protect each other.

The API server never asks webhooks about webhook configurations, but it asks policies (Kubernetes:
rules.go, plugin.go).

By the objects' own names in CEL, not by `resourceNames`: a deletecollection arrives without a name.
(Namespaces have none, and agents delete namespaces often, so there it is by name.) The garbage
collector passes, so that everything goes with the ClusterRole that owns it, with nothing of ours
running; nobody gives that ClusterRole an owner.

It stands there twice, under two names: the API server takes policies up about once a second, and
who weakens one of them has to have both weak at the same tick (docs/performance.md, the tamper
race). A policy in a file on the API server's host ends that race (docs/static-manifest.md).
"""

from typing import Final

from countersign.api.history import NAME as HISTORY
from countersign.api.names import GROUP
from countersign.kube.cel import every, literal, literals, negated, some
from countersign.kube.owner import OWNER
from countersign.policies.agent_label import NAME as LABEL
from countersign.policies.data_deletion import GAINS_OWNER
from countersign.policies.matching import USERNAME, optional_name
from countersign.policies.objects import (
    CONFIGURATION,
    GARBAGE_COLLECTORS,
    Guard,
    Rule,
    Site,
    condition,
    constraints,
    has_subresource,
    operation,
    policy,
    refusal,
    resource_in,
)
from countersign.policies.self_protection.webhook_shape import (
    FRAMES,
    NOT_AS_WRITTEN,
    as_written,
    leads_to_us,
)

NAME: Final = "countersign-guards"
SECOND_NAME: Final = "countersign-guards-2"
_PREFIX: Final = "countersign-"
_CONFIGURATIONS: Final = ("validatingwebhookconfigurations", "mutatingwebhookconfigurations")
_DEFINITIONS: Final = ("customresourcedefinitions", "customresourcedefinitions/status")
_FLOWS: Final = (
    "flowschemas",
    "flowschemas/status",
    "prioritylevelconfigurations",
    "prioritylevelconfigurations/status",
)


def self_policies(site: Site, configuration: Guard) -> list[Guard]:
    """`configuration`: the webhook configuration that is to be in force with them."""
    webhook, definition, role = (
        resource_in(_CONFIGURATIONS),
        resource_in(["customresourcedefinitions"]),
        resource_in(["clusterroles"]),
    )
    name = optional_name()
    by_operator = f"{USERNAME} == {literal(site.operator)}"
    collected = every(operation("DELETE"), f"{USERNAME} in {literals(GARBAGE_COLLECTORS)}")
    served = resource_in(["apiservices"])
    flows = resource_in(["flowschemas", "prioritylevelconfigurations"])
    written = every(webhook, operation("CREATE", "UPDATE"), f"{name} == {literal(CONFIGURATION)}")
    by_server = f'{USERNAME} == "system:apiserver"'  # registers the API of each CRD
    home = resource_in(["namespaces"])
    ours = some(
        every(home, f"{name} == {literal(site.namespace)}"),
        every(webhook, f"{name} in {literals((CONFIGURATION, HISTORY, LABEL))}"),
        every(definition, f"{name}.endsWith({literal('.' + GROUP)})"),
        every(served, f"{name}.endsWith({literal('.' + GROUP)})"),
        every(role, f"{name} == {literal(OWNER)}"),
        every(flows, f"{name}.startsWith({literal(_PREFIX)})"),
    )
    spec = {
        "failurePolicy": "Fail",
        "matchConstraints": constraints(
            Rule("admissionregistration.k8s.io", _CONFIGURATIONS, ["CREATE", "UPDATE", "DELETE"]),
            Rule("apiextensions.k8s.io", _DEFINITIONS, ["CREATE", "UPDATE", "DELETE"]),
            Rule(
                "apiregistration.k8s.io",
                ["apiservices", "apiservices/status"],
                ["CREATE", "UPDATE", "DELETE"],
            ),
            Rule("rbac.authorization.k8s.io", ["clusterroles"], ["CREATE", "UPDATE"]),
            Rule("flowcontrol.apiserver.k8s.io", _FLOWS, ["CREATE", "UPDATE", "DELETE"]),
            Rule("", ["namespaces"], ["DELETE"], names=[site.namespace]),
        ),
        "matchConditions": [condition("one-of-ours", ours)],
        "variables": [FRAMES],
        "validations": [
            refusal(
                some(negated(webhook), by_operator, collected),
                f"The webhook configuration {CONFIGURATION} is managed by Countersign's operator, and nobody else may change it. To remove Countersign, uninstall its Helm release.",
            ),
            refusal(
                some(
                    negated(definition),
                    by_operator,
                    every(has_subresource("status"), by_server),
                    _same_definition(),
                ),
                "Countersign's CustomResourceDefinitions are managed and upgraded by its operator, so do not apply them yourself. "
                "Deleting one would delete all its objects: uninstall the Helm release first.",
            ),
            refusal(
                some(
                    negated(every(definition, operation("CREATE", "UPDATE"))),
                    'object.?spec.conversion.strategy.orValue("None") == "None"',
                ),
                "Countersign's CustomResourceDefinitions may not have a conversion webhook, which could forge Approvals. Remove spec.conversion. "
                "If you did not set it, remove the mutating policy or webhook that does.",
            ),
            refusal(
                some(negated(served), by_server, by_operator),
                f"The API {GROUP} must be served by its CustomResourceDefinitions, because another server could forge Approvals. Do not change its APIService.",
            ),
            refusal(
                some(
                    negated(every(served, operation("CREATE", "UPDATE"))),
                    "!has(object.spec) || !has(object.spec.service)",
                ),
                f"The API {GROUP} may not be redirected to another server. Remove spec.service. "
                "If you did not set it, remove the mutating policy or webhook that does.",
            ),
            refusal(
                some(negated(role), (~GAINS_OWNER).cel),
                f"The ClusterRole {OWNER} may not have ownerReferences, because Countersign's admission policies and webhook configurations are deleted with it. Remove metadata.ownerReferences.",
            ),
            refusal(
                some(negated(flows), by_operator, by_server, collected),
                f"FlowSchemas and PriorityLevelConfigurations named {_PREFIX}… are managed by Countersign's operator. Choose another name.",
            ),
            refusal(
                some(negated(home), collected, _goes_with_all(), negated(_is_installed(site))),
                f"Deleting Countersign's namespace would leave its admission policies and webhooks behind, and Helm could no longer remove them. A cluster administrator must uninstall it first: helm uninstall countersign --namespace {site.namespace}",
            ),
            refusal(
                some(
                    negated(
                        every(
                            webhook,
                            operation("CREATE", "UPDATE"),
                            f"{name} in {literals((HISTORY, LABEL))}",
                        )
                    ),
                    leads_to_us(site),
                ),
                NOT_AS_WRITTEN,
            ),
            *(
                refusal(some(negated(written), demand), NOT_AS_WRITTEN)
                for demand in as_written(configuration)
            ),
        ],
    }
    return [*policy(site, NAME, spec), *policy(site, SECOND_NAME, spec)]


def _goes_with_all() -> str:
    """Without Helm the namespace lies in the file that people delete (deploy/manifests)."""
    return 'oldObject.metadata.?labels["app.kubernetes.io/part-of"].orValue("") == "countersign"'


def _is_installed(site: Site) -> str:
    """Uninstalling takes the operator's rights at once, and these guards some seconds later."""
    account = f"authorizer.serviceAccount({literal(site.namespace)}, {literal(OWNER)})"
    return f"{account}.group({literal(GROUP)}).resource('protectedenvironments').subresource('status').check('patch').allowed()"


def _same_definition() -> str:
    """An apply that changes nothing.

    `kubectl apply`, Argo CD and Flux repeat it, and write their own annotations and labels.
    """
    return every(
        operation("UPDATE"),
        has_subresource(),
        "object.spec == oldObject.spec",
        "object.metadata.?finalizers == oldObject.metadata.?finalizers",
        "object.metadata.?ownerReferences == oldObject.metadata.?ownerReferences",
    )
