"""Every input that is known: read once more, with the answer that it had.

What the fuzzer finds comes here, so that it stays mended.
"""

import pytest

from tests.fuzz import seeds
from tests.fuzz.readers import TARGETS, Finding, entry, review


@pytest.mark.parametrize("target", TARGETS)
def test_known_inputs_are_read_without_harm(target):
    answers = {name: entry(target)(data) for name, data in seeds.inputs(target).items()}
    assert {
        name: said
        for name, said in answers.items()
        if name.startswith("refused-") and not said.startswith("refused")
    } == {}


def test_an_allow_is_a_finding(monkeypatch):
    """The reader can fail: what it lets through is held against what may be."""
    monkeypatch.setattr(review, "_may", lambda *_: False)
    with pytest.raises(Finding, match="allowed"):
        review.one(seeds.inputs("review")["a-controller-deletes-a-namespace"])


def test_an_error_inside_is_a_finding(monkeypatch):
    monkeypatch.setattr("countersign.webhook.review.classify", lambda *_: 1 / 0)
    with pytest.raises(Finding, match="an error inside"):
        review.one(seeds.inputs("review")["an-agent-deletes-a-namespace"])
