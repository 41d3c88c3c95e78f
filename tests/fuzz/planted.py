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


APPROVAL, SIGNING, DECIDE, STATEMENT = (
    "decision/quorum.py",
    "decision/votes.py",
    "decision/decide.py",
    "signatures/statement.py",
)
FAULTS = (
    InjectedBug("what was signed for passes in a lockdown", DECIDE, "if enforcing and isinstance(facts.who, Agent) and lockdown_in(facts.snapshot):", "if False:"),
    InjectedBug("broken glass lets agents through", DECIDE, "    if isinstance(facts.who, Human) and glass_is_broken(", "    if glass_is_broken("),
    InjectedBug("broken glass stays broken", "decision/emergency.py", "glass.since <= now < glass.since + GLASS_LASTS", "glass.since <= now"),
    InjectedBug("whoever may except may lift", "decision/config_changes.py", "            if weakening.LIFTS in weaker:\n", "            if False:\n"),
    InjectedBug("a rejection ends nothing", APPROVAL, "    if result.rejection is not None:", "    if False:"),
    InjectedBug("signatures made for another purpose count", SIGNING,
            "verify(signature, *_signed_text(approval, statement))",
            "verify(signature, _signed_text(approval, statement)[0], signature.namespace)"),
    InjectedBug("expired keys count", SIGNING, "key.not_after is not None and now >= key.not_after", "False"),
    InjectedBug("sponsors sign", SIGNING, "if name in barred_people or reviewer.known_as & barred_people:", "if False:"),
    InjectedBug("only the sponsors of the beginning are barred", APPROVAL, ", *sponsors_now(request, snapshot), *_barred_by(who)", ","),
    InjectedBug("sponsors sign in other letters", "api/usernames.py", ".casefold()", ""),
    InjectedBug("anybody's key will do", SIGNING, "if public is not None and public.blob == signed_by.blob:", "if public is not None:"),
    InjectedBug("the signature itself is not looked at", SIGNING, "        verify(signature, *_signed_text(approval, statement))", "        pass"),
    InjectedBug("a shared account needs no more than others", APPROVAL,
            "    if isinstance(who, Machine) or (isinstance(who, Human) and not who.reviewer):\n        return 1",
            "    if who is not None:\n        return 0"),
    InjectedBug("teams are not asked for", APPROVAL, "    return not teams or (person", "    return True or (person"),
    InjectedBug("approvals can be used for ever", APPROVAL, "    if now >= result.usable_until:", "    if False:"),
    InjectedBug("more may be lost than was signed for", APPROVAL, "    if losses is not None and losses.exceed(request.losses):", "    if False:"),
    InjectedBug("the UID is not in the act", STATEMENT, "target.uid,\n            change.old,", "change.old,"),
    InjectedBug("the requester is not in the act", STATEMENT, "*bound, self.requester_key])", "*bound])"),
    InjectedBug("a cascade added later passes", "api/digests.py", '        "ownerReferences": metadata.get("ownerReferences"),\n', ""),
    InjectedBug("an old round serves for the new one", DECIDE, "    return max(snapshot.rounds.get(digest, ())", "    return min(snapshot.rounds.get(digest, ())"),
    InjectedBug("what covers is not held against every environment", DECIDE,
            "environments=environments, who=facts.who, losses=losses\n    )\n    return (\n        (request, state)\n"
            "        if state.phase is Phase.USABLE and _holds_all(state, environments)\n",
            "who=facts.who, losses=losses\n    )\n    return (\n        (request, state)\n        if state.phase is Phase.USABLE\n"),
    InjectedBug("one environment in Audit lets all through", DECIDE, "    if not enforced:  # 6", "    if len(enforced) < len(remaining):  # 6"),
    InjectedBug("agents may change settings", DECIDE, "    if isinstance(facts.change, Setting) and isinstance(facts.who, Agent):  # 1", "    if False:  # 1"),
    InjectedBug("agents can be excepted", "decision/coverage.py",
            "        case Agent():\n            return False\n        case Human() | Machine():\n            return any(matches",
            "        case Agent() | Human() | Machine():\n            return any(matches"),
    InjectedBug("own work, whoever made it", "decision/own_work.py", "    if by not in requester and not is_unclear:", "    if False:"),
    InjectedBug("own work, whatever others have in it", "decision/own_work.py", " and losses.makers <= requester", ""),
    InjectedBug("what replaces production is own work", "decision/own_work.py", " and _replaces_what_people_signed_for(", " and False and ("),
    InjectedBug("registration never closes", "decision/registration.py",
            "    if default is None or default.registration is Registration.CLOSED:\n        return True\n    return any(",
            "    return False and any("),
    InjectedBug("leaving an environment by a label is free", "decision/coverage.py",
            "if not e.covers(name, relabelling.after)",
            "if False"),
    InjectedBug("more exclusions weaken nothing", "decision/weakening.py", "bool(excluded)", "False"),
    InjectedBug("allowed from memory", "webhook/live_decision.py",
            "request, judged.facts.change, live_read.snapshot, now, live_read.losses",
            "request, judged.facts.change, judged.facts.snapshot, now, live_read.losses"),
    InjectedBug("an error inside a decision", "webhook/evaluate.py",
            "        who = snapshot.directory.identify(request.user)\n",
            "        who = snapshot.directory.identify(request.user)\n        assert len(snapshot.reviewers) > 2\n"),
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
