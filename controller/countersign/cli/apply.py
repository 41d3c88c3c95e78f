"""Adds objects to the cluster for a person.

It shows them as YAML, then applies them with kubectl, or prints them for GitOps.
"""

import argparse
import json
import re
from collections.abc import Mapping, Sequence
from difflib import unified_diff
from functools import partial
from typing import Any, Final

from countersign.api.names import API_VERSION, MANUAL
from countersign.cli.accounts import warn_of_absent_accounts, warn_of_strangers
from countersign.cli.arguments import kubectl_of
from countersign.cli.current_context import current_context
from countersign.cli.kubectl import Cluster, KubectlError, at_once
from countersign.cli.manifest_yaml import to_yaml
from countersign.cli.program_name import program
from countersign.cli.terminal import NoTerminalError, Terminal, green, red, write_document
from countersign.kube.document import Json, JsonObject, full_name_of, name_of, namespace_of, text
from countersign.kube.errors import CountersignError

_IN_FORCE: Final = frozenset({"AgentIdentity", "ProtectedEnvironment"})
"""Kinds that the operator compiles into guards, and reports on by this condition."""


def add_flags(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "-y", "--yes", action="store_true", help="apply the changes without asking for confirmation"
    )
    parser.add_argument(
        "--dry-run", choices=("client",), help="print the YAML and change nothing, for GitOps"
    )
    parser.add_argument(
        "-o",
        "--output",
        choices=("yaml",),
        help="print the YAML and change nothing, like --dry-run=client",
    )


def is_dry_run(options: argparse.Namespace) -> bool:
    return bool(options.dry_run or options.output)


def submit(
    options: argparse.Namespace, documents: Sequence[JsonObject], *, replace: bool = False
) -> int:
    """Print them if that was asked for, else `add` them. Raises CountersignError."""
    if not is_dry_run(options):
        try:
            return add(kubectl_of(options), Terminal(), documents, replace=replace, yes=options.yes)
        except NoTerminalError as error:
            raise NoTerminalError(
                f"{error}\nTo apply the changes without a prompt, add --yes. To only print them, add --dry-run=client -o yaml."
            ) from None
    for document in documents:
        _check(document)
    write_document(to_yaml(documents))
    return 0


def add(
    cluster: Cluster,
    terminal: Terminal,
    documents: Sequence[JsonObject],
    *,
    replace: bool = False,
    yes: bool = False,
) -> int:
    """Show the changes, ask unless `yes`, and apply them in this order. It stops at the first
    failure, so that an agent gets no rights before its identity is in force.

    Existing objects keep all their values; with `replace`, only their metadata. Raises
    CountersignError.
    """
    *live, context = at_once(
        *(partial(existing, cluster, document) for document in documents),
        partial(_context, cluster),
    )
    merged = [
        _merged(old, document, replace=replace)
        for document, old in zip(documents, live, strict=True)
    ]
    new = [document for document in merged if document]
    if not new:
        terminal.say("Nothing to do: these objects already exist and are up to date.")
        return 0
    for each in new:
        _check(each)
    terminal.say(to_yaml(new))
    for change, old in zip(merged, live, strict=True):
        if change and old:
            _try_change(cluster, change)
            terminal.say(
                f"{text(change, 'kind')} {name_of(change)} already exists, and will be changed as follows:"
            )
            _say_difference(
                terminal, {key: old.get(key) for key in change if key != "metadata"}, change
            )
    created = [full_name_of(each) for each in documents if each["kind"] == "ServiceAccount"]
    if identities := [each for each in new if each["kind"] == "AgentIdentity"]:
        warn_of_strangers(cluster, terminal, identities)
    for each in identities:
        warn_of_absent_accounts(cluster, terminal, each, created)
    if not yes and terminal.ask(f"Apply this to {context}? [y/N] ").lower() not in ("y", "yes"):
        raise CountersignError("Cancelled. Nothing was changed.")
    for document, change, old in zip(documents, merged, live, strict=True):
        kind, name = text(document, "kind"), name_of(document)
        if change and old:
            _change(cluster, change, old)
        elif change:
            _create(cluster, change)
        if kind in _IN_FORCE:
            _wait_until_in_force(cluster, document)
        if change:
            terminal.say(
                green(f"{kind} {name}"), " is in force." if kind in _IN_FORCE else " is applied."
            )
    return 0


def _create(cluster: Cluster, document: JsonObject) -> None:
    try:
        cluster.write("create", document)
    except KubectlError as error:
        _stop_at_unknown_fields(document, error)
        raise


def _try_change(cluster: Cluster, document: JsonObject) -> None:
    """Raises CountersignError if the API server would drop a field.

    For a patch it only warns of that, and stores the rest.
    """
    if document["apiVersion"] != API_VERSION:
        return
    name, patch = name_of(document), json.dumps({"spec": document["spec"]})
    try:
        cluster.text(
            "patch",
            _resource(document),
            name,
            "--type=merge",
            f"--patch={patch}",
            "--dry-run=server",
            "--warnings-as-errors",
        )
    except KubectlError as error:
        _stop_at_unknown_fields(document, error)  # the real request reports all else


