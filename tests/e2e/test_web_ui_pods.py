"""Tests the web UI in the chart's own pods, through a port-forward."""

import re
import subprocess

import httpx
import pytest

from tests.controlplane import waiting
from tests.controlplane.api import path
from tests.support.person import ShellUser

pytestmark = pytest.mark.kind_only(reason="needs pods; tests/e2e/test_web_ui.py signs there")


def test_page_command_opens_a_web_ui_that_shows_pending_requests(cluster, tmp_path):
    namespace = cluster.namespace()
    cluster.delete_namespace("kiro", namespace).held()
    cluster.reconfigure(page={"host": "countersign.example.com"})
    try:
        deployment = path("deployments", "countersign-page", namespace="countersign")
        waiting.until(
            lambda: cluster.api.get(deployment)["status"].get("readyReplicas") == 2,
            "the page was to be ready",
            timeout=120,
        )
        alice = ShellUser.at(cluster.paths, "alice", tmp_path)
        command = ["kubectl", "countersign", "page"]
        with subprocess.Popen(
            command, env=dict(alice.environment), cwd=tmp_path, stdout=subprocess.PIPE, text=True
        ) as forwarding:
            try:
                address = re.search(r"http://localhost:\d+", forwarding.stdout.readline())[0]
                assert namespace in httpx.get(address, trust_env=False).text
            finally:
                forwarding.terminate()
    finally:
        cluster.reconfigure(page={"host": ""})
