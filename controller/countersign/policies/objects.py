"""What all our admission objects share: their names, their owner, and their constructors.

The constructors build objects of admissionregistration.k8s.io/v1, and flow control objects.
"""

import base64
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any, Final
from urllib.parse import urljoin

from countersign.api.data_owners import ObservedOwners
from countersign.api.deletion_triggers import DeletionTrigger
from countersign.api.names import GROUP, OUTAGE_HINT_PATH
from countersign.api.protected_kinds import CONFIG_KINDS
from countersign.api.types import GroupResource, Profile, SelectorRequirement
from countersign.kube.cel import TRUE, join_with_or
from countersign.kube.document import Json, JsonObject
from countersign.kube.owner import OWNER_CLUSTER_ROLE, build_owner_reference
from countersign.kube.syntax import is_label_key
from countersign.policies.shards import AgentShard

API: Final = "admissionregistration.k8s.io/v1"

COLLECTIONS: Final[Mapping[str, str]] = {
    "ValidatingWebhookConfiguration": "validatingwebhookconfigurations",
    "MutatingWebhookConfiguration": "mutatingwebhookconfigurations",
    "ValidatingAdmissionPolicy": "validatingadmissionpolicies",
    "ValidatingAdmissionPolicyBinding": "validatingadmissionpolicybindings",
    "MutatingAdmissionPolicy": "mutatingadmissionpolicies",
    "MutatingAdmissionPolicyBinding": "mutatingadmissionpolicybindings",
    "PriorityLevelConfiguration": "prioritylevelconfigurations",
    "FlowSchema": "flowschemas",
}

FLOW_CONTROL: Final = "flowcontrol.apiserver.k8s.io/v1"

WEBHOOK_SERVICE: Final = "countersign-webhook"

CONFIGURATION: Final = "countersign"
AGENT_CONDITION_NAME: Final = "an-agent"
"""The name of the matchCondition that only agents' requests meet."""
RELEVANT_CHANGE_CONDITION_NAME: Final = "a-change-that-matters"
PROTECTED_NAMESPACE_CONDITION_NAME: Final = "a-namespace-held-back"

_PROVIDER_OPT_OUT_LABELS: Final = {
    "admissions.enforcer/disabled": "true",
    "remediation.webhook.shoot.gardener.cloud/exclude": "true",
}
"""Labels that keep cloud providers from changing our webhook configuration.

Without the first label, AKS keeps adding selectors to the configuration
(https://learn.microsoft.com/azure/aks/faq). The webhook would then miss namespaces that an agent
labels like AKS' own. Without the second label, Gardener tries to make the webhook fail open
(https://gardener.cloud/docs/gardener/shoot/shoot_status).
"""

OWN_KINDS: Final = sorted(kind.resource for kind in CONFIG_KINDS)

RECORDS: Final = ("changerequests", "approvals")

# A write to a namespace or to either of these subresources can change its metadata.
NAMESPACES: Final = ("namespaces", "namespaces/status", "namespaces/finalize")

VALIDATE_PATH: Final = f"/validate{OUTAGE_HINT_PATH}"
REVOCATION_PATH: Final = "/validate/revocation"
REMOVAL_PATH: Final = "/removals"

# A long selector is slow, since the API server validates each name in it whenever it parses it.
_MAX_SELECTOR_NAMES: Final = 200
_RULES: Final = ("resourceRules", "excludeResourceRules")

GARBAGE_COLLECTORS: Final = (
    "system:serviceaccount:kube-system:generic-garbage-collector",
    "system:kube-controller-manager",
)


