"""What the example chart docs/examples/roster renders, and which rosters it rejects."""

import re
import shutil
import subprocess
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
import yaml

from countersign.__main__ import main
from tests.chart.rendering import Chart, Object, ValuesRejectedError
from tests.controlplane.paths import ROOT
from tests.support.objects import get_software_key

ROSTER = ROOT / "docs/examples/roster"
AGENTS = "roster-agents"
REVIEWERS = "roster-reviewers"
SHIPPED = (ROSTER / "values.yaml").read_text()
FRANK = "  - {name: frank, usernames: [frank@example.com]}\n"
HEIDI = "  - {name: heidi, usernames: [heidi@example.com]}\n"

Render = Callable[[str, str], list[Object]]


def get_key(name: str) -> str:
    return " ".join(get_software_key(name).public_key.split()[:2])


EXAMPLE = re.sub(
    r"REPLACE-WITH-THE-KEY-OF-(\w+)",
    lambda found: f"{get_key(found[1].lower())} {found[1].lower()}@laptop",
    SHIPPED,
)


def edit(old: str, new: str, roster: str = EXAMPLE) -> str:
    assert roster.count(old) == 1
    return roster.replace(old, new)


@pytest.fixture
def render(chart: Chart, tmp_path: Path) -> Render:
    """Renders a release of a copy of the chart, with this text as its values.yaml."""
    copy = shutil.copytree(ROSTER, tmp_path / "roster")

    def run(release: str, roster: str) -> list[Object]:
        (copy / "values.yaml").write_text(roster)
        done = subprocess.run(
            [chart.helm, "template", release, copy],
            capture_output=True,
            text=True,
            env={"HOME": str(tmp_path)},
            check=False,
        )
        if done.returncode:
            raise ValuesRejectedError(done.stderr)
        return [each for each in yaml.load_all(done.stdout, yaml.CSafeLoader) if each]

    return run


def run_add(capsys: pytest.CaptureFixture[str], *arguments: str) -> list[Object]:
    assert main(["add", *arguments, "--dry-run=client"]) == 0
    return list(yaml.safe_load_all(capsys.readouterr().out))


def identify(document: Object) -> tuple[str, str, str]:
    return document["kind"], document["metadata"].get("namespace", ""), document["metadata"]["name"]


def index(documents: list[Object]) -> dict[tuple[str, str, str], Object]:
    return {identify(document): document for document in documents}


def list_permissions(documents: list[Object]) -> set[tuple[Any, ...]]:
    """Returns who gets what, and where. A role that is not among the documents counts by name."""
    objects = index(documents)
    permissions = set()
    for (kind, namespace, _), binding in objects.items():
        if not kind.endswith("Binding"):
            continue
        reference = binding["roleRef"]
        place = namespace if reference["kind"] == "Role" else ""
        granted: list[Any] = [(reference["kind"], reference["name"])]
        if role := objects.get((reference["kind"], place, reference["name"])):
            granted = [
                (*map(tuple, (rule["apiGroups"], rule["resources"], rule["verbs"])), name)
                for rule in role["rules"]
                for name in rule.get("resourceNames") or ["any name"]
            ]
        for subject in binding["subjects"]:
            who = (subject["kind"], subject.get("namespace"), subject["name"])
            permissions |= {(who, namespace, what) for what in granted}
    return permissions


def test_agents_and_sponsors_get_exactly_what_add_gives_them(
    render: Render, capsys: pytest.CaptureFixture[str]
) -> None:
    roster = edit("[frank@example.com]", "[frank@example.com, 'oidc:frank']")
    added = []
    for team in yaml.safe_load(roster)["teams"]:
        for person in team["people"]:
            flags = [f"--namespace={name}" for name in team["namespaces"]]
            flags += [f"--sponsor={name}" for name in person["usernames"]]
            added += run_add(capsys, "agent", f"claude-{person['name']}", *flags)

    rendered = render(AGENTS, roster)

    assert list_permissions(rendered) == list_permissions(added) != set()
    del index(rendered)["Namespace", "", "agents"]["metadata"]["annotations"]
    assert index([each for each in rendered if "Role" not in each["kind"]]) == index(
        [each for each in added if "Role" not in each["kind"]]
    )


@pytest.mark.parametrize("comment", ["", " bob@laptop", "  (Bob's  new key)", " 007", " ???"])
def test_reviewers_are_exactly_what_add_creates(
    render: Render, capsys: pytest.CaptureFixture[str], comment: str
) -> None:
    roster = edit(f"{get_key('bob')} bob@laptop", f'"{get_key("bob")}{comment}"')
    added = []
    for team in yaml.safe_load(roster)["teams"]:
        for person in team["people"]:
            for key in person.get("keys", []):
                flags = [f"--keys={key}", f"--team={team['name']}"]
                added += run_add(capsys, "reviewer", *person["usernames"], *flags)

    assert index(render(REVIEWERS, roster)) == index(added)


def test_key_can_expire(render: Render) -> None:
    entry = f'{{name: phone, publicKey: {get_key("bob")}, notAfter: "2036-01-01T00:00:00Z"}}'
    objects = index(render(REVIEWERS, edit(f"{get_key('bob')} bob@laptop", entry)))
    assert objects["Reviewer", "", "bob"]["spec"]["keys"] == [yaml.safe_load(entry)]


@pytest.mark.parametrize("nothing", ["[]", "null"])
def test_reviewer_without_a_key_stays_registered(render: Render, nothing: str) -> None:
    objects = index(render(REVIEWERS, edit(f"[{get_key('bob')} bob@laptop]", nothing)))
    assert objects["Reviewer", "", "bob"]["spec"]["keys"] == []


