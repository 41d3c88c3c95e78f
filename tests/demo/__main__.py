"""`python -m tests.demo` (make demo) starts its own cluster, plays the demo in it, and stops it
again.

PLAIN=1 signs with kubectl and ssh-keygen instead of the plugin. CLUSTER=local|kind selects the
cluster, and KEEP=1 keeps it. PACE sets the seconds between two sentences (0 for none).
COUNTERSIGN_STATE names another state folder.

`python -m tests.demo record` (make recording) writes the demo to docs/demo.cast and docs/demo.svg
instead of showing it.
"""

import os
import shutil
import signal
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from tests.controlplane import cache, files, up
from tests.controlplane.cluster import Cluster
from tests.controlplane.errors import HarnessError
from tests.controlplane.paths import ROOT, Layout
from tests.controlplane.progress import Progress
from tests.demo.stage import DemoScreen, UnexpectedResultError
from tests.demo.story import INTRODUCTION, Story

_NEXT = """
  make demo PLAIN=1   the same with kubectl and ssh-keygen alone
  make up             a cluster with Countersign, for you to experiment with
  docs/introduction/tutorial.md    the same steps on kind, for you to type"""


def main() -> int:
    for ending in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(ending, signal.default_int_handler)
    try:
        stage = DemoScreen.on(sys.stdout)
    except UnexpectedResultError as error:
        print(error, file=sys.stderr)
        return 2
    try:
        return record(stage) if sys.argv[1:] == ["record"] else play(stage)
    except HarnessError as error:
        stage.print_failure(f"\nThe demo could not be played: {error}")
        return 1
    except KeyboardInterrupt:
        stage.plain("\nInterrupted.")
        return 130
    except BrokenPipeError:  # The pipe's reader has exited, as with `make demo | less`.
        # Otherwise Python prints an error on exit.
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
        return 141


def play(stage: DemoScreen) -> int:
    """Plays the demo, and returns the exit code.

    Raises: HarnessError
    """
    stage.plain(f"{INTRODUCTION}\n")
    return run_demo(stage, stage, plain=bool(os.environ.get("PLAIN")))


def record(stage: DemoScreen) -> int:
    """Records the demo, and returns the exit code. The recording is not saved if a step had an
    unexpected result.

    Raises: HarnessError
    """
    from tests.demo.tape import CAST, PICTURE, DemoRecording  # noqa: PLC0415  # Playing the demo does not need the SVG renderer.

    tape = DemoRecording()
    tape.stage().plain(INTRODUCTION)
    status = run_demo(stage, tape.stage(), plain=False)
    if status == 0:
        tape.save()
        stage.print_success(f"Written: {_shorten_path(CAST)}, {_shorten_path(PICTURE)}")
    return status


def run_demo(stage: DemoScreen, story: DemoScreen, *, plain: bool) -> int:
    """The cluster's start and shutdown are printed to `stage`, and the demo itself to `story`."""
    layout = Layout((ROOT / os.environ.get("COUNTERSIGN_STATE", ".cluster-demo")).resolve())
    with (
        start_demo_cluster(stage, layout) as cluster,
        create_demo_folder(layout.state / "demo") as folder,
    ):
        begun = time.monotonic()
        try:
            Story(story, cluster, folder, plain=plain).play()
        except UnexpectedResultError as surprise:
            stage.print_failure(
                f"\nThe demo stopped, because a step had an unexpected result. {surprise}"
            )
            stage.plain(
                f"\nThe logs are in {_shorten_path(layout.logs)}; KEEP=1 make demo keeps them and the cluster for a look."
            )
            return 1
        stage.print_success(
            f"\nDenied, approved, allowed{'' if plain else ', undone'}: everything happened as described, in {time.monotonic() - begun:.0f} s."
        )
    stage.plain(_NEXT)
    return 0


@contextmanager
def start_demo_cluster(stage: DemoScreen, layout: Layout) -> Iterator[Cluster]:
    keep = bool(os.environ.get("KEEP"))
    place = cache.get_cache_folder() / "locks" / f"demo-{layout.kind_name}"
    with files.lock(
        place, lambda: stage.plain("  waiting for another demo in this checkout to end")
    ):
        kind = os.environ.get("CLUSTER") or "local"
        stage.plain(
            f"Starting a {kind} cluster for it in {_shorten_path(layout.state)} (the first time downloads or compiles it)"
        )
        try:
            cluster = Cluster.up(progress=Progress(stage.out), layout=layout, values={})
            try:
                yield cluster
            finally:
                cluster.close()
        finally:
            if keep:
                stage.plain(
                    f"\nThe cluster is kept: COUNTERSIGN_STATE={_shorten_path(layout.state)} make down ends it."
                )
            else:
                _stop_cluster(stage, layout)


def _stop_cluster(stage: DemoScreen, layout: Layout) -> None:
    """Neither a second Ctrl-C nor a closed pipe (`make demo | less`) may leave a partly stopped
    cluster behind.
    """
    before = {
        ending: signal.signal(ending, signal.SIG_IGN)
        for ending in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
    }
    try:
        stage.plain("\nTaking the cluster down")
        up.down(layout, Progress(stage.out))
    except OSError:
        up.down(layout, Progress(quiet=True))
        raise
    finally:
        for ending, handler in before.items():
            signal.signal(ending, handler)


@contextmanager
def create_demo_folder(folder: Path) -> Iterator[Path]:
    """Yields the folder for the users' home directories, and removes it afterwards with the keys in
    it.
    """
    shutil.rmtree(folder, ignore_errors=True)
    try:
        yield folder
    finally:
        shutil.rmtree(folder, ignore_errors=True)


def _shorten_path(path: Path) -> Path:
    return path.relative_to(ROOT) if path.is_relative_to(ROOT) else path


if __name__ == "__main__":
    sys.exit(main())