@dataclass(frozen=True, slots=True)
class ClusterConfig:
    """The facts about this cluster and installation from which the admission objects are built."""

    owner_uid: str
    """The UID of the chart's ClusterRole, which owns all our admission objects."""
    namespace: str
    webhook_url: str
    """The webhook's URL, or "" if the API server calls the Service."""
    ca_bundle: bytes
    """The CA certificates that verify the webhook, as PEM."""
    mutating: bool
    """Whether the API server has stored our MutatingAdmissionPolicy (Kubernetes 1.36).

    Otherwise a webhook sets the labels (policies/label_webhook.py).
    """
    owners: tuple[str, ...] = ()
    """The kinds that may own namespaces, as `group/version/Kind`."""
    new_namespace_owners: tuple[str, ...] = ()
    """The kinds that may only own new namespaces, such as Capsule's Tenant."""
    profile: Profile = Profile.STANDARD
    now: datetime | None = None
    """The current time, rounded down. None if the admission objects must not depend on time."""
    jail: bool = False
    """Whether the `policy_jail` FlowSchema throttles agents' writes to admission policies.

    policies/hardened/policy_jail.py builds it.
    """
    observed: ObservedOwners = field(default_factory=ObservedOwners)
    """Kinds and objects that own data."""
    agents_only: tuple[str, ...] = ()
    """Namespaces whose ServiceAccounts are all agents (policies/shards.py)."""
    may_hibernate: bool = False
    """Whether Gardener runs the cluster, and may hibernate it."""
    split_webhooks: bool = False
    """Whether our own namespace gets separate webhook entries (policies/webhook_split.py)."""
    history_omits_secrets: bool = False
    """Whether the history leaves the contents of Secrets out."""
    deletion_triggers: tuple[DeletionTrigger, ...] = ()
    """The rows that administrators have added to api/deletion_triggers.py."""
    unlabelled_kinds: tuple[GroupResource, ...] = ()
    """The custom kinds that get none of our labels and annotations."""
    custom_groups: tuple[str, ...] = ()
    """The API groups of the cluster's custom resources."""
    exempt_finalizers: tuple[str, ...] = ()
    """The finalizers that administrators have declared harmless (api/finalizers.py)."""
    is_enforced_cel: str = TRUE
    """CEL: whether an environment in Enforce mode covers the request's object."""

    @property
    def operator_username(self) -> str:
        return f"system:serviceaccount:{self.namespace}:countersign-operator"

    @property
    def webhook_username(self) -> str:
        return f"system:serviceaccount:{self.namespace}:countersign-webhook"


def round_down_to_quarter_hour(now: datetime) -> datetime:
    """Round the time down to 15 minutes, so that policies that contain a time change rarely."""
    return now.replace(minute=now.minute - now.minute % 15, second=0, microsecond=0)


@dataclass(frozen=True, slots=True)
class AdmissionObject:
    """One admission policy, binding, webhook configuration or flow control object.

    It has the exact form that the operator maintains.
    """

    body: JsonObject

    @property
    def kind(self) -> str:
        return str(self.body["kind"])

    @property
    def name(self) -> str:
        return str(self.body["metadata"]["name"])

    @property
    def collection(self) -> str:
        return COLLECTIONS[self.kind]

    @property
    def path(self) -> str:
        return f"{get_collection_path(self.kind)}/{self.name}"


def get_collection_path(kind: str) -> str:
    """The API path of the collection for one kind of admission object."""
    return f"/apis/{FLOW_CONTROL if kind in ('PriorityLevelConfiguration', 'FlowSchema') else API}/{COLLECTIONS[kind]}"


@dataclass(frozen=True, slots=True)
class ResourceRule:
    """One resource rule of an admission policy or webhook."""

    group: str
    resources: Sequence[str]
    operations: Sequence[str]
    scope: str = "*"
    """Cluster, Namespaced or *."""
    names: Sequence[str] = ()
    """The rule matches only objects with these names, or all objects if this is empty."""

    def render(self) -> Json:
        return {
            "apiGroups": [self.group],
            "apiVersions": ["*"],
            "operations": list(self.operations),
            "resources": list(self.resources),
            "scope": self.scope,
            **({"resourceNames": list(self.names)} if self.names else {}),
        }


def build_rules_for_kinds(
    kinds: Sequence[GroupResource], operations: Sequence[str], scope: str = "*"
) -> list[ResourceRule]:
    """One rule for each API group, in a stable order and without repeats."""
    groups = sorted({kind.group for kind in kinds})
    return [
        ResourceRule(
            group,
            sorted({kind.resource for kind in kinds if kind.group == group}),
            operations,
            scope,
        )
        for group in groups
    ]


def build_named_match_condition(name: str, expression: str) -> Json:
    return {"name": name, "expression": expression}


def build_validation(expression: str, message: str) -> Json:
    """Build a validation that denies the request with `message` if `expression` is false."""
    return {"expression": expression, "message": message, "reason": "Forbidden"}


def build_is_agent_cel_variables(agent_shards: Sequence[AgentShard]) -> dict[str, str]:
    """Build the CEL variables `agent0` … and `agent`, which say whether the requester is an agent.

    Each shard has its own expression, since the length of an expression is limited.
    """
    parts = {f"agent{index}": shard.match_cel for index, shard in enumerate(agent_shards)}
    return {**parts, "agent": join_with_or(*(f"variables.{name}" for name in parts))}


