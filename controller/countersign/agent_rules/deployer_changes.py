"""Conditions that detect which writes to Flux's objects affect what Flux applies or prunes.

Further conditions detect which writes resume a Flux or Argo CD object. deployer_argo_cd.py has the
rest of Argo CD.

The lists name the harmless fields, so a field that a later version adds counts as having an effect.
"""

from collections.abc import Iterable
from typing import Final

from countersign.api.deployers import APPLICATIONS, FLUX, HELM_RELEASES
from countersign.kube.terms import IS_NEW, NEW, OLD, RESOURCE, CelTerm, join_terms_with_or

HARMLESS_RELEASE_FIELDS: Final = ("interval", "retryInterval", "suspend")
"""The fields of a HelmRelease's spec that are harmless to change.

The timeout is not among them: a release that times out is remediated, which may uninstall it.
"""
HARMLESS_SOURCE_FIELDS: Final = (*HARMLESS_RELEASE_FIELDS, "timeout")
HARMLESS_KUSTOMIZATION_FIELDS: Final = (
    *HARMLESS_SOURCE_FIELDS,
    "healthCheckExprs",
    "healthChecks",
    "wait",
)
RELEASE_TRIGGERS: Final = (
    # this annotation forces a Helm upgrade, which runs the release's hooks
    "reconcile.fluxcd.io/forceAt",
    # this annotation restarts a HelmRelease's remediation, which may uninstall it
    "reconcile.fluxcd.io/resetAt",
)
AUTOMATED: Final = "spec.syncPolicy.automated"
_SKIP_RECONCILE: Final = "argocd.argoproj.io/skip-reconcile"
_NOTES: Final = NEW.get_field("metadata.annotations", {})
_OLD_NOTES: Final = OLD.get_field("metadata.annotations", {})


def changes_fields_except(path: str, harmless_fields: Iterable[str]) -> CelTerm:
    """Whether an update changes a member of the map at `path`, other than the harmless ones."""
    new = NEW.get_field(path, {})
    old = OLD.get_field(path, {})
    names = tuple(harmless_fields)

    def is_changed_field(key: CelTerm) -> CelTerm:
        return ~key.is_in(names) & ~new.get_map_value(key).equals(old.get_map_value(key))

    return new.exists("field", is_changed_field) | old.exists("field", is_changed_field)


def sets_annotation(*prefixes: str) -> CelTerm:
    """Whether an update adds or changes an annotation whose key has one of the prefixes."""
    return _NOTES.exists(
        "note",
        lambda note: (
            note.starts_with(*prefixes)
            & ~_NOTES.get_map_value(note).equals(_OLD_NOTES.get_map_value(note))
        ),
    )


def turns_on(path: str) -> CelTerm:
    """Whether an update sets a boolean field that was false or absent."""
    return NEW.get_field(path, default=False) & ~OLD.get_field(path, default=False)


def has_automated_sync(application: CelTerm) -> CelTerm:
    is_enabled = application.get_field(f"{AUTOMATED}.enabled", default=True)
    return application.has_field(AUTOMATED) & is_enabled


IS_APPLICATION: Final = RESOURCE.equals(APPLICATIONS.resource)
IS_FLUX: Final = RESOURCE.is_in(kind.resource for kind in FLUX)
HAS_SERVICE_ACCOUNT: Final = ~NEW.get_field("spec.serviceAccountName").equals("") & ~NEW.has_field(
    "spec.kubeConfig"
)
"""Whether the object names a ServiceAccount of this cluster.

With spec.kubeConfig, the ServiceAccount belongs to another cluster, so its permissions are unknown.
"""

AFFECTS_SOURCE: Final = IS_NEW | changes_fields_except("spec", HARMLESS_SOURCE_FIELDS)
AFFECTS_FLUX_SYNC: Final = join_terms_with_or(
    IS_NEW,
    RESOURCE.equals(HELM_RELEASES.resource).if_else(
        changes_fields_except("spec", HARMLESS_RELEASE_FIELDS) | sets_annotation(*RELEASE_TRIGGERS),
        changes_fields_except("spec", HARMLESS_KUSTOMIZATION_FIELDS),
    ),
)

# Whether the update removes or changes the annotation that makes Argo CD skip an Application
ENDS_SKIPPING: Final = ~_OLD_NOTES.get_map_value(_SKIP_RECONCILE).equals(
    ""
) & ~_NOTES.get_map_value(_SKIP_RECONCILE).equals(_OLD_NOTES.get_map_value(_SKIP_RECONCILE))


def is_sync_suspended(manifest: CelTerm) -> CelTerm:
    """An Application without automated sync counts as suspended."""
    return IS_APPLICATION.if_else(
        ~has_automated_sync(manifest), manifest.get_field("spec.suspend", default=False)
    )


_ENDS_SUSPENSION: Final = is_sync_suspended(OLD) & ~is_sync_suspended(NEW)
RESUMES: Final = _ENDS_SUSPENSION | (IS_APPLICATION & ENDS_SKIPPING)
TURNS_ON_PRUNING: Final = turns_on(f"{AUTOMATED}.prune") | turns_on(f"{AUTOMATED}.allowEmpty")
