"""A process for each request, and one proxy for all, behave alike. kubectl is the real one.

tests/e2e/test_kubectl_client.py has the errors of a real API server.
"""

import json
import os
import shutil
import signal
import socket
import ssl
import subprocess
import sys
import tempfile
import threading
from contextlib import ExitStack, suppress
from functools import partial
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from select import select
from urllib.parse import parse_qs, urlsplit

import pytest

from countersign.cli.cluster.kubectl import (
    Kubectl,
    KubectlError,
    list_countersign_objects,
    run_concurrently,
)
from tests.controlplane import binaries, waiting
from tests.controlplane.pki import Authority
from tests.controlplane.progress import Progress
from tests.support.conversation import CTRL_C, run_in_terminal

PATH = "/api/v1/namespaces/shop/configmaps"
LOGIN = """#!/bin/sh
cd "$(dirname "$0")"
echo $$ >> logins
[ ! -e refused ] || { echo 'Your session has expired.' >&2; exit 1; }
[ ! -e refused-once ] || { rm refused-once; exit 1; }
token=secret
[ ! -e asks ] || { printf 'Code: ' >&2; read -r token; }
[ ! -e expires ] || expiry=', "expirationTimestamp": "2000-01-01T00:00:00Z"'
printf '{"apiVersion": "client.authentication.k8s.io/v1", "kind": "ExecCredential", "status": {"token": "%s"%s}}' "$token" "$expiry"
"""
WRAPPERS = {
    "pipes its output": '"$REAL" "$@" | sed s/a/a/',
    "retries": 'for _ in 1 2 3; do out=$("$REAL" "$@") && break; done; echo "$out"',
    "prints no whole line": 'printf " "; "$REAL" "$@" | sed s/a/a/',
    "prints a banner": 'echo "Using the test cluster" >&2; "$REAL" "$@" | sed s/a/a/',
}
COMMAND = """
import sys
from countersign.cli.cluster.kubectl import Kubectl, run_concurrently
kubectl = Kubectl()
try:
    with kubectl.share_login():
        answers = run_concurrently(*[lambda: kubectl.send_raw_request("get", "/api")] * 3)
        print(*(answer["headers"]["Authorization"] for answer in answers), flush=True)
        if sys.argv[1:]:
            input()
except KeyboardInterrupt:
    sys.exit(130)
"""


class Handler(BaseHTTPRequestHandler):
    """Gives the server's next `answers`, and then describes the request. It is an HTTP proxy too."""

    protocol_version = "HTTP/1.1"

    def answer(self):
        request = {"path": self.path, "headers": dict(self.headers), "body": self.read_body()}
        self.server.requests.append(request)
        code, headers, body = 200, {}, json.dumps(request)
        if self.server.answers:
            code, headers, body = self.server.answers.pop(0)
        elif self.server.redirect and not self.path.startswith("/moved"):
            code, headers, body = self.server.redirect, {"Location": f"/moved{self.path}"}, ""
        if not code:
            self.server.is_ending.wait()
            return
        self.send_response(code)
        for name, value in {"Content-Type": "application/json", **headers}.items():
            self.send_header(name, value)
        self.send_header("Content-Length", str(len(body.encode())))
        self.end_headers()
        self.wfile.write(body.encode())

    do_GET = do_POST = do_PUT = do_DELETE = answer  # noqa: N815  # http.server's names

    def do_CONNECT(self):
        self.server.requests.append(self.path)
        self.send_response(200)
        self.end_headers()
        self.close_connection = True
        with socket.create_connection(self.server.upstream) as upstream, suppress(OSError):
            peers = {upstream: self.connection, self.connection: upstream}
            while data := (source := select(list(peers), [], [])[0][0]).recv(65_536):
                peers[source].sendall(data)

    def read_body(self):
        if "Transfer-Encoding" not in self.headers:
            return self.rfile.read(int(self.headers.get("Content-Length", 0))).decode()
        body = b""
        while size := int(self.rfile.readline(), 16):
            body += self.rfile.read(size + 2)[:-2]
        self.rfile.readline()
        return body.decode()

    def log_message(self, *_):
        pass