def build_agents_only_match_conditions(agent_shards: Sequence[AgentShard]) -> list[Json]:
    """Build a matchCondition that only agents' requests meet.

    The list is empty if the agents need several expressions, since match conditions cannot use
    variables.
    """
    return (
        [
            build_named_match_condition(
                AGENT_CONDITION_NAME, agent_shards[0].match_except_controllers_cel
            )
        ]
        if len(agent_shards) == 1
        else []
    )


def build_is_agent_variable_after_match(agent_shards: Sequence[AgentShard]) -> dict[str, str]:
    """Build the variable `agent` for a policy that uses `build_agents_only_match_conditions`.

    If only agents' requests pass that condition, the variable is simply true, so the API server
    need not compile their names again.
    """
    return {"agent": TRUE} if len(agent_shards) == 1 else build_is_agent_cel_variables(agent_shards)


def build_agent_policy_spec(
    agent_shards: Sequence[AgentShard], match_constraints: Json, validations: Sequence[Json]
) -> Json:
    """Build the spec of a policy about agents' requests.

    Its validations can read in `variables.agent` whether the requester is an agent.
    """
    return {
        "failurePolicy": "Fail",
        "matchConstraints": match_constraints,
        "matchConditions": build_agents_only_match_conditions(agent_shards),
        "variables": build_is_agent_variable_after_match(agent_shards),
        "validations": list(validations),
    }


def build_validating_policy(
    cluster_config: ClusterConfig,
    name: str,
    spec: Json,
    *,
    actions: Sequence[str] = ("Deny",),
) -> list[AdmissionObject]:
    """Build a ValidatingAdmissionPolicy and its binding, which has the same name.

    In `spec`, `variables` maps each name to its expression. A variable can use those before it.

    Our policies have no parameters. The API server handles an error about a parameter before it
    evaluates matchConditions: until it has read the parameter, it denies everybody's matching
    requests (k8s.io/apiserver pkg/admission/plugin/policy/validating/dispatcher.go).

    The selectors go into the binding. The API server parses the selectors of a policy for each
    request, even if no rule matches, which would slow everybody down. It reads the binding only if
    a rule matches (k8s.io/apiserver pkg/admission/plugin/policy/matching/matching.go).
    """
    kind = "ValidatingAdmissionPolicy"
    frame = spec["matchConstraints"]
    selectors = {key: value for key, value in frame.items() if key not in _RULES}
    ruled = {**spec, "matchConstraints": {**frame, "namespaceSelector": {}, "objectSelector": {}}}
    bound: Json = {"policyName": name, "validationActions": list(actions)}
    if selectors["namespaceSelector"] or selectors["objectSelector"]:
        bound["matchResources"] = selectors
    policy = _build_manifest(cluster_config, kind, name, spec=_list_variables(ruled))
    binding = _build_manifest(cluster_config, f"{kind}Binding", name, spec=bound)
    return [AdmissionObject(policy), AdmissionObject(binding)]


def build_mutating_policy(
    cluster_config: ClusterConfig, name: str, spec: Json
) -> list[AdmissionObject]:
    """A MutatingAdmissionPolicy and its binding."""
    kind = "MutatingAdmissionPolicy"
    return [
        AdmissionObject(_build_manifest(cluster_config, kind, name, spec=_list_variables(spec))),
        AdmissionObject(
            _build_manifest(cluster_config, f"{kind}Binding", name, spec={"policyName": name})
        ),
    ]


def _list_variables(spec: Json) -> Json:
    """Return a policy's spec with its `variables` as the list that the API server takes."""
    if "variables" not in spec:
        return spec
    variables = [{"name": name, "expression": text} for name, text in spec["variables"].items()]
    return {**spec, "variables": variables}


def switch_to_warn_and_audit(admission_objects: Sequence[AdmissionObject]) -> list[AdmissionObject]:
    """The same policies, but with a warning and an audit annotation instead of a denial."""
    warning = {"validationActions": ["Warn", "Audit"]}
    return [
        AdmissionObject(
            {**admission_object.body, "spec": {**admission_object.body["spec"], **warning}}
        )
        if admission_object.kind == "ValidatingAdmissionPolicyBinding"
        else admission_object
        for admission_object in admission_objects
    ]


def build_validating_webhook_configuration(
    cluster_config: ClusterConfig, webhooks: Sequence[Json]
) -> AdmissionObject:
    """The ValidatingWebhookConfiguration."""
    made = _build_manifest(
        cluster_config, "ValidatingWebhookConfiguration", CONFIGURATION, webhooks=list(webhooks)
    )
    made["metadata"]["labels"] |= _PROVIDER_OPT_OUT_LABELS
    return AdmissionObject(made)


