"""`kubectl countersign cloud`: runs a command with a login to a cloud, once people have signed for
it (docs/cloud.md).
"""

import json
import math
import os
import re
import sys
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import ExitStack
from dataclasses import dataclass, replace
from functools import cached_property, partial
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

from countersign.api.cloud import TOKEN, Cloud, CloudAccount, cloud_of
from countersign.api.intent import ANNOTATION_INTENT, Intent
from countersign.api.names import ANNOTATION_REASON, GROUP
from countersign.cli import child_process
from countersign.cli.arguments import (
    ask_for_dashes,
    command_parser,
    divided,
    flags_of,
    kubectl_of,
)
from countersign.cli.commands.wait import wait_command
from countersign.cli.kubectl import Cluster, KubectlError, list_all, raw_prefix, username_of
from countersign.cli.process_lock import once
from countersign.cli.program_name import program
from countersign.cli.request_names import CHANGE_REQUESTS
from countersign.cli.terminal import Terminal
from countersign.features.cloud.environment import (
    TOKEN_FILE,
    login_variables,
    other_logins,
    without_logins,
)
from countersign.kube.document import JsonObject, name_of, text, uid_of
from countersign.kube.errors import CountersignError
from countersign.kube.words import listed
from countersign.presentation.request_view import read_request

_RENEW, _RETRY, _BEHIND = 120.0, 30.0, 2.0  # seconds
_REQUEST: Final = re.compile(r"create-serviceaccounts-login-[-a-z0-9]*-[0-9a-f]{8,}\b")
"""kubectl does not print the causes of a refusal.

The form of a name never changes (signatures/statement.py).
"""
_EXAMPLES: Final = """\
  {program} cloud planner -- terraform plan -out=plan.out     use an account that requires no approval
  {program} cloud deployer -- terraform apply plan.out        reviewers see what the plan destroys
  {program} cloud deployer -- aws s3 rb s3://old-reports      reviewers see the command

Exit status: the command's; 75 if the request expired, 77 if a reviewer rejected it.\nIf it is interrupted while waiting, run the same command again."""


def cloud_command(arguments: Sequence[str]) -> int:
    own, command = divided(arguments)
    parser = command_parser(
        "cloud",
        "Request cloud credentials, wait for approval, then run a command with those credentials.",
        _EXAMPLES,
    )
    parser.usage = f"{parser.prog} ACCOUNT [--reason TEXT] -- COMMAND"
    parser.add_argument(
        "account", metavar="ACCOUNT", help="a registered cloud account, as NAME or NAMESPACE/NAME"
    )
    parser.add_argument(
        "--reason",
        metavar="TEXT",
        default="",
        help="why you need the credentials; shown to the reviewers",
    )
    _, more = parser.parse_known_args(own)
    if more and not more[0].startswith("-"):
        ask_for_dashes(parser, own, more[0])
    options = parser.parse_args(own)
    if not command:
        parser.error(
            f"specify a command after --, for example: {parser.prog} {options.account} -- terraform apply plan.out"
        )
    cluster, terminal = kubectl_of(options), Terminal(sys.stderr)

    def wait(name: str) -> int:
        if options.reason:
            try:
                cluster.text(
                    "annotate",
                    "--overwrite",
                    CHANGE_REQUESTS,
                    name,
                    f"{ANNOTATION_REASON}={options.reason}",
                )
            except KubectlError as error:
                terminal.say(
                    f"Your reason could not be added to the change request, so tell the reviewers yourself. The request is still open. Error: {error}"
                )
        return wait_command([*flags_of(options), name])

    with child_process.ending_in_order(), TemporaryDirectory(prefix="countersign-cloud-") as folder:
        return run(
            cluster,
            options.account,
            [child_process.program(command[0]), *command[1:]],
            Path(folder),
            terminal,
            wait,
        )


