"""Tests for `kubectl countersign undo`, which restores what was deleted with approval."""

import base64
import gzip
import io
import json
import re

import pytest

from countersign.cli.cluster.kubectl import KubectlError
from countersign.cli.console.program_name import get_program_name
from countersign.cli.console.terminal import NoTerminalError, Terminal
from countersign.features.undo.cli.dialog import explain_permission_errors
from countersign.features.undo.cli.listing.restorable import print_restorable_deletions
from countersign.features.undo.cli.read.history_store import NO_HISTORY
from countersign.kube.document import get_string
from countersign.kube.errors import CountersignError
from countersign.kube.times import render_time
from tests.features.undo.cli._deletions import find_arguments
from tests.features.undo.cli._retained import (
    HOME,
    LATER,
    UNDO,
    UNDONE,
    FakeRetentionCluster,
    build_manifest,
    run_undo,
)
from tests.support.objects import HOUR, NOW

KIRO = "system:serviceaccount:agents:kiro"
OLD = {"data-0": "pv-payments-1-0", "data-1": "pv-payments-1-1"}


@pytest.fixture
def cluster(monkeypatch):
    return FakeRetentionCluster(monkeypatch)


def test_undo_lists_the_restorable_deletions(cluster):
    cluster.add_retained_deletion()
    cluster.add_retained_deletion("alive", is_made=False)
    cluster.objects["configmaps", HOME, cluster.add_retained_deletion("back", claims=0)][
        "metadata"
    ]["annotations"][UNDONE] = render_time(NOW)
    print_restorable_deletions(cluster, cluster.build_interactive_terminal(), LATER)
    assert [re.split("  +", line) for line in cluster.shown.splitlines()] == [
        ["DELETED", "BY", "WHAT", "TIME LEFT", "COMMAND"],
        [
            "23h ago",
            "unknown (approved by bob)",
            "namespace payments with 2 volumes, 100 GiB",
            "6d",
            f"{get_program_name()} undo payments",
        ],
        [NO_HISTORY],
    ]


def test_each_name_in_the_undo_list_identifies_its_own_deletion(cluster):
    """`undo payments` selects the newest deletion, even if that has already been undone."""
    first, second, undone = (
        cluster.add_retained_deletion(number=number, claims=0) for number in (1, 2, 3)
    )
    print_restorable_deletions(cluster, cluster.build_interactive_terminal(), LATER)
    assert find_arguments(cluster.shown) == ["payments", second, first]
    cluster.objects["configmaps", HOME, undone]["metadata"]["annotations"][UNDONE] = render_time(
        NOW
    )
    print_restorable_deletions(cluster, cluster.build_interactive_terminal(), LATER)
    assert find_arguments(cluster.shown)[3:] == [second, first]


def test_undo_ignores_a_record_forged_in_another_namespace(cluster):
    """Otherwise `undo` would create the forged record's objects with a human's permissions."""
    record = cluster.objects.pop(("configmaps", HOME, cluster.add_retained_deletion()))
    record["metadata"]["namespace"] = "agents"
    cluster.put(record)
    with pytest.raises(
        CountersignError, match="No recorded change or retained deletion matches 'payments'"
    ):
        run_undo(cluster, cluster.build_interactive_terminal(), "payments", LATER)


def test_undo_restores_the_namespace_with_its_volumes_and_workloads(cluster):
    record = cluster.add_retained_deletion()
    assert run_undo(cluster, cluster.build_interactive_terminal("y"), "payments", LATER) == 0
    assert cluster.get_bound_pvcs() == OLD
    assert cluster.get_objects_by_name("deployments")["api"]["spec"] == {"replicas": 4}
    uid = cluster.get_objects_by_name("namespaces")["payments"]["metadata"]["uid"]
    assert cluster.get_objects_by_name("configmaps")[record]["metadata"]["annotations"] == {
        UNDO: uid
    }
    facts = cluster.shown.partition("Restore it?")[0]
    assert (
        "Restores         2 volumes, 100 GiB\n                 PVC payments/data-0, 50Gi\n" in facts
    )
    assert "Not restorable   Secrets\n" in facts
    assert "Namespace payments is restored." in cluster.shown


