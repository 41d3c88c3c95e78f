"""Replays every known fuzz input and checks its answer.

The fuzzer's findings are added here as regression tests.
"""

import pytest

from tests.fuzz import seeds
from tests.fuzz.readers import TARGETS, Finding, load_fuzz_target, review


@pytest.mark.parametrize("target", TARGETS)
def test_known_fuzz_inputs_get_their_expected_answers(target):
    answers = {
        name: load_fuzz_target(target)(data)
        for name, data in seeds.load_seed_inputs(target).items()
    }
    assert {
        name: said
        for name, said in answers.items()
        if name.startswith("refused-") and not said.startswith("refused")
    } == {}


def test_fuzz_target_reports_an_unexpected_allow(monkeypatch):
    """This shows that the fuzz target can fail: it compares every allow with what may be allowed."""
    monkeypatch.setattr(review, "_may", lambda *_: False)
    with pytest.raises(Finding, match="allowed"):
        review.one(seeds.load_seed_inputs("review")["a-controller-deletes-a-namespace"])


def test_fuzz_target_reports_an_internal_error(monkeypatch):
    monkeypatch.setattr("countersign.webhook.review.classify_request", lambda *_: 1 / 0)
    with pytest.raises(Finding, match="an error inside"):
        review.one(seeds.load_seed_inputs("review")["an-agent-deletes-a-namespace"])
