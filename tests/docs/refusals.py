"""Collects the denial messages that the code can produce, for docs/reference/denials-explained.md.

Messages with many forms come from example calls. The others are read from the source of the whole
package, so a new module needs no entry here. Of the validation errors for our custom resources,
there are only examples.
"""

import re
from collections.abc import Iterable, Iterator
from dataclasses import replace
from pathlib import Path

import yaml

from countersign.agent_rules.deletion_triggers import list_rules
from countersign.api.helm import Uninstallation
from countersign.api.outcomes import ReviewerVerdict
from countersign.api.types import BreakGlass, Change, Meta, Suspension, Target
from countersign.decision import denial
from countersign.decision.advice import DenialAdvice
from countersign.decision.blocks import Block
from countersign.decision.config_validation import validate_environment
from countersign.decision.emergency import validate_break_glass
from countersign.decision.identify import Agent, Human, Machine
from countersign.decision.limits import ReachedLimit
from countersign.decision.quorum import evaluate_change_request
from countersign.decision.rejections import Rejection
from countersign.features.authorizer.rule import _format_denial_message, _resolve_denied_namespaces
from countersign.features.undo.history import copy_rule
from countersign.kube.decoder import Oddity
from countersign.kube.errors import UnknownNamespaceError
from countersign.operator.protection.compile import build_admission_objects
from countersign.policies.objects import VALIDATE_PATH
from countersign.policies.self_protection.fallback import build_fallback_policies_for_webhooks
from countersign.rbac.bypasses import BYPASSES
from countersign.webhook.change_request_client import DEPENDENTS_DROPPED
from tests.controlplane.paths import ROOT
from tests.policies import _hardened as hardened
from tests.support.objects import (
    HOUR,
    KIRO,
    NOW,
    build_approval,
    build_change_request,
    build_environment,
    build_identity,
    build_person,
    build_snapshot,
    build_user_info,
)
from tests.support.source import UNKNOWN, get_name, load_source

INDEX: dict[str, list[str]] = yaml.safe_load(
    Path(__file__).with_name("refusal_index.yaml").read_text()
)
"""For each heading, excerpts of the denial messages that its section lists, in their order."""

