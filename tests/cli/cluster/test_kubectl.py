"""The messages that users see when kubectl fails. The sample outputs come from kubectl 1.36."""

import os
import tempfile
from contextlib import suppress

import pytest

from countersign.cli.cluster.kubectl import Kubectl, KubectlError
from countersign.features.undo.history.entry import ObjectLocation
from countersign.features.undo.history.manifests import build_restore_manifest
from tests.support.fake_kubectl import install_kubectl_script

RBAC_DENIAL = (
    'Error from server (Forbidden): reviewers.kube-countersign.dev is forbidden: User "eve" cannot list resource "reviewers" '
    'in API group "kube-countersign.dev" at the cluster scope'
)
WEBHOOK_DENIAL = (
    'Error from server (Forbidden): error when creating "STDIN": admission webhook "approvals.kube-countersign.dev" denied the request: '
    "Agents cannot create Approvals, even with a valid signature. The reviewer has to create the Approval."
)


@pytest.fixture
def kubectl_says(tmp_path, monkeypatch):
    """Installs a fake kubectl that prints the given text to stderr, and an empty JSON object to
    stdout.
    """

    def install_kubectl(answer, status=1):
        (tmp_path / "answer").write_text(answer)
        install_kubectl_script(
            tmp_path, monkeypatch, f"cat {tmp_path}/answer >&2\necho '{{}}'\nexit {status}"
        )

    return install_kubectl


def test_kubectl_warnings_of_a_write_are_shown_with_control_characters_replaced(
    kubectl_says, capsys
):
    kubectl_says("Warning: The name 'b\x1bb' is odd.", status=0)
    assert Kubectl().send_manifest("create", {}) == {}
    assert capsys.readouterr().err == "Warning: The name 'b\N{REPLACEMENT CHARACTER}b' is odd."


@pytest.mark.parametrize(("policy", "is_ours"), [("countersign-leaving", True), ("labels", False)])
def test_warning_of_our_own_policy_is_shown_without_saying_that_something_failed(
    kubectl_says, capsys, policy, is_ours
):
    prefix = f"Validation failed for ValidatingAdmissionPolicy '{policy}' with binding '{policy}': "
    kubectl_says(f"Warning: {prefix}without bob, too few are left.", status=0)
    Kubectl().run_streaming("delete", "reviewer", "bob")
    shown = "" if is_ours else prefix
    assert capsys.readouterr().err == f"Warning: {shown}without bob, too few are left."


@pytest.fixture
def kubectl_needs_terminal(tmp_path, monkeypatch):
    """Installs a kubectl that fails if it must read a manifest from stdin, and else prints it.

    Returns a function that lists its calls, and the temporary files that had a name meanwhile.
    """
    (tmp_path / "temporary").mkdir()
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path / "temporary"))
    script = f"""
        echo called >> {tmp_path}/calls; ls {tmp_path}/temporary >> {tmp_path}/calls
        while [ "$1" != -f ]; do shift; done
        [ "$2" = - ] || exec cat "$2"
        echo "error: exec plugin cannot support interactive mode: standard input is not a terminal" >&2
        exit 1"""
    install_kubectl_script(tmp_path, monkeypatch, script)
    return lambda: (tmp_path / "calls").read_text().split()


def test_manifest_goes_into_a_file_without_a_name_if_the_login_needs_the_terminal(
    kubectl_needs_terminal, monkeypatch
):
    monkeypatch.setattr(Kubectl, "_raw_api_path_prefix", "")
    secret = {"kind": "Secret", "stringData": {"password": "gehéim"}}
    assert Kubectl().send_manifest("create", secret) == secret
    assert Kubectl().send_raw_request("replace", "/api/v1/namespaces/a/secrets/b", secret) == secret
    Kubectl().try_creation(secret)
    assert kubectl_needs_terminal() == ["called"] * 6


@pytest.mark.parametrize("status", [0, 1])
def test_program_that_inherits_the_file_cannot_read_it_after_kubectl_has_ended(
    tmp_path, monkeypatch, status
):
    """The subshell stands for a browser that the login starts. It reads when the test lets it."""
    go, read = tmp_path / "go", tmp_path / "read"
    os.mkfifo(go)
    os.mkfifo(read)
    script = f"""
        while [ "$1" != -f ]; do shift; done
        [ "$2" != - ] || {{ echo "error: cannot support interactive mode" >&2; exit 1; }}
        (cat {go}; cat "$2" > {read}) > /dev/null 2>&1 &
        echo {{}}; exit {status}"""
    install_kubectl_script(tmp_path, monkeypatch, script)
    with suppress(KubectlError):
        Kubectl().send_manifest("create", {"kind": "Secret"})
    go.write_text("")
    assert read.read_text() == ""


