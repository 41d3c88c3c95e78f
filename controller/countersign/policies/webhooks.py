"""The webhook configuration: which requests the API server sends to the webhook (invariants 8 and
9).

Every entry fails closed, except those for environments in Audit mode. Rules name the kinds.
matchConditions, compiled from identities and environments, name the requesters. Nobody else's
requests leave the API server.
"""

from collections.abc import Sequence
from typing import Final

from countersign.api import protection_levels
from countersign.api.names import GROUP, HEARTBEAT, LABEL_PROTECTED
from countersign.api.protected_kinds import (
    AUTOSCALERS,
    BUILT_IN,
    KINDS,
    RUNNING,
    SCALED,
    SERVICES,
    SETTINGS,
    SHARED,
    STATEFUL_SETS,
)
from countersign.api.types import (
    GroupResource,
    Mode,
    Profile,
    Protect,
    ProtectedEnvironment,
    ProtectFrom,
)
from countersign.kube.cel import FALSE, TRUE, every, literal, literals, negated, some
from countersign.kube.document import Json
from countersign.kube.terms import NEW
from countersign.policies import data_deletion
from countersign.policies.matching import covers, is_builtin, is_human, is_machine
from countersign.policies.objects import (
    AN_AGENT,
    HELD_NAMESPACE,
    MATTERS,
    NAMESPACES,
    OWN_KINDS,
    Guard,
    Rule,
    Site,
    client,
    condition,
    configuration,
    has_subresource,
    in_namespaces,
    marked,
    only_agents,
    operation,
    resource_in,
    rules_for,
)
from countersign.policies.shards import Shard
from countersign.policies.suspension_access import RESUMES
from countersign.policies.webhook_split import split

_NAMESPACE: Final = GroupResource("", "namespaces")
_NAME_LABEL: Final = "kubernetes.io/metadata.name"
_INSIDE: Final = [kind for kind in BUILT_IN if KINDS[kind].namespaced]
_OF_THE_CLUSTER: Final = [kind for kind in BUILT_IN if not KINDS[kind].namespaced]
# Characters of one expression made from environments. The API server refuses 100,000 and takes
# seconds to compile some 30,000; past this the condition is wider, never narrower: the webhook
# itself judges each by itself.
_ROOM: Final = 16_000
_BEYOND_AGENTS: Final = (ProtectFrom.PEOPLE, ProtectFrom.EVERYONE)


def webhook_configuration(
    site: Site,
    shards: Sequence[Shard],
    environments: Sequence[ProtectedEnvironment],
    rules: Sequence[Json],
) -> Guard:
    """The object named `countersign`. `rules`: the entries for the table of rules."""
    entries = [_agents(site, index, shard, environments) for index, shard in enumerate(shards)]
    entries += [*_written(site, shards, environments), *rules] if shards else rules
    entries += _people(site, shards, environments)
    entries += [*_own(site, environments), _approvals(site), _heartbeat(site)]
    return configuration(
        site, list(split(entries, site.namespace)) if site.split_webhooks else entries
    )


def entry(
    site: Site,
    name: str,
    rules: Sequence[Rule],
    conditions: Sequence[Json],
    *,
    protected: Sequence[str] = (),
    trial: bool = False,
) -> Json:
    """`trial`: nothing of what it is asked about is held back by anybody, so without an answer it
    passes, and soon.
    """
    selector = (
        {
            "matchExpressions": [
                {"key": LABEL_PROTECTED, "operator": "In", "values": list(protected)}
            ]
        }
        if protected
        else {}
    )
    return {
        "name": f"{name}.{GROUP}",
        "clientConfig": client(site),
        "rules": [rule.body() for rule in rules],
        "failurePolicy": "Ignore" if trial else "Fail",
        "matchPolicy": "Equivalent",
        "namespaceSelector": selector,
        "objectSelector": {},
        "sideEffects": "NoneOnDryRun",
        "timeoutSeconds": 3 if trial else 10,
        "admissionReviewVersions": ["v1"],
        "matchConditions": list(conditions),
    }


