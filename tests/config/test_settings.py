from datetime import timedelta
from pathlib import Path

import pytest

from countersign.api.types import Profile
from countersign.config.settings import SettingsError, load_settings
from tests.support.pems import FakeCertificateAuthority

MINIMAL = {
    "COUNTERSIGN_API_SERVER": "https://127.0.0.1:6443",
    "COUNTERSIGN_CLUSTER_NAME": "prod-eu-1",
}


def test_unset_variables_get_the_documented_defaults():
    settings = load_settings(MINIMAL, default_listen="0.0.0.0:8443")
    assert (settings.request_ttl, settings.cool_off) == (timedelta(hours=24), timedelta(hours=1))
    assert (settings.listen_host, settings.listen_port) == ("0.0.0.0", 8443)
    assert settings.token_file == Path("/var/run/secrets/kubernetes.io/serviceaccount/token")
    assert settings.namespace_owners == ()
    assert settings.max_open_requests == 100
    assert settings.profile is Profile.STANDARD


def test_cluster_name_is_optional():
    assert (
        load_settings(
            {"COUNTERSIGN_API_SERVER": "https://127.0.0.1:6443", "COUNTERSIGN_CLUSTER_NAME": ""},
            default_listen="0.0.0.0:8443",
        ).cluster_name
        == ""
    )


def test_api_server_url_in_a_pod_comes_from_kubernetes_service_variables():
    pod = {
        "COUNTERSIGN_CLUSTER_NAME": "prod",
        "KUBERNETES_SERVICE_HOST": "fd00::1",
        "KUBERNETES_SERVICE_PORT": "6443",
    }
    assert load_settings(pod, default_listen="0.0.0.0:1").api_server == "https://[fd00::1]:6443"


def test_all_invalid_settings_are_reported_together_by_variable_name():
    with pytest.raises(SettingsError) as refused:
        load_settings(
            {
                "COUNTERSIGN_API_SERVER": "http://plain",
                "COUNTERSIGN_COOL_OFF": "soon",
                "COUNTERSIGN_LISTEN": "8443",
            },
            default_listen="0.0.0.0:1",
        )
    lines = str(refused.value).splitlines()[1:]
    assert [line.split("=")[0].split(" ")[0] for line in lines] == [
        "COUNTERSIGN_LISTEN",
        "COUNTERSIGN_API_SERVER",
        "COUNTERSIGN_COOL_OFF",
    ]


@pytest.mark.parametrize(
    ("name", "value"),
    [
        ("REQUEST_TTL", "0s"),
        ("REQUEST_TTL", "-1h"),
        ("STALE_AFTER", "60"),
        ("NAMESPACE", "Not_A_Label"),
        ("CLUSTER_NAME", "two\nlines"),
        ("LISTEN", "0.0.0.0:70000"),
        ("WEBHOOK_URL", "https://user@host/validate"),
        ("NAMESPACE_OWNERS", "Tenant"),
        ("UNLABELLED_KINDS", "Kafka"),
        ("UNLABELLED_KINDS", "deployments.apps"),
        ("UNLABELLED_KINDS", "ingresses.networking.k8s.io"),
        ("PROFILE", "Hardened"),
        ("CLIENT_CA", "/etc/ca.crt"),
        ("CLIENT_CA", "zertifikät"),
        ("CLIENT_CA", "-----BEGIN CERTIFICATE-----\nMA==\n-----END CERTIFICATE-----\n"),
        ("MAX_OPEN_REQUESTS", "0"),
        ("MAX_OPEN_REQUESTS", "many"),
        ("AUTHORIZER", "yes"),
        ("AUTHORIZER_FOLDER", "etc/kubernetes"),
        ("AUTHORIZER_FOLDER", "/etc/a'b"),
        ("LOG_LEVEL", "loud"),
    ],
)
def test_invalid_setting_value_raises_an_error_that_names_the_variable(name, value):
    with pytest.raises(SettingsError, match=f"COUNTERSIGN_{name}="):
        load_settings({**MINIMAL, f"COUNTERSIGN_{name}": value}, default_listen="0.0.0.0:1")


def test_kinds_allowed_to_own_namespaces_are_parsed_from_a_comma_separated_list():
    settings = load_settings(
        {**MINIMAL, "COUNTERSIGN_NAMESPACE_OWNERS": "capsule.clastix.io/Tenant, a.b/C"},
        default_listen="0.0.0.0:1",
    )
    assert settings.namespace_owners == ("capsule.clastix.io/Tenant", "a.b/C")


def test_profile_variable_selects_the_hardened_profile():
    assert (
        load_settings(
            {**MINIMAL, "COUNTERSIGN_PROFILE": "hardened"}, default_listen="0.0.0.0:1"
        ).profile
        is Profile.HARDENED
    )


def test_authorizer_is_off_by_default():
    assert not load_settings(MINIMAL, default_listen="0.0.0.0:1").authorizer
    chosen = load_settings(
        {
            **MINIMAL,
            "COUNTERSIGN_AUTHORIZER": "true",
            "COUNTERSIGN_AUTHORIZER_FOLDER": "/var/lib/countersign",
        },
        default_listen="0.0.0.0:1",
    )
    assert (chosen.authorizer, chosen.authorizer_folder) == (True, "/var/lib/countersign")


def test_client_ca_and_client_names_must_be_set_together():
    authority = FakeCertificateAuthority().pem.decode()
    both = {**MINIMAL, "COUNTERSIGN_CLIENT_CA": authority, "COUNTERSIGN_CLIENT_NAMES": "a, b"}
    settings = load_settings(both, default_listen="0.0.0.0:1")
    assert (settings.client_authorities, settings.client_names) == (authority, ("a", "b"))
    for one in ("COUNTERSIGN_CLIENT_CA", "COUNTERSIGN_CLIENT_NAMES"):
        with pytest.raises(SettingsError, match="go together"):
            load_settings(
                {name: value for name, value in both.items() if name != one},
                default_listen="0.0.0.0:1",
            )


def test_settings_are_read_from_the_given_variables_and_not_from_os_environ(monkeypatch):
    monkeypatch.setenv("COUNTERSIGN_PROFILE", "hardened")
    assert load_settings(MINIMAL, default_listen="0.0.0.0:1").profile is Profile.STANDARD


@pytest.mark.parametrize("name", ["HISTORY", "history", "countersign_history"])
def test_variable_with_another_spelling_is_ignored(name):
    assert load_settings({**MINIMAL, name: "false"}, default_listen="0.0.0.0:1").history


def test_errors_name_the_variable_its_value_and_the_remedy():
    with pytest.raises(SettingsError) as raised:
        load_settings(
            {"COUNTERSIGN_HISTORY": "1", "COUNTERSIGN_API_SERVER": ""}, default_listen="0.0.0.0:1"
        )
    assert str(raised.value).splitlines() == [
        "Invalid environment variables:",
        "COUNTERSIGN_API_SERVER is not set.",
        "COUNTERSIGN_HISTORY='1': give true or false.",
    ]
