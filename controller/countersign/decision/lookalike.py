"""Detects usernames that people could confuse with each other.

The API server compares bytes, but people compare shapes (Unicode UTS 39, Security Mechanisms).

Countersign denies invisible characters, because the registered name would not be the name that
people read. Visible characters that look like others only cause a warning, because real names exist
in every script. Messages show such characters escaped.
"""

import unicodedata
from collections.abc import Iterable, Iterator
from functools import lru_cache
from typing import Final

# Unicode categories that are invisible: control, format (zero width, direction), surrogates,
# private use, unassigned, line ends.
_INVISIBLE_CATEGORIES: Final = frozenset({"Cc", "Cf", "Cs", "Co", "Cn", "Zl", "Zp"})
_CJK_SCRIPTS: Final = frozenset(
    {"CJK", "HIRAGANA", "KATAKANA", "KATAKANA-HIRAGANA", "HANGUL", "BOPOMOFO", "IDEOGRAPHIC"}
)


def describe_invisible_characters(name: str) -> str:
    """Describes invisible characters in a name, as the end of a sentence; "" if it has none."""
    for char in name:
        category = unicodedata.category(char)
        if category in _INVISIBLE_CATEGORIES or (category == "Zs" and char != " "):
            return f"contains the invisible character {char!a}"
    if name != name.strip():
        return "begins or ends with a space, which is an invisible character"
    return ""


def describe_confusable_name(name: str, other_names: Iterable[str]) -> str:
    """Says what a name may be mistaken for, as the end of a sentence, or returns "".

    `other_names` are other people's names.
    """
    if name.isascii():
        # Even an ASCII name can be confused with another person's name whose characters only look
        # like ASCII.
        return _describe_lookalike(name, (other for other in other_names if not other.isascii()))
    if twin := _describe_lookalike(name, other_names):
        return twin
    if unicodedata.normalize("NFC", name) != name:
        return "is not in Unicode's composed form (NFC), so the same name typed on a keyboard may be another username"
    scripts = sorted(set(_list_unicode_scripts(name)))
    return (
        f"mixes letters of {' and '.join(scripts)}, some of which look alike"
        if len(scripts) > 1
        else ""
    )


def _describe_lookalike(name: str, other_names: Iterable[str]) -> str:
    folded = _fold_confusables(name)
    twin = next(
        (other for other in other_names if other != name and _fold_confusables(other) == folded), ""
    )
    return f"differs from {twin!a} only by characters that look alike" if twin else ""


@lru_cache(maxsize=8192)
def _fold_confusables(name: str) -> str:
    """Replaces Cyrillic and Greek letters by the Latin letters that they look like.

    It first normalizes the name (NFKC), so that width and composition make no difference.
    """
    return unicodedata.normalize("NFKC", name).translate(_LATIN_LOOKALIKES)


def _list_unicode_scripts(name: str) -> Iterator[str]:
    for char in name:
        if unicodedata.category(char).startswith("L"):
            script = unicodedata.name(char, "UNKNOWN").partition(" ")[0]
            yield "CJK" if script in _CJK_SCRIPTS else script


# From Unicode's confusables.txt: the Cyrillic and Greek letters that fonts draw like Latin ones.
_LATIN_LOOKALIKES: Final = str.maketrans(
    # Cyrillic lowercase letters, and the Latin letter "script g".
    "\u0430\u0435\u043e\u0440\u0441\u0443\u0445\u0456\u0458\u0455\u04cf\u0501\u051b\u051d\u0261"
    # Cyrillic capitals.
    "\u0410\u0412\u0415\u041a\u041c\u041d\u041e\u0420\u0421\u0422\u0423\u0425\u0406\u0408\u0405"
    # Greek letters.
    "\u03bf\u03b1\u03bd\u03c1\u03b9\u03ba\u03c5\u0391\u0392\u0395\u0396\u0397\u0399\u039a\u039c\u039d\u039f\u03a1\u03a4\u03a5\u03a7",
    "aeopcyxijsldqwgABEKMHOPCTYXIJSoavpikuABEZHIKMNOPTYX",
)
