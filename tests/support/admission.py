"""The API server's admission, simulated for our own guards: which entries of a webhook
configuration a request reaches, what policies say.

After k8s.io/apiserver webhook/predicates/rules/rules.go, webhook/matchconditions and plugin/policy.
It differs from the real one: no defaulting, no Equivalent conversion, selectors by matchLabels and
`In` alone. tests/e2e/test_admission_policies.py runs the real one.
"""

import copy
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, Final

from countersign.api.names import ANNOTATION_CREATED_BY, DOOR
from countersign.decision.identify import SERVICE_ACCOUNT
from countersign.kube.document import JsonObject
from countersign.policies.objects import Guard
from countersign.rbac.assess import account_groups
from countersign.rbac.evaluate import Rbac, RbacRequest
from tests.support.agent_rules import Built
from tests.support.cel import CelError, evaluate, evaluate_all
from tests.support.permissions import allows

_ALL: Final = {"scope": "*", "apiGroups": ["*"], "operations": ["*"], "resources": ["*/*"]}


@dataclass(frozen=True)
class Ask:
    """One request. `resource` may hold a subresource after a slash; `home` are the labels of the
    namespace it lies in, besides its name.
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
    rights: frozenset[tuple[str, str, str]] = frozenset()
    rbac: Rbac | None = None
    options: Mapping[str, Any] = field(default_factory=dict)
    dry_run: bool = False
    read: JsonObject | None = field(default_factory=dict)
    """The pod or role that the webhook finds."""

    def scope(self) -> dict[str, Any]:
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
            "namespaceObject": self._namespace(),
            "authorizer": {},
            "check": self.check,
        }

    def check(self, question: Mapping[str, str], verb: str) -> dict[str, bool]:
        """What the API server's authorizer answers: by `rbac`, and by `rights`, which every account
        has everywhere.

        Those are (group, resource/subresource, verb); "?" as a verb: it cannot say.
        """
        group, resource = (
            question["group"],
            "/".join(question[part] for part in ("resource", "subresource") if part in question),
        )
        allowed = (group, resource, verb) in self.rights
        if self.rbac and not allowed:
            home, name = question["serviceAccount"].split("/")
            grants = self.rbac.grants([f"{SERVICE_ACCOUNT}{home}:{name}"], account_groups(home))
            allowed = allows(
                grants, RbacRequest(verb, group, resource, question.get("namespace", ""))
            )
        return {"allowed": allowed, "errored": (group, resource, "?") in self.rights}

    def labels(self) -> dict[str, str]:
        """Of the namespace. The API server keeps its name among them."""
        return {"kubernetes.io/metadata.name": self.namespace, **self.home}

    def _namespace(self) -> JsonObject | None:
        if not self.namespace:
            return None
        annotations = {ANNOTATION_CREATED_BY: self.creator} if self.creator else {}
        names = {"name": self.namespace, "labels": self.labels(), "annotations": annotations}
        return {"metadata": {**names, "creationTimestamp": self.born}}


def reached(configuration: Guard, ask: Ask) -> list[str]:
    """The entries (their first word) that would be called; "ERROR name" where a condition errs,
    which refuses.
    """
    found = []
    for entry in configuration.body["webhooks"]:
        name = str(entry["name"]).partition(".")[0]
        if not _is_sent(entry, ask):
            continue
        try:
            if all(_conditions(entry["matchConditions"], ask.scope())):
                found.append(name)
        except CelError as error:
            found.append(f"ERROR {name}: {error}")
    return found


def as_served(built: Iterable[Guard]) -> dict[str, Any]:
    """Our own webhook configuration as validation sees it: the API server leaves out lists that are
    empty.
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


def refusals(built: Sequence[Guard], ask: Ask) -> list[str]:
    """The messages of the validations that refuse, "ERROR policy" for those that err under Fail.

    Without any, the refusal by the table of rules.
    """
    found = _by_policies(built, ask)
    if found or not isinstance(built, Built):
        return found
    sent = at_the_door(built, ask)
    return [each for each in sent if each.startswith("ERROR")] or (
        [said] if sent and (said := built.answer(ask)) else []
    )


def at_the_door(built: Sequence[Guard], ask: Ask) -> list[str]:
    """The entries that send the request to the table of rules."""
    hooks = [hook for hook in built[-1].body["webhooks"] if f"{DOOR}/" in str(hook["clientConfig"])]
    return reached(Guard({"webhooks": hooks}), ask)


def _by_policies(built: Sequence[Guard], ask: Ask) -> list[str]:
    found = []
    for guard in built:
        if not _concerns(built, guard, "ValidatingAdmissionPolicy", ask):
            continue
        spec, scope = guard.body["spec"], ask.scope()
        variables = spec.get("variables", [])
        for validation in spec.get("validations", []):
            try:
                if not evaluate_all(variables, validation["expression"], **scope):
                    told = validation.get("messageExpression")
                    found.append(
                        str(
                            evaluate_all(variables, told, **scope)
                            if told
                            else validation["message"]
                        )
                    )
            except CelError as error:
                if spec["failurePolicy"] == "Fail":
                    found.append(f"ERROR {guard.name}: {error}")
    return found


