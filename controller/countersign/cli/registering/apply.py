"""Applies manifests on behalf of the CLI user.

It shows them and applies them with kubectl, or only prints them for GitOps. A terminal gets one
line for each object, and a pipe gets the YAML.
"""

import argparse
import json
import re
from collections.abc import Mapping, Sequence
from difflib import unified_diff
from functools import partial
from typing import Any, Final, NamedTuple

from countersign.api.names import API_VERSION, MANUAL, NAMESPACES_LABELLED
from countersign.api.sentences import DRY_RUN
from countersign.api.views import read_environment
from countersign.cli.arguments import build_kubectl
from countersign.cli.cluster.current_context import load_current_context
from countersign.cli.cluster.kubectl import KubectlClient, KubectlError, run_concurrently
from countersign.cli.console.confirmation import require_confirmation
from countersign.cli.console.manifest_lines import summarize_manifest
from countersign.cli.console.manifest_yaml import to_yaml
from countersign.cli.console.program_name import get_program_name
from countersign.cli.console.terminal import NoTerminalError, Terminal, write_utf8_output
from countersign.cli.registering.accounts import (
    warn_of_missing_accounts,
    warn_of_unregistered_sponsors,
)
from countersign.kube.document import (
    Json,
    JsonObject,
    get_name,
    get_namespace,
    get_namespaced_name,
    get_string,
)
from countersign.kube.errors import CountersignError
from countersign.presentation.text import Alert, Success

_KINDS_WITH_IN_FORCE: Final = frozenset({"AgentIdentity", "ProtectedEnvironment"})
"""Kinds that the operator compiles into admission policies and webhook entries.

Their InForce condition says when that is done.
"""
_WAIT_SECONDS: Final = (5, 10, 45)
"""A minute in parts, because `kubectl wait` does not stop for a condition that stays False."""


class _Step(NamedTuple):
    """What must be done to apply one manifest."""

    manifest: JsonObject
    existing: JsonObject
    """The object in the cluster. It is empty if the object must be created."""
    change: JsonObject
    """The manifest, merged with the existing object. It is empty if that object is up to date."""


def add_apply_flags(parser: argparse.ArgumentParser) -> None:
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


def apply_or_print_manifests(
    options: argparse.Namespace, documents: Sequence[JsonObject], *, replace: bool = False
) -> int:
    """Prints the manifests for a dry run, and otherwise calls `apply_manifests`.

    Raises CountersignError.
    """
    if not is_dry_run(options):
        try:
            return apply_manifests(
                build_kubectl(options), Terminal(), documents, replace=replace, yes=options.yes
            )
        except NoTerminalError as error:
            raise NoTerminalError(
                f"{error} To only print the changes, add --dry-run=client -o yaml."
            ) from None
    for document in documents:
        _validate_manifest(document)
    write_utf8_output(to_yaml(documents))
    return 0


def apply_manifests(
    cluster: KubectlClient,
    terminal: Terminal,
    documents: Sequence[JsonObject],
    *,
    replace: bool = False,
    yes: bool = False,
) -> int:
    """Shows the changes, asks for confirmation unless `yes`, and applies the manifests in order.

    It stops at the first failure, so that an agent gets no permissions before its AgentIdentity is
    enforced.

    An existing object keeps its metadata. Its lists gain the missing entries, and its scalars take
    the manifest's values. With `replace`, its lists are replaced too. Raises CountersignError.
    """
    *existing_objects, context = run_concurrently(
        *(partial(get_existing_object, cluster, document) for document in documents),
        partial(get_context_name, cluster),
    )
    steps = []
    for document, existing in zip(documents, existing_objects, strict=True):
        change = _merge_with_existing(existing, document, replace=replace)
        steps.append(_Step(document, existing, change))
    changes = [step.change for step in steps if step.change]
    if not changes:
        terminal.print_line("Nothing to do: these objects already exist and are up to date.")
        return 0

    _check_changes(cluster, steps)
    _show_changes(terminal, steps)
    _warn_of_unknown_sponsors_and_accounts(cluster, terminal, steps)
    if not yes:
        require_confirmation(terminal, f"Apply this to {context}?", "--yes")

    for step in steps:
        _apply_step(cluster, terminal, step)
    # After a kind with an InForce condition, the output already ends with "is in force."
    if terminal.is_tty and changes[-1]["kind"] not in _KINDS_WITH_IN_FORCE:
        terminal.print_line(Success("Applied."))
    return 0


def _check_changes(cluster: KubectlClient, steps: Sequence[_Step]) -> None:
    """Validates the changes against their schemas and in dry runs. Raises CountersignError."""
    for step in steps:
        if step.change:
            _validate_manifest(step.change)
    _check_creations(cluster, [step.change for step in steps if not step.existing])
    for step in steps:
        if step.change and step.existing:
            _dry_run_patch(cluster, step.change)


def _show_changes(terminal: Terminal, steps: Sequence[_Step]) -> None:
    if not terminal.is_tty:
        terminal.print_lines(to_yaml([step.change for step in steps if step.change]))
    for _, existing, change in steps:
        if change and existing:
            terminal.print_line(
                f"{get_string(change, 'kind')} {get_name(change)} already exists, and will be changed as follows:"
            )
            _print_diff(
                terminal, {key: existing.get(key) for key in change if key != "metadata"}, change
            )
        elif change and terminal.is_tty:
            terminal.print_line(f"Create {summarize_manifest(change)}")


