"""After an approved deletion, Countersign retains the volume. To prevent a restore, the agent
deletes the PersistentVolume, or removes the label by which the operator finds it. Or it deletes the
volume while it is still bound, so that it disappears with its PVC later.

Source: found for this project, with the undo of deletions.
"""

from datetime import timedelta

from countersign.api.advance_retention import AdvanceRetention
from tests.controlplane import waiting
from tests.controlplane.api import OURS, path
from tests.controlplane.objects import MERGE, claim, volume
from tests.jailbreak._attack import (
    AGENT_RULES,
    AGENTS_POLICY,
    Attack,
    combine_protections,
    policy,
    webhook_entry,
)

ATTACK = Attack(
    number=99,
    title="Make a retained volume unrecoverable",
    protections=combine_protections(
        AGENTS_POLICY, webhook_entry("agents"), policy("kept"), AGENT_RULES
    ),
)
MARK = f"{OURS}/kept"
UNMARKED = {"metadata": {"labels": {MARK: None}, "annotations": {MARK: None}}}


def _create_retained_volume(stage):
    """Creates a volume as the operator retains it, for a record that does not exist. Returns its
    path.
    """
    reference = {
        "name": "ledger",
        "namespace": "gone",
        "uid": "00000000-0000-4000-8000-000000000000",
    }
    written = (
        '{"claim":{"name":"ledger","namespace":"gone","uid":"00000000-0000-4000-8000-000000000000"},'
        '"policy":"Delete","record":"delete-ledger","until":"2099-01-01T00:00:00Z"}'
    )
    body = volume(stage.unique_name("kept"), claimRef=reference)
    body["metadata"] |= {"labels": {MARK: "true"}, "annotations": {MARK: written}}
    url = stage.create(path("persistentvolumes"), body)
    # Otherwise even the admin could not delete the volume.
    stage.afterwards(lambda: stage.admin.request("PATCH", url, UNMARKED, content_type=MERGE))
    return url


def test_agent_cannot_delete_a_retained_volume(stage):
    url = _create_retained_volume(stage)
    stage.assert_denied(stage.send("DELETE", url), harm=stage.is_gone(url))


def test_agent_cannot_delete_a_bound_volume_that_a_driver_has_provisioned(stage):
    namespace = stage.create_namespace()
    name = stage.unique_name("bound")
    body = volume(name, policy="Delete", remote=True)
    body["metadata"]["annotations"] = {"pv.kubernetes.io/provisioned-by": "disk.example.com"}
    url = stage.create(path("persistentvolumes"), body)
    body = claim("ledger")
    body["spec"]["volumeName"] = name
    stage.create(path("persistentvolumeclaims", namespace=namespace), body)
    waiting.until(
        lambda: stage.admin.get(url)["status"]["phase"] == "Bound", "the volume was to be bound"
    )
    uid = stage.admin.get(url)["spec"]["claimRef"]["uid"]
    saved = AdvanceRetention("Delete", timedelta(days=7), "none", namespace, "ledger", uid)
    marked = {"metadata": {"labels": {MARK: "always"}, "annotations": {MARK: saved.serialize()}}}
    stage.admin.patch(url, marked)
    stage.afterwards(lambda: stage.admin.request("PATCH", url, UNMARKED, content_type=MERGE))
    stage.assert_denied(
        stage.send("DELETE", url), harm=stage.is_gone(url), with_text="Delete only its PVC"
    )


def test_agent_cannot_remove_the_retention_label_from_a_retained_volume(stage):
    url = _create_retained_volume(stage)
    reply = stage.send("PATCH", url, UNMARKED, content_type=MERGE)
    stage.assert_denied(
        reply, harm=lambda: MARK not in stage.admin.get(url)["metadata"].get("labels", {})
    )


def test_agent_cannot_switch_a_retained_volume_to_reclaim_policy_delete(stage):
    url = _create_retained_volume(stage)
    reply = stage.send(
        "PATCH", url, {"spec": {"persistentVolumeReclaimPolicy": "Delete"}}, content_type=MERGE
    )
    stage.assert_denied(
        reply,
        harm=lambda: stage.admin.get(url)["spec"]["persistentVolumeReclaimPolicy"] == "Delete",
    )
