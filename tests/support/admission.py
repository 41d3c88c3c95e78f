"""Simulates the API server's admission for our own admission objects: which webhook entries a
request reaches, and what the policies decide.

It follows k8s.io/apiserver webhook/predicates/rules/rules.go, webhook/matchconditions and
plugin/policy. Unlike the real API server, it does no defaulting and no Equivalent conversion.
tests/e2e/test_admission_policies.py uses the real one.
"""

import copy
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, Final

from countersign.api.names import AGENT_RULES_PATH, ANNOTATION_CREATED_BY
from countersign.decision.identify import SERVICE_ACCOUNT_PREFIX
from countersign.kube.document import JsonObject
from countersign.policies.objects import AdmissionObject
from countersign.rbac.assess import build_service_account_groups
from countersign.rbac.evaluate import Rbac, RbacRequest
from tests.support.agent_rules import CompiledAdmissionObjects
from tests.support.cel import CelError, evaluate, evaluate_variables, evaluate_with_variables
from tests.support.permissions import is_allowed_by_rbac

_ALL: Final = {"scope": "*", "apiGroups": ["*"], "operations": ["*"], "resources": ["*/*"]}


@dataclass(frozen=True)
class SimulatedRequest:
    """One admission request. `resource` may include a subresource after a slash. `home` holds the
    labels of the request's namespace, other than its name label.
    """

    user: str
    operation: str
    resource: str
    object: JsonObject | None = None
    old: JsonObject | None = None
    group: str = ""
    namespace: str = ""
    name: str = ""
    groups: tuple[str, ...] = ()
    home: Mapping[str, str] = field(default_factory=dict)
    creator: str = ""
    born: str = "2026-01-01T00:00:00Z"
    permissions: frozenset[tuple[str, str, str]] = frozenset()
    rbac: Rbac | None = None
    options: Mapping[str, Any] = field(default_factory=dict)
    dry_run: bool = False
    read: JsonObject | None = field(default_factory=dict)
    """The pod or role that the webhook gets when it reads from the API server."""

    def build_cel_variables(self) -> dict[str, Any]:
        resource, _, sub = self.resource.partition("/")
        request = {
            "operation": self.operation,
            "resource": {"group": self.group, "version": "v1", "resource": resource},
            "userInfo": {
                "username": self.user,
                **({"groups": list(self.groups)} if self.groups else {}),
            },
            "dryRun": self.dry_run,
        }
        maybe = {
            "subResource": sub,
            "namespace": self.namespace,
            "name": self.name,
            "options": dict(self.options),
        }
        return {
            "request": request | {key: value for key, value in maybe.items() if value},
            "object": self.object,
            "oldObject": self.old,
            "namespaceObject": self._build_namespace_object(),
            "authorizer": {},
            "check": self.check_authorization,
        }

    def check_authorization(self, question: Mapping[str, str], verb: str) -> dict[str, bool]:
        """Answers like the API server's authorizer, from `rbac` and from `permissions`, which every
        ServiceAccount has in all namespaces.

        Each item of `permissions` is (group, resource/subresource, verb). The verb "?" makes the
        authorizer return an error.
        """
        group, resource = (
            question["group"],
            "/".join(question[part] for part in ("resource", "subresource") if part in question),
        )
        allowed = (group, resource, verb) in self.permissions
        if self.rbac and not allowed:
            home, name = question["serviceAccount"].split("/")
            grants = self.rbac.list_grants(
                [f"{SERVICE_ACCOUNT_PREFIX}{home}:{name}"], build_service_account_groups(home)
            )
            allowed = is_allowed_by_rbac(
                grants, RbacRequest(verb, group, resource, question.get("namespace", ""))
            )
        return {"allowed": allowed, "errored": (group, resource, "?") in self.permissions}

    def get_namespace_labels(self) -> dict[str, str]:
        """Returns the labels of the request's namespace, including the name label that the API
        server adds.
        """
        return {"kubernetes.io/metadata.name": self.namespace, **self.home}

    def _build_namespace_object(self) -> JsonObject | None:
        if not self.namespace:
            return None
        annotations = {ANNOTATION_CREATED_BY: self.creator} if self.creator else {}
        names = {
            "name": self.namespace,
            "labels": self.get_namespace_labels(),
            "annotations": annotations,
        }
        return {"metadata": {**names, "creationTimestamp": self.born}}


def list_called_webhooks(configuration: AdmissionObject, request: SimulatedRequest) -> list[str]:
    """Returns the first name segment of each webhook entry that would be called. "ERROR name"
    stands for an entry whose match condition fails to evaluate, which denies the request.
    """
    found = []
    for entry in configuration.body["webhooks"]:
        name = str(entry["name"]).partition(".")[0]
        if not _matches_webhook_entry(entry, request):
            continue
        try:
            if all(
                _evaluate_match_conditions(entry["matchConditions"], request.build_cel_variables())
            ):
                found.append(name)
        except CelError as error:
            found.append(f"ERROR {name}: {error}")
    return found


