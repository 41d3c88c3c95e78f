"""Assembles the files of the image, with the same bytes each time.

The Dockerfile's build stage runs `assemble.py STEP CONTEXT OUT` with the base image's own Python.

The steps `dependencies`, `runtime` and `own` each create the folder of that name in OUT, which
becomes one layer. The layer that changes with every commit is the smallest, and is built
separately. This script needs only the standard library and no shell, so any Debian with Python 3.14
can be the base image.
"""

import os
import shutil
import sys
import tomllib
import zipfile
from collections.abc import Iterable
from pathlib import Path

import interpreter
from bytecode import compile_all

# Nothing that is older than 1980 fits into a zip file.
EPOCH = 315_532_800
_UNUSED = {"tests", "__pycache__"}
# Sources of compiled modules, stubs, translations and pictures are nobody's at run time.
_UNUSED_SUFFIXES = {".pyi", ".pyx", ".pxd", ".c", ".h", ".po", ".pot", ".mo", ".png", ".ico"}
_APP = Path("app")
_USERS = "root:x:0:0:root:/:/sbin/nologin\nnonroot:x:65532:65532:nonroot:/:/sbin/nologin\n"
_GROUPS = "root:x:0:\nnonroot:x:65532:\n"
LOADS = """\
import countersign.app.webhook, countersign.app.operator, countersign.cli.commands.log, countersign.app.selftest, apprise
from countersign.app.features import FEATURES, load_function
for feature in FEATURES:
    for entry in feature.hooks.values():
        load_function(feature.build_import_path(entry))
assert apprise.Apprise().add("json://localhost"), "apprise finds none of its services"
"""
"""What the image's commands import: a library that is missing shows when the image is built."""


def main(step: str, context: Path, out: Path) -> None:
    runtime = out / "runtime"
    dependencies = out / "dependencies"
    own = out / "own"
    match step:
        case "dependencies":
            copy_without_the_unused(context / "site", dependencies / _APP)
            shutil.rmtree(dependencies / _APP / "bin", ignore_errors=True)
            pack(dependencies / _APP, "kubernetes")
            finish(dependencies)
        case "runtime":
            interpreter.place(runtime, extensions=sorted((dependencies / _APP).rglob("*.so*")))
            write(runtime / "etc/passwd", _USERS)
            write(runtime / "etc/group", _GROUPS)
            write(runtime / "etc/nsswitch.conf", "hosts: files dns\n")
            finish(runtime)
        case "own":
            copy_without_the_unused(context / "countersign", own / _APP / "countersign")
            write_metadata(context / "pyproject.toml", own / _APP)
            finish(own)
            write(out / "trial.py", LOADS)
        case _:
            raise SystemExit(f"assemble: there is no step {step!r}")


def finish(root: Path) -> None:
    # The root file system is read-only when it runs: what is not compiled now is compiled anew at
    # each start.
    compile_all(root, beside=False)
    settle(root)


def copy_without_the_unused(source: Path, target: Path) -> None:
    def unused(_: str, names: list[str]) -> Iterable[str]:
        return [
            name
            for name in names
            if name in _UNUSED or Path(name).suffix in _UNUSED_SUFFIXES or name == ".lock"
        ]

    shutil.copytree(source, target, ignore=unused, symlinks=True)


def pack(folder: Path, package: str) -> None:
    """Replaces a package by a zip file of its compiled modules.

    The Kubernetes client is 75 MB of generated modules, of which only a hundred are ever loaded.
    Compiled and packed, it takes a seventh of that.
    """
    compile_all(folder / package, beside=True, shown_as=Path("/") / _APP / package)
    with zipfile.ZipFile(folder / f"{package}.zip", "w", zipfile.ZIP_DEFLATED) as archive:
        for file in sorted((folder / package).rglob("*")):
            if file.is_file() and file.suffix != ".py":
                entry = zipfile.ZipInfo(str(file.relative_to(folder)), (1980, 1, 1, 0, 0, 0))
                entry.compress_type, entry.external_attr = zipfile.ZIP_DEFLATED, 0o644 << 16
                archive.writestr(entry, file.read_bytes())
    shutil.rmtree(folder / package)


def write_metadata(pyproject: Path, folder: Path) -> None:
    """What an installer would write: `countersign --version` reads it."""
    project = tomllib.loads(pyproject.read_text())["project"]
    text = f"Metadata-Version: 2.1\nName: {project['name']}\nVersion: {project['version']}\n"
    write(
        folder / f"{project['name'].replace('-', '_')}-{project['version']}.dist-info" / "METADATA",
        text,
    )


def write(file: Path, text: str) -> None:
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text(text)


def settle(root: Path) -> None:
    """Gives every file the same timestamp and standard permissions.

    The image then depends on neither the clock nor the umask of the build.
    """
    for path in sorted(root.rglob("*"), reverse=True):
        if not path.is_symlink():
            path.chmod(0o755 if path.is_dir() or is_native_program(path) else 0o644)
        os.utime(path, (EPOCH, EPOCH), follow_symlinks=False)
    root.chmod(0o755)
    os.utime(root, (EPOCH, EPOCH))


def is_native_program(file: Path) -> bool:
    """Only these stay executable. Bases and wheels also bring scripts, which nothing runs."""
    with file.open("rb") as content:
        return os.access(file, os.X_OK) and content.read(4) == b"\x7fELF"


if __name__ == "__main__":
    main(sys.argv[1], Path(sys.argv[2]), Path(sys.argv[3]))
