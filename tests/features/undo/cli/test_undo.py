"""`kubectl countersign undo`: what people signed away comes back."""

import base64
import gzip
import io
import json

import pytest

from countersign.cli.kubectl import KubectlError
from countersign.cli.terminal import NoTerminalError, Terminal
from countersign.features.undo.cli.retained_records import own_login
from countersign.features.undo.cli.undo import show_kept
from countersign.kube.document import text
from countersign.kube.errors import CountersignError
from countersign.kube.times import render_time
from tests.features.undo.cli._retained import (
    HOME,
    LATER,
    UNDO,
    UNDONE,
    KeepingCluster,
    manifest,
    undo,
)
from tests.support.objects import HOUR, NOW

KIRO = "system:serviceaccount:agents:kiro"
OLD = {"data-0": "pv-payments-1-0", "data-1": "pv-payments-1-1"}


@pytest.fixture
def cluster(monkeypatch):
    return KeepingCluster(monkeypatch)


def test_it_lists_what_can_come_back(cluster):
    cluster.keep()
    cluster.keep("alive", is_made=False)
    cluster.objects["configmaps", HOME, cluster.keep("back", claims=0)]["metadata"]["annotations"][
        UNDONE
    ] = render_time(NOW)
    show_kept(cluster, cluster.typing(), LATER)
    assert cluster.shown.splitlines()[:3] == [
        "NAME       RETAINED           DELETED   BY                                  APPROVED BY   TIME LEFT",
        "payments   2 volumes, 100Gi   23h ago   system:serviceaccount:agents:kiro   bob           6d",
        "",
    ]


def test_each_name_in_the_list_brings_back_its_own_row(cluster):
    """`undo payments` takes the newest deletion, also one that is undone already."""
    first, second, undone = (cluster.keep(number=number, claims=0) for number in (1, 2, 3))
    show_kept(cluster, cluster.typing(), LATER)
    assert [line.split()[0] for line in cluster.shown.splitlines()[1:4]] == [
        "payments",
        second,
        first,
    ]
    cluster.objects["configmaps", HOME, undone]["metadata"]["annotations"][UNDONE] = render_time(
        NOW
    )
    show_kept(cluster, cluster.typing(), LATER)
    assert [line.split()[0] for line in cluster.shown.splitlines()[7:9]] == [second, first]


def test_a_record_that_an_agent_has_forged_is_none(cluster):
    """Undo would create what it holds, with the rights of a person."""
    record = cluster.objects.pop(("configmaps", HOME, cluster.keep()))
    record["metadata"]["namespace"] = "agents"
    cluster.put(record)
    with pytest.raises(
        CountersignError, match="No recorded change or retained deletion matches 'payments'"
    ):
        undo(cluster, cluster.typing(), "payments", LATER)


def test_the_namespace_comes_back_with_its_data_and_what_ran_there(cluster):
    record = cluster.keep()
    assert undo(cluster, cluster.typing("y"), "payments", LATER) == 0
    assert cluster.bound() == OLD
    assert cluster.named("deployments")["api"]["spec"] == {"replicas": 4}
    uid = cluster.named("namespaces")["payments"]["metadata"]["uid"]
    assert cluster.named("configmaps")[record]["metadata"]["annotations"] == {UNDO: uid}
    facts = cluster.shown.partition("Restore it?")[0]
    assert (
        "Restores         2 volumes, 100Gi\n                 PVC payments/data-0, 50Gi\n" in facts
    )
    assert "Not restorable   Secrets\n" in facts
    assert "Namespace payments is restored." in cluster.shown


def test_many_claims_are_read_at_once(cluster, monkeypatch):
    """For names, kubectl needs a fifth of a second each, and the command looks many times."""
    cluster.keep(claims=40)
    asked, ask = list[int](), cluster.text
    monkeypatch.setattr(
        cluster, "text", lambda *arguments: asked.append(len(arguments)) or ask(*arguments)
    )
    assert undo(cluster, cluster.typing("y"), "payments", LATER) == 0
    assert len(cluster.bound()) == 40
    assert max(asked) < 20