def _warn_of_unknown_sponsors_and_accounts(
    cluster: KubectlClient, terminal: Terminal, steps: Sequence[_Step]
) -> None:
    """Checks the sponsors and ServiceAccounts of each AgentIdentity that is new or changed."""
    identities = [step.change for step in steps if step.change.get("kind") == "AgentIdentity"]
    if not identities:
        return
    warn_of_unregistered_sponsors(cluster, terminal, identities)
    accounts_being_created = [
        get_namespaced_name(step.manifest)
        for step in steps
        if step.manifest["kind"] == "ServiceAccount"
    ]
    for identity in identities:
        warn_of_missing_accounts(cluster, terminal, identity, accounts_being_created)


def _apply_step(cluster: KubectlClient, terminal: Terminal, step: _Step) -> None:
    """Creates or patches the object. If its kind has an InForce condition, it waits for that.

    It waits for an unchanged object too, since an earlier run may have been interrupted.
    """
    document, existing, change = step
    if change and existing:
        _patch_object(cluster, change, existing)
    elif change:
        _create_object(cluster, change)
    title = Success(f"{document['kind']} {get_name(document)}")
    if document["kind"] in _KINDS_WITH_IN_FORCE:
        wait_until_enforced(cluster, document)
        if change:
            terminal.print_line(title, " is in force.")
    elif change and not terminal.is_tty:
        terminal.print_line(title, " is applied.")


def _check_creations(cluster: KubectlClient, documents: Sequence[JsonObject]) -> None:
    """Creates the objects in a dry run, so that an error stops the command before its first write.

    That finds a missing namespace, a missing permission, or a denial by admission. An object is
    left out if it needs a namespace or role that the same command creates. Raises CountersignError.
    """
    new = {(each["kind"], get_name(each)) for each in documents}
    checks = [
        partial(_dry_run_creation, cluster, each)
        for each in documents
        if ("Namespace", get_namespace(each)) not in new
        and (get_string(each, "roleRef", "kind"), get_string(each, "roleRef", "name")) not in new
    ]
    if checks:
        run_concurrently(*checks)


def _dry_run_creation(cluster: KubectlClient, document: JsonObject) -> None:
    try:
        cluster.try_creation(document)
    except KubectlError as error:
        if DRY_RUN in error.answer:
            return  # It requires approval, and only the real request opens the change request.
        _fail_on_unknown_fields(document, error)
        namespace = get_namespace(document)
        if f'namespaces "{namespace}" not found' in error.answer:
            raise CountersignError(
                f"There is no namespace {namespace}. Nothing was changed. Correct the name, or create it first: kubectl create namespace {namespace}"
            ) from None
        raise KubectlError(f"{error}\nNothing was changed.", error.answer) from None


def _create_object(cluster: KubectlClient, document: JsonObject) -> None:
    try:
        cluster.send_manifest("create", document)
    except KubectlError as error:
        _fail_on_unknown_fields(document, error)
        raise


def _dry_run_patch(cluster: KubectlClient, document: JsonObject) -> None:
    """Raises CountersignError if the API server would drop an unknown field.

    For a real patch, the API server only warns about that and stores the rest.
    """
    if document["apiVersion"] != API_VERSION:
        return
    name, patch = get_name(document), json.dumps({"spec": document["spec"]})
    try:
        cluster.run_text(
            "patch",
            derive_resource_name(document),
            name,
            "--type=merge",
            f"--patch={patch}",
            "--dry-run=server",
            "--warnings-as-errors",
        )
    except KubectlError as error:
        # ignore other dry-run errors: the real request will report them
        _fail_on_unknown_fields(document, error)


def _fail_on_unknown_fields(document: JsonObject, error: KubectlError) -> None:
    if fields := re.findall(r'unknown field "(spec\.[^"]+)"', error.answer):
        raise CountersignError(
            f"This cluster runs an older version of Countersign, which does not support {', '.join(fields)}. "
            f"{document['kind']} {get_name(document)} was not applied. Upgrade Countersign first: {MANUAL}installation/upgrade.md"
        ) from None


def wait_until_enforced(cluster: KubectlClient, document: JsonObject) -> None:
    """Waits until the applied object has the condition InForce.

    Raises CountersignError after a minute, or as soon as waiting cannot help.
    """
    kind, name = get_string(document, "kind"), get_name(document)
    target = f"{derive_resource_name(document)}/{name}"
    for seconds in _WAIT_SECONDS:
        try:
            cluster.run_text("wait", "--for=condition=InForce", target, f"--timeout={seconds}s")
        except KubectlError as error:
            if "timed out waiting" not in error.answer:
                raise
        else:
            _check_namespaces_are_labelled(cluster, document)
            return
        stored = read_environment(get_existing_object(cluster, document))
        condition = stored.conditions.current.get("InForce")
        if condition and condition.reason == "UnsupportedSelector":
            raise CountersignError(
                f"{kind} {name} is stored, but is not in force: {condition.message}\nTo change it, run: kubectl edit {target}"
            )
    raise CountersignError(
        f"{kind} {name} was applied, but is not in force after a minute, so the remaining objects were not applied. To see why, run: {get_program_name()} doctor\n"
        "Then run the same command again to continue."
    )


