"""`python -m tests.demo` (make demo): starts a cluster of its own, plays the story in it, and takes
it down again.

PLAIN=1 signs with kubectl and ssh-keygen instead of the plugin   CLUSTER=local|kind   KEEP=1 keeps the cluster
PACE=seconds between two sentences (0: none)   COUNTERSIGN_STATE another folder for its state

`python -m tests.demo record` (make recording) writes the story to docs/demo.cast and docs/demo.svg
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
from tests.demo.stage import Stage, Surprise
from tests.demo.story import INTRODUCTION, Story

_NEXT = """
  make demo PLAIN=1   the same with kubectl and ssh-keygen alone
  make up             a cluster like this one, for you to experiment with
  docs/tutorial.md    the same steps on kind, for you to type"""


def main() -> int:
    for ending in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(ending, signal.default_int_handler)
    try:
        stage = Stage.on(sys.stdout)
    except Surprise as error:
        print(error, file=sys.stderr)
        return 2
    try:
        return record(stage) if sys.argv[1:] == ["record"] else play(stage)
    except HarnessError as error:
        stage.bad(f"\nThe demo could not be played: {error}")
        return 1
    except KeyboardInterrupt:
        stage.plain("\nInterrupted.")
        return 130
    except BrokenPipeError:  # `make demo | less`, and the reader has gone
        # Else Python complains when it ends.
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
        return 141


def play(stage: Stage) -> int:
    """The exit code.

    Raises:
        HarnessError
    """
    stage.plain(f"{INTRODUCTION}\n")
    return tell(stage, stage, plain=bool(os.environ.get("PLAIN")))


def record(stage: Stage) -> int:
    """The exit code. A story that differs is not saved.

    Raises:
        HarnessError
    """
    from tests.demo.tape import CAST, PICTURE, Tape  # noqa: PLC0415  # a demo needs no pictures

    tape = Tape()
    tape.stage().plain(INTRODUCTION)
    status = tell(stage, tape.stage(), plain=False)
    if status == 0:
        tape.save()
        stage.good(f"Written: {_short(CAST)}, {_short(PICTURE)}")
    return status


def tell(stage: Stage, story: Stage, *, plain: bool) -> int:
    """`stage` hears how the cluster starts and ends, `story` what is played in between."""
    layout = Layout((ROOT / os.environ.get("COUNTERSIGN_STATE", ".cluster-demo")).resolve())
    with a_cluster(stage, layout) as cluster, a_folder(layout.state / "demo") as folder:
        begun = time.monotonic()
        try:
            Story(story, cluster, folder, plain=plain).play()
        except Surprise as surprise:
            stage.bad(f"\nThe demo stopped, because a step had an unexpected result. {surprise}")
            stage.plain(
                f"\nThe logs are in {_short(layout.logs)}; KEEP=1 make demo keeps them and the cluster for a look."
            )
            return 1
        stage.good(
            f"\nDenied, approved, allowed{'' if plain else ', undone'}: everything happened as described, in {time.monotonic() - begun:.0f} s."
        )
    stage.plain(_NEXT)
    return 0


@contextmanager
def a_cluster(stage: Stage, layout: Layout) -> Iterator[Cluster]:
    keep = bool(os.environ.get("KEEP"))
    place = cache.folder() / "locks" / f"demo-{layout.kind_name}"
    with files.lock(
        place, lambda: stage.plain("  waiting for another demo in this checkout to end")
    ):
        kind = os.environ.get("CLUSTER") or "local"
        stage.plain(
            f"Starting a {kind} cluster for it in {_short(layout.state)} (the first time downloads or compiles it)"
        )
        try:
            cluster = Cluster.up(progress=Progress(stage.out), layout=layout)
            try:
                yield cluster
            finally:
                cluster.close()
        finally:
            if keep:
                stage.plain(
                    f"\nThe cluster is kept: COUNTERSIGN_STATE={_short(layout.state)} make down ends it."
                )
            else:
                _take_down(stage, layout)


def _take_down(stage: Stage, layout: Layout) -> None:
    """Neither a second Ctrl-C nor a reader who has gone (`make demo | less`) may leave half a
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
def a_folder(folder: Path) -> Iterator[Path]:
    """Everybody's home, removed with the keys in it."""
    shutil.rmtree(folder, ignore_errors=True)
    try:
        yield folder
    finally:
        shutil.rmtree(folder, ignore_errors=True)


def _short(path: Path) -> Path:
    return path.relative_to(ROOT) if path.is_relative_to(ROOT) else path


if __name__ == "__main__":
    sys.exit(main())
