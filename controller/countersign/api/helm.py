"""How Helm names and annotates its objects, and how we name a release's uninstallation.

A release is written as NAMESPACE/NAME. Helm stores each of its revisions in a *record*, which is a
Secret or a ConfigMap.
"""

import re
from collections.abc import Mapping
from typing import Final, NamedTuple

from countersign.api.names import ANNOTATION_UNINSTALLATION

HOOK_ANNOTATION: Final = "helm.sh/hook"
DELETE_EVENTS: Final = frozenset({"pre-delete", "post-delete"})
PASSIVE_HOOK_KINDS: Final = ("configmaps", "secrets", "serviceaccounts")
"""Hooks of these kinds run nothing, and the release's pods may need them."""
KEEP_ANNOTATION: Final = "helm.sh/resource-policy"
RELEASE_NAME_ANNOTATION: Final = "meta.helm.sh/release-name"
RELEASE_NAMESPACE_ANNOTATION: Final = "meta.helm.sh/release-namespace"
# `sh.helm.release.v1.web.v2` is revision 2 of `web`. Helm limits a release's name to 53 characters.
_RECORD_NAME: Final = r"sh\.helm\.release\.v1\.([a-z0-9](?:[-.a-z0-9]{0,51}[a-z0-9])?)\.v([0-9]+)"
_KIND_COUNT: Final = r"([-.a-z0-9]+)=([0-9]{1,9})"


class RevisionName(NamedTuple):
    release: str
    revision: int


class Uninstallation(NamedTuple):
    """An agent's attempt to uninstall a release. Each of its change requests has this mark."""

    release: str
    attempt: str
    """Random, so that the end of an earlier attempt does not end this one."""
    contents: tuple[tuple[str, int], ...] = ()
    """Each kind that Helm would delete, such as `deployments.apps`, with its number of objects."""

    @property
    def namespace(self) -> str:
        return get_release_namespace(self.release)

    @property
    def name(self) -> str:
        return self.release.partition("/")[2]

    def render(self) -> str:
        counts = (f"{kind}={count}" for kind, count in self.contents)
        return " ".join((self.release, self.attempt, *counts))


def parse_uninstallation(annotations: Mapping[str, str]) -> Uninstallation | None:
    """The mark in a ChangeRequest's annotations, if it has one."""
    release, _, rest = annotations.get(ANNOTATION_UNINSTALLATION, "").partition(" ")
    attempt, _, counts = rest.partition(" ")
    if not attempt:
        return None
    contents = tuple((kind, int(count)) for kind, count in re.findall(_KIND_COUNT, counts))
    return Uninstallation(release, attempt, contents)


def parse_record_name(kind: str, namespace: str, name: str) -> RevisionName:
    """The release and revision that Helm would store in this object, or ("", 0).

    Only the name counts, since anybody who may update an object can change its labels.
    """
    match = re.fullmatch(_RECORD_NAME, name)
    if not match or kind not in ("secrets", "configmaps"):
        return RevisionName("", 0)
    return RevisionName(f"{namespace}/{match[1]}", int(match[2]))


def read_release(annotations: Mapping[str, str]) -> str:
    """The release to which an object with these annotations belongs, or "". Hooks name none."""
    name = annotations.get(RELEASE_NAME_ANNOTATION)
    return f"{annotations.get(RELEASE_NAMESPACE_ANNOTATION, '')}/{name}" if name else ""


def build_release_annotations(release: str) -> dict[str, str]:
    namespace, _, name = release.partition("/")
    return {RELEASE_NAMESPACE_ANNOTATION: namespace, RELEASE_NAME_ANNOTATION: name}


def get_release_namespace(release: str) -> str:
    return release.partition("/")[0]
