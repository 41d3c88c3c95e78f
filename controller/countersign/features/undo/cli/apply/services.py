"""Decides which addresses and ports a restored Service asks for.

Clients may have its old cluster IP and node ports hard-coded, so it asks for those. If another
Service has taken one, it gives up only that one, and the API server allocates a new value.
"""

import re
from collections.abc import Iterator
from typing import Final

from countersign.cli.cluster.status import Status
from countersign.kube.document import Json, JsonObject, copy_json, get_list, get_mapping, get_string

_ADDRESS_FIELDS: Final = ("clusterIP", "clusterIPs", "ipFamilies", "ipFamilyPolicy")
_HEALTH_PORT: Final = "healthCheckNodePort"
_NODE_PORT_FIELD: Final = re.compile(r"spec\.ports\[(\d+)\]\.nodePort")


def is_load_balancer(document: JsonObject) -> bool:
    return get_string(document, "spec", "type") == "LoadBalancer"


def keep_immutable_values(wanted: JsonObject, live: JsonObject) -> Json:
    """Returns the wanted spec, with the live values of the fields that an update cannot change.

    So the Service can be updated in place. A new Service would get a new load balancer.
    """
    kept: list[str] = []
    if "ExternalName" not in (get_string(wanted, "spec", "type"), get_string(live, "spec", "type")):
        kept += _ADDRESS_FIELDS
    if is_load_balancer(wanted) and is_load_balancer(live):
        kept.append("loadBalancerClass")
    spec = dict(get_mapping(wanted, "spec"))
    if spec.get(_HEALTH_PORT) and live["spec"].get(_HEALTH_PORT):
        kept.append(_HEALTH_PORT)
    for field in kept:
        spec.pop(field, None)
        if field in live["spec"]:
            spec[field] = live["spec"][field]
    return spec


def give_up_taken_value(service: JsonObject, status: Status) -> Json | None:
    """Returns the Service without the one address or port that the API server could not allocate.

    Returns None if the request has failed for another reason.
    """
    changed: Json = copy_json(dict(service))
    spec = changed.get("spec", {})
    # The API server reports this one as an internal error, without a field.
    if "failed to allocate requested HealthCheck NodePort" in status.message:
        spec.pop(_HEALTH_PORT, None)
    for cause in status.causes:
        if "allocate" not in cause.message:
            continue
        if cause.field.startswith("spec.clusterIP"):
            spec.pop("clusterIP", None)
            spec.pop("clusterIPs", None)
        elif port_field := _NODE_PORT_FIELD.fullmatch(cause.field):
            taken = spec["ports"][int(port_field[1])].get("nodePort")
            for port in spec["ports"]:  # TCP and UDP may share it.
                if port.get("nodePort") == taken:
                    port.pop("nodePort", None)
    if changed == service:
        return None
    return changed


def describe_other_values(wanted: JsonObject, written: JsonObject) -> Iterator[str]:
    """Yields a phrase for each changed value, such as `node port 31000 instead of 30001`."""
    old = get_mapping(wanted, "spec")
    new = get_mapping(written, "spec")
    values = [
        ("cluster IP", old.get("clusterIP"), new.get("clusterIP")),
        ("health check port", old.get(_HEALTH_PORT), new.get(_HEALTH_PORT)),
        ("load balancer class", old.get("loadBalancerClass"), new.get("loadBalancerClass")),
    ]
    for old_port, new_port in zip(get_list(old, "ports"), get_list(new, "ports"), strict=False):
        values.append(("node port", old_port.get("nodePort"), new_port.get("nodePort")))
    for name, before, after in dict.fromkeys(values):
        if before and after != before:
            yield f"{name} {after or 'none'} instead of {before}"
