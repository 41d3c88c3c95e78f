"""Tests the docs links in denials, `doctor`, Helm's notes, Events and alerts. They must point to
existing pages, and to the web once the project is published.
"""

import ast
import re
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path

import yaml

from countersign.api import names
from tests.chart.rendering import CHART, IMAGE, Chart
from tests.controlplane.paths import ROOT
from tests.docs.pages import load_page
from tests.support.source import load_source

SOURCE = ROOT / "controller/countersign"
HOME = "https://github.com/example/countersign"


def find_docs_links() -> Iterator[str]:
    """Yields each link as PAGE or PAGE#SECTION."""
    for file in SOURCE.rglob("*.py"):
        for section in re.findall(r"\{AUTORUN_DOCS\}(#[\w-]+)", file.read_text()):
            yield f"agents/coding-tools.md{section}"
        yield from re.findall(r"\{MANUAL\}([\w/-]+\.md(?:#[\w-]+)?)", file.read_text())
    for file in (file for file in CHART.rglob("*") if file.is_file()):
        yield from re.findall(
            r"(?:\bdocs/|\$manual \}\}|%s)([\w/-]+\.md(?:#[\w-]+)?)", file.read_text()
        )


def test_every_linked_docs_page_and_section_exists() -> None:
    links = set(find_docs_links())
    assert {
        "operations/break-glass.md",
        "operations.md#countersignnoleader",
        "operations.md#countersignglassbroken",
    } <= links
    assert [link for link in links if not _is_valid_link(*link.partition("#"))] == []


def test_no_link_has_a_computed_page_or_section():
    """`find_docs_links` could not check such a link."""
    computed = re.compile(r"\{MANUAL\}[\w/.#-]*\{\S*")
    assert [
        link for file in SOURCE.rglob("*.py") for link in computed.findall(file.read_text())
    ] == []


def _is_valid_link(name: str, _: str, section: str) -> bool:
    return (ROOT / "docs" / name).exists() and (
        not section or section in load_page(f"docs/{name}").anchors()
    )


def test_docs_base_path_is_defined_in_only_one_place() -> None:
    """Docstrings and comments are exempt, because their readers have a checkout."""
    source = load_source()
    said = [
        str(node.value)
        for node in source.nodes
        if isinstance(node, ast.Constant) and not isinstance(source.get_parent(node), ast.Expr)
    ]
    assert "docs/" in said
    assert [text for text in said if re.search(r"\bdocs/[\w/-]+\.md", text)] == []


def test_published_chart_links_to_the_docs_on_the_web(chart: Chart, tmp_path: Path) -> None:
    shutil.copytree(CHART, tmp_path / "countersign")
    definition = tmp_path / "countersign/Chart.yaml"
    definition.write_text(yaml.safe_dump({**yaml.safe_load(definition.read_text()), "home": HOME}))
    values = [
        "--set",
        f"image.repository={IMAGE},prometheusRule.enabled=true",
        "--api-versions",
        "monitoring.coreos.com/v1",
    ]
    command = [chart.helm, "template", "x", tmp_path / "countersign", *values]
    shown = subprocess.run(
        command, capture_output=True, text=True, check=True, env={"HOME": str(tmp_path)}
    ).stdout
    [alerts] = [
        made["spec"]
        for made in yaml.safe_load_all(shown)
        if made and made["kind"] == "PrometheusRule"
    ]
    runbooks = [
        rule["annotations"][key]
        for group in alerts["groups"]
        for rule in group["rules"]
        for key in ("runbook", "runbook_url")
    ]
    assert runbooks
    assert [
        each for each in runbooks if not each.startswith(f"{HOME}/blob/HEAD/docs/operations.md#")
    ] == []


def test_published_program_links_to_the_docs_on_the_web() -> None:
    published = Path(names.__file__).read_text().replace(names.HOME, HOME)
    made: dict[str, object] = {}
    exec(compile(published, "names.py", "exec"), made)
    assert made["MANUAL"] == f"{HOME}/blob/HEAD/docs/"
