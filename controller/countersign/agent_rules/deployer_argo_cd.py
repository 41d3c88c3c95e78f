"""The writes to Argo CD's Applications and ApplicationSets that are denied to agents.

An Application has four inputs that make Argo CD act, and any update can write all of them, because
its status is not a subresource:

- `spec` says what is deployed.
- `operation` starts a sync. `argocd app sync` fills it with the commit that the branch resolves to,
  and with copies of the spec's sources and sync options. Only values that differ are overrides.
- `status` holds the commit that automated sync uses, and the last operation. The controller merges
  a new operation into that one, and continues from the result after a hook, a wave or a retry. So
  a sync inherits `prune` from the last one, unless the update also clears `status.operationState`.
- A finalizer decides whether deleting the Application deletes what it has deployed.

From Argo CD 3.4: `Sync` in server/application/application.go, `SetAppOperation` in
util/argo/argo.go, and `setOperationState` and `autoSync` in controller/appcontroller.go.
"""

from typing import Final, NamedTuple

from countersign.agent_rules.deployer_changes import (
    AUTOMATED,
    IS_APPLICATION,
    changes_fields_except,
    has_automated_sync,
    sets_annotation,
    turns_on,
)
from countersign.api.deployers import ARGO_CD_FINALIZERS
from countersign.kube.terms import (
    IS_NEW,
    NEW,
    OLD,
    CelTerm,
    has_field_changed,
    join_terms_with_or,
    make_list_term,
)

_STATE: Final = "status.operationState"
_FINISHED_PHASES: Final = ("Error", "Failed", "Succeeded")
_KNOWN_SYNC_FIELDS: Final = (
    "autoHealAttemptsCount",
    "dryRun",
    "prune",
    "resources",
    "revision",
    "revisions",
    "source",
    "sources",
    "syncOptions",
    "syncStrategy",
)
_HARMLESS_SPEC_FIELDS: Final = ("info", "revisionHistoryLimit", "syncPolicy")
_HARMLESS_POLICY_FIELDS: Final = ("automated", "retry")
_SPEC_OPTIONS: Final = NEW.get_field("spec.syncPolicy.syncOptions", [])
_SYNC: Final = NEW.get_field("operation.sync", {})

_SYNC_HINT: Final = "Agents may start a sync without prune and force, with the Application's own source, revision and syncOptions."
_REVISION_HINT: Final = "Leave the revision out, or refresh the Application first, so that status.sync has the same one."
_OPTIONS_HINT: Final = (
    "Copy spec.syncPolicy.syncOptions into the operation, as argocd app sync does."
)
_INHERITANCE_HINT: Final = "This sync would inherit prune, force or an override from the last one. Once that has finished, set status.operationState to null in the same update, as argocd app sync does."
_STATUS_HINT: Final = "Leave the status to Argo CD. When agents start a sync, they may clear a finished status.operationState."
_FINALIZER_HINT: Final = "Argo CD's finalizers decide what a deletion destroys, so keep them as they are. To request a deletion, use kubectl delete."


class Restriction(NamedTuple):
    """Agents may not make a write for which `when` is true."""

    field: str
    when: CelTerm
    hint: str = ""
    """What the agent can do instead. Without a hint, the change belongs in Git."""
    except_members: tuple[str, ...] | None = None
    """If set, `field` is a map, and a denial names its changed members other than these."""


def _restrict_members(field: str, harmless: tuple[str, ...], hint: str = "") -> Restriction:
    return Restriction(field, changes_fields_except(field, harmless), hint, harmless)


def _list_sync_overrides(sync: CelTerm) -> list[Restriction]:
    """The ways in which a sync operation does more than apply what the spec names."""
    revision = sync.get_field("revision")
    is_other_revision = (
        ~revision.equals("")
        & ~revision.equals(NEW.get_field("spec.source.targetRevision", "HEAD"))
        & ~revision.equals(NEW.get_field("status.sync.revision"))
    )
    # With a sourceHydrator, Argo CD derives the source, and shows it in the status.
    own_source = NEW.has_field("spec.sourceHydrator").if_else(
        NEW.get_field("status.sync.comparedTo", {}), NEW.get_field("spec", {})
    )
    is_other_source = join_terms_with_or(
        # Argo CD ignores spec.source beside spec.sources, but would use it here.
        NEW.has_field("spec.sources"),
        ~own_source.has_field("source"),
        ~sync.get_field("source", {}).equals(own_source.get_field("source", {})),
    )

    def overrides_list(field: str, own_path: str) -> CelTerm:
        is_same = sync.get_field(field, []).equals(NEW.get_field(own_path, []))
        return sync.has_field(field) & ~is_same

    has_unknown_field = sync.exists("field", lambda field: ~field.is_in(_KNOWN_SYNC_FIELDS))
    adds_option = sync.get_field("syncOptions", []).exists(
        "option", lambda option: ~option.is_in(_SPEC_OPTIONS)
    )
    return [
        *(
            Restriction(f"operation.sync.{flag}", sync.get_field(flag, default=False), _SYNC_HINT)
            for flag in ("prune", "syncStrategy.apply.force", "syncStrategy.hook.force")
        ),
        Restriction("operation.sync", has_unknown_field, _SYNC_HINT, _KNOWN_SYNC_FIELDS),
        Restriction(
            "operation.sync.source", sync.has_field("source") & is_other_source, _SYNC_HINT
        ),
        Restriction(
            "operation.sync.sources", overrides_list("sources", "spec.sources"), _SYNC_HINT
        ),
        Restriction("operation.sync.revision", is_other_revision, _REVISION_HINT),
        Restriction(
            "operation.sync.revisions",
            overrides_list("revisions", "status.sync.revisions"),
            _REVISION_HINT,
        ),
        Restriction("operation.sync.syncOptions", adds_option, _OPTIONS_HINT),
    ]