AGENT = Agent(KIRO, ("kiro",), ("alice",), KIRO)
REQUEST = build_change_request()
CASE = denial.DenialContext(AGENT, "DELETE", REQUEST.target, "prod-eu-1")
SECRET = Target("", "v1", "secrets", "db-key", "payments")
POD_SECURITY = Target("", "v1", "namespaces/relabel", "payments", "payments")
WRITE_ACCESS = replace(POD_SECURITY, resource="namespaces/write")
LEDGER = Target("apps", "v1", "statefulsets", "ledger", "payments")
OF_RELEASE = replace(REQUEST, target=LEDGER, uninstallation=Uninstallation("payments/shop", "1"))
BY_PERSON = replace(CASE, who=Human("dave", ""))
BY_MACHINE = replace(CASE, who=Machine("ci", builtin=False))
REVIEWER = Target("kube-countersign.dev", "v1alpha1", "reviewers", "raj", "")
PENDING = evaluate_change_request(REQUEST, build_snapshot(REQUEST, build_person("bob")), NOW)
NO_REVIEWERS = replace(PENDING, tally=replace(PENDING.tally, eligible=(), remaining_reviewers=()))
CONFIRMABLE = replace(PENDING, tally=replace(PENDING.tally, confirmer="dave"))
TEAMS = build_environment(teams=("security",))
LACKS_TEAM = evaluate_change_request(REQUEST, build_snapshot(REQUEST, TEAMS), NOW)
UNINSTALLATION = denial.deny_uninstallation(
    "payments/shop", "pending-install", [denial.deny_pending_approval(CASE, REQUEST, None)]
)
ANSWERS = {
    denial.deny_pending_approval: (
        denial.deny_pending_approval(CASE, REQUEST, None),
        denial.deny_pending_approval(BY_PERSON, REQUEST, PENDING),
        denial.deny_pending_approval(
            BY_PERSON, REQUEST, NO_REVIEWERS, advice=DenialAdvice(can_confirm=True)
        ),
        denial.deny_pending_approval(BY_MACHINE, REQUEST, NO_REVIEWERS),
        denial.deny_pending_approval(CASE, REQUEST, NO_REVIEWERS),
        denial.deny_pending_approval(
            replace(BY_MACHINE, operation="UPDATE", target=REVIEWER),
            replace(REQUEST, operation="UPDATE", target=REVIEWER),
            NO_REVIEWERS,
        ),
        denial.deny_pending_approval(CASE, REQUEST, None, advice=DenialAdvice(is_repeat=True)),
        denial.deny_pending_approval(CASE, REQUEST, None, UNKNOWN),
        denial.deny_pending_approval(
            replace(CASE, who=Agent("bot", ("bot",), ("alice",), "bot", shared=True)),
            replace(REQUEST, required=2),
            None,
        ),
        denial.deny_pending_approval(
            replace(CASE, operation="UPDATE"), replace(REQUEST, operation="UPDATE"), None
        ),
        denial.deny_pending_approval(
            replace(CASE, operation="UPDATE"),
            replace(REQUEST, change=Change(new="sha256:1", lines=(UNKNOWN,))),
            None,
        ),
        denial.deny_pending_approval(
            replace(CASE, operation="UPDATE", target=POD_SECURITY),
            replace(REQUEST, operation="CREATE", target=POD_SECURITY),
            None,
        ),
        denial.deny_pending_approval(
            replace(CASE, target=WRITE_ACCESS),
            replace(REQUEST, operation="CREATE", target=WRITE_ACCESS),
            None,
        ),
        denial.deny_pending_approval(CASE, REQUEST, LACKS_TEAM),
        denial.deny_pending_approval(BY_PERSON, REQUEST, CONFIRMABLE),
    ),
    denial.deny_rejected_request: (
        denial.deny_rejected_request(CASE, REQUEST, "bob rejected it", NOW),
        denial.deny_rejected_request(BY_PERSON, REQUEST, "bob rejected it", NOW),
        denial.deny_rejected_request(
            replace(CASE, target=WRITE_ACCESS),
            REQUEST,
            "bob ended the access",
            NOW,
            was_access_open=True,
        ),
    ),
    denial.deny_workaround_after_denial: (
        *(
            denial.deny_workaround_after_denial(
                closed, "delete", Target("", "v1", "configmaps", "settings", "payments")
            )
            for closed in (
                Block(REQUEST, "payments"),
                Block(REQUEST, "payments", until=NOW),
                Block(REQUEST, "payments", until=NOW, rejected=True),
            )
        ),
        denial.deny_workaround_after_denial(
            Block(REQUEST, "payments"), "cordon", Target("", "v1", "nodes", "node-1")
        ),
    ),
    denial.deny_while_stopped: (
        denial.deny_while_stopped(
            replace(CASE, operation="UPDATE", target=SECRET),
            Block(REQUEST, "payments", is_stop=True),
        ),
        denial.deny_while_stopped(
            replace(CASE, operation="UPDATE", target=SECRET),
            Block(OF_RELEASE, "payments", is_stop=True),
        ),
    ),
    denial.deny_uninstallation: (UNINSTALLATION,),
    denial.deny_rejected_uninstallation: (
        denial.deny_rejected_uninstallation(
            Rejection(REQUEST, build_approval(REQUEST, "bob", verdict=ReviewerVerdict.REJECT), NOW),
            NOW,
        ),
    ),
    denial.deny_uninstallation_without_permission: (
        denial.deny_uninstallation_without_permission("delete", SECRET),
    ),
    denial.deny_uninstallation_by_agent: (
        denial.deny_uninstallation_by_agent("It is too large to check"),
    ),
    denial.deny_hook_without_verdict: (
        denial.deny_hook_without_verdict(replace(CASE, operation="CREATE", target=SECRET)),
    ),
    denial.deny_rest_of_uninstallation: (
        denial.deny_rest_of_uninstallation(
            replace(CASE, target=SECRET), UNINSTALLATION.message, UNINSTALLATION.causes, NOW
        ),
    ),
    denial.deny_until_volumes_are_retained: (
        denial.deny_until_volumes_are_retained(CASE, REQUEST, ("pv-1",)),
        denial.deny_until_volumes_are_retained(CASE, None, ("pv-1",)),
    ),
    denial.deny_because_history_is_unwritable: (
        denial.deny_because_history_is_unwritable(CASE, REQUEST, "exceeded quota"),
    ),
    denial.deny_without_copy: tuple(
        denial.deny_without_copy(replace(CASE, target=SECRET), why) for why in copy_rule.REASONS
    ),
    denial.deny_unreadable_object: (denial.deny_unreadable_object(CASE, Oddity.TOO_DEEP),),
    denial.deny_dry_run: (
        denial.deny_dry_run(CASE, 1, ""),
        denial.deny_dry_run(BY_PERSON, 2, REQUEST.meta.name, can_confirm=True),
    ),
    denial.deny_too_many_open_change_requests: (
        denial.deny_too_many_open_change_requests(
            CASE, ReachedLimit("kiro", 2, (REQUEST, replace(REQUEST, meta=Meta(""))))
        ),
    ),
    denial.deny_during_lockdown: (denial.deny_during_lockdown(CASE, None),),
    denial.deny_stateful_set_pvc_loss: (
        denial.deny_stateful_set_pvc_loss(
            replace(CASE, operation="UPDATE", target=LEDGER), "payments/ledger", ("data-0",)
        ),
    ),
    denial.deny_missing_target: (denial.deny_missing_target(CASE),),
    denial.deny_terminating_target: (denial.deny_terminating_target(CASE),),
    denial.deny_on_internal_error: (
        denial.deny_on_internal_error(UNKNOWN),
        denial.deny_on_internal_error(str(UnknownNamespaceError("payments"))),
    ),
    denial.deny_invalid_resource: (
        denial.deny_invalid_resource(
            validate_environment(
                build_environment(required=9),
                build_snapshot(),
                new_reviewers_need_approval=True,
                now=NOW,
            ).errors
        ),
        denial.deny_invalid_resource((DEPENDENTS_DROPPED,)),
    ),
}
"""Each form of message that a denial function returns.

`deny_forbidden` and `deny_unrecognized_request` return the text that their callers pass in.
"""