def test_undo_lists_pvcs_instead_of_getting_each_by_name(cluster, monkeypatch):
    """The command polls many times."""
    cluster.add_retained_deletion(claims=40)
    sent = []
    send = cluster.send_raw_request
    monkeypatch.setattr(cluster, "send_raw_request", lambda *call: sent.append(call) or send(*call))
    assert run_undo(cluster, cluster.build_interactive_terminal("y"), "payments", LATER) == 0
    assert len(cluster.get_bound_pvcs()) == 40
    assert [call for call in sent if call[0] == "get" and "/persistentvolumes/" in call[1]] == []
    assert [call for call in sent if call[0] == "get" and "claims/" in call[1]] == []


def test_undo_changes_nothing_without_confirmation(cluster):
    cluster.add_retained_deletion()
    with pytest.raises(CountersignError, match="Nothing was changed"):
        run_undo(cluster, cluster.build_interactive_terminal("n"), "payments", LATER)
    with pytest.raises(NoTerminalError, match="To continue without a prompt, add --yes"):
        run_undo(cluster, Terminal(io.StringIO()), "payments", LATER)
    assert cluster.written == []


@pytest.mark.parametrize("by", [KIRO, "person:mallory"])
def test_undo_into_a_namespace_recreated_by_others_needs_extra_confirmation(cluster, by):
    cluster.add_retained_deletion()
    # The clocks may differ.
    cluster.namespace("payments", by=by, created=render_time(LATER if by == KIRO else NOW))
    with pytest.raises(CountersignError, match="Nothing was changed"):
        run_undo(cluster, cluster.build_interactive_terminal("n"), "payments", LATER, yes=True)
    assert f"{by.removeprefix('person:')} created a new namespace named payments " in cluster.shown
    with pytest.raises(NoTerminalError, match="To continue without a prompt, add --into-existing"):
        run_undo(cluster, Terminal(io.StringIO()), "payments", LATER, yes=True)
    assert cluster.written == []
    assert (
        run_undo(cluster, Terminal(io.StringIO()), "payments", LATER, yes=True, into_existing=True)
        == 0
    )
    assert cluster.get_bound_pvcs() == OLD


@pytest.mark.parametrize("writes", range(1, 6))
def test_interrupted_undo_resumes_when_run_again(cluster, writes):
    """Between creating the namespace and annotating it, `undo` cannot tell who created it, so it
    asks the user once more.
    """
    cluster.add_retained_deletion()
    left = [None] * writes

    def interrupt():
        left.pop()
        if not left:
            cluster.on_write = lambda: None
            raise KeyboardInterrupt

    cluster.on_write = interrupt
    with pytest.raises(KeyboardInterrupt):
        run_undo(cluster, cluster.build_interactive_terminal("y"), "payments", LATER)
    answers = ["y", "y"] if writes == 2 else ["y"]
    assert (
        run_undo(
            cluster,
            cluster.build_interactive_terminal(*answers),
            "payments",
            LATER,
        )
        == 0
    )
    assert cluster.get_bound_pvcs() == OLD
    assert "api" in cluster.get_objects_by_name("deployments")


def test_undo_leaves_existing_objects_unchanged(cluster):
    cluster.add_retained_deletion()
    cluster.namespace("payments")
    cluster.put(build_manifest("PersistentVolumeClaim", "data-0", "payments", volumeName="new"))
    cluster.put(build_manifest("Deployment", "api", "payments", "apps/v1", replicas=1))
    assert (
        run_undo(
            cluster,
            cluster.build_interactive_terminal(),
            "payments",
            LATER,
            yes=True,
            into_existing=True,
        )
        == 1
    )
    assert cluster.get_bound_pvcs() == {"data-1": OLD["data-1"]}
    assert cluster.get_objects_by_name("deployments")["api"]["spec"] == {"replicas": 1}
    assert (
        "payments/data-0, because a newer PVC has this name: the original volume pv-payments-1-0 is retained until"
        in cluster.shown
    )
    assert "countersign undo payments --into-existing --replace\n" in cluster.shown
    assert "Deployment payments/api, because a newer object has its name" in cluster.shown


