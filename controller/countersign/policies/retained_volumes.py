"""Guards the volumes that Countersign keeps after an approved deletion (docs/rules.md, What is
kept).

Deleting such a volume would leave its disk in the cloud for good, since the storage driver deletes
a disk only when its volume's policy says so. The operator may change only those fields of people's
volumes that it needs to keep them.
"""

from collections.abc import Sequence
from typing import Final

from countersign.api.names import ANNOTATION_KEPT, LABEL_KEPT
from countersign.kube.cel import every, literal, negated, some
from countersign.policies.matching import USERNAME, is_builtin
from countersign.policies.metadata import Mark
from countersign.policies.objects import (
    Guard,
    Rule,
    Site,
    agent_variables,
    condition,
    constraints,
    operation,
    policy,
    refusal,
    variable,
)
from countersign.policies.resource_writers import same_members
from countersign.policies.shards import Shard

NAME: Final = "countersign-kept"
_LABEL: Final = Mark("labels", LABEL_KEPT)
_NOTE: Final = Mark("annotations", ANNOTATION_KEPT)
_SPEC: Final = (
    "accessModes",
    "capacity",
    "mountOptions",
    "nodeAffinity",
    "storageClassName",
    "volumeAttributesClassName",
    "volumeMode",
)
"""The fields that the operator may not change.

It may change the policy and the claim. The API server lets nobody change the disk.
"""

_CLAIM: Final = ("apiVersion", "fieldPath", "kind", "name", "namespace")
_KEPT: Final = "Countersign retains this PersistentVolume so that its deleted PVC can be restored. Deleting only the PersistentVolume would orphan its disk."


def kept_policies(site: Site, shards: Sequence[Shard]) -> list[Guard]:
    by_operator = f"{USERNAME} == {literal(site.operator)}"
    unchanged = every(f"{_LABEL.now} == {_LABEL.before}", f"{_NOTE.now} == {_NOTE.before}")
    concerned = some(
        *(f'{mark} != ""' for mark in (_LABEL.before, _LABEL.now, _NOTE.before, _NOTE.now)),
        by_operator,
    )
    spec = {
        "failurePolicy": "Fail",
        "matchConstraints": constraints(
            Rule("", ["persistentvolumes"], ["CREATE", "UPDATE", "DELETE"])
        ),
        "matchConditions": [condition("a-kept-volume-or-the-operator", concerned)],
        "variables": [
            *agent_variables(shards),
            *(
                variable(
                    f"{name}{member.capitalize()}",
                    f"{tree} == null ? {{}} : {tree}.metadata.?{member}.orValue({{}})",
                )
                for name, tree in (("old", "oldObject"), ("new", "object"))
                for member in ("labels", "annotations")
            ),
        ],
        "validations": [
            {
                **refusal(
                    some(
                        negated(operation("DELETE")),
                        f'{_LABEL.before} == ""',
                        by_operator,
                        is_builtin(),
                    ),
                    f"{_KEPT} To delete both permanently, a person can run: kubectl countersign discard",
                ),
                "messageExpression": f"{literal(f'{_KEPT} To delete both permanently, a person can run: kubectl countersign discard ')} + {_record()}",
            },
            refusal(
                some(operation("DELETE"), unchanged, "!variables.agent"),
                f"Agents may not write the label or annotation {LABEL_KEPT}, which Countersign sets on the volumes that it retains. Retry without changing them.",
            ),
            refusal(
                some(negated(operation("UPDATE")), negated(by_operator), _only_kept()),
                "Countersign's operator may change only the reclaim policy of a PersistentVolume, the UID in its claimRef, and Countersign's own label and annotation. "
                "A mutating policy or webhook changed more in the same request: remove that policy or webhook.",
            ),
        ],
    }
    return policy(site, NAME, spec)


def _record() -> str:
    """CEL: the name of the record of the deletion, read from the annotation's canonical JSON."""
    return f"""({_NOTE.before} + '"record":"NAME"').split('"record":"')[1].split('"')[0]"""


def _only_kept() -> str:
    return every(
        *(f"object.?spec.{member} == oldObject.?spec.{member}" for member in _SPEC),
        *(
            f"object.?spec.claimRef.{member} == oldObject.?spec.claimRef.{member}"
            for member in _CLAIM
        ),
        *(
            f"object.metadata.?{member}.orValue([]) == oldObject.metadata.?{member}.orValue([])"
            for member in ("finalizers", "ownerReferences")
        ),
        same_members("variables.oldLabels", "variables.newLabels", literal(LABEL_KEPT)),
        same_members(
            "variables.oldAnnotations", "variables.newAnnotations", literal(ANNOTATION_KEPT)
        ),
    )