def _collect_webhook_messages() -> Iterator[str]:
    examples = [answer.message for answers in ANSWERS.values() for answer in answers]
    yield from examples
    # `deny_forbidden` puts the same opening before each of these. The page explains it once.
    yield from (row.denial_message for row in list_rules())
    for text in _select_sentences(
        list_results("Finding"),
        list_arguments("_deny_or_warn", 3, "message"),
        list_arguments("deny_forbidden", 1, "message"),
        list_arguments("Forbidden", 2, "sentence"),
    ):
        if not any(contains_quote(example, text) for example in examples):
            yield text
    for why in _select_sentences(
        list_arguments("UnrecognizedRequest", 0, "why"),
        list_arguments("deny_unrecognized_request", 0, "message"),
    ):
        yield denial.deny_unrecognized_request(why).message
    for cause in _select_sentences(
        list_arguments("deny_on_internal_error", 0, "message"),
        list_arguments("CannotDecideError", 0),
        list_arguments("ForbiddenKindError", 0),
    ):
        yield denial.deny_on_internal_error(cause).message
    glass = replace(build_environment("payments"), glass=BreakGlass(since=NOW, by="alice", why="x"))
    yield from validate_break_glass(
        None, glass, Machine(KIRO, builtin=False), build_user_info(KIRO), NOW, HOUR
    )


def _collect_reviewer_messages() -> Iterator[str]:
    yield from _select_sentences(
        list_arguments("ApprovalRefused", 1),
        list_arguments("InvalidSshSignatureError", 1),
        list_arguments("_raise_unsupported", 0, "message"),
    )


def list_arguments(callee: str, position: int, keyword: str = "") -> Iterator[str]:
    """Yields the texts that the package passes to `callee` as one argument."""
    source = load_source()
    for call in source.get_calls(callee):
        named = (each.value for each in call.keywords if each.arg == keyword)
        for argument in (*call.args[position : position + 1], *named):
            yield from source.find_texts(argument, {})


def list_results(annotation: str) -> Iterator[str]:
    """Yields the texts that the package's functions with this return annotation can return."""
    source = load_source()
    for function in source.list_functions():
        if function.returns and get_name(function.returns) == annotation:
            yield from source.find_texts(function, {})


def _select_sentences(*sources: Iterable[str]) -> list[str]:
    """Drops the values that are empty, or wholly unknown because a function only passes them on."""
    return sorted({text.strip() for source in sources for text in source} - {"", UNKNOWN})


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
        for name in sorted(
            each["policyName"] for each in bindings if "Deny" in each["validationActions"]
        ):
            yield from (
                each.get("messageExpression", each["message"])
                for each in specs[name]["validations"]
            )


def _collect_api_server_messages() -> Iterator[str]:
    for bypass in BYPASSES:
        for rule in bypass.deny_rules:
            namespaces = _resolve_denied_namespaces(rule, "countersign")
            yield _format_denial_message(bypass.lets, namespaces)
    yield f'failed calling webhook "agents-0.kube-countersign.dev": failed to call webhook: Post "https://countersign-webhook{VALIDATE_PATH}"'
    # What a client sees when the `policy_jail` FlowSchema throttles it: k8s.io/apimachinery
    # pkg/api/errors/errors.go, NewGenericServerResponse.
    yield "the server has received too many requests and has asked us to try again later"


def _collect_chart_messages() -> Iterator[str]:
    """The messages of admission policies that the chart writes instead of the operator."""
    for template in sorted((ROOT / "charts/countersign/templates").glob("*.yaml")):
        for _, text in re.findall(r"(?m)^( +)message: (.*\n(?:\1 .*\n)*)", template.read_text()):
            yield yaml.safe_load(re.sub(r"\{\{.*?\}\}", UNKNOWN, text)).strip()


def contains_quote(message: str, quote: str) -> bool:
    return re.search(".*".join(map(re.escape, quote.split("…"))), message, re.DOTALL) is not None


SAID = list(
    dict.fromkeys(
        (
            *_collect_webhook_messages(),
            *_collect_policy_messages(),
            *_collect_chart_messages(),
            *_collect_api_server_messages(),
            *_collect_reviewer_messages(),
        )
    )
)
