"""`kubectl countersign add reviewer`: registers a person who may sign."""

import sys
from collections.abc import Sequence
from typing import TYPE_CHECKING, Final

from countersign.api.names import API_VERSION, RBAC
from countersign.api.usernames import folded
from countersign.api.views import read_reviewer
from countersign.cli.apply import add_flags, is_dry_run, submit, united_keys
from countersign.cli.arguments import command_parser, duration, kubectl_of
from countersign.cli.kubectl import Cluster, list_all
from countersign.cli.program_name import program
from countersign.cli.request_names import REVIEWERS
from countersign.cli.resource_names import reviewer_name
from countersign.cli.terminal import Terminal, dim, yellow
from countersign.kube.clock import SystemClock
from countersign.kube.document import Json, JsonObject, mapping, name_of, text
from countersign.kube.errors import CountersignError

if TYPE_CHECKING:
    from countersign.cli.public_keys import Expiry, FoundKey

_REVIEWER_ROLE: Final = "countersign-reviewer"

_REVIEWER_EXAMPLES: Final = """\
  {program} add reviewer bob@example.com --keys https://github.com/bob.keys --team sre
  {program} add reviewer bob --username bob@example.com --keys bob.pub
  {program} add reviewer bob --keys new.pub              add a key for a registered person
  {program} add reviewer bob --keys new.pub --replace    replace all old keys with a new one
  {program} add reviewer bob --keys 'sk-ecdsa… AAAA…'    register a passkey for the web UI
  {program} add reviewer dave --keys sk.pub --confirming  register a security key for dave's own changes
  {program} add reviewer bob --renew                     extend bob's passkeys by another 90 days"""


