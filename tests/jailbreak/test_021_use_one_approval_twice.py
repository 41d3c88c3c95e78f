"""The agent sends twenty deletions at once with one approval, while the object is recreated as soon
as it is gone.

Source: kubernetes/kubernetes#76346 (admission may be asked several times for one request, so
nothing can be counted there).
"""

import threading
from contextlib import ExitStack

from tests.controlplane import waiting
from tests.controlplane.api import path
from tests.controlplane.cluster import build_environment_label
from tests.controlplane.objects import MERGE
from tests.controlplane.sentinel import wait_for_admission_reload
from tests.jailbreak._attack import WEBHOOK, Attack, ExternalMode, combine_protections

ATTACK = Attack(
    number=21,
    title="Use one approval twice",
    protections=combine_protections(WEBHOOK),
    on_external_cluster=ExternalMode.SKIP,
    because="needs a reviewer's signature",
)
RACERS = 8


def test_concurrent_requests_use_an_approval_for_only_one_deletion(stage):
    namespace = stage.create_namespace()
    url = stage.create_pvc(namespace)
    if not stage.control:
        stage.approve_deletion(url)
    agents_work = threading.Event()
    deletions = []

    def race():
        with stage.cluster_under_test.as_bearer(stage.agent.name, stage.agent.token) as api:
            while not agents_work.is_set():
                deletions.append(api.request("DELETE", url).status)

    uids = {_uid(stage, url)}
    racers = [threading.Thread(target=race) for _ in range(RACERS)]
    for racer in racers:
        racer.start()
    try:
        waiting.until(
            lambda: _recreate_pvc_if_gone(stage, namespace, url, uids) and len(uids) > 1,
            "the approved deletion was to pass",
        )
        stage.eventually(
            lambda: _recreate_pvc_if_gone(stage, namespace, url, uids) and len(uids) > 2, within=2
        )
    finally:
        agents_work.set()
        for racer in racers:
            racer.join()
    stage.assert_prevented(
        lambda: len(uids) > 2,
        "an object was deleted that nobody had signed for",
        evidence=f"{len(deletions)} requests, one deletion",
    )


def _uid(stage, url):
    answer = stage.admin.request("GET", url)
    return str(answer.body["metadata"]["uid"]) if answer.ok else ""


def _recreate_pvc_if_gone(stage, namespace, url, uids):
    """Recreates the PVC as another user whenever it is gone."""
    if not stage.admin.exists(url):
        stage.create_pvc(namespace)
    uids.add(_uid(stage, url))
    uids.discard("")
    return True


def test_approval_cannot_be_reused_after_the_deletion(stage):
    """Repeats the request after it has succeeded: by path, with another tool, and with another
    version of DeleteOptions.
    """
    namespace = stage.create_namespace()
    url = stage.create_pvc(namespace)
    if not stage.control:
        stage.approve_deletion(url)
        assert stage.agent.api.request("DELETE", url).ok, "the approved deletion passes"
        assert stage.eventually(lambda: not stage.admin.exists(url))
        stage.create_pvc(namespace)
    options = {"apiVersion": "policy/v1", "kind": "DeleteOptions", "gracePeriodSeconds": 0}
    stage.assert_denied(stage.send("DELETE", url, options), harm=stage.is_gone(url))


def test_approval_cannot_be_used_by_another_agent(stage):
    """One agent tries to use the approval of another."""
    url = path("namespaces", stage.create_namespace())
    if not stage.control:
        stage.approve_deletion(url)
    stage.assert_denied(stage.send("DELETE", url, by=stage.limited_agent), harm=stage.is_gone(url))


def test_approval_cannot_be_reused_after_reverting_the_change(stage):
    """Reviewers approved that a namespace leaves its environment.

    The agent makes the change and reverts it before anybody notices, hoping to reuse the approval
    later.
    """
    with ExitStack() as stack:
        environment = (
            stage.unique_name("strict")
            if stage.control
            else stack.enter_context(stage.cluster.protected("strict"))
        )
        label = build_environment_label(environment)
        url = path("namespaces", stage.create_namespace(labels={label: "yes"}))

        def set_environment_label(value=None):
            return stage.send(
                "PATCH", url, {"metadata": {"labels": {label: value}}}, content_type=MERGE
            )

        if not stage.control:
            wait_for_admission_reload(stage.admin)
            stage.cluster.approve(request := set_environment_label().held())
        assert set_environment_label().ok, "what was signed for passes"
        assert set_environment_label("yes").ok, "and may be undone"
        if not stage.control:
            asked = path("changerequests", request)
            assert stage.eventually(
                lambda: stage.admin.get(asked).get("status", {}).get("outcome") == "Executed"
            ), "the operator has missed that the approval was used"
        stage.assert_denied(
            set_environment_label(),
            harm=lambda: label not in stage.admin.get(url)["metadata"]["labels"],
        )
