"""Tests for the release tooling: workflows run only pinned code, the chart pins one image digest,
and links resolve.
"""

import hashlib
import os
import re
import shutil
import subprocess
import tarfile
from pathlib import Path

import pytest
import yaml

from countersign.api.names import HOME
from tests.chart.rendering import Chart
from tests.controlplane.paths import ROOT
from tests.docs.pages import load_page

DIGEST = f"sha256:{'5f' * 32}"
REPOSITORY = "ghcr.io/example/countersign"
RELEASE = ROOT / ".github/workflows/release.yaml"
TAGGED = {
    "GITHUB_SERVER_URL": "https://github.com",
    "GITHUB_REPOSITORY": "Acme-Inc/countersign",
    "GITHUB_REF_NAME": "v1.2.3",
}
FILES_AT_TAG = "https://github.com/Acme-Inc/countersign/blob/v1.2.3"


def test_workflows_use_only_pinned_actions_and_no_inline_expressions() -> None:
    """A tag in a third-party repository can be moved to other code, and this workflow may sign
    artifacts in our name.
    """
    used = [
        each
        for file in RELEASE.parent.iterdir()
        for each in re.findall(r"uses: (?!\./)(.*)", file.read_text())
    ]
    assert used
    assert not [
        each for each in used if not re.fullmatch(r"[\w./-]+@[0-9a-f]{40} # v\d+\.\d+\.\d+", each)
    ]
    steps = [
        step
        for job in yaml.safe_load(RELEASE.read_text())["jobs"].values()
        for step in job.get("steps", ())
    ]
    assert not [step["run"] for step in steps if "${{" in step.get("run", "")], (
        "text of others becomes a command"
    )


def test_release_script_replaces_the_organisation_placeholder_with_the_repository_owner(
    tmp_path: Path,
) -> None:
    shutil.copytree(ROOT / ".github", tmp_path / ".github")
    shutil.copytree(ROOT / "charts", tmp_path / "charts")
    # This checkout may name its owner already.
    page = tmp_path / "charts/page.md"
    page.write_text("https://github.com/ORGANISATION/countersign ghcr.io/ORGANISATION/charts")
    subprocess.run([tmp_path / ".github/name-owner", "Acme-Inc/guards"], check=True)
    assert page.read_text() == "https://github.com/Acme-Inc/guards ghcr.io/acme-inc/charts"
    for name in ("Chart.yaml", "README.md"):
        assert "/ORGANISATION" not in (tmp_path / "charts/countersign" / name).read_text()


def test_chart_metadata_and_readme_link_to_existing_files() -> None:
    text = "".join(
        (ROOT / "charts/countersign" / name).read_text() for name in ("Chart.yaml", "README.md")
    )
    repository = re.escape(HOME.removeprefix("https://github.com"))
    linked = re.findall(rf"{repository}/(?:blob/)?HEAD/([\w./-]+)(?:#([\w-]+))?", text)
    assert linked
    assert not [file for file, _ in linked if not (ROOT / file).is_file()]
    assert not [
        anchor for file, anchor in linked if anchor and anchor not in load_page(file).anchors()
    ]


def test_krew_manifest_lists_an_archive_for_each_platform(tmp_path: Path) -> None:
    for platform in ("darwin-arm64", "windows-amd64"):
        (tmp_path / f"kubectl-countersign-{platform}.tar.gz").write_text(platform)
    command = [ROOT / ".github/krew-manifest", tmp_path]
    made = subprocess.run(
        command, env={**os.environ, **TAGGED}, capture_output=True, text=True, check=True
    ).stdout
    mac, windows = yaml.safe_load(made)["spec"]["platforms"]
    assert mac["selector"]["matchLabels"] == {"os": "darwin", "arch": "arm64"}
    assert mac["uri"].endswith(
        "/Acme-Inc/countersign/releases/download/v1.2.3/kubectl-countersign-darwin-arm64.tar.gz"
    )
    assert mac["sha256"] == hashlib.sha256(b"darwin-arm64").hexdigest()
    assert (mac["bin"], windows["bin"]) == ("kubectl-countersign", "kubectl-countersign.exe")
    assert "glibc 2.35 or newer" in yaml.safe_load(made)["spec"]["caveats"]


