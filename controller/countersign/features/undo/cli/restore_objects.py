"""Executes the steps of an undo, with the caller's own permissions."""

from collections.abc import Callable, Iterable, Sequence
from copy import deepcopy
from functools import partial
from itertools import groupby
from typing import TYPE_CHECKING, Final

from countersign.api.names import LABEL_ASIDE, RBAC
from countersign.cli.kubectl import KubectlClient, KubectlError, run_concurrently
from countersign.cli.terminal import Terminal, style_red, style_yellow
from countersign.features.undo.cli.data_owners import check_replacement_spares_pvcs
from countersign.features.undo.cli.live_objects import get_object_or_empty
from countersign.features.undo.history.entry import (
    CREATE,
    DELETE,
    UPDATE,
    ObjectLocation,
)
from countersign.features.undo.history.field_managers import restore_field_managers
from countersign.features.undo.history.fields import is_countersign_metadata_key
from countersign.features.undo.history.kinds import DEFINITIONS, is_custom_resource_group
from countersign.features.undo.history.manifests import build_restore_manifest
from countersign.features.undo.history.plan import (
    MALFORMED,
    UNDO_FIELD_MANAGER,
    UndoAction,
    UndoStep,
    plan_undo_step,
)
from countersign.features.undo.history.validation import MALFORMED_DATA_ERRORS
from countersign.kube.document import (
    Json,
    JsonObject,
    get_list,
    get_mapping,
    get_string,
    get_string_map,
    get_uid,
)

if TYPE_CHECKING:
    from countersign.features.undo.cli.journal import PlannedWrite, UndoJournal

# The API server's error text when another Service has the cluster IP or node port.
_ALREADY_ALLOCATED: Final = "is already allocated"
_FIELD_MANAGER_QUERY: Final = f"?fieldManager={UNDO_FIELD_MANAGER}"
_MAX_ATTEMPTS: Final = 5
_BATCH_SIZE: Final = 100
# This annotation pauses Strimzi until the Kafka resource's status is restored. Otherwise Strimzi
# would give the Kafka cluster a new ID.
_STRIMZI_PAUSE_ANNOTATION: Final = "strimzi.io/pause-reconciliation"
_WORKLOAD_GROUPS: Final = ("apps", "batch")
_RECREATABLE_KINDS: Final = (
    "secrets",
    "configmaps",
    "services",
    f"rolebindings.{RBAC}",
    "deployments.apps",
    "daemonsets.apps",
    "jobs.batch",
)
"""If a field of one of these kinds is immutable, `--replace` deletes and recreates the object."""


def _get_dependency_sort_key(step: UndoStep) -> int:
    """Orders the steps so that each object comes after its dependencies.

    Secrets come before their owners, which would otherwise generate new passwords.
    """
    place = step.place
    if step.action is UndoAction.DELETE and step.revision:
        # Delete Helm's release records last, so that an interrupted undo can still tell that it
        # concerns a Helm release
        return 6
    if step.action is UndoAction.DELETE or place.qualified_resource == DEFINITIONS:
        return 0
    if place.qualified_resource == "resourcequotas" and step.action is UndoAction.RESTORE:
        # Restore ResourceQuotas late, because a new quota denies everything until its usage is
        # computed
        return 5
    if place.group in _WORKLOAD_GROUPS or place.qualified_resource == "replicationcontrollers":
        return 4
    return (
        3
        if is_custom_resource_group(place.group)
        else 2
        if place.resource.endswith("rolebindings")
        or get_string(step.wanted, "type").endswith("-token")
        else 1
    )