def get_served_webhook_configuration(built: Iterable[AdmissionObject]) -> dict[str, Any]:
    """Returns our webhook configuration as validating admission sees it: the API server omits empty
    lists.
    """
    [body] = [guard.body for guard in built if guard.kind == "ValidatingWebhookConfiguration"]
    hooks = [
        {key: value for key, value in hook.items() if value or key != "matchConditions"}
        for hook in body["webhooks"]
    ]
    return {
        "metadata": {"name": "countersign", "ownerReferences": body["metadata"]["ownerReferences"]},
        "webhooks": hooks,
    }


def collect_denials(built: Sequence[AdmissionObject], ask: SimulatedRequest) -> list[str]:
    """Returns the messages of the validations that deny the request, and "ERROR policy" for each
    one that fails to evaluate under failurePolicy Fail.

    If no policy denies it, returns the denial by the webhook's agent rules.
    """
    found = _collect_policy_denials(built, ask)
    if found or not isinstance(built, CompiledAdmissionObjects):
        return found
    sent = list_called_rule_webhooks(built, ask)
    return [each for each in sent if each.startswith("ERROR")] or (
        [said] if sent and (said := built.evaluate_agent_rules(ask)) else []
    )


def list_called_rule_webhooks(built: Sequence[AdmissionObject], ask: SimulatedRequest) -> list[str]:
    """Returns the webhook entries that send the request to the agent rules."""
    hooks = [
        hook
        for hook in built[-1].body["webhooks"]
        if f"{AGENT_RULES_PATH}/" in str(hook["clientConfig"])
    ]
    return list_called_webhooks(AdmissionObject({"webhooks": hooks}), ask)


def _collect_policy_denials(built: Sequence[AdmissionObject], ask: SimulatedRequest) -> list[str]:
    found = []
    for guard in built:
        if not _policy_applies(built, guard, "ValidatingAdmissionPolicy", ask):
            continue
        spec, scope = guard.body["spec"], ask.build_cel_variables()
        scope["variables"] = evaluate_variables(spec.get("variables", []), **scope)
        for validation in spec.get("validations", []):
            try:
                if not evaluate(validation["expression"], **scope):
                    told = validation.get("messageExpression")
                    found.append(str(evaluate(told, **scope) if told else validation["message"]))
            except CelError as error:
                if spec["failurePolicy"] == "Fail":
                    found.append(f"ERROR {guard.name}: {error}")
    return found


def collect_audit_annotations(
    built: Sequence[AdmissionObject], ask: SimulatedRequest
) -> dict[str, str]:
    """Returns the audit annotations that the policies add for the request."""
    found: dict[str, str] = {}
    for guard in built:
        if _policy_applies(built, guard, "ValidatingAdmissionPolicy", ask):
            for entry in guard.body["spec"].get("auditAnnotations", []):
                if value := evaluate_with_variables(
                    guard.body["spec"].get("variables", []),
                    entry["valueExpression"],
                    **ask.build_cel_variables(),
                ):
                    found[entry["key"]] = value
    return found


def apply_mutating_policies(
    built: Sequence[AdmissionObject], ask: SimulatedRequest
) -> SimulatedRequest:
    """Returns the request after each mutating policy has been applied in turn."""
    for guard in built:
        if _policy_applies(built, guard, "MutatingAdmissionPolicy", ask):
            for mutation in guard.body["spec"]["mutations"]:
                for patch in evaluate_with_variables(
                    guard.body["spec"]["variables"],
                    mutation["jsonPatch"]["expression"],
                    **ask.build_cel_variables(),
                ):
                    ask = replace(ask, object=_apply_json_patch(ask.object, patch))
    return ask


def _apply_json_patch(document: Any, patch: Mapping[str, Any]) -> dict[str, Any]:
    """Applies an RFC 6902 operation. Only `add` and `remove` on objects are supported."""
    made: dict[str, Any] = copy.deepcopy(document)
    *path, last = [
        part.replace("~1", "/").replace("~0", "~") for part in patch["path"].split("/")[1:]
    ]
    within = made
    for part in path:
        within = within[part]
    if patch["op"] == "remove":
        del within[last]
    else:
        assert patch["op"] == "add"
        within[last] = patch["value"]
    return made


def list_matching_admission_objects(
    built: Sequence[AdmissionObject], ask: SimulatedRequest
) -> list[str]:
    """Returns the policies and webhook entries for which the API server converts the request's
    objects, regardless of the requester.
    """
    policies = [
        guard.name
        for guard in built
        if "Policy" in guard.kind
        and "Binding" not in guard.kind
        and _matches_policy_and_binding(built, guard, ask)
    ]
    [hooks] = [
        guard.body["webhooks"] for guard in built if guard.kind == "ValidatingWebhookConfiguration"
    ]
    return [*policies, *(hook["name"] for hook in hooks if _matches_webhook_entry(hook, ask))]