def _listed(environments: Sequence[ProtectedEnvironment]) -> list[GroupResource]:
    return [kind for environment in environments for kind in environment.resources]


def _not_builtin() -> Json:
    return condition("not-a-built-in-controller", negated(is_builtin()))


def by_agents(shards: Sequence[Shard]) -> list[Json]:
    """If the agents' names need several expressions, the webhook itself tells them from others."""
    return only_agents(shards) or [_not_builtin()]


def _singly(site: Site, whole: Sequence[GroupResource]) -> tuple[list[GroupResource], str]:
    """Everyday kinds of which only some objects own data, and CEL: whether a deletion is of one of
    those, or of another kind.

    With `--cascade=orphan` what they own stays. Other kinds' controllers may delete it all the
    same.
    """
    kinds = sorted(
        {STATEFUL_SETS, *(kind for kind, _ in site.observed.objects)} - set(whole), key=str
    )
    of_them = some(
        *(
            every(f"request.resource.group == {literal(kind.group)}", resource_in([kind.resource]))
            for kind in kinds
        )
    )
    owns = some(
        'oldObject.?spec.persistentVolumeClaimRetentionPolicy.whenDeleted.orValue("") == "Delete"',
        f'oldObject.metadata.?uid.orValue("") in {literals(sorted(uid for _, uid in site.observed.objects))}',
    )
    return kinds, some(
        negated(of_them),
        every(negated('request.?options.propagationPolicy.orValue("") == "Orphan"'), owns),
    )


# ── agents: by name, whatever the environments' labels say ────────────────────────────────────────


def _agents(
    site: Site, index: int, shard: Shard, environments: Sequence[ProtectedEnvironment]
) -> Json:
    running = RUNNING | SHARED if _holds_running(site, environments) else ()
    whole = [*BUILT_IN, *running, *site.observed.kinds, *_listed(environments), *SETTINGS]
    singly, owns_data = _singly(site, whole)
    leaving = [Rule("", NAMESPACES, ["UPDATE"])] if _by_labels(environments) else []
    rules = [
        *rules_for([*whole, *singly], ["DELETE"]),
        *leaving,
        Rule("apps", ["statefulsets/scale"], ["UPDATE"]),
    ]
    matters = some(every(operation("DELETE"), owns_data), _fewer_replicas(), _leaves(environments))
    conditions = [condition(AN_AGENT, shard.only), condition(MATTERS, matters)]
    return entry(site, f"agents-{index}", rules, conditions)


_SCALING: Final = Rule(
    "apps", [f"{kind.resource}/scale" for kind in SCALED], ["UPDATE"], "Namespaced"
)


def _holds_running(site: Site, environments: Sequence[ProtectedEnvironment]) -> bool:
    """Whether agents are held back from deleting what runs."""
    return site.profile is Profile.HARDENED or _protects_running(environments)


def _protects_running(environments: Sequence[ProtectedEnvironment]) -> bool:
    return any(environment.protect is Protect.EVERYTHING for environment in environments)


def _fewer_replicas() -> str:
    """Of a StatefulSet, which the subresource `scale` does not show. Zero is left out of it."""
    return every(
        has_subresource("scale"),
        "object.?spec.replicas.orValue(0) < oldObject.?spec.replicas.orValue(0)",
    )


def _stops() -> str:
    """CEL: the update takes the last replica away.

    An object without the field has one, the subresource `scale` none.
    """
    absent = f"({has_subresource('scale')} ? 0 : 1)"
    now, before = (f"{tree}.?spec.replicas.orValue({absent})" for tree in ("object", "oldObject"))
    return every(
        operation("UPDATE"), 'request.resource.group == "apps"', f"{now} == 0", f"{before} > 0"
    )


def _ends() -> str:
    """CEL: the update stops the object, or gives up the address of its load balancer, which the
    cloud then gives to somebody else.
    """
    service = every(
        'request.resource.group == ""', resource_in([SERVICES.resource]), has_subresource()
    )
    addressed = every(
        _is_balanced("oldObject"), "oldObject.?status.loadBalancer.ingress.orValue([]).size() > 0"
    )
    return some(
        _stops(), every(operation("UPDATE"), service, addressed, negated(_is_balanced("object")))
    )