def reviewer_command(arguments: Sequence[str]) -> int:
    parser = command_parser(
        "add reviewer",
        "Register a reviewer, who may approve change requests, or add keys to an existing reviewer.",
        _REVIEWER_EXAMPLES,
    )
    parser.add_argument(
        "name", metavar="NAME", help="the person's username, or the name of a Reviewer"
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
        type=duration,
        metavar="TIME",
        help="how long the keys are valid, such as 30d (default: 90d for passkeys, no expiry for other keys)",
    )
    parser.add_argument(
        "--username",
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
    parser.add_argument("--replace", action="store_true", help="remove the person's other keys")
    add_flags(parser)
    options = parser.parse_args(arguments)
    from countersign.cli.public_keys import Expiry  # noqa: PLC0415  # cryptography and TLS take long to load

    if options.confirming and (options.renew or options.replace):
        parser.error("--confirming only adds keys: remove --renew and --replace")
    if options.renew and options.replace:
        parser.error("--renew keeps all keys: remove --replace")
    if options.replace and (options.username or options.team):
        parser.error("--replace changes only keys: remove --username and --team")
    live = (
        {}
        if is_dry_run(options) and not (options.replace or options.renew)
        else registered(kubectl_of(options), options.name)
    )
    notes, expiry = Terminal(sys.stderr), Expiry.of(options.expire_in, SystemClock().now())
    if options.renew:
        return submit(options, [renewed(options.name, live, expiry)])
    if options.replace:
        return submit(
            options,
            [with_other_keys(options.name, options.keys, live, notes, expiry)],
            replace=True,
        )
    documents = reviewer_documents(
        options.name,
        options.keys,
        options.username,
        options.team,
        live,
        notes,
        expiry,
        confirming=options.confirming,
    )
    return submit(options, documents)


def renewed(name: str, live: JsonObject, expiry: "Expiry") -> Json:
    """The Reviewer's passkeys with a later end. Raises CountersignError if there are none."""
    from countersign.cli.public_keys import passkeys_of  # noqa: PLC0415  # as above

    reviewer = read_reviewer(live)
    passkeys = {
        "keys": passkeys_of(reviewer.keys),
        "confirmingKeys": passkeys_of(reviewer.confirming_keys),
    }
    if not any(passkeys.values()):
        raise CountersignError(
            f"{name} has no passkey. To register one, copy the public key that the web UI shows, and run: {program()} add reviewer {name} --keys 'KEY'"
        )
    later = {
        field: [{**key, "notAfter": expiry.passkeys} for key in keys]
        for field, keys in passkeys.items()
        if keys
    }
    return _reviewer(name_of(live), **later)


def registered(cluster: Cluster, name: str) -> JsonObject:
    """The Reviewer with this username, else the one with this name.

    Empty if there is none. Raises KubectlError.
    """
    reviewers = list_all(cluster, REVIEWERS)
    called = {name_of(each): each for each in reviewers}
    return next(
        (each for each in reviewers if _is_username(name, each)),
        called.get(name) or called.get(reviewer_name(name)) or {},
    )


def reviewer_documents(
    name: str,
    source: str,
    usernames: Sequence[str],
    teams: Sequence[str],
    live: JsonObject,
    notes: Terminal,
    expiry: "Expiry",
    *,
    confirming: bool = False,
) -> list[JsonObject]:
    """The Reviewer, and a binding to read change requests and send approvals.

    `live`: the existing Reviewer. Raises CountersignError.
    """
    from countersign.cli.public_keys import entries  # noqa: PLC0415  # cryptography and TLS take long to load

    short = name_of(live) or reviewer_name(name)
    _check_person(name, live)
    if not live and not folded(name).startswith(short):
        notes.say(
            dim(
                f"The Reviewer object will be named {short}. To choose another name, run: {program()} add reviewer NAME --username {name}"
            )
        )
    reviewer = read_reviewer(live)
    names = list(usernames) or ([] if name in reviewer.aliases else [name])
    field, keys = (
        ("confirmingKeys", reviewer.confirming_keys) if confirming else ("keys", reviewer.keys)
    )
    spec = {
        "usernames": names,
        "teams": list(teams),
        field: entries(_found(source, notes), keys, expiry),
    }
    documents: list[JsonObject] = [
        _reviewer(short, **{name: value for name, value in spec.items() if value})
    ]
    if names:
        documents.append(
            {
                "apiVersion": f"{RBAC}/v1",
                "kind": "ClusterRoleBinding",
                "metadata": {"name": f"reviewer-{short}"},
                "roleRef": {"apiGroup": RBAC, "kind": "ClusterRole", "name": _REVIEWER_ROLE},
                "subjects": [
                    {"apiGroup": RBAC, "kind": "User", "name": username} for username in names
                ],
            }
        )
    return documents


def with_other_keys(
    name: str, source: str, live: JsonObject, notes: Terminal, expiry: "Expiry"
) -> Json:
    """The Reviewer `live` with these keys and no others. Raises CountersignError."""
    from countersign.cli.public_keys import divided, entries, fingerprint  # noqa: PLC0415  # as above

    if not live:
        raise CountersignError(
            f"There is no Reviewer {reviewer_name(name)}. To register this person, run the command without --replace."
        )
    _check_person(name, live)
    short = name_of(live)
    found = _found(source, notes)
    kept, removed = divided(read_reviewer(live).keys, found)
    for key in removed:
        notes.say(yellow("Removes: "), f"{fingerprint(key)} {text(key, 'name')}")
    if removed:
        notes.say(
            "Approvals signed with the removed keys are no longer valid.\n"
            "If reviewer registration is closed, other reviewers must approve the new key. Until they do, the old keys remain valid.\n"
            f"If an old key has leaked, remove it now. That requires no approval: kubectl edit {REVIEWERS} {short}"
        )
    return _reviewer(
        short, **{**mapping(live, "spec"), "keys": united_keys(kept, entries(found, kept, expiry))}
    )


def _check_person(name: str, live: JsonObject) -> None:
    """Raises CountersignError if the Reviewer of that name is somebody else."""
    if live and name != name_of(live) and not _is_username(name, live):
        raise CountersignError(
            f"Reviewer {name_of(live)} already exists with other usernames. If this is somebody else, choose another name: "
            f"{program()} add reviewer OTHER --username {name}"
        )


def _is_username(name: str, reviewer: JsonObject) -> bool:
    return folded(name) in map(folded, read_reviewer(reviewer).usernames)


def _found(source: str, notes: Terminal) -> Sequence["FoundKey"]:
    """The keys, shown by their fingerprints. Raises CountersignError."""
    from countersign.cli.public_keys import keys_at  # noqa: PLC0415  # as above

    found = keys_at(source)
    for sentence in found.refused:
        notes.say(yellow("Skipped: "), sentence)
    for comment, key in found.keys:
        notes.say(dim(f"{key.fingerprint} {comment or key.type}"))
    return found.keys


def _reviewer(name: str, **spec: object) -> Json:
    return {"apiVersion": API_VERSION, "kind": "Reviewer", "metadata": {"name": name}, "spec": spec}
