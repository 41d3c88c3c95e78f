"""Says why a step is taken, or why it falls short.

Code compares causes. Only the functions at the end make sentences, when they are printed.
"""

from collections.abc import Iterable, Sequence
from enum import Enum, unique
from typing import Final, NamedTuple

from countersign.kube.words import format_truncated_list

_MAX_LISTED: Final = 5


@unique
class StepCause(Enum):
    """Each value is the template of a sentence, and then what the user can do, if anything."""

    def __init__(self, template: str, remedy: str = "") -> None:
        self.template = template
        self.remedy = remedy

    # What a step does
    FIELDS = "{0}"
    RELEASES_ADDRESS = "this releases the address of its load balancer"
    DELETES_DEPENDENTS = "also deletes the objects that it owns"
    SUSPENDED = "restored as suspended, so that it does not run again"
    GETS_OWNER = "it gets its owner back"
    WITHOUT_TIME_TO_LIVE = "without {}, so that no cleaner deletes it again"
    DEFAULT_TAKEN = "not as the default class, which is now {}"
    DEFAULT_UNKNOWN = "not as the default class, because you may not list the others"
    WOULD_RUN_AGAIN = "not recreated, because it would run a second time"
    NEEDED = "{} needs it, and {} deleted it"
    WENT_WITH = "it went with {}"
    IN_RELEASE = "it is part of the Helm release {1}"
    CALLS = "it calls {}"
    BINDS = "it binds {}"
    USED_BY = "{} needs it"
    COPY_NOT_RESTORED = "its copy is restored only by name, with the command at the end"
    # New objects
    NEW = "it is new", "To delete it, add --created"
    NEW_WITH_DATA = (
        "it is new, but may contain other people's data",
        "Delete it yourself if you are sure",
    )
    NEW_AND_CHANGED = (
        "it is new, but may have been changed since",
        "Check it, and delete it yourself",
    )
    OWNS_CLAIMS = "deleting it would delete its PVCs", "Delete it yourself if you are sure"
    MAY_OWN_CLAIMS = (
        "undo cannot read which PVCs would be deleted with it",
        "Delete it yourself if you are sure",
    )
    # Conflicts
    CHANGED_SINCE = (
        "these fields do not have the values that the selected changes gave them, so they are not reverted: {}",
        "Check their current values yourself",
    )
    NAME_TAKEN = (
        "a newer object has its name and differs in {}",
        "To save and replace it, add --replace",
    )
    CLUSTER_NAME_TAKEN = (
        "a newer object has its name and differs in {}",
        "undo replaces no cluster-scoped object, so correct those fields yourself",
    )
    NOT_FOUND = (
        "it was not found, and the selected changes do not include its deletion",
        "If `changes` lists none either, recreate it from your own manifests",
    )
    MAY_DELETE_DATA = "Kubernetes could delete data if this were reverted: {}"
    IMMUTABLE = "it is immutable", "To save it, delete it and create it again, add --replace"
    IMMUTABLE_FIELDS = (
        "a newer object has this name, and its immutable fields differ",
        "To delete it and restore the original, run the same command with --replace",
    )
    CANNOT_SHRINK = "a volume cannot shrink"
    NAMESPACE_RECREATED = (
        "its namespace has been created again",
        "To restore into it, add --into-existing",
    )
    OTHER_NAMESPACE = (
        "it is from another namespace of this name",
        "To restore it into this one, add --into-existing. To go on without it, add --except KIND/NAME",
    )
    WITH_NAMESPACE = "undo stops unless it may restore into namespace {}"
    PRIVILEGED = (
        "it is privileged",
        "If its previous version is legitimate and should apply today, add --privileged",
    )
    WITH_PRIVILEGED = "it returns only with the privileged objects"
    # Deletions that have stopped halfway
    AWAITS_FINALIZERS = "it is still terminating"
    WOULD_FINISH_DELETION = "it could start an operator that finishes deleting {}, with the data"
    MAY_FINISH_DELETION = (
        "undo cannot check whether it would start an operator that finishes deleting {}: {}",
        "Ask a cluster administrator whether they are terminating. If not, add --finish-deletions",
    )
    # Missing knowledge
    COPY_LOST = "its previous version is not available: {}"
    NO_COPY = (
        "the history has no copy of it",
        "Unless it still exists, recreate it from your own manifests or backups",
    )
    MALFORMED = (
        "its contents or its history entries are malformed",
        "Restore it from your own manifests",
    )
    UNREADABLE = "you may not read it, but a cluster administrator can"
    READ_FAILED = "it cannot be read: {}"
    DEPENDS_ON_UNREAD = "its step depends on {}, which cannot be read"
    # Helm
    NEW_IN_RELEASE = "it is new in the Helm release {}"
    NEW_IN_RELEASE_WITH_DATA = "it is new, but may hold data", "To delete it, add --created"
    RELEASE_UNREADABLE = "the revisions of the Helm release {} cannot be read"
    LATER_REVISION = (
        "the Helm release {} has a later revision, which is not among the selected changes"
    )
    LEFT_TO_OWNER = (
        "revision {} is not reverted",
        "Ask the release's owner to deploy the right version with their own permissions, because Helm acts on stored revisions that the namespace's users can write",
    )
    REINSTALLED = (
        "its Helm release has been installed again",
        "To save and replace that release, add --replace",
    )
    UPGRADE_SKIPPED = "another object of its Helm upgrade is skipped"
    # Volumes
    VOLUME_GONE = (
        "its PersistentVolume {} no longer exists",
        "Unless your storage system still has the disk, restore the data from your own backups",
    )
    VOLUME_NOT_RETAINED = (
        "its PersistentVolume {} exists, but Countersign does not retain it for this PVC",
        "Create a PVC and bind it to that volume yourself",
    )
    CLAIM_TAKEN = (
        "a newer PVC has this name. The original volume {} is retained until {}",
        "To switch the PVC to the original volume, run the same command with --replace",
    )
    BOUND_ELSEWHERE = (
        "the PVC was bound to a new volume first",
        "To switch the PVC to the original volume, run the same command with --replace",
    )
    # Writing
    ERROR = "{}"
    FORBIDDEN = "{}", "Ask a cluster administrator to run the same command"
    NOT_SAVED = (
        "its current contents cannot be saved first: {}",
        "Copy them yourself if you need them, then run the same command with --accept-loss, which loses them permanently",
    )
    DEPENDENTS_UNKNOWN = (
        "what would be deleted with it cannot be listed and saved: {}",
        "To replace it anyway, add --accept-loss",
    )
    NOT_REPLACED = "replacing it would delete {}"
    LOSES_CLAIMS = (
        "that would also delete PVC {}, which this undo does not replace",
        "Copy any data that you need, and delete that PVC yourself. Then run the same command again",
    )
    NOT_RETAINED = (
        "the newer volume {} does not keep the reclaim policy Retain",
        "Stop whatever resets it, then run the same command again",
    )
    PODS_DENIED = (
        "its pods could not start: {}",
        "Change the live workload yourself, within the namespace's Pod Security level",
    )
    NOT_ACCEPTED = "its previous version would not be accepted: {}"
    STILL_TERMINATING = (
        "it is still terminating after two minutes",
        "Remove what blocks its deletion, then run the same command again",
    )
    NO_NAMESPACE = "its namespace could not be created"
    NO_DEFINITION = "its CRD is not restored"
    NO_SERVICE = "without {}, it would block the requests that it matches", "Restore that first"
    NO_PODS = (
        "without the pods of {}, it would block the requests that it matches",
        "Run the same command again once they exist",
    )
    NO_DATA = (
        "it would start without the data of PVC {}",
        "Run the same command again once that PVC can be restored. If its disk is gone, skip the PVC with --except, and create an empty one",
    )
    UNRESTRICTED = (
        "its pods would start without {}",
        "Fix the error for that object above, or skip it with --except",
    )
    UNFINISHED = "it exists, but its controller will not manage it yet: {}"
    # Reading back
    NOT_VERIFIED = (
        "you do not have permission to read it",
        "Ask a cluster administrator to run the same command",
    )
    DELETED_AGAIN = (
        "something deleted it again as soon as it was restored",
        "Stop the GitOps tool, operator or cleaner that deletes it, then run the same command again",
    )
    STILL_EXISTS = "it still exists after its deletion", "Run the same command again"
    MUTATED = (
        "it differs from its previous version after it was written",
        "If a controller or an admission webhook changes it, fix it there",
    )
    STILL_DIFFERS = (
        "it still differs from its previous version",
        "Run the same command again, or fix it with kubectl edit",
    )

    def of(self, *details: str | Sequence[str]) -> "StepNote":
        return StepNote(self, details)


class StepNote(NamedTuple):
    cause: StepCause
    details: tuple[str | Sequence[str], ...]

    @property
    def text(self) -> str:
        """The note without its remedy."""
        return self.cause.template.format(*map(_format_detail, self.details))


def describe_notes(notes: Iterable[StepNote]) -> str:
    """Each note is followed by its remedy."""
    return "; ".join(map(_describe_note, notes))


def _describe_note(note: StepNote) -> str:
    if note.cause.remedy:
        return f"{note.text}. {note.cause.remedy}"
    return note.text


def _format_detail(detail: str | Sequence[str]) -> str:
    if isinstance(detail, str):
        return detail.removesuffix(".")
    return format_truncated_list(detail, _MAX_LISTED)
