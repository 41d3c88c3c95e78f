"""Conditions that detect which writes to Flux and Argo CD objects affect what those tools apply or
prune.

The lists name the harmless fields, so a field that a later version adds counts as having an effect.
"""

from collections.abc import Iterable
from typing import Final

from countersign.api.deployers import APPLICATIONS, FLUX, HELM_RELEASES
from countersign.kube.terms import (
    IS_NEW,
    NEW,
    OLD,
    RESOURCE,
    CelTerm,
    has_field_changed,
    join_terms_with_or,
)

_SCHEDULE_FIELDS: Final = ("interval", "retryInterval", "suspend")
_HEALTH_CHECK_FIELDS: Final = ("healthCheckExprs", "healthChecks", "timeout", "wait")
_TRIGGER_ANNOTATIONS: Final = (
    # this annotation forces a Helm upgrade, which runs the release's hooks
    "reconcile.fluxcd.io/forceAt",
    # this annotation restarts a HelmRelease's remediation, which may uninstall it
    "reconcile.fluxcd.io/resetAt",
    # this annotation confirms an Argo CD prune that waits for a person
    "argocd.argoproj.io/deletion-approved",
    "argocd-image-updater.argoproj.io/",
)
_SKIP_RECONCILE: Final = "argocd.argoproj.io/skip-reconcile"
_AUTOMATED: Final = "spec.syncPolicy.automated"
_NOTES, _OLD_NOTES = (tree.get_field("metadata.annotations", {}) for tree in (NEW, OLD))


def _changes_fields_except(path: str, harmless_fields: Iterable[str]) -> CelTerm:
    """Whether an update changes a member of the map at `path`, other than the harmless ones."""
    new, old, names = NEW.get_field(path, {}), OLD.get_field(path, {}), tuple(harmless_fields)

    def is_changed_field(key: CelTerm) -> CelTerm:
        return ~key.is_in(names) & ~new.get_map_value(key).equals(old.get_map_value(key))

    return new.exists("field", is_changed_field) | old.exists("field", is_changed_field)


def _turns_on_boolean_field(field_path: str) -> CelTerm:
    return NEW.get_field(field_path, default=False) & ~OLD.get_field(field_path, default=False)


def _has_automated_sync(argo_application: CelTerm) -> CelTerm:
    return argo_application.has_field(_AUTOMATED) & argo_application.get_field(
        f"{_AUTOMATED}.enabled", default=True
    )


def _is_destructive_argo_sync(sync_operation: CelTerm) -> CelTerm:
    """Whether an operation prunes, forces, or overrides the source or the options of the spec."""
    known = ("dryRun", "prune", "resources", "revision", "syncOptions", "syncStrategy")
    revision = sync_operation.get_field("revision")
    return join_terms_with_or(
        sync_operation.exists("field", lambda field: ~field.is_in(known)),
        *(
            sync_operation.get_field(path, default=False)
            for path in ("prune", "syncStrategy.apply.force", "syncStrategy.hook.force")
        ),
        ~revision.equals("")
        & ~revision.equals(NEW.get_field("spec.source.targetRevision", "HEAD")),
        sync_operation.get_field("syncOptions", []).exists(
            "option", lambda option: ~option.is_in(NEW.get_field("spec.syncPolicy.syncOptions", []))
        ),
    )


_TRIGGERED: Final = _NOTES.exists(
    "note",
    lambda note: (
        note.starts_with(*_TRIGGER_ANNOTATIONS)
        & ~_NOTES.get_map_value(note).equals(_OLD_NOTES.get_map_value(note))
    ),
)
_IS_APPLICATION: Final = RESOURCE.equals(APPLICATIONS.resource)

IS_FLUX: Final = RESOURCE.is_in(kind.resource for kind in FLUX)
HAS_SERVICE_ACCOUNT: Final = ~NEW.get_field("spec.serviceAccountName").equals("") & ~NEW.has_field(
    "spec.kubeConfig"
)
"""With spec.kubeConfig, the ServiceAccount belongs to another cluster, so its permissions are
unknown.
"""

AFFECTS_SOURCE: Final = IS_NEW | _changes_fields_except("spec", (*_SCHEDULE_FIELDS, "timeout"))
AFFECTS_FLUX_SYNC: Final = join_terms_with_or(
    IS_NEW,
    # A HelmRelease's timeout is not harmless: a release that times out is remediated, which may
    # uninstall it.
    RESOURCE.equals(HELM_RELEASES.resource).if_else(
        _changes_fields_except("spec", _SCHEDULE_FIELDS) | _TRIGGERED,
        _changes_fields_except("spec", (*_SCHEDULE_FIELDS, *_HEALTH_CHECK_FIELDS)),
    ),
)
AFFECTS_ARGO_CD_SYNC: Final = join_terms_with_or(
    IS_NEW,
    _IS_APPLICATION.if_else(
        join_terms_with_or(
            _changes_fields_except("spec", ("info", "revisionHistoryLimit", "syncPolicy")),
            _changes_fields_except("spec.syncPolicy", ("automated", "retry")),
            _turns_on_boolean_field(f"{_AUTOMATED}.prune"),
            _turns_on_boolean_field(f"{_AUTOMATED}.allowEmpty"),
            # Check only the requested Argo CD sync operation here: the conditions above already
            # detect a new revision or new sync options in the spec.
            has_field_changed("operation")
            & NEW.get_field("operation.sync", {}).bind_to_cel_variable(
                "sync", _is_destructive_argo_sync
            ),
            # An Argo CD Application's status is not a subresource, so any update can write it, and
            # Argo CD continues whichever sync operation it finds there.
            has_field_changed("status.operationState"),
            _TRIGGERED,
        ),
        has_field_changed("spec"),
    ),
)

ENDS_SKIPPING: Final = ~_OLD_NOTES.get_map_value(_SKIP_RECONCILE).equals(
    ""
) & ~_NOTES.get_map_value(_SKIP_RECONCILE).equals(_OLD_NOTES.get_map_value(_SKIP_RECONCILE))


def is_sync_suspended(manifest: CelTerm) -> CelTerm:
    """An Application without automated sync counts as suspended."""
    return _IS_APPLICATION.if_else(
        ~_has_automated_sync(manifest), manifest.get_field("spec.suspend", default=False)
    )


RESUMES: Final = (is_sync_suspended(OLD) & ~is_sync_suspended(NEW)) | (
    _IS_APPLICATION & ENDS_SKIPPING
)
