"""Compares two states of the cluster: which namespaces left an environment, and which settings were
weakened.

The webhook judges requests. Comparing states also finds changes that the API server did not ask it
about, and changes that a mutating policy added to somebody else's update.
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

# Characters of the annotation; after a restart, the operator does not know the environments that
# were cut off.
_LONGEST: Final = 4000


@dataclass(frozen=True, slots=True)
class Membership:
    """The environments of a namespace.

    `labels`: its labels at that time; None if only the annotation is known.
    """

    environments: frozenset[str]
    labels: Mapping[str, str] | None = None


@dataclass(frozen=True, slots=True)
class Left:
    """A namespace that left an environment.

    `selecting`: the labels by which the environment selected.
    """

    namespace: Meta
    environment: str
    selecting: frozenset[str]
    before: Mapping[str, str] | None
    after: Mapping[str, str]

    @property
    def difference(self) -> str:
        """The labels that differ, for people.

        Others say nothing: the operator knows them only while some environment selects by them.
        """
        if self.before is None:
            return "its labels changed while the operator was not running"
        keys = sorted(key for key in self.selecting if self.before.get(key) != self.after.get(key))
        lines = [
            f"{key}: {self.before.get(key, '(absent)')} -> {self.after.get(key, '(absent)')}"
            for key in keys
        ]
        return "; ".join(lines) or "its labels are unchanged, but the environment was changed"


@dataclass(frozen=True, slots=True)
class Weakened:
    """A setting that protects less than before. `what`: one phrase for each change."""

    kind: str
    plural: str
    meta: Meta
    what: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class SeenSettings:
    """The settings at one moment."""

    environments: Mapping[str, ProtectedEnvironment]
    identities: Mapping[str, AgentIdentity]
    reviewers: Mapping[str, Reviewer]

    @classmethod
    def of(cls, snapshot: Snapshot) -> "SeenSettings":
        """A copy, since the operator's snapshot keeps changing."""
        return cls(dict(snapshot.environments), dict(snapshot.identities), dict(snapshot.reviewers))


def membership_of(namespace: Namespace, environments: Iterable[ProtectedEnvironment]) -> Membership:
    names = frozenset(
        each.meta.name
        for each in environments
        if each.covers(namespace.meta.name, namespace.labels)
    )
    return Membership(names, dict(namespace.labels))


def membership_noted(namespace: Namespace) -> Membership:
    """The environments in the annotation, which survives a restart of the operator."""
    return Membership(
        frozenset(
            name
            for name in namespace.annotations.get(ANNOTATION_ENVIRONMENTS, "").split(",")
            if name
        )
    )


def note(membership: Membership, by_labels: frozenset[str]) -> str | None:
    """The annotation's value; None for no annotation.

    `by_labels`: the environments that a namespace can leave by a change of its labels.
    """
    text = ",".join(sorted(membership.environments & by_labels))
    return (text if len(text) <= _LONGEST else text[:_LONGEST].rpartition(",")[0]) or None


def left(
    namespace: Namespace,
    before: Membership,
    now: Membership,
    environments: Mapping[str, ProtectedEnvironment],
) -> tuple[Left, ...]:
    """`environments`: as they were before.

    Others are left out, since an annotation may name anything.
    """
    gone = sorted(environments.keys() & before.environments - now.environments)
    return tuple(
        Left(namespace.meta, name, _selecting(environments[name]), before.labels, namespace.labels)
        for name in gone
    )


def _selecting(environment: ProtectedEnvironment) -> frozenset[str]:
    return frozenset(
        (
            *environment.selector.match_labels,
            *(each.key for each in environment.selector.match_expressions),
        )
    )


def taken_over(
    name: str, old: SeenSettings, new: SeenSettings, namespaces: Mapping[str, Namespace]
) -> frozenset[str]:
    """The namespaces that an environment excludes since `old`, and that another one protects as
    well.
    """
    before, after = old.environments.get(name), new.environments.get(name)
    return (
        weakening.taken_over(before, after, new.environments.values(), namespaces)
        if before and after
        else frozenset()
    )


def weakened(
    old: SeenSettings, new: SeenSettings, namespaces: Mapping[str, Namespace]
) -> tuple[Weakened, ...]:
    """Also finds objects that were deleted and recreated between two looks."""
    found = [
        Weakened("ProtectedEnvironment", "protectedenvironments", (after or before).meta, what)
        for name, before in old.environments.items()
        if (
            what := _of_environment(
                before, after := new.environments.get(name), taken_over(name, old, new, namespaces)
            )
        )
    ]
    found += [
        Weakened("AgentIdentity", "agentidentities", (now or before).meta, what)
        for name, before in old.identities.items()
        if (what := _of_identity(before, now := new.identities.get(name)))
    ]
    found += [
        Weakened("Reviewer", "reviewers", after.meta, what)
        for name, after in new.reviewers.items()
        if (what := weakening.of_reviewer(old.reviewers.get(name), after))
    ]
    return tuple(found)


def _of_environment(
    before: ProtectedEnvironment, after: ProtectedEnvironment | None, elsewhere: frozenset[str]
) -> tuple[str, ...]:
    return (
        ("an environment is deleted",)
        if after is None
        else weakening.of_environment(before, after, elsewhere)
    )


def _of_identity(before: AgentIdentity, after: AgentIdentity | None) -> tuple[str, ...]:
    return ("an agent is unregistered",) if after is None else weakening.of_identity(before, after)
