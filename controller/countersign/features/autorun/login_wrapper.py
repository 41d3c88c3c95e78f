"""`--wrap-login` wraps the user's exec plugin in a script.

The script checks whether a coding tool started the command.

Users must never be locked out. So their kubeconfig user entry stays, and the context gets a new
entry that also works without the script. A certificate or token is never wrapped: it would have to
be moved out of the kubeconfig, and every copy of that file would stop working.
"""

import json
import os
import shlex
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Final

from countersign.cli.cluster.kubectl import Kubectl, KubectlError
from countersign.cli.running.agent_kubeconfig import (
    AgentContext,
    build_agent_kubeconfig,
    create_private_temp_dir,
)
from countersign.cli.running.agent_token import write_private_json
from countersign.features.autorun.credential import uses_impersonation
from countersign.features.autorun.paths import (
    AUTORUN_DOCS,
    AUTORUN_HOME_DIR,
    SCRIPT,
    get_autorun_dir,
    get_plugin_path,
)
from countersign.features.autorun.plan import (
    AutorunRecord,
    FileChangePlan,
    RecordedEdit,
    hash_content,
    read_file_if_exists,
)
from countersign.features.autorun.tool_detection import (
    PERSON_VARIABLE,
    render_is_agent_shell_function,
)
from countersign.kube.document import Json, JsonObject, get_list, get_mapping, get_string
from countersign.kube.errors import CountersignError

_WRAPPER_USER_PREFIX: Final = "countersign:"
_WRAPPER_COMMAND: Final = f'for countersign_login in "$0" "$HOME/{AUTORUN_HOME_DIR}/{SCRIPT}"; do [ -r "$countersign_login" ] && . "$countersign_login"; done; shift 3; exec "$@"'
"""The shell command that runs the script, or the original plugin if the script is missing.

It is stored in users' kubeconfigs, so its arguments must never change: the script, the original
entry's name, the context, the server, and then the original command.
"""
# indexes of the original user name and command in the wrapper's `sh` arguments
_OLD_NAME, _OLD_COMMAND = 3, 6


def render_wrapper_script(agent: str, kubeconfigs: Sequence[str]) -> str:
    login = shlex.join(
        [get_plugin_path(), "agent-login", agent, *(f"--from={file}" for file in kubeconfigs)]
    )
    return f"""\
# Written by kubectl countersign autorun --wrap-login: {AUTORUN_DOCS}
{render_is_agent_shell_function()}
if is_agent; then
  [ -x {shlex.quote(get_plugin_path())} ] && exec {login} "--context=$2" "--server=$3"
  echo "No login for {agent}. Countersign's plugin is missing here. Tell the person you work for. {AUTORUN_DOCS}" >&2
  exit 1
fi
shift 3
"$@" && exit
status=$?
echo "This context starts a copy of your login: {AUTORUN_DOCS}#cover-other-tools" >&2
exit "$status"
"""


def build_wrapper_kubeconfig_user(
    name: str, user_entry: JsonObject, agent_context: AgentContext, file: Path
) -> Json:
    """Return the kubeconfig user entry that wraps the user's entry `name`.

    `agent_context` is the context from which the agent gets its credentials.
    """
    old = get_mapping(user_entry, "exec")
    own = [
        "-c",
        _WRAPPER_COMMAND,
        str(file),
        name,
        agent_context.name,
        get_string(agent_context.cluster_entry, "cluster", "server"),
    ]
    return {
        "exec": {**old, "command": "sh", "args": [*own, old["command"], *get_list(old, "args")]}
    }


def _extract_original_kubeconfig_user(wrapper_entry: JsonObject) -> tuple[str, Json] | None:
    """Returns the name and content of the original user entry inside a wrapper entry.

    Returns None if the entry is not a wrapper.
    """
    arguments = get_list(wrapper_entry, "exec", "args")
    if _WRAPPER_COMMAND not in arguments[:2]:
        return None
    command, *rest = arguments[_OLD_COMMAND:]
    return arguments[_OLD_NAME], {
        "exec": {**wrapper_entry["exec"], "command": command, "args": rest or None}
    }


