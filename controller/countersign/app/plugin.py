"""The plugin's core commands that features extend, each wired with those extensions."""

from collections.abc import Callable, Mapping, Sequence

from countersign.app.features import list_feature_hook_functions, list_feature_shell_completions


def doctor_command(arguments: Sequence[str]) -> int:
    from countersign.cli.commands.doctor import command as doctor  # noqa: PLC0415  # Imported lazily, so that each command loads only its own code

    return doctor.doctor_command(
        arguments,
        list_feature_hook_functions("cluster_check"),
        list_feature_hook_functions("workstation_check"),
    )


def run_command(arguments: Sequence[str]) -> int:
    from countersign.cli.commands import run  # noqa: PLC0415  # Imported lazily, so that each command loads only its own code

    checks = list_feature_hook_functions("overrides_kubeconfig")
    return run.run_command(arguments, lambda program: any(check(program) for check in checks))


def complete_command_line(
    typed_words: Sequence[str],
    command_descriptions: Mapping[str, str],
    subcommands: Mapping[str, Sequence[str]],
    run_subcommand: Callable[[Sequence[str]], int],
) -> int:
    from countersign.cli.commands import completion  # noqa: PLC0415  # Imported lazily, so that each command loads only its own code

    commands = completion.CommandTable(command_descriptions, subcommands, run_subcommand)
    return completion.print_command_line_completions(
        typed_words, commands, list_feature_shell_completions()
    )
