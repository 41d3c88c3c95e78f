"""Tells the operator's own writes of an admission object from tampering."""

from dataclasses import dataclass

from countersign.kube.document import JsonObject, get_mapping, get_string
from countersign.operator.protection.diff import (
    OWN_FIELD_MANAGER_PREFIX,
    Repair,
    TamperingKind,
    find_last_foreign_field_manager,
    list_differences,
)
from countersign.policies.objects import AdmissionObject


@dataclass(frozen=True, slots=True)
class LastWrite:
    """An admission object as the operator last wrote it.

    `state` has its significant fields, and `version` is the resourceVersion that the write
    produced. `previous_state` is its state before that write. `checked_version` is the newest
    earlier resourceVersion that has been checked for tampering.
    """

    guard: AdmissionObject
    state: JsonObject
    version: int
    previous_state: JsonObject
    checked_version: int

    @classmethod
    def from_response(
        cls,
        admission_object: AdmissionObject,
        response: JsonObject,
        previous_write: LastWrite | None,
        checked_version: int,
    ) -> LastWrite:
        return cls(
            admission_object,
            strip_server_managed_fields(response),
            parse_resource_version(response),
            previous_write.state if previous_write else {},
            checked_version,
        )

    def overwrote_foreign_change(self, document: JsonObject) -> bool:
        """Returns whether this write overwrote a change that somebody else made just before it.

        That is so if `document`, from a watch event, is older than this write, has not been checked
        yet, and shows the result of neither this write nor the previous one.
        """
        return self.checked_version < parse_resource_version(
            document
        ) < self.version and strip_server_managed_fields(document) not in (
            self.state,
            self.previous_state,
        )

    def is_expected_watch_event(self, event: str, document: JsonObject) -> bool:
        """Returns whether a watch event shows the desired state, or a version up to this write."""
        return event != "DELETED" and (
            strip_server_managed_fields(document) == self.state
            or 0 < parse_resource_version(document) <= self.version
        )

    def describe_repair(
        self, tampering: TamperingKind, observed: JsonObject, seconds: float
    ) -> Repair:
        lines: tuple[str, ...] = ()
        by = ""
        if tampering is not TamperingKind.DELETED:
            lines = list_differences(self.state, strip_server_managed_fields(observed))
            by = find_last_foreign_field_manager(observed, OWN_FIELD_MANAGER_PREFIX)
        return Repair(
            kind=self.guard.kind,
            name=self.guard.name,
            collection=self.guard.collection,
            what=tampering,
            lines=lines,
            by=by,
            seconds=seconds,
        )


def strip_server_managed_fields(document: JsonObject) -> JsonObject:
    """Return an admission object without the fields that the API server maintains."""
    metadata = get_mapping(document, "metadata")
    keys = ("labels", "annotations", "ownerReferences", "finalizers", "deletionTimestamp")
    preserved = {key: metadata[key] for key in keys if metadata.get(key)}
    return {
        "metadata": preserved,
        "spec": document.get("spec"),
        "webhooks": document.get("webhooks"),
    }


def parse_resource_version(document: JsonObject) -> int:
    """Returns the resourceVersion as a number, which increases within one kind (KEP-5504).

    Returns 0, which means unknown, if it is not numeric.
    """
    written = get_string(document, "metadata", "resourceVersion")
    return int(written) if written.isdecimal() else 0