def test_call_is_not_repeated_with_a_file_if_the_terminal_belongs_to_another_program(
    kubectl_needs_terminal,
):
    with pytest.raises(KubectlError, match="cannot support interactive mode"):
        Kubectl().without_stdin().send_manifest("create", {"kind": "Secret"})
    assert kubectl_needs_terminal() == ["called"]


def test_write_that_failed_for_another_reason_is_not_repeated(tmp_path, monkeypatch):
    install_kubectl_script(tmp_path, monkeypatch, f"echo called >> {tmp_path}/calls; exit 1")
    with pytest.raises(KubectlError):
        Kubectl().send_manifest("create", {"kind": "Secret"})
    assert (tmp_path / "calls").read_text() == "called\n"


@pytest.mark.parametrize("seconds", [0, 1.2])
def test_warnings_of_an_interactive_kubectl_command_are_shown_once(
    tmp_path, monkeypatch, capsys, seconds
):
    """Warnings appear immediately if the command keeps running, and otherwise when it exits."""
    install_kubectl_script(
        tmp_path,
        monkeypatch,
        f"echo 'Warning: it is gone for good' >&2\nsleep {seconds}\necho 'Warning: the last' >&2",
    )
    Kubectl().run_streaming("delete", "namespace", "shop")
    assert capsys.readouterr().err == "Warning: it is gone for good\nWarning: the last\n"


@pytest.mark.parametrize(
    ("answer", "told"),
    [
        (
            "The connection to the server localhost:8080 was refused - did you specify the right host or port?",
            "No cluster is configured",
        ),
        (
            'error: the server doesn\'t have a resource type "changerequests"',
            "Countersign is not installed on this cluster",
        ),
        (
            "error: You must be logged in to the server (Unauthorized)",
            "The API server does not accept your credentials. Log in again",
        ),
        (
            RBAC_DENIAL,
            f"{RBAC_DENIAL}\nAsk a cluster administrator for the ClusterRole countersign-reviewer",
        ),
        (
            WEBHOOK_DENIAL,
            "Agents cannot create Approvals, even with a valid signature. The reviewer has to create the Approval.",
        ),
        ("error: something new", "error: something new"),
        (
            "",
            "kubectl failed without an error message, probably because it was interrupted. Run the command again.",
        ),
    ],
)
def test_kubectl_error_is_translated_into_a_message_with_the_fix(kubectl_says, answer, told):
    kubectl_says(answer)
    with pytest.raises(KubectlError) as caught:
        Kubectl().run_json("get", "something")
    assert str(caught.value).startswith(told)
    assert caught.value.answer == answer
    assert caught.value.is_forbidden == ("(Forbidden)" in answer)


@pytest.mark.parametrize(
    ("answer", "passes"),
    [
        (
            "The connection to the server shop:6443 was refused - did you specify the right host or port?",
            True,
        ),
        ("Unable to connect to the server: dial tcp: lookup shop: no such host", True),
        ("Error from server (ServiceUnavailable): apiserver is shutting down", True),
        ("Error from server: etcdserver: leader changed", True),
        ("error: unexpected EOF", True),
        (RBAC_DENIAL, False),
        ("Error from server (NotFound): it is gone", False),
        ('error: the server doesn\'t have a resource type "changerequests"', False),
        ("error: You must be logged in to the server (Unauthorized)", False),
    ],
)
def test_only_transient_kubectl_errors_are_marked_as_retryable(kubectl_says, answer, passes):
    kubectl_says(answer)
    with pytest.raises(KubectlError) as caught:
        Kubectl().run_json("get", "something")
    assert caught.value.is_retryable is passes


@pytest.mark.parametrize(
    ("answer", "code", "fields"),
    [
        ('Code: Error from server (NotFound): secrets "db" not found', 404, []),
        ('error: failed to create token: serviceaccounts "kiro" not found', 404, []),
        ('error: context "kiro" not found', 0, []),
        (
            'The Job "a" is invalid: \n* spec.a: Required value\n* spec.b[0]: x',
            422,
            ["spec.a", "spec.b[0]"],
        ),
        ('The jobs "a" is invalid: : policy denied request: Error from server (NotFound)', 422, []),
    ],
)
def test_kubectls_text_becomes_a_status(answer, code, fields):
    status = KubectlError(answer, answer).status
    assert (status.code, status.invalid_fields) == (code, fields)


