"""`kubectl countersign add reviewer`: registers a person who may approve change requests."""

import sys
from collections.abc import Sequence
from typing import TYPE_CHECKING, Final

from countersign.api.names import API_VERSION, RBAC
from countersign.api.usernames import casefold_username
from countersign.api.views import read_reviewer
from countersign.cli.arguments import (
    build_command_parser,
    build_kubectl,
    parse_duration_argument,
    parse_text_argument,
)
from countersign.cli.cluster.kubectl import KubectlClient, list_objects
from countersign.cli.console.program_name import get_program_name
from countersign.cli.console.terminal import Terminal
from countersign.cli.registering.apply import (
    add_apply_flags,
    apply_or_print_manifests,
    is_dry_run,
    merge_key_lists,
)
from countersign.cli.registering.resource_names import derive_reviewer_name
from countersign.cli.reviewing.request_names import REVIEWERS
from countersign.kube.clock import SystemClock
from countersign.kube.document import Json, JsonObject, get_mapping, get_name, get_string
from countersign.kube.errors import CountersignError
from countersign.presentation.text import Caution, Muted

if TYPE_CHECKING:
    from countersign.cli.registering.public_keys import FoundKey, KeyExpiry

_REVIEWER_ROLE: Final = "countersign-reviewer"

_REVIEWER_EXAMPLES: Final = """\
  {program} add reviewer bob@example.com --keys https://github.com/bob.keys --team sre
  {program} add reviewer bob --username bob@example.com --keys bob.pub
  {program} add reviewer bob@example.com --keys bob.pub --no-binding    a group gives bob the permissions
  {program} add reviewer bob --keys new.pub              add a key for a registered person
  {program} add reviewer bob --keys new.pub --replace    replace all old keys with a new one
  {program} add reviewer bob --keys 'sk-ecdsa… AAAA…'    register a passkey for the web UI
  {program} add reviewer dave --keys sk.pub --confirming  register a security key for dave's own changes
  {program} add reviewer bob --renew                     extend bob's passkeys by another 90 days"""


def reviewer_command(arguments: Sequence[str]) -> int:
    parser = build_command_parser(
        "add reviewer",
        "Register a reviewer, who may approve change requests, or add keys to an existing reviewer.",
        _REVIEWER_EXAMPLES,
    )
    parser.add_argument(
        "name",
        type=parse_text_argument,
        metavar="NAME",
        help="the person's username, or the name of a Reviewer",
    )
    which = parser.add_mutually_exclusive_group(required=True)
    which.add_argument(
        "--keys",
        metavar="FILE|URL|LINE",
        help="the reviewer's SSH public keys: a file, an https URL, or the key itself",
    )
    which.add_argument(
        "--renew",
        action="store_true",
        help="extend the expiry of an existing reviewer's passkeys",
    )
    parser.add_argument(
        "--expire-in",
        type=parse_duration_argument,
        metavar="TIME",
        help="how long the keys are valid, such as 30d (default: 90d for passkeys, no expiry for other keys)",
    )
    parser.add_argument(
        "--username",
        type=parse_text_argument,
        action="append",
        default=[],
        metavar="NAME",
        help="the person's Kubernetes username, as `kubectl auth whoami` shows it (repeatable)",
    )
    parser.add_argument(
        "--team",
        action="append",
        default=[],
        metavar="NAME",
        help="a team that the reviewer belongs to (repeatable)",
    )
    parser.add_argument(
        "--confirming",
        action="store_true",
        help="register the keys only for confirming this person's own changes, not for approving those of others",
    )
    parser.add_argument(
        "--replace",
        action="store_true",
        help="remove the person's other keys, except confirming keys",
    )
    parser.add_argument(
        "--no-binding",
        action="store_true",
        help="create no ClusterRoleBinding, because the person has the permissions through a group; an existing binding stays",
    )
    add_apply_flags(parser)
    options = parser.parse_args(arguments)
    from countersign.cli.registering.public_keys import KeyExpiry  # noqa: PLC0415  # Imported lazily: cryptography and ssl are slow to load

    if options.confirming and (options.renew or options.replace):
        parser.error("--confirming only adds keys: remove --renew and --replace")
    if options.renew and options.replace:
        parser.error("--renew keeps all keys: remove --replace")
    if options.replace and (options.username or options.team):
        parser.error("--replace changes only keys: remove --username and --team")
    live = (
        {}
        if is_dry_run(options) and not (options.replace or options.renew)
        else find_existing_reviewer(build_kubectl(options), options.name)
    )
    notes, expiry = (
        Terminal(sys.stderr),
        KeyExpiry.from_lifetime(options.expire_in, SystemClock().now()),
    )
    if options.renew:
        return apply_or_print_manifests(options, [renew_passkeys(options.name, live, expiry)])
    if options.replace:
        return apply_or_print_manifests(
            options,
            [replace_reviewer_keys(options.name, options.keys, live, notes, expiry)],
            replace=True,
        )
    documents = build_reviewer_manifests(
        options.name,
        options.keys,
        options.username,
        options.team,
        live,
        notes,
        expiry,
        as_confirmation_keys=options.confirming,
        with_binding=not options.no_binding,
    )
    return apply_or_print_manifests(options, documents)


