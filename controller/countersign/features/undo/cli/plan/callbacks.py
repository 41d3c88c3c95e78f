"""Says where an object makes the API server call a webhook, and for which requests.

Such objects are webhook configurations, APIServices, and CRDs with a conversion webhook. One that
is restored without its Service can block those requests (apply/webhooks.py).
"""

from collections.abc import Sequence
from typing import Final, NamedTuple

from countersign.features.undo.history.entry import ObjectLocation
from countersign.features.undo.history.kinds import DEFINITIONS
from countersign.features.undo.history.validation import is_valid_place
from countersign.kube.document import JsonObject, get_list, get_mapping, get_string

ADMISSION_GROUP: Final = "admissionregistration.k8s.io"
API_SERVICES: Final = "apiservices.apiregistration.k8s.io"


class Callback(NamedTuple):
    """A call that the API server makes to a Service while it handles certain requests."""

    source: ObjectLocation
    """The object that configures the call."""
    service: ObjectLocation
    kinds: Sequence[tuple[str, str]]
    """The API groups and resources whose writes wait for the Service. Either may be `*`."""
    is_required: bool = True
    """Whether those writes fail while the Service does not answer."""

    def intercepts(self, group: str, resource: str) -> bool:
        """Whether a write to this resource may make the API server call the Service.

        Operations, selectors and conditions are ignored, so the answer may be yes too often.
        """
        return any(
            rule_group in ("*", group) and rule_resource in ("*", "*/*", resource)
            for rule_group, rule_resource in self.kinds
        )


def list_callbacks(place: ObjectLocation, document: JsonObject) -> list[Callback]:
    """Returns the calls to Services that the object configures. Calls to a URL are left out."""
    callbacks = []
    if place.group == ADMISSION_GROUP:
        for webhook in get_list(document, "webhooks"):
            service = _locate_service(get_mapping(webhook, "clientConfig"))
            is_required = get_string(webhook, "failurePolicy") != "Ignore"
            callbacks.append(Callback(place, service, _list_kinds(webhook), is_required))
    elif place.qualified_resource == API_SERVICES:
        spec = get_mapping(document, "spec")
        callbacks.append(Callback(place, _locate_service(spec), [(get_string(spec, "group"), "*")]))
    elif place.qualified_resource == DEFINITIONS:
        config = get_mapping(document, "spec", "conversion", "webhook", "clientConfig")
        resource, _, group = place.name.partition(".")
        callbacks.append(Callback(place, _locate_service(config), [(group, resource)]))
    # A forged or malformed name must not become part of a URL.
    return [
        callback
        for callback in callbacks
        if callback.service.namespace and is_valid_place(callback.service)
    ]


def _locate_service(config: JsonObject) -> ObjectLocation:
    namespace = get_string(config, "service", "namespace")
    return ObjectLocation("", "v1", "services", namespace, get_string(config, "service", "name"))


def _list_kinds(webhook: JsonObject) -> list[tuple[str, str]]:
    kinds = []
    for rule in get_list(webhook, "rules"):
        for group in get_list(rule, "apiGroups"):
            kinds += [(str(group), str(resource)) for resource in get_list(rule, "resources")]
    return kinds
