"""The labels and annotations that make another tool delete an object, or spare it.

Each row comes from the tool's own documentation, which `source` names. Administrators add rows with
the Helm value `deletionTriggers`. decision/deletion_triggers.py compares an update with the table.
"""

from typing import Final, Literal, NamedTuple

ANY: Final = "*"
"""In `deletes` or `spares`: every value that neither list names explicitly.

In both lists at once, it means that setting the key and removing it can both cause a deletion.
"""

type Member = Literal["labels", "annotations"]
"""The field of an object's `metadata` that holds a key."""
MEMBERS: Final[tuple[Member, ...]] = ("labels", "annotations")


# a NamedTuple, because importing dataclasses would slow the kubectl plugin by 20 ms
class DeletionTrigger(NamedTuple):
    tool: str
    member: Member
    key: str
    deletes: tuple[str, ...] = ()
    """The values with which the tool may delete the object."""
    spares: tuple[str, ...] = ()
    """The values with which the tool spares the object. A later one protects it better.

    For example, `Prune=confirm` comes before `Prune=false`. Removing such a value, or changing it
    to an earlier one, counts as a deletion.
    """
    consequence: str = "may then delete it"
    """What reviewers read, after the tool's name."""
    option: str = ""
    """Set if the value is a list such as `Prune=false,Delete=false`: the option that counts."""
    is_deadline: bool = False
    """Whether the value is a duration or a time, so that a greater one postpones the deletion."""
    names_application: bool = False
    """Whether a value only counts if it is the name of an Argo CD Application."""
    source: str = ""


_ARGO_CD_TRACKING: Final = "https://argo-cd.readthedocs.io/en/stable/user-guide/resource_tracking/"
_ARGO_CD_OPTIONS: Final = "https://argo-cd.readthedocs.io/en/stable/user-guide/sync-options/"
_FLUX: Final = "https://fluxcd.io/flux/components/kustomize/kustomizations/"
_JANITOR: Final = "https://codeberg.org/hjacobs/kube-janitor"
_TTL_CONTROLLER: Final = "https://github.com/TwiN/k8s-ttl-controller"
_PRUNES: Final = "may then prune it, unless it is in Git"
_RECREATES: Final = "may then delete and recreate it"


def _define_tracking(
    member: Member, key: str, *, names_application: bool = False
) -> DeletionTrigger:
    return DeletionTrigger(
        "Argo CD",
        member,
        key,
        deletes=(ANY,),
        consequence=_PRUNES,
        names_application=names_application,
        source=_ARGO_CD_TRACKING,
    )


def _define_sync_option(option: str, spares: tuple[str, ...], consequence: str) -> DeletionTrigger:
    """Any other value counts as deleting, since it overrides the Application's own option."""
    return DeletionTrigger(
        "Argo CD",
        "annotations",
        "argocd.argoproj.io/sync-options",
        deletes=(ANY,),
        spares=spares,
        consequence=consequence,
        option=option,
        source=_ARGO_CD_OPTIONS,
    )


def _define_flux_policy(
    name: str, consequence: str, *, deletes: tuple[str, ...] = (), spares: tuple[str, ...] = ()
) -> list[DeletionTrigger]:
    """Flux reads its policies from labels and from annotations."""
    key = f"kustomize.toolkit.fluxcd.io/{name}"
    return [
        DeletionTrigger("Flux", member, key, deletes, spares, consequence, source=_FLUX)
        for member in MEMBERS
    ]


def _define_deadline(
    tool: str, member: Member, key: str, source: str, spares: tuple[str, ...] = ()
) -> DeletionTrigger:
    consequence = "deletes it when its time is over"
    return DeletionTrigger(
        tool, member, key, (ANY,), spares, consequence, is_deadline=True, source=source
    )


ARGO_CD_TRACKING_ID: Final = "argocd.argoproj.io/tracking-id"
DELETION_TRIGGERS: Final = (
    _define_tracking("annotations", ARGO_CD_TRACKING_ID),
    # Most Helm charts also set `app.kubernetes.io/instance`, to the name of their release. So this
    # label counts only if its value names an Application.
    _define_tracking("labels", "app.kubernetes.io/instance", names_application=True),
    _define_tracking("labels", "argocd.argoproj.io/instance"),
    _define_sync_option("Prune", ("confirm", "false"), _PRUNES),
    _define_sync_option("Delete", ("confirm", "false"), "may then delete it with its Application"),
    _define_sync_option("Replace", ("false",), _RECREATES),
    _define_sync_option("Force", ("false",), _RECREATES),
    *_define_flux_policy("prune", _PRUNES, spares=("disabled",)),
    *_define_flux_policy("reconcile", _PRUNES, spares=("disabled",)),
    *_define_flux_policy("ssa", _PRUNES, spares=("ignore",)),
    *_define_flux_policy("force", _RECREATES, deletes=("enabled",)),
    DeletionTrigger(
        "Helm",
        "annotations",
        "helm.sh/resource-policy",
        spares=("keep",),
        consequence="may then delete it when its release changes",
        source="https://helm.sh/docs/howto/charts_tips_and_tricks/",
    ),
    _define_deadline("kube-janitor", "annotations", "janitor/ttl", _JANITOR, spares=("forever",)),
    _define_deadline("kube-janitor", "annotations", "janitor/expires", _JANITOR),
    _define_deadline(
        "Kyverno",
        "labels",
        "cleanup.kyverno.io/ttl",
        "https://kyverno.io/docs/policy-types/cleanup-policy/",
    ),
    _define_deadline(
        "k8s-ttl-controller", "annotations", "k8s-ttl-controller.twin.sh/ttl", _TTL_CONTROLLER
    ),
    # The time to live counts from this time, or else from the object's creation. So adding the
    # annotation, removing it, or setting an earlier time can each make the deletion come sooner.
    DeletionTrigger(
        "k8s-ttl-controller",
        "annotations",
        "k8s-ttl-controller.twin.sh/refreshed-at",
        deletes=(ANY,),
        spares=(ANY,),
        consequence="may then delete it sooner",
        is_deadline=True,
        source=_TTL_CONTROLLER,
    ),
)

PVC_DELETING_POD_ANNOTATIONS: Final = (
    "alpha.cnpg.io/unrecoverable",
    "strimzi.io/delete-pod-and-pvc",
)
"""CloudNativePG and Strimzi delete the PVCs of a pod that has their annotation.

An agent rule denies these. They are not rows above, because a pod does not own its PVCs: a change
request for the pod would neither show nor retain them.
"""

_DEADLINES: Final = {each.key: each for each in DELETION_TRIGGERS if each.is_deadline}


def sets_time_to_live(key: str, value: str) -> bool:
    """Whether this label or annotation affects when a tool such as kube-janitor deletes the object.

    False for a value that `spares` names explicitly, such as `janitor/ttl: forever`. `ANY` is not a
    wildcard here, so the result is true for every time in `refreshed-at`.
    """
    return key in _DEADLINES and value not in _DEADLINES[key].spares
