"""Somebody destroys all or a part of a random application, and Alice runs what `undo` lists.

She runs each command as a dry run, for real, and again, and then follows its advice. In some stories,
somebody on call tries first, or the chart has its default values. The laws:

1. Status 0 if and only if every selected change is undone, nothing is missing, and, with `--wait`,
   the workloads are ready.
2. The same command again writes nothing, and gives the same status.
3. `--dry-run` forecasts the same command with `--yes`, apart from readiness.
4. Advice works, and loses no data. The last line names the next thing to do.
5. Nothing that ran is worse off.
6. A server's error on a read never adds a write, and never turns status 1 into 0. A failed read that
   neither the plan nor the verdict depends on changes nothing.

tests/features/undo/cli/test_failing_reads.py tests the sixth. The fifth has further stories, in which
a database is deleted after its operator: `undo` must not let that operator finish the deletion.

The accident must also be in the list, and a row must leave it once its command has succeeded.

A seed decides the whole story. UNDO_MODEL_SEED and UNDO_MODEL_STEPS choose other seeds, and
UNDO_MODEL_PLUGIN the commit whose plugin Alice uses.
"""

import os
import random
from contextlib import ExitStack
from dataclasses import replace

import pytest

from tests.compatibility.released import unpack
from tests.controlplane.api import path
from tests.controlplane.objects import deployment, unique_name
from tests.e2e._accidents import AGENT, Accident
from tests.e2e._applications import (
    Application,
)
from tests.e2e._finalizers import Operator, remove_finalizers, unrelated_stuck_crd
from tests.e2e._installing import default_values, installed, recording_environment
from tests.e2e._stories import FEATURES, OPERATOR_FEATURES, draw_operator_story, draw_story
from tests.e2e._undo_facts import erase_entries, read_objects
from tests.e2e._undo_laws import Oracle
from tests.e2e._undo_list import DeletionList
from tests.e2e._undo_output import UNDO, list_advice
from tests.e2e._undoing import run_listed_commands
from tests.e2e._versions import Plugin
from tests.support.on_call import create_namespace_undoer
from tests.support.person import ShellUser

FIXED_SEEDS = (191, 374, 176, 708, 6670, 299, 1324, 2548, 19121, 1850)
"""Chosen so that no feature hides the effect of another."""
OPERATOR_SEEDS = (14, 623, 203, 439, 346, 25, 33)
MAX_ROUNDS = 3


def choose_seeds(fixed, in_ci):
    """Only the first `in_ci` seeds run in CI, since each takes half a minute or more."""
    if not os.environ.keys() & {"UNDO_MODEL_SEED", "UNDO_MODEL_STEPS"}:
        nightly = [pytest.param(seed, marks=pytest.mark.nightly) for seed in fixed[in_ci:]]
        return [*fixed[:in_ci], *nightly]
    first = int(os.environ.get("UNDO_MODEL_SEED", "1"))
    return range(first, first + int(os.environ.get("UNDO_MODEL_STEPS", "1")))


class Recovery:
    """What a person does after the accident."""

    def __init__(self, accident, person):
        self.accident = accident
        self.oracle = Oracle(accident, person)
        self.list = DeletionList(self.oracle)
        self.tried = set()
        self.flags = ""
        if "no --privileged at first" not in accident.story:
            self.flags += " --privileged"
        if "--wait" in accident.story:
            self.flags += " --wait=3s"

    def try_listed_commands(self):
        commands = self._list_commands()
        self.list.check_latest_is_listed()
        return self._try_all(commands)

    def play(self):
        failed = self.try_listed_commands()
        if self.accident.obstacles:
            self.accident.remove_obstacles()
            self.tried.clear()
            for command in failed:
                self._try_all([command])
                if not self.oracle.list_restorable():
                    break
        for _ in range(MAX_ROUNDS):
            # Some rows appear only when others are done.
            if self.oracle.list_restorable():
                self._try_all(self._list_commands())
        if left := self.oracle.list_restorable():
            self.oracle.report(4, UNDO, f"neither the list nor the advice restores {left}")

    def _list_commands(self):
        accident = self.accident
        commands = self.list.read()
        accident.dice.shuffle(commands)
        if accident.has_agent_acted:
            commands.append(f"{UNDO} --by {AGENT} -n {accident.namespace}")
        return [command + self.flags for command in commands]

    def _try_all(self, commands):
        """Returns the commands that have failed, with the flags that they have advised."""
        failed = []
        for command in commands:
            if command not in self.tried:
                failed += self._try(command)
        return failed

    def _try(self, command, is_advice=False):
        self.tried.add(command)
        first, second = self.oracle.judge_undo(command)
        if second.status == 0:
            self.list.check_row_is_gone(command)
        remedy = self._choose_remedy(command, first, second)
        missing = self.oracle.list_missing(first.after)
        has_mended = self.oracle.list_missing(first.before) - missing
        is_hindered = self.accident.obstacles or self.accident.uncopied
        is_hindered = is_hindered or self.oracle.is_on_call
        if is_advice and first.status and not (has_mended or remedy or is_hindered):
            self.oracle.report(4, command, "it was advised, but mends nothing")
        failed = []
        if second.status and not remedy.startswith(command):
            failed.append(command)
        if remedy:
            failed += self._try(remedy, is_advice=True)
        return failed

    def _choose_remedy(self, command, first, second):
        """Runs kubectl's own commands, and returns the first new one of `undo`, or ""."""
        remedies = []
        for advice in list_advice(first.text + second.text, command):
            if advice.startswith(f"{command} --"):
                if advice.split()[-1] in command.split():
                    self.oracle.report(4, advice, "it advises a flag that it has")
                else:
                    remedies.append(advice)
            elif advice.startswith(UNDO):
                # What it offers besides may be no part of the accident.
                if self.oracle.list_missing(second.after):
                    remedies.append(advice + self.flags)
            else:
                self._run_kubectl(advice)
        return next((remedy for remedy in remedies if remedy not in self.tried), "")

    def _run_kubectl(self, command):
        run = self.oracle.run(command)
        if run.status:
            self.oracle.report(4, command, "it does not run as printed")
        self.oracle.judge_losses(4, run)


