"""Admission policies that protect Countersign's webhook configuration, CRDs and other own objects.

The API server never calls webhooks for writes to webhook configurations, but it does evaluate
policies (Kubernetes: rules.go, plugin.go).

Objects are matched by their own names in CEL rather than by `resourceNames`, because a
deletecollection request has no name. (Namespaces have no deletecollection, and agents delete them
often, so they are matched by `resourceNames`.) The garbage collector is allowed, so that everything
is deleted with the owning ClusterRole even when Countersign is not running. Nobody may give that
ClusterRole an owner.

The policy exists twice, under two names. The API server reloads policies about once a second, so an
attacker must have both weakened at the same reload
(tests/README.md, "Race against tampering"). A policy in a file on the API server's host
removes that race (docs/security/static-manifest.md).
"""

from typing import Final

from countersign.api.history import NAME as HISTORY
from countersign.api.history import get_history_namespace
from countersign.api.names import GROUP
from countersign.kube.cel import cel
from countersign.kube.owner import OWNER_CLUSTER_ROLE
from countersign.policies.agent_label import NAME as LABEL
from countersign.policies.data_deletion import GAINS_OWNER
from countersign.policies.matching import OBJECT_NAME, USERNAME
from countersign.policies.objects import (
    CONFIGURATION,
    GARBAGE_COLLECTORS,
    AdmissionObject,
    ClusterConfig,
    ResourceRule,
    build_match_constraints,
    build_named_match_condition,
    build_validating_policy,
    build_validation,
)
from countersign.policies.self_protection.webhook_shape import (
    MUTATED_CONFIGURATION_MESSAGE,
    STRUCTURES,
    build_calls_our_webhook_cel,
    build_same_webhook_structure_cel,
)

NAME: Final = "countersign-guards"
SECOND_NAME: Final = "countersign-guards-2"
SELF_PROTECTION_POLICIES: Final = (NAME, SECOND_NAME)
_PREFIX: Final = "countersign-"
_WEBHOOK_CONFIGURATIONS: Final = (
    "validatingwebhookconfigurations",
    "mutatingwebhookconfigurations",
)
_CRD_RESOURCES: Final = ("customresourcedefinitions", "customresourcedefinitions/status")
_FLOW_CONTROL_RESOURCES: Final = (
    "flowschemas",
    "flowschemas/status",
    "prioritylevelconfigurations",
    "prioritylevelconfigurations/status",
)


