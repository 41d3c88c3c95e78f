"""Carries out the steps of an undo, with the caller's own rights."""

from collections.abc import Callable, Iterable, Sequence
from copy import deepcopy
from functools import partial
from itertools import groupby
from typing import TYPE_CHECKING, Final

from countersign.api.names import RBAC
from countersign.cli.kubectl import Cluster, KubectlError, at_once
from countersign.cli.terminal import Terminal, red, yellow
from countersign.features.undo.cli.history_reader import get
from countersign.features.undo.history.entry import CREATE, DELETE, LABEL_ASIDE, UPDATE, Place
from countersign.features.undo.history.field_managers import handed_back
from countersign.features.undo.history.fields import is_our_mark
from countersign.features.undo.history.helm import revision_of
from countersign.features.undo.history.kinds import DEFINITIONS, is_custom
from countersign.features.undo.history.manifests import manifest
from countersign.features.undo.history.plan import MANAGER, Action, Step, step_for
from countersign.kube.document import Json, JsonObject, items, mapping, strings, text, uid_of

if TYPE_CHECKING:
    from countersign.features.undo.cli.journal import Journal, Write

# The API server's words for the address or port of another Service.
_TAKEN: Final = "is already allocated"
_AS_US: Final = f"?fieldManager={MANAGER}"
_ATTEMPTS: Final = 5
_BATCH: Final = 100
# Until the status is back: Strimzi would give the cluster a new ID.
_PAUSED: Final = "strimzi.io/pause-reconciliation"
_RUNNING: Final = ("apps", "batch")
_MADE_ANEW: Final = (
    "secrets",
    "configmaps",
    "services",
    f"rolebindings.{RBAC}",
    "deployments.apps",
    "daemonsets.apps",
    "jobs.batch",
)
"""If a field of these is immutable, `--replace` deletes the object first."""


def _wave(step: Step) -> int:
    """Each object comes after what it needs.

    Secrets come before their owners, which would make new passwords.
    """
    place = step.place
    if step.action is Action.DELETE and revision_of(place.name)[0]:
        return 6  # until then, an interrupted undo knows that it is about a Helm release
    if step.action is Action.DELETE or place.kind == DEFINITIONS:
        return 0
    if place.kind == "resourcequotas" and step.action is Action.BRING_BACK:
        return 5  # a new quota refuses everything until it has counted
    if place.group in _RUNNING or place.kind == "replicationcontrollers":
        return 4
    return (
        3
        if is_custom(place.group)
        else 2
        if place.resource.endswith("rolebindings") or text(step.wanted, "type").endswith("-token")
        else 1
    )


