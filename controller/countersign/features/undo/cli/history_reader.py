"""Reads the history, and the objects that it is about, with the caller's own rights."""

import argparse
import re
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from datetime import datetime
from functools import partial
from typing import Final, NamedTuple
from urllib.parse import urlencode

from countersign.api.history import NAME, store_of
from countersign.api.names import ANNOTATION_ENVIRONMENTS, GROUP, LABEL_HISTORY
from countersign.cli.arguments import ago
from countersign.cli.kubectl import Cluster, KubectlError, at_once
from countersign.cli.program_name import program
from countersign.features.undo.history.entry import (
    BODY,
    FORMAT,
    HEAD,
    LABEL_NAMESPACE,
    LABEL_SECOND,
    REACH,
    Entry,
    Place,
    parse_entry,
    unpack,
)
from countersign.features.undo.history.evidence import Change
from countersign.kube.document import JsonObject, items, mapping, name_of, namespace_of, parse, text
from countersign.kube.errors import CountersignError

LABEL_RUN: Final = f"{GROUP}/undo-run"
"""On the entries that `undo` wrote: the name of that run."""
LABEL_OWN: Final = f"{GROUP}/undo-own"
"""The run undid changes of its own user, so `undo --by` that user must not select it again."""
LABEL_FINISHED: Final = f"{GROUP}/undo-finished"
"""On an entry that is no change, but lists the changes that a run has finished."""
_SHORT: Final = {
    "cm": "configmap",
    "cj": "cronjob",
    "deploy": "deployment",
    "ds": "daemonset",
    "ing": "ingress",
    "hpa": "horizontalpodautoscaler",
    "netpol": "networkpolicy",
    "no": "node",
    "ns": "namespace",
    "pdb": "poddisruptionbudget",
    "pv": "persistentvolume",
    "pvc": "persistentvolumeclaim",
    "quota": "resourcequota",
    "sa": "serviceaccount",
    "sts": "statefulset",
    "svc": "service",
}
_PAGE: Final = 500
_NAMES: Final = 200  # in one selector
_FEW: Final = 5  # namespaces; for more, one list of the whole cluster is quicker


class Choice(NamedTuple):
    """Which changes people mean. `names`: of changes, or NAMESPACE/NAME of objects."""

    by: str = ""
    since: datetime | None = None
    namespace: str = ""
    names: Sequence[str] = ()

    def has(self, entry: Entry) -> bool:
        return (
            self.by.casefold() in ("", *entry.agents, entry.username.casefold())
            and (self.since is None or entry.at >= self.since)
            and self.namespace in ("", entry.place.home)
            and (not self.names or any(self.calls(name, entry) for name in self.names))
        )

    def calls(self, name: str, entry: Entry) -> bool:
        return (
            name in (entry.name, entry.name.removeprefix("change-"), entry.place.called)
            or f"{self.namespace}/{name}" == entry.place.called
            or is_called(name, entry.place)
        )


def is_called(name: str, place: Place) -> bool:
    """Whether `name` is NAMESPACE/NAME or KIND/NAME of the object."""
    kind, _, rest = name.partition("/")
    word, _, group = kind.lower().partition(".")
    word = _SHORT.get(word, word)
    return name == place.called or (
        rest == place.name
        and group in ("", place.group)
        and place.resource in (word, f"{word}s", f"{word}es", f"{word[:-1]}ies")
    )


def add_choice(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "--by",
        default="",
        metavar="AGENT",
        help="select only changes by this agent or username",
    )
    parser.add_argument(
        "--since",
        type=_time,
        metavar="TIME",
        help="select only changes newer than a duration such as 2h, or a local time such as 2026-12-24T18:00",
    )
    parser.add_argument(
        "-n",
        "--namespace",
        default="",
        type=_namespace,
        help="select only changes in this namespace",
    )


def _namespace(written: str) -> str:
    if not re.fullmatch(r"([a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?)?", written.lower()):
        raise argparse.ArgumentTypeError(
            f"{written!a} is not a valid namespace name: give one name, such as shop"
        )
    return written.lower()


def _time(written: str) -> datetime:
    try:
        return (
            datetime.fromisoformat(written.upper()).astimezone()
            if "-" in written[1:]
            else ago(written.lower())
        )
    except (ValueError, OverflowError, argparse.ArgumentTypeError):
        raise argparse.ArgumentTypeError(
            f"{written!a} is not a duration or a time: use a value such as 2h, 7d or 2026-12-24T18:00 (your local time)"
        ) from None


