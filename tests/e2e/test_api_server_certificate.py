"""The webhook answers the API server alone, which shows it a certificate. tests/http has strangers
with every other one.
"""

import json

import httpx
import pytest

from tests.controlplane import chart
from tests.controlplane.api import path
from tests.controlplane.objects import deletion_review
from tests.controlplane.pki import Authority

CALLER = "countersign-caller"


@pytest.fixture
def certified(cluster, tmp_path):
    """The API server shows a certificate (AdmissionConfiguration, docs/webhook-hardening.md), and
    the webhook asks for it.
    """
    flags, group = cluster.paths.state / "api-server-flags.json", "apiserver.config.k8s.io/v1"
    pair, file = (
        Authority.load_or_make(tmp_path / "ca.crt", tmp_path / "ca.key").client(CALLER),
        tmp_path / "client.pem",
    )
    file.write_bytes(pair.key + pair.certificate)
    users = [{"name": "*", "user": {"client-certificate": str(file), "client-key": str(file)}}]
    (tmp_path / "webhooks.kubeconfig").write_text(
        json.dumps({"apiVersion": "v1", "kind": "Config", "users": users})
    )
    calling = {
        "apiVersion": group,
        "kind": "WebhookAdmissionConfiguration",
        "kubeConfigFile": str(tmp_path / "webhooks.kubeconfig"),
    }
    plugins = [{"name": "ValidatingAdmissionWebhook", "configuration": calling}]
    (tmp_path / "admission.json").write_text(
        json.dumps({"apiVersion": group, "kind": "AdmissionConfiguration", "plugins": plugins})
    )
    flags.write_text(
        json.dumps({"admission-control-config-file": str(tmp_path / "admission.json")})
    )
    cluster.restart_api_server()
    # In force: kiro is refused.
    cluster.reconfigure(
        apiServerClient={"ca": (tmp_path / "ca.crt").read_text(), "commonNames": [CALLER]}
    )
    yield
    flags.unlink()
    cluster.restart_api_server()
    cluster.reset_values()


@pytest.mark.local_only(reason="the API server's own flags are changed")
@pytest.mark.usefixtures("certified")
@pytest.mark.nightly(reason="an API server that is started anew, twice")
def test_nobody_but_the_api_server_is_answered(cluster):
    name, _ = cluster.approved_deletion()
    review, url = (
        deletion_review(cluster.api.get(path("namespaces", name))),
        chart.registered(cluster.api)[0]["clientConfig"]["url"],
    )
    answer = httpx.post(url, json=review, verify=False, trust_env=False)
    assert answer.status_code == httpx.codes.FORBIDDEN
    assert "only accepts reviews from the API server" in answer.text