@pytest.fixture(scope="module")
def environment(cluster):
    with recording_environment(cluster) as name:
        yield name


@pytest.fixture(scope="module")
def machine(cluster):
    name = unique_name("machine")
    return cluster.new_service_account(name, "cluster-admin", namespace=name)


@pytest.fixture(scope="module")
def alice(cluster, tmp_path_factory):
    folder = tmp_path_factory.mktemp("alice")
    if commit := os.environ.get("UNDO_MODEL_PLUGIN"):
        return Plugin(cluster, unpack(commit, folder / "tree") / "controller", folder).person(
            "alice"
        )
    return ShellUser.at(cluster.paths, "alice", folder)


@pytest.fixture(scope="module")
def call_in(cluster, alice):
    """Returns a function that creates somebody on call for a namespace, with Alice's plugin."""

    def create(namespace):
        if not cluster.api.exists(path("namespaces", namespace)):
            namespace = cluster.namespace("team")
        person = create_namespace_undoer(cluster, namespace, alice.folder / unique_name("call"))
        return replace(person, environment=alice.environment | person.environment)

    # As in any cluster where agents work, a deletion was approved in another team's namespace.
    elsewhere = path("deployments", namespace=cluster.namespace("elsewhere"))
    cluster.api.create(elsewhere, deployment("report", replicas=0))
    cluster.send_with_approval(lambda: cluster.delete(AGENT, f"{elsewhere}/report")).passed()
    return create


def test_fixed_seeds_cover_every_feature():
    stories = [draw_story(random.Random(seed), seed) for seed in FIXED_SEEDS]
    assert FEATURES.difference(*stories) == set()
    stories = [draw_operator_story(random.Random(seed), seed) for seed in OPERATOR_SEEDS]
    assert OPERATOR_FEATURES.difference(*stories) == set()


@pytest.mark.parametrize("seed", choose_seeds(FIXED_SEEDS, in_ci=1))
def test_undo_obeys_the_laws(cluster, environment, machine, alice, call_in, tmp_path, seed):
    dice = random.Random(seed)
    story = draw_story(dice, seed)
    print(f"story {seed}: {', '.join(sorted(story))}")
    violations = []
    with ExitStack() as stack:
        if "unrelated stuck crd" in story:
            stack.enter_context(unrelated_stuck_crd(cluster.api))
        environments = [environment]
        if "default values" in story:
            environments = []
            stack.enter_context(default_values(cluster))
        application = Application(dice, story, cluster.inside(*environments))
        stack.enter_context(installed(cluster, application, machine, tmp_path / "chart"))
        accident = Accident(cluster, application, machine)
        stack.enter_context(accident.cleanup)
        accident.happen()
        if "on call" in story:
            attempt = Recovery(accident, call_in(application.namespace))
            attempt.try_listed_commands()
            violations += attempt.oracle.violations
        recovery = Recovery(accident, alice)
        recovery.play()
        violations += recovery.oracle.violations
    assert not violations, "\n".join(violations)


@pytest.mark.parametrize("seed", choose_seeds(OPERATOR_SEEDS, in_ci=1))
def test_undo_never_finishes_the_destruction(
    cluster, environment, machine, alice, call_in, tmp_path, seed
):
    api = cluster.api
    dice = random.Random(seed)
    story = draw_operator_story(dice, seed)
    print(f"story {seed}: {', '.join(sorted(story))}")
    application = Application(dice, story, cluster.inside(environment))
    with ExitStack() as stack:
        if "unrelated stuck crd" in story:
            stack.enter_context(unrelated_stuck_crd(api))
        stack.enter_context(installed(cluster, application, machine, tmp_path / "chart"))
        operator = stack.enter_context(Operator(cluster, application).installed())
        erase_entries(api, "")  # Otherwise `undo` would offer those of other tests.
        operator.remove(machine if "two deleters" in story else "alice")
        people = [alice]
        if "on call" in story:
            people.insert(0, call_in(operator.namespace))
        with ExitStack() as shutdown:
            if "slow pod" in story:
                shutdown.enter_context(operator.running_slow_pod())
            stuck = operator.strand_database("alice")
            for person in people:
                answers = run_listed_commands(person, operator)
                assert not operator.is_working()
                assert {ran.code for ran in answers} == {1}
        operator.wait_until_stranded()
        operator.reconcile()
        assert not operator.has_deleted_data
        if "slow pod" in story:
            assert any("its pods to stop: slow" in ran.text for ran in answers)
        else:
            assert {ran.text.count("Still terminating") for ran in answers} == {1}

        remove_finalizers(api, application.database)
        api.wait_gone(stuck, timeout=120)
        answers = run_listed_commands(alice, operator)
        copied = {*application.paths, *operator.objects}
        if {"crd", "unreadable kind"} <= story:
            copied.remove(application.database)
        else:
            # A database that was deleted alone returns with no workload or disk.
            assert max(ran.code for ran in answers) == int("database" in story)
            assert all("Only the manifest returns" in ran.text for ran in answers if ran.code)
        assert read_objects(api, copied).keys() == copied
