"""Fails a test if `undo` creates, replaces or deletes an object that its plan did not show."""

from unittest.mock import patch
from urllib.parse import unquote

from countersign.features.undo.cli import run
from countersign.features.undo.cli.apply.applier import apply_plan
from countersign.features.undo.cli.plan.outages import list_recreated
from countersign.features.undo.cli.report.plan import print_plan


def check_writes_against_plan(monkeypatch):
    """Allows only the writes that the printed plan had, and that the user has not declined since."""
    printed = []

    def print_and_remember(terminal, selection, plan, details):
        printed.append(plan)
        print_plan(terminal, selection, plan, details)

    def apply_and_check(context, plan, *arguments):
        allowed = _list_planned_paths(context, printed[-1]) & _list_planned_paths(context, plan)
        written = set()
        send = context.cluster.send_raw_request

        def send_and_remember(verb, path, document=None):
            if target := _find_written_path(context, verb, path, document):
                written.add(target)
            return send(verb, path, document)

        try:
            with patch.object(context.cluster, "send_raw_request", send_and_remember):
                return apply_plan(context, plan, *arguments)
        finally:
            assert not written - allowed, f"The plan did not show {sorted(written - allowed)}"

    monkeypatch.setattr(run, "print_plan", print_and_remember)
    monkeypatch.setattr(run, "apply_plan", apply_and_check)


def _list_planned_paths(context, plan):
    steps = [step for step in plan.steps if step.writes]
    steps += list_recreated(plan.steps, replace=context.options.replace)
    return {unquote(step.place.api_path) for step in steps}


def _find_written_path(context, verb, path, document):
    """Returns the path of the object that a request writes, or "" if no plan would show it."""
    path, _, query = unquote(path).partition("?")
    if verb not in ("create", "replace", "delete") or "dryRun" in query or "/selfsubject" in path:
        return ""
    if path.startswith(f"{context.reader.store.root}/"):  # An entry of the history
        return ""
    if verb == "create":
        return f"{path}/{document['metadata']['name']}"
    return path.removesuffix("/status")
