"""Released plugins against today's webhook and operator, for each phrase that they parse.

api/sentences.py has the phrases. The plugins' source comes from this repository's history.
"""

from typing import NamedTuple

import pytest

from countersign.signatures.ssh_signature import CONFIRM
from tests.compatibility.released import LATEST, unpack
from tests.controlplane import chart, waiting
from tests.controlplane.api import path
from tests.controlplane.cluster import Cluster
from tests.controlplane.objects import DEFAULT, approval, build_deletion_review, manifest
from tests.controlplane.paths import Layout
from tests.controlplane.progress import Progress
from tests.e2e._versions import Plugin
from tests.support.authenticator import SoftwareAuthenticator

pytestmark = pytest.mark.local_only(reason="changes the settings of a control plane of its own")
EARLIER = (
    "588f86bd",
    "b34ebe07",
    "b96e007e",
    "b1e2c373",
    "2fe7840f",
    "772cfd4c",
    "78ced0c6",
    "47bd14f5",
    "9926b485",
    "47a7c422",
    "d65a1d59",
    "68731625",
    "dea96f50",
)
FIRST, SECOND, THIRD, FOURTH, FIFTH, SIXTH = EARLIER[:6]


def since(release):
    """Runs a test with this release and each later one. Only the latest runs every time."""
    nightly = pytest.mark.nightly(reason="earlier plugins against today's cluster side")
    earlier = [pytest.param(each, marks=nightly) for each in EARLIER[EARLIER.index(release) :]]
    return pytest.mark.parametrize("release", [*earlier, LATEST])


each_release = since(FIRST)
since_the_second = since(SECOND)


class Dialect(NamedTuple):
    """What a plugin prints, and the scripts that call its functions."""

    reads_secrets: str
    restorable: str
    restored: str
    lost: str
    not_rejected: str
    retention_failed: str
    retaining: str
    ask_a_person: str
    delete_without_a_touch: str
    """Only the touch is replaced: the test creates the Approval, then writes a line to stdin."""
    classify_a_denial: str
    write_as_an_agent: str
    """With the username of a ServiceAccount, the plugin would not need the phrase."""


OLD_DIALECT = Dialect(
    reads_secrets="can read the old values of Secrets",
    restorable="Can be brought back",
    restored="Brought back at",
    lost="Lost for good",
    not_rejected="Nobody has said no",
    retention_failed="and that failed. It tries again.",
    retaining="first keeps the data",
    ask_a_person="Agents cannot do this. Ask the person you work for",
    delete_without_a_touch="""
import sys
from countersign.cli import confirm
def touch(cluster, names, *rest):
    print(*names, flush=True)
    return int(not sys.stdin.readline())
confirm.confirm = touch
sys.exit(confirm.delete_command(sys.argv[1:]))
""",
    classify_a_denial="""
import sys
from countersign.cli.dry_deletion import Attempt
print(Attempt(503, sys.argv[1]).outcome.name)
""",
    write_as_an_agent="""
import sys
from countersign.cli import kept_records
from countersign.workstation.kubectl import Kubectl
kept_records.username_of = lambda cluster: "kiro@example.com"
with kept_records.own_login(Kubectl([]), "undo"):
    Kubectl([]).text("annotate", "namespace", sys.argv[1], "note=x")
""",
)
NEW_DIALECT = Dialect(
    reads_secrets="can read the recorded previous values of Secrets",
    restorable="Restorable",
    restored="Restored at",
    lost="Permanently lost",
    not_rejected="nobody rejected it",
    retention_failed="could not retain the data yet",
    retaining="Waiting until Countersign has retained the data",
    ask_a_person="Agents may not run this command. Ask the person you work for",
    delete_without_a_touch="""
import sys
from countersign.cli.commands import confirm
def touch(cluster, names, *rest):
    print(*names, flush=True)
    return int(not sys.stdin.readline())
confirm.confirm_requests = touch
sys.exit(confirm.delete_command(sys.argv[1:]))
""",
    classify_a_denial="""
import sys
from countersign.cli.dry_run_deletion import DeletionAttempt
print(DeletionAttempt(503, sys.argv[1]).outcome.name)
""",
    write_as_an_agent="""
import sys
from countersign.cli.kubectl import Kubectl
from countersign.features.undo.cli import retained_records
retained_records.fetch_username = lambda cluster: "kiro@example.com"
with retained_records.explain_permission_errors(Kubectl([]), "undo"):
    Kubectl([]).run_text("annotate", "namespace", sys.argv[1], "note=x")
""",
)


@pytest.fixture
def dialect(release):
    if release in (FIRST, SECOND, THIRD):
        return OLD_DIALECT
    if release in (FOURTH, FIFTH):
        return NEW_DIALECT
    # 772cfd4c moved the function into another module, and 78ced0c6 renamed another one.
    script = NEW_DIALECT.write_as_an_agent.replace("retained_records", "dialog")
    if release != SIXTH:
        script = script.replace("fetch_username", "read_username")
    dialect = NEW_DIALECT._replace(write_as_an_agent=script)
    if release in EARLIER[: EARLIER.index("d65a1d59") + 1]:
        return dialect
    dialect = dialect._replace(restored="An undo began at")
    if release == "68731625":
        return dialect
    # dea96f50 sorted the plugin's modules into folders.
    return dialect._replace(
        classify_a_denial=dialect.classify_a_denial.replace(
            "cli.dry_run_deletion", "cli.cluster.dry_run_deletion"
        ),
        write_as_an_agent=script.replace("cli.kubectl", "cli.cluster.kubectl"),
    )