def test_kubectls_klog_lines_are_dropped_from_the_error_message(kubectl_says):
    log = 'E1222 13:09:14.809982    8143 memcache.go:265] "Unhandled Error" err="couldn\'t get current server API group list"\n'
    kubectl_says(f"{log}{log}The connection to the server shop was refused")
    with pytest.raises(KubectlError, match=r"^The connection to the server shop was refused$"):
        Kubectl().run_json("get", "something")


def test_interactive_kubectl_output_goes_directly_to_the_user(tmp_path, monkeypatch, capfd):
    """A deletion may take minutes, or prompt for confirmation."""
    install_kubectl_script(tmp_path, monkeypatch, "echo 'Do you want to continue?'")
    Kubectl().run_streaming("delete", "namespace", "shop", "-i")
    assert capfd.readouterr().out == "Do you want to continue?\n"


def test_missing_kubectl_raises_an_error_that_says_to_install_it(monkeypatch):
    monkeypatch.setenv("PATH", "")
    with pytest.raises(KubectlError, match="Install it"):
        Kubectl().run_json("get", "something")


@pytest.mark.parametrize(
    ("settings", "counts"),
    [
        pytest.param(
            "defaults: [{command: delete, options: [{name: interactive, default: 'true'}]}]",
            "off",
            id="a deletion would wait",
        ),
        pytest.param(
            "credentialPluginPolicy: DenyAll", "unset", id="which programs may log in still counts"
        ),
    ],
)
def test_users_kuberc_defaults_do_not_affect_the_plugins_kubectl_calls(
    settings, counts, tmp_path, monkeypatch
):
    (tmp_path / ".kube").mkdir()
    (tmp_path / ".kube/kuberc").write_text(settings)
    install_kubectl_script(tmp_path, monkeypatch, 'printf "${KUBERC:-unset}"')
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.delenv("KUBERC", raising=False)
    assert Kubectl().run_text("get") == counts
    assert Kubectl().with_kubeconfig("agent").run_text("get") == "unset", (
        "the agent's kubectl has them"
    )


@pytest.mark.parametrize(
    ("server", "version", "path"),
    [
        ("https://rancher/k8s/clusters/c-abc/", "v1.33.4", "/k8s/clusters/c-abc/api"),
        ("rancher:443/k8s/clusters/c-abc", "v1.32.1-eks-5d632ec", "/k8s/clusters/c-abc/api"),
        ("https://rancher/k8s/clusters/c-abc", "v1.34.0", "/api"),
        ("https://cluster:6443", "v1.33.4", "/api"),
    ],
)
def test_server_path_prefix_is_added_only_if_the_kubectl_version_drops_it(
    tmp_path, monkeypatch, server, version, path
):
    script = f"""case $1 in
        config) echo {server};;
        version) echo '{{"clientVersion": {{"gitVersion": "{version}"}}}}';;
        *) echo "[\\"$2\\"]";;
    esac"""
    install_kubectl_script(tmp_path, monkeypatch, script)
    assert Kubectl().send_raw_request("get", "/api") == [f"--raw={path}"]


@pytest.mark.parametrize(
    ("verb", "resource", "group", "names_the_role"),
    [
        ("list", "changerequests", "kube-countersign.dev", True),
        ("create", "approvals", "kube-countersign.dev", True),
        ("create", "reviewers", "kube-countersign.dev", False),
        ("list", "decisionlogsegments", "kube-countersign.dev", False),
        ("list", "deployments", "apps", False),
        ("create", "pods/portforward", "", False),
    ],
)
def test_forbidden_error_suggests_a_cluster_role_only_if_it_grants_the_missing_permission(
    kubectl_says, verb, resource, group, names_the_role
):
    kubectl_says(
        f'Error from server (Forbidden): x is forbidden: User "bob" cannot {verb} resource "{resource}" in API group "{group}"'
    )
    with pytest.raises(KubectlError, match="Ask a cluster administrator") as caught:
        Kubectl().run_json("get", "something")
    assert ("countersign-reviewer" in str(caught.value)) is names_the_role


def test_object_that_was_altered_in_reading_is_never_written_back(tmp_path, monkeypatch):
    (tmp_path / "object").write_bytes(b'{"metadata":{"uid":"1"},"data":{"a":"\xff"}}')
    install_kubectl_script(tmp_path, monkeypatch, f"cat {tmp_path}/object")
    place = ObjectLocation("apps", "v1", "controllerrevisions", "shop", "odd")
    live = Kubectl().send_raw_request("get", place.api_path)
    for document in (live, build_restore_manifest(place, live)):
        with pytest.raises(KubectlError, match="because it contains invalid Unicode"):
            Kubectl().send_raw_request("replace", place.api_path, document)