class Server(ThreadingHTTPServer):
    request_queue_size = 32

    def __init__(self, stack, tls=None):
        super().__init__(("127.0.0.1", 0), Handler)
        self.answers = []
        self.redirect = 0
        """The status code with which it redirects each request to /moved."""
        self.requests = []
        self.is_ending = threading.Event()
        if tls:
            self.socket = tls.wrap_socket(self.socket, server_side=True)
        threading.Thread(target=self.serve_forever, args=[0.01], daemon=True).start()
        stack.callback(self.server_close)
        stack.callback(self.shutdown)
        stack.callback(self.is_ending.set)

    def handle_error(self, *_):
        """A kubectl that ends does not close its connections in good order."""

    def fail_with(self, code, reason, message, **headers):
        status = {"apiVersion": "v1", "kind": "Status", "status": "Failure", "code": code}
        body = json.dumps({**status, "reason": reason, "message": message})
        self.answers.append((code, headers, body))


@pytest.fixture
def stack():
    with ExitStack() as made:
        yield made


@pytest.fixture
def server(stack, tmp_path, monkeypatch):
    kubectl = binaries.ensure_programs(["kubectl"], Progress(quiet=True))["kubectl"]
    monkeypatch.setenv("PATH", f"{kubectl.parent}:/usr/bin:/bin")
    monkeypatch.setenv("KUBECONFIG", str(tmp_path / "config"))
    (tmp_path / "login").write_text(LOGIN)
    (tmp_path / "login").chmod(0o755)
    authority = Authority.load_or_make(tmp_path / "ca.crt", tmp_path / "ca.key")
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    authority.server([], ["127.0.0.1"]).load_into(tls)
    made = Server(stack, tls)
    write_kubeconfig(tmp_path, f"https://127.0.0.1:{made.server_port}")
    return made


@pytest.fixture(params=["processes", "proxy"])
def connect(request, server, stack):  # The server writes the kubeconfig.
    def build(*flags):
        kubectl = Kubectl(flags, retry_pauses=(0, 0))
        if request.param == "proxy":
            stack.enter_context(kubectl.share_login())
            assert len(list_proxies(os.environ["KUBECONFIG"])) == 1
        return kubectl

    return build


def write_kubeconfig(folder, url, **cluster):
    login = {"apiVersion": "client.authentication.k8s.io/v1", "interactiveMode": "IfAvailable"}
    cluster |= {"server": url, "certificate-authority": str(folder / "ca.crt")}
    config = {
        "current-context": "test",
        "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
        "clusters": [{"name": "test", "cluster": cluster}],
        "users": [{"name": "test", "user": {"exec": {**login, "command": str(folder / "login")}}}],
    }
    (folder / "config").write_text(json.dumps(config))


def list_processes(kubeconfig):
    """The command lines of the processes that have this KUBECONFIG, by their IDs."""
    found = {}
    for folder in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):
            if f"KUBECONFIG={kubeconfig}\0".encode() in (folder / "environ").read_bytes():
                found[int(folder.name)] = (folder / "cmdline").read_text().split("\0")
    return found


def list_proxies(kubeconfig):
    return {pid: words for pid, words in list_processes(kubeconfig).items() if "proxy" in words}


def wrap_kubectl(script, folder, monkeypatch):
    monkeypatch.setenv("REAL", shutil.which("kubectl"))
    (folder / "kubectl").write_text(f"#!/bin/sh\n{script}\n")
    (folder / "kubectl").chmod(0o755)
    monkeypatch.setenv("PATH", str(folder), prepend=os.pathsep)


def get(kubectl):
    return kubectl.send_raw_request("get", PATH)


def fail(kubectl):
    with pytest.raises(KubectlError) as raised:
        get(kubectl)
    return raised.value


@pytest.mark.parametrize(
    ("kind", "spelt"),
    [("ControllerRevision", "x \\u0026\\u0026 é\\u2028"), ("ConfigMap", "x && é\u2028")],
)
def test_only_a_controller_revision_is_spelt_as_kubernetes_spells_it(connect, kind, spelt):
    """Its controller compares the bytes. With these escapes, other objects could be too large."""
    document = {"kind": kind, "data": {"a": "x && é\u2028", "b": [1, 2]}}
    sent = connect().send_raw_request("create", PATH, document)
    assert sent["body"] == f'{{"kind":"{kind}","data":{{"a":"{spelt}","b":[1,2]}}}}'