def run(
    cluster: Cluster,
    name: str,
    command: Sequence[str],
    folder: Path,
    terminal: Terminal,
    wait: Callable[[str], int],
) -> int:
    """The exit status. `folder`: only this user can read it.

    Raises CountersignError, without having started the command.
    """
    from countersign.agent_rules.cloud import login  # noqa: PLC0415  # `--help` does without the rules and TLS
    from countersign.features.cloud import aws  # noqa: PLC0415  # as above

    started = time.time()
    registered, environment = _registered(cluster, name), without_logins(os.environ, folder)
    entries = _entries(registered, name)
    account = max(entries, key=lambda each: each.session)
    read_intent = partial(
        _read_intent,
        command,
        environment,
        _planners(cluster, registered, account, folder, terminal),
    )
    intent = None if account.unsigned else read_intent()
    tokens = Tokens(cluster, account, folder, terminal)
    tokens.prepare({ANNOTATION_INTENT: intent.annotation} if intent else {})
    # A webhook from before `scope` computes the digest without it.
    forms = [intent, replace(intent, scope={})] if intent else []
    request = tokens.first([login(entries, account.audience, each).new for each in forms])

    def start() -> int:
        if request and (status := wait(name_of(request))):
            terminal.say(
                "The command was not started, because the request was not approved. Tell the person you work for, and do not try another way."
            )
            return status
        if request:
            tokens.signed()
        if intent and intent != read_intent():
            raise CountersignError(
                "The plan or its state has changed since the approval, so the command was not started. To request approval for the new plan, run the same command again."
            )
        environment.update(login_variables(account, folder, username_of(cluster)))
        if left_out := other_logins(os.environ):
            terminal.say(
                f"Your own cloud credentials are not passed to the command: {', '.join(left_out)}."
            )
        with ExitStack() as cleanup:
            if (cloud := cloud_of(account.role)) is Cloud.AWS:
                arn = aws.identity(account, environment)
                cleanup.callback(aws.delete_cached_sessions, arn)
                terminal.say(f"Authenticated to AWS as {arn}")
            else:
                terminal.say(
                    f"The credentials are for {account.role}. They were not verified with {cloud}."
                )
            return child_process.run(command, environment, tokens.renew, _RENEW)

    if request is None:
        return start()
    return once([uid_of(request), str(Path.cwd()), *command], start, terminal.say, started)


def _planners(
    cluster: Cluster,
    registered: Sequence[CloudAccount],
    account: CloudAccount,
    folder: Path,
    terminal: Terminal,
) -> list["Tokens"]:
    """The accounts beside this one that need no approval."""
    signed = {str(each) for each in registered if not each.unsigned}
    return [
        Tokens(cluster, each, folder / f"planner-{each.name}", terminal)
        for each in registered
        if str(each) not in signed
        and (each.namespace, cloud_of(each.role)) == (account.namespace, cloud_of(account.role))
    ]


def _read_intent(
    command: Sequence[str], environment: Mapping[str, str], planners: Sequence["Tokens"]
) -> Intent:
    """OpenTofu asks its key provider, such as AWS KMS, before it reads a plan. So a plan that
    cannot be read without credentials is tried with those of each planner.

    Raises CountersignError.
    """
    from countersign.features.cloud.intent import UnreadablePlanError, intent_of  # noqa: PLC0415  # as in `run`

    try:
        return intent_of(command, environment)
    except UnreadablePlanError as error:
        failure = error
    for planner in planners:
        planner.folder.mkdir(exist_ok=True)
        planner.prepare({})
        try:
            planner.first([])
        except CountersignError:  # the caller may not use this account
            continue
        variables = login_variables(planner.account, planner.folder, username_of(planner.cluster))
        try:
            return intent_of(command, {**environment, **variables})
        except UnreadablePlanError as error:
            failure = error
    raise failure


def _registered(cluster: Cluster, name: str) -> list[CloudAccount]:
    """The cloud accounts of all environments. Raises CountersignError."""
    from countersign.api.v1alpha1 import parse_environment  # noqa: PLC0415  # as in `run`

    try:
        environments = list_all(cluster, f"protectedenvironments.{GROUP}")
    except KubectlError as error:
        raise (_not_permitted(name) if error.not_permitted else error) from None
    return [account for each in environments for account in parse_environment(each).cloud_accounts]


def _entries(known: Sequence[CloudAccount], name: str) -> list[CloudAccount]:
    """What the environments say about one account.

    As in the webhook, entries that need signatures win. Raises CountersignError.
    """
    found = [each for each in known if name.lower() in (each.name, str(each))]
    if not found:
        raise CountersignError(
            f"There is no cloud account {name!a}. Registered: {listed(sorted(set(map(str, known))), 10) or 'none'}. "
            f"Use one of those, or ask the platform team to register it with: {program()} add cloud-account"
        )
    if len(names := sorted(set(map(str, found)))) > 1:
        raise CountersignError(
            f"Several cloud accounts have this name. Specify one of: {listed(names, 10)}"
        )
    return [each for each in found if not each.unsigned] or found


