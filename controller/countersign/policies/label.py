"""Labels every write by an agent to objects that run something, hold data or grant rights.

The MutatingAdmissionPolicy labels what agents create and update. Deletions and `kubectl exec` cannot carry a label:
for them, the ValidatingAdmissionPolicy writes the agent's name into the audit log. A request matches one of the two policies. Writes to
all other kinds match neither, since each matching policy slows a request down by a few percent.

Other guards select agents' writes by the label (`written_by_agents`). So the API server refuses a write that cannot be labelled.

An update that changes nothing gets no label, so that `kubectl diff` and Terraform's plans do not show one as a change.
"""

from collections.abc import Iterable, Mapping, Sequence
from itertools import accumulate
from typing import Final

from countersign.kube.cel import every, literal, literals, looked_up, table
from countersign.kube.document import Json
from countersign.policies.makers import maker_policies, note_patch
from countersign.policies.matching import USERNAME
from countersign.policies.objects import (
    AN_AGENT,
    Guard,
    Rule,
    Site,
    condition,
    constraints,
    mutation,
    operation,
    patched,
    policy,
    resource_in,
    rules_for,
    text_map,
    variable,
)
from countersign.policies.shards import SHARD_LETTERS, Shard
from countersign.resources.guarded_kinds import AUTOSCALERS, BUILT_IN, DELETIONS, RUNNING, SHARED
from countersign.resources.marks import label_value
from countersign.resources.names import ANNOTATION_CREATED_BY, LABEL_AGENT
from countersign.resources.pod_kinds import RUNS
from countersign.resources.types import AgentIdentity, GroupResource, ProtectedEnvironment

NAME: Final = "countersign-label"
KEPT: Final = [row.resource for row in DELETIONS if not row.runs]
"""Kinds whose finalizers agents may not remove."""