class Store:
    """The history of a cluster.

    `namespace` is "" if its Countersign has none. All methods raise KubectlError.
    """

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        # Agents cannot write this binding, but they could create a namespace with any name.
        binding = get(cluster, f"/apis/rbac.authorization.k8s.io/v1/clusterrolebindings/{NAME}")
        self.is_installed = bool(binding)
        self.namespace = (
            store_of(text(items(binding, "subjects")[0], "namespace")) if binding else ""
        )
        self.is_on = text(binding, "metadata", "annotations", LABEL_HISTORY) == "on"
        self.root = f"/api/v1/namespaces/{self.namespace}"
        self._bodies: dict[str, str] = {}
        self._metadata: dict[str, JsonObject] = {}
        self._listed: list[Entry] = []

    def open_after_rollback(self, own_namespace: str) -> None:
        """Read the history that an older chart has left behind. A record proves that it existed."""
        self.namespace = store_of(own_namespace)
        self.root = f"/api/v1/namespaces/{self.namespace}"

    @property
    def listed(self) -> Sequence[Entry]:
        """All entries of the last list, also those that were not chosen."""
        return self._listed

    def label(self, entry: Entry, key: str) -> str:
        return text(self._metadata.get(entry.name), "labels", key)

    def environments(self, changes: Sequence[Change]) -> str:
        known = (self._metadata.get(each.entry.name) for each in changes)
        return max(
            (text(each, "annotations", ANNOTATION_ENVIRONMENTS) for each in known), default=""
        )

    def timeline(self, entries: Sequence[Entry]) -> list[Change]:
        """These changes, and as evidence the other entries of their objects in the last list."""
        names, objects = {each.name for each in entries}, {each.place.words for each in entries}
        undone: dict[str, list[str]] = {}
        marks = everything(self._cluster, f"{self.root}/configmaps", f"{LABEL_FINISHED}=true")
        for mark in marks if entries else ():
            for name, left in mapping(unpack(text(mark, "binaryData", BODY)), "undone").items():
                earlier = undone.setdefault(name, left)
                undone[name] = [each for each in left if each in earlier]
        return [
            each._replace(
                selected=each.entry.name in names,
                undone=each.entry.name in undone,
                open_fields=undone.get(each.entry.name, ()),
            )
            for each in self.opened([each for each in self._listed if each.place.words in objects])
        ]

    def what_would_match(self) -> str:
        counted = Counter(
            f"--by {each.by} -n {each.place.home}".removesuffix(" -n ")
            for each in self.entries(Choice())
            if each.by
        )
        found = ", ".join(f"{flags} ({count})" for flags, count in counted.most_common(_FEW))
        return f"No recorded change matches. {f'Try one of these selections (number of changes): {found}.' if found else 'The history is empty.'}"

    def entries(self, choice: Choice, *, with_copies: bool = False) -> list[Entry]:
        selector = [f"{LABEL_HISTORY}={FORMAT}"]
        selector += [f"{LABEL_NAMESPACE}={choice.namespace}"] if choice.namespace else []
        selector += (
            [f"{LABEL_SECOND}>{max(int(choice.since.timestamp()) - 1, 0)}"] if choice.since else []
        )
        found = []
        for document in (
            everything(self._cluster, f"{self.root}/configmaps", ",".join(selector))
            if self.namespace
            else ()
        ):
            if (entry := parse_entry(document)) and not text(
                document, "metadata", "labels", LABEL_FINISHED
            ):
                found.append(entry)
                self._bodies[entry.name] = text(document, "binaryData", BODY)
                self._metadata[entry.name] = mapping(document, "metadata")
        # Where people need approvals, the webhook records the writes of `undo` a second time.
        saved = {_request(each) for each in found if self.label(each, LABEL_RUN)}
        self._listed = [
            each for each in found if self.label(each, LABEL_RUN) or _request(each) not in saved
        ]
        runs = choice._replace(names=())
        return [
            each
            for each in (found if with_copies else self._listed)
            if choice.has(each) or (self.label(each, LABEL_RUN) in choice.names and runs.has(each))
        ]

    def chosen(self, choice: Choice, *, with_copies: bool = False) -> list[Entry]:
        """The same for what people typed. Raises CountersignError for a name that nothing has."""
        found = self.entries(choice, with_copies=with_copies)
        for name in choice.names:
            if not any(
                choice.calls(name, each) or name == self.label(each, LABEL_RUN) for each in found
            ):
                raise CountersignError(
                    f"No recorded change or retained deletion matches {name!a}. Check the name: `{program()} undo` lists restorable deletions, and `{program()} changes` lists recorded changes."
                )
        if not self.namespace:
            raise CountersignError(
                "This cluster has no change history: Countersign is not installed, or is older than this plugin. Check your context, or ask a cluster administrator to upgrade Countersign."
            )
        return found

    def opened(self, entries: Sequence[Entry]) -> list[Change]:
        """The entries with their bodies. One without a body says why in `lost`."""
        sealed, why = (
            [each.name for each in entries if each.sealed],
            "its old contents were discarded",
        )
        try:
            for start in range(0, len(sealed), _NAMES):
                for each in everything(
                    self._cluster,
                    f"{self.root}/secrets",
                    f"{HEAD} in ({','.join(sealed[start : start + _NAMES])})",
                ):
                    self._bodies[name_of(each)] = text(each, "data", BODY)
        except KubectlError as error:
            if not error.forbidden:
                raise
            why = (
                f"you may not read the Secrets in {self.namespace}, but a cluster administrator can"
            )
        bodies = ((each, unpack(self._bodies[each.name])) for each in entries)
        return [
            Change(each, body) if body else Change(each._replace(lost=each.lost or why), {})
            for each, body in bodies
        ]

    def reach(self) -> JsonObject:
        """See REACH."""
        found: JsonObject = parse(
            text(get(self._cluster, f"{self.root}/configmaps/{REACH}"), "data", REACH) or "{}"
        )
        return found


