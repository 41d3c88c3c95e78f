"""Runs users' scripts against the plugin, and records the results of the latest release.

`python -m tests.compatibility.results` writes results.json. Run it for each release, and after
adding a script.
"""

import json
import os
import shutil
import subprocess
import sys
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, Final

import yaml

from tests.compatibility.released import LATEST, unpack

HERE: Final = Path(__file__).parent
ROOT: Final = HERE.parents[1]
RESULTS: Final = HERE / "results.json"
SCRIPTS: Final[dict[str, str]] = yaml.safe_load((HERE / "scripts.yaml").read_text())
_PLUGIN: Final = f'#!/bin/sh\nexec "{sys.executable}" -m countersign "$@"\n'
_KUBECTL: Final = """#!/bin/sh
[ -z "$STORED" ] || exec "$PYTHON" -IS "$STORED_KUBECTL" "$@"
[ "$1" = get ] && [ -n "$OUTCOME" ] || { echo "The connection to the server localhost:8080 was refused" >&2; exit 1; }
echo '{"metadata": {"name": "'$3'", "uid": "'${REQUEST_UID:-1}'"}, "status": {"outcome": "'$OUTCOME'", "message": "."}}'
"""
"""A fake kubectl that knows one change request, with the outcome $OUTCOME. If that is unset, the
cluster is unreachable. With $STORED, it is stored_kubectl.py.
"""


def run_script(script: str, source: Path, folder: Path) -> dict[str, Any]:
    """Runs a script with the package in `source` and with `folder` as the home directory. Returns
    its exit code and standard output.
    """
    shutil.copytree(HERE / "stored/0fcfe43", folder, dirs_exist_ok=True)
    (folder / "bin").mkdir()
    for name, program in (("countersign", _PLUGIN), ("kubectl", _KUBECTL)):
        (folder / "bin" / name).write_text(program)
        (folder / "bin" / name).chmod(0o755)
    done = subprocess.run(
        ["sh", "-c", script],
        cwd=folder,
        env={
            "HOME": str(folder),
            "PATH": f"{folder}/bin{os.pathsep}{os.defpath}",
            "PYTHONPATH": str(source),
            "PYTHON": sys.executable,
            "STORED_KUBECTL": str(HERE / "stored_kubectl.py"),
            "TZ": "UTC",
            "LANG": "C.UTF-8",
        },
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        check=False,
    )
    return {"code": done.returncode, "output": done.stdout}


def record_release_results() -> None:
    with TemporaryDirectory() as folder:
        unpack(LATEST, Path(folder))
        results = {
            name: run_script(script, Path(folder, "controller"), Path(folder, str(number)))
            for number, (name, script) in enumerate(SCRIPTS.items())
        }
    RESULTS.write_text(json.dumps(results, indent=2) + "\n")


if __name__ == "__main__":
    record_release_results()
