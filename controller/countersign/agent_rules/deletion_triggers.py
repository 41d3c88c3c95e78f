"""The agent rule for labels and annotations that make another tool delete data.

The API server only checks that one of the table's keys changes on an object that may hold data. The
webhook then reads the values (webhook/deletion_triggers.py).
"""

from collections.abc import Sequence

from countersign.agent_rules.finalizers import FINALIZER_RULE
from countersign.agent_rules.owners import OWNER_RULE
from countersign.agent_rules.rule import AgentRule, RuleFilterInputs, RuleLookup
from countersign.agent_rules.table import LABELLED_KINDS, RULES
from countersign.api.deletion_triggers import (
    DELETION_TRIGGERS,
    MEMBERS,
    DeletionTrigger,
    Member,
)
from countersign.api.protected_kinds import DATA_KINDS
from countersign.kube.cel import cel
from countersign.kube.terms import NEW, OLD, CelTerm, join_terms_with_or, make_constant_term


def list_rules(extra_triggers: Sequence[DeletionTrigger] = ()) -> tuple[AgentRule, ...]:
    """All agent rules. `extra_triggers` are the rows that administrators have added."""
    table = (*DELETION_TRIGGERS, *extra_triggers)
    rule = AgentRule(
        "DeletionTrigger",
        [LABELLED_KINDS],
        "This label or annotation can make another tool delete data. That requires approval, which Countersign cannot request now. "
        "Ask the person you work for to run the same command.",
        join_terms_with_or(*(_changes_key(table, member) for member in MEMBERS)),
        lambda context: context.triggered_deletion,
        _render_may_hold_data,
        lookup=RuleLookup.TRIGGERED_DELETION,
    )
    return (*RULES, OWNER_RULE, FINALIZER_RULE, rule)


def _changes_key(table: Sequence[DeletionTrigger], member: Member) -> CelTerm:
    """Whether the update sets a key that can delete, or takes a value from one that can spare."""
    old = OLD.get_field(f"metadata.{member}", {})
    new = NEW.get_field(f"metadata.{member}", {})
    deleting = sorted({row.key for row in table if row.member == member and row.deletes})
    sparing = sorted({row.key for row in table if row.member == member and row.spares})
    is_set = make_constant_term(deleting).exists("key", lambda key: _only_in(new, old, key))
    is_taken = make_constant_term(sparing).exists("key", lambda key: _only_in(old, new, key))
    return is_set | is_taken


def _only_in(one: CelTerm, other: CelTerm, key: CelTerm) -> CelTerm:
    """Whether the map `one` has a value for the key that `other` does not have."""
    is_same = key.is_in(other) & one.get_map_value(key).equals(other.get_map_value(key))
    return key.is_in(one) & ~is_same


def _render_may_hold_data(inputs: RuleFilterInputs) -> str:
    kinds = {*DATA_KINDS, *inputs.listed_kinds, *inputs.data_owners.kinds}
    names = {f"{kind.resource}.{kind.group}" for kind in kinds}
    uids = {uid for _, uid in inputs.data_owners.objects}
    is_data_kind = inputs.render_in_list_cel(names, 'kind + "." + request.resource.group')
    is_data_owner = inputs.render_in_list_cel(uids, 'oldObject.?metadata.uid.orValue("")')
    return cel(t"""
        {is_data_kind:cel}
        || {is_data_owner:cel}
        || oldObject.?spec.persistentVolumeClaimRetentionPolicy.whenDeleted.orValue("Retain") != "Retain"
    """)