def explain_why_user_cannot_be_wrapped(kubeconfig_user: JsonObject) -> str:
    """Return why this kubeconfig user entry cannot be wrapped safely, or ""."""
    command = get_string(kubeconfig_user, "exec", "command")
    if uses_impersonation(kubeconfig_user):
        return "it impersonates another user"
    if kubeconfig_user.keys() - {"extensions"} != {"exec"}:
        return "it uses a certificate or token, not a credential plugin"
    if os.sep in command and not Path(command).is_absolute():
        return "its credential plugin has a relative path"
    if get_string(kubeconfig_user, "exec", "interactiveMode") == "Always":
        return "its credential plugin always needs a terminal"
    return ""


class PlannedKubeconfigs:
    """The user's kubeconfig files, including the plan's pending changes.

    kubectl parses and writes the YAML. The constructor and `stage_file` raise CountersignError.
    """

    def __init__(self, plan: FileChangePlan, files: Sequence[str]) -> None:
        self._plan = plan
        paths = dict.fromkeys(Path(file).resolve() for file in files)
        self.files: dict[Path, Json] = {
            file: json.loads(_convert_kubeconfig(found, "json"))
            for file in paths
            if (found := plan.read_planned_content(file))
        }

    def index_entries_by_name(self, kind: str) -> dict[str, tuple[Path, Json]]:
        """Returns each cluster, context or user with its file.

        If several have the same name, the first one counts.
        """
        return {
            each["name"]: (file, each[kind])
            for file, config in reversed(self.files.items())
            for each in get_list(config, f"{kind}s")
        }

    def stage_file(self, file: Path, summary: Sequence[str]) -> None:
        # Remove the empty current-context that kubectl adds, since the Python client takes it from
        # the last of several files even if it is empty.
        written = _convert_kubeconfig(json.dumps(self.files[file]), "yaml").replace(
            '\ncurrent-context: ""\n', "\n"
        )
        self._plan.stage_write(
            file, written, [*summary, "kubectl rewrites this file, which removes its comments"]
        )


def _convert_kubeconfig(config: str, output_format: str) -> str:
    with create_private_temp_dir() as folder:
        file = Path(folder, "config")
        file.write_bytes(config.encode(errors="surrogateescape"))
        return Kubectl([f"--kubeconfig={file}"]).run_text(
            "config", "view", "--raw", "-o", output_format
        )


def wrap_exec_plugins(
    file_changes: FileChangePlan,
    autorun_state: AutorunRecord,
    agent_contexts: Mapping[str, AgentContext],
) -> None:
    """Plans the wrapping of the user's contexts.

    `agent_contexts` maps each one to the context that authenticates the agent, with the agent's
    user entry. Raises CountersignError.
    """
    _check_kuberc_allows_plugins()
    own = PlannedKubeconfigs(file_changes, autorun_state.kubeconfigs)
    users, contexts = own.index_entries_by_name("user"), own.index_entries_by_name("context")
    summaries: dict[Path, list[str]] = {}
    for name, source in agent_contexts.items():
        file, context = contexts[name]
        old = get_string(context, "user")
        home, user = users.get(old, (file, {}))
        if why := explain_why_user_cannot_be_wrapped(user):
            autorun_state.unwrapped.append(f"{name} ({why})")
            continue
        # Create one wrapped kubeconfig user per cluster, since a kubeconfig user may serve several
        # clusters but an agent's token is valid for only one.
        new = context["user"] = f"{_WRAPPER_USER_PREFIX}{old}@{context['cluster']}"
        summaries.setdefault(file, []).extend(
            [f"- context {name}: user {old}", f"+ context {name}: user {new}"]
        )
        if new not in own.index_entries_by_name("user"):
            _verify_wrapper_authenticates_correctly(autorun_state, old, user, source)
            # Put the wrapped kubeconfig user in the same file as the original user, since it may
            # contain a secret and the file that defines the context may be shared.
            own.files[home]["users"].append(
                {
                    "name": new,
                    "user": build_wrapper_kubeconfig_user(
                        old, user, source, get_autorun_dir() / SCRIPT
                    ),
                }
            )
            summaries.setdefault(home, []).append(
                f"+ user {new}: {SCRIPT}, then {get_string(user, 'exec', 'command')}"
            )
        autorun_state.wrapped.append(name)
    if not summaries:
        raise CountersignError(
            f"No context can be wrapped safely: {', '.join(autorun_state.unwrapped)}. Nothing was changed.\n"
            f"Remove --wrap-login, and start the other tools with `run`: {AUTORUN_DOCS}#cover-other-tools"
        )
    file_changes.stage_write(
        get_autorun_dir() / SCRIPT,
        render_wrapper_script(autorun_state.agent, autorun_state.kubeconfigs),
        ["+ detects whether a coding tool started the command"],
    )
    for file, lines in summaries.items():
        before = file_changes.read_planned_content(file)
        own.stage_file(file, lines)
        autorun_state.edits[str(file)] = RecordedEdit(
            before, hash_content(file_changes.read_planned_content(file))
        )


