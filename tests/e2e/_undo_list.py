"""Judges the list of `undo`: the latest accident is in it, and leaves it once it is undone."""

from tests.controlplane import waiting
from tests.e2e._accidents import AGENT
from tests.e2e._undo_output import LIST_ALL, list_rows


class DeletionList:
    def __init__(self, oracle):
        self.oracle = oracle
        self.accident = oracle.accident
        self.rows = {}
        """The story's lines by their commands, as they were last read."""

    def read(self):
        listed = self.oracle.person.run(LIST_ALL)
        print(f"$ {LIST_ALL}\n{listed.text}")
        assert listed.code == 0
        names = [self.accident.application.token, *self.accident.requests.values()]
        names += [entry.name for entry in self.oracle.entries]
        self.rows = {}
        for line in listed.text.splitlines():
            self.rows |= dict.fromkeys(list_rows(line, names), line)
        return list(self.rows)

    def check_latest_is_listed(self):
        """What an agent deletes without approval is listed by `changes` instead."""
        absent = self.accident.original.keys() - self.oracle.read().keys()
        deletions = [
            entry for entry in self.oracle.entries if self.oracle.urls.get(entry.uid) in absent
        ]
        if self.accident.requests:
            assert any("approved by" in line for line in self.rows.values())
        elif any(not entry.username.endswith(AGENT) for entry in deletions):
            assert self.rows
        by_alice = [entry for entry in deletions if entry.username.startswith("alice")]
        if any(not entry.owners for entry in by_alice):
            assert any("alice" in line for line in self.rows.values())

    def check_row_is_gone(self, successful_command):
        """The operator may need a moment to close a deletion record."""
        done = {row for row in self.rows if f"{successful_command} --".startswith(f"{row} --")}
        if done:
            waiting.until(
                lambda: done.isdisjoint(self.read()), f"{done} was to leave the list", pause=2
            )
