"""`--wrap-login`: puts a script before the person's login program, which looks at who has started
the command.

Nobody may be locked out. So the person's entry stays, and the context gets a new one that also
works without the script. A certificate or token is never wrapped: it would have to leave the
kubeconfig, and every copy of that file would stop working.
"""

import json
import os
import shlex
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Final

from countersign.cli.agent_kubeconfig import Context, kubeconfig, private_folder
from countersign.cli.agent_token import write_private
from countersign.cli.kubectl import Kubectl, KubectlError
from countersign.features.autorun.credential import impersonates
from countersign.features.autorun.paths import IN_HOME, PAGE, SCRIPT, own_folder, plugin
from countersign.features.autorun.plan import Edit, Plan, Record, content, digest
from countersign.features.autorun.tool_detection import PERSON, shell_function
from countersign.kube.document import Json, JsonObject, items, mapping, text
from countersign.kube.errors import CountersignError

_PREFIX: Final = "countersign:"
_START: Final = f'for countersign_login in "$0" "$HOME/{IN_HOME}/{SCRIPT}"; do [ -r "$countersign_login" ] && . "$countersign_login"; done; shift 3; exec "$@"'
"""Kubeconfigs contain this, so its arguments never change: the script, the old entry's name,
context, server, then the old command.
"""
_OLD_NAME, _OLD_COMMAND = 3, 6  # places in the arguments of sh


def script(agent: str, kubeconfigs: Sequence[str]) -> str:
    login = shlex.join(
        [plugin(), "agent-login", agent, *(f"--from={file}" for file in kubeconfigs)]
    )
    return f"""\
# Written by kubectl countersign autorun --wrap-login: {PAGE}
{shell_function()}
if is_agent; then
  [ -x {shlex.quote(plugin())} ] && exec {login} "--context=$2" "--server=$3"
  echo "No login for {agent}. Countersign's plugin is missing here. Tell the person you work for. {PAGE}" >&2
  exit 1
fi
shift 3
"$@" && exit
status=$?
echo "This context starts a copy of your login: {PAGE}#other-tools" >&2
exit "$status"
"""


def wrapper(name: str, user: JsonObject, source: Context, file: Path) -> Json:
    """The entry that stands before the person's entry `name`.

    `source`: the context from which the agent gets its login.
    """
    old = mapping(user, "exec")
    own = ["-c", _START, str(file), name, source.name, text(source.place, "cluster", "server")]
    return {"exec": {**old, "command": "sh", "args": [*own, old["command"], *items(old, "args")]}}


def _inside(user: JsonObject) -> tuple[str, Json] | None:
    """The name and the entry from which this wrapper was made. None if it is no wrapper."""
    arguments = items(user, "exec", "args")
    if _START not in arguments[:2]:
        return None
    command, *rest = arguments[_OLD_COMMAND:]
    return arguments[_OLD_NAME], {
        "exec": {**user["exec"], "command": command, "args": rest or None}
    }


def obstacle(user: JsonObject) -> str:
    """Why this login cannot be wrapped safely, or ""."""
    command = text(user, "exec", "command")
    if impersonates(user):
        return "it impersonates another user"
    if user.keys() - {"extensions"} != {"exec"}:
        return "it uses a certificate or token, not a credential plugin"
    if os.sep in command and not Path(command).is_absolute():
        return "its credential plugin has a relative path"
    if text(user, "exec", "interactiveMode") == "Always":
        return "its credential plugin always needs a terminal"
    return ""


class Kubeconfigs:
    """The person's files as a plan has them. kubectl reads and writes the YAML. Each method raises
    CountersignError.
    """

    def __init__(self, plan: Plan, files: Sequence[str]) -> None:
        self._plan = plan
        paths = dict.fromkeys(Path(file).resolve() for file in files)
        self.files: dict[Path, Json] = {
            file: json.loads(_view(found, "json")) for file in paths if (found := plan.read(file))
        }

    def named(self, kind: str) -> dict[str, tuple[Path, Json]]:
        """Each cluster, context or user with its file. The first of a name counts."""
        return {
            each["name"]: (file, each[kind])
            for file, config in reversed(self.files.items())
            for each in items(config, f"{kind}s")
        }

    def save(self, file: Path, told: Sequence[str]) -> None:
        # Of several files, Python's client takes the last current-context, even the empty one that
        # kubectl adds.
        written = _view(json.dumps(self.files[file]), "yaml").replace(
            '\ncurrent-context: ""\n', "\n"
        )
        self._plan.write(
            file, written, [*told, "kubectl rewrites this file, which removes its comments"]
        )


def _view(config: str, form: str) -> str:
    with private_folder() as folder:
        file = Path(folder, "config")
        file.write_bytes(config.encode(errors="surrogateescape"))
        return Kubectl([f"--kubeconfig={file}"]).text("config", "view", "--raw", "-o", form)


