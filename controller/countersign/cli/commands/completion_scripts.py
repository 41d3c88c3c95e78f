"""`kubectl countersign completion`: prints the script that enables completion in a shell.

Each script only asks the hidden command `__complete` (completion.py), so it never gets outdated.
Suggestions contain names from the cluster, so no script evaluates them.
"""

from collections.abc import Sequence
from typing import Final

from countersign.cli.arguments import build_parser_without_kubectl_flags
from countersign.cli.console.terminal import write_utf8_output

_BASH: Final = r"""# bash completion for countersign and kubectl-countersign
_countersign_complete() {
    local line=${COMP_LINE:0:COMP_POINT} words suggestion quoted
    # COMP_WORDS is also split at = and :, which occur in flags and in names of contexts.
    read -ra words <<<"$line"
    [[ $line == *[[:space:]] ]] && words+=("")
    local begun=${words[${#words[@]}-1]}
    [[ $begun == -*=* ]] && begun=${begun#*=}
    local typed=${begun%"$2"}
    COMPREPLY=()
    while IFS= read -r suggestion; do
        case $suggestion in
        :0) compopt -o default 2>/dev/null ;;
        :[0-9]*) ;;
        *)
            suggestion=${suggestion%%$'\t'*}
            printf -v quoted %q "${suggestion#"$typed"}"
            COMPREPLY+=("$quoted")
            ;;
        esac
    done < <("${1/#\~/$HOME}" __complete "${words[@]:1}" 2>/dev/null)
}
complete -F _countersign_complete countersign kubectl-countersign
"""

_ZSH: Final = r"""#compdef countersign kubectl-countersign
_countersign() {
    local line word
    local -a lines suggestions
    lines=("${(@f)$(${~words[1]} __complete "${(@Q)words[2,CURRENT]}" 2>/dev/null)}")
    [[ $PREFIX == -*=* ]] && compset -P 1 '*='
    if [[ ${lines[-1]} == :0 ]]; then
        _files
        return
    fi
    for line in "${(@)lines[1,-2]}"; do
        word=${line%%$'\t'*}
        suggestions+=("${word//:/\\:}${${line#"$word"}/$'\t'/:}")
    done
    _describe countersign suggestions
}
if [[ ${funcstack[1]} == _countersign ]]; then
    _countersign "$@"
else
    compdef _countersign countersign kubectl-countersign
fi
"""

_FISH: Final = r"""# fish completion for countersign and kubectl-countersign
function __countersign_complete
    set -l words (commandline --current-process --tokenize --cut-at-cursor)
    set -l begun (commandline --current-token --cut-at-cursor)
    set -l flag (string match --regex -- '^-[^=]*=' "$begun")
    set -l lines ($words[1] __complete $words[2..] "$begun" 2>/dev/null)
    if test "$lines[-1]" = :0
        set lines (__fish_complete_path (string replace --regex -- '^-[^=]*=' '' "$begun")) :0
    end
    set --erase lines[-1]
    for line in $lines
        printf '%s%s\n' "$flag" $line
    end
end
for program in countersign kubectl-countersign
    complete --command $program --erase
    complete --command $program --no-files --arguments '(__countersign_complete)'
end
"""

_POWERSHELL: Final = r"""# PowerShell completion for countersign and kubectl-countersign
Register-ArgumentCompleter -Native -CommandName countersign, kubectl-countersign -ScriptBlock {
    param($begun, $ast, $cursor)
    $program, $words = @($ast.CommandElements |
        Where-Object { $_.Extent.EndOffset -lt $cursor } | ForEach-Object { $_.Extent.Text })
    # Before 7.3, and in its legacy mode, PowerShell drops empty arguments.
    $dropsEmpty = $PSVersionTable.PSVersion -lt [version]'7.3' -or $PSNativeCommandArgumentPassing -eq 'Legacy'
    $last = if ($begun -eq '' -and $dropsEmpty) { '""' } else { $begun }
    $arguments = @($words | Where-Object { $null -ne $_ }) + $last
    $lines = @(& $program __complete @arguments 2>$null)
    # Without any result, PowerShell suggests files.
    if ($lines.Count -lt 2) { if ($lines[-1] -ne ':0') { '' }; return }
    $flag = if ($begun -match '^-[^=]*=') { $Matches[0] } else { '' }
    foreach ($line in $lines[0..($lines.Count - 2)]) {
        $word, $description = $line -split "`t", 2
        $text = $flag + $word
        if ($text -notmatch '^[-\w./:=]+$') {
            $text = "'" + [System.Management.Automation.Language.CodeGeneration]::EscapeSingleQuotedStringContent($text) + "'"
        }
        $tip = if ($description) { $description } else { $word }
        [System.Management.Automation.CompletionResult]::new($text, $word, 'ParameterValue', $tip)
    }
}
"""

_KUBECTL: Final = """\
#!/bin/sh
# Save this as an executable file named kubectl_complete-countersign in your PATH.
exec kubectl-countersign __complete "$@"
"""

_SCRIPTS: Final = {
    "bash": _BASH,
    "zsh": _ZSH,
    "fish": _FISH,
    "powershell": _POWERSHELL,
    "kubectl": _KUBECTL,
}
_DESCRIPTION: Final = """\
Print the script that completes the commands, flags and names of `countersign` in a shell.

`kubectl countersign` is completed by kubectl's own completion (see `kubectl completion --help`), \
which needs the program kubectl_complete-countersign in your PATH. pipx installs that program. \
After installing with krew, create it with `completion kubectl`."""
_EXAMPLES: Final = """\
  source <({program} completion bash)     add this line to ~/.bashrc
  source <({program} completion zsh)      add this line to ~/.zshrc, after compinit
  {program} completion fish > ~/.config/fish/completions/countersign.fish
  {program} completion powershell | Out-String | Invoke-Expression

  {program} completion kubectl > ~/.krew/bin/kubectl_complete-countersign
  chmod +x ~/.krew/bin/kubectl_complete-countersign"""


def completion_command(arguments: Sequence[str]) -> int:
    parser = build_parser_without_kubectl_flags("completion", _DESCRIPTION, _EXAMPLES)
    parser.add_argument(
        "shell",
        choices=tuple(_SCRIPTS),
        type=str.lower,
        help="your shell; or kubectl, for the program that kubectl's completion calls",
    )
    write_utf8_output(_SCRIPTS[parser.parse_args(arguments).shell])
    return 0