def renew_passkeys(name: str, existing_reviewer: JsonObject, expiry: KeyExpiry) -> Json:
    """Returns a Reviewer manifest that extends the expiry of the reviewer's passkeys.

    Raises CountersignError if there are none.
    """
    from countersign.cli.registering.public_keys import list_passkeys  # noqa: PLC0415  # Imported lazily: cryptography and ssl are slow to load

    reviewer = read_reviewer(existing_reviewer)
    passkeys = {
        "keys": list_passkeys(reviewer.keys),
        "confirmingKeys": list_passkeys(reviewer.confirming_keys),
    }
    if not any(passkeys.values()):
        raise CountersignError(
            f"{name} has no passkey. To register one, have the reviewer create it in the web UI, copy the public key that the web UI shows, and run: {get_program_name()} add reviewer {name} --keys 'KEY'"
        )
    later = {
        field: [{**key, "notAfter": expiry.passkeys} for key in keys]
        for field, keys in passkeys.items()
        if keys
    }
    return build_reviewer_manifest(get_name(existing_reviewer), **later)


def find_existing_reviewer(cluster: KubectlClient, name: str) -> JsonObject:
    """The Reviewer with this username, else the one with this name.

    Empty if there is none. Raises KubectlError.
    """
    reviewers = list_objects(cluster, REVIEWERS)
    called = {get_name(each): each for each in reviewers}
    return next(
        (each for each in reviewers if is_reviewer_username(name, each)),
        called.get(name) or called.get(derive_reviewer_name(name)) or {},
    )


def build_reviewer_manifests(
    name: str,
    key_source: str,
    usernames: Sequence[str],
    teams: Sequence[str],
    existing_reviewer: JsonObject,
    terminal: Terminal,
    expiry: KeyExpiry,
    *,
    as_confirmation_keys: bool = False,
    with_binding: bool = True,
) -> list[JsonObject]:
    """Returns the Reviewer, and a ClusterRoleBinding if there are usernames to bind.

    The binding lets the person read change requests and create Approvals. Raises CountersignError.
    """
    from countersign.cli.registering.public_keys import build_new_key_entries  # noqa: PLC0415  # Imported lazily: cryptography and ssl are slow to load

    short = get_name(existing_reviewer) or derive_reviewer_name(name)
    _check_reviewer_is_same_person(name, existing_reviewer)
    if not existing_reviewer and not casefold_username(name).startswith(short):
        terminal.print_line(
            Muted(
                f"The Reviewer object will be named {short}. To choose another name, run: {get_program_name()} add reviewer NAME --username {name}"
            )
        )
    reviewer = read_reviewer(existing_reviewer)
    names = list(usernames) or ([] if name in reviewer.aliases else [name])
    field, keys = (
        ("confirmingKeys", reviewer.confirming_keys)
        if as_confirmation_keys
        else ("keys", reviewer.keys)
    )
    spec = {
        "usernames": names,
        "teams": list(teams),
        field: build_new_key_entries(_load_public_keys(key_source, terminal), keys, expiry),
    }
    documents: list[JsonObject] = [
        build_reviewer_manifest(short, **{name: value for name, value in spec.items() if value})
    ]
    if names and with_binding:
        documents.append(build_reviewer_binding(short, names))
    return documents


