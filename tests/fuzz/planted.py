"""`python -m tests.fuzz.planted` checks that the random scenarios find injected bugs.

Each bug is injected into a copy of the core, and must be found.

If a bug's patch no longer applies to the code, this fails, and you must rewrite the patch.
"""

import os
import shutil
import subprocess
import sys
import tempfile
import time
from dataclasses import dataclass
from pathlib import Path

from tests.fuzz.decision import FOUND

ROOT = Path(__file__).parents[2]
LIVES, SECONDS = 3000, 1800
"""A bug counts as missed after this many scenarios. The time limit is for machines that are too
slow to reach that number.
"""


@dataclass(frozen=True)
class InjectedBug:
    what: str
    file: str
    old: str
    new: str


APPROVAL = "decision/quorum.py"
APPROVERS = "decision/approvers.py"
SIGNING = "decision/votes.py"
DECIDE = "decision/decide.py"
STATEMENT = "signatures/statement.py"
FAULTS = (
    InjectedBug("an approved change is allowed during a lockdown", DECIDE,
            "if lockdown := get_active_lockdown(facts.snapshot):",
            "if False:"),
    InjectedBug("a finalizer protects nothing", "decision/coverage.py", "bool(deletion.finalizers)", "False"),
    InjectedBug("break-glass allows agents", DECIDE,
            "    if isinstance(facts.who, Human) and is_break_glass_active(",
            "    if is_break_glass_active("),
    InjectedBug("break-glass never expires", "decision/emergency.py",
            "glass.since <= now < glass.since + BREAK_GLASS_DURATION",
            "glass.since <= now"),
    InjectedBug("an exempt requester can lift a lockdown without approval", "decision/config_changes.py",
            "    if weakening.LOCKDOWN_LIFTED in weakenings:\n",
            "    if False:\n"),
    InjectedBug("a rejection does not end the change request", APPROVAL, "    if tally.rejection is not None:", "    if False:"),
    InjectedBug("a rejection does not end an overlapping request", "decision/rejections.py",
            "        if rejected.overlaps(reach):", "        if False:"),
    InjectedBug("signatures from another SSH signature namespace count", SIGNING,
            "verify_signature(signature, text, namespace)",
            "verify_signature(signature, text, signature.namespace)"),
    InjectedBug("expired keys count", SIGNING, "key.not_after is not None and now >= key.not_after", "False"),
    InjectedBug("sponsors can approve", APPROVERS, "if name in self.barred or reviewer.known_as & self.barred:", "if False:"),
    InjectedBug("only the sponsors recorded in the change request are barred from approving", APPROVERS,
            "    barred = frozenset(casefold_username(name) for name in names)",
            "    barred = frozenset(casefold_username(name) for name in request.requester.sponsors)"),
    InjectedBug("sponsors can approve under a username in different case", "api/usernames.py", ".casefold()", ""),
    InjectedBug("any key is accepted as the reviewer's key", SIGNING,
            "if public is not None and public.blob == signing_key.blob:",
            "if public is not None:"),
    InjectedBug("the signature is not verified", SIGNING,
            "        verify_signature(signature, text, namespace)",
            "        pass"),
    InjectedBug("a shared account needs no extra approval", APPROVAL,
            "    if isinstance(who, Machine):\n        return ExtraApproval.MACHINE",
            "    if who is not None:\n        return None"),
    InjectedBug("the required teams are ignored", APPROVERS, "        if not teams:", "        if True:"),
    InjectedBug("approvals never expire", APPROVAL, "    if tally.usable_until and now >= tally.usable_until:", "    if False:"),
    InjectedBug("an expired approval counts again once `useWithin` is raised", APPROVAL,
            "(had_quorum or not may_wait_again(request, now)):",
            "not tally.quorum_at and not may_wait_again(request, now):"),
    InjectedBug("an expired request is named as pending once it loses its quorum", APPROVAL,
            "(had_quorum or not may_wait_again(request, now)):",
            "tally.quorum_at and (had_quorum or not may_wait_again(request, now)):"),
    InjectedBug("an approval outlasts a change of its target", APPROVAL,
            "if seen.changed else None", "if seen.changed and not tally.quorum_at else None"),
    InjectedBug("a later agent inherits an approval", APPROVAL,
            "    if name := _find_removed_agent(request, snapshot):", "    if name := '':"),
    InjectedBug("a namespace's approval covers a PVC that nobody saw", "cache/losses.py",
            "dependents=Dependents(lasting)", "dependents=Dependents()"),
    InjectedBug("the operator schedules its checks by the wall clock", "operator/change_request/reconciler.py",
            "        began = self._clock.monotonic()", "        began = now.timestamp()"),
    InjectedBug("a deletion may destroy more than was approved", APPROVAL,
            "    if losses is not None and losses.exceed(request.losses):",
            "    if False:"),
    InjectedBug("the act's digest omits the UID", STATEMENT, "                self.target.uid,\n", ""),
    InjectedBug("the act's digest omits the requester", STATEMENT, "                self.requester_key,\n", ""),
    InjectedBug("an owner reference added after approval is allowed", "api/digests.py",
            '        "ownerReferences": metadata.get("ownerReferences"),\n',
            ""),
    InjectedBug("an old round is used instead of the current one", DECIDE,
            "    return max(rounds, ",
            "    return min(rounds, "),
    InjectedBug("a covering approval is not checked against every environment", DECIDE,
            "facts, environments, facts.losses.get(request.target))",
            "facts, (), facts.losses.get(request.target))"),
    InjectedBug("one environment in Audit mode allows the change in all", DECIDE,
            "    if not enforcing:",
            "    if len(enforcing) < len(remaining):"),
    InjectedBug("agents can write our custom resources", DECIDE,
            "    if isinstance(facts.change, ConfigResourceWrite) and isinstance(facts.who, Agent):",
            "    if False:"),
    InjectedBug("agents can be exempted", "decision/coverage.py",
            "        case Agent():\n            return False\n        case Human() | Machine():\n            return any(",
            "        case Agent() | Human() | Machine():\n            return any("),
    InjectedBug("own work ignores the object's creator", "decision/own_work.py",
            "        if not self._may_have_created_target():",
            "        if False:"),
    InjectedBug("own work ignores objects that other creators added", "decision/own_work.py", "self._are_all_own(losses.creators)", "losses.creators is not None"),
    InjectedBug("own work ignores the finalizers in a namespace", "cache/custom_contents.py", "if finalizers or kind", "if kind"),
    InjectedBug("an object recreated after an approved deletion is own work", "decision/own_work.py",
            "is_own and not self._replaces_deleted_object()",
            "is_own"),
    InjectedBug("registration never closes", "decision/registration.py",
            "    if default is None or default.registration is Registration.CLOSED:\n        return True\n    return any(",
            "    return False and any("),
    InjectedBug("relabelling a namespace out of an environment needs no approval", "decision/coverage.py",
            "if not each.covers_namespace(name, relabel.after)",
            "if False"),
    InjectedBug("adding exclusions does not count as weakening", "decision/weakening.py", "bool(excluded)", "False"),
    InjectedBug("the decision uses the cache instead of the live read", "webhook/live_decision.py",
            "change, live_read.snapshot, now, live_read.losses",
            "change, admission.dependencies.state.snapshot(), now, live_read.losses"),
    InjectedBug("a decision raises an exception", "webhook/evaluate.py",
            "        who = snapshot.identify(request.user)\n",
            "        who = snapshot.identify(request.user)\n        assert len(snapshot.reviewers) > 2\n"),
)  # fmt: skip


