"""Judges an agent's writes to the objects of Flux and Argo CD like a workload under the account
that acts for them (docs/gitops.md).

Signatures cannot be migrated: never change the digests that this module computes.
"""

from dataclasses import replace
from typing import Final

from countersign.agent_rules import accounts, acts
from countersign.agent_rules.rule import Case, Finding
from countersign.api.deployers import Consumer
from countersign.decision.coverage import listing
from countersign.kube.document import mapping
from countersign.signatures.statement import change_lines

IN_GIT: Final = "Propose the change in Git, or ask the person you work for to make it."
FLUX_AS_ADMIN: Final = (
    "Agents may not change what Flux applies or prunes without spec.serviceAccountName, or with spec.kubeConfig, "
    f"since Flux may then act as cluster-admin. {IN_GIT}"
)
ARGO_CD_AS_ADMIN: Final = f"Agents may not change what Argo CD applies or prunes, since Argo CD may act as cluster-admin. {IN_GIT}"
SOURCE: Final = f"Agents may not change a source from which Flux may deploy with more permissions than agents have. {IN_GIT}"
RESUME: Final = "Resuming an object that somebody else suspended requires approval, which Countersign cannot request now. Ask the person you work for to resume it."


def source(case: Case) -> Finding:
    """A source is judged like its most privileged consumer."""
    privileged = []
    for consumer in case.consumers:
        namespace = consumer.reference.namespace
        as_consumer = replace(
            case, request=replace(case.request, namespace=namespace), account=consumer.account
        )
        is_cloud = bool(consumer.account and listing(namespace, case.snapshot, consumer.account))
        if (
            not consumer.account
            or accounts.always_denied(as_consumer, "deploy as")
            # The environment that lists the account is only asked in the account's namespace.
            or (is_cloud and namespace != case.request.namespace)
        ):
            return f"{SOURCE} It is used by {_described(consumer)}."
        if is_cloud or accounts.is_privileged(as_consumer):
            privileged.append(consumer)
    if not privileged:
        return None
    names = sorted({f"{each.reference.namespace}/{each.account}" for each in privileged})
    others = f", and as {len(names) - 1} more" if len(names) > 1 else ""
    sentence = f"Flux would apply and prune by this source as the privileged ServiceAccount {names[0][:200]}{others}."
    bound = {"spec": mapping(case.request.object, "spec"), "accounts": names}
    return acts.access(case, "change", acts.change("change", bound, (sentence, *_lines(case))))


def resume(case: Case) -> Finding:
    if case.suspended_by_requester:
        return None
    uid = case.request.target_uid
    sentence = "The agent is not known to have suspended this object. Once it is resumed, all that has changed meanwhile is applied, and may be pruned."
    bound = {"object": uid, "spec": mapping(case.request.object, "spec")}
    return acts.access(case, "resume", acts.change("resume", bound, (sentence, *_lines(case))), uid)


def _lines(case: Case) -> tuple[str, ...]:
    """The whole spec, since the digest does not bind the old one."""
    return change_lines({}, {"spec": mapping(case.request.object, "spec")})


def _described(consumer: Consumer) -> str:
    reference = consumer.reference
    return f"{reference.kind.resource}/{reference.name} in {reference.namespace}"
