"""If the same command is started twice, it does its work only once."""

from concurrent.futures import ThreadPoolExecutor
from threading import Event
from time import time

import pytest

from countersign.cli.running.process_lock import run_job_once_across_processes


@pytest.fixture(autouse=True)
def _home(tmp_path, monkeypatch):
    monkeypatch.setenv("HOME", str(tmp_path))


@pytest.mark.parametrize("first_dies", [False, True])
def test_concurrent_duplicate_command_reuses_the_first_ones_result_or_runs_in_its_place(first_dies):
    began, second_waits = Event(), Event()

    def run_first_command():
        began.set()
        assert second_waits.wait(30)
        if first_dies:
            raise BrokenPipeError
        return 7

    with ThreadPoolExecutor(1) as pool:
        pool.submit(run_job_once_across_processes, ["job"], run_first_command, print, time())
        assert began.wait(30)
        assert run_job_once_across_processes(["another job"], lambda: 3, print, time()) == 3
        assert run_job_once_across_processes(
            ["job"], lambda: 9, lambda _: second_waits.set(), time()
        ) == (9 if first_dies else 7)


def test_repeated_command_runs_again_only_if_it_failed():
    statuses = [1, 0, 5]
    assert [
        run_job_once_across_processes(["job"], lambda: statuses.pop(0), print, time())
        for _ in range(3)
    ] == [
        1,
        0,
        1,
    ]
    assert statuses == [5]


def test_duplicate_command_reuses_an_earlier_result_only_in_the_same_working_directory(
    tmp_path, monkeypatch
):
    started = time()
    assert run_job_once_across_processes(["job"], lambda: 0, print, started) == 0
    assert run_job_once_across_processes(["job"], pytest.fail, print, started) == 0
    monkeypatch.chdir(tmp_path)
    assert run_job_once_across_processes(["job"], pytest.fail, print, started) == 1


def test_command_still_runs_when_its_result_cannot_be_stored(tmp_path):
    (tmp_path / ".kube").touch()
    assert run_job_once_across_processes(["job"], lambda: 7, print, time()) == 7
