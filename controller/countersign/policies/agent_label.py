"""One mutating and one validating policy for all marks (policies/metadata.py).

The first labels what agents write, of the kinds that run something, hold data or grant rights, and
corrects the other marks. The second refuses marks that are still wrong. It also writes the agent's
name into the audit log, since deletions and `kubectl exec` cannot carry a label. Writes to all
other kinds match neither, since each matching policy slows a request down by a few percent.

Other guards select agents' writes by the label (`marked`). So the API server refuses a write that
cannot be labelled. Where the mutating policy cannot be stored, a webhook takes its place
(policies/label_webhook.py), and decision/labels.py holds the same rules in Python.

An update that changes nothing gets no label, so that `kubectl diff` and Terraform's plans do not
show one as a change.
"""

from collections.abc import Iterable, Sequence
from itertools import accumulate
from typing import Final

from countersign.api.names import ANNOTATION_CREATED_BY, GROUP, LABEL_AGENT, LABEL_PERSON
from countersign.api.pod_kinds import RUNS
from countersign.api.protected_kinds import (
    AUTOSCALERS,
    BUILT_IN,
    NOTED,
    RUNNING,
    SHARED,
)
from countersign.api.types import AgentIdentity, GroupResource, ProtectedEnvironment
from countersign.decision.labels import KEPT, noting_people
from countersign.kube.cel import FALSE, TRUE, every, literal, literals, looked_up, table
from countersign.kube.document import Json
from countersign.policies import metadata
from countersign.policies.label_webhook import label_webhook
from countersign.policies.matching import USERNAME
from countersign.policies.objects import (
    NAMESPACES,
    OWN_KINDS,
    RECORDS,
    Guard,
    Rule,
    Site,
    condition,
    constraints,
    marked,
    mutation,
    operation,
    policy,
    resource_in,
    rules_for,
    variable,
)
from countersign.policies.shards import MAX_SHARDS, SHARD_LETTERS, Shard

NAME: Final = "countersign-label"

_WRITES: Final = ("CREATE", "UPDATE")
_GRANTS_RIGHTS: Final = [
    GroupResource("rbac.authorization.k8s.io", kind)
    for kind in ("clusterrolebindings", "clusterroles", "rolebindings", "roles")
]
_HOLDS_DATA: Final = [
    *sorted(BUILT_IN | RUNNING | SHARED, key=str),
    *(
        GroupResource("snapshot.storage.k8s.io", kind)
        for kind in ("volumesnapshotcontents", "volumesnapshots")
    ),
    GroupResource("groupsnapshot.storage.k8s.io", "volumegroupsnapshotcontents"),
]
_CANNOT_CARRY_LABEL: Final = (
    Rule("", ("pods/attach", "pods/exec", "pods/portforward"), ["CONNECT"]),
    Rule("", ("pods/eviction",), ["CREATE"]),
    Rule("apps", ("deployments/scale", "replicasets/scale", "statefulsets/scale"), ["UPDATE"]),
)


def marked_kinds(site: Site, environments: Iterable[ProtectedEnvironment]) -> list[GroupResource]:
    """Kinds that are labelled with the agent that writes them."""
    listed = [kind for environment in environments for kind in environment.resources]
    owning = [*site.observed.kinds, *(kind for kind, _ in site.observed.objects)]
    noted = metadata.noted_kinds(site) - NOTED
    return [*RUNS, *_GRANTS_RIGHTS, *_HOLDS_DATA, *AUTOSCALERS, *owning, *listed, *noted]


def label_policies(
    site: Site,
    shards: Sequence[Shard],
    identities: Iterable[AgentIdentity],
    environments: Sequence[ProtectedEnvironment],
) -> list[Guard]:
    known = sorted(identities, key=lambda identity: identity.meta.name)
    kinds = marked_kinds(site, environments) if shards or noting_people(environments) else []
    # Match conditions cannot use variables, and one expression has room for one shard.
    agent = shards[0].matches if len(shards) == 1 else TRUE if shards else FALSE
    variables = [
        *identities_of("agents", shards),
        variable("agent", "variables.agents.size() > 0"),
        *metadata.variables(site),
    ]
    made = _validating(site, agent, variables, known, kinds, environments)
    frame = constraints(
        *rules_for([*kinds, *(GroupResource("", each) for each in NAMESPACES)], _WRITES)
    )
    if site.mutating:
        return [*made, *_mutating(site, agent, variables, frame, environments)]
    return [*made, label_webhook(site, NAME, shards, frame["resourceRules"], environments)]


