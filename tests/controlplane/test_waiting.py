"""A wait neither fails because one check was slow, nor goes on forever."""

import time

import pytest

from tests.controlplane import waiting
from tests.controlplane.errors import WaitFailed


def test_check_that_outlasts_the_timeout_is_followed_by_another():
    answers = [False, True]

    def check_slowly():
        time.sleep(0.3)
        return answers.pop(0)

    waiting.until(check_slowly, "it was to happen", timeout=0.2, pause=0)
    assert answers == []


def test_wait_fails_with_the_explanation_after_the_timeout():
    with pytest.raises(WaitFailed, match="it was to happen: not within 0 s\nthe reason"):
        waiting.until(lambda: False, "it was to happen", timeout=0, explain=lambda: "the reason")
