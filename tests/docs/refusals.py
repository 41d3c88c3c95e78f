"""Collects every denial message that the code can produce, and the section of docs/reference/denials-explained.md that
explains it.
"""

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
from countersign.agent_rules.deletion_triggers import list_rules
from countersign.api.types import BreakGlass, Suspension, Target
from countersign.decision import (
    approvers,
    classify,
    decide,
    denial,
    new_approval,
    scale_to_zero,
    votes,
)
from countersign.decision.config_validation import validate_environment
from countersign.decision.emergency import validate_break_glass
from countersign.decision.follow_up import FollowUpBlock
from countersign.decision.identify import Agent, Human, Machine
from countersign.decision.limits import ReachedLimit
from countersign.features.authorizer.rule import DenyOpinion, ResourceAttributes, authorize
from countersign.features.undo.history import copy_rule
from countersign.operator.protection.compile import build_admission_objects
from countersign.policies.objects import VALIDATE_PATH
from countersign.policies.self_protection.fallback import build_fallback_policies_for_webhooks
from countersign.signatures import ssh_signature
from countersign.webhook import review
from tests.policies import _hardened as hardened
from tests.support.objects import (
    HOUR,
    KIRO,
    NOW,
    build_change_request,
    build_environment,
    build_identity,
    build_person,
    build_snapshot,
    build_user_info,
)

INDEX: dict[str, list[str]] = yaml.safe_load(
    Path(__file__).with_name("refusal_index.yaml").read_text()
)
"""For each heading, excerpts of the denial messages that the section covers but does not quote."""

AGENT = Agent(KIRO, ("kiro",), ("alice",), KIRO)
REQUEST = build_change_request()
CASE = denial.DenialContext(AGENT, "DELETE", REQUEST.target, "prod-eu-1")
SECRET = Target("", "v1", "secrets", "db-key", "payments")
ANSWERS = {
    denial.deny_pending_approval: (
        denial.deny_pending_approval(CASE, REQUEST, None),
        denial.deny_pending_approval(replace(CASE, who=Human("dave", "")), REQUEST, None),
    ),
    denial.deny_rejected_request: (
        denial.deny_rejected_request(CASE, REQUEST, "bob rejected it", NOW),
    ),
    denial.deny_workaround_after_denial: tuple(
        denial.deny_workaround_after_denial(
            closed, "delete", Target("", "v1", "configmaps", "settings", "payments")
        )
        for closed in (
            FollowUpBlock(REQUEST),
            FollowUpBlock(REQUEST, NOW),
            FollowUpBlock(REQUEST, NOW, rejected=True),
        )
    ),
    denial.deny_until_volumes_are_retained: (
        denial.deny_until_volumes_are_retained(CASE, REQUEST, ("pv-1",)),
    ),
    denial.deny_because_history_is_unwritable: (
        denial.deny_because_history_is_unwritable(CASE, REQUEST, "exceeded quota"),
    ),
    denial.deny_without_copy: tuple(
        denial.deny_without_copy(replace(CASE, target=SECRET), why) for why in copy_rule.REASONS
    ),
    denial.deny_dry_run: (denial.deny_dry_run(CASE, 1, ""),),
    denial.deny_too_many_open_change_requests: (
        denial.deny_too_many_open_change_requests(CASE, ReachedLimit("kiro", 1, (REQUEST,))),
    ),
    denial.deny_during_lockdown: (denial.deny_during_lockdown(CASE, None),),
    denial.deny_stateful_set_pvc_loss: (
        denial.deny_stateful_set_pvc_loss(CASE, "payments/ledger", ("data-0",)),
    ),
    denial.deny_missing_target: (denial.deny_missing_target(CASE),),
    denial.deny_on_internal_error: (denial.deny_on_internal_error("deciding took too long."),),
    denial.deny_invalid_resource: (
        denial.deny_invalid_resource(
            validate_environment(
                build_environment(required=9),
                build_snapshot(),
                new_reviewers_need_approval=True,
                now=NOW,
            ).errors
        ),
    ),
}
"""The messages that each denial function returns. `deny_forbidden` and `deny_unrecognized_request`
return the text that
their callers pass in.
"""


