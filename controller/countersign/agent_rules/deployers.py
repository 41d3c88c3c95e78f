"""Evaluates an agent's writes to Flux and Argo CD objects like a workload that runs as the
ServiceAccount that applies their manifests (docs/gitops.md).

Existing signatures cannot be migrated, so never change the digests that this module computes.
"""

from dataclasses import replace
from typing import Final

from countersign.agent_rules import accounts, acts
from countersign.agent_rules.rule import Finding, RuleContext
from countersign.api.deployers import FluxSourceConsumer
from countersign.decision.coverage import find_environments_with_cloud_account
from countersign.kube.document import get_mapping
from countersign.signatures.statement import format_change_lines

PROPOSE_IN_GIT_HINT: Final = "Propose the change in Git, or ask the person you work for to make it."
FLUX_AS_ADMIN: Final = (
    "Agents may not change what Flux applies or prunes without spec.serviceAccountName, or with spec.kubeConfig, "
    f"since Flux may then act as cluster-admin. {PROPOSE_IN_GIT_HINT}"
)
ARGO_CD_AS_ADMIN: Final = f"Agents may not change what Argo CD applies or prunes, since Argo CD may act as cluster-admin. {PROPOSE_IN_GIT_HINT}"
SOURCE_DENIAL: Final = f"Agents may not change a source from which Flux may deploy with more permissions than agents have. {PROPOSE_IN_GIT_HINT}"
RESUME_DENIAL: Final = "Resuming an object that somebody else suspended requires approval, which Countersign cannot request now. Ask the person you work for to resume it."


def evaluate_flux_source_change(rule_context: RuleContext) -> Finding:
    """A Flux source is evaluated like the most privileged Kustomization or HelmRelease that deploys
    from it.
    """
    privileged = []
    for consumer in rule_context.consumers:
        namespace = consumer.reference.namespace
        as_consumer = replace(
            rule_context,
            request=replace(rule_context.request, namespace=namespace),
            account=consumer.account,
        )
        is_cloud = bool(
            consumer.account
            and find_environments_with_cloud_account(
                namespace, rule_context.snapshot, consumer.account
            )
        )
        if (
            not consumer.account
            or accounts.explain_why_access_cannot_be_approved(as_consumer, "deploy as")
            # A ProtectedEnvironment protects a cloud ServiceAccount only against requests in that
            # ServiceAccount's namespace, so deny changing a Flux source in another namespace.
            or (is_cloud and namespace != rule_context.request.namespace)
        ):
            return f"{SOURCE_DENIAL} It is used by {_describe_flux_source_consumer(consumer)}."
        if is_cloud or accounts.uses_privileged_service_account(as_consumer):
            privileged.append(consumer)
    if not privileged:
        return None
    names = sorted({f"{each.reference.namespace}/{each.account}" for each in privileged})
    others = f", and as {len(names) - 1} more" if len(names) > 1 else ""
    sentence = f"Flux would apply and prune by this source as the privileged ServiceAccount {names[0][:200]}{others}."
    bound = {"spec": get_mapping(rule_context.request.object, "spec"), "accounts": names}
    return acts.build_access_request(
        rule_context,
        "change",
        acts.build_change_to_sign_for_access(
            "change", bound, (sentence, *_describe_new_spec(rule_context))
        ),
    )


def evaluate_gitops_sync_resume(rule_context: RuleContext) -> Finding:
    if rule_context.suspended_by_requester:
        return None
    uid = rule_context.request.target_uid
    sentence = "The agent is not known to have suspended this object. Once it is resumed, all that has changed meanwhile is applied, and may be pruned."
    bound = {"object": uid, "spec": get_mapping(rule_context.request.object, "spec")}
    return acts.build_access_request(
        rule_context,
        "resume",
        acts.build_change_to_sign_for_access(
            "resume", bound, (sentence, *_describe_new_spec(rule_context))
        ),
        uid,
    )


def _describe_new_spec(rule_context: RuleContext) -> tuple[str, ...]:
    """Describe the whole new spec rather than a diff, since the digest does not cover the old spec."""
    return format_change_lines({}, {"spec": get_mapping(rule_context.request.object, "spec")})


def _describe_flux_source_consumer(consumer: FluxSourceConsumer) -> str:
    reference = consumer.reference
    return f"{reference.kind.resource}/{reference.name} in {reference.namespace}"
