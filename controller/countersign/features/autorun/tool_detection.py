"""The environment variables that show that a coding tool has started a command.

The Python code and the generated shell script use the same table.
"""

from collections.abc import Iterator, Mapping
from fnmatch import fnmatchcase
from typing import Final

PERSON_VARIABLE: Final = "COUNTERSIGN_PERSON"
"""Setting this variable to 1 turns tool detection off.

The documentation names it, but no message may, since agents read those (invariant "no command that
an agent should not run").
"""
ANY_TOOL: Final = "an AI tool"

TOOL_VARIABLES: Final = {
    # CLAUDECODE is not listed, since Claude Code's extensions also set it in editor terminals that
    # people use.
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
"""The environment variables that indicate each tool, separated by spaces.

NAME matches if the variable is set and not empty, false or 0. NAME=PATTERN matches if its value
fits the glob.
"""
_FALSE_VALUES: Final = ("0", "false", "False", "FALSE")


def _iter_tool_variables() -> Iterator[tuple[str, str, str]]:
    for tool, signs in TOOL_VARIABLES.items():
        for sign in signs.split():
            name, _, pattern = sign.partition("=")
            yield tool, name, pattern


def detect_coding_tool(environment: Mapping[str, str]) -> str:
    """Return the name of the coding tool that these environment variables indicate, or ""."""
    if environment.get(PERSON_VARIABLE) != "1":
        for tool, name, pattern in _iter_tool_variables():
            value = environment.get(name) or "0"
            if fnmatchcase(value, pattern) if pattern else value not in _FALSE_VALUES:
                return tool
    return ""


def render_is_agent_shell_function() -> str:
    """Returns the shell function `is_agent`.

    It decides like `detect_coding_tool`, without starting any process.
    """
    lines = [f"case ${{{PERSON_VARIABLE}:-0}} in 1) return 1 ;; esac"]
    for _, name, pattern in _iter_tool_variables():
        # Without a pattern, the line is: case ${NAME:-0} in 0|false|...) ;; *) return 0 ;; esac
        fits = pattern or f"{'|'.join(_FALSE_VALUES)}) ;; *"
        lines.append(f"case ${{{name}:-0}} in {fits}) return 0 ;; esac")
    return "\n  ".join(["is_agent() {", *lines, "return 1"]) + "\n}"
