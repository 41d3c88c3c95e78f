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
from countersign.kube.cel import (
    join_with_and,
    join_with_or,
    negate,
    quote_string,
    quote_string_list,
)
from countersign.kube.owner import OWNER_CLUSTER_ROLE
from countersign.policies.agent_label import NAME as LABEL
from countersign.policies.data_deletion import GAINS_OWNER
from countersign.policies.matching import USERNAME, build_object_name_cel
from countersign.policies.objects import (
    CONFIGURATION,
    GARBAGE_COLLECTORS,
    AdmissionObject,
    ClusterConfig,
    ResourceRule,
    build_match_constraints,
    build_named_match_condition,
    build_operation_in_cel,
    build_resource_in_cel,
    build_subresource_is_cel,
    build_validating_policy,
    build_validation,
)
from countersign.policies.self_protection.webhook_shape import (
    MUTATED_CONFIGURATION_MESSAGE,
    STRUCTURE_VARIABLE,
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
# People uninstall by deleting the file in deploy/manifests, which begins with both namespaces.
_HISTORY_INSTALLED_WITHOUT_HELM: Final = (
    'oldObject.metadata.?labels["app.kubernetes.io/managed-by"].orValue("") == "kubectl"'
)


def build_self_protection_policies(
    cluster_config: ClusterConfig, webhook_configuration: AdmissionObject
) -> list[AdmissionObject]:
    """Return both copies of the policy, which must accept `webhook_configuration`."""
    webhook, definition, role = (
        build_resource_in_cel(_WEBHOOK_CONFIGURATIONS),
        build_resource_in_cel(["customresourcedefinitions"]),
        build_resource_in_cel(["clusterroles"]),
    )
    name = build_object_name_cel()
    by_operator = f"{USERNAME} == {quote_string(cluster_config.operator_username)}"
    collected = join_with_and(
        build_operation_in_cel("DELETE"), f"{USERNAME} in {quote_string_list(GARBAGE_COLLECTORS)}"
    )
    served = build_resource_in_cel(["apiservices"])
    flows = build_resource_in_cel(["flowschemas", "prioritylevelconfigurations"])
    written = join_with_and(
        webhook,
        build_operation_in_cel("CREATE", "UPDATE"),
        f"{name} == {quote_string(CONFIGURATION)}",
    )
    # the API server itself registers an APIService for each CRD
    by_server = f'{USERNAME} == "system:apiserver"'
    namespace = build_resource_in_cel(["namespaces"])
    history_namespace = get_history_namespace(cluster_config.namespace)
    home = join_with_and(namespace, f"{name} == {quote_string(cluster_config.namespace)}")
    store = join_with_and(namespace, f"{name} == {quote_string(history_namespace)}")
    uninstall = f"helm uninstall countersign --namespace {cluster_config.namespace}"
    ours = join_with_or(
        home,
        store,
        join_with_and(webhook, f"{name} in {quote_string_list((CONFIGURATION, HISTORY, LABEL))}"),
        join_with_and(definition, f"{name}.endsWith({quote_string('.' + GROUP)})"),
        join_with_and(served, f"{name}.endsWith({quote_string('.' + GROUP)})"),
        join_with_and(role, f"{name} == {quote_string(OWNER_CLUSTER_ROLE)}"),
        join_with_and(flows, f"{name}.startsWith({quote_string(_PREFIX)})"),
    )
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
            ResourceRule(
                "", ["namespaces"], ["DELETE"], names=[cluster_config.namespace, history_namespace]
            ),
        ),
        "matchConditions": [build_named_match_condition("one-of-ours", ours)],
        "variables": [STRUCTURE_VARIABLE],
        "validations": [
            build_validation(
                join_with_or(negate(webhook), by_operator, collected),
                f"The webhook configuration {CONFIGURATION} is managed by Countersign's operator, and nobody else may change it. To remove Countersign, uninstall its Helm release.",
            ),
            build_validation(
                join_with_or(
                    negate(definition),
                    by_operator,
                    join_with_and(build_subresource_is_cel("status"), by_server),
                    _render_crd_unchanged_cel(),
                ),
                "Countersign's CustomResourceDefinitions are managed and upgraded by its operator, so do not apply them yourself. "
                "Deleting one would delete all its objects: uninstall the Helm release first.",
            ),
            build_validation(
                join_with_or(
                    negate(join_with_and(definition, build_operation_in_cel("CREATE", "UPDATE"))),
                    'object.?spec.conversion.strategy.orValue("None") == "None"',
                ),
                "Countersign's CustomResourceDefinitions may not have a conversion webhook, which could forge Approvals. Remove spec.conversion. "
                "If you did not set it, remove the mutating policy or webhook that does.",
            ),
            build_validation(
                join_with_or(negate(served), by_server, by_operator),
                f"The API {GROUP} must be served by its CustomResourceDefinitions, because another server could forge Approvals. Do not change its APIService.",
            ),
            build_validation(
                join_with_or(
                    negate(join_with_and(served, build_operation_in_cel("CREATE", "UPDATE"))),
                    "!has(object.spec) || !has(object.spec.service)",
                ),
                f"The API {GROUP} may not be redirected to another server. Remove spec.service. "
                "If you did not set it, remove the mutating policy or webhook that does.",
            ),
            build_validation(
                join_with_or(negate(role), (~GAINS_OWNER).cel),
                f"The ClusterRole {OWNER_CLUSTER_ROLE} may not have ownerReferences, because Countersign's admission policies and webhook configurations are deleted with it. Remove metadata.ownerReferences.",
            ),
            build_validation(
                join_with_or(negate(flows), by_operator, by_server, collected),
                f"FlowSchemas and PriorityLevelConfigurations named {_PREFIX}… are managed by Countersign's operator. Choose another name.",
            ),
            build_validation(
                join_with_or(
                    negate(home),
                    collected,
                    _build_installed_without_helm_cel(),
                    negate(_build_countersign_still_installed_cel(cluster_config)),
                ),
                f"Deleting Countersign's namespace would leave its admission policies and webhooks behind, and Helm could no longer remove them. A cluster administrator must uninstall it first: {uninstall}",
            ),
            build_validation(
                join_with_or(
                    negate(store),
                    collected,
                    _HISTORY_INSTALLED_WITHOUT_HELM,
                    negate(_build_countersign_still_installed_cel(cluster_config)),
                ),
                f"The namespace {history_namespace} holds the copies that `undo` restores, so it cannot be deleted while Countersign is installed. "
                f"To erase copies, run: kubectl countersign discard. To remove Countersign, run: {uninstall}",
            ),
            build_validation(
                join_with_or(
                    negate(
                        join_with_and(
                            webhook,
                            build_operation_in_cel("CREATE", "UPDATE"),
                            f"{name} in {quote_string_list((HISTORY, LABEL))}",
                        )
                    ),
                    build_calls_our_webhook_cel(cluster_config),
                ),
                MUTATED_CONFIGURATION_MESSAGE,
            ),
            *(
                build_validation(
                    join_with_or(negate(written), demand), MUTATED_CONFIGURATION_MESSAGE
                )
                for demand in build_same_webhook_structure_cel(webhook_configuration)
            ),
        ],
    }
    return [
        *build_validating_policy(cluster_config, NAME, spec),
        *build_validating_policy(cluster_config, SECOND_NAME, spec),
    ]