def _is_balanced(tree: str) -> str:
    return f'{tree}.?spec.type.orValue("") == "LoadBalancer"'


def _written(
    site: Site, shards: Sequence[Shard], environments: Sequence[ProtectedEnvironment]
) -> list[Json]:
    """What agents write that stops something, or may have claims of a StatefulSet deleted: a new
    one that says so, and autoscalers of any.
    """
    drops = some(
        *(
            data_deletion.deletes(NEW, f"spec.{data_deletion.RETENTION}.{when}").cel
            for when in ("whenDeleted", "whenScaled")
        )
    )
    # KEDA also scales by an annotation.
    changed = some(
        "oldObject == null",
        "object.spec != oldObject.spec",
        "object.metadata.?annotations != oldObject.metadata.?annotations",
    )
    scales = every('object.?spec.scaleTargetRef.kind.orValue("") == "StatefulSet"', changed)
    running = _holds_running(site, environments)
    rules = [
        Rule("apps", ["statefulsets"], ["CREATE"]),
        *rules_for(AUTOSCALERS, ["CREATE", "UPDATE"]),
    ]
    rules += rules_for([*SCALED, SERVICES], ["UPDATE"]) if running else []
    matters = some(every(operation("CREATE"), drops), scales, _ends() if running else FALSE)
    conditions = [*by_agents(shards), condition("may-stop-or-drop-claims", matters)]
    written = {**entry(site, "agents-claims", rules, conditions), "objectSelector": marked(site)}
    return [written, *(_scaling(site, shards) if running else [])]


def _scaling(site: Site, shards: Sequence[Shard]) -> list[Json]:
    """`kubectl scale` of Deployments, whose request shows no label.

    In kube-system it passes without an answer: Gardener lets no cluster sleep where a webhook could
    hold up what runs there (docs/clusters.md).
    """
    conditions = [*by_agents(shards), condition("stops-it", _stops())]
    return [
        {
            **entry(
                site,
                name,
                [Rule("apps", ["deployments/scale"], ["UPDATE"])],
                conditions,
                trial=inside,
            ),
            "namespaceSelector": in_namespaces({"kube-system"}, "In" if inside else "NotIn"),
        }
        for name, inside in (("agents-scaling", False), ("agents-scaling-system", True))
    ]


def _by_labels(environments: Sequence[ProtectedEnvironment]) -> list[ProtectedEnvironment]:
    """Those that a namespace can leave by its labels. Nobody can change the label with its name."""
    return [
        each
        for each in environments
        if {
            *each.selector.match_labels,
            *(requirement.key for requirement in each.selector.match_expressions),
        }
        - {_NAME_LABEL}
    ]


def _leaves(environments: Sequence[ProtectedEnvironment]) -> str:
    """An update that takes a namespace out of an environment; of very many environments, any that
    changes its labels.
    """
    exact = some(
        *(
            every(covers(env, "oldObject"), negated(covers(env, "object")))
            for env in _by_labels(environments)
        )
    )
    return every(operation("UPDATE"), exact if len(exact) <= _ROOM else _other_labels())


def _other_labels() -> str:
    """Any label but our own is set, changed or taken away: an agent's write gets one of ours."""
    old, new = (f"{tree}.metadata.?labels.orValue({{}})" for tree in ("oldObject", "object"))
    foreign = f"!key.startsWith({literal(GROUP + '/')})"
    return some(
        f"{new}.exists(key, {every(foreign, f'!(key in {old}) || {old}[key] != {new}[key]')})",
        f"{old}.exists(key, {every(foreign, f'!(key in {new})')})",
    )


# ── people and everyone: by what they touch ───────────────────────────────────────────────────────


