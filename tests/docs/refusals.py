"""Every refusal that the code can say, and the section of docs/refused.md that explains it."""

from __future__ import annotations

import ast
import inspect
import re
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from types import ModuleType

import yaml

from countersign.agent_rules import accounts
from countersign.agent_rules.table import RULES
from countersign.api.types import Glass, Suspension, Target
from countersign.decision import classify, decide, denial, quorum, scale_to_zero, votes
from countersign.decision.config_validation import check_environment
from countersign.decision.emergency import glass_faults
from countersign.decision.follow_up import Closed
from countersign.decision.identify import Agent, Human, Machine
from countersign.decision.limits import Full
from countersign.features.authorizer.rule import Access, Deny, authorize
from countersign.operator.protection.compile import guards
from countersign.policies.objects import REVIEWS
from countersign.policies.self_protection.fallback import stand_ins
from countersign.signatures import ssh_signature
from countersign.webhook import review
from tests.policies import _hardened as hardened
from tests.support.objects import (
    HOUR,
    KIRO,
    NOW,
    change_request,
    environment,
    identity,
    person,
    snapshot,
    user,
)

INDEX: dict[str, list[str]] = yaml.safe_load(
    Path(__file__).with_name("refusal_index.yaml").read_text()
)
"""By heading: words of the refusals that the section does not quote itself."""

AGENT = Agent(KIRO, ("kiro",), ("alice",), KIRO)
REQUEST = change_request()
CASE = denial.Case(AGENT, "DELETE", REQUEST.target, "prod-eu-1")
ANSWERS = {
    denial.pending: (
        denial.pending(CASE, REQUEST, None),
        denial.pending(replace(CASE, who=Human("dave", "")), REQUEST, None),
    ),
    denial.rejected: (denial.rejected(CASE, REQUEST, "bob rejected it", NOW),),
    denial.road_closed: tuple(
        denial.road_closed(closed, "delete", Target("", "v1", "configmaps", "settings", "payments"))
        for closed in (Closed(REQUEST), Closed(REQUEST, NOW), Closed(REQUEST, NOW, rejected=True))
    ),
    denial.not_kept: (denial.not_kept(CASE, REQUEST, ("pv-1",)),),
    denial.store_unwritable: (denial.store_unwritable(CASE, REQUEST, "exceeded quota"),),
    denial.dry_run: (denial.dry_run(CASE, 1, ""),),
    denial.limited: (denial.limited(CASE, Full("kiro", 1, (REQUEST,))),),
    denial.locked: (denial.locked(CASE, None),),
    denial.drops_claims: (denial.drops_claims(CASE, "payments/ledger", ("data-0",)),),
    denial.no_target: (denial.no_target(CASE),),
    denial.unable: (denial.unable("deciding took too long."),),
    denial.invalid: (
        denial.invalid(
            check_environment(environment(required=9), snapshot(), closed=True, now=NOW).errors
        ),
    ),
}
"""What each function says. `forbidden` and `unknown` say what their callers hand them."""


def _said_by_the_webhook() -> Iterator[str]:
    yield from (answer.message for answers in ANSWERS.values() for answer in answers)
    yield from (
        denial.forbidden(CASE, sentence).message for sentence in _handed_to("Withhold", decide)
    )
    yield from (
        denial.unknown(why).message
        for why in (*_handed_to("Misunderstood", classify), *_handed_to("unknown", review))
    )
    yield from (row.says for row in RULES)
    returned = (
        node.value
        for node in ast.walk(ast.parse(inspect.getsource(accounts)))
        if isinstance(node, ast.Return) and node.value
    )
    yield from (text for value in returned if (text := _text(value))[:1].isupper())
    glass = replace(environment("payments"), glass=Glass(since=NOW, by="alice", why="x"))
    yield from glass_faults(None, glass, Machine(KIRO, builtin=False), user(KIRO), NOW, HOUR)


def _said_to_reviewers() -> Iterator[str]:
    for module in (votes, quorum, scale_to_zero):
        yield from _handed_to("ApprovalRefused", module)
    for function in ("SignatureRefused", "_unsupported"):
        yield from _handed_to(function, ssh_signature)


def _handed_to(function: str, module: ModuleType) -> Iterator[str]:
    """The sentences that a module's source hands to a function, directly or by a name.

    `…` stands for what is filled in.
    """
    tree = ast.parse(inspect.getsource(module))
    named = [
        (ast.unparse(target), node.value)
        for node in ast.walk(tree)
        if isinstance(node, ast.Assign)
        for target in node.targets
    ]
    named += [
        (ast.unparse(node.target), node.value)
        for node in ast.walk(tree)
        if isinstance(node, ast.AnnAssign) and node.value
    ]
    for call in ast.walk(tree):
        if isinstance(call, ast.Call) and ast.unparse(call.func).rpartition(".")[2] == function:
            for argument in (*call.args, *(keyword.value for keyword in call.keywords)):
                values = [value for name, value in named if name == ast.unparse(argument)] or [
                    argument
                ]
                yield from (text for value in values if " " in (text := _text(value)))


def _text(value: ast.expr) -> str:
    if isinstance(value, ast.JoinedStr):
        return "".join(_text(part) for part in value.values)
    if isinstance(value, ast.Constant):
        return value.value if isinstance(value.value, str) else ""
    return "…" if isinstance(value, ast.FormattedValue) else ""


def _said_by_policies() -> Iterator[str]:
    """From Kubernetes 1.36 on, and before it: the remedies differ."""
    for mutating in (True, False):
        made = guards(
            replace(hardened.SITE, mutating=mutating),
            (*hardened.IDENTITIES, identity("wild", suspension=Suspension("3f9a1c2e", "bob", NOW))),
            (hardened.DEFAULT,),
            (person("bob"),),
        )
        made = (*made, *stand_ins(made[-1]))
        specs = {
            guard.name: guard.body["spec"]
            for guard in made
            if guard.kind == "ValidatingAdmissionPolicy"
        }
        bindings = [
            guard.body["spec"] for guard in made if guard.kind == "ValidatingAdmissionPolicyBinding"
        ]
        for name in {
            each["policyName"] for each in bindings if "Deny" in each["validationActions"]
        }:
            yield from (
                each.get("messageExpression", each["message"])
                for each in specs[name]["validations"]
            )


def _said_by_the_api_server() -> Iterator[str]:
    denied = authorize(Access("impersonate", "", "users"), AGENT, "countersign")
    assert isinstance(denied, Deny)
    yield denied.sentence
    yield f'failed calling webhook "agents-0.kube-countersign.dev": failed to call webhook: Post "https://countersign-webhook{REVIEWS}"'
    # To whom the policy jail holds: k8s.io/apimachinery pkg/api/errors/errors.go,
    # NewGenericServerResponse.
    yield "the server has received too many requests and has asked us to try again later"


TO_REVIEWERS = frozenset(_said_to_reviewers())
SAID = sorted(
    {*_said_by_the_webhook(), *_said_by_policies(), *_said_by_the_api_server(), *TO_REVIEWERS}
)


def says(message: str, quote: str) -> bool:
    return re.search(".*".join(map(re.escape, quote.split("…"))), message, re.DOTALL) is not None