def _check_kuberc_allows_plugins() -> None:
    """Raises CountersignError if kuberc restricts exec plugins.

    A kubectl that does not know `credentialPluginPolicy` ignores it, so the wrapper would pass its
    test now and break after a kubectl upgrade.
    """
    kuberc = (
        read_file_if_exists(Path(os.environ.get("KUBERC") or Path.home() / ".kube/kuberc")) or ""
    )
    if any(
        "credentialPluginPolicy" in line and "AllowAll" not in line
        for line in (each.partition("#")[0] for each in kuberc.splitlines())
    ):
        raise CountersignError(
            "Your kuberc restricts credential plugins, and allowing sh would allow all of them. Nothing was changed. Run autorun without --wrap-login."
        )


def _verify_wrapper_authenticates_correctly(
    autorun_state: AutorunRecord, name: str, user_entry: JsonObject, agent_context: AgentContext
) -> None:
    """Checks which identities the API server sees with the wrapper.

    It must see the user as before, and a coding tool as the agent. Raises CountersignError
    otherwise.
    """
    with create_private_temp_dir() as folder:
        file, config = Path(folder, SCRIPT), Path(folder, "config")
        file.write_text(render_wrapper_script(autorun_state.agent, autorun_state.kubeconfigs))

        def fetch_user_info(kubeconfig_user: JsonObject) -> tuple[str, set[str]]:
            write_private_json(
                config,
                build_agent_kubeconfig(
                    autorun_state.agent,
                    [
                        AgentContext(
                            agent_context.name, agent_context.cluster_entry, "", kubeconfig_user
                        )
                    ],
                ),
            )
            try:
                who = get_mapping(
                    Kubectl([f"--kubeconfig={config}"]).run_json("auth", "whoami"),
                    "status",
                    "userInfo",
                )
            except KubectlError as error:
                raise CountersignError(
                    f"The wrapped credential plugin of user {name} failed when it was tested, so nothing was changed. Fix this error, or run autorun without --wrap-login: {error}"
                ) from None
            return get_string(who, "username"), set(get_list(who, "groups"))

        new = build_wrapper_kubeconfig_user(name, user_entry, agent_context, file)
        signs = [{"name": "AI_AGENT", "value": "trial"}, {"name": PERSON_VARIABLE, "value": "0"}]
        by_tool = {"exec": {**new["exec"], "env": [*get_list(new, "exec", "env"), *signs]}}
        if fetch_user_info(user_entry) != fetch_user_info(new) or fetch_user_info(
            agent_context.user
        ) != fetch_user_info(by_tool):
            raise CountersignError(
                f"After wrapping, user {name} would authenticate as somebody else. Nothing was changed. Run autorun without --wrap-login."
            )


