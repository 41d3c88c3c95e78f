"""Tests with a temporary agent whether deleting a namespace is denied.

The command is `countersign selftest [--within SECONDS]`.

`helm test` runs it, with the permissions in templates/tests/selftest.yaml. At the end, it deletes
the objects that it created. If that would require approval (`default` protects from Everyone), it
leaves the objects, reports this, and reuses them in its next run.
"""

import argparse
import asyncio
import os
import ssl
import sys
from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Final

from countersign.api.names import API_ROOT, API_VERSION, DEFAULT_ENVIRONMENT
from countersign.api.types import ProtectedEnvironment, Selector
from countersign.api.v1alpha1 import parse_environment
from countersign.cli.cluster.dry_run_deletion import (
    CREATE_DEFAULT,
    NO_DEFAULT,
    AttemptOutcome,
    DeletionAttempt,
)
from countersign.kube.api import Api, ApiError, Clock, ConflictError, NotFoundError
from countersign.kube.clock import SystemClock
from countersign.kube.document import JsonObject, get_name, get_string, parse_json
from countersign.kube.errors import CountersignError
from countersign.kube.trust import allow_legacy_ca_certificates

NAME: Final = "countersign-selftest"
"""The name of the temporary namespace and AgentIdentity.

The ServiceAccount that creates them has the same name.
"""
AGENT_ACCOUNT: Final = "countersign-selftest-agent"
_NAMESPACES_PATH: Final = "/api/v1/namespaces"
_WEBHOOK_CONFIGURATION_PATH: Final = (
    "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations/countersign"
)
_DEFAULT_TIMEOUT_SECONDS: Final = 60.0
"""How many seconds a new installation may take until it enforces."""
_POLL_SECONDS: Final = 0.5
_TOKEN_SECONDS: Final = 600
_REQUEST_TIMEOUT_SECONDS: Final = 15
_EXIT_FAILED: Final = 1
_EXIT_NOT_TESTED: Final = 2

type DryRunDelete = Callable[[str, str], Awaitable[DeletionAttempt]]
"""Takes a token and an object's path, and sends a dry-run deletion. Never raises."""


@dataclass(frozen=True, slots=True)
class SelfTestResult:
    passed: bool
    lines: tuple[str, ...]


def selftest_command(arguments: Sequence[str], environment: Mapping[str, str] = os.environ) -> int:
    """Runs the self-test, and returns the exit status.

    - 0: The deletion was denied, or in Audit mode recorded.
    - 1: It was not denied, or the environment `default` is missing or does not cover the test's
      namespace.
    - 2: An error kept the test from running.
    """
    parser = argparse.ArgumentParser(
        prog="countersign selftest",
        description="Test that Countersign denies an agent's deletion of a namespace, with a temporary agent and a dry run. `helm test` runs this in a pod; from your own machine, use `kubectl countersign doctor`.",
    )
    parser.add_argument(
        "--within",
        type=float,
        default=_DEFAULT_TIMEOUT_SECONDS,
        metavar="SECONDS",
        help=f"how long to wait for the denial (default: {_DEFAULT_TIMEOUT_SECONDS:.0f})",
    )
    options = parser.parse_args(arguments)
    try:
        result = asyncio.run(_run_selftest(environment, options.within))
    except CountersignError as error:
        sys.stderr.write(f"NOT TESTED: {error}\n")
        return _EXIT_NOT_TESTED
    sys.stdout.write("\n".join(result.lines) + "\n")
    return 0 if result.passed else _EXIT_FAILED