class Restorer:
    """`failed`: the objects that are not as they should be.

    `replace`: whether it may delete an object that it cannot change.
    """

    def __init__(
        self,
        cluster: Cluster,
        terminal: Terminal,
        steps: Sequence[Step],
        journal: "Journal",
        *,
        replace: bool,
        accept_loss: bool,
    ) -> None:
        self._journal = journal
        self._accept_loss = accept_loss
        self._cluster = cluster
        self._terminal = terminal
        self._replace = replace
        # The new UID for each old one.
        self._uids = {uid_of(each.wanted): uid_of(each.live) for each in steps}
        self._written: list[tuple[Step, JsonObject]] = []
        self.failed: set[Place] = set()

    def run(self, steps: Iterable[Step]) -> None:
        for _, wave in groupby(sorted(steps, key=_wave), _wave):
            waiting = list(wave)
            for start in range(0, len(waiting), _BATCH):
                if saved := self._saved(waiting[start : start + _BATCH]):
                    at_once(*(partial(self._attempt, each) for each in saved))
                if len(waiting) > _BATCH:
                    done = min(start + _BATCH, len(waiting))
                    self._terminal.say(
                        f"Processed {done} of {len(waiting)} objects in this stage ..."
                    )

    def _saved(self, steps: Sequence[Step]) -> list[Step]:
        """Save what the steps overwrite or delete. Returns those that may go on."""
        unsaved = self._journal.save([write for each in steps if (write := _write_of(each))])
        for step in (each for each in steps if each.place in unsaved):
            is_loss = step.action is Action.DELETE or step.place.kind == "secrets"
            if is_loss and not self._accept_loss:
                self.fail(
                    step.place,
                    f"Its current contents cannot be saved first: {self._journal.fault}. Copy them yourself if you need them, then run the same command with --accept-loss, which loses them permanently.",
                )
            else:
                self._terminal.say(
                    yellow(
                        f"Warning: continuing without saving the current version of {step.place.words}, so this step cannot be reversed: {self._journal.fault}."
                    )
                )
        return [each for each in steps if each.place not in self.failed]

    def finish(self) -> None:
        """Put the objects under their owners, and their fields under their managers."""
        self._journal.save(
            [
                (step._replace(live={}), CREATE, written)
                for step, written in self._written
                if step.changes and self._is_new(step, written)
            ]
        )
        if self._written:
            at_once(*(partial(self._hand_back, *each) for each in self._written))

    def _is_new(self, step: Step, written: JsonObject) -> bool:
        """Whether this undo, or the interrupted one that it finishes, has created the object."""
        if step.action is Action.FINISH:
            return _was_created(step) and not self._journal.is_known(uid_of(written))
        return uid_of(written) != uid_of(step.live)

    def fail(self, place: Place, why: str) -> None:
        self.failed.add(place)
        self._terminal.say(red(f"Not restored: {place.words}."), f" {why}")

    def remove(self, step: Step) -> None:
        """Save the live object, and delete it. Raises KubectlError."""
        step = step._replace(action=Action.DELETE, live=get(self._cluster, step.place.path))
        if not self._saved([step]):
            raise KubectlError(
                f"{step.place.words} was not replaced, because its current version cannot be saved first. Copy it yourself, then run the same command with --accept-loss."
            )
        self._delete(step)

    def _delete(self, step: Step) -> None:
        options = {
            "kind": "DeleteOptions",
            "apiVersion": "v1",
            "propagationPolicy": "Background",
            "preconditions": {
                member: text(step.live, "metadata", member) for member in ("uid", "resourceVersion")
            },
        }
        self._cluster.raw("delete", step.place.path, options)

    def _attempt(self, step: Step, attempts: int = _ATTEMPTS) -> None:
        try:
            if step.action is Action.DELETE:
                self._delete(step)
                return
            written = self._write(step)
            self._uids[uid_of(step.wanted)] = uid_of(written)
            self._written.append(
                (
                    step,
                    written if not _was_created(step) else self._with_status(step, written),
                )
            )
        except KubectlError as error:
            if error.conflict and attempts:
                self._retry(step, attempts - 1)
            elif error.not_permitted:
                self.fail(
                    step.place,
                    f"{error.answer.splitlines()[-1]}. Ask a cluster administrator to run the same command.",
                )
            elif not (error.not_found and step.action is Action.DELETE):
                self.fail(step.place, str(error))

    def _retry(self, step: Step, attempts: int) -> None:
        """Somebody else wrote first. Plan again, and write only if the step is still the same."""
        live = get(self._cluster, step.place.path)
        if not step.changes:
            return
        again = step_for(
            step.changes, live, created=step.action is Action.DELETE, replace=self._replace
        )
        if step.action is Action.BRING_BACK:
            self._uids[uid_of(step.wanted)] = uid_of(live)
        if again.action is step.action or again.action is Action.REPLACE:
            for each in self._saved([again]):
                self._attempt(each, attempts)

    def _put(self, step: Step) -> JsonObject:
        """It fails with a conflict unless the object is still the version that was saved."""
        answer: JsonObject = self._cluster.raw("replace", step.place.path + _AS_US, _result(step))
        return answer

    def _write(self, step: Step) -> JsonObject:
        if step.action is Action.CHANGE_BACK:
            return self._put(step)
        if step.action is Action.REPLACE:
            try:
                return self._put(step)
            except KubectlError as error:
                if " is invalid" not in error.answer or step.place.kind not in _MADE_ANEW:
                    raise
                if not self._replace:
                    raise KubectlError(
                        "A newer object has this name, and its immutable fields differ. To delete it and restore the original, run the same command with --replace."
                    ) from None
                self.remove(step)
        return step.live if step.action is Action.FINISH else self._create(step)

    def _create(self, step: Step) -> JsonObject:
        made = manifest(step.place, step.wanted)
        if owners := self._owners(step):
            made["metadata"]["ownerReferences"] = owners
        if step.place.group == "kafka.strimzi.io":
            made["metadata"].setdefault("annotations", {})[_PAUSED] = "true"
        try:
            return self._post(step.place, made)
        except KubectlError as error:
            if _TAKEN in error.answer:
                return self._create_elsewhere(step.place, made)
            raise

    def _post(self, place: Place, document: JsonObject) -> JsonObject:
        answer: JsonObject = self._cluster.raw("create", place.collection + _AS_US, document)
        return answer

    def _create_elsewhere(self, place: Place, service: JsonObject) -> JsonObject:
        """Create a Service although other Services have its cluster IP or its node ports.

        It keeps what is still free.
        """
        address: Json = {"clusterIP": None, "clusterIPs": None}
        ports = {
            "ports": [{**port, "nodePort": None} for port in items(service, "spec", "ports")],
            "healthCheckNodePort": None,
        }
        for what, changed in (
            ("a new cluster IP", address),
            ("new node ports", ports),
            ("a new cluster IP and new node ports", address | ports),
        ):
            try:
                made = self._post(place, {**service, "spec": {**service["spec"], **changed}})
            except KubectlError as error:
                if _TAKEN not in error.answer:
                    raise
            else:
                self._terminal.say(
                    f"Service {place.called} was restored with {what}, because another Service now uses the original. Update any client that has the original hard-coded."
                )
                return made
        raise KubectlError(
            "Other Services now use its cluster IP or node ports. Free them, then run the same command again."
        )

    def _with_status(self, step: Step, written: JsonObject) -> JsonObject:
        status = mapping(step.wanted, "status")
        if not is_custom(step.place.group) or not status or status == mapping(written, "status"):
            return written

        def restored(live: Json) -> Json:
            """Conditions that its controller has written in the meantime are newer."""
            newer = items(live, "status", "conditions")
            return {**live, "status": {**status, **({"conditions": newer} if newer else {})}}

        return self._update(step.place, written, restored, "/status")

    def _owners(self, step: Step) -> list[JsonObject]:
        """Those that exist.

        Under an owner that is gone, the garbage collector would delete the object again.
        """
        return [
            {**each, "uid": uid}
            for each in items(step.wanted, "metadata", "ownerReferences")
            if (uid := self._owner(step.place, each))
        ]

    def _owner(self, place: Place, reference: JsonObject) -> str:
        if (old := text(reference, "uid")) not in self._uids:
            kind = f"{text(reference, 'kind')}.{text(reference, 'apiVersion').rpartition('/')[0]}".rstrip(
                "."
            )
            try:
                found = self._cluster.text(
                    "get",
                    f"--namespace={place.namespace}",
                    "-o=jsonpath={.metadata.uid}",
                    "--",
                    kind,
                    text(reference, "name"),
                )
            except KubectlError:
                found = ""
            self._uids[old] = old if found == old else ""
        return self._uids[old]

    def _hand_back(self, step: Step, written: JsonObject) -> None:
        """Otherwise the next server-side apply, such as Helm's, would meet a conflict with our
        field manager.
        """

        def managed(live: Json) -> Json:
            known = [*items(live, "metadata", "managedFields")]
            earlier = [items(each.body, "managedFields") for each in step.changes]
            known = handed_back(known, earlier, MANAGER)
            if _was_created(step):
                known += [
                    each
                    for each in items(step.wanted, "metadata", "managedFields")
                    if text(each, "subresource") != "status"
                ]
            managers = {
                tuple(text(each, key) for key in ("manager", "operation", "subresource")): each
                for each in known
            }
            live["metadata"]["managedFields"] = [
                each for key, each in managers.items() if key[0] != MANAGER
            ] or [{}]
            live["metadata"].get("labels", {}).pop(LABEL_ASIDE, None)
            if _PAUSED not in strings(step.wanted, "metadata", "annotations"):
                live["metadata"].get("annotations", {}).pop(_PAUSED, None)
            return live

        def owned(live: Json) -> Json:
            live["metadata"].setdefault("ownerReferences", self._owners(step))
            return live

        try:
            if (
                _was_created(step)
                and self._owners(step)
                and not items(written, "metadata", "ownerReferences")
            ):
                written = self._update(step.place, written, owned)
            self._update(step.place, written, managed)
        except KubectlError as error:
            self._terminal.say(
                yellow(
                    f"Restored {step.place.words}, but not its owner references or field managers. Fix this error, then run the same command again:"
                ),
                f" {error}",
            )

    def _update(
        self,
        place: Place,
        live: JsonObject,
        change: Callable[[Json], JsonObject],
        subresource: str = "",
    ) -> JsonObject:
        """Controllers write at the same time: after a conflict, change their version."""
        for _ in range(_ATTEMPTS):
            try:
                answer: JsonObject = self._cluster.raw(
                    "replace", place.path + subresource + _AS_US, change(deepcopy(dict(live)))
                )
            except KubectlError as error:
                if not error.conflict:
                    raise
                live = self._cluster.raw("get", place.path)
            else:
                return answer
        raise KubectlError(
            "Another client keeps updating it. Pause that client, then run the same command again."
        )


def _was_created(step: Step) -> bool:
    """Whether it restores a deleted object, rather than fields of the live one."""
    return not uid_of(step.live) or uid_of(step.wanted) != uid_of(step.live)


def _result(step: Step) -> JsonObject:
    if step.action is Action.REPLACE:
        return _replaced(step, deepcopy(dict(step.live)))
    return step.wanted


def _write_of(step: Step) -> "Write | None":
    """None for a step that overwrites nothing."""
    if step.action is Action.DELETE:
        return step, DELETE, {}
    is_update = step.action in (Action.CHANGE_BACK, Action.REPLACE)
    return (step, UPDATE, _result(step)) if is_update else None


def _replaced(step: Step, live: Json) -> Json:
    """The old contents in the live object."""
    made = manifest(step.place, step.wanted)
    for member in ("labels", "annotations"):
        ours = {
            key: value
            for key, value in strings(live, "metadata", member).items()
            if is_our_mark(key)
        }
        live["metadata"][member] = strings(made, "metadata", member) | ours
    made["metadata"] = live["metadata"]
    if step.place.kind == "services":  # nobody can change its address
        made["spec"] |= {member: live["spec"].get(member) for member in ("clusterIP", "clusterIPs")}
    return made