def _not_permitted(account: str) -> CountersignError:
    return CountersignError(
        f"You do not have permission to request credentials for cloud account {account}. Ask the platform team to run: "
        f"{program()} add cloud-account {account} --agent NAME (for a person: --user NAME)"
    )


@dataclass(frozen=True)  # cached_property needs a class without slots
class Tokens:
    """Keeps a fresh token in the folder, where the cloud's tools read it for each new session."""

    cluster: Cluster
    account: CloudAccount
    folder: Path
    terminal: Terminal

    def prepare(self, annotations: dict[str, str]) -> None:
        spec = {
            "audiences": [self.account.audience],
            "expirationSeconds": int(TOKEN.total_seconds()),
        }
        asked = {
            "apiVersion": "authentication.k8s.io/v1",
            "kind": "TokenRequest",
            "metadata": {"annotations": annotations},
            "spec": spec,
        }
        (self.folder / "request.json").write_text(json.dumps(asked), encoding="ascii")

    def first(self, digests: Sequence[str]) -> JsonObject | None:
        """The change request to wait for; None if a token came.

        `digests`: those that ours may have, since a refusal may name others. Raises CountersignError.
        """
        try:
            self._fetch(self.cluster)
        except KubectlError as error:
            if error.not_permitted:
                raise _not_permitted(str(self.account)) from None
            named = (
                self.cluster.read("get", CHANGE_REQUESTS, name)
                for name in dict.fromkeys(_REQUEST.findall(error.answer))
            )
            request: JsonObject | None = next(
                (each for each in named if text(each, "spec", "change", "new") in digests), None
            )
            if request is None:
                raise
        else:
            return None
        name = name_of(request)
        self.terminal.say(
            f"These cloud credentials require approval: {name}. Give this name to the person you work for, and leave this command running. Reviewers will see:"
        )
        for line in read_request(request).change_lines:
            self.terminal.say(f"  {line}")
        return request

    def signed(self) -> None:
        """Raises KubectlError."""
        try:
            self._fetch(self.cluster)
        except KubectlError:  # one replica of the webhook may not have heard of the signature yet
            time.sleep(_BEHIND)
            self._fetch(self.cluster)

    def renew(self) -> float:
        """Seconds until the next call.

        The command is never stopped: Terraform would lose its state.
        """
        cluster = self.cluster.unattended()
        try:
            # After the signature's end, a real request would ask the reviewers again.
            self._ask(cluster, "?dryRun=All")
            self._fetch(cluster)
        except (KubectlError, OSError) as error:
            if isinstance(error, KubectlError) and error.forbidden:
                self.terminal.say(
                    f"No more tokens are issued for {self.account}. The command keeps running, and its credentials work until the current cloud session expires."
                )
                return math.inf
            self.terminal.say(
                f"The token of {self.account} could not be renewed. The command keeps running, and the renewal is retried automatically: {error}"
            )
            return _RETRY
        return _RENEW

    def _fetch(self, cluster: Cluster) -> None:
        answer, whole = self._ask(cluster), self.folder / "next"
        try:
            token = json.loads(answer)["status"]["token"]
        except (ValueError, LookupError, TypeError):
            raise KubectlError(
                "The API server's response contains no token. Try again; if the error persists, tell the platform team."
            ) from None
        whole.touch(0o600)
        whole.write_text(token, encoding="ascii")
        whole.replace(self.folder / TOKEN_FILE)

    def _ask(self, cluster: Cluster, query: str = "") -> str:
        """`kubectl create token` cannot send an annotation."""
        path = (
            f"/api/v1/namespaces/{self.account.namespace}/serviceaccounts/{self.account.name}/token"
        )
        return cluster.text(
            "create",
            f"--raw={self._prefix}{path}{query}",
            f"--filename={self.folder / 'request.json'}",
        )

    @cached_property
    def _prefix(self) -> str:
        return raw_prefix(self.cluster)