def _stop_at_unknown_fields(document: JsonObject, error: KubectlError) -> None:
    if fields := re.findall(r'unknown field "(spec\.[^"]+)"', error.answer):
        raise CountersignError(
            f"This cluster runs an older version of Countersign, which does not support {', '.join(fields)}. "
            f"{document['kind']} {name_of(document)} was not applied. Upgrade Countersign first: {MANUAL}upgrade.md"
        ) from None


def _wait_until_in_force(cluster: Cluster, document: JsonObject) -> None:
    kind, name = text(document, "kind"), name_of(document)
    try:
        cluster.text(
            "wait", "--for=condition=InForce", f"{_resource(document)}/{name}", "--timeout=60s"
        )
    except KubectlError as error:
        if "timed out waiting" not in error.answer:
            raise
        raise KubectlError(
            f"{kind} {name} was applied, but is not in force after a minute, so the remaining objects were not applied. To see why, run: {program()} doctor\n"
            "Then run the same command again to continue.",
            error.answer,
        ) from None


def existing(cluster: Cluster, document: JsonObject) -> JsonObject:
    """The object of this kind and name as the cluster has it; empty if there is none.

    Raises KubectlError.
    """
    namespace = namespace_of(document)
    try:
        found: JsonObject = cluster.read(
            "get",
            _resource(document),
            name_of(document),
            *([f"--namespace={namespace}"] if namespace else []),
        )
    except KubectlError as error:
        if error.not_found:
            return {}
        raise
    return found


def _merged(old: JsonObject, document: JsonObject, *, replace: bool) -> Json:
    """The document together with what the existing object has.

    Empty if the object needs no change.
    """
    kept = {key: old[key] for key in document if key in old and key != "metadata"}
    new = {key: value for key, value in document.items() if key != "metadata"}
    wanted = new if replace else _united(kept, new)
    return {} if wanted == kept else {**document, **wanted}


def _say_difference(terminal: Terminal, old: JsonObject, new: JsonObject) -> None:
    new = {key: new[key] for key in old}
    for line in unified_diff(
        to_yaml([old]).splitlines(), to_yaml([new]).splitlines(), n=0, lineterm=""
    ):
        if not line.startswith(("---", "+++", "@@")):
            terminal.say((green if line.startswith("+") else red)(line))


def _change(cluster: Cluster, document: JsonObject, old: JsonObject) -> None:
    """Patch an existing object.

    `kubectl apply` would also remove labels and annotations that an earlier `kubectl apply` has
    set.

    `old`: the object that the person has seen. If it has changed since, this raises
    CountersignError: a key that a colleague has removed must not come back.
    """
    now = existing(cluster, document)
    patch = {key: value for key, value in document.items() if key != "metadata"}
    if any(now.get(key) != old.get(key) for key in patch):
        raise CountersignError(
            f"Somebody has changed {document['kind']} {name_of(document)} in the meantime, so it was not overwritten. Run the command again."
        )
    patch["metadata"] = {"resourceVersion": text(now, "metadata", "resourceVersion")}
    cluster.write("patch", document, "--type=merge", f"--patch={json.dumps(patch)}")


def _united(old: Any, new: Any) -> Any:
    """Both values combined: lists get the missing entries, and single values get the new value."""
    if isinstance(old, Mapping) and isinstance(new, Mapping):
        return {
            **old,
            **{
                key: _united(old[key], value) if key in old else value for key, value in new.items()
            },
        }
    if isinstance(old, list) and isinstance(new, list):
        return united_keys(old, new)
    return new


def united_keys(old: Sequence[Any], new: Sequence[Any]) -> list[Any]:
    """Both lists, without repetitions.

    A public key that stands in both is as in the new one: it may have been renewed.
    """
    renewed = {key: each for each in new if (key := text(each, "publicKey"))}
    kept = [renewed.get(text(each, "publicKey"), each) for each in old]
    return [*kept, *(each for each in new if each not in kept)]


def _context(cluster: Cluster) -> str:
    return text(current_context(cluster), "current-context")


def _resource(document: JsonObject) -> str:
    kind, group = text(document, "kind").lower(), text(document, "apiVersion").rpartition("/")[0]
    return ".".join(filter(None, (f"{kind[:-1]}ies" if kind.endswith("y") else f"{kind}s", group)))


def _check(document: JsonObject) -> None:
    """Raises WireError, which says what to write instead."""
    if document["apiVersion"] != API_VERSION:
        return
    from countersign.api.v1alpha1 import KINDS  # noqa: PLC0415  # pydantic takes longer than most commands run
    from countersign.api.v1alpha1.base import read  # noqa: PLC0415  # the same

    (kind,) = (each for each in KINDS if each.kind == document["kind"])
    read(kind, kind.spec, document)