def is_found_by_fuzzer(fault: InjectedBug) -> bool:
    with tempfile.TemporaryDirectory() as folder:
        package = Path(folder) / "countersign"
        shutil.copytree(ROOT / "controller" / "countersign", package)
        file = package / fault.file
        text = file.read_text()
        if text.count(fault.old) != 1:
            raise SystemExit(
                f"{fault.what}: {fault.file} holds its place {text.count(fault.old)} times; write it anew in tests/fuzz/planted.py"
            )
        file.write_text(text.replace(fault.old, fault.new))
        command = [sys.executable, "-m", "tests.fuzz.decision", str(SECONDS), str(LIVES)]
        code = subprocess.run(
            command, cwd=ROOT, env={**os.environ, "PYTHONPATH": f"{folder}:{ROOT}"}, check=False
        ).returncode
    if code not in (0, FOUND):
        raise SystemExit(f"{fault.what}: the run itself failed")
    return code == FOUND


def main() -> int:
    wanted = [
        fault
        for fault in FAULTS
        if not sys.argv[1:] or any(word in fault.what for word in sys.argv[1:])
    ]
    missed = []
    for fault in wanted:
        begun, found = time.monotonic(), is_found_by_fuzzer(fault)
        print(
            f"  {'found ' if found else 'MISSED'} {time.monotonic() - begun:6.1f} s  {fault.what}",
            flush=True,
        )
        if not found:
            missed.append(fault.what)
    print(f"{len(wanted) - len(missed)} of {len(wanted)} planted faults found")
    return 1 if missed else 0


if __name__ == "__main__":
    sys.exit(main())
