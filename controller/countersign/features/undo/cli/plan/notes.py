"""The remarks that the user reads beside a step: why it is taken, or why it falls short.

A `StepNote` is a `NoteReason` with the details for its placeholders. For example,
`NoteReason.WENT_WITH.of(place)` is printed as "it went with Namespace shop", where "it" is the
step's object. Code compares the reasons, and a note becomes text only when it is printed.
"""

from collections.abc import Iterable, Sequence
from enum import Enum, auto, unique
from typing import Final, NamedTuple

from countersign.features.undo.cli.read.object_names import ObjectNames
from countersign.features.undo.history.entry import ObjectLocation
from countersign.kube.words import format_truncated_list

_MAX_LISTED: Final = 5


type Detail = str | ObjectLocation | Sequence[str]


class Rerun(Enum):
    """How a remedy repeats the user's command (verify/reruns.py)."""

    SAME = auto()
    INTO_EXISTING = auto()
    REPLACE = auto()
    BY_NAME = auto()
    """The command selects only the changes that the note's first detail names."""
    EXCEPT = auto()
    """The command skips the objects that the note's first detail names."""
    WAIT = auto()


# A wide selection also has deliberate replacements, such as another team's new disk.
_IF_ACCIDENT: Final = "If its deletion or change was part of the accident"
_REPLACE: Final = (
    f"{_IF_ACCIDENT}, run this to bring back the old version (the newer one is saved first):"
)
_TRY_NEWER_PASSWORD: Final = (
    "The newer password may be the working one, so try it first. "  # noqa: S105  # It is a message.
    "Only if it fails, run this to bring back the old one (the newer one is saved first):"
)
_AS_ADMINISTRATOR: Final = "Ask a cluster administrator to run:"
ALLOW_ONE: Final = "--allow 'KIND NAMESPACE/NAME'"
READ_AGAIN: Final = "Once the API server answers, run:"


