"""Common parts of all guards: names, owner, and constructors for objects of
admissionregistration.k8s.io/v1.
"""

import base64
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any, Final
from urllib.parse import urljoin

from countersign.api.data_owners import Observed
from countersign.api.names import GROUP, LABEL_AGENT, UNANSWERED
from countersign.api.protected_kinds import SETTINGS
from countersign.api.types import GroupResource, Profile
from countersign.kube.cel import TRUE, literal, mapped, some
from countersign.kube.document import Json, JsonObject
from countersign.kube.owner import OWNER, owner_reference
from countersign.policies.shards import Shard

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
AN_AGENT: Final = "an-agent"
"""The matchCondition that only agents' requests meet."""
MATTERS: Final = "a-change-that-matters"
HELD_NAMESPACE: Final = "a-namespace-held-back"

_LEFT_ALONE: Final = {
    "admissions.enforcer/disabled": "true",
    "remediation.webhook.shoot.gardener.cloud/exclude": "true",
}
"""Labels that keep cloud providers from changing our webhook configuration.

Without the first label, AKS adds selectors to the configuration again and again
(https://learn.microsoft.com/azure/aks/faq). The webhook would then miss namespaces that an agent
labels like AKS' own. Without the second label, Gardener tries to let requests pass while the
webhook is down (https://gardener.cloud/docs/gardener/shoot/shoot_status).
"""

OWN_KINDS: Final = sorted(kind.resource for kind in SETTINGS)

RECORDS: Final = ("changerequests", "approvals")

# Each of the three can change a namespace's metadata.
NAMESPACES: Final = ("namespaces", "namespaces/status", "namespaces/finalize")

REVIEWS: Final = f"/validate{UNANSWERED}"

# The API server validates each name of a selector whenever it parses it.
_MOST_SELECTED: Final = 200
_RULES: Final = ("resourceRules", "excludeResourceRules")

GARBAGE_COLLECTORS: Final = (
    "system:serviceaccount:kube-system:generic-garbage-collector",
    "system:kube-controller-manager",
)


@dataclass(frozen=True, slots=True)
class Site:
    """What the guards need to know about this cluster and this installation."""

    owner_uid: str
    """The UID of the ClusterRole OWNER."""
    namespace: str
    webhook_url: str
    """Empty if the API server calls the Service."""
    ca_bundle: bytes
    """PEM."""
    mutating: bool
    """Whether the API server has stored our MutatingAdmissionPolicy (Kubernetes 1.36).

    Only then does every write of an agent carry its label. Otherwise a webhook that fails open sets
    the labels (policies/label_webhook.py), and nothing may select by them.
    """
    owners: tuple[str, ...] = ()
    """The kinds that may own namespaces, as `group/version/Kind`."""
    founders: tuple[str, ...] = ()
    """The kinds that may only own new namespaces, such as Capsule's Tenant."""
    profile: Profile = Profile.STANDARD
    now: datetime | None = None
    """The current time, rounded down. None if the guards must not depend on time."""
    jail: bool = False
    """Whether policies/hardened/policy_jail.py holds agents' writes to admission policies."""
    observed: Observed = field(default_factory=Observed)
    """Kinds and objects that own data."""
    agents_only: tuple[str, ...] = ()
    """Namespaces whose accounts are all agents (policies/shards.py)."""
    older_webhooks: bool = False
    """Whether a webhook pod may answer that does not have the table of rules."""
    sleeps: bool = False
    """Whether Gardener runs the cluster, and may let it hibernate."""
    split_webhooks: bool = False
    """Whether our own namespace has webhook entries of its own (policies/webhook_split.py)."""
    unkept_secrets: bool = False
    """Whether the history leaves the contents of Secrets out."""

    @property
    def operator(self) -> str:
        return f"system:serviceaccount:{self.namespace}:countersign-operator"

    @property
    def webhook(self) -> str:
        return f"system:serviceaccount:{self.namespace}:countersign-webhook"


def quarter(now: datetime) -> datetime:
    """The time, rounded down to 15 minutes, so that policies with a time change rarely."""
    return now.replace(minute=now.minute - now.minute % 15, second=0, microsecond=0)


@dataclass(frozen=True, slots=True)
class Guard:
    """One object that the operator maintains exactly like this."""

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
        return f"{root_of(self.kind)}/{self.name}"


def root_of(kind: str) -> str:
    """The API path of the collection that holds the guards of a kind."""
    return f"/apis/{FLOW_CONTROL if kind in ('PriorityLevelConfiguration', 'FlowSchema') else API}/{COLLECTIONS[kind]}"


