"""Checks that the links, files, make targets, chart values and kinds named in the README and docs
exist, and that quoted output matches the code.
"""

import importlib.util
import re
import subprocess
import tomllib
from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Any

import yaml

from countersign.api import v1alpha1 as wire
from countersign.api.types import Losses, Meta, Target
from countersign.cli.registering.agent_setup import build_agent_manifests
from countersign.config.settings import load_settings
from countersign.decision import denial
from countersign.decision.identify import Agent
from countersign.decision.quorum import evaluate_change_request
from countersign.kube.durations import parse_duration
from tests.chart.schemas import VERSIONS, find_schema_errors
from tests.controlplane.paths import ROOT
from tests.docs.admission_objects import compile_objects
from tests.docs.comparing import describe_difference
from tests.docs.pages import DocsPage, load_all_pages, load_page, parse_commands
from tests.support.objects import NOW, build_change_request, build_person, build_snapshot

_PAGES = [*load_all_pages(), load_page("tests/README.md")]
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


def collect_errors_by_page(
    check: Callable[[DocsPage], Iterable[object]],
) -> dict[str, list[object]]:
    """Runs a check on every page, and returns the errors by page name."""
    return {each.name: found for each in _PAGES if (found := list(check(each)))}


def test_links_resolve() -> None:
    assert (
        collect_errors_by_page(
            lambda each: [
                link
                for link in each.links()
                if not link.startswith("https://") and not _is_link_valid(each, link)
            ]
        )
        == {}
    )


def test_images_are_files_of_the_repository() -> None:
    """So that the site loads nothing from another host."""

    def check(each: DocsPage) -> list[str]:
        sources = re.findall(r'(?:!\[[^\]]*\]\(|<img src=")([^)"]+)', each.prose())
        return [source for source in sources if not (each.path.parent / source).is_file()]

    assert collect_errors_by_page(check) == {}


def test_no_documented_command_contains_the_organisation_placeholder() -> None:
    chart = load_page("charts/countersign/README.md")
    assert {
        each.name
        for each in (*_PAGES, chart)
        for code in (*each.inline_code(), *(block.text for block in each.blocks()))
        if "/ORGANISATION" in code
    } == set()


def test_shell_commands_have_valid_syntax() -> None:
    def check(each: DocsPage) -> Iterator[str]:
        scripts = [(block.line, block.text) for block in each.blocks("sh")]
        scripts += [
            (command.line, command.text)
            for block in each.blocks("console")
            for command in parse_commands(block)
        ]
        for line, script in scripts:
            if fault := _check_shell_syntax(script):
                yield f"line {line}: {fault}"

    assert collect_errors_by_page(check) == {}


def test_every_code_block_has_a_known_language() -> None:
    """sh is checked, console is run, yaml is read, python is tried by test_contributing.py, text is
    the tutorial's output; what has no language is a picture.
    """
    assert (
        collect_errors_by_page(
            lambda each: (
                {block.language for block in each.blocks()}
                - {"sh", "console", "yaml", "python", "text", ""}
            )
        )
        == {}
    )


def test_documented_make_targets_exist() -> None:
    def check(each: DocsPage) -> set[str]:
        code = [*each.inline_code(), *(line for block in each.blocks("sh") for line in block.lines)]
        return {
            target
            for text in code
            for target in re.findall(r"(?:^|[\s=]\S*\s|^\S+=\S+ )make ([a-z0-9-]+)", text)
        } - _TARGETS

    assert collect_errors_by_page(check) == {}


def test_documented_files_and_modules_exist() -> None:
    rooms = "|".join(
        folder.name for folder in (ROOT / "controller/countersign").iterdir() if folder.is_dir()
    )

    def check(each: DocsPage) -> Iterator[str]:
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

    assert collect_errors_by_page(check) == {}


def test_documented_chart_values_exist() -> None:
    def check(each: DocsPage) -> list[str]:
        code = [*each.inline_code(), *(block.text for block in each.blocks("sh"))]
        return [
            key
            for text in code
            for key in re.findall(r"--set (\S+?)=", text)
            if not _is_chart_value(key)
        ]

    assert collect_errors_by_page(check) == {}


def test_documented_kinds_and_roles_exist() -> None:
    definitions = [
        yaml.safe_load(file.read_text())["spec"]["names"]
        for file in (ROOT / "charts/countersign/crds").glob("*.yaml")
    ]
    kinds = {name[number] for name in definitions for number in ("plural", "singular")} | {"0"}
    kinds.add("decisionlogsegments")  # the operator creates its CRD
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
    agent = build_agent_manifests("kiro", ["alice"], allowed_namespaces=["payments"])
    names |= {each["metadata"]["name"] for each in (*compile_objects(), *agent)}

    def check(each: DocsPage) -> set[str]:
        roles = {text for text in each.inline_code() if re.fullmatch(r"countersign-[a-z-]+", text)}
        return (
            set(re.findall(r"\b([a-z]+)(?:/status)?\.kube-countersign\.dev\b", each.text)) - kinds
        ) | (roles - names)

    assert collect_errors_by_page(check) == {}


