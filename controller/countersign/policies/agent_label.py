"""Builds one mutating and one validating admission policy for all our labels and annotations.

policies/metadata.py lists those labels and annotations.

The mutating policy labels what agents write, for the kinds that run something, hold data or grant
permissions, and corrects our other labels and annotations. The validating policy denies those that
are still wrong. It also writes the agent's name into the audit log, since deletions and `kubectl
exec` cannot carry a label. Writes to all other kinds match neither policy, since each matching
policy slows a request down by a few percent.

Where the mutating policy cannot be stored, a webhook takes its place (policies/label_webhook.py),
and decision/labels.py has the same rules in Python. Another mutating webhook may run after either,
and drop the label. So none of our admission objects may select by it.

A custom resource is labelled only at its creation, since operators copy its labels into selectors
and pod templates.

An update that changes nothing gets no label, so that `kubectl diff` and Terraform's plans do not
show the label as a change.
"""

from collections.abc import Iterable, Mapping, Sequence
from itertools import accumulate
from typing import Final

from countersign.api.names import GROUP
from countersign.api.pod_kinds import POD_CREATING_KINDS
from countersign.api.protected_kinds import (
    AUTOSCALERS,
    CREATOR_TRACKED_KINDS,
    DATA_KINDS,
    RUNNING_KINDS,
    SHARED_INFRASTRUCTURE_KINDS,
)
from countersign.api.types import AgentIdentity, GroupResource, ProtectedEnvironment
from countersign.decision.labels import (
    FINALIZER_PROTECTED_KINDS,
    REMOVABLE_KEYS,
    select_environments_tracking_human_creators,
)
from countersign.kube.cel import FALSE, TRUE, build_cel_lookup_table, build_cel_table_lookup, cel
from countersign.kube.document import Json
from countersign.policies import desired_metadata, metadata, reserved_keys
from countersign.policies.label_webhook import build_label_webhook_configuration
from countersign.policies.matching import USERNAME
from countersign.policies.objects import (
    NAMESPACES,
    OWN_KINDS,
    RECORDS,
    AdmissionObject,
    ClusterConfig,
    ResourceRule,
    build_match_constraints,
    build_mutating_policy,
    build_named_match_condition,
    build_rules_for_kinds,
    build_validating_policy,
)
from countersign.policies.shards import MAX_SHARD_LENGTH, MAX_SHARDS, AgentShard

NAME: Final = "countersign-label"

_WRITES: Final = ("CREATE", "UPDATE")
_RBAC_KINDS: Final = [
    GroupResource("rbac.authorization.k8s.io", kind)
    for kind in ("clusterrolebindings", "clusterroles", "rolebindings", "roles")
]
_DATA_KINDS: Final = [
    *sorted(DATA_KINDS | RUNNING_KINDS | SHARED_INFRASTRUCTURE_KINDS, key=str),
    *(
        GroupResource("snapshot.storage.k8s.io", kind)
        for kind in ("volumesnapshotcontents", "volumesnapshots")
    ),
    GroupResource("groupsnapshot.storage.k8s.io", "volumegroupsnapshotcontents"),
]
_CANNOT_CARRY_LABEL: Final = (
    ResourceRule("", ("pods/attach", "pods/exec", "pods/portforward"), ["CONNECT"]),
    ResourceRule("", ("pods/eviction",), ["CREATE"]),
    ResourceRule(
        "apps", ("deployments/scale", "replicasets/scale", "statefulsets/scale"), ["UPDATE"]
    ),
)


def list_kinds_that_get_agent_label(
    cluster_config: ClusterConfig, environments: Iterable[ProtectedEnvironment]
) -> list[GroupResource]:
    """The kinds whose objects get the label of the agent that writes them.

    The list includes even `ClusterConfig.unlabelled_kinds`, whose objects do not get the label,
    since the agent rules apply to all of these kinds.
    """
    listed = [kind for environment in environments for kind in environment.resources]
    owning = [
        *cluster_config.observed.kinds,
        *(kind for kind, _ in cluster_config.observed.objects),
    ]
    noted = metadata.list_kinds_with_creator_annotation(cluster_config) - CREATOR_TRACKED_KINDS
    return [*POD_CREATING_KINDS, *_RBAC_KINDS, *_DATA_KINDS, *AUTOSCALERS, *owning, *listed, *noted]


