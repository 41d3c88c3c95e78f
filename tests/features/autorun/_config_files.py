"""Writes a coding tool's configuration files, and plans autorun's changes to them."""

from countersign.features.autorun import tool_config
from countersign.features.autorun import tool_identities as coverage
from countersign.features.autorun.paths import KUBECONFIG, RECORD, own_folder
from countersign.features.autorun.plan import Plan, Record


def write(file, text):
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text(text)


def planned(*tools):
    plan, record = Plan(), Record("kiro", "kiro")
    for tool in tools:
        tool_config.put_in(plan, record, tool)
    plan.write(own_folder() / KUBECONFIG, "{}", [])
    plan.write(own_folder() / RECORD, record.text(), [])
    return plan


def said():
    return " ".join(each.message for each in coverage.coverage())
