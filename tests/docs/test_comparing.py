"""A sample in the manual matches real output if only times, keys and generated names differ."""

import pytest

from tests.docs.comparing import describe_difference
from tests.docs.pages import DocsPage, load_page
from tests.docs.samples import Sample, SampleChecker, find_answers, replace_samples


@pytest.mark.parametrize(
    ("shown", "printed"),
    [
        ("delete-namespace-shop-3f9a1c2e   5s", "delete-namespace-shop-12345678  2m10s"),
        ("until 2 January, then\nlost", "until 26 December,\nthen lost"),
        ("LAST DEPLOYED: Sat Dec 26 03:10:28 2026", "LAST DEPLOYED: Mon Feb  1 23:00:00 2027"),
        ("Checked just now.", "Checked 2 minutes ago."),
        ("Countersign 0.1.0 is installed", "Countersign 1.2.0-rc1 is installed"),
        (
            "see (docs/installation/install.md)",
            "see (https://github.com/Acme/guards/blob/HEAD/docs/installation/install.md)",
        ),
        ("first\n...\nlast", "first\nsecond\nthird\nlast"),
    ],
)
def test_comparing_docs_with_real_output_ignores_values_that_change_between_runs(
    shown: str, printed: str
) -> None:
    assert describe_difference(shown.splitlines(), printed.splitlines()) == ""


@pytest.mark.parametrize(
    ("shown", "printed"),
    [("1 volume", "2 volume"), ("created", "created\nWarning: x"), ("", "x"), ("a\n...\nb", "a")],
)
def test_comparing_docs_with_real_output_reports_meaningful_differences(
    shown: str, printed: str
) -> None:
    assert "the command printed" in describe_difference(shown.splitlines(), printed.splitlines())


def test_helms_line_about_an_ended_watch_is_not_compared(monkeypatch) -> None:
    monkeypatch.delenv("REFRESH_SAMPLES", raising=False)
    noise = 'I0101 08:00:00.000000   77 reflector.go:664] "Warning: watch ended with error" err="x"'
    sample = Sample(1, ("NAME: countersign",))
    checker = SampleChecker(load_page("README.md"))
    checker.add(sample, f"{noise}\nNAME: countersign\n")
    checker.finish()

    checker.add(sample, "Warning: watch ended with error\nNAME: countersign\n")
    with pytest.raises(AssertionError, match="the command printed"):
        checker.finish()


def test_answers_to_prompts_are_read_from_the_console_example_in_the_docs() -> None:
    shown = ["Restore it? [y/N] y", "To approve, type the name of the target: shop", "Done: shop"]
    assert find_answers(shown) == [("[y/N] ", "y"), ("type the name of the target: ", "shop")]


def test_refreshing_a_docs_page_replaces_only_its_example_output() -> None:
    old = DocsPage(load_page("README.md").path, "a\nold\nb\nc\n")
    changes = [(Sample(2, ("old",)), ["new", "more"]), (Sample(4, ()), ["added"])]
    assert replace_samples(old, changes) == "a\nnew\nmore\nb\nadded\nc\n"
