"""`make bench` finds the place for its figures in docs/performance.md, and leaves the rest as it
is.
"""

from tests.bench.__main__ import PAGE, written


def test_figures_go_where_figures_were() -> None:
    page = PAGE.read_text()
    figures = page.partition("make bench -->\n```\n")[2].partition("```\n")[0]
    assert "refused to an agent" in figures
    assert written(page, figures) == page
    assert written(page, "none") == page.replace(figures, "none\n")