def build_label_policies(
    cluster_config: ClusterConfig,
    agent_shards: Sequence[AgentShard],
    identities: Iterable[AgentIdentity],
    environments: Sequence[ProtectedEnvironment],
) -> list[AdmissionObject]:
    known = sorted(identities, key=lambda identity: identity.meta.name)
    kinds = (
        list_kinds_that_get_agent_label(cluster_config, environments)
        if agent_shards or select_environments_tracking_human_creators(environments)
        else []
    )
    # Match conditions cannot use variables, and one CEL expression holds only one shard of the
    # agent list. So with several shards, match every user.
    if len(agent_shards) > 1:
        agent = TRUE
    elif agent_shards:
        agent = agent_shards[0].match_cel
    else:
        agent = FALSE
    variables = {
        **build_agent_identity_cel_variables(agent_shards),
        "agent": "variables.agents.size() > 0",
        **metadata.build_shared_cel_variables(cluster_config),
    }
    made = _build_validating_policy(cluster_config, agent, variables, known, kinds, environments)
    frame = build_match_constraints(
        *build_rules_for_kinds([*kinds, *(GroupResource("", each) for each in NAMESPACES)], _WRITES)
    )
    if cluster_config.mutating:
        return [
            *made,
            *_build_mutating_policy(cluster_config, agent, variables, frame, environments),
        ]
    return [
        *made,
        build_label_webhook_configuration(
            cluster_config, NAME, agent_shards, frame["resourceRules"], environments
        ),
    ]


def build_agent_identity_cel_variables(agent_shards: Sequence[AgentShard]) -> dict[str, str]:
    """Build the CEL variables that find which AgentIdentities in these shards match the requester.

    The last one, `agents`, holds the names of those AgentIdentities.
    """
    variables = {}
    found = []
    for index, shard in enumerate(agent_shards):
        if shard.named:
            variables[f"agentsNamed{index}"] = shard.username_table_cel
        by_name = shard.build_matching_identity_names_cel(f"variables.agentsNamed{index}")
        found.append(by_name)
        if shard.others:
            others = ", ".join(
                cel(t'{matches:cel} ? {name} : ""')
                for name, matches in sorted(shard.others.items())
            )
            variables[f"agentsOthers{index}"] = (
                f'[{others}].filter(name, name != "" && !(name in {by_name}))'
            )
            found.append(f"variables.agentsOthers{index}")
    names = " + ".join(each for each in found if each != "[]")
    return {**variables, "agents": names or '[""].filter(name, false)'}


def _build_validating_policy(
    cluster_config: ClusterConfig,
    is_agent_cel: str,
    variables: Mapping[str, str],
    identities: Sequence[AgentIdentity],
    kinds: Sequence[GroupResource],
    environments: Sequence[ProtectedEnvironment],
) -> list[AdmissionObject]:
    # An update of the status subresource can change annotations too, so match it as well. Agents
    # may not update the status of these kinds at all (agent_rules/table.py).
    statuses = [
        GroupResource(kind.group, f"{kind.resource}/status")
        for kind in CREATOR_TRACKED_KINDS
        if select_environments_tracking_human_creators(environments)
    ]
    rules = [
        ResourceRule("", NAMESPACES, _WRITES),
        ResourceRule(GROUP, sorted([*OWN_KINDS, *RECORDS]), _WRITES),
        *build_rules_for_kinds(kinds, [*_WRITES, "DELETE"]),
        *build_rules_for_kinds(statuses, ["UPDATE"]),
        *(_CANNOT_CARRY_LABEL if kinds else ()),
    ]
    concerned = cel(t"""
        {is_agent_cel:cel}
        || object != null
          && ({metadata.IS_NAMESPACE:cel}
            || request.resource.group == {GROUP}
            || has(object.metadata) && {metadata.CREATOR.new_value:cel} != "")
    """)
    tables = {
        f"sponsors{index}": table
        for index, table in enumerate(_build_sponsor_cel_lookup_tables(identities))
    }
    sponsors = " + ".join(build_cel_table_lookup(f"variables.{table}", "name") for table in tables)
    borrowed = [identity.meta.name for identity in identities if identity.sponsor_from_username]
    sponsor_names = cel(t"""
        variables.agents
          .map(name, {sponsors:cel}.join(", ") + (name in {borrowed} ? {USERNAME:cel} : ""))
          .filter(text, text != "").join(", ")
    """)
    spec = {
        "failurePolicy": "Fail",
        "matchConstraints": build_match_constraints(*rules),
        "matchConditions": [build_named_match_condition("an-agent-or-a-mark", concerned)],
        "variables": {
            **variables,
            **tables,
            "owners": metadata.build_new_owner_references_cel(cluster_config),
        },
        "validations": [
            *metadata.build_label_and_annotation_validations(
                cluster_config,
                restrict_owner_references=metadata.are_namespace_owner_refs_restricted(
                    environments, agents=is_agent_cel != FALSE
                ),
            ),
            reserved_keys.build_reserved_key_validation(),
        ],
        "auditAnnotations": [
            {"key": "agent", "valueExpression": 'variables.agents.join(", ")'},
            {"key": "sponsor", "valueExpression": sponsor_names},
        ],
    }
    return build_validating_policy(cluster_config, NAME, spec)