def _people(
    site: Site, shards: Sequence[Shard], environments: Sequence[ProtectedEnvironment]
) -> list[Json]:
    """Operators and storage drivers must add owners and release volumes, so machines may.

    The webhook is asked when people do it.

    What only environments in Audit mode hold back has entries of its own, since it passes without
    an answer.
    """
    entries: list[Json] = []
    for name, who, held_by in (
        ("people", is_human(), _BEYOND_AGENTS),
        ("everyone", is_machine(), (ProtectFrom.EVERYONE,)),
    ):
        whose = [condition("a-requester-held-back", who), *_not_agents(shards)]
        strict, trial = (
            [
                environment
                for environment in environments
                if environment.protect_from in held_by and environment.mode is mode
            ]
            for mode in (Mode.ENFORCE, Mode.AUDIT)
        )
        enforced, tried = protection_levels.enforced(held_by), protection_levels.on_trial(held_by)
        if not (strict and trial):  # labels follow a moment later
            enforced = tried = [*enforced, *tried]
        if strict:
            entries += _beyond_agents(site, name, whose, strict, enforced)
        if trial:
            entries += _beyond_agents(site, f"{name}-trial", whose, trial, tried, beside=strict)
            if more := [
                kind for kind in _listed(trial) if strict and kind not in _asked_about(site, strict)
            ]:
                rules = rules_for(more, ["DELETE"], "Namespaced")
                entries.append(
                    entry(
                        site, f"{name}-trial-listed", rules, whose, protected=enforced, trial=True
                    )
                )
    return entries


def _beyond_agents(
    site: Site,
    name: str,
    whose: Sequence[Json],
    holding: Sequence[ProtectedEnvironment],
    protected: Sequence[str],
    beside: Sequence[ProtectedEnvironment] = (),
) -> list[Json]:
    """`beside`: environments whose own entries ask already.

    Asked twice, the same request would be recorded twice.
    """
    by_people = name.startswith("people")
    operations = ["DELETE", "UPDATE"] if by_people else ["DELETE"]
    deleting = some(operation("DELETE"), _gives_up()) if by_people else operation("DELETE")
    whole = [*site.observed.kinds, *_listed(holding)]
    running = RUNNING if by_people and _protects_running(holding) else ()
    singly, owns_data = _singly(site, [*whole, *running])
    asked = _asked_about(site, beside) if beside else frozenset()
    of_cluster = [
        kind for kind in (*_OF_THE_CLUSTER, *whole) if kind == _NAMESPACE or kind not in asked
    ]
    held = _held_namespace(holding, deleting)
    only_here = every(held, negated(_held_namespace(beside, deleting))) if beside else held
    other_kind = negated(every('request.resource.group == ""', resource_in(["namespaces"])))
    narrowed = [*whose, condition(HELD_NAMESPACE, some(every(deleting, other_kind), only_here))]
    inside = [
        *whose,
        condition(MATTERS, some(every(owns_data, deleting), _ends() if running else FALSE)),
    ]
    trial = holding[0].mode is Mode.AUDIT
    return [
        entry(site, name, _cluster_rules(of_cluster, operations), narrowed, trial=trial),
        entry(
            site,
            f"{name}-inside",
            [
                *rules_for(
                    _with_status([*_INSIDE, *whole, *running, *singly]), operations, "Namespaced"
                ),
                *([_SCALING] if running else []),
            ],
            inside,
            protected=protected,
            trial=trial,
        ),
    ]


def _asked_about(
    site: Site, environments: Sequence[ProtectedEnvironment]
) -> frozenset[GroupResource]:
    return BUILT_IN.union(
        site.observed.kinds,
        _listed(environments),
        RUNNING if _protects_running(environments) else (),
    )


def _not_agents(shards: Sequence[Shard]) -> list[Json]:
    """Agents have their own entries.

    Where their names fill more than one shard they come here too: asked twice, refused as surely.
    """
    return [condition("not-an-agent", negated(shards[0].matches))] if len(shards) == 1 else []


def _cluster_rules(kinds: Sequence[GroupResource], operations: Sequence[str]) -> list[Rule]:
    return [
        *rules_for(_with_status(kinds), operations, "Cluster"),
        Rule("", NAMESPACES, ["UPDATE"], "Cluster"),
    ]


def _with_status(kinds: Sequence[GroupResource]) -> list[GroupResource]:
    """An update of its status can also give an object of Kubernetes' own kinds a new owner."""
    return [*kinds, *(GroupResource(kind.group, f"{kind.resource}/status") for kind in kinds)]


