"""Which failed calls of kubectl are repeated, and how often."""

import pytest

from countersign.cli.cluster import kubectl as kubectl_module
from countersign.cli.cluster.kubectl import Kubectl, KubectlError
from tests.support.fake_kubectl import install_kubectl_script

BUSY = "Error from server (TooManyRequests): the server has received too many requests"
WEBHOOK_DOWN = 'Error from server (InternalError): Internal error occurred: failed calling webhook "a.example.com": no endpoints available'
SERVER_ERRORS = [
    BUSY,
    WEBHOOK_DOWN,
    "Error from server (ServiceUnavailable): the server is currently unable to handle the request",
    "Error from server (Timeout): Timeout: request did not complete within requested timeout",
    'Error from server (InternalError): an error on the server ("Bad Gateway") has prevented the request from succeeding',
    'Error from server (ServiceUnavailable): admission webhook "a.example.com" denied the request: retry',
    "Error from server: etcdserver: leader changed",
    'Error from server: error when creating "STDIN": etcdserver: request timed out',
    'Error from server (Forbidden): secrets "db" is forbidden: status unknown for quota: objects',
]
CONNECTION_ERRORS = [
    "The connection to the server 127.0.0.1:6443 was refused - did you specify the right host or port?",
    "Unable to connect to the server: dial tcp 127.0.0.1:6443: i/o timeout",
    "Unable to connect to the server: EOF",
    'error: Post "https://127.0.0.1:6443/api/v1/namespaces": read: connection reset by peer',
]
FINAL_ERRORS = [
    'Error from server (AlreadyExists): secrets "db" already exists',
    'Error from server (Forbidden): secrets is forbidden: User "eve" cannot list resource "secrets"',
    'Error from server: admission webhook "a.example.com" denied the request: registry: i/o timeout',
    "Error from server: etcdserver: request is too large",
    "Unable to connect to the server: getting credentials: exec: executable login failed",
    "",  # after Ctrl-C
]


class Server:
    """Stands behind a fake kubectl, and fails the next calls as it is told."""

    def __init__(self, folder, monkeypatch):
        self._errors = folder / "errors"
        self._bodies = folder / "bodies"
        self.fail_with()
        script = f"""[ "$1" = config ] && exit
            echo "$(cat)" >> {self._bodies}
            [ -s {self._errors} ] || {{ echo '{{}}'; exit; }}
            head -n 1 {self._errors} >&2
            sed -i 1d {self._errors}
            exit 1"""
        install_kubectl_script(folder, monkeypatch, script)

    def fail_with(self, *errors):
        self._errors.write_text("".join(f"{each}\n" for each in errors))
        self._bodies.write_text("")

    @property
    def requests(self):
        return self._bodies.read_text().splitlines()


@pytest.fixture
def server(tmp_path, monkeypatch):
    return Server(tmp_path, monkeypatch)


@pytest.fixture
def kubectl():
    return Kubectl(retry_pauses=(0, 0))


def create(kubectl):
    return kubectl.send_raw_request("create", "/api/v1/namespaces", {"kind": "Namespace"})


def count_attempts_until_failure(server, kubectl, error):
    server.fail_with(*[error] * 5)
    with pytest.raises(KubectlError) as raised:
        create(kubectl)
    assert raised.value.answer == error
    return len(server.requests)


@pytest.mark.parametrize("error", SERVER_ERRORS)
def test_same_request_is_sent_again_after_a_transient_error(server, kubectl, error):
    server.fail_with(error, error)
    assert create(kubectl) == {}
    assert server.requests == ['{"kind":"Namespace"}'] * 3


@pytest.mark.parametrize("error", CONNECTION_ERRORS)
def test_connection_is_retried_only_if_the_cluster_was_reached_before(server, kubectl, error):
    assert count_attempts_until_failure(server, kubectl, error) == 1
    server.fail_with()
    create(kubectl)
    assert count_attempts_until_failure(server, kubectl, error) == 3


@pytest.mark.parametrize("error", FINAL_ERRORS)
def test_final_answer_is_not_retried(server, kubectl, error):
    create(kubectl)
    assert count_attempts_until_failure(server, kubectl, error) == 1


def test_later_calls_retry_a_lasting_error_less_often(server, kubectl):
    assert count_attempts_until_failure(server, kubectl, WEBHOOK_DOWN) == 3
    assert count_attempts_until_failure(server, kubectl, WEBHOOK_DOWN) == 2
    assert count_attempts_until_failure(server, kubectl, BUSY) == 3


def test_call_is_not_retried_after_its_deadline(server, kubectl, monkeypatch):
    monkeypatch.setattr(kubectl_module, "RETRY_SECONDS", -1)
    assert count_attempts_until_failure(server, kubectl, BUSY) == 1


def test_nothing_is_retried_unless_the_command_asks_for_it(server):
    assert count_attempts_until_failure(server, Kubectl(), BUSY) == 1
