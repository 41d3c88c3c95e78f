"""Defines what an approval covers when it grants an agent access to a ServiceAccount.

The manual lists these acts (docs/reference/decision-rules.md, Access that reviewers can approve).

Existing signatures cannot be migrated, so never change the digests that this module computes.
"""

from collections.abc import Iterator, Mapping
from typing import Final

from countersign.agent_rules.pods import CONTAINERS, NOTES, POD, RESTARTED_AT
from countersign.agent_rules.rule import RuleContext, build_cel_variables_for_request
from countersign.api.deployers import FLUX
from countersign.api.digests import hash_canonical_json
from countersign.api.names import AccessAction
from countersign.api.pod_kinds import BUILT_IN_POD_KINDS
from countersign.api.types import Change, Target
from countersign.decision.classify import AccessRequest
from countersign.kube.document import (
    Json,
    JsonObject,
    get_list,
    get_mapping,
    get_string,
    get_uid,
    render_canonical_json,
)
from countersign.signatures.change_lines import format_change_lines, format_value_lines

HOUR_SECONDS: Final = 3600
_SIGNED_CONTAINER_FIELDS: Final = (
    "image",
    "command",
    "args",
    "workingDir",
    "lifecycle",
    "securityContext",
)
_PROBES: Final = ("livenessProbe", "readinessProbe", "startupProbe")


def build_exec_access_request(context: RuleContext) -> AccessRequest:
    """Return the access to approve for a pod.

    `exec` and `attach` are the same act, whatever the command.
    """
    uid = get_uid(context.related_object)
    sentence = f"For up to an hour, the agent could run any command in this pod, read or change its data, and act as {_describe_service_account(context)}."
    return build_access_request(
        context,
        "exec",
        build_change_to_sign_for_access("exec", {"pod": uid}, (sentence,)),
        uid,
    )


def build_token_access_request(context: RuleContext) -> AccessRequest:
    audiences = sorted(get_list(context.request.object, "spec", "audiences"))
    sentence = f"For up to an hour, the agent could get tokens that last one more hour, and act as {_describe_service_account(context)}."
    bound = {"account": context.account, "audiences": audiences, "seconds": HOUR_SECONDS}
    return build_access_request(
        context,
        "token",
        build_change_to_sign_for_access(
            "token", bound, (sentence, *format_value_lines([("audiences", audiences)]))
        ),
    )


def build_workload_access_request(context: RuleContext) -> AccessRequest:
    """Return the access to approve for a workload.

    Creating it and updating it to the same content are the same act.
    """
    bound, lines = extract_workload_fields_to_sign(context)
    sentence = (
        f"This workload would run the agent's program as {_describe_service_account(context)}."
    )
    if context.request.kind in FLUX:
        sentence = (
            f"Flux would apply and prune by this object as {_describe_service_account(context)}."
        )
    return build_access_request(
        context, "run", build_change_to_sign_for_access("run", bound, (sentence, *lines))
    )


def extract_workload_fields_to_sign(context: RuleContext) -> tuple[Json, tuple[str, ...]]:
    """Return the workload's fields that the signature covers, and human-readable lines for them.

    For a custom resource, the signature covers the whole spec.
    """
    request = context.request
    if request.resource not in BUILT_IN_POD_KINDS.get(request.group, ()):
        spec = {"spec": get_mapping(request.object, "spec")}
        return spec, format_change_lines({}, spec)
    signed = _extract_pod_fields_to_sign(context)
    return signed, _format_signed_pod_fields(signed)


def _extract_pod_fields_to_sign(context: RuleContext) -> Json:
    """Return what decides which program a workload's pods run, and with which access.

    The keys `mounts` and `annotations` are present only if the pod has any.
    """
    variables = build_cel_variables_for_request(context.request)
    pod = POD.evaluate(variables)
    containers = list(_iter_containers(pod))
    # Leave volume names out of what reviewers approve, since the API server and other webhooks give
    # random names to the volumes that they add.
    volumes_by_name = {
        get_string(volume, "name"): _drop_name_field(volume) for volume in get_list(pod, "volumes")
    }
    signed: Json = {
        "account": context.account,
        "containers": [_extract_container_fields_to_sign(container) for container in containers],
        "volumes": sorted(volumes_by_name.values(), key=render_canonical_json),
        "privileges": get_mapping(pod, "securityContext"),
    }

    # A volume mount can replace the approved program with another one.
    mounts = [_pair_mounts_with_volumes(container, volumes_by_name) for container in containers]
    if any(mounts):
        signed["mounts"] = mounts

    signed["environment"] = [
        [*get_list(container, "env"), *get_list(container, "envFrom")] for container in containers
    ]

    template_annotations = NOTES.evaluate(variables)
    annotations = {key: value for key, value in template_annotations.items() if key != RESTARTED_AT}
    if annotations:
        signed["annotations"] = annotations
    return signed


