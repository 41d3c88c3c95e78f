"""Judges roles and bindings.

RBAC lets agents pass their rights on, and Countersign would not hold back whoever gets them.
"""

from collections.abc import Iterable
from typing import Final

from countersign.agent_rules.accounts import APPLY, home_of
from countersign.agent_rules.rule import Case, Finding, Known
from countersign.api.names import LABEL_AGENT, RBAC
from countersign.api.types import Target
from countersign.decision.identify import Agent
from countersign.decision.request import Request, UserInfo
from countersign.kube.cel import literal
from countersign.kube.document import items, text
from countersign.kube.terms import IS_NEW, NEW, OLD, Term, changed
from countersign.rbac.assess import account_groups
from countersign.rbac.bypasses import Right
from countersign.rbac.objects import parse_binding, parse_role
from countersign.rbac.privileged_accounts import LEADING, grave, role_of

_TOO_MUCH: Final = "roles that grant permissions which agents may not have, directly or indirectly. Do not remove permissions to get past this, because a workload may need them."
WRITES: Final = f"Agents may not write {_TOO_MUCH} If you are installing an operator, test the rest with --dry-run=server first, so that it is not left half installed. {APPLY}"
BINDS: Final = f"Agents may not bind {_TOO_MUCH} {APPLY}"
_LABELS, _OLD_LABELS = (tree.at("metadata.labels", {}) for tree in (NEW, OLD))


def _is_relabelled(key: Term) -> Term:
    """Whether another ClusterRole may now aggregate this one.

    None does by labels that each upgrade of a chart changes.
    """
    is_same = key.among(_OLD_LABELS) & _LABELS.item(key).equals(_OLD_LABELS.item(key))
    return ~key.starts("helm.sh/", "app.kubernetes.io/", LABEL_AGENT) & ~is_same


GRANTS_ANEW: Final = ~NEW.at("rules", None).equals(None) & (
    IS_NEW | changed("rules") | _LABELS.exists("key", _is_relabelled)
)
AGGREGATES: Final = (
    NEW.has("aggregationRule") & (IS_NEW | changed("aggregationRule"))
) | _LABELS.exists(
    "key", lambda key: key.starts(f"{RBAC}/aggregate-to-") & (IS_NEW | ~key.among(_OLD_LABELS))
)
GAINS_SUBJECT: Final = NEW.at("subjects", []).exists(
    "one", lambda one: IS_NEW | ~one.among(OLD.at("subjects", []))
)


def role(case: Case) -> Finding:
    _, rules = parse_role(case.request.object or {})
    impersonates = any(verb.startswith("impersonate") for rule in rules for verb in rule.verbs)
    rights = (*_grave(case), *(LEADING if _is_near(case) else ()))
    return WRITES if impersonates or role_of(rules, rights) else None


def binding(case: Case) -> Finding:
    request = case.request
    gives = role_of(parse_role(case.read or {})[1], (*_grave(case), *LEADING))
    if gives is None or not (gives.inside or _is_near(case)):
        return None
    newcomers = [
        each
        for each in items(request.object, "subjects")
        if each not in items(request.old_object, "subjects")
    ]
    bound = parse_binding({"metadata": {"namespace": request.namespace}, "subjects": newcomers})
    users = [
        UserInfo(
            name, groups=account_groups(home) if (home := home_of(UserInfo(name))) else frozenset()
        )
        for name in bound.users
    ]
    users += [UserInfo("", groups=frozenset({group})) for group in bound.groups]
    return (
        None
        if all(isinstance(case.snapshot.directory.identify(user), Agent) for user in users)
        else BINDS
    )


def bound_role(request: Request) -> Target:
    name = text(request.object, "roleRef", "name")
    if text(request.object, "roleRef", "kind") == "Role":
        return Target(RBAC, "v1", "roles", name, request.namespace)
    return Target(RBAC, "v1", "clusterroles", name)


def _grave(case: Case) -> tuple[Right, ...]:
    return grave(
        kind
        for environment in case.snapshot.environments.values()
        for kind in environment.resources
    )


def _is_near(case: Case) -> bool:
    """Whether the rights would reach a stronger account."""
    return not case.request.namespace or not case.strength.namespaces.isdisjoint(
        {case.request.namespace, "*"}
    )


def strong_role(known: Known) -> str:
    """CEL: whether the role may grant too much."""
    impersonates = 'rule.?verbs.orValue([]).exists(verb, verb.startsWith("impersonate"))'
    return f"object.rules.exists(rule, {impersonates} || {_gives(grave(known.listed))} || {_near(known)} && {_gives(LEADING)})"


def strong_binding(known: Known) -> str:
    """CEL: whether the binding's role may grant too much."""
    name, strength = "object.roleRef.name", known.strength
    wide = f"{known.one_of(strength.inside, name)} || {_near(known)} && {known.one_of(strength.everywhere - strength.inside, name)}"
    return f'(object.roleRef.kind == "ClusterRole" ? {wide} : {known.among(strength.roles, name)})'


def _near(known: Known) -> str:
    return known.one_of({"", *known.strength.namespaces})


def _gives(rights: Iterable[Right]) -> str:
    """CEL: whether `rule` grants any of the rights.

    The API server compiles one long text much faster than many short ones.
    """
    gathered: dict[tuple[str, tuple[str, ...]], set[str]] = {}
    for right in rights:
        # RBAC also accepts `*/SUBRESOURCE` (pkg/apis/rbac/v1/evaluation_helpers.go).
        parts = {f"*/{each.partition('/')[2]}" for each in right.resources if "/" in each}
        gathered.setdefault((right.group, right.verbs), set()).update(right.resources, parts)
    table = literal(
        ";".join(
            f"{group} {','.join(sorted(kinds))} {','.join(verbs)}"
            for (group, verbs), kinds in gathered.items()
        )
    )
    fields = (
        f'rule.?{field}.orValue([]).exists(one, one == "*" || one in right.split(" ")[{at}].split(","))'
        for at, field in enumerate(("apiGroups", "resources", "verbs"))
    )
    return f'{table}.split(";").exists(right, {" && ".join(fields)})'
