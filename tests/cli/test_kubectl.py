"""What people read where kubectl fails. Its answers are those of kubectl 1.36."""

import pytest

from countersign.cli.kubectl import Kubectl, KubectlError
from tests.support.fake_kubectl import install

RBAC = (
    'Error from server (Forbidden): reviewers.kube-countersign.dev is forbidden: User "eve" cannot list resource "reviewers" '
    'in API group "kube-countersign.dev" at the cluster scope'
)
OURS = (
    'Error from server (Forbidden): error when creating "STDIN": admission webhook "approvals.kube-countersign.dev" denied the request: '
    "Agents cannot create Approvals, even with a valid signature. The reviewer has to create the Approval."
)


@pytest.fixture
def kubectl_says(tmp_path, monkeypatch):
    """A kubectl that prints this as its error, and an empty object as its answer."""

    def says(answer, status=1):
        (tmp_path / "answer").write_text(answer)
        install(tmp_path, monkeypatch, f"cat {tmp_path}/answer >&2\necho '{{}}'\nexit {status}")

    return says


def test_warnings_of_a_write_are_shown(kubectl_says, capsys):
    kubectl_says("Warning: The name 'b\x1bb' is odd.", status=0)
    assert Kubectl().write("create", {}) == {}
    assert capsys.readouterr().err == "Warning: The name 'b\N{REPLACEMENT CHARACTER}b' is odd."


@pytest.mark.parametrize("seconds", [0, 1.2])
def test_warnings_of_a_command_that_the_person_sees_are_shown_once(
    tmp_path, monkeypatch, capsys, seconds
):
    """At once if it goes on, otherwise at its end."""
    install(
        tmp_path,
        monkeypatch,
        f"echo 'Warning: it is gone for good' >&2\nsleep {seconds}\necho 'Warning: the last' >&2",
    )
    Kubectl().show("delete", "namespace", "shop")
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
        (RBAC, f"{RBAC}\nAsk a cluster administrator for the ClusterRole countersign-reviewer"),
        (
            OURS,
            "Agents cannot create Approvals, even with a valid signature. The reviewer has to create the Approval.",
        ),
        ("error: something new", "error: something new"),
        (
            "",
            "kubectl failed without an error message, probably because it was interrupted. Run the command again.",
        ),
    ],
)
def test_an_error_names_the_remedy(kubectl_says, answer, told):
    kubectl_says(answer)
    with pytest.raises(KubectlError) as caught:
        Kubectl().read("get", "something")
    assert str(caught.value).startswith(told)
    assert caught.value.answer == answer
    assert caught.value.forbidden == ("(Forbidden)" in answer)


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
        (RBAC, False),
        ("Error from server (NotFound): it is gone", False),
        ('error: the server doesn\'t have a resource type "changerequests"', False),
        ("error: You must be logged in to the server (Unauthorized)", False),
    ],
)
def test_which_errors_may_pass(kubectl_says, answer, passes):
    kubectl_says(answer)
    with pytest.raises(KubectlError) as caught:
        Kubectl().read("get", "something")
    assert caught.value.may_pass is passes


def test_kubectls_own_log_is_no_error_message(kubectl_says):
    log = 'E1222 13:09:14.809982    8143 memcache.go:265] "Unhandled Error" err="couldn\'t get current server API group list"\n'
    kubectl_says(f"{log}{log}The connection to the server shop was refused")
    with pytest.raises(KubectlError, match=r"^The connection to the server shop was refused$"):
        Kubectl().read("get", "something")


def test_a_person_sees_the_output_itself(tmp_path, monkeypatch, capfd):
    """A deletion may take minutes, or ask first."""
    install(tmp_path, monkeypatch, "echo 'Do you want to continue?'")
    Kubectl().show("delete", "namespace", "shop", "-i")
    assert capfd.readouterr().out == "Do you want to continue?\n"


def test_there_is_no_kubectl(monkeypatch):
    monkeypatch.setenv("PATH", "")
    with pytest.raises(KubectlError, match="Install it"):
        Kubectl().read("get", "something")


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
def test_the_persons_defaults_for_kubectl_do_not_change_our_calls(
    settings, counts, tmp_path, monkeypatch
):
    (tmp_path / ".kube").mkdir()
    (tmp_path / ".kube/kuberc").write_text(settings)
    install(tmp_path, monkeypatch, 'printf "${KUBERC:-unset}"')
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.delenv("KUBERC", raising=False)
    assert Kubectl().text("get") == counts
    assert Kubectl().logged_in_by("agent").text("get") == "unset", "the agent's kubectl has them"


@pytest.mark.parametrize(
    ("server", "version", "path"),
    [
        ("https://rancher/k8s/clusters/c-abc/", "v1.33.4", "/k8s/clusters/c-abc/api"),
        ("rancher:443/k8s/clusters/c-abc", "v1.32.1-eks-5d632ec", "/k8s/clusters/c-abc/api"),
        ("https://rancher/k8s/clusters/c-abc", "v1.34.0", "/api"),
        ("https://cluster:6443", "v1.33.4", "/api"),
    ],
)
def test_the_servers_path_is_added_only_where_kubectl_drops_it(
    tmp_path, monkeypatch, server, version, path
):
    script = f"""case $1 in
        config) echo {server};;
        version) echo '{{"clientVersion": {{"gitVersion": "{version}"}}}}';;
        *) echo "[\\"$2\\"]";;
    esac"""
    install(tmp_path, monkeypatch, script)
    assert Kubectl().raw("get", "/api") == [f"--raw={path}"]


@pytest.mark.parametrize(
    ("verb", "resource", "group", "names_the_role"),
    [
        ("list", "changerequests", "kube-countersign.dev", True),
        ("create", "approvals", "kube-countersign.dev", True),
        ("create", "reviewers", "kube-countersign.dev", False),
        ("list", "deployments", "apps", False),
        ("create", "pods/portforward", "", False),
    ],
)
def test_a_cluster_role_is_suggested_only_if_it_grants_the_request(
    kubectl_says, verb, resource, group, names_the_role
):
    kubectl_says(
        f'Error from server (Forbidden): x is forbidden: User "bob" cannot {verb} resource "{resource}" in API group "{group}"'
    )
    with pytest.raises(KubectlError, match="Ask a cluster administrator") as caught:
        Kubectl().read("get", "something")
    assert ("countersign-reviewer" in str(caught.value)) is names_the_role