def _collect_webhook_messages() -> Iterator[str]:
    yield from (answer.message for answers in ANSWERS.values() for answer in answers)
    yield from (
        denial.deny_forbidden(CASE, sentence).message
        for sentence in _extract_message_arguments("Forbidden", decide)
    )
    yield from (
        denial.deny_unrecognized_request(why).message
        for why in (
            *_extract_message_arguments("UnrecognizedRequest", classify),
            *_extract_message_arguments("deny_unrecognized_request", review),
        )
    )
    yield from (row.denial_message for row in list_rules())
    returned = (
        node.value
        for node in ast.walk(ast.parse(inspect.getsource(accounts)))
        if isinstance(node, ast.Return) and node.value
    )
    yield from (text for value in returned if (text := _render_string_literal(value))[:1].isupper())
    glass = replace(build_environment("payments"), glass=BreakGlass(since=NOW, by="alice", why="x"))
    yield from validate_break_glass(
        None, glass, Machine(KIRO, builtin=False), build_user_info(KIRO), NOW, HOUR
    )


def _collect_reviewer_messages() -> Iterator[str]:
    for module in (votes, approvers, new_approval, scale_to_zero):
        yield from _extract_message_arguments("ApprovalRefused", module)
    for function in ("InvalidSshSignatureError", "_raise_unsupported"):
        yield from _extract_message_arguments(function, ssh_signature)


def _extract_message_arguments(function: str, module: ModuleType) -> Iterator[str]:
    """Yields the messages that a module's source passes to a function, as literals or through a
    variable.

    `…` stands for an interpolated value.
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
                yield from (
                    text for value in values if " " in (text := _render_string_literal(value))
                )


def _render_string_literal(value: ast.expr) -> str:
    if isinstance(value, ast.JoinedStr):
        return "".join(_render_string_literal(part) for part in value.values)
    if isinstance(value, ast.Constant):
        return value.value if isinstance(value.value, str) else ""
    return "…" if isinstance(value, ast.FormattedValue) else ""


def _collect_policy_messages() -> Iterator[str]:
    """Covers both Kubernetes 1.36 and older versions, because the messages suggest different
    remedies.
    """
    for mutating in (True, False):
        made = build_admission_objects(
            replace(hardened.SITE, mutating=mutating),
            (
                *hardened.IDENTITIES,
                build_identity("wild", suspension=Suspension("3f9a1c2e", "bob", NOW)),
            ),
            (hardened.DEFAULT,),
            (build_person("bob"),),
        )
        made = (*made, *build_fallback_policies_for_webhooks(made[-1]))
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


def _collect_api_server_messages() -> Iterator[str]:
    denied = authorize(ResourceAttributes("impersonate", "", "users"), AGENT, "countersign")
    assert isinstance(denied, DenyOpinion)
    yield denied.sentence
    yield f'failed calling webhook "agents-0.kube-countersign.dev": failed to call webhook: Post "https://countersign-webhook{VALIDATE_PATH}"'
    # What a client sees when the `policy_jail` FlowSchema throttles it: k8s.io/apimachinery
    # pkg/api/errors/errors.go, NewGenericServerResponse.
    yield "the server has received too many requests and has asked us to try again later"


TO_REVIEWERS = frozenset(_collect_reviewer_messages())
SAID = sorted(
    {
        *_collect_webhook_messages(),
        *_collect_policy_messages(),
        *_collect_api_server_messages(),
        *TO_REVIEWERS,
    }
)


def contains_quote(message: str, quote: str) -> bool:
    return re.search(".*".join(map(re.escape, quote.split("…"))), message, re.DOTALL) is not None
