"""`countersign selftest [--within SECONDS]`: tests with a temporary agent whether deleting a
namespace is refused.

`helm test` runs it, with the rights in templates/tests/selftest.yaml. At the end, it deletes the
objects that it created. If people would have to sign for that (`default` protects from Everyone),
it leaves the objects, says so, and uses them again in its next run.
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
from typing import Final, TypeAlias

from countersign.api.names import API_ROOT, API_VERSION, DEFAULT_ENVIRONMENT
from countersign.api.types import ProtectedEnvironment, Selector
from countersign.api.v1alpha1 import parse_environment
from countersign.cli.dry_run_deletion import CREATE_DEFAULT, NO_DEFAULT, Attempt, AttemptOutcome
from countersign.kube.api import Api, ApiError, Clock, ConflictError, NotFoundError
from countersign.kube.clock import SystemClock
from countersign.kube.document import JsonObject, name_of, parse, text
from countersign.kube.errors import CountersignError
from countersign.kube.trust import with_older_authorities

NAME: Final = "countersign-selftest"
"""The name of the temporary namespace and AgentIdentity, and of the account that creates them."""
AGENT_ACCOUNT: Final = "countersign-selftest-agent"
_NAMESPACES: Final = "/api/v1/namespaces"
_CONFIGURATION: Final = (
    "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations/countersign"
)
_WITHIN: Final = 60.0
"""Seconds until a new installation must be in force."""
_PAUSE: Final = 0.5
_TOKEN_SECONDS: Final = 600
_ANSWER_SECONDS: Final = 15
_FAILED: Final = 1
_UNUSABLE: Final = 2

Ask: TypeAlias = Callable[[str, str], Awaitable[Attempt]]
"""Deletes the object at a path with a token, by a dry run. Raises nothing."""


@dataclass(frozen=True, slots=True)
class SelfTestResult:
    passed: bool
    lines: tuple[str, ...]


def selftest_command(arguments: Sequence[str], environment: Mapping[str, str] = os.environ) -> int:
    """Exit status 0: refused (in Audit mode: recorded). 1: not refused. 2: the test could not
    run.
    """
    parser = argparse.ArgumentParser(
        prog="countersign selftest",
        description="Test that Countersign denies an agent's deletion of a namespace, with a temporary agent and a dry run. `helm test` runs this in a pod; from your own machine, use `kubectl countersign doctor`.",
    )
    parser.add_argument(
        "--within",
        type=float,
        default=_WITHIN,
        metavar="SECONDS",
        help=f"how long to wait for the denial (default: {_WITHIN:.0f})",
    )
    options = parser.parse_args(arguments)
    try:
        result = asyncio.run(_run(environment, options.within))
    except CountersignError as error:
        sys.stderr.write(f"NOT TESTED: {error}\n")
        return _UNUSABLE
    sys.stdout.write("\n".join(result.lines) + "\n")
    return 0 if result.passed else _FAILED


async def _run(environment: Mapping[str, str], within: float) -> SelfTestResult:
    """Run the test with the credentials of the pod, or those in COUNTERSIGN_API_SERVER and similar
    variables. Raises SettingsError and ApiError.
    """
    from countersign.config.settings import SettingsError, api_of  # noqa: PLC0415  # `--help` works without the extra `cluster`

    found = api_of(environment)
    if found is None:
        raise SettingsError(
            "selftest runs in a pod: start it with `helm test`, or run `kubectl countersign doctor` instead. Outside a pod it needs COUNTERSIGN_API_SERVER, COUNTERSIGN_API_CA_FILE and COUNTERSIGN_TOKEN_FILE."
        )
    from countersign.config.client import VERSION as OUR_VERSION  # noqa: PLC0415  # as above
    from countersign.kube.client import KubernetesApi  # noqa: PLC0415  # `--help` works without the packages that a cluster's pods need

    server, ca_file, token_file = found
    program = f"countersign-selftest/{OUR_VERSION}"
    api = KubernetesApi(server=server, ca_file=ca_file, token_file=token_file, user_agent=program)
    ask = partial(_dry_delete, server, ca_file, f"{program} (as its throw-away agent)")
    try:
        return await SelfTest(
            api,
            ask,
            SystemClock(),
            environment.get("COUNTERSIGN_NAMESPACE") or "countersign",
            within,
        ).run()
    finally:
        await api.close()


async def _dry_delete(server: str, ca_file: Path, program: str, token: str, path: str) -> Attempt:
    import aiohttp  # noqa: PLC0415  # as above

    headers = {
        "Authorization": f"Bearer {token}",
        "Accept": "application/json",
        "User-Agent": program,
    }
    try:
        trust = with_older_authorities(ssl.create_default_context(cafile=str(ca_file)))
        async with (
            aiohttp.ClientSession(
                timeout=aiohttp.ClientTimeout(total=_ANSWER_SECONDS), trust_env=False
            ) as session,
            session.delete(
                f"{server}{path}", params={"dryRun": "All"}, headers=headers, ssl=trust
            ) as answer,
        ):
            body = await answer.read()
            return Attempt(
                answer.status, _message(body), tuple(answer.headers.getall("Warning", ()))
            )
    except (aiohttp.ClientError, TimeoutError, OSError) as error:
        return Attempt(0, f"nothing ({error!r})")


def _message(body: bytes) -> str:
    try:
        return text(parse(body), "message")
    except ValueError:
        return ""


@dataclass(frozen=True, slots=True)
class SelfTest:
    api: Api
    ask: Ask
    clock: Clock
    namespace: str
    """Countersign's own."""
    within: float = _WITHIN
    """The agent must be held back within so many seconds."""

    async def run(self) -> SelfTestResult:
        """Raises ApiError if something cannot be created or read, after deleting the rest."""
        try:
            default = parse_environment(
                await self.api.get(f"{API_ROOT}/protectedenvironments/{DEFAULT_ENVIRONMENT}")
            )
        except NotFoundError:
            return SelfTestResult(passed=False, lines=(f"{NO_DEFAULT} Remedy: {CREATE_DEFAULT}",))
        # Which the API server sets, whatever one writes.
        labels = labels_for(default.selector) | {"kubernetes.io/metadata.name": NAME}
        if not default.covers(NAME, labels):
            return SelfTestResult(passed=False, lines=(_not_covered(labels),))
        objects = self._objects(labels)
        try:
            passed, said = await self._prove(default, objects)
        finally:
            left = [await self._delete(*each) for each in reversed(objects)]
        return SelfTestResult(passed, (said, *filter(None, left)))

    def _objects(self, labels: Mapping[str, str]) -> tuple[tuple[str, JsonObject], ...]:
        """What the test creates, each with its collection."""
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
            (f"{_NAMESPACES}/{self.namespace}/serviceaccounts", account),
            (_NAMESPACES, namespace),
            (
                f"{API_ROOT}/agentidentities",
                {**identity, "spec": {"sponsors": [NAME], "subjects": [subject]}},
            ),
        )

    async def _prove(
        self, default: ProtectedEnvironment, objects: Sequence[tuple[str, JsonObject]]
    ) -> tuple[bool, str]:
        """Whether the agent was held back in time, and the sentence for people."""
        began = self.clock.monotonic()
        while True:
            attempt = await self._attempt(objects)
            seconds = self.clock.monotonic() - began
            if attempt.outcome is AttemptOutcome.HELD:
                return (
                    True,
                    f"IN FORCE after {seconds:.1f} s: an agent's deletion of a namespace is denied until reviewers approve it.",
                )
            if attempt.outcome is AttemptOutcome.RECORDED:
                return True, (
                    f"RECORDED after {seconds:.1f} s, not denied: the ProtectedEnvironment default is in mode {default.mode.value}. "
                    "To make agents wait for approval, set the Helm value default.mode=Enforce."
                )
            if seconds >= self.within:
                return False, attempt.failure(
                    NAME, default, registered=await self._is_registered(), namespace=self.namespace
                )
            await asyncio.sleep(_PAUSE)

    async def _attempt(self, objects: Sequence[tuple[str, JsonObject]]) -> Attempt:
        """Create the missing objects, then try the deletion.

        If Countersign's webhook fails, creating them already fails: that is a result too.
        """
        try:
            for collection, body in objects:
                # An earlier run left it, or it is still being deleted: then the next attempt
                # creates it.
                with suppress(ConflictError):
                    await self.api.create(collection, body)
            path = f"{_NAMESPACES}/{self.namespace}/serviceaccounts/{AGENT_ACCOUNT}/token"
            wanted = {
                "apiVersion": "authentication.k8s.io/v1",
                "kind": "TokenRequest",
                "spec": {"expirationSeconds": _TOKEN_SECONDS},
            }
            token = text(await self.api.create(path, wanted), "status", "token")
        except ApiError as error:
            refused = Attempt(error.status, str(error))
            if refused.outcome not in (AttemptOutcome.UNANSWERED, AttemptOutcome.UNDECIDED):
                raise
            return refused
        return await self.ask(token, f"{_NAMESPACES}/{NAME}")

    async def _is_registered(self) -> bool:
        try:
            await self.api.get(_CONFIGURATION)
        except NotFoundError:
            return False
        return True

    async def _delete(self, collection: str, body: JsonObject) -> str:
        """A sentence if the object is left."""
        name = name_of(body)
        try:
            await self.api.delete(f"{collection}/{name}")
        except NotFoundError:
            return ""
        except ApiError as error:
            return f"The {text(body, 'kind')} {name} could not be deleted. The next run reuses it: {error}"
        return ""


def labels_for(selector: Selector) -> dict[str, str]:
    """Labels that the selector matches, if any do."""
    labels = dict(selector.match_labels)
    for requirement in selector.match_expressions:
        if requirement.operator in ("In", "Exists"):
            labels.setdefault(requirement.key, next(iter(requirement.values), ""))
    return labels


def _not_covered(labels: Mapping[str, str]) -> str:
    shown = ", ".join(f"{key}={value}" for key, value in labels.items())
    return (
        f"NOT TESTED: the ProtectedEnvironment default does not cover the test's own namespace {NAME} ({shown}). "
        "To test with one of your namespaces, run: kubectl countersign doctor"
    )