def build_self_protection_policies(
    cluster_config: ClusterConfig, webhook_configuration: AdmissionObject
) -> list[AdmissionObject]:
    """Return both copies of the policy, which must accept `webhook_configuration`."""
    namespace = cluster_config.namespace
    history_namespace = get_history_namespace(namespace)
    uninstall = f"helm uninstall countersign --namespace {namespace}"
    is_ours = cel(t"""
        request.resource.resource == "namespaces" && {OBJECT_NAME:cel} == {namespace}
        || request.resource.resource == "namespaces" && {OBJECT_NAME:cel} == {history_namespace}
        || request.resource.resource in {_WEBHOOK_CONFIGURATIONS} && {OBJECT_NAME:cel} in [{CONFIGURATION}, {HISTORY}, {LABEL}]
        || request.resource.resource == "customresourcedefinitions" && {OBJECT_NAME:cel}.endsWith({"." + GROUP})
        || request.resource.resource == "apiservices" && {OBJECT_NAME:cel}.endsWith({"." + GROUP})
        || request.resource.resource == "clusterroles" && {OBJECT_NAME:cel} == {OWNER_CLUSTER_ROLE}
        || request.resource.resource in ["flowschemas", "prioritylevelconfigurations"] && {OBJECT_NAME:cel}.startsWith({_PREFIX})
    """)
    is_still_installed = cel(t"""
        // Uninstalling removes the operator's permissions at once, but these policies seconds later.
        authorizer.serviceAccount({namespace}, {OWNER_CLUSTER_ROLE})
          .group({GROUP}).resource("protectedenvironments").subresource("status").check("patch").allowed()
    """)
    spec = {
        "failurePolicy": "Fail",
        "matchConstraints": build_match_constraints(
            ResourceRule(
                "admissionregistration.k8s.io",
                _WEBHOOK_CONFIGURATIONS,
                ["CREATE", "UPDATE", "DELETE"],
            ),
            ResourceRule("apiextensions.k8s.io", _CRD_RESOURCES, ["CREATE", "UPDATE", "DELETE"]),
            ResourceRule(
                "apiregistration.k8s.io",
                ["apiservices", "apiservices/status"],
                ["CREATE", "UPDATE", "DELETE"],
            ),
            ResourceRule("rbac.authorization.k8s.io", ["clusterroles"], ["CREATE", "UPDATE"]),
            ResourceRule(
                "flowcontrol.apiserver.k8s.io",
                _FLOW_CONTROL_RESOURCES,
                ["CREATE", "UPDATE", "DELETE"],
            ),
            ResourceRule("", ["namespaces"], ["DELETE"], names=[namespace, history_namespace]),
        ),
        "matchConditions": [build_named_match_condition("one-of-ours", is_ours)],
        "variables": {
            "frames": STRUCTURES,
            "name": OBJECT_NAME,
            "isWebhook": cel(t"request.resource.resource in {_WEBHOOK_CONFIGURATIONS}"),
            "writes": 'request.operation in ["CREATE", "UPDATE"]',
            "byOperator": cel(t"{USERNAME:cel} == {cluster_config.operator_username}"),
            # The API server itself registers an APIService for each CRD.
            "byServer": cel(t'{USERNAME:cel} == "system:apiserver"'),
            "isCollected": cel(t"""
                request.operation == "DELETE" && {USERNAME:cel} in {GARBAGE_COLLECTORS}
            """),
        },
        "validations": [
            build_validation(
                "!variables.isWebhook || variables.byOperator || variables.isCollected",
                f"The webhook configuration {CONFIGURATION} is managed by Countersign's operator, and nobody else may change it. To remove Countersign, uninstall its Helm release.",
            ),
            build_validation(
                cel(t"""
                    request.resource.resource != "customresourcedefinitions"
                    || variables.byOperator
                    || request.?subResource.orValue("") == "status" && variables.byServer
                    // `kubectl apply`, Argo CD and Flux repeatedly send updates that change only their
                    // own annotations and labels.
                    || request.operation == "UPDATE"
                      && request.?subResource.orValue("") == ""
                      && object.spec == oldObject.spec
                      && object.metadata.?finalizers == oldObject.metadata.?finalizers
                      && object.metadata.?ownerReferences == oldObject.metadata.?ownerReferences
                """),
                "Countersign's CustomResourceDefinitions are managed and upgraded by its operator, so do not apply them yourself. "
                "Deleting one would delete all its objects: uninstall the Helm release first.",
            ),
            build_validation(
                cel(t"""
                    !(request.resource.resource == "customresourcedefinitions" && variables.writes)
                    || object.?spec.conversion.strategy.orValue("None") == "None"
                """),
                "Countersign's CustomResourceDefinitions may not have a conversion webhook, which could forge Approvals. Remove spec.conversion. "
                "If you did not set it, remove the mutating policy or webhook that does.",
            ),
            build_validation(
                'request.resource.resource != "apiservices" || variables.byServer || variables.byOperator',
                f"The API {GROUP} must be served by its CustomResourceDefinitions, because another server could forge Approvals. Do not change its APIService.",
            ),
            build_validation(
                cel(t"""
                    !(request.resource.resource == "apiservices" && variables.writes)
                    || !has(object.spec) || !has(object.spec.service)
                """),
                f"The API {GROUP} may not be redirected to another server. Remove spec.service. "
                "If you did not set it, remove the mutating policy or webhook that does.",
            ),
            build_validation(
                cel(t'request.resource.resource != "clusterroles" || !{GAINS_OWNER.cel:cel}'),
                f"The ClusterRole {OWNER_CLUSTER_ROLE} may not have ownerReferences, because Countersign's admission policies and webhook configurations are deleted with it. Remove metadata.ownerReferences.",
            ),
            build_validation(
                cel(t"""
                    !(request.resource.resource in ["flowschemas", "prioritylevelconfigurations"])
                    || variables.byOperator || variables.byServer || variables.isCollected
                """),
                f"FlowSchemas and PriorityLevelConfigurations named {_PREFIX}… are managed by Countersign's operator. Choose another name.",
            ),
            build_validation(
                cel(t"""
                    !(request.resource.resource == "namespaces" && variables.name == {namespace})
                    || variables.isCollected
                    // Without Helm, people uninstall by deleting the file in deploy/manifests, which
                    // begins with both namespaces.
                    || oldObject.metadata.?labels["app.kubernetes.io/part-of"].orValue("") == "countersign"
                    || !{is_still_installed:cel}
                """),
                f"Deleting Countersign's namespace would leave its admission policies and webhooks behind, and Helm could no longer remove them. A cluster administrator must uninstall it first: {uninstall}",
            ),
            build_validation(
                cel(t"""
                    !(request.resource.resource == "namespaces" && variables.name == {history_namespace})
                    || variables.isCollected
                    // It was installed without Helm, as above.
                    || oldObject.metadata.?labels["app.kubernetes.io/managed-by"].orValue("") == "kubectl"
                    || !{is_still_installed:cel}
                """),
                f"The namespace {history_namespace} holds the copies that `undo` restores, so it cannot be deleted while Countersign is installed. "
                f"To erase copies, run: kubectl countersign discard. To remove Countersign, run: {uninstall}",
            ),
            build_validation(
                cel(t"""
                    !(variables.isWebhook && variables.writes && variables.name in [{HISTORY}, {LABEL}])
                    || {build_calls_our_webhook_cel(cluster_config):cel}
                """),
                MUTATED_CONFIGURATION_MESSAGE,
            ),
            *(
                build_validation(
                    cel(t"""
                        !(variables.isWebhook && variables.writes && variables.name == {CONFIGURATION})
                        || {demand:cel}
                    """),
                    MUTATED_CONFIGURATION_MESSAGE,
                )
                for demand in build_same_webhook_structure_cel(webhook_configuration)
            ),
        ],
    }
    return [
        *build_validating_policy(cluster_config, NAME, spec),
        *build_validating_policy(cluster_config, SECOND_NAME, spec),
    ]
