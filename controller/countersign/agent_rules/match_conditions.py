"""Compiles the table into entries of the webhook configuration, which select the requests that meet
a row.

Where the webhook cannot be asked, policies refuse the same requests instead:

- while webhook pods of a version without the table run;
- with so many agents' names that they do not fit into one condition;
- on Gardener, for what a sleeping cluster needs to wake up (docs/clusters.md).
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Final, NamedTuple

from countersign.agent_rules.rule import Known, Row
from countersign.agent_rules.table import DATA, MARKED, RULES, STATUSES
from countersign.api.names import DOOR, UNANSWERED
from countersign.api.protected_kinds import DELETIONS, SHARED
from countersign.api.types import (
    AgentIdentity,
    GroupResource,
    Mode,
    ProtectedEnvironment,
    ProtectFrom,
)
from countersign.kube.cel import literals
from countersign.kube.document import Json
from countersign.kube.terms import ALWAYS, NAMESPACE
from countersign.policies.agent_label import marked_kinds
from countersign.policies.matching import is_human
from countersign.policies.objects import (
    Guard,
    Rule,
    Site,
    agents_spec,
    client,
    condition,
    constraints,
    in_namespaces,
    marked,
    policy,
    refusal,
)
from countersign.policies.shards import Shard
from countersign.policies.webhooks.entry import build_webhook_entry, match_agents
from countersign.rbac.privileged_accounts import KUBE_SYSTEM, Named, Strength, agent_accounts

_ANYWHERE: Final = "agents-data"
_LABELLED: Final = "agents-escalation"
_NEAR: Final = "agents-credentials"
_PODS: Final = "agents-pods"
_ENTRIES: Final = dict.fromkeys(("pods/attach", "pods/exec"), _PODS) | dict.fromkeys(
    ("configmaps", "secrets", "serviceaccounts", "serviceaccounts/token", "pods/portforward"), _NEAR
)
_KIND: Final = (
    'request.resource.resource + (has(request.subResource) ? "/" + request.subResource : "")'
)
# The API server allows 100,000 characters in an expression. An entry has one for all its rows, a
# policy one for each.
_MOST_AGENTS: Final = 45_000
_ENTRY_ROOM: Final = 4_000
_POLICY_ROOM: Final = 18_000


class _Ask(NamedTuple):
    group: str
    resource: str
    operation: str


_Rows = Sequence[tuple[Row, frozenset[_Ask]]]


@dataclass(frozen=True, slots=True)
class Net:
    entries: Sequence[Json] = ()
    policies: Sequence[Guard] = ()


def net(
    site: Site,
    strength: Strength,
    identities: Sequence[AgentIdentity],
    shards: Sequence[Shard],
    environments: Sequence[ProtectedEnvironment],
) -> Net:
    people = list(_for_people(site, strength, shards, environments))
    if not shards:
        return Net(people)
    agents = {each for each in agent_accounts(identities) if each[0] not in site.agents_only} | {
        (each, "*") for each in site.agents_only
    }
    known = Known(
        strength,
        agents,
        [kind for each in environments for kind in each.resources],
        _ENTRY_ROOM,
        _trusted(environments),
    )
    clouds = {place for place, _ in known.cloud}
    placed = _placed(site, environments)
    entering = placed.pop(_PODS)
    # Only the webhook can read a pod, so it gets each `exec`. Older versions judge it at their own
    # path, and leave a part to a policy.
    entries = [
        build_webhook_entry(site, _PODS, _rules(entering), match_agents(shards))
        | ({} if site.older_webhooks else _door(site))
    ]
    if site.older_webhooks:
        placed[_NEAR] += [
            (replace(row, narrow=lambda known: known.one_of(known.strength.deep | clouds)), asks)
            for row, asks in entering
            if not row.cloud
        ]
    can_ask = (
        not site.older_webhooks and len(shards) == 1 and len(shards[0].matches) <= _MOST_AGENTS
    )
    enforced = any(each.mode is Mode.ENFORCE for each in environments)
    policies: list[Guard] = []
    for name, rows in placed.items():
        selectors = {
            "objectSelector": marked(site) if name == _LABELLED else {},
            "namespaceSelector": in_namespaces(
                {*strength.namespaces, *clouds, *(place for place, _ in agents)}
            )
            if name == _NEAR
            else {},
        }
        asked, refused = (
            ([], rows) if not can_ask else _for_gardener(rows) if site.sleeps else (rows, [])
        )
        if asked:
            entries.append(_entry(site, name, asked, selectors, shards[0], known))
        if refused := [(row, asks) for row, asks in refused if enforced or row.in_audit]:
            policies += _policy(
                site, name, refused, selectors, shards, replace(known, room=_POLICY_ROOM)
            )
    return Net([*entries, *people], policies)


def _trusted(environments: Iterable[ProtectedEnvironment]) -> set[Named]:
    return {
        (account.namespace, account.name)
        for each in environments
        for account in each.signed_accounts
    }


def _for_people(
    site: Site,
    strength: Strength,
    shards: Sequence[Shard],
    environments: Sequence[ProtectedEnvironment],
) -> Iterator[Json]:
    """Entries for the cloud accounts of environments that hold people back.

    Kubelets and controllers never match.
    """
    holding = [each for each in environments if each.protect_from is not ProtectFrom.AGENTS]
    strict = _trusted(each for each in holding if each.mode is Mode.ENFORCE)
    rows = [
        (
            row,
            frozenset(
                _Ask(rule.group, kind, verb)
                for rule in row.on
                for kind in rule.resources
                for verb in rule.operations
            ),
        )
        for row in RULES
        if row.cloud
    ]
    others = [condition("not-an-agent", f"!({shards[0].matches})")] if len(shards) == 1 else []
    for name, accounts in (
        ("people-cloud", strict),
        ("people-cloud-trial", _trusted(holding) - strict),
    ):
        if accounts:
            known, places = (
                Known(strength, (), (), _ENTRY_ROOM, accounts),
                {place for place, _ in accounts},
            )
            meets = " || ".join(_meets(row, asks, rows, known) for row, asks in rows)
            uses = condition(
                "a-person-uses-a-cloud-account",
                f"{is_human()} && {known.one_of(places)} && [{_KIND}].exists(kind, {meets})",
            )
            made = build_webhook_entry(
                site, name, _rules(rows), [uses, *others], fail_open=accounts is not strict
            )
            yield made | _door(site) | {"namespaceSelector": in_namespaces(places)}


def _placed(
    site: Site, environments: Sequence[ProtectedEnvironment]
) -> dict[str, list[tuple[Row, frozenset[_Ask]]]]:
    """The rows of each entry.

    Kinds that others write all day have entries with a selector, which costs them next to nothing.

    Few requests write the kinds that hold data. So their protection does not depend on a label.
    """
    kinds = marked_kinds(site, environments)
    listed = [
        kind
        for each in environments
        for kind in each.resources
        if "." not in kind.group or kind.group.endswith(".k8s.io")
    ]
    # Each kubelet writes the status of its Node all the time.
    held = [row.resource for row in DELETIONS if row.resource not in SHARED]
    statuses = [GroupResource(kind.group, f"{kind.resource}/status") for kind in (*held, *listed)]
    labelled = set(kinds) - set(DATA)

    def asks(rule: Rule, *, anywhere: bool) -> Iterator[tuple[str, _Ask]]:
        named = [GroupResource(rule.group, each) for each in rule.resources]
        for kind in kinds if rule is MARKED else statuses if rule is STATUSES else named:
            name = _LABELLED if kind in labelled and not anywhere else _ANYWHERE
            for operation in rule.operations:
                yield (
                    name if rule is MARKED or anywhere else _ENTRIES.get(kind.resource, name),
                    _Ask(kind.group, kind.resource, operation),
                )

    placed: dict[str, list[tuple[Row, frozenset[_Ask]]]] = {
        name: [] for name in (_ANYWHERE, _LABELLED, _NEAR, _PODS)
    }
    has_cloud = bool(_trusted(environments))
    for row in RULES:
        if (row.cloud and not has_cloud) or (row.unkept and not site.unkept_secrets):
            continue
        found = [each for rule in row.on for each in asks(rule, anywhere=row.unkept)]
        for name in {name for name, _ in found}:
            placed[name].append((row, frozenset(ask for place, ask in found if place == name)))
    return placed


def _for_gardener(rows: _Rows) -> tuple[_Rows, _Rows]:
    """The webhook gets what people may be able to sign for, outside of kube-system.

    Policies have the rest.
    """
    inside = NAMESPACE.equals(KUBE_SYSTEM)
    asked = [(row, asks) for row, asks in rows if row.account or row.unkept or row.lookup]
    return asked, [
        (replace(row, when=inside & row.when) if (row, asks) in asked else row, asks)
        for row, asks in rows
    ]


def _door(site: Site) -> Json:
    return {"clientConfig": client(site, DOOR + UNANSWERED)}


def _entry(
    site: Site, name: str, rows: _Rows, selectors: Mapping[str, Json], shard: Shard, known: Known
) -> Json:
    """It has one condition: the API server evaluates each condition for everybody, but stops within
    one.
    """
    meets = " || ".join(_meets(row, asks, rows, known) for row, asks in rows)
    conditions = [
        condition("an-agent-meets-a-rule", f"({shard.only}) && [{_KIND}].exists(kind, {meets})")
    ]
    made = (
        build_webhook_entry(site, name, (), conditions)
        | _door(site)
        | {**selectors, "rules": constraints(*_rules(rows))["resourceRules"]}
    )
    if site.sleeps:
        outside = in_namespaces({KUBE_SYSTEM}, "NotIn")["matchExpressions"]
        made["namespaceSelector"] = {
            "matchExpressions": [
                *selectors["namespaceSelector"].get("matchExpressions", ()),
                *outside,
            ]
        }
    return made


def _policy(
    site: Site,
    name: str,
    rows: _Rows,
    selectors: Mapping[str, Json],
    shards: Sequence[Shard],
    known: Known,
) -> list[Guard]:
    """It has a name that earlier versions use too.

    After a rollback, their operator has the right to change it.
    """
    checks = [
        refusal(
            f"!variables.agent || ![{_KIND}].exists(kind, {_meets(row, asks, rows, known)})",
            row.says,
        )
        for row, asks in rows
    ]
    return policy(
        site,
        f"countersign-{name}",
        agents_spec(shards, {**constraints(*_rules(rows)), **selectors}, checks),
    )


def _rules(rows: _Rows) -> list[Rule]:
    operations: dict[tuple[str, str], list[str]] = {}
    for ask in sorted({ask for _, asks in rows for ask in asks}):
        operations.setdefault((ask.group, ask.resource), []).append(ask.operation)
    resources: dict[tuple[str, tuple[str, ...]], list[str]] = {}
    for (group, resource), verbs in operations.items():
        resources.setdefault((group, tuple(verbs)), []).append(resource)
    return [Rule(group, names, verbs) for (group, verbs), names in resources.items()]


def _meets(row: Row, asks: frozenset[_Ask], beside: _Rows, known: Known) -> str:
    """CEL: whether a request that the entry's rules match meets the row."""
    others = {ask for _, each in beside for ask in each} - asks
    by_operations: dict[tuple[str, ...], set[_Ask]] = {}
    for ask in sorted(asks):
        by_operations.setdefault(
            tuple(sorted(each.operation for each in asks if each[:2] == ask[:2])), set()
        ).add(ask)
    kinds = " || ".join(_one_of(each, others) for each in by_operations.values())
    return " && ".join(
        [
            f"({kinds})",
            *([] if row.when is ALWAYS else [row.when.cel]),
            *([row.narrow(known)] if row.narrow else []),
        ]
    )


def _one_of(asks: set[_Ask], others: set[_Ask]) -> str:
    """CEL that tells these requests from the others.

    It compares only the fields in which they differ.
    """
    tests = []
    for place, field in ((2, "request.operation"), (1, "kind"), (0, "request.resource.group")):
        values = {ask[place] for ask in asks}
        alike = {ask for ask in others if ask[place] in values}
        if alike != others:
            tests.append(f"{field} in {literals(sorted(values))}")
        others = alike
    return " && ".join(tests) or ALWAYS.cel