@dataclass(frozen=True, slots=True)
class Rule:
    """One rule of a policy or webhook."""

    group: str
    resources: Sequence[str]
    operations: Sequence[str]
    scope: str = "*"
    """Cluster, Namespaced or *."""
    names: Sequence[str] = ()
    """The rule matches only these objects. Empty: all."""

    def body(self) -> Json:
        return {
            "apiGroups": [self.group],
            "apiVersions": ["*"],
            "operations": list(self.operations),
            "resources": list(self.resources),
            "scope": self.scope,
            **({"resourceNames": list(self.names)} if self.names else {}),
        }


def rules_for(
    kinds: Sequence[GroupResource], operations: Sequence[str], scope: str = "*"
) -> list[Rule]:
    """One rule for each API group, in a stable order and without repeats."""
    groups = sorted({kind.group for kind in kinds})
    return [
        Rule(
            group,
            sorted({kind.resource for kind in kinds if kind.group == group}),
            operations,
            scope,
        )
        for group in groups
    ]


def condition(name: str, expression: str) -> Json:
    return {"name": name, "expression": expression}


def variable(name: str, expression: str) -> Json:
    return {"name": name, "expression": expression}


def refusal(expression: str, message: str) -> Json:
    """A validation: the API server refuses the request with `message` if `expression` is false."""
    return {"expression": expression, "message": message, "reason": "Forbidden"}


def agent_variables(shards: Sequence[Shard]) -> list[Json]:
    """Variables `agent0` … and `agent`: whether the requester is an agent.

    Each shard has its own expression, since their length is limited.
    """
    parts = [variable(f"agent{index}", shard.matches) for index, shard in enumerate(shards)]
    return [*parts, variable("agent", some(*(f"variables.{part['name']}" for part in parts)))]


def only_agents(shards: Sequence[Shard]) -> list[Json]:
    """A matchCondition that only agents' requests meet.

    Empty if the agents need several expressions, since match conditions cannot use variables.
    """
    return [condition(AN_AGENT, shards[0].only)] if len(shards) == 1 else []


def matched_agents(shards: Sequence[Shard]) -> list[Json]:
    """The variables for a policy that has `only_agents`.

    Only agents' requests come as far, so the API server need not compile their names again.
    """
    return [variable("agent", TRUE)] if len(shards) == 1 else agent_variables(shards)


def agents_spec(
    shards: Sequence[Shard],
    frame: Json,
    validations: Sequence[Json],
    *,
    conditions: Sequence[Json] = (),
    variables: Sequence[Json] = (),
) -> Json:
    """The spec of a policy about agents' requests.

    `frame`: its matchConstraints. Validations read in `variables.agent` whether the requester is an
    agent.
    """
    return {
        "failurePolicy": "Fail",
        "matchConstraints": frame,
        "matchConditions": [*conditions, *only_agents(shards)],
        "variables": [*matched_agents(shards), *variables],
        "validations": list(validations),
    }


def policy(
    site: Site,
    name: str,
    spec: Json,
    *,
    actions: Sequence[str] = ("Deny",),
    frames: Sequence[Json] = (),
) -> list[Guard]:
    """A ValidatingAdmissionPolicy and its bindings.

    Our policies have no parameters. The API server handles an error about a parameter before it
    evaluates matchConditions: until it has read the parameter, it refuses everybody's matching
    requests (k8s.io/apiserver pkg/admission/plugin/policy/validating/dispatcher.go).

    The selectors stand in the binding. The API server parses the selectors of a policy for each
    request, even if no rule matches, which would slow everybody down. It reads the binding only if
    a rule matches (k8s.io/apiserver pkg/admission/plugin/policy/matching/matching.go).
    `frames`: the matchConstraints of one binding each, if kinds need different selectors. The
    bindings are called NAME, NAME-1, …
    """
    kind = "ValidatingAdmissionPolicy"
    frame = spec["matchConstraints"]
    selectors = {key: value for key, value in frame.items() if key not in _RULES}
    ruled = {**spec, "matchConstraints": {**frame, "namespaceSelector": {}, "objectSelector": {}}}
    made = [Guard(_frame(site, kind, name, spec=ruled))]
    for index, where in enumerate(frames or [selectors]):
        narrowed = (
            {"matchResources": where}
            if frames or where["namespaceSelector"] or where["objectSelector"]
            else {}
        )
        bound = {"policyName": name, "validationActions": list(actions), **narrowed}
        made.append(
            Guard(_frame(site, f"{kind}Binding", f"{name}-{index}" if index else name, spec=bound))
        )
    return made


def mutation(site: Site, name: str, spec: Json) -> list[Guard]:
    """A MutatingAdmissionPolicy and its binding."""
    kind = "MutatingAdmissionPolicy"
    return [
        Guard(_frame(site, kind, name, spec=spec)),
        Guard(_frame(site, f"{kind}Binding", name, spec={"policyName": name})),
    ]


