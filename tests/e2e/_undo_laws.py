"""The oracle: it runs commands as one person, and judges them by the first five laws.

The laws are in test_undo_applications.py. A command's selection is known only within bounds. Status
0 is judged by what it surely selects, and status 1 by all that it may concern.
"""

import argparse
import re
import shlex
from contextlib import suppress
from datetime import datetime
from typing import NamedTuple

from tests.controlplane import waiting
from tests.controlplane.api import path
from tests.controlplane.errors import WaitFailed
from tests.e2e._applications import get_name, get_resource, is_cluster_scoped
from tests.e2e._undo_facts import (
    collecting_writes,
    count_ready_pods,
    get_contents,
    list_unready,
    read_entries,
    read_objects,
)
from tests.e2e._undo_output import ends_with_an_instruction


class Run(NamedTuple):
    command: str
    status: int
    text: str
    writes: list[str]
    before: dict[str, dict]
    after: dict[str, dict]

    @property
    def may_be_unready(self):
        """Whether `--wait` may have timed out. The oracle does not know how fast pods start."""
        is_moving = self.writes or list_unready(self.before) or list_unready(self.after)
        return "--wait" in self.command and bool(is_moving)


class Oracle:
    def __init__(self, accident, person):
        self.accident = accident
        self.application = accident.application
        self.story = accident.story
        self.api = accident.api
        self.person = person
        self.is_on_call = person.name != "alice"
        self.entries = read_entries(self.api, accident.namespaces)
        self.urls = {accident.get_uid(url): url for url in accident.original}
        self.violations = []

    def report(self, law, command, problem):
        self.violations.append(f"law {law}: {problem}: {command}")
        print(f"VIOLATION of {self.violations[-1]}")

    def read(self):
        return read_objects(self.api, self.application.paths)

    def run(self, command):
        before = self.read()
        with collecting_writes(self.accident.cluster, f"{self.person.name}@example.com") as writes:
            ran = self.person.run(command, timeout=240)
        print(f"{self.person.name}$ {command}\n{ran.text}exit status {ran.code}")
        assert "Traceback" not in ran.text
        return Run(command, ran.code, ran.text, writes, before, self.read())

    def judge_undo(self, command):
        """Runs it as a dry run, for real, and again. Returns the first and the last real run."""
        has_namespace = self.api.exists(path("namespaces", self.application.namespace))
        forecast = self.run(f"{command} --dry-run")
        first = self.run(f"{command} --yes")
        if first.status not in (0, 1):
            self.report(4, command, "it does not run as printed")
            return first, first
        self._judge_harm(first)
        self._judge_words(first)
        runs = [first]
        if first.writes:  # Otherwise the second run would meet the same cluster as the first.
            runs.append(self.run(f"{command} --yes"))
            self._judge_repetition(*runs)
        surely, possibly = self._select(command)
        restored = first.after.keys() - first.before.keys()
        for run in runs:
            self._judge_status(run, surely | restored, possibly | restored)
        is_complete = not self._list_shortfalls(surely | restored, first.after)
        self._judge_forecast(forecast, first, is_complete, has_namespace)
        if first.status and not ends_with_an_instruction(first.text):
            self.report(4, command, "the last line names nothing to do")
        return first, runs[-1]

    def list_missing(self, live):
        """What is not as it was before the accident."""
        database = live.get(self.application.database)
        missing = set()
        for url, document in self.accident.original.items():
            if url not in live or get_contents(live[url]) != get_contents(document):
                missing.add(url)
            elif database and self.application.database in self.application.needs[url]:
                owners = live[url]["metadata"].get("ownerReferences", [])
                if database["metadata"]["uid"] not in [owner["uid"] for owner in owners]:
                    missing.add(url)
        return missing

    def list_restorable(self):
        """What is missing, although the history has a copy of it and of what it needs."""
        uncopied = self.accident.uncopied
        missing = self.list_missing(self.read()) - uncopied
        return sorted(url for url in missing if uncopied.isdisjoint(self.application.needs[url]))

    # --- law 1 ---

    def _judge_status(self, run, surely, possibly):
        if run.status == 0:
            if shortfalls := self._list_shortfalls(surely, run.after):
                self.report(1, run.command, f"status 0, but {', '.join(shortfalls)}")
            elif "--wait" in run.command and not self._comes_true(
                lambda live: surely.isdisjoint(list_unready(live))
            ):
                self.report(1, run.command, "status 0, but a workload is not ready")
            return
        concerned = self._add_related(possibly)
        is_missing = concerned & self.list_missing(run.after)
        if not (is_missing or run.may_be_unready or self._cannot_tell(concerned)):
            self.report(1, run.command, "status 1, but nothing is missing")

    def _list_shortfalls(self, urls, live):
        missing = self.list_missing(live)
        shortfalls = [f"{url} is not back" for url in sorted(urls & missing)]
        for url in sorted(urls & live.keys() - set(self.accident.edited)):
            absent = self.application.needs[url] - live.keys()
            shortfalls += [f"{url} lacks {needed}" for needed in sorted(absent)]
            if url in self.accident.deleted and self.application.claims.get(url) in missing:
                shortfalls.append(f"{url} lacks its old disk")
        database = self.application.database
        has_lost_objects = "unreadable kind" in self.story and database in self.accident.uncopied
        if has_lost_objects and self.application.definition in urls and database not in live:
            shortfalls.append(f"{database} went with its CRD")
        return shortfalls

    def _cannot_tell(self, concerned):
        application = self.application
        if self.is_on_call and not all(map(_is_readable_on_call, concerned)):
            return True
        if "unreadable kind" in self.story and application.definition in self.accident.deleted:
            return application.definition in concerned
        # The operator lists a namespace's contents only when its deletion is approved.
        is_approved = "namespace" in self.story and self.accident.requests
        is_record_complete = is_approved and "copy never written" not in self.story
        has_doubt = "secret that never existed" in self.story and not is_record_complete
        return has_doubt and application.web in concerned.intersection(self.accident.deleted)

    def _select(self, command):
        """Returns what the command surely selects, and what it may select."""
        options = _parse_command(command)
        surely = []
        possibly = set()
        for name in options.names:
            named = self._find_named(name)
            possibly.update(self.urls.get(entry.uid) for entry in named or self.entries)
            if name == self.application.namespace or len({entry.uid for entry in named}) == 1:
                surely += named
        if not options.names:
            approved = {
                self.accident.get_uid(url)
                for url in self.accident.requests
                if url in self.accident.original
            }
            matching = [entry for entry in self.entries if _matches(entry, options)]
            possibly.update(self.urls.get(entry.uid) for entry in matching)
            surely = [entry for entry in matching if entry.uid not in approved]
        for owner in surely:  # The list grows, so this also reaches the dependents' dependents.
            for entry in self.entries:
                if owner.uid in entry.owners and entry.at >= owner.at and entry not in surely:
                    surely.append(entry)
        if self.accident.requests and "namespace" in self.story:
            possibly.update(self.accident.deleted)
        known = {self.urls[entry.uid] for entry in surely if entry.uid in self.urls}
        return known, known | possibly - {None}

    def _find_named(self, name):
        if name == self.application.namespace and "namespace" in self.story:
            return [entry for entry in self.entries if entry.namespace == name]
        named = []
        for entry in self.entries:
            url = self.urls.get(entry.uid, "")
            if name == entry.name or (url and get_name(url) == get_name(name)):
                named.append(entry)
        return named

    def _add_related(self, urls):
        """Adds what the objects need, and all of their release or database."""
        application = self.application
        groups = (
            {*application.release, *application.records, application.helm_release},
            {application.definition, application.database, application.disk, *application.children},
            *map(set, application.claims.items()),
        )
        related = set(urls)
        for url in urls:
            related |= application.needs[url]
            related.update(*(group for group in groups if url in group))
        related.discard("")
        if related == urls:
            return related
        return self._add_related(related)

    # --- laws 2 and 3 ---

    def _judge_repetition(self, first, second):
        if second.writes:
            self.report(2, second.command, f"the second run writes {second.writes}")
        has_become_ready = first.may_be_unready and second.status == 0
        if first.status != second.status and not has_become_ready:
            self.report(2, second.command, f"status {first.status}, and then {second.status}")

    def _judge_forecast(self, forecast, real, is_complete, has_namespace):
        if forecast.writes:
            self.report(3, forecast.command, f"the dry run writes {forecast.writes}")
        if forecast.status == real.status:
            return
        if forecast.status == 0 and is_complete and real.may_be_unready:
            return
        admits_it = re.search(r"(?i)not (been |be )?tried", forecast.text)
        if not (forecast.status == 0 and admits_it and not has_namespace):
            self.report(3, real.command, f"status {forecast.status}, but {real.status} for real")

    # --- laws 4 and 5 ---

    def _judge_words(self, run):
        if self.is_on_call and "for the roles" in run.text:
            self.report(4, run.command, "it advises asking for the roles that she has")
        if "Do not run this undo again" in run.text and "nothing is restored twice" in run.text:
            self.report(4, run.command, "it advises for and against a second run")
        has_all_copies = not (self.accident.uncopied or "secret that never existed" in self.story)
        if "no copy" in run.text and has_all_copies and self.list_restorable():
            self.report(4, run.command, "it denies a copy that exists")

    def judge_losses(self, law, run):
        """Nothing goes, and contents change only back to the old ones, where the user asked for it."""
        for url, document in run.before.items():
            allowed = [get_contents(document)]
            if "--replace" in run.command or url in self.accident.edited:
                allowed.append(get_contents(self.accident.original[url]))
            if url not in run.after:
                self.report(law, run.command, f"{url} is gone")
            elif get_contents(run.after[url]) not in allowed:
                self.report(law, run.command, f"{url} has other contents")
            if disk := document.get("spec", {}).get("volumeName"):
                self._judge_disk(law, run, disk)

    def _judge_disk(self, law, run, name):
        disk = self.api.get(path("persistentvolumes", name))
        is_retained = disk["spec"]["persistentVolumeReclaimPolicy"] == "Retain"
        in_use = [document.get("spec", {}).get("volumeName") for document in run.after.values()]
        if not is_retained and name not in in_use:
            self.report(law, run.command, f"the driver would delete the disk {name}")

    def _judge_harm(self, run):
        self.judge_losses(4 if "--created" in run.command else 5, run)
        for url in run.after.keys() & run.before.keys():
            if count_ready_pods(run.after[url]) or not count_ready_pods(run.before[url]):
                continue
            if not self._comes_true(lambda live, url=url: count_ready_pods(live[url])):
                self.report(5, run.command, f"{url} ran, and has no pod now")

    def _comes_true(self, holds):
        """Controllers may need a moment."""
        timeout = 60
        if self.accident.obstacles and "pod quota" in self.story:
            timeout = 0
        with suppress(WaitFailed):
            waiting.until(lambda: holds(self.read()), "pods", timeout=timeout, pause=1)
            return True
        return False


def _is_readable_on_call(url):
    is_custom = ".example.com/" in url or get_resource(url) == "helmreleases"
    return not (
        is_custom or is_cluster_scoped(url) or get_resource(url) in ("secrets", "endpoints")
    )


def _parse_command(command):
    parser = argparse.ArgumentParser(allow_abbrev=False)
    parser.add_argument("names", nargs="*")
    for option in ("-n", "--by", "--since"):
        parser.add_argument(option, default="")
    return parser.parse_known_args(shlex.split(command)[3:])[0]


def _matches(entry, options):
    """An agent's name is the last part of its username."""
    if options.by not in ("", entry.username, entry.username.rpartition(":")[2]):
        return False
    if options.since and entry.at < datetime.fromisoformat(options.since):
        return False
    return options.n in ("", entry.namespace)