async def _run_selftest(environment: Mapping[str, str], timeout_seconds: float) -> SelfTestResult:
    """Runs the test with the pod's credentials.

    COUNTERSIGN_API_SERVER and related variables can name other credentials. Raises SettingsError
    and ApiError.
    """
    from countersign.config.settings import SettingsError, read_api_connection  # noqa: PLC0415  # Imported lazily: `--help` must work without the optional server dependencies

    found = read_api_connection(environment)
    if found is None:
        raise SettingsError(
            "selftest runs in a pod: start it with `helm test`, or run `kubectl countersign doctor` instead. Outside a pod it needs COUNTERSIGN_API_SERVER, COUNTERSIGN_API_CA_FILE and COUNTERSIGN_TOKEN_FILE."
        )
    from countersign.config.client import VERSION as OUR_VERSION  # noqa: PLC0415  # Imported lazily: `--help` must work without the optional server dependencies
    from countersign.kube.client import KubernetesApi  # noqa: PLC0415  # Imported lazily: `--help` must work without the optional server dependencies

    server, ca_file, token_file = found
    program = f"countersign-selftest/{OUR_VERSION}"
    api = KubernetesApi(server=server, ca_file=ca_file, token_file=token_file, user_agent=program)
    ask = partial(_send_dry_run_delete, server, ca_file, f"{program} (as its throw-away agent)")
    try:
        return await SelfTest(
            api,
            ask,
            SystemClock(),
            environment.get("COUNTERSIGN_NAMESPACE") or "countersign",
            timeout_seconds,
        ).run()
    finally:
        await api.close()


async def _send_dry_run_delete(
    server: str, ca_file: Path, user_agent: str, token: str, path: str
) -> DeletionAttempt:
    import aiohttp  # noqa: PLC0415  # Imported lazily: `--help` must work without the optional server dependencies

    headers = {
        "Authorization": f"Bearer {token}",
        "Accept": "application/json",
        "User-Agent": user_agent,
    }
    try:
        trust = allow_legacy_ca_certificates(ssl.create_default_context(cafile=str(ca_file)))
        async with (
            aiohttp.ClientSession(
                timeout=aiohttp.ClientTimeout(total=_REQUEST_TIMEOUT_SECONDS), trust_env=False
            ) as session,
            session.delete(
                f"{server}{path}", params={"dryRun": "All"}, headers=headers, ssl=trust
            ) as answer,
        ):
            body = await answer.read()
            return DeletionAttempt(
                answer.status,
                _parse_status_message(body),
                tuple(answer.headers.getall("Warning", ())),
            )
    except (aiohttp.ClientError, TimeoutError, OSError) as error:
        return DeletionAttempt(0, f"nothing ({error!r})")


def _parse_status_message(body: bytes) -> str:
    try:
        return get_string(parse_json(body), "message")
    except ValueError:
        return ""


