"""Which writes to the objects of Flux and Argo CD decide what they apply or prune.

The lists name the harmless fields, so a field of a later version counts as decisive.
"""

from collections.abc import Iterable
from typing import Final

from countersign.api.deployers import APPLICATIONS, FLUX, HELM_RELEASES
from countersign.kube.terms import IS_NEW, NEW, OLD, RESOURCE, Term, changed, either

_SCHEDULE: Final = ("interval", "retryInterval", "suspend")
_CHECKS: Final = ("healthCheckExprs", "healthChecks", "timeout", "wait")
_TRIGGERS: Final = (
    "reconcile.fluxcd.io/forceAt",  # upgrades a release, with its hooks
    "reconcile.fluxcd.io/resetAt",  # repeats its remediation, which may uninstall it
    "argocd.argoproj.io/deletion-approved",  # confirms a prune that waits for a person
    "argocd-image-updater.argoproj.io/",
)
_SKIP: Final = "argocd.argoproj.io/skip-reconcile"
_AUTOMATED: Final = "spec.syncPolicy.automated"
_NOTES, _OLD_NOTES = (tree.at("metadata.annotations", {}) for tree in (NEW, OLD))


def _differs(path: str, harmless: Iterable[str]) -> Term:
    """Whether an update changes a member of the map at `path`, other than the harmless ones."""
    new, old, names = NEW.at(path, {}), OLD.at(path, {}), tuple(harmless)

    def differs(key: Term) -> Term:
        return ~key.among(names) & ~new.item(key).equals(old.item(key))

    return new.exists("field", differs) | old.exists("field", differs)


def _turns_on(path: str) -> Term:
    return NEW.at(path, default=False) & ~OLD.at(path, default=False)


def _is_automated(tree: Term) -> Term:
    return tree.has(_AUTOMATED) & tree.at(f"{_AUTOMATED}.enabled", default=True)


def _is_destructive(sync: Term) -> Term:
    """Whether an operation prunes, forces, or overrides the source or the options of the spec."""
    known = ("dryRun", "prune", "resources", "revision", "syncOptions", "syncStrategy")
    revision = sync.at("revision")
    return either(
        sync.exists("field", lambda field: ~field.among(known)),
        *(
            sync.at(path, default=False)
            for path in ("prune", "syncStrategy.apply.force", "syncStrategy.hook.force")
        ),
        ~revision.equals("") & ~revision.equals(NEW.at("spec.source.targetRevision", "HEAD")),
        sync.at("syncOptions", []).exists(
            "option", lambda option: ~option.among(NEW.at("spec.syncPolicy.syncOptions", []))
        ),
    )


_TRIGGERED: Final = _NOTES.exists(
    "note", lambda note: note.starts(*_TRIGGERS) & ~_NOTES.item(note).equals(_OLD_NOTES.item(note))
)
_IS_APPLICATION: Final = RESOURCE.equals(APPLICATIONS.resource)

IS_FLUX: Final = RESOURCE.among(kind.resource for kind in FLUX)
NAMES_ACCOUNT: Final = ~NEW.at("spec.serviceAccountName").equals("") & ~NEW.has("spec.kubeConfig")
"""With a kubeConfig, the account is one of another cluster, whose permissions are unknown."""

STEERS_SOURCE: Final = IS_NEW | _differs("spec", (*_SCHEDULE, "timeout"))
STEERS_FLUX: Final = either(
    IS_NEW,
    # A release that times out is remediated, which may uninstall it.
    RESOURCE.equals(HELM_RELEASES.resource).then(
        _differs("spec", _SCHEDULE) | _TRIGGERED, _differs("spec", (*_SCHEDULE, *_CHECKS))
    ),
)
STEERS_ARGO_CD: Final = either(
    IS_NEW,
    _IS_APPLICATION.then(
        either(
            _differs("spec", ("info", "revisionHistoryLimit", "syncPolicy")),
            _differs("spec.syncPolicy", ("automated", "retry")),
            _turns_on(f"{_AUTOMATED}.prune"),
            _turns_on(f"{_AUTOMATED}.allowEmpty"),
            # A new revision or new options in the spec count above.
            changed("operation") & NEW.at("operation.sync", {}).called("sync", _is_destructive),
            # The status is no subresource, and Argo CD continues the operation that it finds there.
            changed("status.operationState"),
            _TRIGGERED,
        ),
        changed("spec"),
    ),
)

ENDS_SKIPPING: Final = ~_OLD_NOTES.item(_SKIP).equals("") & ~_NOTES.item(_SKIP).equals(
    _OLD_NOTES.item(_SKIP)
)


def is_suspended(tree: Term) -> Term:
    """An Application without automated sync counts as suspended."""
    return _IS_APPLICATION.then(~_is_automated(tree), tree.at("spec.suspend", default=False))


RESUMES: Final = (is_suspended(OLD) & ~is_suspended(NEW)) | (_IS_APPLICATION & ENDS_SKIPPING)
