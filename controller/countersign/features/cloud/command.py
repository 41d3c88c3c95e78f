"""`kubectl countersign cloud` runs a command with cloud credentials once it is approved.

See docs/agents/cloud-access.md.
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

from countersign.api.cloud import TOKEN_LIFETIME, CloudAccount, CloudProvider, detect_cloud_provider
from countersign.api.intent import ANNOTATION_INTENT, Intent
from countersign.api.names import ANNOTATION_REASON, GROUP
from countersign.cli.arguments import (
    build_command_parser,
    build_kubectl,
    collect_kubectl_flags,
    fail_for_missing_double_dash,
    parse_text_argument,
    split_at_double_dash,
)
from countersign.cli.cluster.kubectl import (
    KubectlClient,
    KubectlError,
    detect_raw_path_prefix,
    fetch_username,
    list_objects,
)
from countersign.cli.commands.wait import wait_command
from countersign.cli.console.program_name import get_program_name
from countersign.cli.console.terminal import Terminal
from countersign.cli.reviewing.request_names import CHANGE_REQUESTS
from countersign.cli.running import child_process
from countersign.cli.running.process_lock import run_job_once_across_processes
from countersign.features.cloud.environment import (
    TOKEN_FILE,
    build_cloud_token_variables,
    find_cloud_credential_variables,
    remove_cloud_credentials,
)
from countersign.kube.document import JsonObject, get_name, get_string, get_uid
from countersign.kube.errors import CountersignError
from countersign.kube.words import format_truncated_list
from countersign.presentation.request_view import parse_change_request_view

_RENEW_SECONDS, _RETRY_SECONDS, _REPLICA_LAG_SECONDS = 120.0, 30.0, 2.0  # All in seconds
_CHANGE_REQUEST_NAME: Final = re.compile(r"create-serviceaccounts-login-[-a-z0-9]*-[0-9a-f]{8,}\b")
"""Finds the change request's name in a denial message.

This is needed because kubectl does not print the denial's `causes`. The format of these names never
changes (signatures/statement.py).
"""
_EXAMPLES: Final = """\
  {program} cloud planner -- terraform plan -out=plan.out     use an account that requires no approval
  {program} cloud deployer -- terraform apply plan.out        reviewers see what the plan destroys
  {program} cloud deployer -- aws s3 rb s3://old-reports      reviewers see the command

Exit status: the command's; 75 if the request expired, 77 if a reviewer rejected it.\nIf it is interrupted while waiting, run the same command again."""


def cloud_command(arguments: Sequence[str]) -> int:
    own, command = split_at_double_dash(arguments)
    parser = build_command_parser(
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
        type=parse_text_argument,
        metavar="TEXT",
        default="",
        help="why you need the credentials; shown to the reviewers",
    )
    _, more = parser.parse_known_args(own)
    if more and not more[0].startswith("-"):
        fail_for_missing_double_dash(parser, own, more[0])
    options = parser.parse_args(own)
    if not command:
        parser.error(
            f"specify a command after --, for example: {parser.prog} {options.account} -- terraform apply plan.out"
        )
    cluster, terminal = build_kubectl(options), Terminal(sys.stderr)

    def wait_for_approval(request_name: str) -> int:
        if options.reason:
            try:
                cluster.run_text(
                    "annotate",
                    "--overwrite",
                    CHANGE_REQUESTS,
                    request_name,
                    f"{ANNOTATION_REASON}={options.reason}",
                )
            except KubectlError as error:
                terminal.print_lines(
                    f"Your reason could not be added to the change request, so tell the reviewers yourself. The request is still open. Error: {error}"
                )
        return wait_command([*collect_kubectl_flags(options), request_name])

    with (
        child_process.use_exit_handlers(),
        TemporaryDirectory(prefix="countersign-cloud-") as folder,
    ):
        return run_with_cloud_credentials(
            cluster,
            options.account,
            [child_process.resolve_program_path(command[0]), *command[1:]],
            Path(folder),
            terminal,
            wait_for_approval,
        )


