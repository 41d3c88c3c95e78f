"""The templates' environment and the static files.

All text is escaped, and no text from a requester can reverse or hide other text.
"""

import hashlib
from functools import cache
from importlib.resources import files
from typing import Final

from jinja2 import Environment, PackageLoader, StrictUndefined
from markupsafe import Markup

from countersign.kube.times import format_stored_time, format_time, render_time
from countersign.kube.words import format_truncated_list
from countersign.presentation.comments import list_comments
from countersign.presentation.details import format_approval_progress
from countersign.presentation.diff import split_diff_line
from countersign.presentation.printable import sanitize_for_display
from countersign.presentation.production import looks_like_production
from countersign.presentation.severity import list_names_accepted_as_confirmation
from countersign.presentation.text import Alert, Code, Muted, Strong
from countersign.presentation.titles import split_title_around_target_name

_PACKAGE: Final = "countersign.features.web_ui"


def create_jinja_environment(host: str) -> Environment:
    environment = Environment(
        loader=PackageLoader(_PACKAGE),
        autoescape=True,
        undefined=StrictUndefined,
        finalize=lambda value: (
            value
            if isinstance(value, Markup) or value is None
            else sanitize_for_display(str(value))
        ),
        trim_blocks=True,
        lstrip_blocks=True,
    )
    environment.globals.update(
        static=_format_static_url,
        host=host,
        me="",
        section="",
        format_progress=format_approval_progress,
        list_accepted_names=list_names_accepted_as_confirmation,
        list_comments=list_comments,
        listed=format_truncated_list,
        split_title=split_title_around_target_name,
    )
    environment.filters.update(
        format_stored_time=format_stored_time,
        rfc3339=render_time,
        format_time=format_time,
        byte_length=lambda text: len(text.encode("utf-8", "replace")),
        split_change_line=split_diff_line,
    )
    environment.tests.update(
        alert=lambda part: isinstance(part, Alert),
        strong=lambda part: isinstance(part, Strong),
        code=lambda part: isinstance(part, Code),
        muted=lambda part: isinstance(part, Muted),
        production=looks_like_production,
    )
    return environment


@cache
def read_static_file(name: str) -> bytes:
    return files(_PACKAGE).joinpath("static", name).read_bytes()


@cache
def _format_static_url(name: str) -> str:
    """Returns a static file's URL with a digest, so that browsers cache it until it changes."""
    return f"/static/{name}?{hashlib.sha256(read_static_file(name)).hexdigest()[:12]}"