def _build_sponsor_cel_lookup_tables(identities: Iterable[AgentIdentity]) -> list[str]:
    """Build CEL lookup tables with as many agents' sponsors as fit into the policy.

    The audit log does not name the other sponsors.
    """
    rows = [(identity.meta.name, identity.sponsors) for identity in identities if identity.sponsors]
    tables: dict[int, dict[str, Sequence[str]]] = {0: {}}
    for (name, sponsors), so_far in zip(
        rows, accumulate(len(build_cel_lookup_table(dict([row]))) for row in rows), strict=True
    ):
        tables.setdefault(so_far // (MAX_SHARD_LENGTH // 2), {})[name] = sponsors
    return [
        written
        for each in tables.values()
        if len(written := build_cel_lookup_table(each)) < MAX_SHARD_LENGTH
    ][: 2 * MAX_SHARDS] or [build_cel_lookup_table({})]


def _build_mutating_policy(
    cluster_config: ClusterConfig,
    is_agent_cel: str,
    variables: Mapping[str, str],
    match_constraints: Json,
    environments: Sequence[ProtectedEnvironment],
) -> list[AdmissionObject]:
    is_no_op = cel(t"""
        // The update changes nothing that a client can write. It may remove our agent label and
        // creator annotations, as Terraform's plans do.
        request.operation == "UPDATE"
        && object.all(key, key == "metadata" || key in oldObject && object[key] == oldObject[key])
        && oldObject.all(key, key in object)
        && object.metadata.?finalizers == oldObject.metadata.?finalizers
        && object.metadata.?ownerReferences == oldObject.metadata.?ownerReferences
        && {_build_only_removes_cel("labels"):cel}
        && {_build_only_removes_cel("annotations"):cel}
    """)
    writer = cel(t"""
        // This check must not be a match condition: the API server would then not reinvoke the
        // policy after a later policy has changed the object.
        variables.agent && !has(request.subResource) && !{is_no_op:cel}
        // A label value has at most 63 characters, and ends with a letter or digit.
        ? variables.agents[0].find("^.{{0,62}}[A-Za-z0-9]")
        : ""
    """)
    patch = cel(t"""
        {_build_metadata_patch_cel("labels"):cel}
        + {_build_metadata_patch_cel("annotations"):cel}
        // Keep the finalizers when an agent replaces an object from a file that has none.
        + (variables.writer != ""
            && request.operation == "UPDATE"
            && request.resource.resource in {[kind.resource for kind in FINALIZER_PROTECTED_KINDS]}
            && !has(object.metadata.finalizers)
            && has(oldObject.metadata.finalizers)
            // During a deletion the client removes them deliberately, and agent_rules/table.py denies that.
            && !has(oldObject.metadata.deletionTimestamp)
          // From Kubernetes 1.37 on, a patch's value cannot be a list of the object itself, so copy it.
          ? [JSONPatch{{op: "add", path: "/metadata/finalizers", value: oldObject.metadata.finalizers.map(name, name)}}]
          : [])
    """)
    may_need_fixing = desired_metadata.build_metadata_may_need_fixing_cel(
        cluster_config, environments
    )
    spec = {
        "failurePolicy": "Fail",
        # this policy runs again if a later policy removes one of our labels or annotations
        "reinvocationPolicy": "IfNeeded",
        "matchConstraints": match_constraints,
        "matchConditions": [
            build_named_match_condition(
                "an-agent-or-a-mark", cel(t"{is_agent_cel:cel} || {may_need_fixing:cel}")
            )
        ],
        "variables": {
            **variables,
            "writer": writer,
            **desired_metadata.build_desired_metadata_variables(cluster_config, environments),
        },
        "mutations": [{"patchType": "JSONPatch", "jsonPatch": {"expression": patch}}],
    }
    return build_mutating_policy(cluster_config, NAME, spec)


def _build_metadata_patch_cel(metadata_field: str) -> str:
    """CEL: the JSON patch that corrects the `labels` or the `annotations`.

    The variable of the same name has the desired values. The patch is empty if they are already
    correct.
    """
    wanted = f"variables.{metadata_field}"
    present = f"object.metadata.?{metadata_field}.orValue({{}})"
    has_field = f"has(object.metadata.{metadata_field})"
    path = f"/metadata/{metadata_field}"
    return cel(t"""
        ({has_field:cel} || {wanted:cel}.all(key, {wanted:cel}[key] == "")
          ? []
          : [JSONPatch{{op: "add", path: {path}, value: {{}}}}])
        + {wanted:cel}.map(key, {present:cel}[?key].orValue("") != {wanted:cel}[key],
          {wanted:cel}[key] == ""
          ? JSONPatch{{op: "remove", path: {path + "/"} + jsonpatch.escapeKey(key)}}
          : JSONPatch{{op: "add", path: {path + "/"} + jsonpatch.escapeKey(key), value: {wanted:cel}[key]}})
    """)


def _build_only_removes_cel(metadata_field: str) -> str:
    old = f"oldObject.metadata.?{metadata_field}.orValue({{}})"
    new = f"object.metadata.?{metadata_field}.orValue({{}})"
    return cel(t"""
        {new:cel}.all(key, key in {old:cel} && {old:cel}[key] == {new:cel}[key])
        && {old:cel}.all(key, key in {REMOVABLE_KEYS[metadata_field]} || key in {new:cel})
    """)
