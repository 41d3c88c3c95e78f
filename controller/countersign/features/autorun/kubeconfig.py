"""The agent's kubeconfig, for one person or for a whole company.

It holds no credential: its login is the command `agent-login`.
"""

import json
from collections.abc import Iterator, Sequence

from countersign.cli.agent_kubeconfig import Context, kubeconfig
from countersign.cli.agent_token import EXEC_API
from countersign.features.autorun.paths import EXPORTS, KUBECONFIG, MANAGED, PAGE
from countersign.features.autorun.settings import Settings
from countersign.features.autorun.tools import TOOLS, exports
from countersign.kube.document import Json, JsonObject, text


def login_entry(
    command: str, agent: str, context: str, place: JsonObject, more: Sequence[str]
) -> Json:
    return {
        "exec": {
            "apiVersion": EXEC_API,
            "command": command,
            "args": [
                "agent-login",
                agent,
                f"--context={context}",
                f"--server={text(place, 'cluster', 'server')}",
                *more,
            ],
            "interactiveMode": "Never",
            "installHint": f"Countersign's plugin is missing here. Tell the person you work for. {PAGE}",
        }
    }


def kubeconfig_text(agent: str, contexts: Sequence[Context]) -> str:
    return json.dumps(kubeconfig(agent, contexts), indent=2, ensure_ascii=False) + "\n"


def managed_files(agent: str, contexts: Sequence[Context]) -> Iterator[tuple[str, str]]:
    """Where each file belongs, and its text."""
    yield str(MANAGED / KUBECONFIG), kubeconfig_text(agent, contexts)
    yield str(MANAGED / EXPORTS), exports(MANAGED)
    for tool in TOOLS:
        if tool.managed:
            linux, mac = tool.managed["linux"], tool.managed["darwin"]
            settings = Settings(linux, "")
            settings = settings.put(tool.wanted(settings, MANAGED))
            yield (str(linux) if linux == mac else f"{linux} (macOS: {mac})"), settings.text