def _request(entry: Entry) -> tuple[str, ...]:
    return entry.uid, entry.operation, entry.based_on, entry.username


def get(cluster: Cluster, path: str) -> JsonObject:
    """Empty if there is no such object, or no such kind. Raises KubectlError."""
    try:
        found: JsonObject = cluster.raw("get", path)
    except KubectlError as error:
        if error.not_found:
            return {}
        raise
    return found


def everything(cluster: Cluster, collection: str, selector: str = "") -> Iterator[JsonObject]:
    """Raises KubectlError."""
    following = ""
    while True:
        page = get(
            cluster,
            f"{collection}?{urlencode({'labelSelector': selector, 'limit': _PAGE, 'continue': following})}",
        )
        head = {
            "apiVersion": text(page, "apiVersion"),
            "kind": text(page, "kind").removesuffix("List"),
        }
        yield from ({**head, **each} for each in items(page, "items"))
        if not (following := text(page, "metadata", "continue")):
            return


def look(cluster: Cluster, places: Iterable[Place]) -> Mapping[Place, JsonObject | None]:
    """The objects as they are now: empty if one is gone, None if this person may not read it.

    Raises KubectlError.
    """
    kinds: dict[Place, dict[str, set[Place]]] = {}
    for place in places:
        kinds.setdefault(place._replace(namespace="", name=""), {}).setdefault(
            place.namespace, set()
        ).add(place)

    def read(within: Place, wanted: set[Place]) -> Mapping[Place, JsonObject | None]:
        found: dict[Place, JsonObject | None] = {each: {} for each in wanted}
        try:
            for each in (
                [get(cluster, min(wanted).path)]
                if len(wanted) == 1
                else everything(cluster, within.collection)
            ):
                if (
                    place := within._replace(
                        namespace=namespace_of(each),
                        name=name_of(each),
                    )
                ) in wanted:
                    found[place] = each
        except KubectlError as error:
            if not error.forbidden:
                raise
            return dict.fromkeys(wanted)
        return found

    calls = [
        partial(read, kind._replace(namespace=namespace), wanted)
        for kind, by_namespace in kinds.items()
        for namespace, wanted in (
            by_namespace
            if len(by_namespace) <= _FEW
            else {"": set[Place]().union(*by_namespace.values())}
        ).items()
    ]
    return {
        place: each for some in (at_once(*calls) if calls else ()) for place, each in some.items()
    }
