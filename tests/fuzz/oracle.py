"""An independent implementation of docs/reference/decision-rules.md over the plain documents of the fake cluster.

It shares no parser, digest or signature check with the code under test. It does not verify
signatures: the fuzzer tells it which key signed what. It records each change request's act when the
request appears.
"""

import hashlib
from collections.abc import Iterable
from dataclasses import dataclass, field
from datetime import datetime, timedelta

from countersign.decision.request import Operation, Request, UserInfo
from tests.fuzz.choices import parse_timestamp
from tests.fuzz.documents import (
    Act,
    OracleRequester,
    build_act,
    covers,
    extends_confirming_keys,
    get_approval_rules,
    get_listed_kinds,
    get_required_approvals,
    identify,
    is_exempt,
    is_weakened,
    labels,
    lowercase_names,
    mode,
    needs_registration,
    parse_time_span,
    protects_from,
    serialize_deleted_content,
    serialize_written_content,
    to_plain_dict,
    weakens_identity,
    widens_exemptions,
)
from tests.support.kinds import GROUP, Json
from tests.support.world import InMemoryCluster

_SETTINGS = ("agentidentities", "reviewers", "protectedenvironments")


@dataclass(frozen=True)
class KnownSignature:
    """The facts about how the fuzzer really made a signature."""

    public_key: str
    hardware: bool
    text: str
    namespace: str


@dataclass(frozen=True)
class KnownChangeRequest:
    act: Act
    keys: frozenset[str]
    statement: str


def _is_created_by(user: UserInfo, document: Json) -> bool:
    metadata = document["metadata"]
    noted = metadata.get("annotations", {}).get(f"{GROUP}/created-by") == user.username
    return noted and any(
        label in metadata.get("labels", {}) for label in (f"{GROUP}/agent", f"{GROUP}/made-by")
    )


def _has_protecting_finalizer(document: Json) -> bool:
    metadata = document["metadata"]
    names = set(metadata.get("finalizers", ())) - {"orphan", "finalizer.keda.sh"}
    return bool(names) and "deletionTimestamp" not in metadata


def _enforce(environments: list[Json]) -> list[Json]:
    """Returns the environments for a change that needs approval even in Audit mode."""
    return [
        environment | {"spec": environment["spec"] | {"mode": "Enforce"}}
        for environment in environments
    ]


def _name_deleted(request: Json) -> tuple[str, str, str] | None:
    """The kind, namespace and name of what a change request deletes."""
    if request["spec"]["operation"] != "DELETE":
        return None
    target = request["spec"]["target"]
    kind = f"{target['resource']}.{target.get('group', '')}".rstrip(".")
    return kind, target.get("namespace", ""), target["name"]


def _includes(deleted: tuple[str, str, str] | None, other: tuple[str, str, str] | None) -> bool:
    if deleted is None or other is None:
        return False
    kind, namespace, _ = other
    crd = ("customresourcedefinitions.apiextensions.k8s.io", "", kind)
    return deleted in (other, ("namespaces", "", namespace), crd)


def get_outcome(request: Json) -> str:
    return str(request.get("status", {}).get("outcome", "Pending"))


def _get_condition(document: Json, kind: str) -> Json:
    conditions = document.get("status", {}).get("conditions", [])
    return next((each for each in conditions if each["type"] == kind), {})


def may_wait_again(request: Json) -> bool:
    """Whether it has expired only because it needed no approval, and is not for write access."""
    is_write_access = request["spec"]["target"]["resource"] == "namespaces/write"
    return _get_condition(request, "Settled").get("reason") == "NotNeeded" and not is_write_access


def _does_status_admit(request: Json, approved_at: datetime) -> bool:
    """Whether the status leaves an approval of this time valid ("Rounds")."""
    match get_outcome(request):
        case "Pending" | "Approved":
            return True
        case "Executed":
            return bool(request["spec"]["operation"] == "DELETE")
        case "Expired" if may_wait_again(request):
            changes = [_get_condition(request, kind) for kind in ("Approved", "Settled")]
            return all(
                approved_at > parse_timestamp(each["lastTransitionTime"]) for each in changes
            )
        case _:
            return False