def run_with_cloud_credentials(
    cluster: KubectlClient,
    account_name: str,
    command: Sequence[str],
    folder: Path,
    terminal: Terminal,
    wait_for_approval: Callable[[str], int],
) -> int:
    """Returns the command's exit status. `folder` must be readable only by this user.

    If this raises CountersignError, the command was not started.
    """
    from countersign.agent_rules.cloud import build_change_to_sign_for_cloud_login  # noqa: PLC0415  # Imported lazily: `--help` needs neither the agent rules nor ssl
    from countersign.features.cloud import aws  # noqa: PLC0415  # Imported lazily: `--help` needs neither the agent rules nor ssl

    started = time.time()
    registered, environment = (
        _list_cloud_accounts(cluster, account_name),
        remove_cloud_credentials(os.environ, folder),
    )
    entries = _find_cloud_accounts_by_name(registered, account_name)
    account = max(entries, key=lambda each: each.session)
    read_intent = partial(
        _read_what_command_will_do,
        command,
        environment,
        _find_approval_free_cloud_accounts(cluster, registered, account, folder, terminal),
    )
    intent = None if account.unsigned else read_intent()
    tokens = CloudTokenRefresher(cluster, account, folder, terminal)
    tokens.write_token_request({ANNOTATION_INTENT: intent.annotation} if intent else {})
    # The webhook may be of a release whose intents have no `scope` field. It hashes the request
    # without that field, so accept the hash both with and without it.
    forms = [intent, replace(intent, scope={})] if intent else []
    request = tokens.request_first_token(
        [
            build_change_to_sign_for_cloud_login(entries, account.audience, each).new
            for each in forms
        ]
    )

    def start_when_approved() -> int:
        if request and (status := wait_for_approval(get_name(request))):
            terminal.print_line(
                "The command was not started, because the request was not approved. Tell the person you work for, and do not try another way."
            )
            return status
        if request:
            tokens.fetch_after_approval()
        if intent and intent != read_intent():
            raise CountersignError(
                "The plan or its state has changed since the approval, so the command was not started. To request approval for the new plan, run the same command again."
            )
        environment.update(build_cloud_token_variables(account, folder, fetch_username(cluster)))
        if left_out := find_cloud_credential_variables(os.environ):
            terminal.print_line(
                f"Your own cloud credentials are not passed to the command: {', '.join(left_out)}."
            )
        with ExitStack() as cleanup:
            if (cloud := detect_cloud_provider(account.role)) is CloudProvider.AWS:
                arn = aws.verify_aws_session(account, environment)
                cleanup.callback(aws.delete_cached_sessions, arn)
                terminal.print_line(f"Authenticated to AWS as {arn}")
            else:
                terminal.print_line(
                    f"The credentials are for {account.role}. They were not verified with {cloud}."
                )
            return child_process.run_child_process(
                command, environment, tokens.renew_token, _RENEW_SECONDS
            )

    if request is None:
        return start_when_approved()
    return run_job_once_across_processes(
        [get_uid(request), str(Path.cwd()), *command],
        start_when_approved,
        terminal.print_line,
        started,
    )


def _find_approval_free_cloud_accounts(
    cluster: KubectlClient,
    registered_accounts: Sequence[CloudAccount],
    account: CloudAccount,
    folder: Path,
    terminal: Terminal,
) -> list[CloudTokenRefresher]:
    """The cloud accounts of the same namespace and cloud provider that require no approval."""
    signed = {str(each) for each in registered_accounts if not each.unsigned}
    return [
        CloudTokenRefresher(cluster, each, folder / f"planner-{each.name}", terminal)
        for each in registered_accounts
        if str(each) not in signed
        and (each.namespace, detect_cloud_provider(each.role))
        == (account.namespace, detect_cloud_provider(account.role))
    ]


def _read_what_command_will_do(
    command: Sequence[str],
    environment: Mapping[str, str],
    plan_reading_credentials: Sequence[CloudTokenRefresher],
) -> Intent:
    """Returns the command's intent, which reviewers will see.

    OpenTofu calls its key provider, such as AWS KMS, before it reads a plan. So if a plan cannot be
    read without credentials, this retries with those of each *planner*: a cloud account that
    requires no approval (`_find_approval_free_cloud_accounts`).

    Raises CountersignError.
    """
    from countersign.features.cloud.intent import UnreadablePlanError, derive_what_command_will_do  # noqa: PLC0415  # Imported lazily for a fast `--help`

    try:
        return derive_what_command_will_do(command, environment)
    except UnreadablePlanError as error:
        failure = error
    for planner in plan_reading_credentials:
        planner.folder.mkdir(exist_ok=True)
        planner.write_token_request({})
        try:
            planner.request_first_token([])
        except CountersignError:  # The user may not use this cloud account, so try the next one
            continue
        variables = build_cloud_token_variables(
            planner.account, planner.folder, fetch_username(planner.cluster)
        )
        try:
            return derive_what_command_will_do(command, {**environment, **variables})
        except UnreadablePlanError as error:
            failure = error
    raise failure


def _list_cloud_accounts(cluster: KubectlClient, name: str) -> list[CloudAccount]:
    """The cloud accounts of all environments. Raises CountersignError."""
    from countersign.api.v1alpha1 import parse_environment  # noqa: PLC0415  # Imported lazily for a fast `--help`

    try:
        environments = list_objects(cluster, f"protectedenvironments.{GROUP}")
    except KubectlError as error:
        raise (_build_forbidden_error(name) if error.is_rbac_denial else error) from None
    return [account for each in environments for account in parse_environment(each).cloud_accounts]