@pytest.fixture(scope="module")
def own(tmp_path_factory):
    quiet = Progress(quiet=True)
    cluster = Cluster.up(
        "local", progress=quiet, layout=Layout(tmp_path_factory.mktemp("plugins") / "cluster")
    )
    yield cluster
    cluster.down(quiet)


@pytest.fixture
def plugin(own, release, tmp_path, tmp_path_factory):
    tree = tmp_path_factory.getbasetemp() / release  # The tests of one release share its bytecode.
    if not tree.exists():
        unpack(release, tree)
    return Plugin(own, tree / "controller", tmp_path)


@each_release
def test_older_plugins_doctor_recognises_the_denial_and_shows_each_bypass_with_its_remedy(
    own, plugin, release, dialect
):
    own.namespace("proven")
    waiting.until(
        lambda: own.condition(path("agentidentities", "rogue"), "Held")["status"] == "False",
        "the operator was to report the bypasses",
    )
    report = plugin.doctor()
    assert report["inForce"], report
    checks = {
        message: each
        for each in report["findings"]
        if each["state"] == "check"
        for message in (each["message"], *each.get("details", ()))
    }
    [impersonation] = [each for message, each in checks.items() if "CanImpersonate" in message]
    # Since 2fe7840f, the bypasses that RBAC grants to one agent share a remedy.
    assert impersonation["remedy"].startswith(
        "remove every verb that begins with impersonate."
        if release in (FIRST, SECOND, THIRD, FOURTH)
        else "remove the agent from the role bindings named above"
    )
    assert not any("CanEnterPods" in message for message in checks), "it is only indirect"
    if release != FIRST:
        assert any(dialect.reads_secrets in message for message in checks)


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
def test_older_plugin_does_not_mistake_an_internal_error_for_a_policy_denial(own, plugin, dialect):
    review = build_deletion_review(manifest("PersistentVolumeClaim", "data"))
    review["request"]["oldObject"]["metadata"] |= {"uid": "1", "namespace": "unknown"}
    review["request"] |= {
        "namespace": "unknown",
        "resource": {"group": "", "version": "v1", "resource": "persistentvolumeclaims"},
        "kind": {"group": "", "version": "v1", "kind": "PersistentVolumeClaim"},
    }
    message = own.review(review).body["response"]["status"]["message"]
    assert plugin.run_script("admin", dialect.classify_a_denial, message) == "UNDECIDED\n", message


@each_release
def test_older_plugin_shows_what_can_be_restored_and_approves_the_request(
    own, plugin, release, dialect
):
    namespace = own.namespace()
    own.create_load_balancer(namespace)
    request = own.delete_namespace("kiro", namespace).held()
    own.wait_for_status(request, lambda status: "review" in status, "its review")
    shown = plugin.show(request)
    if release == FIRST:
        assert "Kept for 7d after the deletion: every object in it" in shown
    else:
        assert dialect.restorable in shown
        assert "any accounts, policies" not in shown, "it did not recognise `every object`"
    assert f"load balancer {namespace}/front" in shown.partition(dialect.lost)[2]
    ran = plugin.run("bob", f"approve {request}", answers=[("name of the target: ", namespace)])
    assert ran.code == 0, ran.text
    own.wait_for(request, "Approved")
    if release != FIRST:
        assert dialect.restorable in plugin.show(request)
    ran = plugin.run("kiro", f"wait {request} -- kubectl delete namespace {namespace} --wait=false")
    assert ran.code == 0, ran.text


@since_the_second
def test_older_plugins_show_command_recognises_a_restored_deletion(own, plugin, dialect):
    namespace, request = own.create_approved_deletion()
    own.wait_for(request, "Approved")
    own.delete_namespace("kiro", namespace).passed()
    own.api.wait_gone(path("namespaces", namespace))
    ran = plugin.run("admin", f"undo {namespace} --yes")
    assert ran.code == 0, ran.text
    own.wait_for_status(request, lambda status: status["retention"]["restoredAt"], "the restore")
    shown = plugin.show(request)
    assert dialect.restored in shown
    assert dialect.lost not in shown


@since_the_second
def test_older_plugins_wait_command_recognises_that_the_target_was_deleted(own, plugin, dialect):
    namespace = own.namespace()
    request = own.delete_namespace("kiro", namespace).held()
    own.delete_namespace("admin", namespace).passed()
    assert own.wait_for(request, "Expired")["cause"] == "TargetDeleted"
    assert dialect.not_rejected in plugin.run("kiro", f"wait {request}").text


@since_the_second
def test_older_plugins_approve_command_hides_the_raw_error_when_retaining_data_fails(
    own, plugin, dialect
):
    quotas = f"/api/v1/namespaces/{chart.NAMESPACE}/resourcequotas"
    request = own.delete_namespace("kiro", own.namespace()).held()
    own.wait_for_status(request, lambda status: "review" in status, "its review")
    record = manifest("ConfigMap", "probe")
    with own.api.temporary(
        quotas, manifest("ResourceQuota", "full", {"hard": {"configmaps": "0"}})
    ):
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
    assert dialect.retention_failed in shown
    assert "quota" not in shown


@since_the_second
def test_older_plugin_tells_a_denied_agent_to_ask_a_person(plugin, dialect):
    said = plugin.run_script("rogue", dialect.write_as_an_agent, chart.NAMESPACE)
    assert dialect.ask_a_person in said


@each_release
def test_older_plugins_delete_command_confirms_the_request_and_waits_until_data_is_retained(
    own, plugin, release, dialect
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
        with plugin.start_script(user, dialect.delete_without_a_touch, *arguments) as deleting:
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
                assert any(dialect.retaining in line for line in deleting.stdout)
            finally:
                own.start_operator()
            assert f'namespace "{namespace}" deleted' in deleting.stdout.read()


@since(THIRD)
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