def test_request_has_the_login_the_impersonation_and_the_path_of_the_server(
    connect, server, tmp_path
):
    write_kubeconfig(tmp_path, f"https://127.0.0.1:{server.server_port}/k8s/clusters/c-1")
    path = "/api/v1/namespaces/pods/pods/exec?dryRun=All"  # `kubectl proxy` would reject it.
    sent = connect("--as=bob", "--as-group=dev").send_raw_request("get", path)
    assert sent["path"] == f"/k8s/clusters/c-1{path}"
    names = ("Authorization", "Impersonate-User", "Impersonate-Group")
    assert [sent["headers"][name] for name in names] == ["Bearer secret", "bob", "dev"]


def test_list_through_the_proxy_keeps_its_field_selector(server):
    selector = "spec.requester.username=oidc:a+b&c@example.com,status.outcome!=Expired"
    server.answers.append((200, {}, '{"items": [{"kind": "ChangeRequest"}]}'))
    kubectl = Kubectl()
    with kubectl.share_login():
        assert list_countersign_objects(kubectl, "changerequests", selector)
    [request] = server.requests
    assert parse_qs(urlsplit(request["path"]).query) == {"fieldSelector": [selector]}


def test_request_goes_through_the_proxy_url(connect, server, stack, tmp_path):
    proxy = Server(stack)
    proxy.upstream = server.server_address
    url = f"http://127.0.0.1:{proxy.server_port}"
    write_kubeconfig(tmp_path, f"https://127.0.0.1:{server.server_port}", **{"proxy-url": url})
    assert get(connect())["path"] == PATH
    assert proxy.requests == [f"127.0.0.1:{server.server_port}"]


def test_denial_that_quotes_other_errors_is_shown_as_it_is(connect, server):
    message = (
        'admission webhook "images" denied the request: 401 Unauthorized (NotFound): i/o timeout'
    )
    server.fail_with(403, "Forbidden", message)
    error = fail(connect())
    assert (error.status.code, error.status.reason) == (403, "Forbidden")
    assert (str(error), error.is_not_found) == (f"Error from server (Forbidden): {message}", False)
    assert len(server.requests) == 1


def test_rejected_credentials_name_the_remedy(connect, server):
    server.answers.append((401, {}, '{"message": "must authenticate"}'))
    assert "Log in again" in str(fail(connect()))


@pytest.mark.parametrize("code", [302, 307])
def test_read_follows_a_redirect(connect, server, code):
    server.redirect = code
    assert get(connect())["path"] == f"/moved{PATH}"


def test_deletion_follows_a_redirect(connect, server):
    server.redirect = 307
    connect().send_raw_request("delete", f"{PATH}/a")
    assert [request["path"] for request in server.requests].count(f"/moved{PATH}/a") == 1


@pytest.mark.parametrize("code", [302, 303])
def test_write_is_not_repeated_after_a_redirect_that_may_follow_its_success(connect, server, code):
    server.redirect = code
    with suppress(KubectlError):
        connect().send_raw_request("create", PATH, {"a": 1})
    assert [request["body"] for request in server.requests].count('{"a":1}') == 1


def test_transient_errors_are_retried(connect, server):
    server.fail_with(503, "ServiceUnavailable", "later")
    server.answers.append((502, {"Content-Type": "text/html"}, "<h1>Bad Gateway</h1>"))
    assert get(connect())["path"] == PATH
    assert len(server.requests) == 3


def test_retry_after_is_obeyed_more_often_than_other_errors_are_retried(
    connect, server, monkeypatch
):
    pauses = []
    monkeypatch.setattr("countersign.cli.cluster.kubectl.time.sleep", pauses.append)
    kubectl = connect()
    for _ in range(3):
        server.fail_with(429, "TooManyRequests", "slow down", **{"Retry-After": "1"})
    assert get(kubectl)["path"] == PATH
    is_shared = bool(list_proxies(os.environ["KUBECONFIG"]))
    assert pauses.count(1) == (3 if is_shared else 0), "a plain kubectl waits by itself"