def identities_of(whom: str, shards: Sequence[Shard]) -> list[Json]:
    """Variables that end in `whom`: the names of the identities that match the asker of these
    shards.
    """
    parts, found = [], []
    for index, shard in enumerate(shards):
        if shard.named:
            parts.append(variable(f"{whom}Named{index}", shard.table))
        found.append(by_name := shard.identities(f"variables.{whom}Named{index}"))
        if shard.others:
            others = ", ".join(
                f'({matches}) ? {literal(name)} : ""'
                for name, matches in sorted(shard.others.items())
            )
            parts.append(
                variable(
                    f"{whom}Others{index}",
                    f'[{others}].filter(name, name != "" && !(name in {by_name}))',
                )
            )
            found.append(f"variables.{whom}Others{index}")
    return [
        *parts,
        variable(
            whom, " + ".join(each for each in found if each != "[]") or '[""].filter(name, false)'
        ),
    ]


def _validating(
    site: Site,
    agent: str,
    variables: Sequence[Json],
    identities: Sequence[AgentIdentity],
    kinds: Sequence[GroupResource],
    environments: Sequence[ProtectedEnvironment],
) -> list[Guard]:
    always = [Rule("", NAMESPACES, _WRITES), Rule(GROUP, sorted([*OWN_KINDS, *RECORDS]), _WRITES)]
    # An update of the status can change annotations too. Agents may not update these statuses
    # (agent_rules/table.py).
    statuses = [
        GroupResource(kind.group, f"{kind.resource}/status")
        for kind in NOTED
        if noting_people(environments)
    ]
    rules = [
        *always,
        *rules_for(kinds, [*_WRITES, "DELETE"]),
        *rules_for(statuses, ["UPDATE"]),
        *(_CANNOT_CARRY_LABEL if kinds else ()),
    ]
    noted = f"has(object.metadata) && {metadata.CREATOR.now} != ''"
    concerned = f"{agent} || object != null && ({metadata.IS_NAMESPACE} || request.resource.group == '{GROUP}' || {noted})"
    tables = [
        variable(f"sponsors{index}", each) for index, each in enumerate(_sponsor_tables(identities))
    ]
    sponsors = " + ".join(looked_up(f"variables.{each['name']}", "name") for each in tables)
    borrowed = literals(
        identity.meta.name for identity in identities if identity.sponsor_from_username
    )
    sponsor = f"({sponsors}).join(', ') + (name in {borrowed} ? {USERNAME} : '')"
    spec = {
        "failurePolicy": "Fail",
        "matchConstraints": constraints(*rules),
        "matchConditions": [condition("an-agent-or-a-mark", concerned)],
        "variables": [*variables, *tables, metadata.new_owners(site)],
        "validations": metadata.refusals(
            site, owners_held=metadata.holds_owners(environments, agents=agent != FALSE)
        ),
        "auditAnnotations": [
            {"key": "agent", "valueExpression": 'variables.agents.join(", ")'},
            {
                "key": "sponsor",
                "valueExpression": f'variables.agents.map(name, {sponsor}).filter(text, text != "").join(", ")',
            },
        ],
    }
    if not site.mutating:
        return policy(site, NAME, spec)
    unlabelled = constraints(*always, Rule("*", ["*"], ["DELETE"]), *_CANNOT_CARRY_LABEL)
    written = {
        **constraints(Rule("*", ["*/*"], _WRITES)),
        "excludeResourceRules": unlabelled["resourceRules"][: len(always)],
    }
    labelled = [
        {**written, "objectSelector": marked(site, label)} for label in (LABEL_AGENT, LABEL_PERSON)
    ]
    return policy(site, NAME, spec, frames=[unlabelled, *labelled])


