"""Configures coding tools to always authenticate as an agent (docs/agents/coding-tools.md).

The package runs on the user's machine, and has three jobs.

1. `autorun` (`command.py`) writes a kubeconfig for the agent (`kubeconfig.py`, `paths.py`), and
   points the coding tools to it. `tools.py` describes the tools, and `tool_config.py` edits their
   settings, through `settings.py` and `json_text.py`. For tools without such a setting,
   `login_wrapper.py` wraps the user's own exec plugin. All edits are collected in a plan
   (`plan.py`), which is shown, applied as a whole, and recorded so that `--off` can revert it.
   `dependencies.py` warns if the setup would depend on a temporary file.
2. `agent-login` (`login.py`) is the exec plugin in that kubeconfig, so kubectl runs it for the
   agent's commands. It answers from `token_cache.py`, or lets `credential.py` fetch the agent's
   credential with the user's own.
3. `tool_identities.py` checks which tools really use the agent's credentials, and `overrides.py`
   finds the settings that prevent it. The findings appear at the end of `autorun`, and in `doctor`
   (`doctor.py`). `startup_warning.py` warns of replaced credentials before other commands.

`tool_detection.py` says whether a coding tool has started the current command.

Start reading at `autorun_command` in `command.py`.
"""