@pytest.mark.parametrize("is_waiting", [False, True])
def test_undo_restores_a_single_pvc_into_its_namespace(cluster, is_waiting):
    """This also works if a StatefulSet has since created an unbound PVC with the same name."""
    claim = {
        "group": "",
        "resource": "persistentvolumeclaims",
        "namespace": "payments",
        "name": "data-0",
        "uid": "uid-payments-1-0",
    }
    cluster.add_retained_deletion(claims=1, target=claim)
    cluster.namespace("payments", created=render_time(NOW - HOUR))
    if is_waiting:
        cluster.put(
            build_manifest("PersistentVolumeClaim", "data-0", "payments", storageClassName="fast")
        )
    assert run_undo(cluster, cluster.build_interactive_terminal("y"), "payments/data-0", LATER) == 0
    assert cluster.get_bound_pvcs() == {"data-0": OLD["data-0"]}


def test_undo_restores_an_object_that_owned_pvcs_in_several_namespaces(cluster):
    owner = {
        "group": "kubeflow.org",
        "resource": "profiles",
        "namespace": "",
        "name": "team",
        "uid": "1",
    }
    volumes = [
        {
            "name": f"pv-{name}-1-0",
            "claim": f"{name}/data-0",
            "size": "50Gi",
            "uid": f"uid-{name}-1-0",
        }
        for name in ("one", "two")
    ]
    record = cluster.add_retained_deletion("one", claims=1, target=owner, volumes=volumes)
    assert run_undo(cluster, cluster.build_interactive_terminal("y"), "team", LATER) == 0
    namespaces = cluster.get_objects_by_name("namespaces")
    uids = [namespaces[name]["metadata"]["uid"] for name in sorted(namespaces)]
    assert cluster.get_objects_by_name("configmaps")[record]["metadata"]["annotations"][
        UNDO
    ] == ",".join(uids)
    assert len(uids) == 2


def test_undo_reports_a_pvc_that_fails_in_one_of_several_namespaces(cluster, monkeypatch):
    """Another namespace has a PVC with the same name."""
    owner = {
        "group": "kubeflow.org",
        "resource": "profiles",
        "namespace": "",
        "name": "team",
        "uid": "1",
    }
    record = cluster.objects[
        "configmaps", HOME, cluster.add_retained_deletion("one", claims=0, target=owner)
    ]
    claims = [
        build_manifest("PersistentVolumeClaim", "data", name, storageClassName="fast")
        for name in ("one", "two")
    ]
    record["binaryData"]["objects.json.gz"] = base64.b64encode(
        gzip.compress(json.dumps(claims).encode())
    ).decode()
    write = cluster.send_manifest

    def refusing(verb, document, *arguments):
        if verb == "create" and document["metadata"].get("namespace") == "two":
            raise KubectlError("exceeded quota", "Error from server (Forbidden): exceeded quota")
        return write(verb, document, *arguments)

    monkeypatch.setattr(cluster, "send_manifest", refusing)
    assert run_undo(cluster, cluster.build_interactive_terminal("y"), "team", LATER) == 1
    assert "two/data, because its step failed: exceeded quota" in cluster.shown


def test_undo_reports_a_deleted_volume_and_does_not_recreate_its_pvc(cluster):
    cluster.add_retained_deletion()
    del cluster.objects["persistentvolumes", "", OLD["data-0"]]
    cluster.run_controllers = lambda: None
    cluster.objects["persistentvolumes", "", OLD["data-1"]]["spec"]["claimRef"].pop("uid")
    with pytest.raises(
        CountersignError,
        match="Timed out after two minutes while waiting until all PVCs are bound to their original volumes",
    ):
        run_undo(cluster, cluster.build_interactive_terminal(), "payments", LATER, yes=True)
    assert (
        "payments/data-0, because its PersistentVolume no longer exists: pv-payments-1-0."
        in cluster.shown
    )
    assert list(cluster.get_objects_by_name("persistentvolumeclaims")) == ["data-1"], (
        "one without its volume would start empty"
    )


