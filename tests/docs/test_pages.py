"""What README and docs name is there: links, files, make targets, values of the chart, our kinds;
and what they quote is what the code says.
"""

from __future__ import annotations

import importlib.util
import re
import subprocess
import tomllib
from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Any

import pytest
import yaml

from countersign.api import v1alpha1 as wire
from countersign.api.types import Losses, Meta, Target
from countersign.config.settings import read
from countersign.decision import denial
from countersign.decision.identify import Agent
from countersign.decision.quorum import standing
from countersign.kube.durations import parse_duration
from tests.chart.schemas import VERSIONS, faults
from tests.controlplane.paths import ROOT
from tests.docs.admission_objects import compile_objects
from tests.docs.comparing import difference
from tests.docs.pages import Page, commands_in, page, pages
from tests.support.objects import NOW, change_request, person, snapshot

_PAGES = pages()
_PARSERS = {
    "AgentIdentity": wire.parse_agent_identity,
    "Reviewer": wire.parse_reviewer,
    "ProtectedEnvironment": wire.parse_environment,
    "Approval": wire.parse_approval,
    "ChangeRequest": wire.parse_change_request,
}
_VALUES: Mapping[str, Any] = yaml.load(
    (ROOT / "charts/countersign/values.yaml").read_text(), yaml.CSafeLoader
)
_TARGETS = set(re.findall(r"^([a-z0-9-]+):", (ROOT / "Makefile").read_text(), re.MULTILINE))
_PATHS = re.compile(r"\A(?:charts|controller|deploy|docs|tests|\.ci|\.github)/[\w./-]*\Z")


def faults_of(check: Callable[[Page], Iterable[object]]) -> dict[str, list[object]]:
    """What a check finds, by page."""
    return {each.name: found for each in _PAGES if (found := list(check(each)))}


def test_links_lead_somewhere() -> None:
    assert (
        faults_of(
            lambda each: [
                link
                for link in each.links()
                if not link.startswith("https://") and not _resolves(each, link)
            ]
        )
        == {}
    )


def test_images_are_files_of_the_repository() -> None:
    """So that the site loads nothing from another host."""

    def check(each: Page) -> list[str]:
        sources = re.findall(r'(?:!\[[^\]]*\]\(|<img src=")([^)"]+)', each.prose())
        return [source for source in sources if not (each.path.parent / source).is_file()]

    assert faults_of(check) == {}


def test_no_command_contains_the_placeholder_for_the_publisher() -> None:
    chart = page("charts/countersign/README.md")
    assert {
        each.name
        for each in (*_PAGES, chart)
        for code in (*each.inline_code(), *(block.text for block in each.blocks()))
        if "/ORGANISATION" in code
    } == set()


def test_commands_are_written_as_a_shell_reads_them() -> None:
    def check(each: Page) -> Iterator[str]:
        scripts = [(block.line, block.text) for block in each.blocks("sh")]
        scripts += [
            (command.line, command.text)
            for block in each.blocks("console")
            for command in commands_in(block)
        ]
        for line, script in scripts:
            if fault := _syntax_fault(script):
                yield f"line {line}: {fault}"

    assert faults_of(check) == {}


def test_every_block_is_of_a_known_language() -> None:
    """sh is checked, console is run, yaml is read, python is tried by test_contributing.py, text is
    the tutorial's output; what has no language is a picture.
    """
    assert (
        faults_of(
            lambda each: (
                {block.language for block in each.blocks()}
                - {"sh", "console", "yaml", "python", "text", ""}
            )
        )
        == {}
    )


def test_make_targets_exist() -> None:
    def check(each: Page) -> set[str]:
        code = [*each.inline_code(), *(line for block in each.blocks("sh") for line in block.lines)]
        return {
            target
            for text in code
            for target in re.findall(r"(?:^|[\s=]\S*\s|^\S+=\S+ )make ([a-z0-9-]+)", text)
        } - _TARGETS

    assert faults_of(check) == {}


def test_files_and_modules_exist() -> None:
    rooms = "|".join(
        folder.name for folder in (ROOT / "controller/countersign").iterdir() if folder.is_dir()
    )

    def check(each: Page) -> Iterator[str]:
        words = [word for text in each.inline_code() for word in text.split()]
        words += [
            word for block in each.blocks("sh") for line in block.lines for word in line.split()
        ]
        yield from (word for word in words if _PATHS.match(word) and not (ROOT / word).exists())
        short = [word for word in words if re.fullmatch(rf"(?:{rooms})/(?:\w+/)*\w+\.py", word)]
        yield from (word for word in short if not (ROOT / "controller/countersign" / word).exists())
        code = [*each.inline_code(), *(line for block in each.blocks() for line in block.lines)]
        modules = {name for text in code for name in re.findall(r"python -m ([\w.]+)", text)}
        yield from (name for name in modules if importlib.util.find_spec(name) is None)

    assert faults_of(check) == {}


def test_chart_values_exist() -> None:
    def check(each: Page) -> list[str]:
        code = [*each.inline_code(), *(block.text for block in each.blocks("sh"))]
        return [
            key for text in code for key in re.findall(r"--set (\S+?)=", text) if not _is_value(key)
        ]

    assert faults_of(check) == {}


