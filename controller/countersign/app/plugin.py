"""The plugin's core commands that features extend, each wired with those extensions."""

from collections.abc import Callable, Mapping, Sequence

from countersign.app.features import list_completions, list_hooks


def doctor_command(arguments: Sequence[str]) -> int:
    from countersign.cli.commands import doctor  # noqa: PLC0415  # a command loads only its own code

    return doctor.doctor_command(
        arguments, list_hooks("cluster_check"), list_hooks("workstation_check")
    )


def run_command(arguments: Sequence[str]) -> int:
    from countersign.cli.commands import run  # noqa: PLC0415  # as above

    checks = list_hooks("overrides_kubeconfig")
    return run.run_command(arguments, lambda program: any(check(program) for check in checks))


def complete_words(
    words: Sequence[str],
    descriptions: Mapping[str, str],
    subcommands: Mapping[str, Sequence[str]],
    run: Callable[[Sequence[str]], int],
) -> int:
    from countersign.cli.commands import completion  # noqa: PLC0415  # as above

    commands = completion.CommandTable(descriptions, subcommands, run)
    return completion.complete_words(words, commands, list_completions())