def unwrap_exec_plugins(
    file_changes: FileChangePlan, autorun_state: AutorunRecord, files: Sequence[str]
) -> None:
    """Plans to restore each wrapped context's original user entry. Raises CountersignError.

    It searches `files` and the kubeconfigs of the last `autorun`. A file that nobody has changed
    since it was wrapped gets its saved text back, including comments. kubectl rewrites the others.
    """
    files = [*autorun_state.kubeconfigs, *files]
    edits: dict[Path, RecordedEdit] = {}
    for name, edit in list(autorun_state.edits.items()):
        if not edit.values:  # Only the edits of the tools' settings have values.
            edits[Path(name)] = autorun_state.edits.pop(name)
    texts = (file_changes.read_planned_content(Path(file).resolve()) or "" for file in files)
    if not any(_WRAPPER_USER_PREFIX in text for text in texts):
        return
    kubeconfigs = PlannedKubeconfigs(file_changes, files)
    for file, summary in _remove_wrapper_users(kubeconfigs).items():
        digest = hash_content(file_changes.read_planned_content(file))
        if file in edits and edits[file].digest == digest:
            file_changes.stage_write(file, edits[file].before, summary)
        elif summary:
            kubeconfigs.stage_file(file, summary)


def _remove_wrapper_users(kubeconfigs: PlannedKubeconfigs) -> dict[Path, list[str]]:
    """Points each wrapped context to its original user again, and removes the wrapper entries.

    It edits `kubeconfigs.files` in place, and returns a summary of the changes for every file.
    """
    originals: dict[str, tuple[str, Json]] = {}  # by the name of the wrapper entry
    for name, (_, user) in kubeconfigs.index_entries_by_name("user").items():
        if original := _extract_original_kubeconfig_user(user):
            originals[name] = original

    summaries: dict[Path, list[str]] = {file: [] for file in kubeconfigs.files}
    used_wrappers = set()
    for file, config in kubeconfigs.files.items():
        for context in get_list(config, "contexts"):
            name = get_string(context, "context", "user")
            if name not in originals:
                continue
            used_wrappers.add(name)
            original_name, _ = originals[name]
            context["context"]["user"] = original_name
            summaries[file].append(f"- context {context['name']}: user {name}")
            summaries[file].append(f"+ context {context['name']}: user {original_name}")

    for file, config in kubeconfigs.files.items():
        wrappers = [entry for entry in get_list(config, "users") if entry["name"] in originals]
        for wrapper in wrappers:
            config["users"].remove(wrapper)
            summaries[file].append(f"- user {wrapper['name']}")
            # Recreate the original kubeconfig user if somebody deleted it because it looked unused.
            original_name, original_user = originals[wrapper["name"]]
            is_deleted = original_name not in kubeconfigs.index_entries_by_name("user")
            if is_deleted and wrapper["name"] in used_wrappers:
                config["users"].append({"name": original_name, "user": original_user})
    return summaries


def find_exec_plugin_wrapper_problems(autorun_state: AutorunRecord) -> Iterator[str]:
    """Yields the problems that the wrapped contexts have developed since `autorun` ran.

    Raises CountersignError.
    """
    if not autorun_state.wrapped:
        return
    if render_is_agent_shell_function() not in (
        read_file_if_exists(get_autorun_dir() / SCRIPT) or ""
    ):
        yield f"The script {SCRIPT} is missing, or from another version of the plugin."
    if all(
        edit.digest == hash_content(read_file_if_exists(Path(name)))
        for name, edit in autorun_state.edits.items()
        if not edit.values
    ):
        return
    own = PlannedKubeconfigs(FileChangePlan(), autorun_state.kubeconfigs)
    users = {name: user for name, (_, user) in own.index_entries_by_name("user").items()}
    for name, (_, context) in own.index_entries_by_name("context").items():
        found = _extract_original_kubeconfig_user(users.get(get_string(context, "user"), {}))
        if not found and name in autorun_state.wrapped:
            yield f"Context {name} no longer uses the wrapped credential plugin, so coding tools act as you there."
        elif found and users.get(found[0], found[1]).get("exec") != found[1]["exec"]:
            yield f"Your kubeconfig user {found[0]} has changed, but context {name} still uses its previous credential plugin. Run autorun --off first."