def test_our_kinds_and_roles_exist() -> None:
    definitions = [
        yaml.safe_load(file.read_text())["spec"]["names"]
        for file in (ROOT / "charts/countersign/crds").glob("*.yaml")
    ]
    kinds = {name[number] for name in definitions for number in ("plural", "singular")} | {"0"}
    kinds.add("suspension")  # the prefix of an annotation
    kinds |= {"history", "label"}  # in the names of webhooks
    made = (ROOT / "charts/countersign/templates").glob("*.*")
    names = set(
        re.findall(
            r"\b(?:n|secretN)ame: (countersign-[a-z-]+)\b",
            "".join(file.read_text() for file in made),
        )
    )
    source = "".join(file.read_text() for file in (ROOT / "controller/countersign").rglob("*.py"))
    names |= set(re.findall(r'"(countersign-[a-z-]+)"', source))
    names |= {each["metadata"]["name"] for each in compile_objects()}

    def check(each: Page) -> set[str]:
        roles = {text for text in each.inline_code() if re.fullmatch(r"countersign-[a-z-]+", text)}
        return (set(re.findall(r"\b([a-z]+)\.kube-countersign\.dev\b", each.text)) - kinds) | (
            roles - names
        )

    assert faults_of(check) == {}


def test_manifests_are_accepted() -> None:
    def check(each: Page) -> Iterator[str]:
        for block in each.blocks("yaml"):
            for manifest in yaml.safe_load_all(block.text):
                yield from (
                    f"line {block.line}: {fault}"
                    for fault in _manifest_faults(each, manifest)
                    if manifest
                )

    assert faults_of(check) == {}


def _manifest_faults(each: Page, manifest: dict[str, Any]) -> list[str]:
    if "kind" not in manifest:  # values of the chart; tests/chart renders them
        return (
            [] if set(manifest) <= set(_VALUES) else ["neither a manifest nor values of the chart"]
        )
    if parse := _PARSERS.get(manifest["kind"]):
        parse(
            {**manifest, "metadata": {**manifest["metadata"], "uid": "u", "resourceVersion": "1"}}
        )
        return []
    # tests/chart/test_page.py and tests/e2e/test_web_ui.py go by these.
    if each.name == "docs/page.md":
        return []
    # tests/e2e/test_gitops.py goes by it.
    if each.name == "docs/gitops.md" and manifest["kind"] == "Application":
        return []
    return faults(VERSIONS[-1], manifest)


@pytest.mark.parametrize("name", ["README.md", "docs/agents.md"])
def test_the_refusal_is_what_the_code_says(name: str) -> None:
    """The page's first refusal, built anew by the code from the names that stand in it.

    A line `...` leaves some out.
    """
    shown = next(
        command.shown
        for command in page(name).commands()
        if command.text == "kubectl delete namespace payments"
    )
    found = re.search(
        r'SIGNATURES: (?P<request>\S+)\. .* namespace "(?P<namespace>[^"]+)" on (?P<cluster>\S+)\. ',
        "\n".join(shown),
        re.MULTILINE,
    )
    assert found
    first, *more = _refusal(**found.groupdict()).splitlines()
    said = [
        f'Error from server (Forbidden): admission webhook "agents-0.kube-countersign.dev" denied the request: {first}',
        *more,
    ]
    assert not difference(shown, said)


def test_the_durations_in_the_rules_are_the_defaults() -> None:
    settings = read(
        {"COUNTERSIGN_CLUSTER_NAME": "c", "COUNTERSIGN_API_SERVER": "https://a"}, listen="0.0.0.0:1"
    )
    named = dict(
        re.findall(r"`(requestTTL|coolOff|keepEnded)` \((\w+)\)", page("docs/rules.md").text)
    )
    defaults = {
        "requestTTL": settings.request_ttl,
        "coolOff": settings.cool_off,
        "keepEnded": settings.keep_ended,
    }
    assert named == {key: _VALUES[key] for key in defaults}
    assert {key: parse_duration(text) for key, text in named.items()} == defaults


def test_the_picture_of_the_layers_is_the_one_that_is_checked() -> None:
    contracts = tomllib.loads((ROOT / "pyproject.toml").read_text())["tool"]["importlinter"][
        "contracts"
    ]
    [layers] = [contract["layers"] for contract in contracts if contract["type"] == "layers"]
    [picture] = [
        block.lines
        for block in page("docs/architecture.md").blocks("")
        if block.lines[0].startswith("__main__")
    ]
    shown = [re.split(r"\s{2,}", line)[0] for line in picture]
    assert shown == layers


def _refusal(namespace: str, cluster: str, request: str) -> str:
    target = Target("", "v1", "namespaces", namespace, uid="u")
    case = denial.Case(Agent("kiro", ("kiro",), ("alice",), "kiro"), "DELETE", target, cluster)
    held = change_request(meta=Meta(request), losses=Losses(1, 1))
    return denial.pending(
        case, held, standing(held, snapshot(held, person("bob"), person("carol")), NOW)
    ).message


def _resolves(each: Page, link: str) -> bool:
    file, _, anchor = link.partition("#")
    target = (each.path.parent / file).resolve() if file else each.path
    if not target.exists():
        return False
    return not anchor or anchor in Page(target, target.read_text()).anchors()


def _syntax_fault(script: str) -> str:
    return subprocess.run(
        ["bash", "-n"], input=script, capture_output=True, text=True, check=False
    ).stderr


def _is_value(key: str) -> bool:
    value: Any = _VALUES
    for step in key.split("."):
        if not isinstance(value, Mapping) or step not in value:
            return False
        value = value[step]
    return True