def test_team_without_namespaces_gets_access_to_none(render: Render) -> None:
    permissions = list_permissions(render(AGENTS, edit("  - search\n", "")))
    assert {what for who, _, what in permissions if who[2] == "claude-heidi"} == {
        ("ClusterRole", "countersign-agent-requests")
    }


def test_only_namespace_is_that_of_the_agents_and_no_tool_deletes_it(render: Render) -> None:
    rendered = render(AGENTS, EXAMPLE) + render(REVIEWERS, EXAMPLE)
    [namespace] = [each["metadata"] for each in rendered if each["kind"] == "Namespace"]
    assert namespace["name"] == "agents"
    assert namespace["annotations"] == {
        "helm.sh/resource-policy": "keep",
        "argocd.argoproj.io/sync-options": "Prune=false,Delete=false",
        "kustomize.toolkit.fluxcd.io/prune": "disabled",
    }


def test_move_only_updates_bindings(render: Render) -> None:
    """It deletes nothing, because Helm prunes nothing in an upgrade that fails."""
    before = index(render(AGENTS, EXAMPLE))
    after = index(render(AGENTS, edit(HEIDI, HEIDI + FRANK, edit(FRANK, ""))))
    assert before.keys() == after.keys()
    changed = {key[0] for key in before if before[key] != after[key]}
    assert changed == {"RoleBinding", "ClusterRoleBinding"}


@pytest.mark.parametrize("name", ["007", "1e3", "no", "true", "null"])
def test_names_that_look_like_other_types_stay_text(render: Render, name: str) -> None:
    person = {"name": name, "usernames": [name], "keys": [f"{get_key('bob')} {name}"]}
    team = {"name": name, "namespaces": [name], "people": [person]}
    roster = yaml.safe_dump({"agent": name, "teams": [team]}, default_style='"')

    agents = index(render(AGENTS, roster))
    assert ("RoleBinding", name, f"roster-{name}") in agents
    assert agents["AgentIdentity", "", f"{name}-{name}"]["spec"]["sponsors"] == [name]
    assert index(render(REVIEWERS, roster))["Reviewer", "", name]["spec"] == {
        "usernames": [name],
        "teams": [name],
        "keys": [{"name": name, "publicKey": get_key("bob")}],
    }


MISTAKES = {
    "no teams": ("agent: claude", "The roster is empty"),
    "no people": ("agent: claude\nteams: [{name: a, people: []}]", "List teams and their people"),
    "empty file": ("", "The roster is empty"),
    "placeholder": (SHIPPED, "Replace it with the line in their .pub file"),
    "two teams": (edit(HEIDI, HEIDI + FRANK), "frank is listed twice. Keep each person in one"),
    "two names": (edit("[heidi@", "[Frank@"), "username frank@example.com is listed twice"),
    "team twice": (edit("name: search", "name: payments"), "Merge the two entries"),
    "namespace twice": (edit("- payments-staging", "- payments"), "Remove one line"),
    "key names": (edit("bob@laptop", f"a, {get_key('new')} a"), "a different comment"),
    "person's name": (edit("name: frank", "name: Frank_B"), "Use up to 63 lowercase letters"),
    "agent's name": (edit("agent: claude", "agent: Claude"), '"Claude" cannot be agent'),
    "empty namespace": (edit("- payments-staging", '- ""'), '"" cannot be a namespace'),
    "boolean": (edit("name: frank", "name: no"), "in quotes. YAML read it as false"),
    "number": (edit("- payments-staging", "- 007"), "in quotes. YAML read it as 7"),
    "numeric username": (edit("[frank@example.com]", "[1001]"), "Give frank the usernames"),
    "no username": (edit(", usernames: [frank@example.com]", ""), "Give frank the usernames"),
    "no list": (edit("[frank@example.com]", "frank"), "the usernames of frank as a list"),
    "only a name": (edit(FRANK, "  - frank\n"), "with the fields name, usernames, keys"),
    "misspelt teams": (edit("\nteams:", "\nteam:"), "Use only agent, teams"),
    "misspelt people": (edit("search\n  people", "search\n  peple"), "Use only name, namespaces"),
    "misspelt keys": (edit("bob@example.com], keys", "bob@example.com], key"), '"key" of a person'),
    "misspelt expiry": (
        edit(f"{get_key('bob')} bob@laptop", "{name: a, notafter: b}"),
        "Use only name, publicKey, notAfter",
    ),
}


@pytest.mark.parametrize("release", [AGENTS, REVIEWERS])
@pytest.mark.parametrize(("roster", "remedy"), MISTAKES.values(), ids=MISTAKES)
def test_mistake_is_rejected_with_its_remedy(
    render: Render, release: str, roster: str, remedy: str
) -> None:
    with pytest.raises(ValuesRejectedError, match=re.escape(remedy)):
        render(release, roster)


def test_reviewers_are_not_all_deleted_by_a_roster_without_keys(render: Render) -> None:
    roster = re.sub(r", keys: \[.*\]", "", EXAMPLE)
    assert render(AGENTS, roster)
    with pytest.raises(ValuesRejectedError, match="Give the reviewers their keys"):
        render(REVIEWERS, roster)


def test_release_of_another_name_is_rejected(render: Render) -> None:
    with pytest.raises(ValuesRejectedError, match="Name the release roster-agents or"):
        render("roster", EXAMPLE)
