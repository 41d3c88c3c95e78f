"""The `Cluster` port of `kubectl countersign` in memory.

It differs from the real one: no field selectors but `a.b=c` and `a.b!=c`, no RBAC, no admission.
"""

import io
from collections.abc import Collection
from copy import deepcopy
from pathlib import Path
from typing import Any

import pytest

from countersign.cli.kubectl import KubectlError
from countersign.cli.terminal import Terminal
from countersign.kube.document import Json, JsonObject, mapping, text

CONTEXT = ("config", "view", "--minify", "--flatten", "--raw")


def install(folder: Path, monkeypatch: pytest.MonkeyPatch, script: str) -> None:
    """A program `kubectl`, for what starts one."""
    (folder / "kubectl").write_text(f"#!/bin/sh\n{script}\n")
    (folder / "kubectl").chmod(0o755)
    monkeypatch.setenv("PATH", f"{folder}:/usr/bin:/bin")


class Screen(io.StringIO):
    """A terminal's screen or keyboard."""

    def isatty(self) -> bool:
        return True


class FakeKubectl:
    """With the terminal of the person who uses it.

    `username` is what `kubectl auth whoami` says, `agent` what it says with an agent's own login.
    Whatever else is asked for has to be in `answers`, by its arguments.
    """

    def __init__(self, *objects, username="bob@example.com", answers=None):
        self.username = username
        self.agent = "system:serviceaccount:agents:kiro"
        self.answers: dict[tuple[str, ...], Any] = {
            CONTEXT: {"current-context": "prod-eu-1"},
            **(answers or {}),
        }
        self.screen: io.StringIO = Screen()
        self.objects: dict[tuple[str, str, str], Json] = {}
        self.written: list[tuple[str, Json]] = []
        for each in objects:
            self.put(each)

    def typing(self, *lines: str) -> Terminal:
        return Terminal(self.screen, Screen("".join(f"{line}\n" for line in lines)))

    def printing(self) -> Terminal:
        """Into a file."""
        self.screen = io.StringIO()
        return Terminal(self.screen)

    @property
    def shown(self) -> str:
        return self.screen.getvalue()

    def put(self, document: JsonObject) -> None:
        self.objects[self._key(document)] = deepcopy(dict(document))

    def read(self, *arguments: str) -> Any:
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

    def write(self, verb: str, document: JsonObject, *arguments: str) -> Any:
        key = self._key(document)
        if verb == "create" and key in self.objects:
            raise KubectlError(
                f'{key[0]} "{key[2]}" already exists', "Error from server (AlreadyExists): …"
            )
        self.written.append((verb, deepcopy(dict(document))))
        if not any(argument.startswith("--dry-run") for argument in arguments):
            self.put(document)
        return deepcopy(dict(document))

    def text(self, *arguments: str) -> str:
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

    def show(self, *arguments: str) -> None:
        self.screen.write(self.text(*arguments))

    def kubeconfigs(self) -> list[str]:
        return []

    def logged_in_by(self, _kubeconfig: str, _left_out: Collection[str] = ()) -> "FakeKubectl":
        return FakeKubectl(username=self.agent)

    def unattended(self) -> "FakeKubectl":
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
            and all(_selects(part, each) for part in wanted)
        ]
        return {"kind": "List", "items": deepcopy(chosen)}

    @staticmethod
    def _key(document: JsonObject) -> tuple[str, str, str]:
        kind = text(document, "kind").lower()
        plural = kind[:-1] + "ies" if kind.endswith("y") else kind + "s"
        return (
            plural,
            text(mapping(document, "metadata"), "namespace"),
            text(document, "metadata", "name"),
        )


def _selects(selector: str, document: Json) -> bool:
    path, _, value = selector.partition("=")
    return (text(document, *path.removesuffix("!").split(".")) == value) != path.endswith("!")
