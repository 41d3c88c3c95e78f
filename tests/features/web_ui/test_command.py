"""Tests for `kubectl countersign page`: which port it forwards to the web UI, and what it prints."""

import os
import signal
import subprocess
import sys

import pytest

from countersign.__main__ import main
from tests.support.fake_kubectl import install_kubectl_script

FOUND = '{"items": [{"metadata": {"name": "countersign-page", "namespace": "security"}}]}'
SCRIPT = """case "$*" in
*port-forward*) echo "$*" >&2; echo "Forwarding from 127.0.0.1:43211 -> 8081"; echo "Forwarding from [::1]:43211 -> 8081" ;;
*) echo '{}' ;;
esac"""


@pytest.mark.parametrize(
    ("arguments", "port"), [([], ":8081"), (["--port", "8000", "--context", "prod"], "8000:8081")]
)
def test_page_command_forwards_the_port_and_prints_the_url(
    tmp_path, monkeypatch, capfd, arguments, port
):
    install_kubectl_script(tmp_path, monkeypatch, SCRIPT.replace("{}", FOUND))
    assert main(["page", *arguments]) == 0
    said = capfd.readouterr()
    assert said.out == "Open http://localhost:43211 in your browser. Press Ctrl-C to stop.\n"
    assert f"port-forward --namespace=security deployment/countersign-page {port}" in said.err


def test_page_command_names_the_chart_value_if_web_ui_is_not_installed(
    tmp_path, monkeypatch, capfd
):
    install_kubectl_script(tmp_path, monkeypatch, SCRIPT.replace("{}", '{"items": []}'))
    assert main(["page"]) == 1
    assert "--set page.host=" in capfd.readouterr().err


def test_sigterm_also_stops_the_port_forward(tmp_path, monkeypatch):
    forwarding = (
        'echo $$ > forwarding; echo "Forwarding from 127.0.0.1:43211 -> 8081"; exec sleep 30'
    )
    install_kubectl_script(
        tmp_path,
        monkeypatch,
        f"case \"$*\" in *port-forward*) {forwarding} ;; *) echo '{FOUND}' ;; esac",
    )
    with subprocess.Popen(
        [sys.executable, "-m", "countersign", "page"],
        cwd=tmp_path,
        stdout=subprocess.PIPE,
        text=True,
    ) as page:
        assert page.stdout.readline().startswith("Open http://localhost:43211 ")
        page.terminate()
        assert page.wait() == 128 + signal.SIGTERM
    with pytest.raises(ProcessLookupError):
        os.kill(int((tmp_path / "forwarding").read_text()), 0)