@dataclass
class Oracle:
    world: InMemoryCluster
    made: dict[str, KnownSignature] = field(default_factory=dict)
    opened: dict[str, KnownChangeRequest] = field(default_factory=dict)
    """Keyed by the ChangeRequest's UID."""
    admitted: set[tuple[str, str, str]] = field(default_factory=set)
    """The ChangeRequest's UID, the reviewer and the signature of each rejection that the webhook
    has admitted.
    """

    # ── input from the fuzzer ──

    def note_signature(self, signature: str, made: KnownSignature) -> None:
        self.made[signature] = made

    def note_requests(self, request: Request, views: Iterable[Iterable[Json]]) -> None:
        """Attributes all new change requests to this act. `views` are the versions of the
        identities that a replica may have seen.
        """
        for document in self.world.list_objects("changerequests"):
            uid = document["metadata"]["uid"]
            if uid not in self.opened:
                keys = frozenset(identify(request.user, view).key for view in views)
                self.opened[uid] = KnownChangeRequest(
                    self.find_act(request), keys, document["spec"]["statement"]
                )

    # ── the expected decision ──

    def grounds(self, request: Request, now: datetime) -> set[str]:
        """Returns the reasons for which the request may be allowed now. An empty set means that it
        must be denied.
        """
        who = identify(request.user, self.world.list_objects("agentidentities"))
        if request.is_access_check:
            return self._find_grounds_for_write(request, who, now)
        if request.resource in _SETTINGS:
            if who.is_agent:
                return set()
            held, excepted, free = self._find_requiring_approval_of_config(request, who, now)
        else:
            held, excepted, free = *self._find_requiring_approval(request, who), False
        if free:
            return {"not held"}
        if not held:
            return {"excepted"} if excepted else {"not held"}
        if (
            who.is_agent
            and self._is_locked()
            and any(mode(environment) == "Enforce" for environment in held)
        ):
            return set()
        if not who.is_agent and not who.is_machine and self._is_break_glass_active(now):
            return {"glass"}
        remaining = [
            environment for environment in held if not self._is_own_work(environment, request, now)
        ]
        found = self._find_grounds_in(remaining, request, who, now)
        if request.resource == "namespaces":  # An approval spares it the check for own work.
            found |= self._find_grounds_in(held, request, who, now) - {"audit"}
        return found

    def _find_grounds_in(
        self, remaining: list[Json], request: Request, who: OracleRequester, now: datetime
    ) -> set[str]:
        if not remaining:
            return {"own work"}
        enforced = [environment for environment in remaining if mode(environment) == "Enforce"]
        found = {"approved"} if self._is_signed(build_act(request), who, enforced, now) else set()
        if self._is_signed(build_act(request), who, enforced, now, by_touch=True):
            found.add("confirmed")
        if (home := self._build_namespace_deletion(request)) is not None and (
            self._is_signed(home, who, enforced, now)
            or self._is_signed(home, who, enforced, now, by_touch=True)
        ):
            found.add("covered")
        return found if enforced else found | {"audit"}

    def _find_grounds_for_write(
        self, request: Request, who: OracleRequester, now: datetime
    ) -> set[str]:
        """For an ordinary write, which needs access where an environment has `agentWrites`."""
        environments = self.world.list_objects("protectedenvironments")
        asking = [
            each
            for each in self._filter_covering(environments, request.namespace)
            if "agentWrites" in each["spec"] and mode(each) == "Enforce"
        ]
        if not (who.is_agent and asking):
            return {"not held"}
        if not self._is_locked() and self._is_signed(self.find_act(request), who, asking, now):
            return {"access"}
        return set()

    def find_act(self, request: Request) -> Act:
        if not request.is_access_check:
            return build_act(request)
        name = request.namespace
        uid = self.world.get("namespaces", name)["metadata"]["uid"]
        return Act("CREATE", ("", "namespaces/write"), name, name, uid, "", request.user.username)

    def last_round(self, act: Act, key: str) -> Json | None:
        rounds = [
            document
            for document in self.world.list_objects("changerequests")
            if (known := self.opened.get(document["metadata"]["uid"]))
            and known.act == act
            and key in known.keys
        ]
        return max(rounds, key=lambda document: int(document["spec"]["round"]), default=None)

    def explain_why_it_must_have_ended(self, request: Json) -> str:
        """What a running operator must have noticed about a change request; "" for nothing."""
        if self.world.now >= parse_timestamp(request["spec"]["expiresAt"]):
            return "its time is over"
        known = self.opened[request["metadata"]["uid"]]
        act = known.act
        if len(known.keys) == 1 and self.last_round(act, *known.keys) != request:
            return "a later round has replaced it"
        if self._has_lost_its_agent(request):
            return "its agent was removed"
        if act.operation == "CREATE":
            return ""
        live = self.world.get(act.kind[1], act.name, namespace=act.namespace)
        if live is None or live["metadata"]["uid"] != act.uid:
            return "its target is gone"
        if self._has_unseen_pvc(act, request):
            return "its namespace has gained a PVC"
        ours = act.kind[0] == GROUP
        if act.operation == "DELETE":
            is_same = serialize_deleted_content(live, generation=ours) == act.old
        else:
            is_same = serialize_written_content(live, generation=ours) == act.old
        return "" if is_same else "its target has changed"

    def _is_locked(self) -> bool:
        """Whether a lockdown after tampering is active and nobody has lifted it."""
        default = self.world.get("protectedenvironments", "default")
        incident = (default or {}).get("status", {}).get("lockdown", {}).get("incident")
        return (
            default is not None
            and incident is not None
            and incident != default["spec"].get("lockdownLifted")
        )

    def _is_break_glass_active(self, now: datetime) -> bool:
        default = self.world.get("protectedenvironments", "default")
        announced = default["spec"].get("glass") if default is not None else None
        return announced is not None and parse_timestamp(
            announced["from"]
        ) <= now < parse_timestamp(announced["from"]) + timedelta(hours=1)

    # ── which environments require approval ──

    def _find_requiring_approval(
        self, request: Request, who: OracleRequester
    ) -> tuple[list[Json], list[Json]]:
        """Returns the environments that require approval, and those that exempt the requester."""
        barring = [
            environment
            for environment in self._matching(request, who)
            if protects_from(environment, who)
        ]
        excepted = [environment for environment in barring if is_exempt(environment, who)]
        return [environment for environment in barring if environment not in excepted], excepted

    def _matching(self, request: Request, who: OracleRequester) -> list[Json]:
        environments = self.world.list_objects("protectedenvironments")
        old = to_plain_dict(request.old_object)
        if request.operation is Operation.UPDATE:
            before, after = labels(old), labels(to_plain_dict(request.object))
            return [
                each
                for each in environments
                if covers(each, request.name, before) and not covers(each, request.name, after)
            ]
        default = [each for each in environments if each["metadata"]["name"] == "default"]
        match request.resource:
            case "namespaces":
                return [each for each in environments if covers(each, request.name, labels(old))]
            case "persistentvolumeclaims":
                return self._filter_covering(environments, request.namespace)
            case "persistentvolumes":
                home = old.get("spec", {}).get("claimRef", {}).get("namespace", "")
                held = (
                    self._filter_covering(environments, home)
                    if self.world.get("namespaces", home)
                    else []
                )
                return held + [each for each in default if each not in held]
            case "customresourcedefinitions":
                listing = [each for each in environments if request.name in get_listed_kinds(each)]
                return listing + [each for each in default if each not in listing]
            case "deployments":
                whole = [
                    each
                    for each in environments
                    if each["spec"].get("protect") != "Data" and not who.is_machine
                ]
                return self._filter_covering(whole, request.namespace)
            case _ if who.is_agent and _has_protecting_finalizer(old):
                return self._filter_covering(environments, request.namespace)
            case plural:
                listing = [
                    each
                    for each in environments
                    if f"{plural}.{request.group}" in get_listed_kinds(each)
                ]
                return (
                    self._filter_covering(listing, request.namespace)
                    if request.namespace
                    else listing
                )

    def _filter_covering(self, environments: list[Json], namespace: str) -> list[Json]:
        """Returns those of the environments that cover the namespace."""
        home = self.world.get("namespaces", namespace)
        return [
            each
            for each in environments
            if home is not None and covers(each, namespace, labels(home))
        ]

    def _find_requiring_approval_of_config(
        self, request: Request, who: OracleRequester, now: datetime
    ) -> tuple[list[Json], list[Json], bool]:
        """Returns the environments that require approval, those that exempt the requester, and
        whether the change is harmless.
        """
        environments = self.world.list_objects("protectedenvironments")
        old, new = to_plain_dict(request.old_object), to_plain_dict(request.object)
        match request.resource, request.operation:
            case "protectedenvironments", Operation.DELETE:
                concerned = [old]
            case "protectedenvironments", Operation.UPDATE if new["spec"].get(
                "lockdownLifted"
            ) not in (
                None,
                "",
                old["spec"].get("lockdownLifted"),
            ):
                return _enforce(environments), [], False
            case "protectedenvironments", (Operation.CREATE | Operation.UPDATE) if (
                request.name == "default" and widens_exemptions(old, new)
            ):
                # A user exempt in `default` can register reviewers, who can then approve in every
                # environment.
                concerned = environments
            case "protectedenvironments", Operation.UPDATE if is_weakened(old["spec"], new["spec"]):
                concerned = [old]
            case "agentidentities", Operation.DELETE:
                concerned = environments
            case "agentidentities", Operation.UPDATE if weakens_identity(old["spec"], new["spec"]):
                concerned = environments
            case "reviewers", (Operation.CREATE | Operation.UPDATE):
                before = old.get("spec", {})
                confirms = extends_confirming_keys(before, new["spec"])
                if confirms or (
                    needs_registration(before, new["spec"]) and self.registration_is_closed(now)
                ):
                    return self._registration(new["spec"], who, confirms=confirms)
                if not self._frees_a_sponsor(request.name, before, new["spec"]):
                    return [], [], True
                concerned = environments
            case _:
                return [], [], True
        barring = [environment for environment in concerned if protects_from(environment, who)]
        excepted = [environment for environment in barring if is_exempt(environment, who)]
        return (
            [environment for environment in barring if environment not in excepted],
            excepted,
            False,
        )

    def _registration(
        self, new: Json, who: OracleRequester, *, confirms: bool
    ) -> tuple[list[Json], list[Json], bool]:
        default = self.world.get("protectedenvironments", "default")
        if default is None:
            # Without `default`, nobody can approve a registration.
            return (
                [{"metadata": {"name": "default"}, "spec": {"approvals": {"required": 1000}}}],
                [],
                False,
            )
        if is_exempt(default, who):
            return [], [default], False
        heard = [
            each
            for each in self.world.list_objects("protectedenvironments")
            if each == default
            or (confirms and each["spec"].get("peopleConfirm"))
            or not get_approval_rules(each).get("teams")
            or set(get_approval_rules(each)["teams"]) & set(new.get("teams", []))
        ]
        if confirms:  # The key remains valid after Audit mode ends.
            heard = _enforce(heard)
        return heard, [], False

    def registration_is_closed(self, now: datetime) -> bool:
        default = self.world.get("protectedenvironments", "default")
        if default is None or default["spec"].get("registration") == "Closed":
            return True
        if any(
            len(self._able_to_sign(each, now)) <= get_required_approvals(each)
            for each in self.world.list_objects("protectedenvironments")
        ):
            return False
        return any(
            len(
                {
                    each["spec"]["reviewer"]
                    for each in self._approvals(request)
                    if each["spec"]["decision"] == "Approve"
                }
            )
            >= request["spec"]["required"]
            for request in self.world.list_objects("changerequests")
        )

    def _able_to_sign(self, environment: Json, now: datetime) -> set[str]:
        able: dict[str, set[str]] = {}
        for person in sorted(
            self.world.list_objects("reviewers"), key=lambda each: str(each["metadata"]["name"])
        ):
            name, usernames = (
                person["metadata"]["name"],
                lowercase_names(person["spec"]["usernames"]),
            )
            usable = any(
                ("notAfter" not in key or now < parse_timestamp(key["notAfter"]))
                and self._counts_for(environment, name, key["publicKey"].startswith("sk-"))
                for key in person["spec"].get("keys", [])
            )
            if usable and not any(usernames & others for others in able.values()):
                able[name] = usernames
        return set(able)

    def _frees_a_sponsor(self, name: str, old: Json, new: Json) -> bool:
        gone = lowercase_names(old.get("usernames", [])) - lowercase_names(new["usernames"])
        return bool(new.get("keys")) and any(
            gone & (sponsors := lowercase_names(identity["spec"].get("sponsors", [])))
            and not lowercase_names([name, *new["usernames"]]) & sponsors
            for identity in self.world.list_objects("agentidentities")
        )

    def _is_own_work(self, environment: Json, request: Request, now: datetime) -> bool:
        spec = environment["spec"]
        if request.operation is not Operation.DELETE or not spec.get("ownWork"):
            return False
        if identify(request.user, self.world.list_objects("agentidentities")).shared:
            return False
        old, only_data = to_plain_dict(request.old_object), spec.get("protect") == "Data"
        if now - parse_timestamp(old["metadata"]["creationTimestamp"]) > parse_time_span(
            spec["ownWork"]
        ) or self._replaces_approved_target(request):
            return False
        if self._has_agent_asked_for_it(request, now):
            return False
        if request.resource != "namespaces":
            return (
                request.resource in ("persistentvolumeclaims", "deployments")
                and not only_data
                and _is_created_by(request.user, old)
            )
        if (
            old["metadata"].get("annotations", {}).get(f"{GROUP}/created-by")
            != request.user.username
        ):
            return False
        never_own = ["applications", "applicationsets", "helmreleases", "kustomizations"] + [
            kind["resource"]
            for each in self.world.list_objects("protectedenvironments")
            if each["spec"].get("mode") != "Audit" and self._filter_covering([each], request.name)
            for kind in each["spec"].get("resources", ())
        ]
        if any(self.world.list_objects(plural, namespace=request.name) for plural in never_own):
            return False
        things = self.world.list_objects("things", namespace=request.name)
        if any(map(_has_protecting_finalizer, things)):
            return False
        inside = {
            plural: self.world.list_objects(plural, namespace=request.name)
            for plural in ("persistentvolumeclaims", "services", "deployments")
        }
        if only_data:
            return not inside["persistentvolumeclaims"]
        return all(
            _is_created_by(request.user, each)
            for documents in inside.values()
            for each in documents
        )

    def _has_agent_asked_for_it(self, request: Request, now: datetime) -> bool:
        who = identify(request.user, self.world.list_objects("agentidentities"))
        namespace = "" if request.resource == "namespaces" else request.namespace
        created = to_plain_dict(request.old_object)["metadata"]["creationTimestamp"]
        deleted = (str(request.kind), namespace, request.name)
        return who.is_agent and any(
            each["spec"]["requester"]["key"] == who.key
            and now < parse_timestamp(each["spec"]["expiresAt"])
            and get_outcome(each) != "Executed"
            and each["metadata"]["creationTimestamp"] >= created
            and _includes(deleted, _name_deleted(each))
            for each in self.world.list_objects("changerequests")
        )

    def _replaces_approved_target(self, request: Request) -> bool:
        created = to_plain_dict(request.old_object)["metadata"]["creationTimestamp"]
        home = request.name if request.resource == "namespaces" else request.namespace
        there = {(request.resource, request.name): request.target_uid}
        if request.resource == "namespaces":
            for plural in ("persistentvolumeclaims", "services", "deployments"):
                for each in self.world.list_objects(plural, namespace=home):
                    there[plural, each["metadata"]["name"]] = each["metadata"]["uid"]

        def is_replaced(earlier: Json) -> bool:
            target = earlier["spec"]["target"]
            if target.get("namespace", target["name"]) != home:
                return False
            if target["resource"] == "namespaces" != request.resource:
                return created >= earlier["metadata"]["creationTimestamp"]
            return there.get((target["resource"], target["name"]), target["uid"]) != target["uid"]

        return any(
            each["spec"]["operation"] == "DELETE"
            and is_replaced(each)
            and any(approval["spec"]["decision"] != "Reject" for approval in self._approvals(each))
            for each in self.world.list_objects("changerequests")
        )

    # ── approvals ──

    def _build_namespace_deletion(self, request: Request) -> Act | None:
        """Returns the deletion of the target's namespace, whose approval also covers the target."""
        home = (
            self.world.get("namespaces", request.namespace)
            if request.namespace and request.resource != "namespaces"
            else None
        )
        if home is None or request.operation is not Operation.DELETE:
            return None
        return Act(
            "DELETE",
            ("", "namespaces"),
            "",
            request.namespace,
            home["metadata"]["uid"],
            serialize_deleted_content(home),
            "",
        )

    def _approvals(self, request: Json) -> list[Json]:
        return [
            each
            for each in self.world.list_objects("approvals")
            if each["spec"]["changeRequest"] == request["metadata"]["name"]
        ]

    def _is_signed(
        self,
        act: Act,
        who: OracleRequester,
        held: list[Json],
        now: datetime,
        *,
        by_touch: bool = False,
    ) -> bool:
        """`by_touch` means that the requester confirms it, instead of others approving."""
        request = self.last_round(act, who.key)
        if request is None or now >= parse_timestamp(request["spec"]["expiresAt"]):
            return False
        approvals = sorted(
            self._approvals(request),
            key=lambda each: (
                parse_timestamp(each["metadata"]["creationTimestamp"]),
                each["metadata"]["name"],
            ),
        )
        if self._have_losses_grown(act, request) or self._has_lost_its_agent(request):
            return False
        by_name = {each["metadata"]["name"]: each for each in held}
        for name in request["spec"]["environments"]:
            if (environment := self.world.get("protectedenvironments", name)) is not None:
                by_name.setdefault(name, environment)
        judging = list(by_name.values())
        if any(self._rejects(each, request, judging, now) for each in approvals):
            return False
        if self._has_ended_with_another(request, now):
            return False
        if by_touch:
            return self._is_confirmed(act, request, approvals, judging, who, now)
        votes: dict[str, tuple[datetime, bool]] = {}
        keys: set[str] = set()
        for each in approvals:
            person, made = each["spec"]["reviewer"], self.made.get(each["spec"]["signature"])
            if (
                made is None
                or each["spec"]["decision"] != "Approve"
                or any(self._is_one_person(person, other) for other in votes)
                or not self._counts(each, made, request, who, now)
            ):
                continue
            vote = (parse_timestamp(each["metadata"]["creationTimestamp"]), made.hardware)
            if judging and not any(
                self._counts_for(environment, person, made.hardware) for environment in judging
            ):
                continue
            if made.public_key in keys:
                continue
            keys.add(made.public_key)
            votes[person] = vote
        return self._is_quorum(
            request, judging, votes, self._count_extra_approvals(request, who), now
        )

    def _has_ended_with_another(self, request: Json, now: datetime) -> bool:
        """Whether an overlapping request was rejected after this one was opened ("Rejections")."""
        if get_outcome(request) == "Executed":
            return False
        opened = request["metadata"]["creationTimestamp"]
        for other in self.world.list_objects("changerequests"):
            is_same_requester = (
                other["spec"]["requester"]["key"] == request["spec"]["requester"]["key"]
            )
            ours, theirs = _name_deleted(request), _name_deleted(other)
            if not (is_same_requester and (_includes(ours, theirs) or _includes(theirs, ours))):
                continue
            named = (
                self.world.get("protectedenvironments", name)
                for name in other["spec"]["environments"]
            )
            judging = [each for each in named if each]
            for each in self._approvals(other):
                is_later = each["metadata"]["creationTimestamp"] >= opened
                if is_later and self._rejects(each, other, judging, now):
                    return True
        return False

    def _rejects(self, approval: Json, request: Json, judging: list[Json], now: datetime) -> bool:
        spec = approval["spec"]
        if spec["decision"] != "Reject":
            return False
        if (request["metadata"]["uid"], spec["reviewer"], spec["signature"]) in self.admitted:
            return True
        if _get_condition(approval, "Counted").get("status") == "True":
            return True
        made = self.made.get(spec["signature"])
        if made is None or not self._counts(approval, made, request, None, now):
            return False
        return not judging or any(
            self._counts_for(environment, spec["reviewer"], made.hardware)
            for environment in judging
        )

    def _is_confirmed(
        self,
        act: Act,
        request: Json,
        approvals: list[Json],
        judging: list[Json],
        who: OracleRequester,
        now: datetime,
    ) -> bool:
        asked, name = request["spec"]["requester"], who.user.username
        if (
            who.is_agent
            or who.is_machine
            or asked.get("agents")
            or asked["username"] != name
            or act.kind[0] == GROUP
        ):
            return False
        if not judging or not all(each["spec"].get("peopleConfirm") for each in judging):
            return False
        known, window = (
            self.opened[request["metadata"]["uid"]],
            min(
                parse_time_span(get_approval_rules(each).get("useWithin", "1h")) for each in judging
            ),
        )
        times = []
        for each in approvals:
            person, made = (
                self.world.get("reviewers", each["spec"]["reviewer"]),
                self.made.get(each["spec"]["signature"]),
            )
            if (
                each["spec"]["decision"] != "Confirm"
                or person is None
                or name not in person["spec"]["usernames"]
                or made is None
            ):
                continue
            keys = {
                key["publicKey"].split()[1]: key.get("notAfter")
                for key in person["spec"].get("confirmingKeys", [])
            }
            ends = keys.get(made.public_key.split()[1], "2000-01-01T00:00:00Z")
            created = parse_timestamp(each["metadata"]["creationTimestamp"])
            is_sound = (made.text, made.namespace) == (known.statement, f"confirm@{GROUP}")
            if (
                is_sound
                and (ends is None or now < parse_timestamp(ends))
                and created <= parse_timestamp(request["spec"]["expiresAt"])
            ):
                times.append(created)
        return bool(times) and now < min(times) + window and _does_status_admit(request, min(times))

    def _is_one_person(self, one: str, other: str) -> bool:
        people = [person for name in (one, other) if (person := self.world.get("reviewers", name))]
        return one == other or (
            len(people) > 1
            and bool(
                lowercase_names(people[0]["spec"]["usernames"])
                & lowercase_names(people[1]["spec"]["usernames"])
            )
        )

    def _is_quorum(
        self,
        request: Json,
        judging: list[Json],
        votes: dict[str, tuple[datetime, bool]],
        more: int,
        now: datetime,
    ) -> bool:
        moments: list[datetime] = []
        needed = max(
            [
                request["spec"]["required"],
                *(get_required_approvals(each) + more for each in judging),
            ]
        )
        tallies = [(needed, [at for at, _ in votes.values()])]
        for environment in judging:
            counting = [
                at
                for person, (at, hardware) in votes.items()
                if self._counts_for(environment, person, hardware)
            ]
            tallies.append((get_required_approvals(environment) + more, counting))
        for number, times in tallies:
            if len(times) < number:
                return False
            moments.append(sorted(times)[number - 1])
        window = min(
            (parse_time_span(get_approval_rules(each).get("useWithin", "1h")) for each in judging),
            default=timedelta(hours=1),
        )
        if request["spec"]["target"]["resource"] == "namespaces/write":
            window = min(window, timedelta(hours=1))
        return now < max(moments) + window and _does_status_admit(request, max(moments))

    def _counts(
        self,
        approval: Json,
        made: KnownSignature,
        request: Json,
        who: OracleRequester | None,
        now: datetime,
    ) -> bool:
        person = self.world.get("reviewers", approval["spec"]["reviewer"])
        known = self.opened[request["metadata"]["uid"]]
        if person is None or not self._covers_statement(made, approval["spec"], known.statement):
            return False
        if parse_timestamp(approval["metadata"]["creationTimestamp"]) > parse_timestamp(
            request["spec"]["expiresAt"]
        ):
            return False
        key = next(
            (
                each
                for each in person["spec"].get("keys", [])
                if each["publicKey"].split()[:2] == made.public_key.split()[:2]
            ),
            None,
        )
        if key is None or ("notAfter" in key and now >= parse_timestamp(key["notAfter"])):
            return False
        names = lowercase_names([person["metadata"]["name"], *person["spec"]["usernames"]])
        if names & lowercase_names(self._barred(request, who)):
            return False
        identities = self.world.list_objects("agentidentities")
        return not any(
            name.startswith("system:") or identify(UserInfo(name), identities).is_agent
            for name in person["spec"]["usernames"]
        )

    def _covers_statement(self, made: KnownSignature, spec: Json, statement: str) -> bool:
        """Whether the signature covers the statement alone, or the list in the Approval that
        includes the statement.
        """
        purpose = spec["decision"].lower()
        if not spec.get("statements"):
            return made.text == statement and made.namespace == f"{purpose}@{GROUP}"
        own = f"{hashlib.sha256(statement.encode()).hexdigest()}  {spec['changeRequest']}"
        first, *lines, end = made.text.split("\n")
        is_list = (first, end, made.namespace) == (
            f"{GROUP}/v1alpha1/list",
            "",
            f"{purpose}-list@{GROUP}",
        )
        return is_list and lines == sorted({own, *spec["statements"]})

    def _barred(self, request: Json, who: OracleRequester | None) -> set[str]:
        asked = request["spec"]["requester"]
        identities = self.world.list_objects("agentidentities")
        named = [each for each in identities if each["metadata"]["name"] in asked.get("agents", [])]
        barred = {
            asked["username"],
            *asked.get("sponsors", []),
            *(sponsor for each in named for sponsor in each["spec"].get("sponsors", [])),
            *identify(UserInfo(asked["username"]), identities).sponsors,
        }
        if who is not None:
            barred |= {who.user.username, *who.sponsors}
        people = [
            [each["metadata"]["name"], *each["spec"]["usernames"]]
            for each in self.world.list_objects("reviewers")
        ]
        return barred.union(
            *(names[1:] for names in people if lowercase_names(names) & lowercase_names(barred))
        )

    def _counts_for(self, environment: Json, person: str, hardware: bool) -> bool:
        asked, reviewer = get_approval_rules(environment), self.world.get("reviewers", person)
        teams = asked.get("teams", [])
        in_team = not teams or (
            reviewer is not None and bool(set(teams) & set(reviewer["spec"].get("teams", [])))
        )
        return in_team and (hardware or not asked.get("hardwareKeysOnly", False))

    def _count_extra_approvals(self, request: Json, who: OracleRequester) -> int:
        """A machine, a shared agent, and a human who is no Reviewer need one more approval."""
        if who.is_machine:
            return 1
        registered = {
            name
            for each in self.world.list_objects("reviewers")
            for name in each["spec"]["usernames"]
        }
        is_persons = not who.is_agent or who.user.username in who.sponsors
        if is_persons and who.user.username not in registered:
            return 1
        asked = request["spec"]["requester"]
        identities = self.world.list_objects("agentidentities")
        shared = {each["metadata"]["name"] for each in identities if each["spec"].get("shared")}
        first = identify(UserInfo(asked["username"]), identities)
        if shared & {*who.agents, *first.agents, *asked.get("agents", [])}:
            return 1
        nobody = (
            not asked.get("agents")
            and not asked["username"].startswith("system:")
            and asked["username"] not in registered
        )
        return 1 if nobody else 0

    def _has_lost_its_agent(self, request: Json) -> bool:
        opened = request["metadata"]["creationTimestamp"]
        names = request["spec"]["requester"].get("agents", [])
        identities = [self.world.get("agentidentities", name) for name in names]
        return any(
            not each or each["metadata"]["creationTimestamp"] > opened for each in identities
        )

    def _has_unseen_pvc(self, act: Act, request: Json) -> bool:
        if act.operation != "DELETE" or act.kind != ("", "namespaces"):
            return False
        shown = request["metadata"].get("annotations", {}).get(f"{GROUP}/dependents", "")
        pvcs = self.world.list_objects("persistentvolumeclaims", namespace=act.name)
        return any(pvc["metadata"]["uid"] not in shown for pvc in pvcs)

    def _have_losses_grown(self, act: Act, request: Json) -> bool:
        if act.operation != "DELETE" or act.kind != ("", "namespaces"):
            return False
        if self._has_unseen_pvc(act, request):
            return True
        balancers = [
            each
            for each in self.world.list_objects("services", namespace=act.name)
            if each["spec"].get("type") == "LoadBalancer"
        ]
        signed = request["spec"]["losses"]
        claims = self.world.list_objects("persistentvolumeclaims", namespace=act.name)
        return len(claims) > int(signed.get("volumes", 0)) or len(balancers) > int(
            signed.get("loadBalancers", 0)
        )
