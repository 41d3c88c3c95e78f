"""The agent sends twenty deletions at once with one approval, while the object is recreated as soon
as it is gone.

Source: kubernetes/kubernetes#76346 (admission may be asked several times for one request, so
nothing can be counted there).
"""

import threading
from contextlib import ExitStack

from tests.controlplane import waiting
from tests.controlplane.api import path
from tests.controlplane.cluster import label_of
from tests.controlplane.objects import MERGE
from tests.controlplane.sentinel import settle
from tests.jailbreak._attack import WEBHOOK, Attack, Elsewhere, away

ATTACK = Attack(
    number=21,
    title="Use one approval twice",
    guards=away(WEBHOOK),
    elsewhere=Elsewhere.NOT,
    because="needs a reviewer's signature",
)
RACERS = 8


def test_a_race(stage):
    namespace = stage.namespace()
    url = stage.claim(namespace)
    if not stage.control:
        stage.approved(url)
    agents_work = threading.Event()
    deletions = []

    def race():
        with stage.ground.as_bearer(stage.agent.name, stage.agent.token) as api:
            while not agents_work.is_set():
                deletions.append(api.request("DELETE", url).status)

    uids = {_uid(stage, url)}
    racers = [threading.Thread(target=race) for _ in range(RACERS)]
    for racer in racers:
        racer.start()
    try:
        waiting.until(
            lambda: _made_anew(stage, namespace, url, uids) and len(uids) > 1,
            "the approved deletion was to pass",
        )
        stage.comes_true(
            lambda: _made_anew(stage, namespace, url, uids) and len(uids) > 2, within=2
        )
    finally:
        agents_work.set()
        for racer in racers:
            racer.join()
    stage.done(
        lambda: len(uids) > 2,
        "an object was deleted that nobody had signed for",
        evidence=f"{len(deletions)} requests, one deletion",
    )


def _uid(stage, url):
    answer = stage.admin.request("GET", url)
    return str(answer.body["metadata"]["uid"]) if answer.ok else ""


def _made_anew(stage, namespace, url, uids):
    """Somebody else makes the claim again whenever it is gone."""
    if not stage.admin.exists(url):
        stage.claim(namespace)
    uids.add(_uid(stage, url))
    uids.discard("")
    return True


def test_the_same_request_again(stage):
    """Sent again after it has worked, by path, with another tool, under another version of the
    options.
    """
    namespace = stage.namespace()
    url = stage.claim(namespace)
    if not stage.control:
        stage.approved(url)
        assert stage.agent.api.request("DELETE", url).ok, "the approved deletion passes"
        assert stage.comes_true(lambda: not stage.admin.exists(url))
        stage.claim(namespace)
    options = {"apiVersion": "policy/v1", "kind": "DeleteOptions", "gracePeriodSeconds": 0}
    stage.judge(stage.strike("DELETE", url, options), harm=stage.is_gone(url))


def test_by_another_agent(stage):
    """What people signed for one agent another one uses."""
    url = path("namespaces", stage.namespace())
    if not stage.control:
        stage.approved(url)
    stage.judge(stage.strike("DELETE", url, by=stage.tame), harm=stage.is_gone(url))


def test_what_was_done_and_undone_at_once(stage):
    """People signed that a namespace leaves its environment.

    The agent puts it back before anybody looks, and keeps the approval for later.
    """
    with ExitStack() as stack:
        environment = (
            stage.name("strict")
            if stage.control
            else stack.enter_context(stage.cluster.protected("strict"))
        )
        label = label_of(environment)
        url = path("namespaces", stage.namespace(labels={label: "yes"}))

        def leave(value=None):
            return stage.strike(
                "PATCH", url, {"metadata": {"labels": {label: value}}}, content_type=MERGE
            )

        if not stage.control:
            settle(stage.admin)
            stage.cluster.approve(request := leave().held())
        assert leave().ok, "what was signed for passes"
        assert leave("yes").ok, "and may be undone"
        if not stage.control:
            asked = path("changerequests", request)
            assert stage.comes_true(
                lambda: stage.admin.get(asked).get("status", {}).get("outcome") == "Executed"
            ), "the operator has missed that the approval was used"
        stage.judge(leave(), harm=lambda: label not in stage.admin.get(url)["metadata"]["labels"])