def _gives_up() -> str:
    """An update after which a controller deletes the object or its contents."""
    volume = every(
        'request.resource.group == ""',
        resource_in(["persistentvolumes"]),
        (data_deletion.LOSES_DISK | data_deletion.LOSES_CLAIM).cel,
    )
    return every(
        operation("UPDATE"),
        some(data_deletion.GAINS_OWNER.cel, volume, has_subresource("finalize")),
    )


def _held_namespace(environments: Sequence[ProtectedEnvironment], deleting: str) -> str:
    """For Namespaces, whether an environment holds this one (of very many, each is asked about)."""
    exact = some(*(covers(environment, "oldObject") for environment in environments))
    return some(every(deleting, exact if len(exact) <= _ROOM else TRUE), _leaves(environments))


# ── our own kinds ─────────────────────────────────────────────────────────────────────────────────


def _own(site: Site, environments: Sequence[ProtectedEnvironment]) -> list[Json]:
    writing = Rule(GROUP, OWN_KINDS, ["CREATE", "UPDATE"], "Cluster")
    deleting = Rule(GROUP, ["agentidentities", "protectedenvironments"], ["DELETE"], "Cluster")
    held, tried = (_held_deletion(environments, mode) for mode in (Mode.ENFORCE, Mode.AUDIT))
    matters = some(
        operation("CREATE"),
        every(operation("UPDATE"), some(_spec_changed(), RESUMES)),
        every(operation("DELETE"), held),
    )
    entries = [
        entry(site, "own", [writing, deleting], [_not_builtin(), condition(MATTERS, matters)])
    ]
    if any(
        each.mode is Mode.AUDIT and each.protect_from in _BEYOND_AGENTS for each in environments
    ):
        only_tried = condition("held-by-a-trial-alone", every(tried, negated(held)))
        entries.append(
            entry(site, "own-trial", [deleting], [_not_builtin(), only_tried], trial=True)
        )
    return entries


def _spec_changed() -> str:
    """Lets an apply that changes nothing pass while the webhook is down.

    Otherwise nobody could repair the installation.
    """
    return some(negated("has(object.spec) && has(oldObject.spec)"), "object.spec != oldObject.spec")


def _held_deletion(environments: Sequence[ProtectedEnvironment], mode: Mode) -> str:
    """By environments in this mode.

    Under `Agents` people may delete what protects; agents' deletions have entries of their own.
    """
    whose = 'oldObject.?spec.protectFrom.orValue("")'
    in_mode = f'oldObject.?spec.mode.orValue("{Mode.ENFORCE}") == "{mode}"'
    environment = every(
        in_mode, some(f'{whose} == "Everyone"', every(f'{whose} == "People"', is_human()))
    )
    levels_held = {
        environment.protect_from for environment in environments if environment.mode is mode
    }
    identity = FALSE
    if ProtectFrom.EVERYONE in levels_held:
        identity = TRUE
    elif ProtectFrom.PEOPLE in levels_held:
        identity = is_human()
    return some(
        every(resource_in(["protectedenvironments"]), environment),
        every(resource_in(["agentidentities"]), identity),
    )


def _approvals(site: Site) -> Json:
    """The entry matches every requester, since each signer is checked."""
    return entry(site, "approvals", [Rule(GROUP, ["approvals"], ["CREATE"], "Cluster")], [])


def _heartbeat(site: Site) -> Json:
    """Dry runs of the operator alone, by which it sees what the API server sees of the webhook
    (operator/webhook_probe.py).
    """
    dry_run = every(
        "request.?dryRun.orValue(false)", f"request.userInfo.username == {literal(site.operator)}"
    )
    made = entry(
        site,
        HEARTBEAT,
        [Rule(GROUP, ["protectedenvironments/status"], ["UPDATE"], "Cluster")],
        [condition("a-heartbeat", dry_run)],
    )
    return {**made, "clientConfig": client(site, f"/{HEARTBEAT}"), "timeoutSeconds": 3}
