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


def evaluate_flux_source_change(context: RuleContext) -> Finding:
    """A Flux source is evaluated like the most privileged Kustomization or HelmRelease that deploys
    from it.
    """
    privileged = []
    for consumer in context.consumers:
        namespace = consumer.reference.namespace
        as_consumer = replace(
            context, request=replace(context.request, namespace=namespace), account=consumer.account
        )
        is_cloud = bool(
            consumer.account
            and find_environments_with_cloud_account(namespace, context.snapshot, consumer.account)
        )
        if (
            not consumer.account
            or accounts.explain_unapprovable_access(as_consumer, "deploy as")
            # The environment that lists a cloud account only applies to requests in that
            # ServiceAccount's namespace.
            or (is_cloud and namespace != context.request.namespace)
        ):
            return f"{SOURCE_DENIAL} It is used by {_describe_consumer(consumer)}."
        if is_cloud or accounts.is_privileged_account(as_consumer):
            privileged.append(consumer)
    if not privileged:
        return None
    names = sorted({f"{each.reference.namespace}/{each.account}" for each in privileged})
    others = f", and as {len(names) - 1} more" if len(names) > 1 else ""
    sentence = f"Flux would apply and prune by this source as the privileged ServiceAccount {names[0][:200]}{others}."
    bound = {"spec": get_mapping(context.request.object, "spec"), "accounts": names}
    return acts.build_access(
        context,
        "change",
        acts.build_access_change("change", bound, (sentence, *_describe_new_spec(context))),
    )


def evaluate_sync_resume(context: RuleContext) -> Finding:
    if context.suspended_by_requester:
        return None
    uid = context.request.target_uid
    sentence = "The agent is not known to have suspended this object. Once it is resumed, all that has changed meanwhile is applied, and may be pruned."
    bound = {"object": uid, "spec": get_mapping(context.request.object, "spec")}
    return acts.build_access(
        context,
        "resume",
        acts.build_access_change("resume", bound, (sentence, *_describe_new_spec(context))),
        uid,
    )


def _describe_new_spec(context: RuleContext) -> tuple[str, ...]:
    """Describe the whole new spec rather than a diff, since the digest does not cover the old spec."""
    return format_change_lines({}, {"spec": get_mapping(context.request.object, "spec")})


def _describe_consumer(consumer: FluxSourceConsumer) -> str:
    reference = consumer.reference
    return f"{reference.kind.resource}/{reference.name} in {reference.namespace}"