def _sponsor_tables(identities: Iterable[AgentIdentity]) -> list[str]:
    """As many sponsors as fit into the policy. The audit log does not name the others."""
    rows = [(identity.meta.name, identity.sponsors) for identity in identities if identity.sponsors]
    tables: dict[int, dict[str, Sequence[str]]] = {0: {}}
    for (name, sponsors), so_far in zip(
        rows, accumulate(len(table(dict([row]))) for row in rows), strict=True
    ):
        tables.setdefault(so_far // (SHARD_LETTERS // 2), {})[name] = sponsors
    return [written for each in tables.values() if len(written := table(each)) < SHARD_LETTERS][
        : 2 * MAX_SHARDS
    ] or [table({})]


def _mutating(
    site: Site,
    agent: str,
    variables: Sequence[Json],
    frame: Json,
    environments: Sequence[ProtectedEnvironment],
) -> list[Guard]:
    # A label has at most 63 characters, and a letter or digit at its end.
    label = 'variables.agents[0].find("^.{0,62}[A-Za-z0-9]")'
    # This is no match condition: the API server would then not run the policy again after a later
    # policy has changed the object.
    writer = (
        f'variables.agent && !has(request.subResource) && !({_changes_nothing()}) ? {label} : ""'
    )
    patch = f"({_patch('labels')}) + ({_patch('annotations')}) + ({_keep_finalizers()})"
    spec = {
        "failurePolicy": "Fail",
        "reinvocationPolicy": "IfNeeded",  # runs again if a later policy removes a mark
        "matchConstraints": frame,
        "matchConditions": [
            condition("an-agent-or-a-mark", f"{agent} || {metadata.may_be_wrong(environments)}")
        ],
        "variables": [*variables, variable("writer", writer), *metadata.wanted(site, environments)],
        "mutations": [{"patchType": "JSONPatch", "jsonPatch": {"expression": patch}}],
    }
    return mutation(site, NAME, spec)


def _patch(member: str) -> str:
    """CEL: the JSON patch to the labels or annotations in the variable of that name.

    It is empty if they are right already.
    """
    wanted, there = f"variables.{member}", f"object.metadata.?{member}.orValue({{}})"
    path = f'"/metadata/{member}/" + jsonpatch.escapeKey(key)'
    return (
        f'(has(object.metadata.{member}) || {wanted}.all(key, {wanted}[key] == "") ? [] : '
        f"[JSONPatch{{op: 'add', path: '/metadata/{member}', value: {{}}}}]) + "
        f'{wanted}.map(key, {there}[?key].orValue("") != {wanted}[key], '
        f"{wanted}[key] == \"\" ? JSONPatch{{op: 'remove', path: {path}}} : JSONPatch{{op: 'add', path: {path}, value: {wanted}[key]}})"
    )


def _changes_nothing() -> str:
    """CEL: whether an update changes nothing that a client can write.

    It may remove our label and our note, as Terraform's plans do.
    """
    return every(
        operation("UPDATE"),
        'object.all(key, key == "metadata" || (key in oldObject && object[key] == oldObject[key]))',
        "oldObject.all(key, key in object)",
        *(
            f"object.metadata.?{each} == oldObject.metadata.?{each}"
            for each in ("finalizers", "ownerReferences")
        ),
        *_same_but_for("labels", LABEL_AGENT),
        *_same_but_for("annotations", ANNOTATION_CREATED_BY),
    )


def _same_but_for(member: str, ours: str) -> tuple[str, str]:
    old, new = (f"{tree}.metadata.?{member}.orValue({{}})" for tree in ("oldObject", "object"))
    return (
        f"{new}.all(key, key in {old} && {old}[key] == {new}[key])",
        f"{old}.all(key, key == {literal(ours)} || key in {new})",
    )


def _keep_finalizers() -> str:
    """CEL: a JSON patch that keeps an object's finalizers when a client replaces the object from a
    file without finalizers.

    There is no patch while the object is being deleted: then the client removes finalizers
    deliberately, and agent_rules/table.py refuses that.
    """
    lacks = every(
        'variables.writer != ""',
        operation("UPDATE"),
        resource_in([kind.resource for kind in KEPT]),
        "!has(object.metadata.finalizers)",
        "has(oldObject.metadata.finalizers)",
        "!has(oldObject.metadata.deletionTimestamp)",
    )
    return f"{lacks} ? [JSONPatch{{op: 'add', path: '/metadata/finalizers', value: oldObject.metadata.finalizers}}] : []"