def test_request_that_times_out_is_sent_again(connect, server):
    kubectl = connect("--request-timeout=3s")
    get(kubectl)
    server.answers.append((0, {}, ""))
    assert get(kubectl)["path"].startswith(PATH)


def test_unreachable_server_is_reported_at_once(connect, tmp_path):
    with socket.socket() as unused:
        unused.bind(("127.0.0.1", 0))
        write_kubeconfig(tmp_path, f"https://127.0.0.1:{unused.getsockname()[1]}")
        error = fail(connect())
    assert (error.status.reason, "refused" in str(error)) == ("Unreachable", True)


def test_failed_login_is_tried_once(connect, tmp_path):
    (tmp_path / "refused").touch()
    kubectl = connect()
    errors = run_concurrently(*[partial(fail, kubectl)] * 20)
    assert {error.status.reason for error in errors} == {"LoginFailed"}
    assert len((tmp_path / "logins").read_text().split()) == 1


@pytest.mark.usefixtures("server")
def test_wrong_context_gets_the_error_of_kubectl():
    kubectl = Kubectl(["--context=typo"])
    with kubectl.share_login():
        assert "typo" in str(fail(kubectl))


@pytest.mark.usefixtures("server")
def test_without_unix_sockets_each_request_has_its_process(monkeypatch, tmp_path):
    monkeypatch.delattr(socket, "AF_UNIX")
    kubectl = Kubectl()
    with kubectl.share_login():
        assert [get(kubectl)["path"] for _ in range(2)] == [PATH, PATH]
    assert len((tmp_path / "logins").read_text().split()) == 2


def test_many_requests_share_one_login_that_nobody_else_can_use(server, tmp_path):
    kubectl = Kubectl()
    with kubectl.share_login():
        run_concurrently(*[partial(get, kubectl)] * 40)
        [command] = list_proxies(tmp_path / "config").values()
        [address] = [word.partition("=")[2] for word in command if word.startswith("--unix-socket")]
        assert Path(address).is_relative_to(tempfile.gettempdir())
        assert not Path(address).parent.exists()
    assert (len(server.requests), len((tmp_path / "logins").read_text().split())) == (40, 1)
    assert list_processes(tmp_path / "config") == {}


@pytest.mark.usefixtures("server")
def test_proxy_ignores_ctrl_c_and_is_replaced_if_it_dies(tmp_path):
    kubectl = Kubectl(retry_pauses=(0.1, 0.5, 1))
    with kubectl.share_login():
        [pid] = list_proxies(tmp_path / "config")
        os.kill(pid, signal.SIGINT)
        get(kubectl)
        assert list(list_proxies(tmp_path / "config")) == [pid]
        os.kill(pid, signal.SIGKILL)
        assert get(kubectl)["path"] == PATH


def test_proxy_is_replaced_when_all_its_connections_have_timed_out(server):
    kubectl = Kubectl(["--request-timeout=3s"], retry_pauses=(0, 0))
    with kubectl.share_login():
        get(kubectl)
        server.answers += [(0, {}, "")] * 16
        assert len(run_concurrently(*[partial(get, kubectl)] * 20)) == 20


@pytest.mark.usefixtures("server")
@pytest.mark.parametrize("wrapper", WRAPPERS)
def test_wrapper_that_buffers_its_output_gets_a_process_for_each_request(
    wrapper, tmp_path, monkeypatch
):
    monkeypatch.setattr("countersign.cli.cluster.kubectl_proxy._START_SECONDS", 1)
    wrap_kubectl(WRAPPERS[wrapper], tmp_path, monkeypatch)
    kubectl = Kubectl()
    with kubectl.share_login():
        assert get(kubectl)["path"] == PATH
        waiting.until(lambda: not list_processes(tmp_path / "config"), "the proxy was to end")


@pytest.mark.usefixtures("server")
def test_prompt_of_a_wrapper_is_shown_once(tmp_path, monkeypatch):
    ask = '[ -e session ] || { printf "Password: " >&2; read -r _; touch session; }'
    wrap_kubectl(f'{ask}; exec "$REAL" "$@"', tmp_path, monkeypatch)
    command = [sys.executable, "-c", COMMAND]
    ran = run_in_terminal(command, [("Password: ", "42")], folder=tmp_path, env=os.environ)
    assert (ran.code, ran.text.count("Password: ")) == (0, 1), ran.text