@dataclass(frozen=True, slots=True)
class SelfTest:
    api: Api
    dry_run_delete: DryRunDelete
    clock: Clock
    namespace: str
    """The namespace in which Countersign is installed."""
    timeout_seconds: float = _DEFAULT_TIMEOUT_SECONDS
    """The agent's deletion must be denied within this many seconds."""

    async def run(self) -> SelfTestResult:
        """Tests that an agent's deletion of a namespace requires approval.

        Raises ApiError if an object cannot be created or read, after deleting the others.
        """
        try:
            default = parse_environment(
                await self.api.get(f"{API_ROOT}/protectedenvironments/{DEFAULT_ENVIRONMENT}")
            )
        except NotFoundError:
            return SelfTestResult(passed=False, lines=(f"{NO_DEFAULT} Remedy: {CREATE_DEFAULT}",))
        # Add the name label, which the API server always sets, whatever the manifest says.
        labels = build_matching_labels(default.selector) | {"kubernetes.io/metadata.name": NAME}
        if not default.covers_namespace(NAME, labels):
            return SelfTestResult(passed=False, lines=(_describe_uncovered_namespace(labels),))
        objects = self._build_test_objects(labels)
        try:
            passed, message = await self._wait_for_denial(default, objects)
        finally:
            left = [await self._delete_test_object(*each) for each in reversed(objects)]
        return SelfTestResult(passed, (message, *filter(None, left)))

    def _build_test_objects(self, labels: Mapping[str, str]) -> tuple[tuple[str, JsonObject], ...]:
        """The objects that the test creates, each with the API path of its collection."""
        subject = {"kind": "ServiceAccount", "namespace": self.namespace, "name": AGENT_ACCOUNT}
        account = {
            "apiVersion": "v1",
            "kind": "ServiceAccount",
            "metadata": {"name": AGENT_ACCOUNT},
            "automountServiceAccountToken": False,
        }
        namespace = {
            "apiVersion": "v1",
            "kind": "Namespace",
            "metadata": {"name": NAME, "labels": labels},
        }
        identity = {"apiVersion": API_VERSION, "kind": "AgentIdentity", "metadata": {"name": NAME}}
        return (
            (f"{_NAMESPACES_PATH}/{self.namespace}/serviceaccounts", account),
            (_NAMESPACES_PATH, namespace),
            (
                f"{API_ROOT}/agentidentities",
                {**identity, "spec": {"sponsors": [NAME], "subjects": [subject]}},
            ),
        )

    async def _wait_for_denial(
        self,
        default_environment: ProtectedEnvironment,
        test_objects: Sequence[tuple[str, JsonObject]],
    ) -> tuple[bool, str]:
        """Returns whether the agent's deletion was denied in time, and a message for the user."""
        began = self.clock.monotonic()
        while True:
            attempt = await self._attempt_deletion(test_objects)
            seconds = self.clock.monotonic() - began
            if attempt.outcome is AttemptOutcome.HELD:
                return (
                    True,
                    f"IN FORCE after {seconds:.1f} s: an agent's deletion of a namespace is denied until reviewers approve it.",
                )
            if attempt.outcome is AttemptOutcome.RECORDED:
                return True, (
                    f"RECORDED after {seconds:.1f} s, not denied: the ProtectedEnvironment default is in mode {default_environment.mode.value}. "
                    "To make agents wait for approval, set the Helm value default.mode=Enforce. This test was a dry run: nothing was deleted."
                )
            if seconds >= self.timeout_seconds:
                return False, attempt.describe_failure(
                    NAME,
                    default_environment,
                    has_webhook_configuration=await self._has_webhook_configuration(),
                    namespace=self.namespace,
                )
            await asyncio.sleep(_POLL_SECONDS)

    async def _attempt_deletion(
        self, test_objects: Sequence[tuple[str, JsonObject]]
    ) -> DeletionAttempt:
        """Creates the missing objects, then tries the deletion.

        If Countersign's webhook fails, creating them already fails, and that counts as the result.
        """
        try:
            for collection, body in test_objects:
                # Ignore a conflict: either an earlier self-test left the object behind, or the
                # object is still terminating and the next attempt will create it.
                with suppress(ConflictError):
                    await self.api.create(collection, body)
            path = f"{_NAMESPACES_PATH}/{self.namespace}/serviceaccounts/{AGENT_ACCOUNT}/token"
            wanted = {
                "apiVersion": "authentication.k8s.io/v1",
                "kind": "TokenRequest",
                "spec": {"expirationSeconds": _TOKEN_SECONDS},
            }
            token = get_string(await self.api.create(path, wanted), "status", "token")
        except ApiError as error:
            denied_attempt = DeletionAttempt(error.status, str(error))
            if denied_attempt.outcome not in (AttemptOutcome.UNANSWERED, AttemptOutcome.UNDECIDED):
                raise
            return denied_attempt
        return await self.dry_run_delete(token, f"{_NAMESPACES_PATH}/{NAME}")

    async def _has_webhook_configuration(self) -> bool:
        try:
            await self.api.get(_WEBHOOK_CONFIGURATION_PATH)
        except NotFoundError:
            return False
        return True

    async def _delete_test_object(self, collection_path: str, manifest: JsonObject) -> str:
        """Returns a message if the object could not be deleted, otherwise ""."""
        name = get_name(manifest)
        try:
            await self.api.delete(f"{collection_path}/{name}")
        except NotFoundError:
            return ""
        except ApiError as error:
            return f"The {get_string(manifest, 'kind')} {name} could not be deleted. The next run reuses it: {error}"
        return ""


def build_matching_labels(selector: Selector) -> dict[str, str]:
    """A set of labels that the selector matches, if there is one."""
    labels = dict(selector.match_labels)
    for requirement in selector.match_expressions:
        if requirement.operator in ("In", "Exists"):
            labels.setdefault(requirement.key, next(iter(requirement.values), ""))
    return labels


def _describe_uncovered_namespace(labels: Mapping[str, str]) -> str:
    label_text = ", ".join(f"{key}={value}" for key, value in labels.items())
    return (
        f"NOT TESTED: the ProtectedEnvironment default does not cover the test's own namespace {NAME} ({label_text}). "
        "To test with one of your namespaces, run: kubectl countersign doctor"
    )
