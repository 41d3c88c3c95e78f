"""Evaluates an agent's writes to Flux and Argo CD objects.

Such an object counts as a workload that runs as the ServiceAccount that applies its manifests
(docs/reference/gitops-rules.md).

Existing signatures cannot be migrated, so never change the digests that this module computes.
"""

from dataclasses import replace
from typing import Final

from countersign.agent_rules import accounts, acts
from countersign.agent_rules.deployer_changes import TURNS_ON_PRUNING
from countersign.agent_rules.deployer_denials import PROPOSE_IN_GIT_HINT, explain_restricted_fields
from countersign.agent_rules.rule import Finding, RuleContext, build_cel_variables_for_request
from countersign.api import sentences
from countersign.api.deployers import APPLICATIONS, FLUX, FluxSourceConsumer, parse_flux_consumer
from countersign.decision.coverage import find_environments_with_cloud_account
from countersign.decision.request import Request
from countersign.kube.document import get_mapping
from countersign.signatures.change_lines import format_change_lines

_FLUX_REASON: Final = (
    "Agents may not change what Flux applies or prunes without spec.serviceAccountName, or with spec.kubeConfig, "
    "since Flux may then act as cluster-admin."
)
_ARGO_CD_REASON: Final = (
    "Agents may not change what Argo CD applies or prunes, since Argo CD may act as cluster-admin."
)
_SOURCE_REASON: Final = "Agents may not change a source from which Flux may deploy with more permissions than agents have."
# The messages for the admission policies, which cannot name the denied fields as the webhook does
FLUX_AS_ADMIN: Final = f"{_FLUX_REASON} {PROPOSE_IN_GIT_HINT}"
ARGO_CD_AS_ADMIN: Final = f"{_ARGO_CD_REASON} {PROPOSE_IN_GIT_HINT}"
SOURCE_DENIAL: Final = f"{_SOURCE_REASON} {PROPOSE_IN_GIT_HINT}"
RESUME_DENIAL: Final = "Resuming an object that somebody else suspended requires approval, which Countersign cannot request now. Ask the person you work for to resume it."


def deny_flux_change_as_admin(context: RuleContext) -> Finding:
    return f"{_FLUX_REASON} {explain_restricted_fields(context.request)}"


def evaluate_argo_cd_change(context: RuleContext) -> Finding:
    """Deny the write, unless it only adds or drops empty values (deployer_zero_values.py)."""
    explanation = explain_restricted_fields(context.request)
    if not explanation:
        return None
    return f"{_ARGO_CD_REASON} {explanation}"


def evaluate_custom_workload(context: RuleContext) -> Finding:
    """Evaluate it like any workload. For Flux's kinds, a denial also names the fields."""
    finding = accounts.evaluate_workload_service_account(context)
    if isinstance(finding, str) and context.request.kind in FLUX:
        return f"{finding} {explain_restricted_fields(context.request)}"
    return finding


def parse_changed_source(request: Request) -> FluxSourceConsumer:
    """The Flux source as the request would write it."""
    metadata = {"namespace": request.namespace, "name": request.target_name}
    spec = get_mapping(request.object, "spec")
    return parse_flux_consumer(request.kind, {"metadata": metadata, "spec": spec})


def evaluate_flux_source_change(context: RuleContext) -> Finding:
    """Evaluate a source like the most privileged Kustomization or HelmRelease that uses it."""
    privileged = []
    for consumer in context.consumers:
        namespace = consumer.reference.namespace
        as_consumer = replace(
            context,
            request=replace(context.request, namespace=namespace),
            account=consumer.account,
        )
        is_cloud = bool(
            consumer.account
            and find_environments_with_cloud_account(namespace, context.snapshot, consumer.account)
        )
        if (
            not consumer.account
            or accounts.explain_why_access_cannot_be_approved(as_consumer, "deploy as")
            # A ProtectedEnvironment protects a cloud ServiceAccount only against requests in that
            # ServiceAccount's namespace, so deny changing a Flux source in another namespace.
            or (is_cloud and namespace != context.request.namespace)
        ):
            user = _describe_flux_source_consumer(consumer)
            explanation = explain_restricted_fields(context.request)
            return f"{_SOURCE_REASON} It is used by {user}. {explanation}"
        if is_cloud or accounts.uses_privileged_service_account(as_consumer):
            privileged.append(consumer)
    if not privileged:
        return None
    names = sorted({f"{each.reference.namespace}/{each.account}" for each in privileged})
    others = f", and as {len(names) - 1} more" if len(names) > 1 else ""
    sentence = f"Flux would apply and prune by this source as the privileged ServiceAccount {names[0][:200]}{others}."
    bound = {"spec": get_mapping(context.request.object, "spec"), "accounts": names}
    return acts.build_access_request(
        context,
        "change",
        acts.build_change_to_sign_for_access(
            "change", bound, (sentence, *_describe_new_spec(context))
        ),
    )


def evaluate_gitops_sync_resume(context: RuleContext) -> Finding:
    scope = build_cel_variables_for_request(context.request)
    if context.request.kind == APPLICATIONS and TURNS_ON_PRUNING.evaluate(scope):
        # Even the agent's own suspension does not show that the Application pruned before.
        sentence = sentences.TURNS_ON_PRUNING
    elif context.suspended_by_requester:
        return None
    else:
        sentence = "The agent is not known to have suspended this object. Once it is resumed, all that has changed meanwhile is applied, and may be pruned."
    uid = context.request.target_uid
    bound = {"object": uid, "spec": get_mapping(context.request.object, "spec")}
    return acts.build_access_request(
        context,
        "resume",
        acts.build_change_to_sign_for_access(
            "resume", bound, (sentence, *_describe_new_spec(context))
        ),
        uid,
    )


def _describe_new_spec(context: RuleContext) -> tuple[str, ...]:
    """Describe the whole new spec, not a diff, since the digest does not cover the old spec."""
    return format_change_lines({}, {"spec": get_mapping(context.request.object, "spec")})


def _describe_flux_source_consumer(consumer: FluxSourceConsumer) -> str:
    reference = consumer.reference
    return f"{reference.kind.resource}/{reference.name} in {reference.namespace}"
