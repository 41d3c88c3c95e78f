"""The same line, started twice, does its work once."""

from concurrent.futures import ThreadPoolExecutor
from threading import Event
from time import time

import pytest

from countersign.cli.process_lock import once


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
        pool.submit(once, ["job"], first, print, time())
        assert began.wait(30)
        assert once(["another job"], lambda: 3, print, time()) == 3
        assert once(["job"], lambda: 9, lambda _: second_waits.set(), time()) == (
            9 if first_dies else 7
        )


def test_later_only_what_failed_runs_again():
    statuses = [1, 0, 5]
    assert [once(["job"], lambda: statuses.pop(0), print, time()) for _ in range(3)] == [1, 0, 1]
    assert statuses == [5]


def test_a_slow_duplicate_shares_the_result_only_in_the_same_folder(tmp_path, monkeypatch):
    started = time()
    assert once(["job"], lambda: 0, print, started) == 0
    assert once(["job"], pytest.fail, print, started) == 0
    monkeypatch.chdir(tmp_path)
    assert once(["job"], pytest.fail, print, started) == 1


def test_it_works_without_a_place_to_write(tmp_path):
    (tmp_path / ".kube").touch()
    assert once(["job"], lambda: 7, print, time()) == 7
