"""An in-memory fake of the kubectl client that `kubectl countersign` uses.

Unlike real kubectl, it supports only the field selectors `a.b=c` and `a.b!=c`, and has no RBAC and
no admission.
"""

import io
from collections.abc import Collection
from contextlib import nullcontext
from copy import deepcopy
from pathlib import Path
from typing import Any

import pytest

from countersign.cli.cluster.kubectl import KubectlError
from countersign.cli.console.terminal import Terminal
from countersign.kube.document import Json, JsonObject, get_mapping, get_string

CONTEXT = ("config", "view", "--minify", "--flatten", "--raw")


def install_kubectl_script(folder: Path, monkeypatch: pytest.MonkeyPatch, script: str) -> None:
    """Puts a shell script named `kubectl` on the PATH, for code that runs kubectl as a subprocess."""
    (folder / "kubectl").write_text(f"#!/bin/sh\n{script}\n")
    (folder / "kubectl").chmod(0o755)
    monkeypatch.setenv("PATH", f"{folder}:/usr/bin:/bin")


class FakeTty(io.StringIO):
    """An in-memory stream that claims to be a terminal, for input or output."""

    def isatty(self) -> bool:
        return True


class FakeKubectl:
    """A fake kubectl, together with its user's terminal.

    `username` is what `kubectl auth whoami` returns, and `agent` is what it returns with an agent's
    credentials. Any other command must have an entry in `answers`, keyed by its arguments.

    `shown` is all that was printed to the terminal. `written` has the verb and manifest of each
    write that a command sent. `put` stores an object without adding to `written`.
    """

    def __init__(self, *objects, username="bob@example.com", answers=None):
        self.username = username
        self.agent = "system:serviceaccount:agents:kiro"
        self.answers: dict[tuple[str, ...], Any] = {
            CONTEXT: {"current-context": "prod-eu-1"},
            **(answers or {}),
        }
        self.screen: io.StringIO = FakeTty()
        self.objects: dict[tuple[str, str, str], Json] = {}
        self.written: list[tuple[str, Json]] = []
        for each in objects:
            self.put(each)

    def build_interactive_terminal(self, *lines: str) -> Terminal:
        """Returns a terminal at which the user types these lines, one for each prompt."""
        return Terminal(self.screen, FakeTty("".join(f"{line}\n" for line in lines)))

    def build_redirected_terminal(self) -> Terminal:
        """Returns a terminal whose output is redirected to a file."""
        self.screen = io.StringIO()
        return Terminal(self.screen)

    @property
    def shown(self) -> str:
        return self.screen.getvalue()

    def put(self, document: JsonObject) -> None:
        self.objects[self._build_object_key(document)] = deepcopy(dict(document))

    def run_json(self, *arguments: str) -> Any:
        if arguments in self.answers:
            return self._answer(arguments)
        match arguments:
            case ["auth", "whoami"]:
                return {
                    "kind": "SelfSubjectReview",
                    "status": {"userInfo": {"username": self.username}},
                }
            case ["get", resource, *rest]:
                return self._get(resource.partition(".")[0], rest)
            case _:
                raise AssertionError(f"kubectl {' '.join(arguments)}: the fake has no answer")

    def send_manifest(self, verb: str, document: JsonObject, *arguments: str) -> Any:
        key = self._build_object_key(document)
        if verb == "create" and key in self.objects:
            raise KubectlError(
                f'{key[0]} "{key[2]}" already exists', "Error from server (AlreadyExists): …"
            )
        self.written.append((verb, deepcopy(dict(document))))
        if not any(argument.startswith("--dry-run") for argument in arguments):
            self.put(document)
        return deepcopy(dict(document))

    def try_creation(self, document: JsonObject) -> None:
        """Fails if `answers` has an error for ("try", KIND)."""
        if error := self.answers.get(("try", document["kind"])):
            raise error

    def run_text(self, *arguments: str) -> str:
        if arguments not in self.answers and arguments[0] == "wait":
            return "condition met"
        if (
            arguments not in self.answers
            and arguments[0] == "patch"
            and "--dry-run=server" in arguments
        ):
            return "patched"
        if arguments not in self.answers:
            raise AssertionError(f"kubectl {' '.join(arguments)}: the fake has no answer")
        return str(self._answer(arguments))

    def run_streaming(self, *arguments: str) -> None:
        self.screen.write(self.run_text(*arguments))

    def list_kubeconfig_files(self) -> list[str]:
        return []

    def with_kubeconfig(self, _kubeconfig: str, _left_out: Collection[str] = ()) -> FakeKubectl:
        return FakeKubectl(username=self.agent)

    def share_login(self) -> nullcontext[None]:
        return nullcontext()

    share_slow_login = share_login

    def read_through_proxy(self, *_request: object) -> None:
        """No proxy runs."""

    def without_stdin(self) -> FakeKubectl:
        return self

    def _answer(self, arguments: tuple[str, ...]) -> Any:
        answer = self.answers[arguments]
        if isinstance(answer, KubectlError):
            raise answer
        return deepcopy(answer)

    def _get(self, resource: str, rest: list[str]) -> Any:
        flags = [argument for argument in rest if argument.startswith("-")]
        names = [argument for argument in rest if not argument.startswith("-")]
        namespace = next(
            (flag.partition("=")[2] for flag in flags if flag.startswith("--namespace=")), ""
        )
        for name in names:
            if (resource, namespace, name) not in self.objects:
                raise KubectlError(
                    f'{resource} "{name}" not found',
                    f'Error from server (NotFound): {resource} "{name}" not found',
                )
        if names:
            found = deepcopy([self.objects[resource, namespace, name] for name in names])
            return {"kind": "List", "items": found} if len(found) > 1 else found[0]
        wanted = [
            part
            for flag in flags
            if flag.startswith("--field-selector=")
            for part in flag.partition("=")[2].split(",")
        ]
        chosen = [
            each
            for (kind, place, _), each in self.objects.items()
            if kind == resource
            and namespace in ("", place)
            and all(_matches_field_selector(part, each) for part in wanted)
        ]
        return {"kind": "List", "items": deepcopy(chosen)}

    @staticmethod
    def _build_object_key(document: JsonObject) -> tuple[str, str, str]:
        kind = get_string(document, "kind").lower()
        plural = kind[:-1] + "ies" if kind.endswith("y") else kind + "s"
        return (
            plural,
            get_string(get_mapping(document, "metadata"), "namespace"),
            get_string(document, "metadata", "name"),
        )


def _matches_field_selector(selector: str, document: Json) -> bool:
    path, _, value = selector.partition("=")
    return (get_string(document, *path.removesuffix("!").split(".")) == value) != path.endswith("!")
