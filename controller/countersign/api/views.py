"""The plugin's typed, read-only views of an AgentIdentity, a Reviewer and a ProtectedEnvironment.

They are named tuples, because importing the pydantic schemas takes longer than most commands run.
They validate nothing, so they also work if the cluster runs another release, whose objects have
fewer or more fields: an absent field is empty, and an empty document gives an empty view.
"""

from collections.abc import Mapping
from typing import NamedTuple

from countersign.api.status import read_bypasses_from_status, read_conditions
from countersign.api.status_types import ReportedBypass, StatusCondition
from countersign.kube.document import (
    JsonObject,
    get_list,
    get_mapping,
    get_name,
    get_string,
    get_string_map,
)


class ConditionsView(NamedTuple):
    by_type: Mapping[str, StatusCondition]
    current: Mapping[str, StatusCondition]
    """Without those that the operator wrote about an earlier generation of the object."""

    def get(self, condition_type: str) -> StatusCondition:
        """An empty condition if it is absent."""
        return self.by_type.get(condition_type, StatusCondition())


class SubjectView(NamedTuple):
    kind: str
    namespace: str
    name: str


class SuspensionView(NamedTuple):
    """All fields are empty if the status has no suspension."""

    id: str
    by: str
    since: str
    reason: str


class AgentView(NamedTuple):
    name: str
    subjects: tuple[SubjectView, ...]
    sponsors: tuple[str, ...]
    is_shared: bool
    conditions: ConditionsView
    bypasses: tuple[ReportedBypass, ...]
    suspension: SuspensionView

    @property
    def service_accounts(self) -> list[SubjectView]:
        return [subject for subject in self.subjects if subject.kind == "ServiceAccount"]


class ReviewerView(NamedTuple):
    name: str
    usernames: tuple[str, ...]
    teams: tuple[str, ...]
    keys: tuple[JsonObject, ...]
    """The entries of `spec.keys` as raw JSON, so that `add reviewer` can write them back."""
    confirming_keys: tuple[JsonObject, ...]
    """Likewise `spec.confirmingKeys`, with which this person confirms their own changes."""

    @property
    def aliases(self) -> tuple[str, ...]:
        """Every name by which an AgentIdentity can list this person as a sponsor."""
        return self.name, *self.usernames


class EnvironmentView(NamedTuple):
    name: str
    is_from_chart: bool
    is_audit: bool
    protect_from: str
    protect: str
    own_work: str
    match_labels: Mapping[str, str]
    required_approvals: int
    teams: tuple[str, ...]
    conditions: ConditionsView
    privileged_accounts: tuple[str, ...]
    """Lines that describe the privileged ServiceAccounts. The API calls them `strongerAccounts`."""
    retain_volumes: str


def read_agent(document: JsonObject | None) -> AgentView:
    spec, status = get_mapping(document, "spec"), get_mapping(document, "status")
    return AgentView(
        name=get_name(document),
        subjects=tuple(
            SubjectView(
                get_string(each, "kind"), get_string(each, "namespace"), get_string(each, "name")
            )
            for each in get_list(spec, "subjects")
        ),
        sponsors=tuple(get_list(spec, "sponsors")),
        is_shared=spec.get("shared") is True,
        conditions=_read_conditions(document),
        bypasses=tuple(read_bypasses_from_status(status)),
        suspension=SuspensionView(
            *(get_string(status, "suspension", key) for key in SuspensionView._fields)
        ),
    )


def read_reviewer(document: JsonObject | None) -> ReviewerView:
    spec = get_mapping(document, "spec")
    return ReviewerView(
        name=get_name(document),
        usernames=tuple(get_list(spec, "usernames")),
        teams=tuple(get_list(spec, "teams")),
        keys=tuple(get_list(spec, "keys")),
        confirming_keys=tuple(get_list(spec, "confirmingKeys")),
    )


def read_environment(document: JsonObject | None) -> EnvironmentView:
    spec, labels = get_mapping(document, "spec"), get_string_map(document, "metadata", "labels")
    return EnvironmentView(
        name=get_name(document),
        is_from_chart=labels.get("app.kubernetes.io/part-of") == "countersign",
        is_audit=get_string(spec, "mode") == "Audit",
        protect_from=get_string(spec, "protectFrom"),
        protect=get_string(spec, "protect"),
        own_work=get_string(spec, "ownWork"),
        match_labels=get_string_map(spec, "namespaces", "selector", "matchLabels"),
        required_approvals=get_mapping(spec, "approvals").get("required", 1),
        teams=tuple(get_list(spec, "approvals", "teams")),
        conditions=_read_conditions(document),
        privileged_accounts=tuple(map(str, get_list(document, "status", "strongerAccounts"))),
        retain_volumes=get_string(spec, "retainVolumes"),
    )


def _read_conditions(document: JsonObject | None) -> ConditionsView:
    status, generation = (
        get_mapping(document, "status"),
        get_mapping(document, "metadata").get("generation"),
    )
    current = [
        each
        for each in get_list(status, "conditions")
        if each.get("observedGeneration") == generation
    ]
    return ConditionsView(read_conditions(status), read_conditions({"conditions": current}))
