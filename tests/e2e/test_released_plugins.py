"""Released plugins against today's webhook and operator, for each phrase that they parse.

api/sentences.py has the phrases. The plugins' source comes from this repository's history.
"""

import json
import subprocess
import sys
from dataclasses import replace

import pytest

from countersign.signatures.ssh_signature import CONFIRM
from tests.controlplane import chart, waiting
from tests.controlplane.api import path
from tests.controlplane.cluster import Cluster
from tests.controlplane.objects import DEFAULT, approval, build_deletion_review, manifest
from tests.controlplane.paths import ROOT, Layout
from tests.controlplane.progress import Progress
from tests.demo.person import ShellUser
from tests.support.authenticator import SoftwareAuthenticator

pytestmark = [
    pytest.mark.local_only(reason="changes the settings of a control plane of its own"),
    pytest.mark.nightly(reason="released plugins against today's cluster side"),
]
FIRST, SECOND, THIRD = RELEASES = ("588f86bd", "b34ebe07", "b96e007e")
each_release = pytest.mark.parametrize("release", RELEASES)
since_the_second = pytest.mark.parametrize("release", [SECOND, THIRD])

# Only the touch is replaced: the test creates the Approval, then writes a line to stdin.
DELETE_WITHOUT_A_TOUCH = """
import sys
from countersign.cli import confirm
def touch(cluster, names, *rest):
    print(*names, flush=True)
    return int(not sys.stdin.readline())
confirm.confirm = touch
sys.exit(confirm.delete_command(sys.argv[1:]))
"""
CLASSIFY_A_DENIAL = """
import sys
from countersign.cli.dry_deletion import Attempt
print(Attempt(503, sys.argv[1]).outcome.name)
"""
# With the username of a ServiceAccount, the plugin would not need the phrase.
WRITE_AS_AN_AGENT = """
import sys
from countersign.cli import kept_records
from countersign.workstation.kubectl import Kubectl
kept_records.username_of = lambda cluster: "kiro@example.com"
with kept_records.own_login(Kubectl([]), "undo"):
    Kubectl([]).text("annotate", "namespace", sys.argv[1], "note=x")
"""


@pytest.fixture(scope="module")
def sources(tmp_path_factory):
    folders = {}
    for release in RELEASES:
        command = ["git", "archive", release, "controller"]
        archive = subprocess.run(command, cwd=ROOT, capture_output=True, check=False)
        if archive.returncode:
            pytest.skip(f"this checkout lacks the commit {release}: git fetch --unshallow")
        folder = tmp_path_factory.mktemp(release)
        subprocess.run(["tar", "-x", "-C", folder], input=archive.stdout, check=True)
        folders[release] = folder / "controller"
    return folders


@pytest.fixture(scope="module")
def own(sources, tmp_path_factory):
    quiet = Progress(quiet=True)
    cluster = Cluster.up(
        "local", progress=quiet, layout=Layout(tmp_path_factory.mktemp("plugins") / "cluster")
    )
    yield cluster
    cluster.down(quiet)


class Plugin:
    """One released plugin, which any user of the cluster can run."""

    def __init__(self, cluster, source, folder):
        self.cluster, self.source, self.folder = cluster, source, folder

    def person(self, user):
        person = ShellUser.at(self.cluster.paths, user, self.folder / user)
        extra = {"PYTHONPATH": str(self.source), "PYTHONUNBUFFERED": "1"}
        return replace(person, environment={**person.environment, **extra})

    def run(self, user, command, **how):
        return self.person(user).run(f"python -m countersign {command}", **how)

    def start_script(self, user, script, *arguments):
        return subprocess.Popen(
            [sys.executable, "-c", script, *arguments],
            env=dict(self.person(user).environment),
            cwd=self.folder,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        )

    def run_script(self, user, script, *arguments):
        with self.start_script(user, script, *arguments) as process:
            return process.communicate(timeout=60)[0]

    def show(self, request):
        return " ".join(self.run("bob", f"show {request}").text.split())

    def doctor(self):
        return json.loads(self.run("admin", "doctor -o json 2>/dev/null").text)


