"""`make docs`: Sphinx makes a site of the Markdown that GitHub shows too.

Sphinx fails at a broken link, and its search needs no server.

Navigation is written once: the links of docs/README.md, below its headings.
"""

import posixpath
import re
from pathlib import Path
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:  # the unit tests read the navigation by this file, and have no Sphinx
    from sphinx.application import Sphinx

project = "Countersign"
copyright = "the authors of Countersign, Apache-2.0"  # noqa: A001  # Sphinx' name for it

# The repository is the source, so that relative links lead where they do on GitHub. A link to a
# file that is no page gets a copy of the file.
include_patterns = [
    "*.md",
    "docs/**.md",
    "deploy/skills/**.md",
    "tests/README.md",
]
exclude_patterns = [".*", "build", "charts", "controller"]
root_doc = "docs/README"

extensions = ["myst_parser", "sphinx_copybutton"]
smartquotes = False  # or a search for a denial's `--dry-run` or apostrophe would find nothing
myst_heading_anchors = 6  # as GitHub makes them
myst_enable_extensions = ["html_image"]  # GitHub sizes an image only by <img width>
suppress_warnings = ["toc.not_included"]  # `_unlisted` says the same, and what to do
# The copy button takes the commands, without prompts and what they print.
copybutton_prompt_text = r"[a-z]+\$ "
copybutton_prompt_is_regexp = True
copybutton_line_continuation_character = "\\"
copybutton_here_doc_delimiter = "EOF"

html_theme = "furo"
html_title = "Countersign"
html_static_path = ["site.css"]
html_css_files = ["site.css"]
html_copy_source = False
html_show_sphinx = False
_COLOURS = {
    "color-brand-primary": "#2451c6",
    "color-brand-content": "#2451c6",
    "color-brand-visited": "#2451c6",
}
_BRIGHT = dict.fromkeys(_COLOURS, "#8fb0ff")
html_theme_options = {
    "light_css_variables": {**_COLOURS, "sidebar-item-spacing-vertical": "0.3rem"},
    "dark_css_variables": _BRIGHT,
}

_LINK = re.compile(r"\[([^\]]+)\]\(([^)#:]+)\.md\)")


def navigation(page: str, text: str) -> dict[str, dict[str, str]]:
    """Returns the pages that the entry page links to, grouped by heading.

    Each group maps a page's path, from the repository's root and without `.md`, to the text of its
    link. For any other page, the result is empty.
    """
    if page != root_doc:
        return {}
    # The first lines are for people in a hurry, and link to what stands below once more.
    _, *parts = re.split(r"^## (.+)$", text, flags=re.MULTILINE)
    return {
        heading: {
            posixpath.normpath(posixpath.join("docs", link)): words
            for words, link in _LINK.findall(section)
        }
        for heading, section in zip(parts[::2], parts[1::2], strict=True)
    }


def _add_navigation(_: Sphinx, page: str, source: list[str]) -> None:
    """Sphinx wants it as a directive, which GitHub would show as text."""
    for heading, pages in navigation(page, source[0]).items():
        entries = [f"{words} </{target}>" for target, words in pages.items()]
        source[0] += "\n".join(
            ["", "```{toctree}", f":hidden:\n:caption: {heading}\n", *entries, "```", ""]
        )


def _unlisted(_: Sphinx, env: Any) -> None:
    from sphinx.util.logging import getLogger  # noqa: PLC0415  # as above

    listed = {root_doc}.union(*env.toctree_includes.values())
    for page in sorted(env.found_docs - listed):
        getLogger(__name__).warning(
            "%s.md is in no navigation: link to it from docs/README.md", page
        )


def _begin(app: Sphinx, _: Exception | None) -> None:
    """A site begins at index.html."""
    to = f"{root_doc}.html"
    Path(app.outdir, "index.html").write_text(
        f'<!doctype html><title>{project}</title><meta http-equiv="refresh" content="0; url={to}"><a href="{to}">{project}</a>\n'
    )


def _console() -> Any:
    """The console blocks' prompts, which name who types."""
    from pygments.lexers.shell import BashSessionLexer  # noqa: PLC0415  # as above

    return type("Console", (BashSessionLexer,), {"_ps1rgx": re.compile(r"^([a-z]+\$ )(.*\n?)")})


def setup(app: Sphinx) -> None:
    app.add_lexer("console", _console())
    app.connect("source-read", _add_navigation)
    app.connect("env-check-consistency", _unlisted)
    app.connect("build-finished", _begin)
