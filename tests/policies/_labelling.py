"""Simulates the labelling of a write: by the mutating policy, by the webhook, or by neither."""

from dataclasses import dataclass, replace
from functools import cached_property

from countersign.api.types import GroupResource
from countersign.decision.labels import LabellingContext, build_label_patch
from countersign.decision.request import Operation, Request, UserInfo
from tests.policies._cluster import DEFAULT, IDENTITIES, KIRO, OPERATOR, ROGUE, SITE
from tests.support.admission import (
    _apply_json_patch,
    _matches_webhook_entry,
    apply_mutating_policies,
    collect_denials,
)
from tests.support.agent_rules import compile_admission_objects
from tests.support.cel import evaluate

EXEMPT = GroupResource("kafka.strimzi.io", "kafkas")
CONFIG = replace(SITE, unlabelled_kinds=(EXEMPT,))
_AGENTS = {KIRO: "kiro", ROGUE: "rogue"}


def is_webhook_called(built, ask):
    [configuration] = [each for each in built if each.kind == "MutatingWebhookConfiguration"]
    return any(
        _matches_webhook_entry(entry, ask)
        and evaluate(entry["matchConditions"][0]["expression"], **ask.build_cel_variables())
        for entry in configuration.body["webhooks"]
    )


def apply_labelling_webhook(built, ask, environments):
    if not is_webhook_called(built, ask):
        return ask
    request = Request(
        "uid",
        Operation(ask.operation),
        ask.group,
        "v1",
        ask.resource,
        "",
        ask.namespace,
        ask.name,
        UserInfo(ask.user),
        ask.object,
        ask.old,
        dry_run=False,
    )
    context = LabellingContext(
        _AGENTS.get(ask.user, ""),
        environments,
        ask.home,
        OPERATOR,
        secrets=False,
        unlabelled_kinds=(EXEMPT,),
    )
    for operation in build_label_patch(request, context):
        ask = replace(ask, object=_apply_json_patch(ask.object, operation))
    return ask


@dataclass(frozen=True)
class Labelling:
    """`by` is "policy", "webhook", or "nobody" for a webhook that is down."""

    by: str

    @cached_property
    def built(self):
        config = replace(CONFIG, mutating=self.by == "policy")
        return compile_admission_objects(config, IDENTITIES, (DEFAULT,))

    def mutate(self, ask):
        if self.by == "webhook":
            return apply_labelling_webhook(self.built, ask, (DEFAULT,))
        return apply_mutating_policies(self.built, ask)

    def deny(self, ask):
        return collect_denials(self.built, self.mutate(ask))

    def store(self, ask):
        """Returns the stored object, and asserts that nothing denies the write."""
        done = self.mutate(ask)
        assert collect_denials(self.built, done) == []
        return done.object


POLICY, WEBHOOK, OUTAGE = map(Labelling, ("policy", "webhook", "nobody"))