def in_trial(made: Sequence[Guard]) -> list[Guard]:
    """The same policies, but with a warning and an audit annotation instead of a refusal."""
    warning = {"validationActions": ["Warn", "Audit"]}
    return [
        Guard({**guard.body, "spec": {**guard.body["spec"], **warning}})
        if guard.kind == "ValidatingAdmissionPolicyBinding"
        else guard
        for guard in made
    ]


def configuration(site: Site, webhooks: Sequence[Json]) -> Guard:
    """The ValidatingWebhookConfiguration."""
    made = _frame(site, "ValidatingWebhookConfiguration", CONFIGURATION, webhooks=list(webhooks))
    made["metadata"]["labels"] |= _LEFT_ALONE
    return Guard(made)


def mutating_configuration(site: Site, name: str, webhooks: Sequence[Json]) -> Guard:
    """A MutatingWebhookConfiguration."""
    made = _frame(site, "MutatingWebhookConfiguration", name, webhooks=list(webhooks))
    made["metadata"]["labels"] |= _LEFT_ALONE
    return Guard(made)


def flow_control(site: Site, kind: str, name: str, spec: Json) -> Guard:
    """A PriorityLevelConfiguration or a FlowSchema."""
    return Guard({**_frame(site, kind, name, spec=spec), "apiVersion": FLOW_CONTROL})


def client(site: Site, path: str = REVIEWS) -> Json:
    """How the API server reaches the webhook."""
    bundle = base64.b64encode(site.ca_bundle).decode("ascii")
    if site.webhook_url:
        return {"url": urljoin(site.webhook_url, path), "caBundle": bundle}
    service = {"namespace": site.namespace, "name": WEBHOOK_SERVICE, "path": path, "port": 443}
    return {"service": service, "caBundle": bundle}


def constraints(*rules: Rule, namespace: str = "") -> Json:
    """matchConstraints, for one `namespace` if it is given.

    The API server itself keeps the label with the name of a namespace correct.
    """
    selector = {"matchLabels": {"kubernetes.io/metadata.name": namespace}} if namespace else {}
    return {
        "matchPolicy": "Equivalent",
        "namespaceSelector": selector,
        "objectSelector": {},
        "resourceRules": _shared(rules),
    }


def _shared(rules: Sequence[Rule]) -> list[Json]:
    """The rules, with one shared rule for all custom kinds, since the API server compares
    everybody's requests with each rule.

    The shared rule also matches a few kinds that nobody listed: the API group of one listed kind
    with the name of another.
    """
    shared: dict[tuple[object, ...], Json] = {}
    for number, rule in enumerate(rules):
        body = rule.body()
        is_custom = "." in rule.group and not rule.group.endswith((".k8s.io", GROUP))
        first = shared.setdefault(
            (*rule.operations, rule.scope, *rule.names) if is_custom else (number,), body
        )
        if first is not body:
            for key in ("apiGroups", "resources"):
                first[key] = sorted({*first[key], *body[key]})
    return list(shared.values())


def marked(site: Site, label: str = LABEL_AGENT) -> Json:
    """The objectSelector for objects that agents have written, or that have another label of ours.

    For each guard that matches a request, the API server converts the whole object before it
    evaluates who asks. A selector costs nothing.
    """
    return {"matchExpressions": [{"key": label, "operator": "Exists"}]} if site.mutating else {}


def in_namespaces(names: Collection[str], operator: str = "In") -> Json:
    """A namespaceSelector.

    It selects every namespace if there are too many, or if `*` is one of them.
    """
    if "*" in names or len(names) > _MOST_SELECTED:
        return {}
    return {
        "matchExpressions": [
            {"key": "kubernetes.io/metadata.name", "operator": operator, "values": sorted(names)}
        ]
    }


def resource_in(resources: Sequence[str]) -> str:
    return (
        f"request.resource.resource in [{', '.join(literal(resource) for resource in resources)}]"
    )


def operation(*names: str) -> str:
    return f"request.operation in [{', '.join(literal(name) for name in names)}]"


def has_subresource(name: str = "") -> str:
    """CEL: whether the request is for this subresource.

    Without a name: whether it is for the object itself.
    """
    return f'request.?subResource.orValue("") == {literal(name)}'


def text_map(values: Mapping[str, str]) -> str:
    return mapped({key: literal(value) for key, value in values.items()})


def _frame(site: Site, kind: str, name: str, **parts: Any) -> Json:
    metadata = {
        "name": name,
        "labels": {
            "app.kubernetes.io/name": "countersign",
            "app.kubernetes.io/managed-by": OWNER,
            "app.kubernetes.io/part-of": GROUP,
        },
        "ownerReferences": [owner_reference(site.owner_uid)],
    }
    return {"apiVersion": API, "kind": kind, "metadata": metadata, **parts}
