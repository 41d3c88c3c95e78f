"""Runs the example in the section "Where to add what" of CONTRIBUTING.md."""

import os
import shutil
import subprocess
import sys
from pathlib import Path

from tests.controlplane.paths import ROOT
from tests.docs.pages import load_page

[_ROW] = [block.text for block in load_page("CONTRIBUTING.md").blocks("python")]
_ASK = """
from countersign.operator.protection.compile import build_admission_objects
from tests.policies._cluster import DEFAULT, IDENTITIES, SITE
[configuration] = [each for each in build_admission_objects(SITE, IDENTITIES, (DEFAULT,)) if each.kind == "ValidatingWebhookConfiguration"]
print(sorted({kind for webhook in configuration.body["webhooks"] for rule in webhook["rules"] if "DELETE" in rule["operations"] for kind in rule["resources"]}))
"""


def test_adding_one_rule_protects_a_new_kind(tmp_path: Path) -> None:
    """After the documented rule is added to the table, the webhook configuration matches deletions
    of that kind.
    """
    package = tmp_path / "countersign"
    shutil.copytree(ROOT / "controller/countersign", package)
    table = package / "api/protected_kinds.py"
    begin = "DELETIONS: Final = (\n"
    assert begin in table.read_text()
    assert "secrets" not in _compile_webhook_rules(tmp_path)
    table.write_text(table.read_text().replace(begin, begin + _ROW.strip() + ",\n"))
    assert "secrets" in _compile_webhook_rules(tmp_path)


def _compile_webhook_rules(folder: Path) -> str:
    environment = {**os.environ, "PYTHONPATH": f"{folder}:{ROOT}"}
    return subprocess.run(
        [sys.executable, "-c", _ASK],
        cwd=folder,
        env=environment,
        capture_output=True,
        text=True,
        check=True,
    ).stdout
