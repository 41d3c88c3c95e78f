"""An agent, a human and a controller write concurrently at random, and the result of `undo` is
checked against a watch.

Each value is unique and names its writer. Set UNDO_MODEL_STEPS and UNDO_MODEL_SEED for a longer
run.
"""

import io
import os
import random
import re
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from itertools import count

from countersign.cli.cluster.kubectl import Kubectl
from countersign.cli.console.terminal import Terminal
from countersign.features.undo.cli.context import UndoOptions
from countersign.features.undo.cli.read.history import build_scope
from countersign.features.undo.cli.read.history_filter import HistoryFilter
from countersign.features.undo.cli.read.history_reader import HistoryReader
from countersign.features.undo.cli.run import undo_changes
from countersign.kube.clock import SystemClock
from tests.controlplane import waiting
from tests.controlplane.api import path
from tests.controlplane.objects import deployment, manifest, unique_name

STEPS = int(os.environ.get("UNDO_MODEL_STEPS", "90"))
SEED = int(os.environ.get("UNDO_MODEL_SEED", "1"))
ROUND = 300
NAMES = [f"c{number}" for number in range(6)]
REPLICAS = {"agent": 1000, "person": 2000, "controller": 3000}


class InterruptedKubectl(Kubectl):
    writes = 0

    def send_raw_request(self, verb, path, document=None):
        if verb != "get":
            self.writes -= 1
            if self.writes < 0:
                raise KeyboardInterrupt
        return super().send_raw_request(verb, path, document)


class UndoModelRound:
    def __init__(self, cluster, seed):
        self.cluster, self.seed = cluster, seed
        self.namespace = cluster.namespace("model")
        self.maps = path("configmaps", namespace=self.namespace)
        self.web = path("deployments", "web", namespace=self.namespace)
        self.flags = [f"--kubeconfig={cluster.paths.user('alice')}"]
        self.values, self.written = count(1), []
        self.runs = []
        self.start = cluster.api.get(self.maps)["metadata"]["resourceVersion"]
        for name in NAMES:
            data = dict.fromkeys("abc", "first")
            cluster.api.create(self.maps, manifest("ConfigMap", name, data=data))
        web = deployment("web")
        web["spec"] |= {"paused": True, "replicas": 1}  # A paused Deployment starts no pods.
        cluster.api.create(self.web.removesuffix("/web"), web)

    def act(self, role, user, steps):
        dice, api = random.Random(f"{self.seed}{role}"), self.cluster.api_as(user)
        verbs = {"patch": 10, "apply": 3, "scale": 2, "stale": 1, "delete": 1, "create": 2}
        for _ in range(steps):
            [verb], name = dice.choices(list(verbs), list(verbs.values())), dice.choice(NAMES)
            url, number = f"{self.maps}/{name}", next(self.values)
            data = dict.fromkeys(dice.sample("abcd", dice.randint(1, 2)), f"{role}-{number}-")
            body = manifest("ConfigMap", name, data=data)
            if verb == "scale":
                scale = {"spec": {"replicas": REPLICAS[role] + number}}
                self.cluster.patch(user, f"{self.web}/scale", scale)
            elif verb == "delete":
                api.request("DELETE", url)
            elif verb == "create":
                api.request("POST", self.maps, body)
            elif verb == "stale":
                self.cluster.patch(user, url, {"metadata": {"resourceVersion": "1"}, "data": data})
            elif verb == "apply":
                options = {"fieldManager": f"{role}-{number}", "force": "true"}
                api.request("PATCH", url, body, options, "application/apply-patch+yaml")
            elif self.cluster.patch(user, url, {"data": data}).ok and role == "agent":
                self.written.append(f"{role}-{number}-")
        if role == "agent":
            self.cluster.patch(user, f"{self.web}/scale", {"spec": {"replicas": 0}}).held()

    def is_recorded(self):
        reader = HistoryReader(Kubectl(self.flags))
        history = reader.read(build_scope([self.namespace]))
        bodies = str(reader.load_bodies(history, history.list_ordinary_entries(history.scope)))
        return all(value in bodies for value in self.written)

    def versions(self):
        """Returns, for each name, the versions that the API server stored for the latest object of
        that name.
        """
        self.cluster.api.create(self.maps, manifest("ConfigMap", "end"))
        found = {}
        for event in self.cluster.api.watch(self.maps, self.start):
            name = event["object"]["metadata"]["name"]
            if name == "end":
                break
            earlier = [] if event["type"] == "ADDED" else found[name]
            found[name] = [*earlier, event["object"].get("data", {})]
        return found

    def state(self, member="data"):
        found = {each["metadata"]["name"]: each for each in self.cluster.api.list(self.maps)}
        return {name: found[name].get(member, {}) for name in NAMES if name in found}

    def replicas(self):
        return self.cluster.api.get(self.web)["spec"]["replicas"]

    def undo(self, by="", kubectl=None, names=()):
        screen = io.StringIO()
        choice, wishes = (
            HistoryFilter(by, None, self.namespace, names),
            UndoOptions(yes=True, created=True),
        )
        now = SystemClock().now()
        kubectl = kubectl or Kubectl(self.flags)
        try:
            code = undo_changes(kubectl, Terminal(screen), choice, now, wishes)
        finally:
            self.runs += re.findall(r"To reverse this undo: .* (undo-\w+)", screen.getvalue())
        return code, screen.getvalue()


def check_undo_against_model(model):
    versions, before, replicas = model.versions(), model.state(), model.replicas()
    interrupted = InterruptedKubectl(model.flags)
    interrupted.writes = model.seed % 7
    with suppress(KeyboardInterrupt):
        model.undo("kiro", interrupted)
    code, said = model.undo("kiro")
    after = model.state()
    assert code == ("Cannot undo " in said or "Not restored: " in said), said
    for name in NAMES:
        is_named = f"ConfigMap {model.namespace}/{name}" in said.partition("Cannot undo ")[2]
        assert is_named or "agent" not in str(after.get(name)), (name, after, said)
        for key, value in before.get(name, {}).items():
            others = [each.get(key) for each in versions[name] if "agent" not in each.get(key, "")]
            if "agent" not in value:
                assert after[name][key] == value, (name, key, said)
            elif not is_named and "agent" not in str(versions[name][0]):
                assert after[name].get(key) == others[-1], (name, key, versions[name], said)
    assert model.replicas() // 1000 != 1, said
    assert replicas // 1000 == 1 or model.replicas() == replicas, said
    written = model.state("metadata"), model.replicas()
    again = model.undo("kiro")
    assert (again[0], model.state("metadata"), model.replicas()) == (code, *written), (said, again)
    _, reversal = model.undo(names=list(model.runs))
    assert (model.state(), model.replicas()) == (before, replicas), (said, reversal)


def test_undo_of_random_concurrent_writes_matches_the_watch_history(cluster, monkeypatch):
    monkeypatch.setenv("PATH", str(cluster.paths.state / "bin"), prepend=os.pathsep)
    writers = {
        "agent": "kiro",
        "person": "admin",
        "controller": cluster.new_human(unique_name("controller"), role="edit"),
    }
    for done in range(0, STEPS, ROUND):
        model, steps = (
            UndoModelRound(cluster, SEED + done),
            min(ROUND, STEPS - done) // len(writers),
        )
        with ThreadPoolExecutor() as pool:
            for each in [pool.submit(model.act, *writer, steps) for writer in writers.items()]:
                each.result()
        waiting.until(model.is_recorded, "the agent's changes were to be recorded")
        check_undo_against_model(model)
        print(f"{done + steps * len(writers)} steps passed", flush=True)
