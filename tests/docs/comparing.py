"""Compares a command's output with the sample that a page shows. Pure."""

import re
from collections.abc import Sequence

_ANY = "..."
_MONTH = "(?:Jan|Feb|Mar|Apr|May|Jun|Jul|Aug|Sep|Oct|Nov|Dec)[a-z]*"
_WEEKDAY = "(?:Mon|Tue|Wed|Thu|Fri|Sat|Sun)[a-z]*"
# What differs between runs or releases. Lines are joined first, because a longer date or age moves
# the line breaks and the columns.
_VOLATILE = (
    (re.compile(r"\s+"), " "),
    (re.compile(r"[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}"), "UID"),
    # Several webhooks deny a write without access, and the API server names the quickest.
    (re.compile(r'webhook "\S+"(?= denied the request: [A-Z ]+: create-namespaces-write)'), "HOOK"),
    (re.compile(r"sha256:[0-9a-f]{64}"), "DIGEST"),
    (re.compile(r"SHA256:[\w+/]{43}"), "FINGERPRINT"),
    (re.compile(r"AAAA[\w+/]{40,}=*"), "KEY"),
    (re.compile(r"(?<=-)[0-9a-f]{8}(?:[0-9a-f]{4})?\b"), "ID"),
    (re.compile(r"https://github\.com/\S+/blob/HEAD/(?=docs/)"), ""),
    (re.compile(r"(?<=Countersign )\d+\.\d+\.\d+\S*"), "VERSION"),
    (re.compile(r"https://127\.0\.0\.1:\d+"), "SERVER"),
    (re.compile(rf"{_WEEKDAY} {_MONTH} \d+ \d\d:\d\d:\d\d \d{{4}}"), "TIME"),
    (re.compile(r"\d{4}-\d\d-\d\d(?:[T ]\d\d:\d\d(?::\d\d(?:\.\d+)?)?Z?)?"), "TIME"),
    (re.compile(rf"(?:{_WEEKDAY},? )?\d{{1,2}} {_MONTH}(?: \d{{4}})?"), "DATE"),
    (re.compile(r"\b\d\d:\d\d(?::\d\d)?\b"), "TIME"),
    (re.compile(r"\b(?:\d+[smhd]){1,2}\b"), "AGE"),
    (re.compile(r"just now|(?:AGE|\w+ (?:second|minute|hour)s?) ago"), "EARLIER"),
)


def mask_volatile(lines: Sequence[str]) -> str:
    """The lines as one, with placeholders for times, keys and generated names."""
    text = " ".join(lines)
    for pattern, placeholder in _VOLATILE:
        text = pattern.sub(placeholder, text)
    return text.strip()


def describe_difference(shown: Sequence[str], output: Sequence[str]) -> str:
    """Both texts if the output does not match the sample, and "" if it does.

    A line `...` in the sample stands for any text.
    """
    parts = re.split(rf"(?m)^{re.escape(_ANY)}$", "\n".join(shown))
    pattern = ".*".join(re.escape(mask_volatile([part])) for part in parts)
    if re.fullmatch(pattern, mask_volatile(output)):
        return ""
    return "\n".join(["the page shows:", *_indent(shown), "the command printed:", *_indent(output)])


def _indent(lines: Sequence[str]) -> list[str]:
    return [f"    {line}" for line in lines] or ["    (nothing)"]
