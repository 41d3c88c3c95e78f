"""The entry point of `kubectl countersign`, and of the processes in the cluster.

The pods run `countersign webhook`, `operator`, `serve-page` and `selftest`.
"""

import errno
import io
import os
import sys
from collections.abc import Sequence
from contextlib import suppress
from typing import Final, TextIO, override

from countersign.app.features import (
    list_feature_commands,
    list_feature_hook_functions,
    load_function,
)
from countersign.kube.errors import CountersignError

_COMMANDS: Final = {
    "list": "countersign.cli.commands.list:list_command",
    "show": "countersign.cli.commands.show:show_command",
    "approve": "countersign.cli.commands.approve:approve_command",
    "reject": "countersign.cli.commands.approve:reject_command",
    "confirm": "countersign.cli.commands.confirm:confirm_command",
    "delete": "countersign.cli.commands.confirm:delete_command",
    "doctor": "countersign.app.plugin:doctor_command",
    "report": "countersign.cli.commands.report:report_command",
    "add reviewer": "countersign.cli.commands.add:reviewer_command",
    "add agent": "countersign.cli.commands.add_agent:agent_command",
    "remove reviewer": "countersign.cli.commands.remove:reviewer_command",
    "remove agent": "countersign.cli.commands.remove:agent_command",
    "sync": "countersign.cli.commands.sync:sync_command",
    "protect": "countersign.cli.commands.protect:protect_command",
    "run": "countersign.app.plugin:run_command",
    "kubeconfig": "countersign.cli.commands.run:kubeconfig_command",
    "wait": "countersign.cli.commands.wait:wait_command",
    "withdraw": "countersign.cli.commands.withdraw:withdraw_command",
    "suspend": "countersign.cli.commands.suspend:suspend_command",
    "resume": "countersign.cli.commands.resume:resume_command",
    "break-glass": "countersign.cli.commands.break_glass:break_glass_command",
    "log": "countersign.cli.commands.log:log_command",
    "version": "countersign.cli.commands.version:version_command",
    "completion": "countersign.cli.commands.completion_scripts:completion_command",
    "selftest": "countersign.app.selftest:selftest_command",
    "webhook": "countersign.app.commands:webhook_command",
    "operator": "countersign.app.commands:operator_command",
    "serve-page": "countersign.app.commands:page_command",
    **list_feature_commands(),
}
"""The module and function of each command.

Only the module of the given command is loaded, so that `kubectl countersign` starts quickly.
"""
_SUBCOMMANDS: Final = {
    "add": tuple(name.removeprefix("add ") for name in _COMMANDS if name.startswith("add ")),
    "remove": ("reviewer", "agent"),
    "log": ("show", "verify", "deletions"),
}
"""Commands that have subcommands."""
_NAMES: Final = tuple(dict.fromkeys(name.partition(" ")[0] for name in _COMMANDS))
"""The first word of each command."""