class ObjectRestorer:
    """Writes the steps of an undo to the cluster.

    `failed` collects the objects that could not be restored. `replace` allows it to delete an
    object that it cannot update.
    """

    def __init__(
        self,
        cluster: KubectlClient,
        terminal: Terminal,
        steps: Sequence[UndoStep],
        journal: "UndoJournal",
        *,
        replace: bool,
        accept_loss: bool,
    ) -> None:
        self._journal = journal
        self._accept_loss = accept_loss
        self._cluster = cluster
        self._terminal = terminal
        self._replace = replace
        # Maps each object's old UID to its new one.
        self._uids = {get_uid(each.wanted): get_uid(each.live) for each in steps}
        self._written: list[tuple[UndoStep, JsonObject]] = []
        self.failed: set[ObjectLocation] = set()

    def apply_undo_steps(self, steps: Iterable[UndoStep]) -> None:
        for _, wave in groupby(
            sorted(steps, key=_get_dependency_sort_key), _get_dependency_sort_key
        ):
            waiting = list(wave)
            for start in range(0, len(waiting), _BATCH_SIZE):
                if saved := self._back_up_live_objects(waiting[start : start + _BATCH_SIZE]):
                    run_concurrently(*(partial(self._apply_step, each) for each in saved))
                if len(waiting) > _BATCH_SIZE:
                    done = min(start + _BATCH_SIZE, len(waiting))
                    self._terminal.print_line(
                        f"Processed {done} of {len(waiting)} objects in this stage ..."
                    )

    def _back_up_live_objects(self, steps: Sequence[UndoStep]) -> list[UndoStep]:
        """Records in the history what the steps will overwrite or delete.

        Returns the steps that may proceed.
        """
        unsaved = self._journal.record_writes(
            [write for each in steps if (write := _build_planned_overwrite(each))]
        )
        for step in (each for each in steps if each.place in unsaved):
            is_loss = step.action is UndoAction.DELETE or step.place.qualified_resource == "secrets"
            if is_loss and not self._accept_loss:
                self.report_restore_failure(
                    step.place,
                    f"Its current contents cannot be saved first: {self._journal.fault}. Copy them yourself if you need them, then run the same command with --accept-loss, which loses them permanently.",
                )
            else:
                self._terminal.print_line(
                    style_yellow(
                        f"Warning: continuing without saving the current version of {step.place.display_name}, so this step cannot be reversed: {self._journal.fault}."
                    )
                )
        return [each for each in steps if each.place not in self.failed]

    def finalize_restored_objects(self) -> None:
        """Records the created objects in the history, and restores owners and field managers."""
        self._journal.record_writes(
            [
                (step._replace(live={}), CREATE, written)
                for step, written in self._written
                if step.changes and self._is_created_by_undo(step, written)
            ]
        )
        if self._written:
            run_concurrently(
                *(partial(self._restore_owners_and_field_managers, *each) for each in self._written)
            )

    def _is_created_by_undo(self, step: UndoStep, written_object: JsonObject) -> bool:
        """Whether this undo, or the interrupted one that it finishes, has created the object."""
        if step.action is UndoAction.FINISH:
            return _recreates_deleted_object(step) and not self._journal.has_history_entry(
                get_uid(written_object)
            )
        return get_uid(written_object) != get_uid(step.live)

    def report_restore_failure(self, place: ObjectLocation, reason: str) -> None:
        self.failed.add(place)
        self._terminal.print_line(style_red(f"Not restored: {place.display_name}."), f" {reason}")

    def back_up_and_delete(self, step: UndoStep) -> None:
        """Records the live object in the history, and deletes it. Raises KubectlError."""
        step = step._replace(
            action=UndoAction.DELETE, live=get_object_or_empty(self._cluster, step.place.api_path)
        )
        if not self._back_up_live_objects([step]):
            raise KubectlError(
                f"{step.place.display_name} was not replaced, because its current version cannot be saved first. Copy it yourself, then run the same command with --accept-loss."
            )
        self._delete_object(step)

    def _delete_object(self, step: UndoStep) -> None:
        options = {
            "kind": "DeleteOptions",
            "apiVersion": "v1",
            "propagationPolicy": "Background",
            "preconditions": {
                member: get_string(step.live, "metadata", member)
                for member in ("uid", "resourceVersion")
            },
        }
        self._cluster.send_raw_request("delete", step.place.api_path, options)

    def _apply_step(self, step: UndoStep, attempts: int = _MAX_ATTEMPTS) -> None:
        try:
            if step.action is UndoAction.DELETE:
                self._delete_object(step)
                return
            written = self._recreate_or_update_object(step)
            self._uids[get_uid(step.wanted)] = get_uid(written)
            self._written.append(
                (
                    step,
                    written
                    if not _recreates_deleted_object(step)
                    else self._restore_status(step, written),
                )
            )
        except MALFORMED_DATA_ERRORS:
            self.report_restore_failure(step.place, f"{MALFORMED[:1].upper()}{MALFORMED[1:]}.")
        except KubectlError as error:
            if error.is_conflict and attempts:
                self._replan_step_after_write_conflict(step, attempts - 1)
            elif error.is_rbac_denial:
                self.report_restore_failure(
                    step.place,
                    f"{error.answer.splitlines()[-1]}. Ask a cluster administrator to run the same command.",
                )
            elif not (error.is_not_found and step.action is UndoAction.DELETE):
                self.report_restore_failure(step.place, str(error))

    def _replan_step_after_write_conflict(self, step: UndoStep, attempts: int) -> None:
        """Plans a step again after somebody else has changed its object first.

        It writes only if the new action is the same as before, or is REPLACE.
        """
        try:
            live = get_object_or_empty(self._cluster, step.place.api_path)
        except KubectlError as error:
            self.report_restore_failure(step.place, str(error))
            return
        if not step.changes:
            return
        again = plan_undo_step(
            step.changes, live, created=step.action is UndoAction.DELETE, replace=self._replace
        )
        if step.action is UndoAction.RESTORE:
            self._uids[get_uid(step.wanted)] = get_uid(live)
        if again.action is step.action or again.action is UndoAction.REPLACE:
            for each in self._back_up_live_objects([again]):
                self._apply_step(each, attempts)

    def _put_object(self, step: UndoStep) -> JsonObject:
        """Updates the object, provided that it still has the resourceVersion that was backed up.

        Otherwise the update fails with a conflict.
        """
        answer: JsonObject = self._cluster.send_raw_request(
            "replace", step.place.api_path + _FIELD_MANAGER_QUERY, _build_updated_object(step)
        )
        return answer

    def _recreate_or_update_object(self, step: UndoStep) -> JsonObject:
        if step.action is UndoAction.REVERT:
            return self._put_object(step)
        if step.action is UndoAction.REPLACE:
            try:
                return self._put_object(step)
            except KubectlError as error:
                if (
                    " is invalid" not in error.answer
                    or step.place.qualified_resource not in _RECREATABLE_KINDS
                ):
                    raise
                if not self._replace:
                    raise KubectlError(
                        "A newer object has this name, and its immutable fields differ. To delete it and restore the original, run the same command with --replace."
                    ) from None
                check_replacement_spares_pvcs(self._cluster, step)
                self.back_up_and_delete(step)
        return step.live if step.action is UndoAction.FINISH else self._recreate_object(step)

    def _recreate_object(self, step: UndoStep) -> JsonObject:
        made = build_restore_manifest(step.place, step.wanted)
        if owners := self._resolve_owner_references(step):
            made["metadata"]["ownerReferences"] = owners
        if step.place.group == "kafka.strimzi.io":
            made["metadata"].setdefault("annotations", {})[_STRIMZI_PAUSE_ANNOTATION] = "true"
        try:
            return self._post_object(step.place, made)
        except KubectlError as error:
            if _ALREADY_ALLOCATED in error.answer:
                return self._create_service_with_new_addresses(step.place, made)
            raise

    def _post_object(self, place: ObjectLocation, document: JsonObject) -> JsonObject:
        answer: JsonObject = self._cluster.send_raw_request(
            "create", place.collection_path + _FIELD_MANAGER_QUERY, document
        )
        return answer

    def _create_service_with_new_addresses(
        self, place: ObjectLocation, service: JsonObject
    ) -> JsonObject:
        """Creates a Service whose old cluster IP or node ports now belong to other Services.

        It keeps whichever of the two is still free.
        """
        address: Json = {"clusterIP": None, "clusterIPs": None}
        ports = {
            "ports": [{**port, "nodePort": None} for port in get_list(service, "spec", "ports")],
            "healthCheckNodePort": None,
        }
        for what, changed in (
            ("a new cluster IP", address),
            ("new node ports", ports),
            ("a new cluster IP and new node ports", address | ports),
        ):
            try:
                made = self._post_object(place, {**service, "spec": {**service["spec"], **changed}})
            except KubectlError as error:
                if _ALREADY_ALLOCATED not in error.answer:
                    raise
            else:
                self._terminal.print_line(
                    f"Service {place.namespaced_name} was restored with {what}, because another Service now uses the original. Update any client that has the original hard-coded."
                )
                return made
        raise KubectlError(
            "Other Services now use its cluster IP or node ports (kubectl get services -A shows which). If their owners can move them to other addresses, run the same command again afterwards."
        )

    def _restore_status(self, step: UndoStep, written_object: JsonObject) -> JsonObject:
        status = get_mapping(step.wanted, "status")
        if (
            not is_custom_resource_group(step.place.group)
            or not status
            or status == get_mapping(written_object, "status")
        ):
            return written_object

        def merge_old_status(live_object: Json) -> Json:
            """Sets the old status, but keeps any conditions that the live object has.

            The object's controller has written them in the meantime, so they are newer.
            """
            newer = get_list(live_object, "status", "conditions")
            return {**live_object, "status": {**status, **({"conditions": newer} if newer else {})}}

        return self._update_with_retry(step.place, written_object, merge_old_status, "/status")

    def _resolve_owner_references(self, step: UndoStep) -> list[JsonObject]:
        """The ownerReferences whose owners exist, with their current UIDs.

        With a reference to a missing owner, the garbage collector would delete the object again.
        """
        return [
            {**each, "uid": uid}
            for each in get_list(step.wanted, "metadata", "ownerReferences")
            if (uid := self._find_owner_uid(step.place, each))
        ]

    def _find_owner_uid(self, place: ObjectLocation, reference: JsonObject) -> str:
        if (old := get_string(reference, "uid")) not in self._uids:
            kind = f"{get_string(reference, 'kind')}.{get_string(reference, 'apiVersion').rpartition('/')[0]}".rstrip(
                "."
            )
            try:
                found = self._cluster.run_text(
                    "get",
                    f"--namespace={place.namespace}",
                    "-o=jsonpath={.metadata.uid}",
                    "--",
                    kind,
                    get_string(reference, "name"),
                )
            except KubectlError:
                found = ""
            self._uids[old] = old if found == old else ""
        return self._uids[old]

    def _restore_owners_and_field_managers(
        self, step: UndoStep, written_object: JsonObject
    ) -> None:
        """Restores the object's old field managers, and any ownerReferences that it still lacks.

        Otherwise the next server-side apply, such as Helm's, would conflict with our field manager.
        """

        def set_old_field_managers(live_object: Json) -> Json:
            known = [*get_list(live_object, "metadata", "managedFields")]
            earlier = [get_list(each.body, "managedFields") for each in step.changes]
            known = restore_field_managers(known, earlier, UNDO_FIELD_MANAGER)
            if _recreates_deleted_object(step):
                known += [
                    each
                    for each in get_list(step.wanted, "metadata", "managedFields")
                    if get_string(each, "subresource") != "status"
                ]
            managers = {
                tuple(
                    get_string(each, key) for key in ("manager", "operation", "subresource")
                ): each
                for each in known
            }
            live_object["metadata"]["managedFields"] = [
                each for key, each in managers.items() if key[0] != UNDO_FIELD_MANAGER
            ] or [{}]
            live_object["metadata"].get("labels", {}).pop(LABEL_ASIDE, None)
            if _STRIMZI_PAUSE_ANNOTATION not in get_string_map(
                step.wanted, "metadata", "annotations"
            ):
                live_object["metadata"].get("annotations", {}).pop(_STRIMZI_PAUSE_ANNOTATION, None)
            return live_object

        def set_old_owners(live_object: Json) -> Json:
            live_object["metadata"].setdefault(
                "ownerReferences", self._resolve_owner_references(step)
            )
            return live_object

        try:
            if (
                _recreates_deleted_object(step)
                and self._resolve_owner_references(step)
                and not get_list(written_object, "metadata", "ownerReferences")
            ):
                written_object = self._update_with_retry(step.place, written_object, set_old_owners)
            self._update_with_retry(step.place, written_object, set_old_field_managers)
        except (KubectlError, *MALFORMED_DATA_ERRORS) as error:
            self._terminal.print_line(
                style_yellow(
                    f"Restored {step.place.display_name}, but not its owner references or field managers. Fix this error, then run the same command again:"
                ),
                f" {error}",
            )

    def _update_with_retry(
        self,
        place: ObjectLocation,
        live_object: JsonObject,
        mutate: Callable[[Json], JsonObject],
        subresource: str = "",
    ) -> JsonObject:
        """Updates the object with the result of `mutate`, and tries again after a conflict.

        Controllers write concurrently, so each new attempt reads their version and applies the
        change to it.
        """
        for _ in range(_MAX_ATTEMPTS):
            try:
                answer: JsonObject = self._cluster.send_raw_request(
                    "replace",
                    place.api_path + subresource + _FIELD_MANAGER_QUERY,
                    mutate(deepcopy(dict(live_object))),
                )
            except KubectlError as error:
                if not error.is_conflict:
                    raise
                live_object = self._cluster.send_raw_request("get", place.api_path)
            else:
                return answer
        raise KubectlError(
            "Another client keeps updating it. Pause that client, then run the same command again."
        )


