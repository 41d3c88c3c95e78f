"""Judges the use of a ServiceAccount that a cloud trusts, by agents and by people who are held back
(docs/cloud.md).

Signatures cannot be migrated: never change the digests that this module computes.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Final

from countersign.agent_rules import accounts, acts
from countersign.agent_rules.rule import Case, Finding, Known
from countersign.api.cloud import SKEW, TOKEN, CloudAccount
from countersign.api.intent import ACTIONS, ANNOTATION_INTENT, SCOPE, Intent, parse_intent
from countersign.api.names import GROUP
from countersign.api.types import Change
from countersign.decision.coverage import cloud_accounts
from countersign.kube.document import Json, JsonObject, items, mapping, strings, text, uid_of
from countersign.kube.durations import render_duration
from countersign.kube.terms import Term
from countersign.presentation.cloud import LASTS
from countersign.signatures.statement import change_lines

TRUSTED: Final = "This ServiceAccount has access to a cloud account"
_USE: Final = "Use: kubectl countersign cloud ACCOUNT -- COMMAND"
_ALL: Final = "With this login it can do all that the role may."
_NO_SETTINGS: Final = (f"{GROUP}/", "kubectl.kubernetes.io/last-applied-configuration")


def is_trusted(account: Term) -> Callable[[Known], str]:
    return lambda known: known.among(known.cloud, account.cel)


def token(case: Case) -> Finding:
    entries, spec = _entries(case), mapping(case.request.object, "spec")
    if not any(list(items(spec, "audiences")) == [each.audience] for each in entries):
        return f"{TRUSTED}, so reviewers can approve only tokens with the audience {entries[0].audience}. {_USE}"
    if spec.get("expirationSeconds", acts.HOUR) > TOKEN.total_seconds():
        return f"{TRUSTED}, so reviewers can approve only tokens that last {render_duration(TOKEN)}. {_USE}"
    intent = parse_intent(text(case.request.object, "metadata", "annotations", ANNOTATION_INTENT))
    if intent is None:
        return f"{TRUSTED}, and the annotation {ANNOTATION_INTENT} cannot be read. {_USE}"
    return acts.access(case, "login", login(entries, spec["audiences"][0], intent))


def login(entries: Sequence[CloudAccount], audience: str, intent: Intent) -> Change:
    """What people sign for.

    If several environments list the account, no entry can make the login look shorter than it is.
    """
    signature, session = (
        min(each.use_within for each in entries),
        max(each.session for each in entries),
    )
    plan = intent.plan
    bound = {
        "roles": _roles(entries),
        "audience": audience,
        "seconds": [int(each.total_seconds()) for each in (signature, TOKEN, session)],
        "intent": {"counts": plan.counts, "listed": plan.listed, "digest": plan.digest}
        if plan
        else intent.command,
        **({"scope": dict(intent.scope)} if intent.scope else {}),
    }
    parts = {
        "the signature": signature,
        "the last token": TOKEN + SKEW,
        "the cloud's session": session,
    }
    added = ", ".join(f"{render_duration(span)} for {part}" for part, span in parts.items())
    lasts = f"{LASTS.format(render_duration(signature + TOKEN + SKEW + session))}: {added}."
    summary, *rest = _told(intent)
    return acts.change("login", bound, (f"Log in as {_role(entries)}. {summary}", lasts, *rest))


def _told(intent: Intent) -> Iterator[str]:
    scope = [f"{key}: {intent.scope[key]}" for key in SCOPE if key in intent.scope]
    if plan := intent.plan:
        yield f"Plan: {_counted(plan.counts) or 'no changes'}."
        yield f"This list comes from the agent's machine. {_ALL}"
        yield from scope
        yield from (f"{action} {address}" for action, address in plan.listed)
        if plan.unlisted:
            yield f"Not listed: {_counted(plan.unlisted)}."
        return
    yield "No saved plan says what would be destroyed."
    yield f"This command comes from the agent's machine. {_ALL}" if intent.command else _ALL
    if intent.command:
        yield f"command: {intent.command}"
    yield from scope
    if "plan files" in intent.scope:
        yield "The approval is bound to these files in that folder. What they change is not listed, and the command may use other files."
    elif scope:
        yield "The approval is not bound to any saved plan or script that this command uses."


def _counted(counts: Mapping[str, int]) -> str:
    return ", ".join(f"{counts[action]} to {action}" for action in ACTIONS if counts.get(action))


def lasting_token(_: Case) -> Finding:
    return f"{TRUSTED}, and a token in a Secret never expires, so it cannot be approved. {_USE}"


def workload(case: Case) -> Finding:
    if unnamed := accounts.without_name(case.request):
        return unnamed
    bound, lines = acts.workload(case)
    sentence = (
        f"For as long as it exists, this workload could do all that {_role(_entries(case))} may."
    )
    return _signable(case, "run", bound, (sentence, *lines))


def entering(case: Case) -> Finding:
    if case.read is None:
        return accounts.entering(case)
    uid = uid_of(case.read)
    sentence = f"Any command in this pod could do all that {_role(_entries(case))} may. Its tokens and programs outlast the signature."
    return _signable(case, "exec", {"pod": uid}, (sentence,), uid)


def annotating(case: Case) -> Finding:
    """Creating the account counts too: a cloud trusts its name, not its UID."""
    old, new = _annotations(case.request.old_object), _annotations(case.request.object)
    if old == new:
        return None
    sentence = f"Annotations choose the cloud role of this account's pods. It is registered as {_role(_entries(case))}."
    lines = change_lines({"annotations": old} if old else {}, {"annotations": new} if new else {})
    return _signable(case, "annotate", {"old": old, "new": new}, (sentence, *lines))


def _annotations(account: JsonObject | None) -> Json:
    return {
        key: value
        for key, value in strings(account, "metadata", "annotations").items()
        if not key.startswith(_NO_SETTINGS)
    }


def _signable(
    case: Case, deed: str, bound: JsonObject, lines: tuple[str, ...], uid: str = ""
) -> Finding:
    return acts.access(
        case, deed, acts.change(deed, {**bound, "roles": _roles(_entries(case))}, lines), uid
    )


def _entries(case: Case) -> Sequence[CloudAccount]:
    return cloud_accounts(case.request.namespace, case.account, case.snapshot)


def _roles(entries: Sequence[CloudAccount]) -> list[str]:
    return sorted({each.role for each in entries})


def _role(entries: Sequence[CloudAccount]) -> str:
    first, *others = _roles(entries)
    return f"one of {len(others) + 1} roles (environments disagree)" if others else first