_GRANTS_RIGHTS: Final = [
    GroupResource("rbac.authorization.k8s.io", kind) for kind in ("clusterrolebindings", "clusterroles", "rolebindings", "roles")
]
_HOLDS_DATA: Final = [
    *sorted(BUILT_IN | RUNNING | SHARED, key=str),
    *(GroupResource("snapshot.storage.k8s.io", kind) for kind in ("volumesnapshotcontents", "volumesnapshots")),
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
    return [*RUNS, *_GRANTS_RIGHTS, *_HOLDS_DATA, *AUTOSCALERS, *owning, *listed]


def label_policies(
    site: Site, shards: Sequence[Shard], identities: Iterable[AgentIdentity], environments: Sequence[ProtectedEnvironment]
) -> list[Guard]:
    """One policy for each shard: `countersign-label`, `countersign-label-1`, …"""
    known = {identity.meta.name: identity for identity in identities}
    known_by_namespace = known.keys() - {name for shard in shards for name in _members(shard)}
    kinds = marked_kinds(site, environments)
    guards: list[Guard] = []
    for index, shard in enumerate(shards):
        name = f"{NAME}-{index}" if index else NAME
        members = [known[identity] for identity in (*_members(shard), *(sorted(known_by_namespace) if shard.agents_only else ()))]
        unlabelled = ["DELETE"] if site.mutating else ["CREATE", "UPDATE", "DELETE"]
        guards += policy(site, name, _annotate(shard, members, rules_for(kinds, unlabelled)), actions=["Audit"])
        if site.mutating:
            guards += mutation(site, name, _mutate(shard, members, kinds))
    return [*guards, *maker_policies(site, shards, environments)]


def _members(shard: Shard) -> list[str]:
    named = {identity for identities in shard.named.values() for identity in identities}
    return sorted(named | shard.others.keys())


def _annotate(shard: Shard, members: Sequence[AgentIdentity], rules: Sequence[Rule]) -> Json:
    sponsors = _fitting({identity.meta.name: identity.sponsors for identity in members if identity.sponsors})
    borrowed = [identity.meta.name for identity in members if identity.sponsor_from_username]
    named = f"{looked_up('variables.sponsors', 'name')}.join(', ')"
    sponsor = f"{named} + (name in {literals(borrowed)} ? {USERNAME} : '')" if borrowed else named
    return {
        "failurePolicy": "Ignore",
        "matchConstraints": constraints(*rules, *_CANNOT_CARRY_LABEL),
        "matchConditions": [condition(AN_AGENT, shard.matches)],
        "variables": [*_agents(shard), variable("sponsors", table(sponsors))],
        "auditAnnotations": [
            {"key": "agent", "valueExpression": 'variables.agents.join(", ")'},
            {"key": "sponsor", "valueExpression": f'variables.agents.map(name, {sponsor}).filter(text, text != "").join(", ")'},
        ],
    }


def _fitting(sponsors: Mapping[str, Sequence[str]]) -> Mapping[str, Sequence[str]]:
    """As many sponsors as fit into one expression. The audit log does not name the other sponsors."""
    letters = accumulate(len(table(dict([row]))) for row in sponsors.items())
    return dict(pair for pair, so_far in zip(sponsors.items(), letters, strict=True) if so_far < SHARD_LETTERS)


def _agents(shard: Shard) -> list[Json]:
    """Variables that end in `agents`: the names of the identities that match the requester."""
    parts = [variable("named", shard.table)] if shard.named else []
    parts.append(variable("byName", shard.identities("variables.named")))
    if not shard.others:
        return [*parts, variable("agents", "variables.byName")]
    others = ", ".join(f'({matches}) ? {literal(name)} : ""' for name, matches in sorted(shard.others.items()))
    return [*parts, variable("agents", f'variables.byName + [{others}].filter(name, name != "" && !(name in variables.byName))')]


def _mutate(shard: Shard, members: Sequence[AgentIdentity], kinds: Sequence[GroupResource]) -> Json:
    labels = {name: label for identity in members if (label := label_value(name := identity.meta.name)) != name}
    # A label has at most 63 characters. The name of an unregistered account may be longer.
    name = "(variables.name.size() > 63 ? variables.name.substring(0, 62) + 'x' : variables.name)"
    wanted = f"variables.labels[?variables.name].orValue({name})"
    patches = f"({patched('labels', LABEL_AGENT, 'variables.label')}) + ({note_patch()}) + ({_keep_finalizers()})"
    return {
        "failurePolicy": "Fail",
        "reinvocationPolicy": "IfNeeded",  # runs again if a later policy removes the label
        "matchConstraints": constraints(*rules_for(kinds, ["CREATE", "UPDATE"])),
        "matchConditions": [condition(AN_AGENT, shard.matches)],
        "variables": [
            *_agents(shard),
            variable("name", "variables.agents[0]"),
            variable("labels", text_map(labels)),
            variable("label", wanted),
        ],
        # This is no match condition: the API server would then not run the policy again after a later policy has changed the object.
        "mutations": [{"patchType": "JSONPatch", "jsonPatch": {"expression": f"{_changes_nothing()} ? [] : {patches}"}}],
    }


def _changes_nothing() -> str:
    """CEL: whether an update changes nothing that a client can write. It may remove our label and our note, as Terraform's plans do."""
    return every(
        operation("UPDATE"),
        'object.all(key, key == "metadata" || (key in oldObject && object[key] == oldObject[key]))',
        "oldObject.all(key, key in object)",
        *(f"object.metadata.?{each} == oldObject.metadata.?{each}" for each in ("finalizers", "ownerReferences")),
        *_same_but_for("labels", LABEL_AGENT),
        *_same_but_for("annotations", ANNOTATION_CREATED_BY),
    )


def _same_but_for(member: str, ours: str) -> tuple[str, str]:
    old, new = (f"{tree}.metadata.?{member}.orValue({{}})" for tree in ("oldObject", "object"))
    return f"{new}.all(key, key in {old} && {old}[key] == {new}[key])", f"{old}.all(key, key == {literal(ours)} || key in {new})"


def _keep_finalizers() -> str:
    """CEL: a JSON patch that keeps an object's finalizers when a client replaces the object from a file without finalizers.

    There is no patch while the object is being deleted: then the client removes finalizers deliberately, and policies/data.py refuses that.
    """
    lacks = every(
        operation("UPDATE"),
        resource_in([kind.resource for kind in KEPT]),
        "!has(object.metadata.finalizers)",
        "has(oldObject.metadata.finalizers)",
        "!has(oldObject.metadata.deletionTimestamp)",
    )
    return f"{lacks} ? [JSONPatch{{op: 'add', path: '/metadata/finalizers', value: oldObject.metadata.finalizers}}] : []"
