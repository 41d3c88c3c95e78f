"""`kubectl countersign cloud`: runs a command with a login to a cloud, once people have signed for
it (docs/cloud.md).
"""

import json
import math
import os
import re
import sys
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final
from urllib.parse import urlsplit

from countersign.cli.request_names import CHANGE_REQUESTS
from countersign.cli.wait import wait_command
from countersign.kube.document import items, name_of, text
from countersign.kube.errors import CountersignError
from countersign.kube.words import listed
from countersign.resources.cloud import TOKEN, Cloud, CloudAccount, cloud_of
from countersign.resources.intent import ANNOTATION_INTENT
from countersign.resources.names import ANNOTATION_REASON, GROUP
from countersign.workstation import child
from countersign.workstation.arguments import (
    ask_for_dashes,
    command_parser,
    divided,
    flags_of,
    kubectl_of,
)
from countersign.workstation.cloud_variables import (
    TOKEN_FILE,
    login_variables,
    other_logins,
    without_logins,
)
from countersign.workstation.kubectl import Cluster, KubectlError, list_all, username_of
from countersign.workstation.once import once
from countersign.workstation.program_name import program
from countersign.workstation.terminal import Terminal

_RENEW, _RETRY, _BEHIND = 120.0, 30.0, 2.0  # seconds
_REQUEST: Final = re.compile(r"create-serviceaccounts-login-[-a-z0-9]*-[0-9a-f]{8,}\b")
"""kubectl does not print the causes of a refusal.

The form of a name never changes (signatures/statement.py).
"""
_EXAMPLES: Final = """\
  {program} cloud planner -- terraform plan -out=plan.out     an account that needs no signature
  {program} cloud deployer -- terraform apply plan.out        reviewers read what the plan destroys
  {program} cloud deployer -- aws s3 rb s3://old-reports      reviewers read the command

Exit status: the command's; 75 if the request expired, 77 if a human rejected it. Interrupted while it waits? Run the same line again."""


def cloud_command(arguments: Sequence[str]) -> int:
    own, command = divided(arguments)
    parser = command_parser(
        "cloud",
        "Ask for a login to a cloud, wait until people have signed, then run a command with it.",
        _EXAMPLES,
    )
    parser.usage = f"{parser.prog} ACCOUNT [--reason TEXT] -- COMMAND"
    parser.add_argument(
        "account", metavar="ACCOUNT", help="a registered cloud account, as NAME or NAMESPACE/NAME"
    )
    parser.add_argument(
        "--reason", metavar="TEXT", default="", help="why you need it, for the reviewers"
    )
    _, more = parser.parse_known_args(own)
    if more and not more[0].startswith("-"):
        ask_for_dashes(parser, own, more[0])
    options = parser.parse_args(own)
    if not command:
        parser.error(f"name a command: {parser.prog} {options.account} -- terraform apply plan.out")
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
                terminal.say(f"Your reason was not recorded: {error}")
        return wait_command([*flags_of(options), name])

    with child.ending_in_order(), TemporaryDirectory(prefix="countersign-cloud-") as folder:
        return run(
            cluster,
            options.account,
            [child.program(command[0]), *command[1:]],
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
    from countersign.rules.cloud import login  # noqa: PLC0415  # `--help` does without the rules and TLS
    from countersign.workstation import aws  # noqa: PLC0415  # as above
    from countersign.workstation.cloud_intent import intent_of  # noqa: PLC0415  # as above

    entries, environment = _entries(cluster, name), without_logins(os.environ, folder)
    account = max(entries, key=lambda each: each.session)
    intent = None if account.unsigned else intent_of(command, environment)
    tokens = Tokens(cluster, account, folder, terminal)
    tokens.prepare({ANNOTATION_INTENT: intent.annotation} if intent else {})
    request = tokens.first(login(entries, account.audience, intent).new if intent else "")

    def start() -> int:
        if request and (status := wait(request)):
            terminal.say(
                "The command was not started. Tell the person you work for, and do not try another way."
            )
            return status
        if request:
            tokens.signed()
        if intent and intent != intent_of(command, environment):
            raise CountersignError(
                "The plan has another list now, so nothing was started. To ask for the new list, run the same line again."
            )
        environment.update(login_variables(account, folder, username_of(cluster)))
        if left_out := other_logins(os.environ):
            terminal.say(f"The command does not get your {', '.join(left_out)}.")
        if (cloud := cloud_of(account.role)) is Cloud.AWS:
            terminal.say(f"AWS sees {aws.identity(account, environment)}")
        else:
            terminal.say(f"The login is for {account.role}. {cloud} was not asked to confirm that.")
        return child.run(command, environment, tokens.renew, _RENEW)

    return once([request, str(Path.cwd()), *command], start, terminal.say) if request else start()


def _entries(cluster: Cluster, name: str) -> list[CloudAccount]:
    """What the environments say about one account.

    As in the webhook, entries that need signatures win. Raises CountersignError.
    """
    from countersign.resources.schema import parse_environment  # noqa: PLC0415  # as in `run`

    try:
        environments = list_all(cluster, f"protectedenvironments.{GROUP}")
    except KubectlError as error:
        raise (_not_permitted(name) if error.not_permitted else error) from None
    known = [account for each in environments for account in parse_environment(each).cloud_accounts]
    found = [each for each in known if name.lower() in (each.name, str(each))]
    if not found:
        raise CountersignError(
            f"There is no cloud account {name!a}. Registered: {listed(sorted(set(map(str, known))), 10) or 'none'}. "
            f"The platform team registers one with: {program()} add cloud-account"
        )
    if len(names := sorted(set(map(str, found)))) > 1:
        raise CountersignError(
            f"Several cloud accounts have this name. Write one of: {listed(names, 10)}"
        )
    return [each for each in found if not each.unsigned] or found


def _not_permitted(account: str) -> CountersignError:
    return CountersignError(
        f"You may not ask for a login as {account}. The platform team allows it with: "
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

    def first(self, digest: str) -> str:
        """The change request to wait for; "" if a token came.

        `digest`: that of ours, since a refusal may name others. Raises CountersignError.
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
            request = next(
                (each for each in named if text(each, "spec", "change", "new") == digest), None
            )
            if request is None:
                raise
        else:
            return ""
        name = name_of(request)
        self.terminal.say(
            f"This login needs human signatures: {name}. Give this name to the person you work for. Reviewers read:"
        )
        for line in items(request, "spec", "change", "lines"):
            self.terminal.say(f"  {line}")
        return name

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
                    f"{self.account} gets no more tokens. The command can go on until the cloud's session ends."
                )
                return math.inf
            self.terminal.say(
                f"The token of {self.account} was not renewed, so this goes on trying: {error}"
            )
            return _RETRY
        return _RENEW

    def _fetch(self, cluster: Cluster) -> None:
        answer, whole = self._ask(cluster), self.folder / "next"
        try:
            token = json.loads(answer)["status"]["token"]
        except (ValueError, LookupError, TypeError):
            raise KubectlError(
                "The API server's answer has no token. Retry; if it persists, tell the platform team."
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
        """`--raw` drops the path of the server's address, which proxies such as Rancher need."""
        try:
            server = self.cluster.text(
                "config", "view", "--minify", "--output=jsonpath={.clusters[0].cluster.server}"
            )
        except KubectlError:  # a pod has no kubeconfig
            return ""
        return urlsplit(server).path.rstrip("/") if "://" in server else ""