def test_whoever_says_no_changes_nothing(cluster):
    cluster.keep()
    with pytest.raises(CountersignError, match="Nothing was changed"):
        undo(cluster, cluster.typing("n"), "payments", LATER)
    with pytest.raises(NoTerminalError, match="To continue without a prompt, add --yes"):
        undo(cluster, Terminal(io.StringIO()), "payments", LATER)
    assert cluster.written == []


@pytest.mark.parametrize("by", [KIRO, "person:mallory"])
def test_no_data_for_a_namespace_that_somebody_else_has_made_since(cluster, by):
    cluster.keep()
    # The clocks may differ.
    cluster.namespace("payments", by=by, created=render_time(LATER if by == KIRO else NOW))
    with pytest.raises(CountersignError, match="Nothing was changed"):
        undo(cluster, cluster.typing("n"), "payments", LATER, yes=True)
    assert f"{by.removeprefix('person:')} created a new namespace named payments " in cluster.shown
    with pytest.raises(NoTerminalError, match="To continue without a prompt, add --into-existing"):
        undo(cluster, Terminal(io.StringIO()), "payments", LATER, yes=True)
    assert cluster.written == []
    assert (
        undo(cluster, Terminal(io.StringIO()), "payments", LATER, yes=True, into_existing=True) == 0
    )
    assert cluster.bound() == OLD


@pytest.mark.parametrize("writes", range(1, 6))
def test_interrupted_the_same_line_goes_on(cluster, writes):
    """Between the making of the namespace and its mark, nobody can tell whose it is: so the person
    is asked once more.
    """
    cluster.keep()
    left = [None] * writes

    def interrupt():
        left.pop()
        if not left:
            cluster.on_write = lambda: None
            raise KeyboardInterrupt

    cluster.on_write = interrupt
    with pytest.raises(KeyboardInterrupt):
        undo(cluster, cluster.typing("y"), "payments", LATER)
    assert undo(cluster, cluster.typing("y", *["y"] * (writes == 2)), "payments", LATER) == 0
    assert cluster.bound() == OLD
    assert "api" in cluster.named("deployments")


def test_what_exists_is_left_as_it_is(cluster):
    cluster.keep()
    cluster.namespace("payments")
    cluster.put(manifest("PersistentVolumeClaim", "data-0", "payments", volumeName="new"))
    cluster.put(manifest("Deployment", "api", "payments", "apps/v1", replicas=1))
    assert undo(cluster, cluster.typing(), "payments", LATER, yes=True, into_existing=True) == 1
    assert cluster.bound() == {"data-1": OLD["data-1"]}
    assert cluster.named("deployments")["api"]["spec"] == {"replicas": 1}
    assert (
        "persistentvolumeclaims payments/data-0. A PVC of this name exists and is bound to another volume. The original volume pv-payments-1-0 is retained until"
        in cluster.shown
    )
    assert "run the same command with --replace" in cluster.shown
    assert "Not undone: deployments.apps payments/api: a newer object has its name" in cluster.shown


@pytest.mark.parametrize("is_waiting", [False, True])
def test_a_claim_comes_back_into_its_namespace(cluster, is_waiting):
    """Also one of that name without a volume, which a StatefulSet has made since."""
    claim = {
        "group": "",
        "resource": "persistentvolumeclaims",
        "namespace": "payments",
        "name": "data-0",
        "uid": "uid-payments-1-0",
    }
    cluster.keep(claims=1, target=claim)
    cluster.namespace("payments", created=render_time(NOW - HOUR))
    if is_waiting:
        cluster.put(
            manifest("PersistentVolumeClaim", "data-0", "payments", storageClassName="fast")
        )
    assert undo(cluster, cluster.typing("y"), "payments/data-0", LATER) == 0
    assert cluster.bound() == {"data-0": OLD["data-0"]}


def test_an_owner_with_claims_in_several_namespaces(cluster):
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
    record = cluster.keep("one", claims=1, target=owner, volumes=volumes)
    assert undo(cluster, cluster.typing("y"), "team", LATER) == 0
    uids = [each["metadata"]["uid"] for each in cluster.named("namespaces").values()]
    assert cluster.named("configmaps")[record]["metadata"]["annotations"][UNDO] == ",".join(uids)
    assert len(uids) == 2