def test_linux_archives_are_built_on_the_system_whose_glibc_the_caveats_name() -> None:
    """After a change of this image, correct the version in .github/krew-manifest."""
    platforms = yaml.safe_load(RELEASE.read_text())["jobs"]["bundle"]["strategy"]["matrix"]
    linux = [each for each in platforms["include"] if each["runner"].startswith("ubuntu")]
    assert {each.get("container") for each in linux} == {"python:3.14-bookworm"}


def test_krew_manifest_needs_at_least_one_archive(tmp_path: Path) -> None:
    command = [ROOT / ".github/krew-manifest", tmp_path]
    made = subprocess.run(command, capture_output=True, text=True, check=False)
    assert made.returncode == 1
    assert "has no archive" in made.stderr


def test_a_failing_platform_neither_cancels_the_others_nor_skips_their_upload() -> None:
    jobs = yaml.safe_load(RELEASE.read_text())["jobs"]
    assert jobs["bundle"]["strategy"]["fail-fast"] is False
    assert "!cancelled()" in jobs["krew"]["if"]


@pytest.mark.parametrize("has_archives", [True, False])
def test_release_is_published_after_its_last_upload(tmp_path: Path, has_archives: bool) -> None:
    """An immutable release accepts no file once it is published."""
    shutil.copytree(ROOT / ".github", tmp_path / ".github")
    shutil.copy(ROOT / "CHANGELOG.md", tmp_path)
    (tmp_path / "dist").mkdir()
    (tmp_path / "dist/plugin.whl").touch()
    [create] = run_gh_steps("release", tmp_path)
    assert create[:4] == ["release", "create", "v1.2.3", "dist/plugin.whl"]
    assert "--draft" in create

    shutil.rmtree(tmp_path / "dist")  # Each job has a checkout of its own.
    archive = "dist/kubectl-countersign-linux-amd64.tar.gz"
    uploads = []
    if has_archives:
        (tmp_path / "dist").mkdir()
        (tmp_path / archive).touch()
        uploads = [["release", "upload", "v1.2.3", archive, "countersign.yaml", "--clobber"]]
    publish = ["release", "edit", "v1.2.3", "--draft=false"]
    assert run_gh_steps("krew", tmp_path) == [*uploads, publish]


def run_gh_steps(job: str, checkout: Path) -> list[list[str]]:
    """Runs the steps of a job that call `gh`, and returns the arguments of each call."""
    conditions = {None: True, "hashFiles('dist/*')": any(checkout.glob("dist/*"))}
    steps = yaml.safe_load(RELEASE.read_text())["jobs"][job]["steps"]
    scripts = [
        step["run"]
        for step in steps
        if "gh release" in step.get("run", "") and conditions[step.get("if")]
    ]
    calls = subprocess.check_output(
        ["bash", "-euc", "\n".join(['gh() { echo "$@"; }', *scripts])],
        cwd=checkout,
        env={**os.environ, **TAGGED, "VERSION": "1.2.3", "REGISTRY": "ghcr.io/acme-inc"},
        text=True,
    )
    return [call.split() for call in calls.splitlines()]


def build_release_notes(folder: Path, changelog: str) -> str:
    shutil.copytree(ROOT / ".github", folder / ".github")
    (folder / "CHANGELOG.md").write_text(changelog)
    command = [folder / ".github/release-notes", "ghcr.io/acme-inc", "dist/plugin.whl"]
    return subprocess.check_output(command, env={**os.environ, **TAGGED}, text=True)


def test_release_notes_link_to_the_changes_for_existing_installations(tmp_path: Path) -> None:
    notes = build_release_notes(
        tmp_path,
        "# Changelog\n## 1.2.3\nA [feature](docs/a.md#b).\n"
        "### Changes for existing installations\nOLD\n#### Statuses\nOLD\n"
        "### Fixes\nA fix.\n"
        "## 1.2.2\nOLD\n### Changes for existing installations\nOLD\n",
    )
    assert f"A [feature]({FILES_AT_TAG}/docs/a.md#b)." in notes
    assert notes.count(f"({FILES_AT_TAG}/CHANGELOG.md#changes-for-existing-installations)") == 1
    assert "### Fixes\nA fix." in notes
    assert "OLD" not in notes


def test_release_notes_do_not_link_to_the_changes_of_an_earlier_release(tmp_path: Path) -> None:
    changelog = "## 1.2.3\nA fix.\n## 1.2.2\n### Changes for existing installations\n"
    assert "existing" not in build_release_notes(tmp_path, changelog)