def _check_namespaces_are_labelled(cluster: KubectlClient, document: JsonObject) -> None:
    """Raises CountersignError if this is an environment whose namespaces lack their label.

    `InForce` is true all the same. The operator writes both conditions at once.
    """
    if document["kind"] != "ProtectedEnvironment":
        return
    stored = read_environment(get_existing_object(cluster, document))
    if condition := stored.conditions.current.get(NAMESPACES_LABELLED):
        raise CountersignError(
            f"ProtectedEnvironment {stored.name} is stored, but its protection is incomplete. {condition.message}"
        )


def get_existing_object(cluster: KubectlClient, document: JsonObject) -> JsonObject:
    """Return the live object with the manifest's kind and name, or {} if there is none.

    Raises KubectlError.
    """
    namespace = get_namespace(document)
    try:
        found: JsonObject = cluster.run_json(
            "get",
            derive_resource_name(document),
            get_name(document),
            *([f"--namespace={namespace}"] if namespace else []),
        )
    except KubectlError as error:
        if error.is_not_found:
            return {}
        raise
    return found


def _merge_with_existing(old: JsonObject, document: JsonObject, *, replace: bool) -> Json:
    """Return the manifest merged with the existing object's values.

    Return {} if the object needs no change.
    """
    preserved = {key: old[key] for key in document if key in old and key != "metadata"}
    new = {key: value for key, value in document.items() if key != "metadata"}
    wanted = new if replace else _merge_values(preserved, new)
    return {} if wanted == preserved else {**document, **wanted}


def _print_diff(terminal: Terminal, old: JsonObject, new: JsonObject) -> None:
    new = {key: new[key] for key in old}
    for line in unified_diff(
        to_yaml([old]).splitlines(), to_yaml([new]).splitlines(), n=0, lineterm=""
    ):
        if not line.startswith(("---", "+++", "@@")):
            terminal.print_line(Success(line) if line.startswith("+") else Alert(line))


def _patch_object(cluster: KubectlClient, document: JsonObject, old: JsonObject) -> None:
    """Patch an existing object.

    `kubectl apply` is not used, since it would remove labels and annotations that an earlier
    `kubectl apply` set.

    `old` is the version that the user has seen. If the object has changed since, this raises
    CountersignError, so that a key that a colleague has just removed is not added again.
    """
    now = get_existing_object(cluster, document)
    patch = {key: value for key, value in document.items() if key != "metadata"}
    if any(now.get(key) != old.get(key) for key in patch):
        raise CountersignError(
            f"Somebody has changed {document['kind']} {get_name(document)} in the meantime, so it was not overwritten. Run the command again."
        )
    patch["metadata"] = {"resourceVersion": get_string(now, "metadata", "resourceVersion")}
    cluster.send_manifest("patch", document, "--type=merge", f"--patch={json.dumps(patch)}")


def _merge_values(old: Any, new: Any) -> Any:
    """Merge two values: lists gain the missing entries, and scalars take the new value."""
    if isinstance(old, Mapping) and isinstance(new, Mapping):
        return {
            **old,
            **{
                key: _merge_values(old[key], value) if key in old else value
                for key, value in new.items()
            },
        }
    if isinstance(old, list) and isinstance(new, list):
        return merge_key_lists(old, new)
    return new


def merge_key_lists(old: Sequence[Any], new: Sequence[Any]) -> list[Any]:
    """Merge two lists without duplicates.

    For a public key that is in both, the new entry wins, since its expiry may have been extended.
    """
    renewed = {key: each for each in new if (key := get_string(each, "publicKey"))}
    preserved = [renewed.get(get_string(each, "publicKey"), each) for each in old]
    return [*preserved, *(each for each in new if each not in preserved)]


def get_context_name(cluster: KubectlClient) -> str:
    return get_string(load_current_context(cluster), "current-context")


def derive_resource_name(document: JsonObject) -> str:
    kind, group = (
        get_string(document, "kind").lower(),
        get_string(document, "apiVersion").rpartition("/")[0],
    )
    return ".".join(filter(None, (f"{kind[:-1]}ies" if kind.endswith("y") else f"{kind}s", group)))


def _validate_manifest(document: JsonObject) -> None:
    """Validates a Countersign manifest against its schema.

    Raises a MalformedObjectError that says how to fix it.
    """
    if document["apiVersion"] != API_VERSION:
        return
    from countersign.api.v1alpha1 import KINDS  # noqa: PLC0415  # Imported lazily: importing pydantic takes longer than most commands
    from countersign.api.v1alpha1.base import parse_meta_and_spec  # noqa: PLC0415  # Imported lazily: importing pydantic takes longer than most commands

    (kind,) = (each for each in KINDS if each.kind == document["kind"])
    parse_meta_and_spec(kind, kind.spec, document)