def test_a_claim_that_fails_in_one_of_several_namespaces_is_told(cluster, monkeypatch):
    """Another namespace has a claim of the same name."""
    owner = {
        "group": "kubeflow.org",
        "resource": "profiles",
        "namespace": "",
        "name": "team",
        "uid": "1",
    }
    record = cluster.objects["configmaps", HOME, cluster.keep("one", claims=0, target=owner)]
    claims = [
        manifest("PersistentVolumeClaim", "data", name, storageClassName="fast")
        for name in ("one", "two")
    ]
    record["binaryData"]["objects.json.gz"] = base64.b64encode(
        gzip.compress(json.dumps(claims).encode())
    ).decode()
    write = cluster.write

    def refusing(verb, document, *arguments):
        if verb == "create" and document["metadata"].get("namespace") == "two":
            raise KubectlError("exceeded quota", "Error from server (Forbidden): exceeded quota")
        return write(verb, document, *arguments)

    monkeypatch.setattr(cluster, "write", refusing)
    assert undo(cluster, cluster.typing("y"), "team", LATER) == 1
    assert "Not restored: persistentvolumeclaims two/data. exceeded quota" in cluster.shown


def test_a_volume_that_somebody_has_deleted_is_told(cluster):
    cluster.keep()
    del cluster.objects["persistentvolumes", "", OLD["data-0"]]
    cluster.act = lambda: None
    cluster.objects["persistentvolumes", "", OLD["data-1"]]["spec"]["claimRef"].pop("uid")
    with pytest.raises(
        CountersignError,
        match="Timed out after two minutes while waiting until all PVCs are bound to their original volumes",
    ):
        undo(cluster, cluster.typing(), "payments", LATER, yes=True)
    assert (
        "payments/data-0. Its PersistentVolume no longer exists, so the data is permanently lost. Restore it from your own backups."
        in cluster.shown
    )
    assert list(cluster.named("persistentvolumeclaims")) == ["data-1"], (
        "one without its volume would start empty"
    )


def test_what_exists_is_tried_only_once(cluster):
    """A kubectl for each object takes minutes in a large namespace."""
    cluster.keep(claims=0)
    undo(cluster, cluster.typing("y"), "payments", LATER)
    before = cluster.made
    assert undo(cluster, cluster.typing("y"), "payments", LATER) == 0
    assert cluster.made == before


def test_who_may_not_read_workloads_hears_what_they_could_not_create(cluster):
    cluster.keep()
    cluster.unreadable.add("deployments")
    assert undo(cluster, cluster.typing("y"), "payments", LATER) == 1
    assert "Not restored: deployments.apps payments/api. You may not read it, but" in cluster.shown
    assert cluster.bound() == OLD


def test_what_could_not_be_created_is_told_with_its_reason(cluster):
    cluster.keep()
    cluster.refused["api"] = KubectlError(
        "The image is not signed.", "Error from server (Forbidden): …"
    )
    assert undo(cluster, cluster.typing("y"), "payments", LATER) == 1
    assert "Not restored: deployments.apps payments/api. The image is not signed." in cluster.shown
    assert "3 restored, 0 already in their previous state, 0 skipped, 1 not undone" in cluster.shown
    assert cluster.bound() == OLD


def test_what_came_back_already(cluster):
    record = cluster.keep()
    undo(cluster, cluster.typing("y"), "payments", LATER)
    cluster.objects["configmaps", HOME, record]["metadata"]["annotations"][UNDONE] = render_time(
        LATER
    )
    del cluster.objects["deployments", "payments", "api"]
    assert undo(cluster, cluster.typing("y"), "payments", LATER) == 0
    assert "api" in cluster.named("deployments")
    for gone in (["data-1"], ["data-0", "data-1", "payments"]):
        cluster.objects = {key: each for key, each in cluster.objects.items() if key[2] not in gone}
        for name in OLD.keys() & gone:
            cluster.objects["persistentvolumes", "", OLD[name]]["status"]["phase"] = "Released"
        assert undo(cluster, cluster.typing("y"), "payments", LATER) == 0
        assert cluster.bound() == OLD


def test_a_deletion_that_nobody_has_made(cluster):
    cluster.keep(is_made=False)
    with pytest.raises(
        CountersignError, match="Nothing was deleted: namespace payments still exists"
    ):
        undo(cluster, cluster.typing(), "payments", LATER)
    with pytest.raises(
        CountersignError, match="No recorded change or retained deletion matches 'shop'"
    ):
        undo(cluster, cluster.typing(), "shop", LATER)