def test_repeated_undo_does_not_try_to_create_existing_objects(cluster):
    """Running kubectl once for each object would take minutes in a large namespace."""
    cluster.add_retained_deletion(claims=0)
    run_undo(cluster, cluster.build_interactive_terminal("y"), "payments", LATER)
    before = cluster.made
    assert run_undo(cluster, cluster.build_interactive_terminal("y"), "payments", LATER) == 0
    assert cluster.made == before


def test_undo_reports_workloads_that_the_user_may_not_read(cluster):
    cluster.add_retained_deletion()
    cluster.unreadable.add("deployments")
    assert run_undo(cluster, cluster.build_interactive_terminal("y"), "payments", LATER) == 1
    assert "Cannot undo Deployment payments/api, because you may not read it." in cluster.shown
    assert cluster.get_bound_pvcs() == OLD


def test_undo_reports_why_an_object_could_not_be_created(cluster):
    cluster.add_retained_deletion()
    cluster.refused["api"] = KubectlError(
        "The image is not signed.", "Error from server (Forbidden): …"
    )
    assert run_undo(cluster, cluster.build_interactive_terminal("y"), "payments", LATER) == 1
    assert "payments/api, because its step failed: The image is not signed." in cluster.shown
    assert "3 restored, 1 not undone" in cluster.shown
    assert cluster.get_bound_pvcs() == OLD


def test_undo_can_be_repeated_for_a_deletion_already_undone(cluster):
    record = cluster.add_retained_deletion()
    run_undo(cluster, cluster.build_interactive_terminal("y"), "payments", LATER)
    cluster.objects["configmaps", HOME, record]["metadata"]["annotations"][UNDONE] = render_time(
        LATER
    )
    del cluster.objects["deployments", "payments", "api"]
    assert run_undo(cluster, cluster.build_interactive_terminal("y"), "payments", LATER) == 0
    assert "api" in cluster.get_objects_by_name("deployments")
    for gone in (["data-1"], ["data-0", "data-1", "payments"]):
        cluster.objects = {key: each for key, each in cluster.objects.items() if key[2] not in gone}
        for name in OLD.keys() & gone:
            cluster.objects["persistentvolumes", "", OLD[name]]["status"]["phase"] = "Released"
        assert run_undo(cluster, cluster.build_interactive_terminal("y"), "payments", LATER) == 0
        assert cluster.get_bound_pvcs() == OLD


def test_undo_fails_for_a_deletion_that_never_happened(cluster):
    cluster.add_retained_deletion(is_made=False)
    with pytest.raises(
        CountersignError, match="Nothing was deleted with the approval for namespace payments"
    ):
        run_undo(cluster, cluster.build_interactive_terminal(), "payments", LATER)
    with pytest.raises(
        CountersignError, match="No recorded change or retained deletion matches 'shop'"
    ):
        run_undo(cluster, cluster.build_interactive_terminal(), "shop", LATER)


def add_surviving_pvc(cluster, number, **metadata):
    """Adds a PVC that the deletion has not reached yet, bound to its old volume."""
    there = build_manifest(
        "PersistentVolumeClaim", f"data-{number}", "payments", volumeName=OLD[f"data-{number}"]
    )
    there["metadata"] |= {"uid": f"uid-payments-1-{number}", **metadata}
    cluster.put(there | {"status": {"phase": "Bound"}})


def test_undo_restores_a_deleted_pvc_whose_namespace_still_exists(cluster):
    """The PVC's deletion was allowed because reviewers had approved the deletion of its namespace."""
    cluster.add_retained_deletion(is_made=False)
    add_surviving_pvc(cluster, 1)
    cluster.objects["persistentvolumes", "", OLD["data-0"]]["status"]["phase"] = "Released"
    print_restorable_deletions(cluster, cluster.build_interactive_terminal(), LATER)
    assert "namespace payments with 2 volumes, 100 GiB" in cluster.shown
    assert run_undo(cluster, cluster.build_interactive_terminal("y"), "payments", LATER) == 0
    assert cluster.get_bound_pvcs() == OLD
    with pytest.raises(CountersignError, match="Nothing was deleted"):
        run_undo(cluster, cluster.build_interactive_terminal(), "payments", LATER)


