"""Evaluates the use of a ServiceAccount that a cloud provider trusts.

This applies to agents, and to people who need approval (docs/agents/cloud-access.md).

Existing signatures cannot be migrated, so never change the digests that this module computes.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Final

from countersign.agent_rules import accounts, acts
from countersign.agent_rules.rule import Finding, RuleContext, RuleFilterInputs
from countersign.api.cloud import TOKEN_CLOCK_SKEW, TOKEN_LIFETIME, CloudAccount
from countersign.api.intent import (
    ACTIONS,
    ANNOTATION_INTENT,
    SCOPE_KEYS,
    Intent,
    parse_cloud_intent_annotation,
)
from countersign.api.names import GROUP, AccessAction
from countersign.api.types import Change
from countersign.decision.coverage import find_protected_cloud_accounts
from countersign.kube.document import (
    Json,
    JsonObject,
    get_list,
    get_mapping,
    get_string,
    get_string_map,
    get_uid,
)
from countersign.kube.durations import render_duration
from countersign.kube.terms import CelTerm
from countersign.presentation.cloud import ACCESS_DURATION_TEMPLATE
from countersign.signatures.change_lines import format_change_lines

CLOUD_TRUST_NOTE: Final = "This ServiceAccount has access to a cloud account"
_CLOUD_COMMAND_HINT: Final = "Use: kubectl countersign cloud ACCOUNT -- COMMAND"
_FULL_ROLE_WARNING: Final = "With this login it can do all that the role may."
_IGNORED_ANNOTATION_PREFIXES: Final = (
    f"{GROUP}/",
    "kubectl.kubernetes.io/last-applied-configuration",
)


def build_cloud_account_cel_filter(account_name_cel: CelTerm) -> Callable[[RuleFilterInputs], str]:
    return lambda known: known.render_namespaced_name_match_cel(known.cloud, account_name_cel.cel)


def evaluate_token_request(context: RuleContext) -> Finding:
    entries, spec = (
        _find_cloud_accounts(context),
        get_mapping(context.request.object, "spec"),
    )
    if not any(list(get_list(spec, "audiences")) == [each.audience] for each in entries):
        return f"{CLOUD_TRUST_NOTE}, so reviewers can approve only tokens with the audience {entries[0].audience}. {_CLOUD_COMMAND_HINT}"
    if spec.get("expirationSeconds", acts.HOUR_SECONDS) > TOKEN_LIFETIME.total_seconds():
        return f"{CLOUD_TRUST_NOTE}, so reviewers can approve only tokens that last {render_duration(TOKEN_LIFETIME)}. {_CLOUD_COMMAND_HINT}"
    intent = parse_cloud_intent_annotation(
        get_string(context.request.object, "metadata", "annotations", ANNOTATION_INTENT)
    )
    if intent is None:
        return f"{CLOUD_TRUST_NOTE}, and the annotation {ANNOTATION_INTENT} cannot be read. {_CLOUD_COMMAND_HINT}"
    return acts.build_access_request(
        context,
        "login",
        build_change_to_sign_for_cloud_login(entries, spec["audiences"][0], intent),
    )


def build_change_to_sign_for_cloud_login(
    cloud_accounts: Sequence[CloudAccount], audience: str, declared_command: Intent
) -> Change:
    """Return the change that reviewers approve for cloud credentials.

    Several environments may list the ServiceAccount. The access must not appear shorter than it is,
    so this takes the longest `session`. It takes the shortest `useWithin`, because that is the one
    that decision/quorum.py enforces.
    """
    signature, session = (
        min(each.use_within for each in cloud_accounts),
        max(each.session for each in cloud_accounts),
    )
    plan = declared_command.plan
    bound = {
        "roles": _list_cloud_roles(cloud_accounts),
        "audience": audience,
        "seconds": [int(each.total_seconds()) for each in (signature, TOKEN_LIFETIME, session)],
        "intent": {"counts": plan.counts, "listed": plan.listed, "digest": plan.digest}
        if plan
        else declared_command.command,
        **({"scope": dict(declared_command.scope)} if declared_command.scope else {}),
    }
    parts = {
        "the signature": signature,
        "the last token": TOKEN_LIFETIME + TOKEN_CLOCK_SKEW,
        "the cloud's session": session,
    }
    added = ", ".join(f"{render_duration(span)} for {part}" for part, span in parts.items())
    lasts = f"{ACCESS_DURATION_TEMPLATE.format(render_duration(signature + TOKEN_LIFETIME + TOKEN_CLOCK_SKEW + session))}: {added}."
    summary, *rest = _describe_declared_command(declared_command)
    return acts.build_change_to_sign_for_access(
        "login",
        bound,
        (f"Log in as {_describe_cloud_role(cloud_accounts)}. {summary}", lasts, *rest),
    )


def _describe_declared_command(declared_command: Intent) -> Iterator[str]:
    scope = [
        f"{key}: {declared_command.scope[key]}"
        for key in SCOPE_KEYS
        if key in declared_command.scope
    ]
    if plan := declared_command.plan:
        yield f"Plan: {_format_terraform_action_counts(plan.counts) or 'no changes'}."
        yield f"This list comes from the agent's machine. {_FULL_ROLE_WARNING}"
        yield from scope
        yield from (f"{action} {address}" for action, address in plan.listed)
        if plan.unlisted_action_counts:
            yield f"Not listed: {_format_terraform_action_counts(plan.unlisted_action_counts)}."
        return
    yield "No saved plan says what would be destroyed."
    yield (
        f"This command comes from the agent's machine. {_FULL_ROLE_WARNING}"
        if declared_command.command
        else _FULL_ROLE_WARNING
    )
    if declared_command.command:
        yield f"command: {declared_command.command}"
    yield from scope
    if "plan files" in declared_command.scope:
        yield "The approval is bound to these files in that folder. What they change is not listed, and the command may use other files."
    elif scope:
        yield "The approval is not bound to any saved plan or script that this command uses."


def _format_terraform_action_counts(counts: Mapping[str, int]) -> str:
    return ", ".join(f"{counts[action]} to {action}" for action in ACTIONS if counts.get(action))


def deny_cloud_account_token_secret(_: RuleContext) -> Finding:
    return f"{CLOUD_TRUST_NOTE}, and a token in a Secret never expires, so it cannot be approved. {_CLOUD_COMMAND_HINT}"


def evaluate_workload_using_cloud_account(context: RuleContext) -> Finding:
    if unnamed := accounts.deny_workload_with_generate_name(context.request):
        return unnamed
    bound, lines = acts.extract_workload_fields_to_sign(context)
    sentence = f"For as long as it exists, this workload could do all that {_describe_cloud_role(_find_cloud_accounts(context))} may."
    return _build_cloud_access_request(context, "run", bound, (sentence, *lines))


def evaluate_pod_exec(context: RuleContext) -> Finding:
    if context.related_object is None:
        return accounts.evaluate_pod_exec(context)
    uid = get_uid(context.related_object)
    sentence = f"Any command in this pod could do all that {_describe_cloud_role(_find_cloud_accounts(context))} may. Its tokens and programs outlast the signature."
    return _build_cloud_access_request(context, "exec", {"pod": uid}, (sentence,), uid)


def evaluate_annotation_change(context: RuleContext) -> Finding:
    """Evaluate a change to a cloud ServiceAccount's annotations.

    Creating the ServiceAccount counts too, since the cloud provider trusts its name and not its
    UID.
    """
    old, new = (
        _get_annotations_needing_approval(context.request.old_object),
        _get_annotations_needing_approval(context.request.object),
    )
    if old == new:
        return None
    sentence = f"Annotations choose the cloud role of this account's pods. It is registered as {_describe_cloud_role(_find_cloud_accounts(context))}."
    lines = format_change_lines(
        {"annotations": old} if old else {}, {"annotations": new} if new else {}
    )
    return _build_cloud_access_request(
        context, "annotate", {"old": old, "new": new}, (sentence, *lines)
    )


def _get_annotations_needing_approval(service_account: JsonObject | None) -> Json:
    return {
        key: value
        for key, value in get_string_map(service_account, "metadata", "annotations").items()
        if not key.startswith(_IGNORED_ANNOTATION_PREFIXES)
    }


def _build_cloud_access_request(
    context: RuleContext,
    action: AccessAction,
    signed_fields: JsonObject,
    description_lines: tuple[str, ...],
    uid: str = "",
) -> Finding:
    return acts.build_access_request(
        context,
        action,
        acts.build_change_to_sign_for_access(
            action,
            {**signed_fields, "roles": _list_cloud_roles(_find_cloud_accounts(context))},
            description_lines,
        ),
        uid,
    )


def _find_cloud_accounts(context: RuleContext) -> Sequence[CloudAccount]:
    return find_protected_cloud_accounts(
        context.request.namespace, context.account, context.snapshot
    )


def _list_cloud_roles(cloud_accounts: Sequence[CloudAccount]) -> list[str]:
    return sorted({each.role for each in cloud_accounts})


def _describe_cloud_role(cloud_accounts: Sequence[CloudAccount]) -> str:
    first, *others = _list_cloud_roles(cloud_accounts)
    return f"one of {len(others) + 1} roles (environments disagree)" if others else first
