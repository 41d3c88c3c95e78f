"""Our marks on other people's objects, in CEL: what each should be, and what is refused if it is
not. policies/agent_label.py makes the policies.

- The label `protected` on namespaces: our namespaceSelectors read it.
- The annotation `created-by`: people and agents may delete their own recent work
  (decision/own_work.py).
- The labels of agents and people. Without one, `created-by` was never checked, and counts for
  nothing.

Backups, files and controllers bring old marks along, or lack them. Nobody intends that, so the API
server corrects the marks. It refuses a request only if they are still wrong: after somebody's
mutating policy or webhook, or while our own labelling webhook does not answer.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from countersign.api.names import (
    ANNOTATION_CREATED_BY,
    GROUP,
    LABEL_ACCOUNTS,
    LABEL_AGENT,
    LABEL_PERSON,
    LABEL_PROTECTED,
)
from countersign.api.types import (
    GroupResource,
    Mode,
    ProtectedEnvironment,
)
from countersign.decision.labels import holds_people, kinds_with_creator, noting_people
from countersign.kube.cel import FALSE, TRUE, every, literal, literals, negated, some
from countersign.kube.document import Json
from countersign.kube.terms import named
from countersign.policies.data_deletion import OWNERS, is_new_owner
from countersign.policies.matching import USERNAME, covers, creator, is_human
from countersign.policies.objects import Site, refusal, resource_in, variable


@dataclass(frozen=True, slots=True)
class Mark:
    """A label or an annotation: `member` says which.

    `now` and `before` are CEL for its text, "" where it is absent.
    """

    member: str
    key: str

    @property
    def now(self) -> str:
        return self._in("object")

    @property
    def before(self) -> str:
        return self._in("oldObject")

    def _in(self, tree: str) -> str:
        return f'({tree} == null ? "" : {tree}.metadata.?{self.member}[{literal(self.key)}].orValue(""))'


LEVEL: Final = Mark("labels", LABEL_PROTECTED)
AGENT: Final = Mark("labels", LABEL_AGENT)
PERSON: Final = Mark("labels", LABEL_PERSON)
CREATOR: Final = Mark("annotations", ANNOTATION_CREATED_BY)
_ACCOUNTS: Final = Mark("labels", LABEL_ACCOUNTS)

IS_NAMESPACE: Final = 'request.resource.resource == "namespaces" && request.resource.group == ""'
_CREATES: Final = 'request.operation == "CREATE"'
# The most characters that environments may add; with more, people's objects get a note in every
# namespace.
_ROOM: Final = 16_000
_OWNED: Final = (
    "Namespaces and Countersign's own objects may not get ownerReferences: deleting the owner would delete them without approval. "
    "Remove metadata.ownerReferences."
)


def _labelled(tree: str) -> str:
    return f"{tree} != null && {literals((LABEL_AGENT, LABEL_PERSON))}.exists(key, key in {tree}.metadata.?labels.orValue({{}}))"


def noted_kinds(site: Site) -> frozenset[GroupResource]:
    """Who made a Secret matters only if nobody can bring it back (agent_rules/secrets.py)."""
    return kinds_with_creator(secrets=site.unkept_secrets)


def variables(site: Site) -> list[Json]:
    """For both policies. They need `agent`."""
    before = f'variables.isNamespace || variables.wasLabelled ? {CREATOR.before} : ""'
    return [
        variable("isNamespace", IS_NAMESPACE),
        variable("isNoted", resource_in(sorted({kind.resource for kind in noted_kinds(site)}))),
        variable("wasLabelled", _labelled("oldObject")),
        variable("isLabelled", f"variables.wasLabelled || {_labelled('object')}"),
        variable("asker", creator()),
        variable("sent", CREATOR.now),
        variable("noted", before),
    ]


def may_be_wrong(environments: Sequence[ProtectedEnvironment]) -> str:
    """CEL: whether the marks may need a change, although no agent asks."""
    differs = " != ".join(
        f"{tree}.metadata.?annotations[{literal(CREATOR.key)}]" for tree in ("object", "oldObject")
    )
    is_noted = f"object.metadata.?annotations[{literal(CREATOR.key)}].hasValue()"
    return f"{IS_NAMESPACE} || ({_CREATES} ? {some(is_noted, is_human()) if noting_people(environments) else is_noted} : {differs})"


def changes_ours(site: Site) -> str:
    """CEL: whether a write changes a label or annotation that `refusals` checks."""
    creator_changes = f"{CREATOR.now} != {CREATOR.before}"
    level_changes = f"{LEVEL.now} != {LEVEL.before} && {USERNAME} != {literal(site.operator)}"
    labelled = some(_labelled("object"), _labelled("oldObject"))
    return f"({IS_NAMESPACE} ? {some(creator_changes, level_changes)} : {every(creator_changes, labelled)})"


def wanted(site: Site, environments: Sequence[ProtectedEnvironment]) -> list[Json]:
    """Variables that end in `labels` and `annotations`: each mark as it should be, "" for none.

    They need `writer`: the label of the agent that changes the object, or "".
    """
    held = some(*(covers(each, "namespaceObject") for each in noting_people(environments)))
    in_held = (
        f"variables.isNoted && namespaceObject != null && ({held if len(held) <= _ROOM else TRUE})"
    )
    anywhere = TRUE if any(map(holds_people, environments)) else FALSE
    by_operator = f"{USERNAME} == {literal(site.operator)}"
    # A client that sends a file sends no UID. Terraform changes the stored object instead: it may
    # remove the note, so that its plan is empty.
    stays = 'variables.isNamespace || variables.sent != "" || !has(object.metadata.uid) && variables.noted == variables.asker'
    new = 'variables.agent || variables.person || !variables.isNamespace && variables.sent == variables.asker ? variables.asker : ""'
    checked = 'variables.isNamespace || variables.isNoted && (variables.writer != "" || variables.person || variables.isLabelled)'
    labels = {
        LEVEL: f"variables.isNamespace && !({by_operator}) ? {LEVEL.before} : {LEVEL.now}",
        AGENT: f'variables.writer != "" ? variables.writer : {_restored(AGENT)}',
        PERSON: f'variables.person && !variables.isNamespace ? "person" : {_restored(PERSON)}',
    }
    return [
        variable(
            "person",
            f"{_CREATES} && !variables.agent && {is_human()} && (variables.isNamespace ? {anywhere} : {in_held})",
        ),
        variable(
            "note",
            f'!({checked}) ? variables.sent : {_CREATES} ? ({new}) : {stays} ? variables.noted : ""',
        ),
        variable(
            "restores",
            '!variables.isNamespace && variables.note != "" && variables.note != variables.sent',
        ),
        variable(
            "labels",
            "{"
            + ", ".join(f"{literal(mark.key)}: string({value})" for mark, value in labels.items())
            + "}",
        ),
        variable("annotations", f"{{{literal(CREATOR.key)}: string(variables.note)}}"),
    ]


def _restored(label: Mark) -> str:
    return f'variables.restores && {label.now} == "" ? {label.before} : {label.now}'


def holds_owners(environments: Sequence[ProtectedEnvironment], *, agents: bool) -> bool:
    """Whether people and machines may not give namespaces owners.

    That begins once an environment holds anybody back.
    """
    return any(
        each.mode is Mode.ENFORCE and (agents or holds_people(each)) for each in environments
    )


def new_owners(site: Site) -> Json:
    """The variable `owners`: those that the request adds, and that the team has not listed.

    It needs `agent`.

    Agents may add none. Known kinds may own only new namespaces, since a mutating policy might add
    them to others.
    """
    kind = 'new.apiVersion + "/" + new.kind'
    listed = some(
        every(_CREATES, f"{kind} in {literals(site.founders)}"),
        f"{kind} in {literals(site.owners)}",
    )
    allowed = every(IS_NAMESPACE, "!variables.agent", listed)
    return variable(
        "owners",
        f"{OWNERS.cel}.filter(new, {is_new_owner(named('new')).cel} && {negated(allowed)})",
    )


def no_owners(unless: str, opening: str = "") -> Json:
    """A validation. If a controller may have sent the request, its message names the kinds in the
    form of the chart's value.
    """
    kinds = 'variables.owners.map(new, new.apiVersion.split("/")[0] + "/" + new.kind).join(", ")'
    by_agent = literal(
        " If a controller adds them, ask the person you work for to create the namespace."
    )
    remedy = literal(
        " Or, if one of your controllers should own namespaces, add to the chart's value namespaceOwners: "
    )
    more = f'!({IS_NAMESPACE}) ? "" : variables.agent ? {by_agent} : variables.owners.all(new, new.apiVersion.contains("/")) ? {remedy} + {kinds} : ""'
    return {
        **refusal(f"{unless} || variables.owners.size() == 0", _OWNED),
        "messageExpression": f"{literal(opening + _OWNED)} + ({more})",
    }


def refusals(site: Site, *, owners_held: bool) -> list[Json]:
    """The validations, for everybody: agents can have other requesters write for them.

    They need `variables` and `new_owners`.
    """
    other = "object == null || !variables.isNamespace"
    same = "variables.sent == variables.noted"
    is_asker = "variables.sent == variables.asker"
    if not site.mutating:
        # The webhook knows a new agent a second before this policy does. No person has a machine's
        # username.
        is_asker = some(is_asker, every(f"variables.sent == {USERNAME}", negated(is_human())))
    own = f"{_CREATES} && ({is_asker})"
    remedy = (
        "Another mutating policy or webhook wrote it: remove that policy or webhook."
        if site.mutating
        else "Remove it from the manifests of new namespaces, and change existing namespaces with kubectl apply, which keeps it. Countersign's webhook normally corrects it, but may be down."
    )
    return [
        no_owners(
            f'request.resource.group != "{GROUP}" && ({other}{"" if owners_held else " || !variables.agent"})'
        ),
        refusal(
            f"{other} || {LEVEL.now} == {LEVEL.before} || {USERNAME} == {literal(site.operator)}",
            f"Only Countersign writes the label {LEVEL.key}, which it derives from the ProtectedEnvironments. {remedy}",
        ),
        refusal(
            f"{other} || {same} || {own}",
            f"Only Countersign writes the annotation {CREATOR.key}, which says who created a namespace. {remedy}",
        ),
        refusal(
            f"{other} || {_ACCOUNTS.now} == {_ACCOUNTS.before} || !variables.agent",
            f"Agents may not set the label {_ACCOUNTS.key}, which marks all ServiceAccounts of a namespace as agents: ask the person you work for to do it.",
        ),
        refusal(
            f'!variables.isNoted || variables.sent == "" || !variables.isLabelled || {same} || {own}',
            f"Only Countersign writes the annotation {CREATOR.key}, which says who created an object. Retry without setting or changing it. "
            + (
                "If you did not write it, a mutating policy or webhook did: remove that policy or webhook."
                if site.mutating
                else "If it comes from a backup, try again once Countersign's webhook answers: the webhook removes it."
            ),
        ),
    ]