def _matches_webhook_entry(entry: Mapping[str, Any], ask: SimulatedRequest) -> bool:
    """Whether the request matches a webhook entry's rules and selectors. Match conditions are
    ignored.
    """
    return (
        _matches_rules(entry["rules"], ask)
        and _matches_namespace_selector(entry["namespaceSelector"], ask)
        and _matches_object_selector(entry["objectSelector"], ask)
    )


def _matches_policy_and_binding(
    built: Iterable[AdmissionObject], guard: AdmissionObject, ask: SimulatedRequest
) -> bool:
    """Whether the request matches the rules and selectors of the policy and of one of its bindings."""
    if not _matches_resources(guard.body["spec"]["matchConstraints"], ask):
        return False
    bindings = [
        each.body["spec"]
        for each in built
        if each.kind == f"{guard.kind}Binding" and each.body["spec"]["policyName"] == guard.name
    ]
    assert bindings, f"{guard.name} is bound nowhere"
    return any(_matches_resources(spec.get("matchResources", {}), ask) for spec in bindings)


def _matches_resources(match_resources: Mapping[str, Any], ask: SimulatedRequest) -> bool:
    """If there are no resource rules, every resource matches."""
    if not _matches_rules(match_resources.get("resourceRules", [_ALL]), ask) or _matches_rules(
        match_resources.get("excludeResourceRules", []), ask
    ):
        return False
    return _matches_namespace_selector(
        match_resources.get("namespaceSelector", {}), ask
    ) and _matches_object_selector(match_resources.get("objectSelector", {}), ask)


def _matches_object_selector(selector: Mapping[str, Any], ask: SimulatedRequest) -> bool:
    """The selector may match either the new or the old object
    (webhook/predicates/object/matcher.go).
    """
    trees = [tree for tree in (ask.object, ask.old) if tree]
    wanted = selector.get("matchExpressions", [])
    labelled = [tree.get("metadata", {}).get("labels", {}) for tree in trees]
    return not wanted or any(
        all(_meets_requirement(labels, term) for term in wanted) for labels in labelled
    )


def _policy_applies(
    built: Iterable[AdmissionObject], guard: AdmissionObject, kind: str, ask: SimulatedRequest
) -> bool:
    """Raises AssertionError if a policy's match conditions fail to evaluate, which must never
    happen with our policies.
    """
    try:
        return (
            guard.kind == kind
            and _matches_policy_and_binding(built, guard, ask)
            and all(
                _evaluate_match_conditions(
                    guard.body["spec"].get("matchConditions", []), ask.build_cel_variables()
                )
            )
        )
    except CelError as error:
        raise AssertionError(f"{guard.name}: {error}") from error


def _evaluate_match_conditions(
    conditions: Iterable[Mapping[str, str]], scope: Mapping[str, Any]
) -> list[bool]:
    """A false condition decides the result, even if another one fails to evaluate
    (matchconditions/matcher.go).
    """
    results: list[bool] = []
    errors: list[CelError] = []
    for condition in conditions:
        try:
            results.append(evaluate(condition["expression"], **scope))
        except CelError as error:
            errors.append(error)
    if errors and all(results):
        raise errors[0]
    return results


def _matches_rules(rules: Iterable[Mapping[str, Any]], ask: SimulatedRequest) -> bool:
    # A Namespace counts as cluster-scoped (rules.go).
    scope = (
        "Namespaced"
        if ask.namespace and ask.resource.partition("/")[0] != "namespaces"
        else "Cluster"
    )
    return any(
        rule["scope"] in ("*", scope)
        and ask.name in rule.get("resourceNames", [ask.name])
        and any(group in ("*", ask.group) for group in rule["apiGroups"])
        and any(operation in ("*", ask.operation) for operation in rule["operations"])
        and any(_matches_resource_pattern(resource, ask.resource) for resource in rule["resources"])
        for rule in rules
    )


def _matches_resource_pattern(pattern: str, resource: str) -> bool:
    wanted, _, wanted_sub = pattern.partition("/")
    name, _, sub = resource.partition("/")
    if pattern == "*/*":
        return True
    return wanted in ("*", name) and wanted_sub in ("*", sub)


def _matches_namespace_selector(selector: Mapping[str, Any], ask: SimulatedRequest) -> bool:
    """Cluster-scoped objects always match, except Namespaces, which are matched by their own labels
    (webhook/predicates/namespace/matcher.go).
    """
    labels = ask.get_namespace_labels()
    if ask.resource.partition("/")[0] == "namespaces":
        tree: Any = ask.object if ask.operation in ("CREATE", "UPDATE") else ask.old
        labels = tree["metadata"].get("labels", {}) if tree else {}
    elif not ask.namespace:
        return True
    wanted = selector.get("matchLabels", {})
    return all(labels.get(key) == value for key, value in wanted.items()) and all(
        _meets_requirement(labels, requirement)
        for requirement in selector.get("matchExpressions", [])
    )


def _meets_requirement(labels: Mapping[str, str], requirement: Mapping[str, Any]) -> bool:
    value = labels.get(requirement["key"])
    is_there = value in requirement["values"] if "values" in requirement else value is not None
    return is_there is (requirement["operator"] in ("In", "Exists"))
