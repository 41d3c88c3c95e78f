"""Reads the list of usernames for `add agent --each`.

People save that list from a spreadsheet, a user directory or a chat.

Each username becomes an agent with write access, so no other line may pass as one:

1. Formatting is dropped wherever it stands.
2. A column header is skipped, together with the title above it.
3. Among email addresses, a line that looks like prose is an error. In other lists it gets a
   warning, because the common name of a client certificate can be any text.
4. Among email addresses, a bare word gets a warning: `admin` is a username, and `platform` a team.
"""

import re
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from countersign.cli.console.program_name import get_program_name
from countersign.cli.console.terminal import Terminal
from countersign.cli.registering.saved_keys import extract_key_lines
from countersign.kube.errors import CountersignError
from countersign.kube.words import format_truncated_list
from countersign.presentation.text import Caution

_FORMAT_HINT: Final = "one username per line, as `kubectl auth whoami` shows it to that person"
_MAX_LINES_SHOWN: Final = 5
_MAX_CHARS_SHOWN: Final = 100
_FORMATTING: Final = re.compile(r"sep=.?|(```|~~~).*|[\W_]*", re.IGNORECASE)
"""Excel's choice of separator, a Markdown fence, a rule, or an empty row."""
_INVALID_CHARS: Final = re.compile('[,;<>"\\t\N{REPLACEMENT CHARACTER}]|@[^\\s@]+ ')
"""Finds a character that no username has, or a space after an address.

The file then has several columns (`bob,sre` or `bob@example.com Bob`), is an address book
(`Bob <bob@example.com>`), or is in another encoding, which gives the replacement character.
"""
_COLUMN_HEADER: Final = re.compile(
    r"((primary|work|user|profile)[-_. ]?)?(e-?mail|mail|user|(principal[-_ ]?)?name|login|upn|id|people|person|member|sponsor)"
    r"([-_ ]?address(es)?|s)?:?",
    re.IGNORECASE,
)
"""The headers that spreadsheets and user directories give to a column of usernames."""
_ADDRESS: Final = re.compile(r"[^\s@]+@\S+")
_PLACEHOLDER: Final = re.compile(r"null|none|undefined|unknown|n/a|tb[ad]|todo|total")
"""What tools and people write where they have no address."""
_DECORATED: Final = re.compile(
    r"^(mailto:|smtp:|[*\[({~@])|[*\])}~.:!?]$|@[^@|/]*[|/][^@]*$", re.IGNORECASE
)
"""Finds extra characters around a username.

Examples are a link (`mailto:bob@example.com`), Markdown (`**bob**`), a section's title (`[sre]`),
punctuation (`bob.`), and a column after an address (`bob@example.com|sre`).
"""
_REALM_PREFIX: Final = re.compile(r"[^\W\d][\w.-]*[:\\|#].")
"""The beginning of a username such as oidc:Frank, CORP\\Frank or auth0|5f7c."""


def read_usernames(file: str, terminal: Terminal) -> list[str]:
    """Returns the usernames in a file, in the four steps that this module's docstring lists.

    `terminal` gets the warnings. Raises CountersignError.
    """
    cells = [_extract_cell(line) for line in _read_lines(file)]
    lines = [cell for cell in cells if not _FORMATTING.fullmatch(cell)]  # step 1
    if heading := _find_heading(lines):  # step 2
        terminal.print_line(f"{file}: skipped as a header: {_quote(heading)}")
        column_header = heading[-1]  # It may be repeated further down.
        lines = [line for line in lines[len(heading) :] if line != column_header]
    if not lines:
        raise CountersignError(f"{file} contains no usernames. Write {_FORMAT_HINT}.")
    if invalid := [line for line in lines if _has_invalid_characters(line)]:
        raise CountersignError(
            f"{file}: {_quote(invalid[:1])} is not a username. Write {_FORMAT_HINT}, remove any other columns, and save the file as UTF-8."
        )
    prose = [line for line in lines if not _looks_like_username(line)]  # step 3
    has_addresses = any(map(_ADDRESS.fullmatch, lines))
    if prose and has_addresses:
        raise CountersignError(
            f"{file}: these lines look like a title, a header, a placeholder or an address with extra characters: {_quote(prose)}. Correct or remove them. "
            f"If one is a username, register its agent separately: {get_program_name()} add agent NAME --sponsor USERNAME -n NAMESPACE"
        )
    doubtful = prose
    if has_addresses:  # step 4
        doubtful = [line for line in lines if not _is_qualified(line)]
    if doubtful:
        terminal.print_line(
            Caution(f"{file}: check that these lines are usernames: {_quote(doubtful)}")
        )
    return lines


def _read_lines(file: str) -> list[str]:
    try:
        # Decode the file like a public key file, because users save both with the same editors.
        return extract_key_lines(Path(file).expanduser().read_bytes())
    except (OSError, RuntimeError) as error:
        raise CountersignError(
            f"{file} cannot be read: {getattr(error, 'strerror', None) or error}. Check the path and its permissions."
        ) from None


def _extract_cell(line: str) -> str:
    """Strips a list marker, a trailing comment, empty cells, table borders and quotes.

    Each of these gives `bob`: `- bob`, `1. bob`, `bob # on call`, `bob,,`, `| bob |` and `"bob"`.
    A `#` inside a word stays, as in the username https://issuer#frank.
    """
    cell = re.sub(r"^([-*•]|\d+[.)])\s|\s(#|//).*", "", line).strip(",;| \t")
    # The escapes are the typographic quotation marks of English and German.
    quoted = re.fullmatch("[\"'`\u2018\u201c\u201e](.*)[\"'`\u2019\u201c\u201d]", cell)
    if quoted:
        return quoted[1].strip()
    return cell


def _find_heading(lines: Sequence[str]) -> Sequence[str]:
    """The lines up to the column header. Empty if no header precedes the first username."""
    has_addresses = any(map(_ADDRESS.fullmatch, lines))
    end = 0
    for number, line in enumerate(lines, 1):
        if _COLUMN_HEADER.fullmatch(line):
            end = number
        elif _ADDRESS.fullmatch(line) or (not has_addresses and _looks_like_username(line)):
            break
    return lines[:end]


def _has_invalid_characters(line: str) -> bool:
    # The zero-width non-joiner and joiner are not printable, but Persian and Indic names need them.
    without_joiners = line.replace("\u200c", "").replace("\u200d", "")
    return bool(_INVALID_CHARS.search(line)) or not without_joiners.isprintable()


def _looks_like_username(line: str) -> bool:
    """Whether the line is one word: an address, a name with a realm, or a lowercase name."""
    if " " in line or _COLUMN_HEADER.fullmatch(line):
        return False
    if _PLACEHOLDER.fullmatch(line) or _DECORATED.search(line):
        return False
    return _is_qualified(line) or line.islower()


def _is_qualified(line: str) -> bool:
    return bool(_ADDRESS.fullmatch(line) or _REALM_PREFIX.match(line))


def _quote(lines: Sequence[str]) -> str:
    quoted = [ascii(line[:_MAX_CHARS_SHOWN]) for line in lines]
    return format_truncated_list(quoted, _MAX_LINES_SHOWN)