def annotations(built: Sequence[Guard], ask: Ask) -> dict[str, str]:
    """What the policies put into the audit log."""
    found: dict[str, str] = {}
    for guard in built:
        if _concerns(built, guard, "ValidatingAdmissionPolicy", ask):
            for entry in guard.body["spec"].get("auditAnnotations", []):
                if value := evaluate_all(
                    guard.body["spec"].get("variables", []), entry["valueExpression"], **ask.scope()
                ):
                    found[entry["key"]] = value
    return found


def mutated(built: Sequence[Guard], ask: Ask) -> Ask:
    """The request as the mutating policies leave it, one after the other."""
    for guard in built:
        if _concerns(built, guard, "MutatingAdmissionPolicy", ask):
            for mutation in guard.body["spec"]["mutations"]:
                for patch in evaluate_all(
                    guard.body["spec"]["variables"],
                    mutation["jsonPatch"]["expression"],
                    **ask.scope(),
                ):
                    ask = replace(ask, object=_patched(ask.object, patch))
    return ask


def _patched(document: Any, patch: Mapping[str, Any]) -> dict[str, Any]:
    """RFC 6902, `add` and `remove` in objects."""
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


def paid_for(built: Sequence[Guard], ask: Ask) -> list[str]:
    """The guards for which the API server converts the objects of a request, whoever asks:
    policies, and entries of the webhook configuration.
    """
    policies = [
        guard.name
        for guard in built
        if "Policy" in guard.kind and "Binding" not in guard.kind and _matched(built, guard, ask)
    ]
    [hooks] = [
        guard.body["webhooks"] for guard in built if guard.kind == "ValidatingWebhookConfiguration"
    ]
    return [*policies, *(hook["name"] for hook in hooks if _is_sent(hook, ask))]


def _is_sent(entry: Mapping[str, Any], ask: Ask) -> bool:
    """Whether a request is one of a webhook's, as far as its rules and selectors go."""
    return (
        _in_rules(entry["rules"], ask)
        and _selects(entry["namespaceSelector"], ask)
        and _bears(entry["objectSelector"], ask)
    )


def _matched(built: Iterable[Guard], guard: Guard, ask: Ask) -> bool:
    """By rules and selectors, of the policy and of a binding."""
    bindings = [
        each.body["spec"]
        for each in built
        if each.kind == f"{guard.kind}Binding" and each.body["spec"]["policyName"] == guard.name
    ]
    assert bindings, f"{guard.name} is bound nowhere"
    return _in_frame(guard.body["spec"]["matchConstraints"], ask) and any(
        _in_frame(spec.get("matchResources", {}), ask) for spec in bindings
    )


def _in_frame(frame: Mapping[str, Any], ask: Ask) -> bool:
    """No rules are all."""
    if not _in_rules(frame.get("resourceRules", [_ALL]), ask) or _in_rules(
        frame.get("excludeResourceRules", []), ask
    ):
        return False
    return _selects(frame.get("namespaceSelector", {}), ask) and _bears(
        frame.get("objectSelector", {}), ask
    )


def _bears(selector: Mapping[str, Any], ask: Ask) -> bool:
    """Either object will do (webhook/predicates/object/matcher.go).

    What an agent writes bears its label by the time of validation.
    """
    trees = [tree for tree in (ask.object, ask.old) if tree]
    wanted = selector.get("matchExpressions", [])
    return not wanted or any(
        all(
            term["operator"] == "Exists"
            and term["key"] in tree.get("metadata", {}).get("labels", {})
            for term in wanted
        )
        for tree in trees
    )


def _concerns(built: Iterable[Guard], guard: Guard, kind: str, ask: Ask) -> bool:
    """Raises AssertionError for a policy whose conditions err: nothing of ours may."""
    try:
        return (
            guard.kind == kind
            and _matched(built, guard, ask)
            and all(_conditions(guard.body["spec"].get("matchConditions", []), ask.scope()))
        )
    except CelError as error:
        raise AssertionError(f"{guard.name}: {error}") from error


def _conditions(conditions: Iterable[Mapping[str, str]], scope: Mapping[str, Any]) -> list[bool]:
    """Any false one decides, even where another errs (matchconditions/matcher.go)."""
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


def _in_rules(rules: Iterable[Mapping[str, Any]], ask: Ask) -> bool:
    # A Namespace counts as an object of the cluster (rules.go).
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
        and any(_names(resource, ask.resource) for resource in rule["resources"])
        for rule in rules
    )


def _names(pattern: str, resource: str) -> bool:
    wanted, _, wanted_sub = pattern.partition("/")
    name, _, sub = resource.partition("/")
    if pattern == "*/*":
        return True
    return wanted in ("*", name) and wanted_sub in ("*", sub)


def _selects(selector: Mapping[str, Any], ask: Ask) -> bool:
    """Objects of the cluster are never left out, but Namespaces by their own labels
    (webhook/predicates/namespace/matcher.go).
    """
    labels = ask.labels()
    if ask.resource.partition("/")[0] == "namespaces":
        tree: Any = ask.object if ask.operation in ("CREATE", "UPDATE") else ask.old
        labels = tree["metadata"].get("labels", {}) if tree else {}
    elif not ask.namespace:
        return True
    wanted = selector.get("matchLabels", {})
    return all(labels.get(key) == value for key, value in wanted.items()) and all(
        (labels.get(requirement["key"]) in requirement["values"])
        is {"In": True, "NotIn": False}[requirement["operator"]]
        for requirement in selector.get("matchExpressions", [])
    )