def test_release_notes_link_to_what_their_helm_install_costs(tmp_path: Path) -> None:
    notes = build_release_notes(tmp_path, (ROOT / "CHANGELOG.md").read_text())
    linked = re.findall(rf"{re.escape(FILES_AT_TAG)}/([\w./-]+)#([\w-]+)", notes)
    guide = "docs/installation/install.md"
    assert {(guide, "secrets-are-copied"), (guide, "disks-are-retained")} <= set(linked)
    assert [anchor for file, anchor in linked if anchor not in load_page(file).anchors()] == []


@pytest.mark.parametrize(
    ("repository", "version"), [("Acme/countersign", "0.1.0"), ("Acme/Four.Eyes", "0.1.0-rc1")]
)
def test_the_manual_verifies_the_identity_that_signs_a_release(
    repository: str, version: str
) -> None:
    blocks = load_page("CONTRIBUTING.md").blocks()
    [script] = [block.text for block in blocks if "cosign verify" in block.text]
    prelude = f'repository={repository} version={version}; cosign() {{ echo "$@"; }}\n'
    arguments = subprocess.check_output(["sh", "-c", prelude + script], text=True).split()
    workflow = f"https://github.com/{repository}/{RELEASE.relative_to(ROOT)}"
    assert f"ghcr.io/acme/countersign:{version}" in arguments
    assert arguments[-2:] == ["--certificate-identity", f"{workflow}@refs/tags/v{version}"]


def test_plugin_archive_has_copies_instead_of_the_links_that_krew_rejects(tmp_path: Path) -> None:
    """The symbolic links are those of Python's framework on macOS."""
    framework = tmp_path / "plugin/Python.framework"
    program = framework / "Versions/3.11/Python"
    program.parent.mkdir(parents=True)
    program.write_text("program")
    program.chmod(0o755)
    (framework / "Versions/Current").symlink_to("3.11")
    (framework / "Python").symlink_to("Versions/Current/Python")
    (framework / "hard").hardlink_to(program)
    file = tmp_path / "plugin.tar.gz"
    subprocess.run([ROOT / ".github/pack-plugin", tmp_path / "plugin", file], check=True)
    with tarfile.open(file) as archive:
        files = [member for member in archive if not member.isdir()]
    assert len(files) == 4
    assert all(member.isfile() and member.size and member.mode & 0o100 for member in files)


def package_chart(chart: Chart, folder: Path, *arguments: str) -> subprocess.CompletedProcess[str]:
    environment = {**os.environ, "PATH": f"{chart.helm.parent}:{os.environ['PATH']}"}
    command = [str(ROOT / "deploy/package-chart"), str(folder), *arguments]
    return subprocess.run(command, env=environment, capture_output=True, text=True, check=False)


def test_packaged_chart_references_the_image_by_digest(chart: Chart, tmp_path: Path) -> None:
    packed = package_chart(chart, tmp_path, REPOSITORY, DIGEST)
    assert packed.returncode == 0, packed.stderr
    file = packed.stdout.strip()
    rendered = subprocess.run(
        [chart.helm, "template", "x", file, "--set", "clusterName=c"],
        capture_output=True,
        text=True,
        check=True,
    )
    images = {
        container["image"]
        for obj in yaml.safe_load_all(rendered.stdout)
        if obj and obj["kind"] == "Deployment"
        for container in obj["spec"]["template"]["spec"]["containers"]
    }
    assert images == {f"{REPOSITORY}@{DIGEST}"}
    definition = yaml.safe_load(subprocess.check_output([chart.helm, "show", "chart", file]))
    for_artifact_hub = yaml.safe_load(definition["annotations"]["artifacthub.io/images"])
    assert {each["image"] for each in for_artifact_hub} == images
    with tarfile.open(file) as archive:
        here = {
            str(path.relative_to(ROOT / "charts"))
            for path in (ROOT / "charts/countersign").rglob("*")
            if path.is_file()
        }
        assert {member.name for member in archive.getmembers() if member.isfile()} >= here - {
            "countersign/.helmignore"
        }


@pytest.mark.parametrize(
    "arguments", [(REPOSITORY, "latest"), ("no repository", DIGEST), (REPOSITORY,)]
)
def test_packaging_fails_without_a_valid_repository_and_digest(
    chart: Chart, tmp_path: Path, arguments: tuple[str, ...]
) -> None:
    packed = package_chart(chart, tmp_path / "packed", *arguments)
    assert packed.returncode == 2
    assert packed.stderr
    assert not (tmp_path / "packed").exists()
