"""Runs every console block of the manual as the user in its prompt, and compares the output with
what the page shows. test_undo_pages.py runs those of the pages on `undo`.
"""

import re
from dataclasses import replace

import pytest

from tests.controlplane import waiting
from tests.controlplane.api import path
from tests.demo.reading import parse_change_request_name
from tests.docs.pages import load_all_pages
from tests.docs.samples import COLUMNS, UNDO_PAGES, Sample, SampleChecker, find_answers
from tests.e2e import _life
from tests.support.person import ShellUser

_REQUEST = re.compile(r"delete-namespace-([a-z]+)-[0-9a-f]{8}")
_ACCESS = re.compile(r"create-namespaces-write-[a-z-]+-[0-9a-f]{8}")
_PROTECTED = re.compile(r"\$ kubectl countersign protect ([a-z]+)")
_DENIALS = ("Error from server", "error: ")
# The reviewers' page comes first, because its samples mention the agent's earlier requests. The
# pages that change an environment or the webhook's certificate come last.
_ORDER = {
    "docs/reviewing/terminal.md": -1,
    "docs/administration/approve-agent-access.md": 1,
    "docs/operations/webhook-certificate.md": 2,
}
_PAGES = sorted(
    (page for page in load_all_pages() if page.commands() and page.name not in UNDO_PAGES),
    key=lambda page: _ORDER.get(page.name, 0),
)

_LIVING = """
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: data}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
---
apiVersion: v1
kind: Service
metadata: {name: front}
spec: {type: LoadBalancer, ports: [{port: 443}], selector: {app: front}}
"""


def test_main_docs_pages_contain_console_commands():
    assert {page.name for page in _PAGES} >= {
        "README.md",
        "docs/reviewing/terminal.md",
        "docs/agents/register-and-run.md",
    }


@pytest.mark.local_only(reason="whole output is predictable only on a control plane of its own")
@pytest.mark.timeout(900)
def test_documented_commands_print_the_output_shown_in_the_docs(tmp_path):
    with _life.bare_cluster(tmp_path / "cluster") as cluster:
        _life.install(cluster)
        for page in _PAGES:
            play_page(cluster, page, tmp_path / page.path.stem)


def play_page(cluster, page, folder):
    namespaces = {match[0]: match[1] for match in _REQUEST.finditer(page.text)}
    real_names = {name: open_request(cluster, each) for name, each in namespaces.items()}
    page_names = {real: name for name, real in real_names.items()}
    # The page's own commands open the requests for access, in the order in which it names them.
    unopened = list(dict.fromkeys(_ACCESS.findall(page.text)))
    protected = _PROTECTED.findall(page.text)
    for name in protected:
        cluster.namespace(name=name)
    checker = SampleChecker(page)
    for command in page.commands():
        person = ShellUser.at(cluster.paths, command.user, folder / command.user)
        person = replace(person, environment={**person.environment, "COLUMNS": COLUMNS})
        ran = person.run(
            rename(command.text, real_names), answers=find_answers(command.shown), terminal=True
        )
        for real in set(_ACCESS.findall(ran.text)) - page_names.keys():
            page_names[real] = unopened.pop(0)
            real_names[page_names[real]] = real
        denied = any(line.startswith(_DENIALS) for line in command.shown)
        assert (ran.code != 0) == denied, (
            f"{page.name}:{command.line}: exit code {ran.code}\n{ran.text}"
        )
        sample = Sample(command.line + len(command.text.splitlines()), command.shown)
        checker.add(sample, rename(ran.text, page_names))
    checker.finish()
    for name in protected:
        cluster.remove_environment(name)
    if created := [*namespaces.values(), *protected]:
        delete = ("delete", "namespace", *created, "--ignore-not-found")
        cluster.kubectl("admin", *delete, timeout=180).check_returncode()


def open_request(cluster, namespace):
    """Creates the namespace, lets kiro try to delete it, and returns the change request's name."""
    cluster.kubectl("alice", "create", "namespace", namespace).check_returncode()
    cluster.kubectl("alice", "apply", "-n", namespace, "-f", "-", stdin=_LIVING).check_returncode()
    name = parse_change_request_name(
        cluster.kubectl("kiro", "delete", "namespace", namespace).stderr
    )
    waiting.until(
        lambda: "review" in cluster.api.get(path("changerequests", name)).get("status", {}),
        f"the operator was to write the status of {name}",
        timeout=60,
    )
    return name


def rename(text, names):
    for old, new in names.items():
        text = text.replace(old, new)
    return text