def wrap(plan: Plan, record: Record, sources: Mapping[str, Context]) -> None:
    """`sources`: for each context to wrap, the one that logs the agent in, with the agent's entry.

    Raises CountersignError.
    """
    _check_kuberc()
    own = Kubeconfigs(plan, record.kubeconfigs)
    users, contexts = own.named("user"), own.named("context")
    told: dict[Path, list[str]] = {}
    for name, source in sources.items():
        file, context = contexts[name]
        old = text(context, "user")
        home, user = users.get(old, (file, {}))
        if why := obstacle(user):
            record.unwrapped.append(f"{name} ({why})")
            continue
        # One entry may serve several clusters, and a token only one.
        new = context["user"] = f"{_PREFIX}{old}@{context['cluster']}"
        told.setdefault(file, []).extend(
            [f"- context {name}: user {old}", f"+ context {name}: user {new}"]
        )
        if new not in own.named("user"):
            _try(record, old, user, source)
            # Beside the old entry: it may hold a secret, and the context's file may be shared.
            own.files[home]["users"].append(
                {"name": new, "user": wrapper(old, user, source, own_folder() / SCRIPT)}
            )
            told.setdefault(home, []).append(
                f"+ user {new}: {SCRIPT}, then {text(user, 'exec', 'command')}"
            )
        record.wrapped.append(name)
    if not told:
        raise CountersignError(
            f"No context can be wrapped safely: {', '.join(record.unwrapped)}. Nothing was changed.\n"
            f"Remove --wrap-login, and start the other tools with `run`: {PAGE}#other-tools"
        )
    plan.write(
        own_folder() / SCRIPT,
        script(record.agent, record.kubeconfigs),
        ["+ detects whether a coding tool started the command"],
    )
    for file, lines in told.items():
        before = plan.read(file)
        own.save(file, lines)
        record.edits[str(file)] = Edit(before, digest(plan.read(file)))


def _check_kuberc() -> None:
    """An older kubectl ignores the policy, so a trial would pass today and the next kubectl would
    refuse.
    """
    kuberc = content(Path(os.environ.get("KUBERC") or Path.home() / ".kube/kuberc")) or ""
    if any(
        "credentialPluginPolicy" in line and "AllowAll" not in line
        for line in (each.partition("#")[0] for each in kuberc.splitlines())
    ):
        raise CountersignError(
            "Your kuberc restricts credential plugins, and allowing sh would allow all of them. Nothing was changed. Run autorun without --wrap-login."
        )


def _try(record: Record, name: str, user: JsonObject, source: Context) -> None:
    """The API server must see the person as before, and a tool as the agent."""
    with private_folder() as folder:
        file, config = Path(folder, SCRIPT), Path(folder, "config")
        file.write_text(script(record.agent, record.kubeconfigs))

        def seen(entry: JsonObject) -> tuple[str, set[str]]:
            write_private(
                config, kubeconfig(record.agent, [Context(source.name, source.place, "", entry)])
            )
            try:
                who = mapping(
                    Kubectl([f"--kubeconfig={config}"]).read("auth", "whoami"), "status", "userInfo"
                )
            except KubectlError as error:
                raise CountersignError(
                    f"The wrapped credential plugin of user {name} failed when it was tested, so nothing was changed. Fix this error, or run autorun without --wrap-login: {error}"
                ) from None
            return text(who, "username"), set(items(who, "groups"))

        new = wrapper(name, user, source, file)
        signs = [{"name": "AI_AGENT", "value": "trial"}, {"name": PERSON, "value": "0"}]
        by_tool = {"exec": {**new["exec"], "env": [*items(new, "exec", "env"), *signs]}}
        if seen(user) != seen(new) or seen(source.user) != seen(by_tool):
            raise CountersignError(
                f"After wrapping, user {name} would authenticate as somebody else. Nothing was changed. Run autorun without --wrap-login."
            )


def unwrap(plan: Plan, record: Record, files: Sequence[str]) -> None:
    """Gives each context its old entry. Raises CountersignError."""
    files = [*record.kubeconfigs, *files]
    edits = {
        Path(name): record.edits.pop(name)
        for name, edit in list(record.edits.items())
        if not edit.values
    }
    if not any(_PREFIX in (plan.read(Path(file).resolve()) or "") for file in files):
        return
    own = Kubeconfigs(plan, files)
    wrappers = {
        name: found for name, (_, user) in own.named("user").items() if (found := _inside(user))
    }
    used = {
        text(each, "context", "user")
        for config in own.files.values()
        for each in items(config, "contexts")
    }
    for file, config in own.files.items():
        told = []
        for each in items(config, "contexts"):
            if (name := text(each, "context", "user")) in wrappers:
                each["context"]["user"] = wrappers[name][0]
                told += [
                    f"- context {each['name']}: user {name}",
                    f"+ context {each['name']}: user {wrappers[name][0]}",
                ]
        for each in [each for each in items(config, "users") if each["name"] in wrappers]:
            name, user = wrappers[each["name"]]
            config["users"].remove(each)
            told.append(f"- user {each['name']}")
            # It looked unused, so somebody has tidied it away.
            if each["name"] in used and name not in own.named("user"):
                config["users"].append({"name": name, "user": user})
        if file in edits and edits[file].digest == digest(plan.read(file)):
            plan.write(file, edits[file].before, told)
        elif told:
            own.save(file, told)


def faults(record: Record) -> Iterator[str]:
    """What has happened to the wrapped contexts since. Raises CountersignError."""
    if not record.wrapped:
        return
    if shell_function() not in (content(own_folder() / SCRIPT) or ""):
        yield f"The script {SCRIPT} is missing, or from another version of the plugin."
    if all(
        edit.digest == digest(content(Path(name)))
        for name, edit in record.edits.items()
        if not edit.values
    ):
        return
    own = Kubeconfigs(Plan(), record.kubeconfigs)
    users = {name: user for name, (_, user) in own.named("user").items()}
    for name, (_, context) in own.named("context").items():
        found = _inside(users.get(text(context, "user"), {}))
        if not found and name in record.wrapped:
            yield f"Context {name} no longer uses the wrapped credential plugin, so coding tools act as you there."
        elif found and users.get(found[0], found[1]).get("exec") != found[1]["exec"]:
            yield f"Your kubeconfig user {found[0]} has changed, but context {name} still uses its previous credential plugin. Run autorun --off first."
