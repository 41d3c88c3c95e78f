"""The webhook answers only the API server, which presents a client certificate. tests/http covers
clients with other certificates.
"""

import json

import httpx
import pytest

from tests.controlplane import chart
from tests.controlplane.api import path
from tests.controlplane.objects import build_deletion_review
from tests.controlplane.pki import Authority

CALLER = "countersign-caller"


@pytest.fixture
def certified(cluster, tmp_path):
    """Makes the API server present a client certificate (AdmissionConfiguration,
    docs/security/restrict-webhook-access.md), and the webhook require it.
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
    # Protection is active: kiro is denied.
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
def test_webhook_answers_only_the_api_server(cluster):
    name, _ = cluster.create_approved_deletion()
    review, url = (
        build_deletion_review(cluster.api.get(path("namespaces", name))),
        chart.get_webhook_entries(cluster.api)[0]["clientConfig"]["url"],
    )
    answer = httpx.post(url, json=review, verify=False, trust_env=False)
    assert answer.status_code == httpx.codes.FORBIDDEN
    assert "only accepts reviews from the API server" in answer.text