def _has_override(sync: CelTerm) -> CelTerm:
    return join_terms_with_or(*(each.when for each in _list_sync_overrides(sync)))


def _has_finalizer_missing_from(one: CelTerm, other: CelTerm) -> CelTerm:
    others = other.get_field("metadata.finalizers", [])
    return one.get_field("metadata.finalizers", []).exists(
        "finalizer",
        lambda finalizer: finalizer.starts_with(*ARGO_CD_FINALIZERS) & ~finalizer.is_in(others),
    )


_STARTS_SYNC: Final = has_field_changed("operation") & NEW.has_field("operation.sync")
# Argo CD reads the sync options from the operation alone, so leaving out Prune=false or
# RespectIgnoreDifferences=true overrides the spec too.
_OMITS_OPTION: Final = _SPEC_OPTIONS.exists(
    "option", lambda option: ~option.is_in(_SYNC.get_field("syncOptions", []))
)
_LAST_SYNC: Final = NEW.get_field(f"{_STATE}.operation.sync", {})
_TURNS_ON_AUTOMATED_SYNC: Final = has_automated_sync(NEW) & ~has_automated_sync(OLD)
_PRUNES_AUTOMATICALLY: Final = has_automated_sync(NEW) & NEW.get_field(
    f"{AUTOMATED}.prune", default=False
)
# Agents may remove the state of a finished operation. If automated sync prunes, they may do so only
# when they start a sync: without a last operation, automated sync would try again, and repeat even
# a prune that a person has terminated.
_CLEARS_FINISHED_STATE: Final = (
    ~NEW.has_field(_STATE)
    & OLD.get_field(f"{_STATE}.phase").is_in(_FINISHED_PHASES)
    & (_STARTS_SYNC | ~_PRUNES_AUTOMATICALLY)
)
# Adding a finalizer makes a person's later deletion destructive. Removing one just after a request
# would tell reviewers that nothing is deleted, until a parent Application puts it back. Once the
# deletion has begun, removing it only spares objects.
_FINALIZER_RESTRICTION: Final = Restriction(
    "metadata.finalizers",
    join_terms_with_or(
        _has_finalizer_missing_from(NEW, OLD),
        _has_finalizer_missing_from(OLD, NEW) & ~OLD.has_field("metadata.deletionTimestamp"),
    ),
    _FINALIZER_HINT,
)

_UPDATE_RESTRICTIONS: Final = (
    _restrict_members("spec", _HARMLESS_SPEC_FIELDS),
    _restrict_members("spec.syncPolicy", _HARMLESS_POLICY_FIELDS),
    # If the same update turns on automated sync, the rule `Resume` requires approval instead.
    *(
        Restriction(flag, turns_on(flag) & ~_TURNS_ON_AUTOMATED_SYNC)
        for flag in (f"{AUTOMATED}.prune", f"{AUTOMATED}.allowEmpty")
    ),
    Restriction(_STATE, has_field_changed(_STATE) & ~_CLEARS_FINISHED_STATE, _STATUS_HINT),
    _restrict_members("status", ("operationState",), _STATUS_HINT),
    *(
        Restriction(f"the annotation {prefix}{rest}", sets_annotation(prefix))
        for prefix, rest in (
            # this annotation confirms a prune that waits for a person
            ("argocd.argoproj.io/deletion-approved", ""),
            ("argocd-image-updater.argoproj.io/", "*"),
        )
    ),
)
_SYNC_RESTRICTIONS: Final = (
    *_list_sync_overrides(_SYNC),
    Restriction("operation.sync.syncOptions", _OMITS_OPTION, _OPTIONS_HINT),
    Restriction(_STATE, _has_override(_LAST_SYNC), _INHERITANCE_HINT),
)
APPLICATION_RESTRICTIONS: Final = (
    *_UPDATE_RESTRICTIONS,
    *(each._replace(when=_STARTS_SYNC & each.when) for each in _SYNC_RESTRICTIONS),
    _FINALIZER_RESTRICTION,
)
APPLICATION_SET_RESTRICTIONS: Final = (
    Restriction("spec", has_field_changed("spec"), except_members=()),
    _FINALIZER_RESTRICTION,
)

# Whether any of these restrictions applies. The length of a match condition is limited, so this
# has each part only once.
_HAS_OR_INHERITS_OVERRIDE: Final = make_list_term(_SYNC, _LAST_SYNC).exists("sync", _has_override)
AFFECTS_ARGO_CD_SYNC: Final = join_terms_with_or(
    IS_NEW,
    _FINALIZER_RESTRICTION.when,
    IS_APPLICATION.if_else(
        join_terms_with_or(
            *(each.when for each in _UPDATE_RESTRICTIONS),
            _STARTS_SYNC & (_OMITS_OPTION | _HAS_OR_INHERITS_OVERRIDE),
        ),
        has_field_changed("spec"),
    ),
)