def _build_installed_without_helm_cel() -> str:
    """Return CEL that detects an installation without Helm.

    Its namespace is in the manifest file that people delete to uninstall (deploy/manifests).
    """
    return 'oldObject.metadata.?labels["app.kubernetes.io/part-of"].orValue("") == "countersign"'


def _build_countersign_still_installed_cel(cluster_config: ClusterConfig) -> str:
    """Return CEL that checks whether the operator still has its permissions.

    Uninstalling removes those immediately, but these policies only some seconds later.
    """
    account = f"authorizer.serviceAccount({quote_string(cluster_config.namespace)}, {quote_string(OWNER_CLUSTER_ROLE)})"
    return f"{account}.group({quote_string(GROUP)}).resource('protectedenvironments').subresource('status').check('patch').allowed()"


def _render_crd_unchanged_cel() -> str:
    """Return CEL that matches an update that leaves a CRD effectively unchanged.

    `kubectl apply`, Argo CD and Flux send such updates repeatedly, with their own annotations and
    labels.
    """
    return join_with_and(
        build_operation_in_cel("UPDATE"),
        build_subresource_is_cel(),
        "object.spec == oldObject.spec",
        "object.metadata.?finalizers == oldObject.metadata.?finalizers",
        "object.metadata.?ownerReferences == oldObject.metadata.?ownerReferences",
    )