def build_reviewer_binding(name: str, usernames: Sequence[str]) -> Json:
    return {
        "apiVersion": f"{RBAC}/v1",
        "kind": "ClusterRoleBinding",
        "metadata": {"name": f"reviewer-{name}"},
        "roleRef": {"apiGroup": RBAC, "kind": "ClusterRole", "name": _REVIEWER_ROLE},
        "subjects": [{"apiGroup": RBAC, "kind": "User", "name": each} for each in usernames],
    }


def replace_reviewer_keys(
    name: str,
    key_source: str,
    existing_reviewer: JsonObject,
    terminal: Terminal,
    expiry: KeyExpiry,
) -> Json:
    """Returns a manifest for the existing Reviewer with only the keys from `key_source`.

    Its `confirmingKeys` stay as they are. Raises CountersignError.
    """
    from countersign.cli.registering.public_keys import (  # noqa: PLC0415  # Imported lazily: cryptography and ssl are slow to load
        build_new_key_entries,
        compute_key_fingerprint,
        partition_registered_keys,
    )

    if not existing_reviewer:
        raise CountersignError(
            f"There is no Reviewer {derive_reviewer_name(name)}. To register this person, run the command without --replace."
        )
    _check_reviewer_is_same_person(name, existing_reviewer)
    short = get_name(existing_reviewer)
    found = _load_public_keys(key_source, terminal)
    remaining, removed = partition_registered_keys(read_reviewer(existing_reviewer).keys, found)
    for key in removed:
        terminal.print_line(
            Caution("Removes: "), f"{compute_key_fingerprint(key)} {get_string(key, 'name')}"
        )
    if removed:
        terminal.print_lines(
            "Approvals signed with the removed keys are no longer valid.\n"
            "If reviewer registration is closed, other reviewers must approve the new key. Until they do, the old keys remain valid.\n"
            f"If an old key has leaked, remove it now. That requires no approval: kubectl edit {REVIEWERS} {short}"
        )
    return build_reviewer_manifest(
        short,
        **{
            **get_mapping(existing_reviewer, "spec"),
            "keys": merge_key_lists(remaining, build_new_key_entries(found, remaining, expiry)),
        },
    )


def _check_reviewer_is_same_person(name: str, existing_reviewer: JsonObject) -> None:
    """Raises CountersignError if the Reviewer of that name is somebody else."""
    if (
        existing_reviewer
        and name != get_name(existing_reviewer)
        and not is_reviewer_username(name, existing_reviewer)
    ):
        raise CountersignError(
            f"Reviewer {get_name(existing_reviewer)} already exists with other usernames. If this is somebody else, choose another name: "
            f"{get_program_name()} add reviewer OTHER --username {name}"
        )


def is_reviewer_username(name: str, reviewer: JsonObject) -> bool:
    return casefold_username(name) in map(casefold_username, read_reviewer(reviewer).usernames)


def _load_public_keys(key_source: str, terminal: Terminal) -> Sequence[FoundKey]:
    """Loads the keys from `key_source`, and prints their fingerprints. Raises CountersignError."""
    from countersign.cli.registering.public_keys import load_public_keys  # noqa: PLC0415  # Imported lazily: cryptography and ssl are slow to load

    found = load_public_keys(key_source)
    for sentence in found.errors:
        terminal.print_line(Caution("Skipped: "), sentence)
    for comment, key in found.keys:
        terminal.print_line(Muted(f"{key.fingerprint} {comment or key.type}"))
    return found.keys


def build_reviewer_manifest(name: str, **spec: object) -> Json:
    return {"apiVersion": API_VERSION, "kind": "Reviewer", "metadata": {"name": name}, "spec": spec}