def test_documented_manifests_are_valid() -> None:
    def check(each: DocsPage) -> Iterator[str]:
        for block in each.blocks("yaml"):
            for manifest in yaml.safe_load_all(block.text):
                yield from (
                    f"line {block.line}: {fault}"
                    for fault in _validate_manifest(each, manifest)
                    if manifest
                )

    assert collect_errors_by_page(check) == {}


def _validate_manifest(each: DocsPage, manifest: dict[str, Any]) -> list[str]:
    if "kind" not in manifest:  # These are chart values, which tests/chart renders.
        return (
            [] if set(manifest) <= set(_VALUES) else ["neither a manifest nor values of the chart"]
        )
    if parse := _PARSERS.get(manifest["kind"]):
        parse(
            {**manifest, "metadata": {**manifest["metadata"], "uid": "u", "resourceVersion": "1"}}
        )
        return []
    # tests/e2e/test_gitops.py uses this manifest.
    if each.name == "docs/installation/flux-or-argo-cd.md" and manifest["kind"] == "Application":
        return []
    if manifest["apiVersion"] == "audit.k8s.io/v1":  # The API server publishes no schema for it.
        return []
    return find_schema_errors(VERSIONS[-1], manifest)


def test_documented_denial_message_matches_the_code() -> None:
    """Rebuilds the README's denial message with the code, using the names that appear in it.

    A line with `...` stands for omitted lines.
    """
    shown = next(
        command.shown
        for command in load_page("README.md").commands()
        if command.text == "kubectl delete namespace payments"
    )
    found = re.search(
        r'SIGNATURES: (?P<request>\S+)\. .* namespace "(?P<namespace>[^"]+)" on (?P<cluster>\S+)\. ',
        "\n".join(shown),
        re.MULTILINE,
    )
    assert found
    first, *more = _build_denial_message(**found.groupdict()).splitlines()
    said = [
        f'Error from server (Forbidden): admission webhook "agents-0.kube-countersign.dev" denied the request: {first}',
        *more,
    ]
    assert not describe_difference(shown, said)


def test_documented_durations_match_the_defaults() -> None:
    settings = load_settings(
        {"COUNTERSIGN_CLUSTER_NAME": "c", "COUNTERSIGN_API_SERVER": "https://a"},
        default_listen="0.0.0.0:1",
    )
    named = dict(
        re.findall(
            r"`(requestTTL|coolOff|keepEnded)` \((\w+)\)",
            load_page("docs/reference/decision-rules.md").text,
        )
    )
    defaults = {
        "requestTTL": settings.request_ttl,
        "coolOff": settings.cool_off,
        "keepEnded": settings.keep_ended,
    }
    assert named == {key: _VALUES[key] for key in defaults}
    assert {key: parse_duration(text) for key, text in named.items()} == defaults


def test_package_diagram_matches_the_import_linter_layers() -> None:
    contracts = tomllib.loads((ROOT / "pyproject.toml").read_text())["tool"]["importlinter"][
        "contracts"
    ]
    [layers] = [contract["layers"] for contract in contracts if contract["type"] == "layers"]
    [picture] = [
        block.lines
        for block in load_page("docs/architecture.md").blocks("")
        if block.lines[0].startswith("__main__")
    ]
    shown = [re.split(r"\s{2,}", line)[0] for line in picture]
    assert shown == layers


def _build_denial_message(namespace: str, cluster: str, request: str) -> str:
    target = Target("", "v1", "namespaces", namespace, uid="u")
    case = denial.DenialContext(
        Agent("kiro", ("kiro",), ("alice",), "kiro"), "DELETE", target, cluster
    )
    held = build_change_request(meta=Meta(request), losses=Losses(1, 1))
    return denial.deny_pending_approval(
        case,
        held,
        evaluate_change_request(
            held, build_snapshot(held, build_person("bob"), build_person("carol")), NOW
        ),
    ).message


def _is_link_valid(each: DocsPage, link: str) -> bool:
    file, _, anchor = link.partition("#")
    target = (each.path.parent / file).resolve() if file else each.path
    if not target.exists():
        return False
    return not anchor or anchor in DocsPage(target, target.read_text()).anchors()


def _check_shell_syntax(script: str) -> str:
    return subprocess.run(
        ["bash", "-n"], input=script, capture_output=True, text=True, check=False
    ).stderr


def _is_chart_value(key: str) -> bool:
    value: Any = _VALUES
    for step in key.split("."):
        if not isinstance(value, Mapping) or step not in value:
            return False
        value = value[step]
    return True