def _find_cloud_accounts_by_name(accounts: Sequence[CloudAccount], name: str) -> list[CloudAccount]:
    """The entries for one cloud account, from all environments that list it.

    As in the webhook, entries that require approval take precedence. Raises CountersignError.
    """
    found = [each for each in accounts if name.lower() in (each.name, str(each))]
    if not found:
        raise CountersignError(
            f"There is no cloud account {name!a}. Registered: {format_truncated_list(sorted(set(map(str, accounts))), 10) or 'none'}. "
            f"Use one of those, or ask the platform team to register it with: {get_program_name()} add cloud-account"
        )
    if len(names := sorted(set(map(str, found)))) > 1:
        raise CountersignError(
            f"Several cloud accounts have this name. Specify one of: {format_truncated_list(names, 10)}"
        )
    return [each for each in found if not each.unsigned] or found


def _build_forbidden_error(account: str) -> CountersignError:
    return CountersignError(
        f"You do not have permission to request credentials for cloud account {account}. Ask the platform team to run: "
        f"{get_program_name()} add cloud-account {account} --agent NAME (for a person: --user NAME)"
    )


@dataclass(frozen=True)  # cached_property needs a class without slots
class CloudTokenRefresher:
    """Keeps a fresh ServiceAccount token in `folder`.

    The cloud's tools read it there for each new session.
    """

    cluster: KubectlClient
    account: CloudAccount
    folder: Path
    terminal: Terminal

    def write_token_request(self, annotations: dict[str, str]) -> None:
        spec = {
            "audiences": [self.account.audience],
            "expirationSeconds": int(TOKEN_LIFETIME.total_seconds()),
        }
        asked = {
            "apiVersion": "authentication.k8s.io/v1",
            "kind": "TokenRequest",
            "metadata": {"annotations": annotations},
            "spec": spec,
        }
        (self.folder / "request.json").write_text(json.dumps(asked), encoding="ascii")

    def request_first_token(self, change_digests: Sequence[str]) -> JsonObject | None:
        """Requests a token. Returns the change request to wait for, or None if a token was issued.

        `change_digests` identify our change request, because a denial may also name others. Raises
        CountersignError.
        """
        try:
            self._fetch_and_store_token(self.cluster)
        except KubectlError as error:
            if error.is_rbac_denial:
                raise _build_forbidden_error(str(self.account)) from None
            named = (
                self.cluster.run_json("get", CHANGE_REQUESTS, name)
                for name in dict.fromkeys(_CHANGE_REQUEST_NAME.findall(error.answer))
            )
            request: JsonObject | None = next(
                (
                    each
                    for each in named
                    if get_string(each, "spec", "change", "new") in change_digests
                ),
                None,
            )
            if request is None:
                raise
        else:
            return None
        name = get_name(request)
        self.terminal.print_line(
            f"These cloud credentials require approval: {name}. Give this name to the person you work for, and leave this command running. Reviewers will see:"
        )
        for line in parse_change_request_view(request).change_lines:
            self.terminal.print_line(f"  {line}")
        return request

    def fetch_after_approval(self) -> None:
        """Fetches and stores the token, with one retry. Raises KubectlError."""
        try:
            self._fetch_and_store_token(self.cluster)
        except KubectlError:  # A webhook replica may not have seen the approval yet
            time.sleep(_REPLICA_LAG_SECONDS)
            self._fetch_and_store_token(self.cluster)

    def renew_token(self) -> float:
        """Renews the token, and returns the seconds until the next renewal.

        A failure never stops the command, because Terraform would lose its state.
        """
        cluster = self.cluster.without_stdin()
        try:
            # Try a dry run first: after the approval has expired, a real request would open a new
            # change request.
            self._send_token_request(cluster, "?dryRun=All")
            self._fetch_and_store_token(cluster)
        except (KubectlError, OSError) as error:
            if isinstance(error, KubectlError) and error.is_forbidden:
                self.terminal.print_line(
                    f"No more tokens are issued for {self.account}. The command keeps running, and its credentials work until the current cloud session expires."
                )
                return math.inf
            self.terminal.print_lines(
                f"The token of {self.account} could not be renewed. The command keeps running, and the renewal is retried automatically: {error}"
            )
            return _RETRY_SECONDS
        return _RENEW_SECONDS

    def _fetch_and_store_token(self, cluster: KubectlClient) -> None:
        answer, whole = self._send_token_request(cluster), self.folder / "next"
        try:
            token = json.loads(answer)["status"]["token"]
        except ValueError, LookupError, TypeError:
            raise KubectlError(
                "The API server's response contains no token. Try again; if the error persists, tell the platform team."
            ) from None
        whole.touch(0o600)
        whole.write_text(token, encoding="ascii")
        whole.replace(self.folder / TOKEN_FILE)

    def _send_token_request(self, cluster: KubectlClient, query: str = "") -> str:
        """Sends a raw request, because `kubectl create token` cannot send an annotation."""
        path = (
            f"/api/v1/namespaces/{self.account.namespace}/serviceaccounts/{self.account.name}/token"
        )
        return cluster.run_text(
            "create",
            f"--raw={self._api_path_prefix}{path}{query}",
            f"--filename={self.folder / 'request.json'}",
        )

    @cached_property
    def _api_path_prefix(self) -> str:
        return detect_raw_path_prefix(self.cluster)
