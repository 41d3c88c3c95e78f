"""The variables by which a command can tell that a coding tool has started it.

One table serves Python and the shell.
"""

from collections.abc import Iterator, Mapping
from fnmatch import fnmatchcase
from typing import Final

PERSON: Final = "COUNTERSIGN_PERSON"
"""With the value 1, no sign counts. The manual names it; no message may (invariant 12)."""
ANY_TOOL: Final = "an AI tool"

SIGNS: Final = {
    # Not CLAUDECODE: Claude Code's extensions also set it in the terminals of people's editors.
    "Claude Code": "CLAUDE_CODE_CHILD_SESSION CLAUDE_CODE_SESSION_ID CLAUDE_CODE_ENTRYPOINT CLAUDE_CODE_IS_COWORK CLAUDE_CODE",
    "Codex": "CODEX_THREAD_ID CODEX_SANDBOX CODEX_CI",
    "Cursor": "CURSOR_AGENT CURSOR_SANDBOX CURSOR_EXTENSION_HOST_ROLE=agent-exec",
    "Kiro": "KIRO_AGENT_PATH",
    "Qwen Code": "QWEN_CODE",
    "iFlow": "IFLOW_CLI",
    "Gemini CLI": "GEMINI_CLI",
    "GitHub Copilot": "COPILOT_AGENT_SESSION_ID COPILOT_AGENT COPILOT_CLI COPILOT_AGENT_JOB_ID",
    "OpenCode": "OPENCODE OPENCODE_PID",
    "Amp": "AMP_CURRENT_THREAD_ID AGENT=amp",
    "Goose": "GOOSE_TERMINAL AGENT=goose",
    "Crush": "CRUSH",
    "Pi": "PI_CODING_AGENT",
    "Cline": "CLINE_ACTIVE CLINE_TASK_ID",
    "Roo Code": "ROO_CODE_TASK_ID",
    "Augment": "AUGMENT_AGENT",
    "Antigravity": "ANTIGRAVITY_AGENT",
    "Trae": "TRAE_AI_SHELL_ID",
    "Grok": "GROK_AGENT",
    "Warp": "OZ_RUN_ID",
    "Amazon Q": "AWS_EXECUTION_ENV=*AmazonQ-For-CLI*",
    ANY_TOOL: "AI_AGENT",
}
"""NAME counts unless its value says no. NAME=PATTERN counts if its value fits."""
_NO: Final = ("0", "false", "False", "FALSE")


def _signs() -> Iterator[tuple[str, str, str]]:
    for tool, signs in SIGNS.items():
        for sign in signs.split():
            name, _, pattern = sign.partition("=")
            yield tool, name, pattern


def tool_in(environment: Mapping[str, str]) -> str:
    """The tool to which this environment belongs, or ""."""
    if environment.get(PERSON) != "1":
        for tool, name, pattern in _signs():
            value = environment.get(name) or "0"
            if fnmatchcase(value, pattern) if pattern else value not in _NO:
                return tool
    return ""


def shell_function() -> str:
    """`is_agent`, which answers like `tool_in` and starts no program."""
    lines = [f"case ${{{PERSON}:-0}} in 1) return 1 ;; esac"]
    for _, name, pattern in _signs():
        fits = pattern or f"{'|'.join(_NO)}) ;; *"
        lines.append(f"case ${{{name}:-0}} in {fits}) return 0 ;; esac")
    return "\n  ".join(["is_agent() {", *lines, "return 1"]) + "\n}"