def _recreates_deleted_object(step: UndoStep) -> bool:
    """Whether the step restores a deleted object, rather than fields of the live one."""
    return not get_uid(step.live) or get_uid(step.wanted) != get_uid(step.live)


def _build_updated_object(step: UndoStep) -> JsonObject:
    if step.action is UndoAction.REPLACE:
        return _build_replacement_object(step, deepcopy(dict(step.live)))
    return step.wanted


def _build_planned_overwrite(step: UndoStep) -> "PlannedWrite | None":
    """None for a step that overwrites nothing."""
    if step.action is UndoAction.DELETE:
        return step, DELETE, {}
    is_update = step.action in (UndoAction.REVERT, UndoAction.REPLACE)
    return (step, UPDATE, _build_updated_object(step)) if is_update else None


def _build_replacement_object(step: UndoStep, live_object: Json) -> Json:
    """Returns the old contents, labels and annotations, with the live object's other metadata.

    Countersign's own labels and annotations keep their live values.
    """
    made = build_restore_manifest(step.place, step.wanted)
    for member in ("labels", "annotations"):
        ours = {
            key: value
            for key, value in get_string_map(live_object, "metadata", member).items()
            if is_countersign_metadata_key(key)
        }
        live_object["metadata"][member] = get_string_map(made, "metadata", member) | ours
    made["metadata"] = live_object["metadata"]
    if step.place.qualified_resource == "services":  # A Service's cluster IP is immutable
        made["spec"] = {
            **get_mapping(made, "spec"),
            **{member: live_object["spec"].get(member) for member in ("clusterIP", "clusterIPs")},
        }
    return made
