"""The order of an undo: the old signatures end, then come namespaces, claims with their old
volumes, and the rest.
"""

from collections.abc import Iterable, Sequence
from datetime import datetime
from typing import NamedTuple

from countersign.api.names import ANNOTATION_CREATED_BY, OWN_WORK, PERSON
from countersign.cli.kubectl import Cluster, KubectlError
from countersign.cli.terminal import Terminal, yellow
from countersign.features.undo.cli.history_reader import Store, everything, get, look
from countersign.features.undo.cli.restore_claims import bring_claims, give, put_claims_aside, uses
from countersign.features.undo.cli.restore_objects import Restorer
from countersign.features.undo.cli.retained_records import (
    Record,
    ask,
    is_ending,
    present,
    revoke,
    until,
)
from countersign.features.undo.history.entry import Place
from countersign.features.undo.history.evidence import Change
from countersign.features.undo.history.helm import (
    new_records,
    revision_of,
    with_release,
    without_reinstalled,
)
from countersign.features.undo.history.kinds import CLAIMS
from countersign.features.undo.history.plan import WRITING, Action, Step, has_all, plan, step_for
from countersign.kube.document import JsonObject, items, name_of, text, uid_of
from countersign.kube.errors import CountersignError
from countersign.kube.times import parse_time
from countersign.presentation.change_requests import in_one_unit

_AGAIN = "Use `kubectl describe` to see what blocks the deletion, such as a finalizer. Then run the same command again."


class Wishes(NamedTuple):
    """The flags of `undo`."""

    yes: bool = False
    created: bool = False
    into_existing: bool = False
    replace: bool = False
    privileged: bool = False
    accept_loss: bool = False
    without: Sequence[str] = ()


def agree(terminal: Terminal, question: str, option: str) -> None:
    """Raises CountersignError unless the person says yes."""
    if ask(terminal, f"{question} [y/N] ", option).lower() not in ("y", "yes"):
        raise CountersignError("Cancelled. Nothing was changed.")


def wait_for_the_end(cluster: Cluster, terminal: Terminal, record: Record) -> None:
    """Wait until the deletion is complete: only then does the history have all of it.

    Raises CountersignError.
    """
    uid, claims = (
        text(record.target, "uid"),
        [each.entry.place for each in record.copies() if each.entry.place.kind == CLAIMS],
    )
    if record.resource == CLAIMS:
        _check_unused(
            cluster,
            [place for place, each in look(cluster, claims).items() if each and is_ending(each)],
        )

    def is_over() -> bool:
        target = present(
            cluster,
            record.resource,
            [text(record.target, "name")],
            text(record.target, "namespace"),
        )
        namespaces, left = (
            present(cluster, "namespaces", record.namespaces),
            list(filter(None, look(cluster, claims).values())),
        )
        owners = {
            text(owner, "uid")
            for claim in left
            for owner in items(claim, "metadata", "ownerReferences")
        }
        # Shortly after its owner is gone, the garbage collector deletes a claim.
        return not any(map(is_ending, [*target, *namespaces, *left])) and (
            uid in map(uid_of, target) or uid not in owners
        )

    until(terminal, is_over, f"the deletion of {record.words} is complete", _AGAIN)


def _check_unused(cluster: Cluster, claims: Iterable[Place]) -> None:
    """Raises CountersignError if a pod holds up the deletion of a claim. Waiting would not help."""
    for claim in claims:
        for pod in everything(cluster, claim._replace(resource="pods").collection):
            if not is_ending(pod) and any(
                text(each, "persistentVolumeClaim", "claimName") == claim.name
                for each in items(pod, "spec", "volumes")
            ):
                raise CountersignError(
                    f"PVC {claim.called} is terminating, but pod {name_of(pod)} still uses it. Its data is safe. It can be restored only after Kubernetes has finished deleting it. "
                    "At a convenient time, scale that pod's workload to zero, then run the same command again."
                )


