"""Which failures of `up` get a second attempt."""

from contextlib import suppress

import pytest

from tests.controlplane import reruns, up
from tests.controlplane.errors import WaitFailed
from tests.controlplane.localbackend import LocalBackend
from tests.controlplane.paths import Layout
from tests.controlplane.progress import Progress


@pytest.mark.parametrize("failures", [0, 1, 2])
def test_new_control_plane_gets_one_more_attempt_which_is_counted(tmp_path, monkeypatch, failures):
    attempts = []

    def start_plane(backend, progress):
        attempts.append(backend.plane.ports)
        if len(attempts) <= failures:
            raise WaitFailed("the port is taken")

    monkeypatch.setenv(reruns.VARIABLE, str(tmp_path / "reruns"))
    monkeypatch.setattr(LocalBackend, "start_plane", start_plane)
    layout = Layout(tmp_path / "cluster")
    started = None
    with suppress(WaitFailed):
        started = up._start_control_plane(layout, "local", Progress(quiet=True), bare=False)
    assert (started is not None) == (failures < 2)
    assert len(reruns.read(tmp_path / "reruns")) == min(failures, 1)
    assert len({ports["etcd"] for ports in attempts}) == min(failures, 1) + 1