_USAGE: Final = """\
{program}: no AI agent deletes an environment until a second human has approved it.

Usage: {program} COMMAND [FLAGS]

Review change requests:
  list               list the change requests that wait for approval (the default command)
  show NAME          show what a change request would do
  approve NAME       review a change request, and approve it with your SSH key
  reject NAME        reject a change request

Confirm your own changes, in environments that ask for it:
  delete KIND NAME   run kubectl delete, and confirm it by touching your security key
  confirm NAME       confirm another change of yours by touching your security key

Run agents:
  autorun AGENT      make your coding tools always authenticate as an agent
  run AGENT -- CMD   start a program with an agent's identity instead of yours
  kubeconfig AGENT   print a kubeconfig with a short-lived token for an agent
  wait NAME -- CMD   wait for approval, then run the denied command once
  withdraw NAME      withdraw a change request that you or your agent no longer need
  cloud NAME -- CMD  request approval for cloud credentials, then run a command with them

Respond to an incident:
  suspend AGENT      deny all writes of an agent
  resume AGENT       allow a suspended agent to write again
  changes            list what agents created, changed and deleted
  undo NAME          revert an agent's changes, or restore what was deleted
  break-glass        announce an hour in which people need no approval

Administer Countersign:
  add                register a reviewer, an agent or a cloud account
  remove             remove a reviewer or an agent, with the permissions that add gave them
  sync FILE          make the agents and reviewers match a roster
  protect            set how many approvals a namespace requires, and from whom
  doctor             verify that protection is in force, and list open problems
  posture            show how agents could bypass Countersign with their permissions
  report             count denials and approvals, and show how long approval took
  log                read or verify a decision log, or list what agents deleted
  discard NAME       permanently delete the data that is retained for undo
  unretain           give bound volumes their own reclaim policy back, after uninstalling
  page               open the web UI read-only, through a port-forward to its pod

Other commands:
  version            print the versions of the plugin and of the cluster's installation
  completion SHELL   print the completion script for bash, zsh, fish or PowerShell

For a command's flags and examples, run: {program} COMMAND --help
The chart's pods run webhook, operator, serve-page and selftest. Kubeconfigs run agent-login.
"""
_EXIT_USAGE_ERROR: Final = 2
_EXIT_INTERRUPTED: Final = 130

_WRITE_ERRNOS: Final = (errno.ENOSPC, errno.EDQUOT, errno.EFBIG, errno.EIO, errno.EBADF)
"""The errno values for output that cannot be written.

They mean a full disk, an exceeded quota, a file that is too large, an I/O error, or a closed file.
"""


def main(arguments: Sequence[str] | None = None) -> int:
    """Runs the command that the arguments name, and returns its exit status.

    The status is 0 on success, 1 if the command failed, 2 for a usage error, and 130 if the command
    was interrupted.
    """
    _prepare_output_streams()
    try:
        try:
            return _dispatch_command(arguments)
        finally:
            if sys.stdout:
                # Flush stdout here, because if the flush at exit fails, Python prints its own error
                # message.
                sys.stdout.flush()
    except BrokenPipeError:  # The reader closed the pipe, as `head` does
        _detach_output_streams()
    except OSError as error:
        if error.filename or error.errno not in _WRITE_ERRNOS:
            raise
        with suppress(OSError):  # Writing the error to stderr may fail too, as on a full disk
            print(f"error: The output cannot be written: {error.strerror}", file=sys.stderr)
        _detach_output_streams()
    return 1


class _FlushingStream(io.TextIOWrapper):
    """Flushes after each write, so that no command has to.

    Python buffers a pipe's output, and a terminal's unfinished line. A question would stay
    invisible while we wait for its answer, and a child process's output would overtake ours.
    """

    @override
    def write(self, text: str) -> int:
        length = super().write(text)
        self.flush()
        return length


def _prepare_output_streams() -> None:
    """Makes all output appear at once, also if the locale lacks some of its characters.

    A stream that is closed, or that a caller has replaced, stays as it is.
    """
    if sys.stdout is sys.__stdout__ and sys.stdout:
        sys.stdout = _wrap_stream(sys.stdout, errors="replace")
    if sys.stderr is sys.__stderr__ and sys.stderr:
        sys.stderr = _wrap_stream(sys.stderr, errors="backslashreplace")


def _wrap_stream(stream: TextIO, errors: str) -> TextIO:
    stream.flush()
    return _FlushingStream(stream.buffer, stream.encoding, errors)


def _detach_output_streams() -> None:
    """Keeps Python from trying again, at exit, to flush the output that it could not write."""
    for stream in (sys.stdout, sys.stderr):
        if isinstance(stream, _FlushingStream):
            with suppress(OSError):
                stream.close()
    sys.stdout = sys.stderr = None