def build_mutating_webhook_configuration(
    cluster_config: ClusterConfig, name: str, webhooks: Sequence[Json]
) -> AdmissionObject:
    """A MutatingWebhookConfiguration."""
    made = _build_manifest(
        cluster_config, "MutatingWebhookConfiguration", name, webhooks=list(webhooks)
    )
    made["metadata"]["labels"] |= _PROVIDER_OPT_OUT_LABELS
    return AdmissionObject(made)


def build_flow_control_object(
    cluster_config: ClusterConfig, kind: str, name: str, spec: Json
) -> AdmissionObject:
    """A PriorityLevelConfiguration or a FlowSchema."""
    return AdmissionObject(
        {**_build_manifest(cluster_config, kind, name, spec=spec), "apiVersion": FLOW_CONTROL}
    )


def build_client_config(cluster_config: ClusterConfig, path: str = VALIDATE_PATH) -> Json:
    """Build the `clientConfig` with which the API server reaches the webhook."""
    bundle = base64.b64encode(cluster_config.ca_bundle).decode("ascii")
    if cluster_config.webhook_url:
        return {"url": urljoin(cluster_config.webhook_url, path), "caBundle": bundle}
    service = {
        "namespace": cluster_config.namespace,
        "name": WEBHOOK_SERVICE,
        "path": path,
        "port": 443,
    }
    return {"service": service, "caBundle": bundle}


def build_match_constraints(*rules: ResourceRule, namespace: str = "") -> Json:
    """Build matchConstraints, limited to one `namespace` if it is given.

    Selecting by the label `kubernetes.io/metadata.name` is safe, since the API server itself
    maintains it.
    """
    selector = {"matchLabels": {"kubernetes.io/metadata.name": namespace}} if namespace else {}
    return {
        "matchPolicy": "Equivalent",
        "namespaceSelector": selector,
        "objectSelector": {},
        "resourceRules": _merge_custom_resource_rules(rules),
    }


def _merge_custom_resource_rules(rules: Sequence[ResourceRule]) -> list[Json]:
    """Merge the rules for custom resources that have the same operations, scope and names.

    Fewer rules are faster, since the API server compares everybody's requests with each rule.

    The merged rule also matches a few kinds that nobody listed: the API group of one listed kind
    with the resource name of another.
    """
    shared: dict[tuple[object, ...], Json] = {}
    for number, rule in enumerate(rules):
        body = rule.render()
        is_custom = "." in rule.group and not rule.group.endswith((".k8s.io", GROUP))
        first = shared.setdefault(
            (*rule.operations, rule.scope, *rule.names) if is_custom else (number,), body
        )
        if first is not body:
            for key in ("apiGroups", "resources"):
                first[key] = sorted({*first[key], *body[key]})
    return list(shared.values())


def build_namespace_selector(requirements: Iterable[SelectorRequirement]) -> Json:
    """Build a namespaceSelector from the requirements of an environment.

    A stored environment may have a key that no label can have, and that the API server would reject.
    Its requirement holds for all namespaces or for none. So does one on the label with their name.
    """
    expressions = []
    for requirement in requirements:
        expression: Json = {"key": requirement.key, "operator": requirement.operator}
        if not is_label_key(requirement.key):
            holds = requirement.operator in ("NotIn", "DoesNotExist")
            operator = "Exists" if holds else "DoesNotExist"
            expression = {"key": "kubernetes.io/metadata.name", "operator": operator}
        elif requirement.values:  # The API server drops an empty list, which looks like tampering.
            expression["values"] = list(requirement.values)
        expressions.append(expression)
    return {"matchExpressions": expressions} if expressions else {}


def build_namespace_name_selector(names: Collection[str], operator: str = "In") -> Json:
    """Build a namespaceSelector for these names.

    It selects every namespace if there are too many names, or if `*` is one of them.
    """
    if "*" in names or len(names) > _MAX_SELECTOR_NAMES:
        return {}
    return {
        "matchExpressions": [
            {"key": "kubernetes.io/metadata.name", "operator": operator, "values": sorted(names)}
        ]
    }


def _build_manifest(cluster_config: ClusterConfig, kind: str, name: str, **parts: Any) -> Json:
    metadata = {
        "name": name,
        "labels": {
            "app.kubernetes.io/name": "countersign",
            "app.kubernetes.io/managed-by": OWNER_CLUSTER_ROLE,
            "app.kubernetes.io/part-of": GROUP,
        },
        "ownerReferences": [build_owner_reference(cluster_config.owner_uid)],
    }
    return {"apiVersion": API, "kind": kind, "metadata": metadata, **parts}