SET = {
    "group": "apps",
    "resource": "statefulsets",
    "namespace": "payments",
    "name": "db",
    "uid": "uid-db",
}


def test_undo_restores_an_object_that_was_deleted_with_its_pvcs_orphaned(cluster):
    """The owner was deleted with --cascade=orphan."""
    cluster.add_retained_deletion(claims=1, target=SET, is_made=False)
    add_surviving_pvc(cluster, 0)
    assert run_undo(cluster, cluster.build_interactive_terminal("y"), "payments/db", LATER) == 0
    assert cluster.get_bound_pvcs() == {"data-0": OLD["data-0"]}


@pytest.mark.parametrize(
    "metadata", [{"deletionTimestamp": render_time(NOW)}, {"ownerReferences": [{"uid": "uid-db"}]}]
)
def test_undo_waits_for_pvcs_that_are_deleted_after_their_owner(cluster, monkeypatch, metadata):
    cluster.add_retained_deletion(claims=1, target=SET)
    cluster.namespace("payments", created=render_time(NOW - HOUR))
    add_surviving_pvc(cluster, 0, **metadata)
    act = cluster.run_controllers

    def collect():
        if (
            get_string(
                cluster.objects.get(("persistentvolumeclaims", "payments", "data-0"), {}),
                "metadata",
                "uid",
            )
            == "uid-payments-1-0"
        ):
            del cluster.objects["persistentvolumeclaims", "payments", "data-0"]
        act()

    monkeypatch.setattr(cluster, "run_controllers", collect)
    assert run_undo(cluster, cluster.build_interactive_terminal("y"), "payments/db", LATER) == 0
    assert cluster.get_bound_pvcs() == {"data-0": OLD["data-0"]}


def test_undo_restores_the_newest_of_several_deletions(cluster):
    older = cluster.add_retained_deletion()
    cluster.add_retained_deletion(number=2)
    assert run_undo(cluster, cluster.build_interactive_terminal("y"), "payments", LATER) == 0
    assert cluster.get_bound_pvcs() == {"data-0": "pv-payments-2-0", "data-1": "pv-payments-2-1"}
    assert (
        f"2 deletions of payments are retained, and the newest is selected. To select an older one, use its name instead: {older}"
        in cluster.shown
    )


def test_undo_says_that_it_is_waiting_for_the_operator(cluster):
    cluster.add_retained_deletion()
    cluster.operator_works = False
    with pytest.raises(
        CountersignError,
        match=f"Check that Countersign's operator is running.* kubectl -n {HOME} get pods",
    ):
        run_undo(cluster, cluster.build_interactive_terminal("y"), "payments", LATER)
    assert "Waiting until the operator has made the volumes available ..." in cluster.shown
    cluster.operator_works = True
    assert run_undo(cluster, cluster.build_interactive_terminal("y"), "payments", LATER + HOUR) == 0


POLICY = "Error from server (Forbidden): configmaps \"x\" is forbidden: ValidatingAdmissionPolicy 'p' denied request: Agents write nothing"
RBAC = 'Error from server (Forbidden): configmaps "x" is forbidden: User "alice" cannot patch resource "configmaps" in API group ""'


@pytest.mark.parametrize(
    ("username", "answer", "told"),
    [
        (
            "eve",
            POLICY,
            "Agents may not run this command. Ask the person you work for to run: countersign undo payments",
        ),
        (
            "system:serviceaccount:agents:kiro",
            RBAC,
            f"{RBAC}\nAgents may not run this command. Ask the person",
        ),
        (
            "alice",
            RBAC,
            f"{RBAC}\nThis command uses your own credentials, which lack that permission.",
        ),
    ],
)
def test_undo_without_permission_explains_why_before_changing_anything(
    cluster, username, answer, told
):
    cluster.refused[cluster.add_retained_deletion()] = KubectlError(answer, answer)
    cluster.username = username
    with (
        pytest.raises(CountersignError) as caught,
        explain_permission_errors(cluster, "undo payments"),
    ):
        run_undo(cluster, cluster.build_interactive_terminal("y"), "payments", LATER)
    assert str(caught.value).startswith(told)
    assert cluster.written == []
