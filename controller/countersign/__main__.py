"""`kubectl countersign` for people, and `countersign webhook|operator` for the pods of a
cluster.
"""

import errno
import os
import sys
from collections.abc import Sequence
from contextlib import suppress
from typing import Final

from countersign.app.features import list_commands, list_hooks, load_function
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
    "protect": "countersign.cli.commands.protect:protect_command",
    "run": "countersign.app.plugin:run_command",
    "kubeconfig": "countersign.cli.commands.run:kubeconfig_command",
    "wait": "countersign.cli.commands.wait:wait_command",
    "withdraw": "countersign.cli.commands.withdraw:withdraw_command",
    "suspend": "countersign.cli.commands.suspend:suspend_command",
    "resume": "countersign.cli.commands.resume:resume_command",
    "log": "countersign.cli.commands.log:log_command",
    "selftest": "countersign.app.selftest:selftest_command",
    "webhook": "countersign.app.commands:webhook_command",
    "operator": "countersign.app.commands:operator_command",
    "serve-page": "countersign.app.commands:page_command",
    **list_commands(),
}
"""The module and function of each command.

Only the module of the given command is loaded, so that `kubectl countersign` starts quickly.
"""
_PARTS: Final = {
    "add": tuple(name.removeprefix("add ") for name in _COMMANDS if name.startswith("add ")),
    "log": ("show", "verify"),
}
"""Commands that have subcommands."""
_NAMES: Final = tuple(dict.fromkeys(name.partition(" ")[0] for name in _COMMANDS))
"""The first word of each command."""

_USAGE: Final = """\
{program}: no AI agent deletes an environment until a second human has signed for it.

Reviewers:
  {program}                    list the change requests that wait for signatures
  {program} show NAME          show what a change request is about
  {program} approve NAME       read a change request, and sign that it may happen
  {program} reject NAME        sign that it must not
  {program} page               look at all of it in your browser

Everybody, where people confirm their own changes:
  {program} delete KIND NAME   delete as kubectl does, and touch your key
  {program} confirm NAME       touch your key for another change of yours

People who run agents:
  {program} autorun AGENT      make your coding tools log in as an agent, from now on
  {program} run AGENT -- CMD   start a coding agent under its own identity, not under yours
  {program} kubeconfig AGENT   print a kubeconfig for an agent
  {program} wait NAME -- CMD   wait until people have signed, then send the refused command once
  {program} withdraw NAME      end a change request that you or your agent no longer want
  {program} cloud NAME -- CMD  run Terraform or another command with a signed login to a cloud

Platform teams:
  {program} add                register a reviewer with their keys, an agent, or an account that a cloud trusts
  {program} protect            say how many people must sign for a namespace
  {program} doctor             check whether protection is in force, and which problems are open
  {program} suspend AGENT      stop an agent: the API server denies all its writes
  {program} resume AGENT       let a suspended agent write again
  {program} changes            list what agents deleted, changed and made
  {program} undo NAME          take an agent's changes back, or bring back what people signed away
  {program} discard NAME       delete the data that is kept for an undo
  {program} report             count what was held, and how long people took to sign
  {program} log                read a decision log, or check its hash chain
  {program} posture            tell which bypasses the agents' roles and bindings leave open
  {program} selftest           test whether an agent's deletion is refused (helm test runs it)

  {program} COMMAND --help     explain a command, with examples
  {program} --version          print the version

In the cluster's pods: countersign webhook, countersign operator, countersign serve-page. In agents' kubeconfigs: countersign agent-login.
"""
_UNUSABLE: Final = 2
_INTERRUPTED: Final = 130

_UNWRITABLE: Final = (errno.ENOSPC, errno.EDQUOT, errno.EFBIG, errno.EIO, errno.EBADF)
"""What the system answers where an output cannot be written: a full disk, a quota, a disk with a
fault, a closed file.
"""


def main(arguments: Sequence[str] | None = None) -> int:
    """Exit status: 0 fine, 1 the command failed, 2 it was not usable, 130 it was interrupted."""
    try:
        try:
            return _main(arguments)
        finally:
            if sys.stdout:
                # Otherwise Python does it at the end, and prints an error of its own.
                sys.stdout.flush()
    except BrokenPipeError:  # the reader has enough, as `head` does
        _print_no_more()
    except OSError as error:
        if error.filename or error.errno not in _UNWRITABLE:
            raise
        with suppress(OSError):  # stderr may be full, too
            print(f"error: The output cannot be written: {error.strerror}", file=sys.stderr)
        _print_no_more()
    return 1


def _print_no_more() -> None:
    """Python still has what it could not write, and would try again when it ends."""
    sys.stdout = sys.stderr = None


def _main(arguments: Sequence[str] | None) -> int:
    if not sys.stdout:  # a shell's `>&-`
        raise OSError(errno.EBADF, os.strerror(errno.EBADF))
    given = list(sys.argv[1:] if arguments is None else arguments)
    if given and given[0] in ("--help", "-h", "help"):
        print(_usage(), end="")
        return 0
    if given == ["--version"]:
        from importlib.metadata import version  # noqa: PLC0415  # nothing else needs it

        print(version("kubectl-countersign"))
        return 0
    name = "list" if not given or given[0].startswith("-") else given.pop(0)
    if name not in _NAMES:
        from difflib import get_close_matches  # noqa: PLC0415  # nothing else needs it

        from countersign.cli.program_name import program  # noqa: PLC0415  # as above

        meant = "".join(f" Did you mean {each}?" for each in get_close_matches(name, _NAMES, 1))
        print(
            f"There is no command {name!a}.{meant} See them all with: {program()} --help",
            file=sys.stderr,
        )
        return _UNUSABLE
    if name in _PARTS and (not given or given[0] not in _PARTS[name]):
        from countersign.cli.arguments import parts_parser  # noqa: PLC0415  # as above

        # This prints the help or an error, and exits.
        parts_parser(name, _described()[name], _PARTS[name]).parse_args(given[:1])
    if name not in _COMMANDS:
        name = f"{name} {given.pop(0)}"
    return _run(name, given)


def complete() -> int:
    """`kubectl_complete-countersign`, which kubectl runs for its completion."""
    from countersign.app.plugin import complete_words  # noqa: PLC0415  # only this command needs it

    return complete_words(sys.argv[1:], _described())


def _described() -> dict[str, str]:
    """The commands for people with their descriptions, taken from the usage text."""
    import re  # noqa: PLC0415  # as above

    return dict(re.findall(r"(?m)^  \{program\} ([a-z]+) .*?  +(.+)$", _USAGE))


def _run(name: str, arguments: Sequence[str]) -> int:
    try:
        if os.isatty(2) and name not in ("autorun", "agent-login", "doctor"):
            for warn in list_hooks("before_command"):
                warn()
        status: int = load_function(_COMMANDS[name])(arguments)
    except CountersignError as error:
        from countersign.cli.terminal import complain  # noqa: PLC0415  # as above

        complain(error)
        return 1
    except ModuleNotFoundError as error:
        if (error.name or "").startswith("countersign"):
            raise
        print(
            f'error: `{name}` needs more packages, such as {error.name}. In the checkout, run: pipx install --force ".[cluster]"',
            file=sys.stderr,
        )
        return _UNUSABLE
    except KeyboardInterrupt:
        print("\nInterrupted.", file=sys.stderr)
        return _INTERRUPTED
    return status


def _usage() -> str:
    from countersign.cli.program_name import program  # noqa: PLC0415  # as above

    return _USAGE.format(program=program())


if __name__ == "__main__":
    sys.exit(main())
