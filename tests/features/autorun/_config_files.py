"""Writes a coding tool's configuration files, and plans autorun's changes to them."""

from countersign.features.autorun import tool_config
from countersign.features.autorun import tool_identities as coverage
from countersign.features.autorun.paths import KUBECONFIG, RECORD, get_autorun_dir
from countersign.features.autorun.plan import AutorunRecord, FileChangePlan


def write_file(file, text):
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text(text)


def plan_autorun(*tools):
    plan, record = FileChangePlan(), AutorunRecord("kiro", "kiro")
    for tool in tools:
        tool_config.add_kubeconfig_to_tool(plan, record, tool)
    plan.stage_write(get_autorun_dir() / KUBECONFIG, "{}", [])
    plan.stage_write(get_autorun_dir() / RECORD, record.to_json(), [])
    return plan


def get_coverage_report():
    return " ".join(each.message for each in coverage.check_coding_tools_use_agent_identity())
