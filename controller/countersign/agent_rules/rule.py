"""What a rule is made of, and what it may know."""

from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass
from enum import Enum, auto
from typing import TypeAlias

from countersign.api.deployers import Consumer
from countersign.api.types import GroupResource, Target
from countersign.decision.classify import Access
from countersign.decision.coverage import listing
from countersign.decision.identify import Agent, Human
from countersign.decision.request import Request
from countersign.decision.snapshot import Snapshot
from countersign.kube.cel import TRUE, literals
from countersign.kube.document import Json, JsonObject
from countersign.kube.terms import ALWAYS, NAMESPACE, Term
from countersign.policies.objects import Rule
from countersign.rbac.privileged_accounts import Named, Strength


@dataclass(frozen=True, slots=True)
class Case:
    """A request, and what the webhook has read about it."""

    request: Request
    who: Agent | Human
    snapshot: Snapshot
    strength: Strength
    read: JsonObject | None = None
    """The object that `Row.reads` names; None if it does not exist."""
    account: str = ""
    """The ServiceAccount that `Row.account` names."""
    consumers: Sequence[Consumer] = ()
    """For `Lookup.CONSUMERS`."""
    suspended_by_requester: bool = False
    """For `Lookup.SUSPENSION`."""


class Lookup(Enum):
    """What else the webhook reads for a rule."""

    CONSUMERS = auto()
    """The Kustomizations and HelmReleases that deploy from the requested source."""
    SUSPENSION = auto()
    """Who suspended the requested object."""


Finding: TypeAlias = Access | str | None
"""What people can sign for; or why nobody can; or None if the rule has nothing against the
request.
"""


@dataclass(frozen=True, slots=True)
class Known:
    """What the operator knows.

    With it, the API server sends fewer requests. Too many names make a condition wider.
    """

    strength: Strength
    agents: Collection[Named]
    """The accounts of agents."""
    listed: Sequence[GroupResource]
    """The kinds that environments list."""
    room: int
    """The most characters of one list of names."""
    cloud: Collection[Named] = ()
    """The accounts that a cloud trusts, and whose use needs signatures."""

    def one_of(self, names: Collection[str], text: str = NAMESPACE.cel) -> str:
        """CEL: whether `text` is one of the names, of which `*` stands for all."""
        listed = literals(sorted(names))
        return TRUE if "*" in names or len(listed) > self.room else f"{text} in {listed}"

    def among(self, names: Collection[Named], name: str) -> str:
        """CEL: whether an account or Role in the request's namespace is one of the names."""
        single = {(place, each) for place, each in names if each != "*"}
        found = self.one_of({"/".join(each) for each in single}, f'{NAMESPACE.cel} + "/" + {name}')
        if found == TRUE:
            found = self.one_of({each for _, each in single}, name)
        return f"({self.one_of({place for place, each in names if each == '*'})} || {found})"


@dataclass(frozen=True, slots=True)
class Row:
    """One rule. A request meets it if `on` and `when` match.

    Then it is refused with `says`, unless the row has a `judge`.
    """

    name: str
    """In the decision log and the metrics. Never change it."""
    on: Sequence[Rule]
    says: str
    when: Term = ALWAYS
    judge: Callable[[Case], Finding] | None = None
    narrow: Callable[[Known], str] | None = None
    """CEL that is true at least whenever `judge` finds something."""
    reads: Callable[[Request], Target] | None = None
    account: Term | None = None
    """The ServiceAccount whose rights the agent would get.

    The variable `read` is the object that `reads` names.
    """
    in_audit: bool = False
    """Whether it also refuses while all environments are in Audit mode.

    Other rules only warn then.
    """
    cloud: bool = False
    """Whether it is only for an `account` that is registered as a cloud's.

    It then also applies to people who are held back.
    """

    unkept: bool = False
    """Whether it only applies while the history keeps no contents of Secrets."""
    lookup: Lookup | None = None

    def finding(self, case: Case) -> Finding:
        """What it has against a request that meets it."""
        if self.judge is None:
            return self.says
        if self.account and not case.account:
            return None
        if self.cloud and not listing(case.request.namespace, case.snapshot, case.account):
            return None
        return self.judge(case)

    def meets(self, request: Request) -> bool:
        part = f"/{request.subresource}" if request.subresource else ""
        names = {request.resource + part, "*" + part}
        is_named = any(
            request.operation in rule.operations
            and rule.group in ("*", request.group)
            and not names.isdisjoint(rule.resources)
            for rule in self.on
        )
        return is_named and bool(self.when.of(variables(request)))


def variables(request: Request, read: JsonObject | None = None) -> Json:
    """The request as a `Term` reads it."""
    asked = {
        "name": request.name,
        "namespace": request.namespace,
        "resource": {"resource": request.resource},
    }
    return {
        "object": request.object,
        "oldObject": request.old_object,
        "request": asked,
        "read": read,
    }
