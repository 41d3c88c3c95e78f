"""The daily jobs that agents cannot do alone, as the table of docs/profiles.md: `python -m
tests.docs.jobs` writes it there.
"""

from __future__ import annotations

from tests.controlplane.paths import ROOT
from tests.docs.pages import rewritten
from tests.support.daily import JOBS
from tests.support.jobs import JOBS as DONE

PAGE = ROOT / "docs" / "profiles.md"
BEGIN, END = "<!-- jobs: make generate -->\n", "<!-- end of jobs -->\n"
SIGNED, SIGNED_END = "<!-- signatures: make generate -->\n", "<!-- end of signatures -->\n"


def table() -> str:
    rows = [f"| {job.title} | {job.person} |" for job in JOBS if job.person]
    return "\n".join(["| an agent cannot | a person |", "|---|---|", *rows]) + "\n"


def signed() -> str:
    """Of forty jobs, those that wait for a signature."""
    return "".join(f"- {job.title}\n" for job in DONE if job.signatures)


def written(page: str) -> str:
    """The page with the list and the table as they have to be."""
    for begin, made, end in ((SIGNED, signed(), SIGNED_END), (BEGIN, table(), END)):
        page = rewritten(page, begin, made, end)
    return page


if __name__ == "__main__":
    PAGE.write_text(written(PAGE.read_text()))