@unique
class NoteReason(Enum):
    """What a note says. Each value is a `template`, optionally with a `remedy` and a `rerun`.

    The remedy tells the user what to do, and `rerun` chooses the command that is printed after it.
    A reason that only follows from another has no remedy. Objects are reported together if their
    sentences are the same up to the colon.
    """

    def __init__(self, template: str, remedy: str = "", rerun: Rerun | None = None) -> None:
        self.template = template
        self.remedy = remedy
        self.rerun = rerun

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
    HOOK_RAN_AGAIN = "it is a later run of a hook, and undo does not revert what that did"
    NEEDED = "{} needs it, and {} deleted it"
    WENT_WITH = "it went with {}"
    IN_RELEASE = "it is part of the Helm release {1}"
    CALLS = "it calls {}"
    BINDS = "it binds {}"
    USED_BY = "{} needs it"
    COPY_NOT_RESTORED = "its copy is restored only by name, with the command at the end"
    # New objects
    NEW = "it is new", "To delete it, add --created."
    NEW_WITH_DATA = (
        "it is new, but may contain other people's data",
        "Delete it yourself if you are sure.",
    )
    NEW_AND_CHANGED = (
        "it is new, but may have been changed since",
        "Check it, and delete it yourself.",
    )
    OWNS_CLAIMS = "deleting it would delete its PVCs", "Delete it yourself if you are sure."
    MAY_OWN_CLAIMS = (
        "undo cannot read which PVCs would be deleted with it",
        "Delete it yourself if you are sure.",
    )
    OWNS_DATA = "it owns an object that may hold data", "Delete it yourself if you are sure."
    MAY_OWN_DATA = (
        "undo cannot list what would be deleted with it: {}",
        "Delete it yourself if you are sure.",
    )
    # Questions about one object
    MAY_LOSE_DATA = (
        "a controller may delete data if it gets its old values: {}",
        "Compare the values, and back up the data. "
        f"To be asked (a script needs {ALLOW_ONE}), run in a terminal:",
        Rerun.SAME,
    )
    OLDER_THAN_DELETED = (
        "a controller may delete data if it returns with older values than it last had: {1}",
        f"To get the older values, a script needs {ALLOW_ONE}. "
        "To restore it as it was last deleted, run:",
        Rerun.BY_NAME,
    )
    # Questions and warnings from add_ons.py
    GENERATES_PASSWORD = (
        "its controller would overwrite a generated password: {}",
        "To keep the password, "
        "create the ExternalSecret yourself with spec.target.immutable: true. "
        f"(To get a new one, a script needs {ALLOW_ONE}.) Then run:",
        Rerun.SAME,
    )
    PASSWORD_LOST = "its generated password is lost, because {} does not return"  # noqa: S105  # It is a message.
    ROTATES_PASSWORD = "its controller will rotate the generated password in {} at once"  # noqa: S105  # Likewise
    PUSHES_PASSWORD = (
        "its controller would overwrite a generated password at the provider",
        "To keep the password, create it yourself with updatePolicy: IfNotExists. "
        f"(To get a new one, a script needs {ALLOW_ONE}.) Then run:",
        Rerun.EXCEPT,
    )
    PROMOTES_ABORTED = (
        "its update was aborted, but every replica would get the restored template: {1}",
        "Create the Rollout yourself with its stable template. "
        f"(To restore this one, a script needs {ALLOW_ONE}.) Then run:",
        Rerun.EXCEPT,
    )
    PROMOTES_UNFINISHED = "its update was not promoted yet, but every replica gets {}"
    # Conflicts
    CHANGED_SINCE = (
        "some of its fields have other values by now, and are not reverted: {}",
        "Check the current values of those fields yourself.",
    )
    NAME_TAKEN = "a newer object has its name: it differs in {}", _REPLACE, Rerun.REPLACE
    NEWER_HAS_CONTROLLER = "it belongs to a controller", _TRY_NEWER_PASSWORD, Rerun.REPLACE
    OLD_PASSWORD_MAY_FAIL = (
        "it belongs to a controller, so the newer password may be the working one, "  # noqa: S105  # It is a message.
        "and the old one may fail"
    )
    CLUSTER_NAME_TAKEN = (
        "a newer object has its name: it differs in {}",
        "undo replaces no cluster-scoped object, so correct those fields yourself.",
    )
    NOT_FOUND = (
        "it was not found, and the selected changes do not include its deletion",
        "If `changes` lists no deletion either, recreate it from your own manifests.",
    )
    GONE_AGAIN = (
        "it was deleted again after an earlier undo",
        "If that was not intended, restore its latest copy with:",
        Rerun.BY_NAME,
    )
    MAY_DELETE_DATA = (
        "Kubernetes could delete data if this were reverted: {}",
        "Save the data, and change those fields yourself.",
    )
    IMMUTABLE = "it is immutable", _REPLACE, Rerun.REPLACE
    IMMUTABLE_FIELDS = (
        "a newer object has its name: its immutable fields differ",
        _REPLACE,
        Rerun.REPLACE,
    )
    CANNOT_SHRINK = "a volume cannot shrink", "Keep the larger size, and put it in your manifests."
    NAMESPACE_RECREATED = (
        "its namespace has been created again",
        "To restore into the new namespace, whose users can then read the data, run:",
        Rerun.INTO_EXISTING,
    )
    OTHER_NAMESPACE = (
        "it is from another namespace of this name",
        "To restore into this namespace, whose users can then read the data, run:",
        Rerun.INTO_EXISTING,
    )
    NAMESPACE_EXCEPTED = (
        "it is absent, and --except skips it",
        "To restore the objects in it, run the command without that --except.",
    )
    WITH_NAMESPACE = "undo stops unless it may restore into namespace {}"
    PRIVILEGED = (
        "it is privileged, and you have not confirmed it",
        "To be asked about the privileged objects (a script needs --privileged), "
        "run in a terminal:",
        Rerun.SAME,
    )
    WITH_PRIVILEGED = "it returns only with the privileged objects"
    # Deletions that have stopped halfway
    STILL_DELETING = "its deletion must end first: {}", "Once it has ended, run:", Rerun.SAME
    AWAITS_FINALIZERS = "it is still terminating"
    WOULD_FINISH_DELETION = "it could let an operator finish deleting {}, with the data"
    MAY_FINISH_DELETION = (
        "undo cannot check whether it would let an operator finish deleting {}: {}",
        "Ask a cluster administrator whether those, or their namespaces, are terminating. "
        "If not, add --finish-deletions.",
    )
    # Missing knowledge
    COPY_LOST = (
        "its previous version is not available: {}",
        "Unless a cluster administrator can restore it, use your own manifests or backups.",
    )
    NO_COPY = (
        "the history has no copy of it from this deletion",
        "Unless it still exists or `undo` lists it, "
        "recreate it from your own manifests or backups.",
    )
    BARE_NAMESPACE = (
        "the history has no copy of it, so it is created without its labels and annotations. "
        "Add them yourself, such as those for Pod Security"
    )
    MALFORMED = (
        "its contents or its history entries are malformed",
        "Restore it from your own manifests or backups.",
    )
    UNREADABLE = "you may not read it", _AS_ADMINISTRATOR, Rerun.SAME
    READ_FAILED = "it cannot be read: {}", READ_AGAIN, Rerun.SAME
    DEPENDS_ON_UNREAD = "its step depends on {}, which cannot be read", READ_AGAIN, Rerun.SAME
    # Helm
    NEW_IN_RELEASE = "it is new in the Helm release {}"
    NEW_IN_RELEASE_WITH_DATA = "it is new, but may hold data", "To delete it, add --created."
    RELEASE_FORBIDDEN = "you may not read its Helm revisions", _AS_ADMINISTRATOR, Rerun.SAME
    RELEASE_UNREADABLE = "its Helm revisions cannot be read: {}", READ_AGAIN, Rerun.SAME
    RELEASE_MALFORMED = "a revision of the Helm release {} is malformed"
    LATER_REVISION = (
        "the Helm release {} has a later revision, which is not among the selected changes"
    )
    LEFT_TO_OWNER = (
        "revision {} is not reverted",
        "Ask the release's owner to deploy the right version with their own permissions, "
        "because Helm acts on stored revisions that the namespace's users can write.",
    )
    REINSTALLED = (
        "its Helm release has been installed again",
        "Ask the release's owner to check that the new installation has the old values.",
    )
    UPGRADE_SKIPPED = "another object of its Helm upgrade is skipped"
    UPGRADE_DECLINED = (
        "you have not confirmed another object of its Helm upgrade",
        "To revert the rest of the upgrade, run:",
        Rerun.EXCEPT,
    )
    # Volumes
    VOLUME_GONE = (
        "its PersistentVolume no longer exists: {}",
        "A retained disk outlives its PersistentVolume, "
        "so look for it in your storage system before you use your own backups. "
        "To restore its workloads, create a new PVC, and skip this one with --except.",
    )
    VOLUME_TERMINATING = (
        "its PersistentVolume is being deleted: {}",
        "Look in your storage system whether its disk still exists. "
        "To restore its workloads, create a new PVC, and skip this one with --except.",
    )
    VOLUME_NOT_RETAINED = (
        "Countersign does not retain its disk: PersistentVolume {} still exists",
        "Create a PVC, and bind it to that volume yourself. Then run:",
        Rerun.SAME,
    )
    CLAIM_TAKEN = (
        "a newer PVC has this name: the original volume {} is retained until {}",
        _REPLACE,
        Rerun.REPLACE,
    )
    BOUND_ELSEWHERE = "it was bound to a new volume first", _REPLACE, Rerun.REPLACE
    # What the user's roles do not allow (apply/foresight.py)
    MAY_NOT = "you may not {}", _AS_ADMINISTRATOR, Rerun.SAME
    MAY_NOT_END = (
        "you may not end the approval that covers its deletion: {}",
        _AS_ADMINISTRATOR,
        Rerun.SAME,
    )
    MAY_NOT_SAVE = (
        "its current contents cannot be saved first: you may not {}",
        "To lose them permanently, add --accept-loss. "
        "To keep them, ask a cluster administrator to run:",
        Rerun.SAME,
    )
    MAY_NOT_REPLACE = (
        "you may not replace the newer PVC",
        f"{_IF_ACCIDENT}, bring back the old version (the newer one is saved first). "
        f"{_AS_ADMINISTRATOR}",
        Rerun.REPLACE,
    )
    # Writing
    ERROR = (
        "its step failed: {}",
        "Fix the error, or skip the object with --except. Then run:",
        Rerun.SAME,
    )
    FORBIDDEN = "you lack the permission: {}", _AS_ADMINISTRATOR, Rerun.SAME
    NOT_SAVED = (
        "its current contents cannot be saved first: {}",
        "Copy them yourself if you need them. To lose them permanently, add --accept-loss to:",
        Rerun.SAME,
    )
    DEPENDENTS_UNKNOWN = (
        "what would be deleted with it cannot be listed and saved: {}",
        "To replace it anyway, add --accept-loss to:",
        Rerun.SAME,
    )
    NOT_REPLACED = "replacing it would delete {}"
    LOSES_CLAIMS = (
        "that would also delete PVC {}, which this undo does not replace",
        "Copy any data that you need, and delete that PVC yourself. Then run:",
        Rerun.SAME,
    )
    NOT_RETAINED = (
        "the newer volume {} does not keep the reclaim policy Retain",
        "Stop whatever resets it. Then run:",
        Rerun.SAME,
    )
    PODS_DENIED = (
        "its pods could not start: {}",
        "Change the live workload yourself, within the namespace's Pod Security level.",
    )
    NOT_ACCEPTED = "its previous version would not be accepted: {}"
    STILL_TERMINATING = (
        "it is still terminating after two minutes",
        "Remove what blocks its deletion. Then run:",
        Rerun.SAME,
    )
    NO_NAMESPACE = "its namespace could not be created"
    NO_DEFINITION = "its CRD is not restored"
    NO_SERVICE = (
        "without {}, it would block the requests that it matches",
        "Once that Service is back, run:",
        Rerun.SAME,
    )
    NO_PODS = (
        "without the pods of {}, it would block the requests that it matches",
        "Once those pods can start, run:",
        Rerun.SAME,
    )
    NO_DATA = "it would start without the data of PVC {}"
    NO_PART = (
        "its controller would replace a missing part with a new, empty one: {}",
        "Restore that part first. To go on without it, skip the part with --except.",
    )
    UNRESTRICTED = "its pods would start without {}"
    UNFINISHED = "it exists, but its controller will not manage it yet: {}"
    # Reading back
    NOT_VERIFIED = "you do not have permission to read it", _AS_ADMINISTRATOR, Rerun.SAME
    DELETED_AGAIN = (
        "something deleted it again as soon as it was restored",
        "Stop the GitOps tool, operator or cleaner that deletes it. Then run:",
        Rerun.SAME,
    )
    STILL_EXISTS = "it still exists after its deletion", "To try again, run:", Rerun.SAME
    MUTATED = (
        "it differs from its previous version after it was written",
        "If a controller or an admission webhook changes it, fix it there.",
    )
    CHANGED_AGAIN = (
        "a controller has changed it again since it was replaced",
        "Stop that controller, or remove its reason, "
        "such as cert-manager's latest CertificateRequest. "
        "Then run:",
        Rerun.REPLACE,
    )
    KEYS_OVERWRITTEN = (
        "a controller has changed its keys since it was restored: {}",
        _TRY_NEWER_PASSWORD,
        Rerun.REPLACE,
    )
    KEYS_RENEWED = "its controller has renewed these keys since it was restored: {}"
    STILL_DIFFERS = "it still differs from its previous version", "To try again, run:", Rerun.SAME

    @property
    def needs_administrator(self) -> bool:
        """Whether the remedy's command is for a cluster administrator, and not for this user."""
        return self in (
            NoteReason.UNREADABLE,
            NoteReason.RELEASE_FORBIDDEN,
            NoteReason.MAY_NOT,
            NoteReason.MAY_NOT_END,
            NoteReason.MAY_NOT_SAVE,
            NoteReason.MAY_NOT_REPLACE,
            NoteReason.FORBIDDEN,
            NoteReason.NOT_VERIFIED,
        )

    def of(self, *details: Detail) -> StepNote:
        """Returns a note with this reason, whose template may quote the `details` by position.

        For some reasons, the first detail is read again later, such as to build a remedy's command.
        """
        return StepNote(self, details)


class StepNote(NamedTuple):
    reason: NoteReason
    details: tuple[Detail, ...]

    def describe(self, names: ObjectNames) -> str:
        return self.reason.template.format(*(_format_detail(part, names) for part in self.details))

    def summarize(self, names: ObjectNames) -> str:
        """Returns the sentence up to its first colon, or all of it if it has none."""
        return self.describe(names).partition(": ")[0]


def describe_notes(notes: Iterable[StepNote], names: ObjectNames) -> str:
    """Returns the notes as one line, without their remedies."""
    return "; ".join(" ".join(note.describe(names).split()) for note in notes)


def _format_detail(detail: Detail, names: ObjectNames) -> str:
    if isinstance(detail, str):
        return detail.removesuffix(".")
    if isinstance(detail, ObjectLocation):
        return names.describe(detail)
    return format_truncated_list(detail, _MAX_LISTED)