def _dispatch_command(arguments: Sequence[str] | None) -> int:
    if not sys.stdout:  # stdout was closed, as with `>&-` in a shell
        raise OSError(errno.EBADF, os.strerror(errno.EBADF))
    given = _put_command_first(sys.argv[1:] if arguments is None else arguments)
    if given and given[0] in ("--help", "-h", "help"):
        print(_format_usage(), end="")
        return 0
    if given == ["--version"]:
        from importlib.metadata import version  # noqa: PLC0415  # Imported lazily for a fast start

        print(version("kubectl-countersign"))
        return 0
    if given[:1] == ["__complete"]:
        return _print_shell_completions(given[1:])
    name = "list" if not given or given[0].startswith("-") else given.pop(0)
    if name not in _NAMES:
        from difflib import get_close_matches  # noqa: PLC0415  # Imported lazily for a fast start

        from countersign.cli.console.program_name import get_program_name  # noqa: PLC0415  # Imported lazily for a fast start

        meant = "".join(f" Did you mean {each}?" for each in get_close_matches(name, _NAMES, 1))
        print(
            f"There is no command {name!a}.{meant} See them all with: {get_program_name()} --help",
            file=sys.stderr,
        )
        return _EXIT_USAGE_ERROR
    if name in _SUBCOMMANDS and (not given or given[0] not in _SUBCOMMANDS[name]):
        from countersign.cli.arguments import build_subcommand_parser  # noqa: PLC0415  # Imported lazily for a fast start

        # Parsing prints the help or a usage error, and exits.
        build_subcommand_parser(
            name, _parse_command_descriptions()[name], _SUBCOMMANDS[name]
        ).parse_args(given[:1])
    if name not in _COMMANDS:
        name = f"{name} {given.pop(0)}"
    return _run_command(name, given)


def _put_command_first(words: Sequence[str]) -> list[str]:
    if not words or words[0] in ("--help", "-h", "--version"):
        return list(words)
    from countersign.cli.arguments import move_flags_behind_command  # noqa: PLC0415  # Imported lazily for a fast start

    return move_flags_behind_command(words, _SUBCOMMANDS)


def complete() -> int:
    """Prints shell completions when kubectl runs `kubectl_complete-countersign`."""
    _prepare_output_streams()
    return _print_shell_completions(sys.argv[1:])


def _print_shell_completions(typed_words: Sequence[str]) -> int:
    from countersign.app.plugin import complete_command_line  # noqa: PLC0415  # Imported lazily for a fast start

    words = [*_put_command_first(typed_words[:-1]), *typed_words[-1:]]
    return complete_command_line(
        words, _parse_command_descriptions(), _SUBCOMMANDS, _dispatch_command
    )


def _parse_command_descriptions() -> dict[str, str]:
    """The user-facing commands and their descriptions, parsed from the usage text."""
    import re  # noqa: PLC0415  # Imported lazily for a fast start

    return dict(re.findall(r"(?m)^  ([a-z-]+)\b.*?  +(.+)$", _USAGE))


def _run_command(name: str, arguments: Sequence[str]) -> int:
    try:
        if os.isatty(2) and name not in ("autorun", "agent-login", "doctor"):
            for warn in list_feature_hook_functions("before_command"):
                warn()
        status: int = load_function(_COMMANDS[name])(arguments)
    except CountersignError as error:
        from countersign.cli.console.terminal import print_error  # noqa: PLC0415  # Imported lazily for a fast start

        print_error(error)
        return 1
    except ModuleNotFoundError as error:
        if (error.name or "").startswith("countersign"):
            raise
        print(
            f'error: `{name}` needs packages that the plugin does not include, such as {error.name}. In the checkout, run: pipx install --force ".[cluster]"',
            file=sys.stderr,
        )
        return _EXIT_USAGE_ERROR
    except KeyboardInterrupt:
        print("\nInterrupted.", file=sys.stderr)
        return _EXIT_INTERRUPTED
    return status


def _format_usage() -> str:
    from countersign.cli.console.program_name import get_program_name  # noqa: PLC0415  # Imported lazily for a fast start

    return _USAGE.format(program=get_program_name())


if __name__ == "__main__":
    sys.exit(main())
