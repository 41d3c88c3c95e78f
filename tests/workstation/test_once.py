"""The same line, started twice, does its work once."""

from concurrent.futures import ThreadPoolExecutor
from threading import Event

import pytest

from countersign.workstation.once import once


@pytest.fixture(autouse=True)
def _home(tmp_path, monkeypatch):
    monkeypatch.setenv("HOME", str(tmp_path))


@pytest.mark.parametrize("first_dies", [False, True])
def test_the_second_gets_the_result_of_the_first_or_takes_over(first_dies):
    began, second_waits = Event(), Event()

    def first():
        began.set()
        assert second_waits.wait(30)
        if first_dies:
            raise BrokenPipeError
        return 7

    with ThreadPoolExecutor(1) as pool:
        pool.submit(once, ["job"], first, print)
        assert began.wait(30)
        assert once(["another job"], lambda: 3, print) == 3
        assert once(["job"], lambda: 9, lambda _: second_waits.set()) == (9 if first_dies else 7)


def test_later_only_what_failed_runs_again():
    statuses = [1, 0, 5]
    assert [once(["job"], lambda: statuses.pop(0), print) for _ in range(3)] == [1, 0, 0]


def test_it_works_without_a_place_to_write(tmp_path):
    (tmp_path / ".kube").touch()
    assert once(["job"], lambda: 7, print) == 7