@pytest.fixture
def plugin(own, sources, release, tmp_path):
    plugin = Plugin(own, sources[release], tmp_path)
    found = plugin.run_script("bob", "import countersign; print(countersign.__file__)")
    assert found.startswith(str(sources[release])), "today's package must not shadow it"
    return plugin


@each_release
def test_older_plugins_doctor_recognises_the_denial_and_shows_each_bypass_with_its_remedy(
    own, plugin, release
):
    own.namespace("proven")
    waiting.until(
        lambda: own.condition(path("agentidentities", "rogue"), "Held")["status"] == "False",
        "the operator was to report the bypasses",
    )
    report = plugin.doctor()
    assert report["inForce"], report
    checks = {each["message"]: each for each in report["findings"] if each["state"] == "check"}
    [impersonation] = [each for message, each in checks.items() if "CanImpersonate" in message]
    assert impersonation["remedy"] == "remove every verb that begins with impersonate."
    assert not any("CanEnterPods" in message for message in checks), "it is only indirect"
    if release != FIRST:
        assert any("can read the old values of Secrets" in message for message in checks)


@each_release
def test_older_plugins_doctor_recognises_the_audit_mode_warning(own, plugin):
    def set_mode(mode):
        own.send_with_approval(
            lambda: own.patch("alice", DEFAULT, {"spec": {"mode": mode}})
        ).passed()
        waiting.until(
            lambda: own.delete_namespace("kiro", probe, dry_run=True).ok is (mode == "Audit"),
            f"the mode was to be {mode}",
        )

    probe = own.namespace("audited")
    set_mode("Audit")
    try:
        finding = plugin.doctor()["findings"][0]["message"]
    finally:
        set_mode("Enforce")
    assert "is in Audit mode. An agent's deletion is recorded" in finding


@each_release
def test_older_plugin_does_not_mistake_an_internal_error_for_a_policy_denial(own, plugin):
    review = build_deletion_review(manifest("PersistentVolumeClaim", "data"))
    review["request"]["oldObject"]["metadata"] |= {"uid": "1", "namespace": "unknown"}
    review["request"] |= {
        "namespace": "unknown",
        "resource": {"group": "", "version": "v1", "resource": "persistentvolumeclaims"},
        "kind": {"group": "", "version": "v1", "kind": "PersistentVolumeClaim"},
    }
    message = own.review(review).body["response"]["status"]["message"]
    assert plugin.run_script("admin", CLASSIFY_A_DENIAL, message) == "UNDECIDED\n", message


@each_release
def test_older_plugin_shows_what_can_be_restored_and_approves_the_request(own, plugin, release):
    namespace = own.namespace()
    own.create_load_balancer(namespace)
    request = own.delete_namespace("kiro", namespace).held()
    own.wait_for_status(request, lambda status: "review" in status, "its review")
    shown = plugin.show(request)
    if release == FIRST:
        assert "Kept for 7d after the deletion: every object in it" in shown
    else:
        assert "Can be brought back" in shown
        assert "any accounts, policies" not in shown, "it did not recognise `every object`"
    assert f"load balancer {namespace}/front" in shown.partition("Lost for good")[2]
    ran = plugin.run("bob", f"approve {request}", answers=[("name of the target: ", namespace)])
    assert ran.code == 0, ran.text
    own.wait_for(request, "Approved")
    if release != FIRST:
        assert "Can be brought back" in plugin.show(request)
    ran = plugin.run("kiro", f"wait {request} -- kubectl delete namespace {namespace} --wait=false")
    assert ran.code == 0, ran.text


@since_the_second
def test_older_plugins_show_command_recognises_a_restored_deletion(own, plugin):
    namespace, request = own.create_approved_deletion()
    own.wait_for(request, "Approved")
    own.delete_namespace("kiro", namespace).passed()
    own.api.wait_gone(path("namespaces", namespace))
    ran = plugin.run("admin", f"undo {namespace} --yes")
    assert ran.code == 0, ran.text
    own.wait_for_status(request, lambda status: status["retention"]["restoredAt"], "the restore")
    shown = plugin.show(request)
    assert "Brought back at" in shown
    assert "Lost for good" not in shown


