"""Generates the agent's kubeconfig, for one user or for a company-wide rollout.

It contains no credentials: it calls the command `agent-login` as an exec plugin.
"""

import json
from collections.abc import Iterator, Sequence

from countersign.cli.running.agent_kubeconfig import AgentContext, build_agent_kubeconfig
from countersign.cli.running.agent_token import EXEC_API
from countersign.features.autorun.paths import AUTORUN_DOCS, EXPORTS, KUBECONFIG, MANAGED_DIR
from countersign.features.autorun.settings import ToolSettings
from countersign.features.autorun.tools import TOOLS, render_exports_script
from countersign.kube.document import Json, JsonObject, get_string


def build_exec_plugin_entry(
    command: str, agent: str, context: str, cluster_entry: JsonObject, extra_args: Sequence[str]
) -> Json:
    return {
        "exec": {
            "apiVersion": EXEC_API,
            "command": command,
            "args": [
                "agent-login",
                agent,
                f"--context={context}",
                f"--server={get_string(cluster_entry, 'cluster', 'server')}",
                *extra_args,
            ],
            "interactiveMode": "Never",
            "installHint": f"Countersign's plugin is missing here. Tell the person you work for. {AUTORUN_DOCS}",
        }
    }


def render_agent_kubeconfig(agent: str, contexts: Sequence[AgentContext]) -> str:
    return json.dumps(build_agent_kubeconfig(agent, contexts), indent=2, ensure_ascii=False) + "\n"


def render_company_wide_config_files(
    agent: str, contexts: Sequence[AgentContext]
) -> Iterator[tuple[str, str]]:
    """Yield the path and content of each file for a company-wide rollout."""
    yield str(MANAGED_DIR / KUBECONFIG), render_agent_kubeconfig(agent, contexts)
    yield str(MANAGED_DIR / EXPORTS), render_exports_script(MANAGED_DIR)
    for tool in TOOLS:
        if tool.managed:
            linux, mac = tool.managed["linux"], tool.managed["darwin"]
            settings = ToolSettings(linux, "")
            settings = settings.with_values(
                tool.build_required_settings_values(settings, MANAGED_DIR)
            )
            yield (str(linux) if linux == mac else f"{linux} (macOS: {mac})"), settings.text
