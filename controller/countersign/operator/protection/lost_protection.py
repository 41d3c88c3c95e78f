"""Compares two states of the cluster to find lost protection.

It finds the namespaces that left an environment, and those of our custom resources that were
weakened.

The webhook only sees requests. Comparing states also finds changes that the API server did not send
to the webhook, and changes that a mutating policy added to somebody else's update.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Final

from countersign.api.names import ANNOTATION_ENVIRONMENTS
from countersign.api.types import (
    AgentIdentity,
    Meta,
    Namespace,
    ProtectedEnvironment,
    Reviewer,
)
from countersign.decision import weakening
from countersign.decision.snapshot import Snapshot

# The maximum length, in characters, of the annotation that lists a namespace's environments. After
# a restart, the operator does not know the environments that did not fit.
_MAX_ANNOTATION_LENGTH: Final = 4000


@dataclass(frozen=True, slots=True)
class NamespaceMembership:
    """The environments that cover a namespace.

    `labels` are the namespace's labels at that time, or None if only its annotation is known.
    """

    environments: frozenset[str]
    labels: Mapping[str, str] | None = None


@dataclass(frozen=True, slots=True)
class NamespaceDeparture:
    """A namespace that left an environment.

    `selector_keys` are the label keys in the environment's selector.
    """

    namespace: Meta
    environment: str
    selector_keys: frozenset[str]
    before: Mapping[str, str] | None
    after: Mapping[str, str]

    @property
    def label_changes(self) -> str:
        """Describes the changes to the labels in the environment's selector.

        Other labels are left out, since the operator only caches a label while some environment
        selects by it.
        """
        if self.before is None:
            return "its labels changed while the operator was not running"
        keys = sorted(
            key for key in self.selector_keys if self.before.get(key) != self.after.get(key)
        )
        lines = [
            f"{key}: {self.before.get(key, '(absent)')} -> {self.after.get(key, '(absent)')}"
            for key in keys
        ]
        return "; ".join(lines) or "its labels are unchanged, but the environment was changed"


@dataclass(frozen=True, slots=True)
class WeakenedResource:
    """One of our custom resources that protects less than before.

    `changes` has one phrase for each change.
    """

    kind: str
    plural: str
    meta: Meta
    changes: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class CustomResourceState:
    """The ProtectedEnvironments, AgentIdentities and Reviewers at one moment."""

    environments: Mapping[str, ProtectedEnvironment]
    identities: Mapping[str, AgentIdentity]
    reviewers: Mapping[str, Reviewer]

    @classmethod
    def from_snapshot(cls, snapshot: Snapshot) -> CustomResourceState:
        """Copy the resources, since the operator's snapshot keeps changing."""
        return cls(
            dict(snapshot.environments),
            dict(snapshot.identities),
            dict(snapshot.reviewers),
        )


def compute_environments_of_namespace(
    namespace: Namespace, environments: Iterable[ProtectedEnvironment]
) -> NamespaceMembership:
    names = frozenset(
        each.meta.name
        for each in environments
        if each.covers_namespace(namespace.meta.name, namespace.labels)
    )
    return NamespaceMembership(names, dict(namespace.labels))


def read_environments_annotation(namespace: Namespace) -> NamespaceMembership:
    """Returns the environments that the namespace's annotation lists.

    The annotation survives a restart of the operator.
    """
    return NamespaceMembership(
        frozenset(
            name
            for name in namespace.annotations.get(ANNOTATION_ENVIRONMENTS, "").split(",")
            if name
        )
    )


def render_environments_annotation(
    namespace_environments: NamespaceMembership, label_selected_environments: frozenset[str]
) -> str | None:
    """The annotation's value, or None for no annotation.

    `label_selected_environments` names the environments that a namespace can leave by a change of
    its labels.
    """
    text = ",".join(sorted(namespace_environments.environments & label_selected_environments))
    return (
        text
        if len(text) <= _MAX_ANNOTATION_LENGTH
        else text[:_MAX_ANNOTATION_LENGTH].rpartition(",")[0]
    ) or None


def find_environments_left_by_namespace(
    namespace: Namespace,
    before: NamespaceMembership,
    after: NamespaceMembership,
    environments: Mapping[str, ProtectedEnvironment],
) -> tuple[NamespaceDeparture, ...]:
    """Finds the environments that a namespace has left.

    `environments` are as they were before the change. Names that are not among them are ignored,
    since the annotation may name anything.
    """
    gone = sorted(environments.keys() & before.environments - after.environments)
    return tuple(
        NamespaceDeparture(
            namespace.meta,
            name,
            _list_selector_keys(environments[name]),
            before.labels,
            namespace.labels,
        )
        for name in gone
    )


def _list_selector_keys(environment: ProtectedEnvironment) -> frozenset[str]:
    return frozenset(
        (
            *environment.selector.match_labels,
            *(each.key for each in environment.selector.match_expressions),
        )
    )


def find_namespaces_moved_to_other_environment(
    environment_name: str,
    old: CustomResourceState,
    new: CustomResourceState,
    namespaces: Mapping[str, Namespace],
) -> frozenset[str]:
    """Returns the namespaces that have moved from this environment to another since `old`.

    This environment newly excludes them, and another one protects them at least as well.
    """
    before, after = old.environments.get(environment_name), new.environments.get(environment_name)
    return (
        weakening.find_namespaces_covered_elsewhere(
            before, after, new.environments.values(), namespaces
        )
        if before and after
        else frozenset()
    )


def find_resources_with_weakened_protection(
    old: CustomResourceState, new: CustomResourceState, namespaces: Mapping[str, Namespace]
) -> tuple[WeakenedResource, ...]:
    """Finds our custom resources that protect less in `new` than in `old`.

    This includes objects that were deleted and recreated in between.
    """
    found = [
        WeakenedResource(
            "ProtectedEnvironment", "protectedenvironments", (after or before).meta, what
        )
        for name, before in old.environments.items()
        if (
            what := _describe_how_environment_was_weakened(
                before,
                after := new.environments.get(name),
                find_namespaces_moved_to_other_environment(name, old, new, namespaces),
            )
        )
    ]
    found += [
        WeakenedResource("AgentIdentity", "agentidentities", (now or before).meta, what)
        for name, before in old.identities.items()
        if (what := _describe_how_identity_was_weakened(before, now := new.identities.get(name)))
    ]
    found += [
        WeakenedResource("Reviewer", "reviewers", after.meta, what)
        for name, after in new.reviewers.items()
        if (what := weakening.list_changes_widening_who_can_approve(old.reviewers.get(name), after))
    ]
    return tuple(found)


def _describe_how_environment_was_weakened(
    before: ProtectedEnvironment,
    after: ProtectedEnvironment | None,
    moved_namespaces: frozenset[str],
) -> tuple[str, ...]:
    return (
        ("an environment is deleted",)
        if after is None
        else weakening.list_changes_weakening_environment(before, after, moved_namespaces)
    )


def _describe_how_identity_was_weakened(
    before: AgentIdentity, after: AgentIdentity | None
) -> tuple[str, ...]:
    return (
        ("an agent is unregistered",)
        if after is None
        else weakening.list_changes_weakening_agent_identity(before, after)
    )