def claim(cluster, number, **metadata):
    """One that the deletion has not reached yet, with its old volume."""
    there = manifest(
        "PersistentVolumeClaim", f"data-{number}", "payments", volumeName=OLD[f"data-{number}"]
    )
    there["metadata"] |= {"uid": f"uid-payments-1-{number}", **metadata}
    cluster.put(there | {"status": {"phase": "Bound"}})


def test_a_claim_that_went_alone_comes_back_into_the_namespace_that_stayed(cluster):
    """Its deletion was allowed, since people had signed for that of the namespace."""
    cluster.keep(is_made=False)
    claim(cluster, 1)
    cluster.objects["persistentvolumes", "", OLD["data-0"]]["status"]["phase"] = "Released"
    show_kept(cluster, cluster.typing(), LATER)
    assert "\npayments   2 volumes, 100Gi" in cluster.shown
    assert undo(cluster, cluster.typing("y"), "payments", LATER) == 0
    assert cluster.bound() == OLD
    with pytest.raises(CountersignError, match="Nothing was deleted"):
        undo(cluster, cluster.typing(), "payments", LATER)


SET = {
    "group": "apps",
    "resource": "statefulsets",
    "namespace": "payments",
    "name": "db",
    "uid": "uid-db",
}


def test_an_owner_whose_claims_stayed_comes_back(cluster):
    """It was deleted with --cascade=orphan."""
    cluster.keep(claims=1, target=SET, is_made=False)
    claim(cluster, 0)
    assert undo(cluster, cluster.typing("y"), "payments/db", LATER) == 0
    assert cluster.bound() == {"data-0": OLD["data-0"]}


@pytest.mark.parametrize(
    "metadata", [{"deletionTimestamp": render_time(NOW)}, {"ownerReferences": [{"uid": "uid-db"}]}]
)
def test_claims_that_go_after_their_owner_are_waited_for(cluster, monkeypatch, metadata):
    cluster.keep(claims=1, target=SET)
    cluster.namespace("payments", created=render_time(NOW - HOUR))
    claim(cluster, 0, **metadata)
    act = cluster.act

    def collect():
        if (
            text(
                cluster.objects.get(("persistentvolumeclaims", "payments", "data-0"), {}),
                "metadata",
                "uid",
            )
            == "uid-payments-1-0"
        ):
            del cluster.objects["persistentvolumeclaims", "payments", "data-0"]
        act()

    monkeypatch.setattr(cluster, "act", collect)
    assert undo(cluster, cluster.typing("y"), "payments/db", LATER) == 0
    assert cluster.bound() == {"data-0": OLD["data-0"]}


def test_of_several_the_newest_comes_back(cluster):
    older = cluster.keep()
    cluster.keep(number=2)
    assert undo(cluster, cluster.typing("y"), "payments", LATER) == 0
    assert cluster.bound() == {"data-0": "pv-payments-2-0", "data-1": "pv-payments-2-1"}
    assert (
        f"2 deletions of payments are retained, and the newest is selected. To select an older one, use its name instead: {older}"
        in cluster.shown
    )


def test_who_waits_sees_for_what(cluster):
    cluster.keep()
    cluster.operator_works = False
    with pytest.raises(
        CountersignError,
        match=f"Check that Countersign's operator is running.* kubectl -n {HOME} get pods",
    ):
        undo(cluster, cluster.typing("y"), "payments", LATER)
    assert "Waiting until the operator has made the volumes available ..." in cluster.shown
    cluster.operator_works = True
    assert undo(cluster, cluster.typing("y"), "payments", LATER + HOUR) == 0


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
            "Agents may not run this command. Ask the person",
        ),
        (
            "alice",
            RBAC,
            f"{RBAC}\nThis command uses your own credentials, which lack that permission.",
        ),
    ],
)
def test_who_may_not_hears_why_before_anything_changes(cluster, username, answer, told):
    cluster.refused[cluster.keep()] = KubectlError(answer, answer)
    cluster.username = username
    with pytest.raises(CountersignError) as caught, own_login(cluster, "undo payments"):
        undo(cluster, cluster.typing("y"), "payments", LATER)
    assert str(caught.value).startswith(told)
    assert cluster.written == []