def _pair_mounts_with_volumes(
    container: JsonObject, volumes_by_name: Mapping[str, Json]
) -> list[list[Json | None]]:
    """Return `[mount, volume]` for each of the container's mounts, without the volume's name."""
    pairs = []
    for mount in get_list(container, "volumeMounts"):
        volume = volumes_by_name.get(get_string(mount, "name"))
        pairs.append([_drop_name_field(mount), volume])
    return pairs


def _format_signed_pod_fields(signed: Json) -> tuple[str, ...]:
    """Return the lines that show reviewers the result of `_extract_pod_fields_to_sign`."""
    fields: list[tuple[str, object]] = []
    for container in signed["containers"]:
        fields.extend(container.items())
    for volume in signed["volumes"]:
        fields.extend(("volume", source) for source in _list_volume_sources(volume))
    if signed["privileges"]:
        fields.append(("securityContext", signed["privileges"]))
    for container_mounts in signed.get("mounts", ()):
        if container_mounts:
            paths = [get_string(mount, "mountPath") for mount, _ in container_mounts]
            fields.append(("mounts", paths))
    # Show only the names of environment variables, since their values may be secret. An entry of
    # `envFrom` has no name, and is shown whole.
    for container_env in signed["environment"]:
        if container_env:
            names = [entry.get("name", entry) for entry in container_env]
            fields.append(("env", names))
    for key, value in sorted(signed.get("annotations", {}).items()):
        fields.append(("annotation", {key: value}))
    return format_value_lines(fields)


def pod_uses_secrets(pod: JsonObject) -> bool:
    """Whether a pod mounts a Secret or has one in its environment.

    That Secret may hold the token of another ServiceAccount.
    """
    mounted = any(
        "secret" in part or "csi" in part
        for volume in get_list(pod, "volumes")
        for part in _list_volume_sources(volume)
    )
    given = (
        source
        for each in _iter_containers(pod)
        for source in (*get_list(each, "env"), *get_list(each, "envFrom"))
    )
    return mounted or any(
        "secretRef" in source or "secretKeyRef" in get_mapping(source, "valueFrom")
        for source in given
    )


def _drop_name_field(manifest_section: JsonObject) -> Json:
    return {key: value for key, value in manifest_section.items() if key != "name"}


def _iter_containers(pod: JsonObject) -> Iterator[JsonObject]:
    return (each for kind in CONTAINERS for each in get_list(pod, kind))


def _list_volume_sources(volume: JsonObject) -> list[JsonObject]:
    return list(get_list(volume, "projected", "sources")) or [volume]


def _extract_container_fields_to_sign(container: JsonObject) -> Json:
    parts = {key: container.get(key) for key in _SIGNED_CONTAINER_FIELDS} | {
        probe: get_list(container, probe, "exec", "command") for probe in _PROBES
    }
    return {key: value for key, value in parts.items() if value}


def _describe_service_account(context: RuleContext) -> str:
    home = context.request.namespace
    right = next(
        (
            each.permission
            for each in context.privileged_accounts.reasons
            if each.account in ((home, context.account), (home, "*"))
        ),
        None,
    )
    may = (
        f", which may {right.verbs[0]} {right.resources[0]} in {home} without signatures"
        if right
        else ""
    )
    return f"the ServiceAccount {context.account[:200]}{may}"


def build_change_to_sign_for_access(
    action: AccessAction, signed_fields: JsonObject, description_lines: tuple[str, ...]
) -> Change:
    return Change(
        new=f"sha256:{hash_canonical_json({action: signed_fields})}", lines=description_lines
    )


def build_access_request(
    context: RuleContext, action: AccessAction, signed_change: Change, uid: str = ""
) -> AccessRequest:
    request = context.request
    target = Target(
        request.group,
        request.version,
        f"{request.resource}/{action}",
        request.target_name,
        request.namespace,
        uid,
    )
    return AccessRequest(target, signed_change)