@pytest.mark.usefixtures("server")
def test_proxy_that_cannot_be_replaced_leaves_its_requests_to_processes(tmp_path, monkeypatch):
    kubectl = Kubectl(retry_pauses=(0.1, 0.5, 1))
    with kubectl.share_login():
        get(kubectl)
        wrap_kubectl('[ "$1" != proxy ] && exec "$REAL" "$@"', tmp_path, monkeypatch)
        [pid] = list_proxies(tmp_path / "config")
        os.kill(pid, signal.SIGKILL)
        assert get(kubectl)["path"] == PATH


def test_write_with_an_expired_token_is_sent_again(server):
    kubectl = Kubectl()
    with kubectl.share_login():
        get(kubectl)
        server.fail_with(401, "Unauthorized", "Unauthorized")
        assert kubectl.send_raw_request("create", PATH, {"a": 1})["body"] == '{"a":1}'
    assert len(server.requests) == 3


def test_requests_go_on_after_one_failed_renewal_of_the_login(server, tmp_path):
    (tmp_path / "expires").touch()
    kubectl = Kubectl()
    with kubectl.share_login():
        get(kubectl)
        (tmp_path / "refused-once").touch()
        assert [get(kubectl)["path"] for _ in range(2)] == [PATH, PATH]
    assert (len(server.requests), (tmp_path / "refused-once").exists()) == (3, False)
    waiting.until(lambda: not list_processes(tmp_path / "config"), "the proxy was to end")


@pytest.mark.usefixtures("server")
def test_renewal_of_the_login_that_keeps_failing_is_tried_twice(tmp_path):
    (tmp_path / "expires").touch()
    kubectl = Kubectl()
    with kubectl.share_login():
        get(kubectl)
        (tmp_path / "logins").unlink()
        (tmp_path / "refused").touch()
        assert {fail(kubectl).status.reason for _ in range(5)} == {"LoginFailed"}
    assert len((tmp_path / "logins").read_text().split()) == 2


def test_write_under_way_when_a_renewal_fails_is_reported_as_a_lost_connection(server, tmp_path):
    """The API server may have stored it, so only a caller that asks for retries gets one."""
    (tmp_path / "expires").touch()
    kubectl = Kubectl()

    def write():
        with pytest.raises(KubectlError) as raised:
            kubectl.send_raw_request("create", PATH, {"a": 1})
        return raised.value.status.reason

    def read():
        waiting.until(lambda: not server.answers, "the write was to arrive")
        (tmp_path / "refused-once").touch()
        return get(kubectl)["path"]

    with kubectl.share_login():
        get(kubectl)
        server.answers.append((0, {}, ""))
        assert run_concurrently(write, read) == ["Unreachable", PATH]
    assert len(server.requests) == 3


@pytest.mark.usefixtures("server")
def test_proxy_does_not_outlive_a_killed_command(tmp_path):
    arguments = [sys.executable, "-c", COMMAND, "wait"]
    with subprocess.Popen(arguments, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as command:
        command.stdout.readline()
        assert len(list_proxies(tmp_path / "config")) == 1
        command.kill()
    waiting.until(lambda: not list_processes(tmp_path / "config"), "the proxy was to end")


@pytest.mark.usefixtures("server")
@pytest.mark.parametrize(
    ("typed", "code", "shown"), [("42", 0, "Bearer 42 " * 2 + "Bearer 42"), (CTRL_C, 130, "")]
)
def test_login_prompts_once_at_the_terminal(tmp_path, typed, code, shown):
    (tmp_path / "asks").touch()
    # Without the hangup at its end, only the command itself can end a waiting login program.
    command = ["env", "--ignore-signal=HUP", sys.executable, "-c", COMMAND]
    ran = run_in_terminal(command, [("Code: ", typed)], folder=tmp_path, env=os.environ)
    assert (ran.code, ran.text.count("Code: "), shown in ran.text) == (code, 1, True), ran.text
    waiting.until(lambda: not list_processes(tmp_path / "config"), "the login was to end")