@since_the_second
def test_older_plugins_wait_command_recognises_that_the_target_was_deleted(own, plugin):
    namespace = own.namespace()
    request = own.delete_namespace("kiro", namespace).held()
    own.delete_namespace("admin", namespace).passed()
    assert own.wait_for(request, "Expired")["cause"] == "TargetDeleted"
    assert "Nobody has said no" in plugin.run("kiro", f"wait {request}").text


@since_the_second
def test_older_plugins_approve_command_hides_the_raw_error_when_retaining_data_fails(own, plugin):
    quotas = f"/api/v1/namespaces/{chart.NAMESPACE}/resourcequotas"
    request = own.delete_namespace("kiro", own.namespace()).held()
    own.wait_for_status(request, lambda status: "review" in status, "its review")
    record = manifest("ConfigMap", "probe")
    with own.api.kept(quotas, manifest("ResourceQuota", "full", {"hard": {"configmaps": "0"}})):
        waiting.until(
            lambda: (
                "quota"
                in own.send(
                    "admin",
                    "POST",
                    path("configmaps", namespace=chart.NAMESPACE),
                    record,
                    dry_run=True,
                ).message
            ),
            "the quota was to be enforced",
        )
        shown = plugin.run("bob", f"approve {request}", answers=[("[y/N] ", "y")]).text
        assert own.wait_for(request, "Pending")["cause"] == "RetentionFailed"
    assert "and that failed. It tries again." in shown
    assert "quota" not in shown


@since_the_second
def test_older_plugin_tells_a_denied_agent_to_ask_a_person(plugin):
    said = plugin.run_script("rogue", WRITE_AS_AN_AGENT, chart.NAMESPACE)
    assert "Agents cannot do this. Ask the person you work for" in said


@each_release
def test_older_plugins_delete_command_confirms_the_request_and_waits_until_data_is_retained(
    own, plugin, release
):
    key, username = SoftwareAuthenticator(), f"dora-{release}@example.com"
    user = own.new_human(username, role="cluster-admin")
    keys = [{"name": "touch", "publicKey": key.public_key.strip()}]
    own.register(manifest("Reviewer", user, {"usernames": [username], "confirmingKeys": keys}))
    with own.protected(protect_from="People") as environment:
        url, confirming = (
            path("protectedenvironments", environment),
            {"spec": {"peopleConfirm": True}},
        )
        own.send_with_approval(lambda: own.patch("alice", url, confirming)).passed()
        namespace = own.inside(environment)
        waiting.until(
            lambda: "TOUCH" in own.delete_namespace(user, namespace).message,
            "a touch was to be enough",
        )
        arguments = ("namespace", namespace, "--wait=false")
        with plugin.start_script(user, DELETE_WITHOUT_A_TOUCH, *arguments) as deleting:
            request = next(line for line in deleting.stdout if line.startswith("delete-")).strip()
            body = approval(
                request, user, own.signature(key, own.request(request)["statement"], CONFIRM)
            )
            body["spec"]["decision"] = "Confirm"
            own.stop_operator()  # so that the data is not retained yet
            try:
                own.send(user, "POST", path("approvals"), body).passed()
                waiting.until(
                    lambda: "TOUCH" not in own.delete_namespace(user, namespace).message,
                    "the webhook was to see the confirmation",
                )
                print(file=deleting.stdin, flush=True)
                assert any("first keeps the data" in line for line in deleting.stdout)
            finally:
                own.start_operator()
            assert f'namespace "{namespace}" deleted' in deleting.stdout.read()


@pytest.mark.parametrize("release", [THIRD])
def test_older_plugins_suspend_and_doctor_commands_recognise_a_suspended_agent(own, plugin):
    url = path("agentidentities", "rogue")
    try:
        assert "Suspended" in plugin.run("admin", "suspend rogue").text
        waiting.until(
            lambda: own.api.get(url)["status"].get("enforcedSuspension"),
            "the operator was to prove the suspension",
        )
        findings = plugin.doctor()["findings"]
        [suspension] = [each for each in findings if "rogue: Suspended by" in each["message"]]
        assert suspension["state"] == "check", suspension
    finally:
        assert plugin.run("admin", "resume rogue").code == 0