class Run:
    """`kept`: all records, the newest first. The methods raise CountersignError."""

    def __init__(
        self,
        cluster: Cluster,
        terminal: Terminal,
        kept: Sequence[Record],
        wishes: Wishes,
        now: datetime,
        store: Store,
    ) -> None:
        from countersign.features.undo.cli.journal import Journal  # noqa: PLC0415  # the plugin starts faster without it

        self.journal = Journal(cluster, store)
        self._has_history = store.is_installed
        self._cluster = cluster
        self._terminal = terminal
        self._kept = kept
        self._wishes = wishes
        self._now = now

    def plan(self, changes: Sequence[Change]) -> list[Step]:
        live = look(self._cluster, (each.entry.place for each in changes))
        steps = plan(changes, live, created=self._wishes.created, replace=self._wishes.replace)
        releases = {
            (each.place.namespace, revision_of(each.place.name)[0]): each.place
            for each in new_records(steps)
        }
        for (_, release), record in releases.items():
            try:
                found = list(
                    everything(self._cluster, record.collection, f"owner=helm,name={release}")
                )
            except KubectlError as error:
                if not error.forbidden:
                    raise
                found = []
            steps = with_release(steps, record, found)
        return without_reinstalled(steps)

    def read_back(self, steps: Sequence[Step]) -> list[Step]:
        """For each step, what would still be to do, by the objects as they are now."""
        # A PVC that differed may have got its old volume.
        written = {each.place for each in steps if each.action in (*WRITING, Action.DIFFERS)}
        live = look(self._cluster, written)

        def again(step: Step) -> Step:
            if (found := live[step.place]) is None:
                return step.leave(
                    "you do not have permission to read it. Ask a cluster administrator to run the same command"
                )
            if step.action is Action.DELETE:
                if found and uid_of(found) == uid_of(step.live) and not is_ending(found):
                    return step.leave(
                        "it still exists after its deletion. Run the same command again"
                    )
                return step._replace(action=Action.NOTHING, left="")
            after = (
                step_for(step.changes, found)
                if step.changes
                else step._replace(action=Action.NOTHING)
            )
            is_created = step.action is Action.BRING_BACK and after.action is Action.DIFFERS
            if is_created and has_all(step.place, step.wanted, found):
                action = Action.STAYS if step.left else Action.NOTHING
                return after._replace(action=action, left=step.left)
            if step.action is Action.REPLACE and after.action is Action.DIFFERS:
                return after.leave(
                    "it differs from its previous version again, probably because a controller changed it. Fix it in that controller's configuration"
                )
            if after.action in WRITING and after.action is not Action.FINISH:
                return after.leave(
                    "it still differs from its previous version. Run the same command again, or fix it with kubectl edit"
                )
            return after

        return [again(each) if each.place in written else each for each in steps]

    def carry_out(self, steps: Sequence[Step], signed: Sequence[Record]) -> set[Place]:
        """`signed`: the deletions that are undone whole. Returns the objects that failed."""
        cluster, terminal = self._cluster, self._terminal
        steps = self._when_gone(steps)
        restorer = Restorer(
            cluster,
            terminal,
            steps,
            self.journal,
            replace=self._wishes.replace,
            accept_loss=self._wishes.accept_loss,
        )
        namespaces = self._namespaces(restorer, steps, signed)
        for record in signed:
            give(cluster, record, namespaces)
        written = {uid_of(each.live) for each in steps if each.action in WRITING}
        touched = {*namespaces.values(), *written}
        revoke(
            cluster,
            terminal,
            [
                each
                for each in self._kept
                if text(each.target, "uid") in touched
                and not each.name.startswith(OWN_WORK)
                # An approval that this person got for a step of this undo is about to be used.
                and not (
                    text(each.target, "uid") in written
                    and text(each.told, "requester") == self.journal.username
                )
            ],
            self._now,
            wait=self._has_history,
        )
        steps = [
            each
            for each in steps
            if each.place.kind != "namespaces" or each.action is not Action.BRING_BACK
        ]
        if any(each.place.kind == CLAIMS and each.action is Action.REPLACE for each in steps):
            users = put_claims_aside(cluster, terminal, restorer, self._kept, steps)
            removed = {each.place for each in users} | {
                place
                for place, each in look(
                    cluster,
                    (
                        each.place
                        for each in steps
                        if each.place.kind == CLAIMS and each.action is Action.REPLACE
                    ),
                ).items()
                if not each or is_ending(each)
            }
            steps = self._when_gone(
                [
                    each._replace(action=Action.BRING_BACK) if each.place in removed else each
                    for each in steps
                ]
            )
        claims = {
            each.place: each
            for each in steps
            if each.place.kind == CLAIMS
            and each.wanted
            and each.action not in (Action.CHANGE_BACK, Action.CANNOT)
            and uid_of(each.live) != (uid_of(each.wanted) or None)
        }
        bring_claims(cluster, terminal, restorer, self._kept, list(claims.values()), namespaces)
        lacking = [place.called for place in restorer.failed]
        steps = [each for each in steps if each.place not in claims]
        for step in steps:
            if step.action is Action.CANNOT:
                restorer.fail(step.place, f"{step.note[:1].upper()}{step.note[1:]}.")
            elif step.action is Action.BRING_BACK and (
                needed := sorted(claim for claim in lacking if uses(step.wanted, claim))
            ):
                restorer.fail(
                    step.place,
                    f"It would start without the data of PVC {', '.join(needed)}. Fix the error for that PVC above, then run the same command again.",
                )
        restorer.run(
            [each for each in steps if each.action in WRITING and each.place not in restorer.failed]
        )
        restorer.finish()
        return restorer.failed

    def _when_gone(self, steps: Sequence[Step]) -> list[Step]:
        """The steps, once the objects that are being deleted have given up their names."""
        ending = {each.place for each in steps if each.action is Action.BRING_BACK and each.live}
        what = f"the deletion of {', '.join(sorted(each.words for each in ending))} is complete"
        until(
            self._terminal,
            lambda: (
                not any(each and is_ending(each) for each in look(self._cluster, ending).values())
            ),
            what,
            _AGAIN,
        )
        return [each._replace(live={}) if each.place in ending else each for each in steps]

    def _namespaces(
        self, restorer: Restorer, steps: Sequence[Step], signed: Sequence[Record]
    ) -> dict[str, str]:
        """The UIDs of the namespaces that get something back, by name.

        Those that are missing are created.
        """
        coming = [each for each in steps if each.action in (*WRITING, Action.DIFFERS)]
        names = {each.place.home for each in coming} | {
            name for each in signed for name in each.namespaces
        }
        places = [Place("", "v1", "namespaces", "", name) for name in sorted(names) if name]
        found, own = look(self._cluster, places), {each.place: each for each in coming}
        for place, there in found.items():
            if there and not (self._wishes.into_existing or self._wishes.replace):
                self._check_same(
                    there, [each for each in coming if each.place.namespace == place.name]
                )
        bare = {"apiVersion": "v1", "kind": "Namespace"}
        restorer.run(
            own.get(place) or Step(Action.BRING_BACK, place, (), bare, {})
            for place in places
            if not found[place]
        )
        if restorer.failed:
            raise CountersignError(
                "The namespace could not be created, so nothing in it was restored. Fix the error above, then run the same command again."
            )
        return {
            place.name: uid_of(found[place] or get(self._cluster, place.path)) for place in places
        }

    def _check_same(self, namespace: JsonObject, steps: Sequence[Step]) -> None:
        """Ask before data goes into a namespace that somebody has created since."""
        uid, created = (
            uid_of(namespace),
            parse_time(text(namespace, "metadata", "creationTimestamp")),
        )
        # A copy in a record names no UID of its namespace.
        targets = {each.name: text(each.target, "uid") for each in self._kept if each.is_namespace}
        before = [
            (entry.namespace_uid or targets.get(entry.name), entry.at)
            for entry in (each.changes[-1].entry for each in steps)
        ]
        if any(old != uid if old else created > at for old, at in before) and not any(
            uid in each.given_to for each in self._kept
        ):
            maker = (
                text(namespace, "metadata", "annotations", ANNOTATION_CREATED_BY).removeprefix(
                    PERSON
                )
                or "Somebody"
            )
            self._terminal.say(
                yellow(
                    f"{maker} created a new namespace named {name_of(namespace)} {in_one_unit(self._now - created)} ago. It is not the namespace that was deleted."
                )
            )
            agree(
                self._terminal,
                "Everyone with access to the new namespace will be able to read the restored data. Restore into it?",
                "--into-existing",
            )
