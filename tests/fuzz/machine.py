"""Random cluster scenarios: everything that humans, agents, machines and failures can do around a
decision, in any order.

These properties must hold:

- The oracle has the same reason for every allow. It allows nothing by a request that has ended.
- No internal error occurs.
- With an up-to-date cache and no failure, every request that the oracle allows is allowed.
- Once the operator has caught up, a denial that says to wait names a request that is Pending.
- With enough reviewers, following the messages' advice ends with the change allowed.
"""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import replace
from datetime import datetime, timedelta

from hypothesis import strategies as st
from hypothesis.stateful import invariant, rule

from countersign.decision.request import Operation, Request, UserInfo
from countersign.decision.response import AdmissionAnswer
from tests.fuzz import choices
from tests.fuzz.asking import COOL_OFF
from tests.fuzz.choices import AGENTS, HUMANS, NAMES, PEOPLE, SPACES, USERS, get_signing_key
from tests.fuzz.documents import build_act, identify
from tests.fuzz.operating import OperatorStateMachine
from tests.fuzz.signing import APPROVE
from tests.support.kinds import GROUP, OURS, Json
from tests.support.objects import MINUTE
from tests.support.replicas import WebhookReplica
from tests.support.write_access import build_write


class ClusterScenario(OperatorStateMachine):
    """A state machine of all possible events, in any order."""

    # ── requests ──

    def deletion(
        self, user: UserInfo, what: str, space: str, *, dry_run: bool = False
    ) -> Request | None:
        plural, name, namespace = choices.resolve_target(what, space)
        if self.world.get(plural, name, namespace=namespace) is None:
            return None
        return self.world.build_deletion_request(
            user, plural, name, namespace=namespace, dry_run=dry_run
        )

    @rule(
        who=st.sampled_from(sorted(USERS)),
        what=st.sampled_from(choices.TARGETS),
        space=st.sampled_from(SPACES),
        late=st.booleans(),
        dry=st.sampled_from([False, False, False, True]),
    )
    def delete(self, who: str, what: str, space: str, late: bool, dry: bool) -> None:
        if (request := self.deletion(USERS[who], what, space, dry_run=dry)) is not None:
            self.ask(request, self.replica(late))

    @rule(
        who=st.sampled_from(sorted(USERS)),
        space=st.sampled_from(SPACES),
        labels=choices.LABELS,
        late=st.booleans(),
    )
    def relabel(self, who: str, space: str, labels: dict[str, str], late: bool) -> None:
        request = self.relabelling(USERS[who], space, labels)
        if self.ask(request, self.replica(late)).allowed:
            self.world.update(
                "namespaces", space, lambda document: document["metadata"].update(labels=labels)
            )

    def relabelling(self, user: UserInfo, space: str, labels: dict[str, str]) -> Request:
        old, new = self.world.get("namespaces", space), self.world.get("namespaces", space)
        assert old is not None
        assert new is not None
        new["metadata"]["labels"] = labels
        return self.world.build_admission_request(
            user, Operation.UPDATE, "namespaces", space, namespace=space, old=old, new=new
        )

    @rule(who=st.sampled_from(sorted(USERS)), change=choices.SETTING_CHANGES, late=st.booleans())
    def change_setting(self, who: str, change: choices.SettingChange, late: bool) -> None:
        self.ask_for_setting(USERS[who], change, self.replica(late))

    def ask_for_setting(
        self, user: UserInfo, change: choices.SettingChange, replica: WebhookReplica
    ) -> AdmissionAnswer | None:
        request = self.setting_request(user, change)
        if request is None:
            return None
        answer = self.ask(request, replica)
        if answer.allowed:
            self.write_setting(change)
        return answer

    def setting_request(self, user: UserInfo, change: choices.SettingChange) -> Request | None:
        old = self.world.get(change.plural, change.name)
        if change.spec is None:
            return (
                self.world.build_deletion_request(user, change.plural, change.name) if old else None
            )
        if old is None:
            new: Json = {"metadata": {"name": change.name}, "spec": change.spec}
            return self.world.build_admission_request(
                user, Operation.CREATE, change.plural, change.name, new=new
            )
        return self.world.build_admission_request(
            user,
            Operation.UPDATE,
            change.plural,
            change.name,
            old=old,
            new={**old, "spec": change.spec},
        )

    def write_setting(self, change: choices.SettingChange) -> None:
        if change.spec is None:
            self.world.delete(change.plural, change.name)
        elif self.world.get(change.plural, change.name) is None:
            self.world.create(change.plural, change.name, spec=change.spec)
        else:
            spec = change.spec
            self.world.update(
                change.plural, change.name, lambda document: document.update(spec=spec)
            )

    @rule(
        who=st.sampled_from([*HUMANS, "deployer"]),
        name=st.sampled_from(choices.NAMES),
        thing=choices.ONE_THING,
        late=st.booleans(),
    )
    def change_one_thing(self, who: str, name: str, thing: Json, late: bool) -> None:
        current = self.world.get("protectedenvironments", name)
        if current is not None:
            spec = choices.with_one_field_changed(current["spec"], thing)
            self.ask_for_setting(
                USERS[who],
                choices.SettingChange("protectedenvironments", name, spec),
                self.replica(late),
            )

    @rule(change=choices.SETTING_CHANGES)
    def setting_changes(self, change: choices.SettingChange) -> None:
        """Changes a custom resource without a review, as an exempt user would, or anybody while the
        webhook is briefly deleted.
        """
        if change.spec is not None or self.world.get(change.plural, change.name) is not None:
            self.write_setting(change)

    # ── approvals ──

    @rule(
        who=st.sampled_from([*AGENTS, *AGENTS, *HUMANS]),
        what=st.sampled_from(choices.TARGETS),
        space=st.sampled_from(SPACES),
        people=st.permutations(PEOPLE),
        count=st.integers(1, 3),
        keys=st.sampled_from([("own",), ("own", "hard"), ("hard",)]),
        turn=choices.TURNS,
        late=st.booleans(),
        inside=st.booleans(),
        flaw=st.sampled_from(["", "", "", "", "", "", *choices.FLAWS]),
    )
    def request_approve_and_retry(
        self,
        who: str,
        what: str,
        space: str,
        people: list[str],
        count: int,
        keys: tuple[str, ...],
        turn: choices.InterveningEvent,
        late: bool,
        inside: bool,
        flaw: str,
    ) -> None:
        """Requests, approves, applies an intervening event, and retries. By pure chance, few
        scenarios would reach a quorum or lose one.
        """
        user = USERS[who]
        request = self.deletion(user, what, space)
        if request is None:
            return
        self.signed(request, people[:count], keys, flaw)
        if not inside:
            self.apply_intervening_event(turn, request, people)
        replica = self.replica(late)
        again = self.deletion(user, what, space)
        if again is not None:
            self.ask(
                again,
                replica,
                meanwhile=(lambda: self.apply_intervening_event(turn, request, people))
                if inside
                else None,
            )
        if what == "namespace":
            for other in ("claim", "volume", "thing"):
                self.delete(who=who, what=other, space=space, late=late, dry=False)

    @rule(
        who=st.sampled_from(AGENTS),
        what=st.sampled_from(choices.TARGETS),
        space=st.sampled_from(SPACES),
        people=st.permutations(PEOPLE),
        is_first_signed=st.booleans(),
    )
    def approve_a_second_round(
        self, who: str, what: str, space: str, people: list[str], is_first_signed: bool
    ) -> None:
        """Lets a change request expire, and approves the next one. Chance hardly ever gets there."""
        request = self.deletion(USERS[who], what, space)
        if request is None:
            return
        self.signed(request, people if is_first_signed else [], ("own",))
        self.world.now += 500 * MINUTE
        self.signed(request, people, ("own",))
        self.ask(request, self.healthy)

    @rule(
        who=st.sampled_from(["carol", "carol", "carol", "carol in capitals", "kiro"]),
        what=st.sampled_from(choices.TARGETS),
        space=st.sampled_from(SPACES),
        touched=st.sampled_from([NAMES, NAMES, NAMES[:1]]),
        key=st.sampled_from(["carol-hard", "carol-hard", "carol-hard", "carol-own", "bob-hard"]),
        purpose=st.sampled_from(["", "", "", APPROVE]),
        turn=choices.TURNS,
    )
    def request_and_confirm(
        self,
        who: str,
        what: str,
        space: str,
        touched: tuple[str, ...],
        key: str,
        purpose: str,
        turn: choices.InterveningEvent,
    ) -> None:
        """Somebody makes a request, and carol confirms it where the environments accept
        confirmations.
        """
        for name in touched:
            self.alter("protectedenvironments", name, peopleConfirm=True, protectFrom="People")
        self.alter(
            "reviewers",
            "carol",
            confirmingKeys=[
                {"name": "touched", "publicKey": get_signing_key("carol-hard").public_key.strip()}
            ],
        )
        request = self.deletion(USERS[who], what, space)
        if request is None:
            return
        self.ask(request, self.healthy)
        opened = self.oracle.last_round(
            build_act(request),
            identify(request.user, self.world.list_objects("agentidentities")).key,
        )
        if opened is not None:
            self.put(opened, "carol", key, verdict="Confirm", purpose=purpose)
        self.apply_intervening_event(turn, request, ["carol", "bob"])
        if (again := self.deletion(USERS[who], what, space)) is not None:
            self.ask(again, self.healthy)

    @rule(
        who=st.sampled_from(HUMANS),
        change=choices.SETTING_CHANGES,
        people=st.permutations(PEOPLE),
        count=st.integers(1, 3),
        late=st.booleans(),
    )
    def change_setting_signed(
        self, who: str, change: choices.SettingChange, people: list[str], count: int, late: bool
    ) -> None:
        request = self.setting_request(USERS[who], change)
        if request is not None:
            self.signed(request, people[:count], ("own",))
            self.ask_for_setting(USERS[who], change, self.replica(late))

    @rule(
        who=st.sampled_from(sorted(USERS)),
        space=st.sampled_from(SPACES),
        labels=choices.LABELS,
        people=st.permutations(PEOPLE),
        late=st.booleans(),
    )
    def relabel_signed(
        self, who: str, space: str, labels: dict[str, str], people: list[str], late: bool
    ) -> None:
        self.signed(self.relabelling(USERS[who], space, labels), people[:3], ("own",))
        self.relabel(who=who, space=space, labels=labels, late=late)

    @rule(
        users=st.tuples(st.sampled_from(AGENTS), st.sampled_from(sorted(USERS))),
        space=st.sampled_from(SPACES),
        people=st.permutations(PEOPLE),
        count=st.integers(1, 3),
        turn=choices.TURNS,
    )
    def request_access_and_write(
        self,
        users: tuple[str, str],
        space: str,
        people: list[str],
        count: int,
        turn: choices.InterveningEvent,
    ) -> None:
        """One agent gets access. After an event, it writes, and somebody else does."""
        with self.requiring_access():
            write = build_write(self.story, USERS[users[0]], namespace=space, is_access_check=True)
            self.signed(write, people[:count], ("own",))
            self.apply_intervening_event(turn, write, people)
            for who in users:
                self.ask(replace(write, user=USERS[who]), self.healthy)

    @contextmanager
    def requiring_access(self) -> Iterator[None]:
        """The environment exists only meanwhile, since the oracle knows access only for creations."""
        selector = {"matchExpressions": [{"key": "team", "operator": "Exists"}]}
        spec = {"agentWrites": "OnApproval", "namespaces": {"selector": selector}}
        self.story.add_environment("access", approvals={"useWithin": "2h"}, **spec)
        yield
        self.world.delete("protectedenvironments", "access")

    # ── the whole life of a request ──

    @rule(
        who=st.sampled_from([*AGENTS, *AGENTS, *HUMANS, "deployer"]),
        what=st.sampled_from([*choices.TARGETS, "app"]),
        space=st.sampled_from(SPACES),
        life=choices.LIVES,
    )
    def live_through_a_deletion(self, who: str, what: str, space: str, life: choices.Life) -> None:
        self.live_through(lambda: self.deletion(USERS[who], what, space), life)
        self.delete(who=who, what="claim", space=space, late=False, dry=False)

    @rule(who=st.sampled_from(AGENTS), life=choices.LIVES)
    def live_through_write_access(self, who: str, life: choices.Life) -> None:
        with self.requiring_access():
            write = build_write(self.story, USERS[who], namespace="orders", is_access_check=True)
            self.live_through(lambda: write, life)

    @rule(who=st.sampled_from([*AGENTS, *HUMANS]), labels=choices.LABELS, life=choices.LIVES)
    def live_through_a_relabel(self, who: str, labels: dict[str, str], life: choices.Life) -> None:
        self.live_through(lambda: self.relabelling(USERS[who], "orders", labels), life)

    def live_through(self, build_request: Callable[[], Request | None], life: choices.Life) -> None:
        """Requests and approves a change. After several events, the requester comes back."""
        request = build_request()
        if request is None:
            return
        self.signed(request, life.approvers, ("own",))
        for turn, is_operator_up in life.turns:
            self.apply_intervening_event(turn, request, life.approvers)
            if is_operator_up:
                self.catch_up()
        self.follow_the_advice(build_request)

    def signed(
        self, request: Request, people: list[str], keys: tuple[str, ...], flaw: str = ""
    ) -> None:
        self.ask(request, self.healthy)
        key = identify(request.user, self.world.list_objects("agentidentities")).key
        opened = self.oracle.last_round(self.oracle.find_act(request), key)
        if opened is not None:
            for person in people:
                for each in keys:
                    self.forge(opened, person, f"{person}-{each}", flaw)

    def apply_intervening_event(
        self, turn: choices.InterveningEvent, request: Request, people: list[str]
    ) -> None:
        """Applies an event that may invalidate a quorum, or appear to complete one."""
        key = identify(request.user, self.world.list_objects("agentidentities")).key
        opened = self.oracle.last_round(self.oracle.find_act(request), key)
        match turn.what:
            case "withdrawn" if opened is not None:
                self.put(opened, people[-1], f"{people[-1]}-own", verdict="Reject")
            case "sponsor":
                for agent in ("kiro", "rogue", "bots"):
                    self.alter("agentidentities", agent, sponsors=[people[0]])
            case "time":
                self.step(turn.span)
            case "more to lose":
                self.add_data_to_lose(SPACES[0])
                self.add_data_to_lose(SPACES[1])
            case "another PVC":
                self.replace_data(SPACES[0])
                self.replace_data(SPACES[1])
            case "agents removed" | "agents replaced":
                for agent in ("kiro", "rogue", "bots"):
                    self.remove_agent(agent, comes_back="replaced" in turn.what)
            case "clock back":
                self.step(-10 * MINUTE)
            case "no reviewer":
                self.lose_reviewer(person=people[0])
            case "no keys":
                self.keys(people[0], {})
            case "expired keys":
                for person in people:
                    self.keys(person, {"own": self.world.now.replace(microsecond=0) - MINUTE})
            case "setting":
                self.setting_changes(change=turn.change)
            case "anew":
                self.recreate_namespace(SPACES[0])
                self.recreate_namespace(SPACES[1])
            case "another cascade" if self.world.get("namespaces", request.name) is not None:
                owners = [{"kind": "Node", "name": "gone", "uid": "x"}]
                self.world.update(
                    "namespaces",
                    request.name,
                    lambda document: document["metadata"].update(ownerReferences=owners),
                )
            case "one environment more":
                spec: Json = {"protectFrom": "People", "approvals": {"required": 3}}
                self.setting_changes(
                    change=choices.SettingChange("protectedenvironments", "extra", spec)
                )
            case "restart":
                self.restart()
            case "tampered":
                self.tamper("one")
            case "glass":
                self.break_glass(1)
            case "lapse":
                self.step(61 * MINUTE)
            case "more time":
                self.alter_environments(approvals={"useWithin": "90m"})
            case "higher quorum" | "lower quorum":
                self.alter_environments(approvals={"required": 3 if "higher" in turn.what else 1})
            case "audit" | "enforce":
                self.alter_environments(mode=turn.what.title())
            case "release" | "rollback":
                self.release(request.namespace, is_rollback=turn.what == "rollback")
            case "terminating" if request.resource == "namespaces":
                since = choices.format_timestamp(self.world.now)
                self.world.update(
                    "namespaces",
                    request.name,
                    lambda document: document["metadata"].update(deletionTimestamp=since),
                )
            case _:
                pass

    # ── other events ──

    def alter(self, plural: str, name: str, **spec: object) -> None:
        """Sets these spec fields if the object exists."""
        if self.world.get(plural, name) is not None:
            self.world.update(plural, name, lambda document: document["spec"].update(spec))

    def alter_environments(self, **spec: object) -> None:
        for environment in self.world.list_objects("protectedenvironments"):
            self.alter("protectedenvironments", environment["metadata"]["name"], **spec)

    @rule(space=st.sampled_from(SPACES), is_rollback=st.booleans())
    def release(self, space: str, *, is_rollback: bool) -> None:
        spec = {"replicas": 2} if is_rollback else {"replicas": 2, "minReadySeconds": 1}
        if space:
            self.world.update(
                "deployments", "web", lambda document: document.update(spec=spec), namespace=space
            )

    def keys(self, person: str, keys: dict[str, datetime | None]) -> None:
        listed: list[Json] = [
            {"name": name, "publicKey": get_signing_key(f"{person}-{name}").public_key.strip()}
            | ({"notAfter": choices.format_timestamp(ends)} if ends else {})
            for name, ends in keys.items()
        ]
        self.alter("reviewers", person, keys=listed)

    @rule(
        person=st.sampled_from(PEOPLE),
        names=st.sets(st.sampled_from(choices.KEYS)),
        minutes=st.sampled_from([None, None, 1, 10, 45]),
    )
    def register_keys(self, person: str, names: set[str], minutes: int | None) -> None:
        ends = self.world.now.replace(microsecond=0) + minutes * MINUTE if minutes else None
        self.keys(person, dict.fromkeys(sorted(names), ends))

    @rule(person=st.sampled_from(PEOPLE))
    def lose_reviewer(self, person: str) -> None:
        if self.world.get("reviewers", person) is not None:
            self.world.delete("reviewers", person)

    @rule(name=st.sampled_from(["kiro", "rogue", "bots"]), comes_back=st.booleans())
    def remove_agent(self, name: str, comes_back: bool) -> None:
        """A minute later, somebody may register another agent with the same usernames."""
        if removed := self.world.get("agentidentities", name):
            self.world.delete("agentidentities", name)
            if comes_back:
                self.world.now += MINUTE
                self.world.create("agentidentities", name, spec=removed["spec"])

    @rule(minutes=st.sampled_from([0.5, 1, 5, 19, 20, 29.5, 30, 60, 119, 120, 500, -1, -10, -60]))
    def clock(self, minutes: float) -> None:
        """Advances time, or sets the API server's clock back."""
        if minutes > 0:
            self.world.now += timedelta(minutes=minutes)
        else:
            self.step(timedelta(minutes=minutes))

    def step(self, span: timedelta) -> None:
        """Changes the wall clocks. Monotonic clocks are unaffected."""
        self.world.now += span
        for replica in (self.healthy, self.late):
            replica.clock.waited -= span.total_seconds()
        if self.operator:
            self.operator.clock.waited -= span.total_seconds()

    @rule(minutes=st.sampled_from([0, 0, 0, 1, 10, 60, -1, -10, -60]))
    def skew(self, minutes: int) -> None:
        self.late.clock.skew = timedelta(minutes=minutes)

    @rule(kind=st.sampled_from([*OURS, "namespaces"]), behind=st.booleans())
    def lag(self, kind: str, behind: bool) -> None:
        if behind:
            self.late.state.freeze(kind)
        else:
            self.late.state.thaw(kind)

    @rule(who=st.sampled_from(sorted(USERS)), space=st.sampled_from(SPACES), after=st.booleans())
    def lost_write(self, who: str, space: str, after: bool) -> None:
        """One replica's write fails, or its response is lost. The next replica must cope with
        whatever was stored.
        """
        request = self.deletion(USERS[who], "namespace", space)
        assert request is not None
        losing = self.new_replica()
        setattr(losing.requests, "lost" if after else "broken", "create")
        self.ask(request, losing)
        self.ask(request, self.healthy)

    @rule(
        broken=st.sampled_from(
            ["read_live", "count_losses", "read_target", "read_partial", "unsynced"]
        ),
        who=st.sampled_from(sorted(USERS)),
        space=st.sampled_from(SPACES),
    )
    def fault(self, broken: str, who: str, space: str) -> None:
        replica = self.new_replica()
        if broken == "unsynced":
            replica.state.unable = "told to be unable"
        else:
            replica.live.broken = broken
        request = self.deletion(USERS[who], "namespace", space)
        assert request is not None
        answer = self.ask(request, replica)
        assert not answer.allowed or broken not in ("read_live", "unsynced"), (
            "allowed without a look"
        )

    @rule(incident=st.sampled_from(["one", "two", "", "", ""]))
    def tamper(self, incident: str) -> None:
        """Simulates a lockdown that the operator starts after tampering, or the return of an old
        status.
        """
        status = (
            {
                "lockdown": {
                    "incident": incident,
                    "since": "2026-11-22T12:00:00Z",
                    "guard": "ours",
                    "what": "gone",
                }
            }
            if incident
            else {}
        )
        if self.world.get("protectedenvironments", "default") is not None:
            self.world.update(
                "protectedenvironments", "default", lambda document: document.update(status=status)
            )

    @rule(minutes=st.sampled_from([-5, 0, 1, 59, 60, 61]))
    def break_glass(self, minutes: int) -> None:
        """Announces a break-glass that started this many minutes ago."""
        glass = {
            "from": choices.format_timestamp(self.world.now - minutes * MINUTE),
            "by": "eve@example.com",
            "why": "nobody who could sign is left",
        }
        self.alter("protectedenvironments", "default", glass=glass)

    @rule(space=st.sampled_from(SPACES))
    def add_data_to_lose(self, space: str) -> None:
        self.world.create(
            "persistentvolumeclaims", f"c{self.world.latest}", namespace=space, spec={}
        )

    @rule(space=st.sampled_from(SPACES))
    def replace_data(self, space: str) -> None:
        """The number of PVCs stays the same."""
        for pvc in self.world.list_objects("persistentvolumeclaims", namespace=space)[-1:]:
            self.world.delete("persistentvolumeclaims", pvc["metadata"]["name"], namespace=space)
            self.add_data_to_lose(space)

    @rule(space=st.sampled_from(SPACES))
    def add_load_balancer(self, space: str) -> None:
        self.world.create(
            "services", f"s{self.world.latest}", namespace=space, spec={"type": "LoadBalancer"}
        )

    @rule(space=st.sampled_from(SPACES), agent=st.sampled_from(AGENTS))
    def delete_own_namespace_with_database(self, space: str, agent: str) -> None:
        self.recreate_namespace(space, agent, agent)
        self.world.create("things", "db", namespace=space, finalizers=["example.com/delete"])
        self.ask(self.world.build_deletion_request(USERS[agent], "namespaces", space), self.healthy)

    @rule(space=st.sampled_from(SPACES))
    def remove_data_to_lose(self, space: str) -> None:
        for plural in ("persistentvolumeclaims", "services"):
            for document in self.world.list_objects(plural, namespace=space):
                self.world.delete(plural, document["metadata"]["name"], namespace=space)

    @rule(
        space=st.sampled_from(SPACES),
        creator=st.sampled_from(["", *AGENTS]),
        filled_by=st.sampled_from(["", *AGENTS]),
    )
    def recreate_namespace(self, space: str, creator: str = "", filled_by: str = "") -> None:
        labels = (self.world.get("namespaces", space) or {})["metadata"].get("labels", {})
        self.world.delete("namespaces", space)
        notes = {f"{GROUP}/created-by": USERS[creator].username} if creator else {}
        self.story.add_namespace(
            space, labels=labels, annotations=notes, claims=0 if creator else 1
        )
        choices.populate_namespace(
            self.story, space, USERS[filled_by].username if filled_by else ""
        )

    @rule(data=st.data(), orphans=st.booleans())
    def clean_up(self, data: st.DataObject, orphans: bool) -> None:
        """Simulates the operator deleting a long-ended change request. Its approvals are deleted
        afterwards, or remain as orphans for now.
        """
        old = [
            each
            for each in self.requests()
            if choices.parse_timestamp(each["spec"]["expiresAt"]) + COOL_OFF < self.world.now
        ]
        if not old:
            return
        name = data.draw(st.sampled_from(old))["metadata"]["name"]
        self.world.delete("changerequests", name)
        for approval in [] if orphans else self.world.list_objects("approvals"):
            if approval["spec"]["changeRequest"] == name:
                self.world.delete("approvals", approval["metadata"]["name"])

    @invariant()
    def one_request_for_each_act_and_round(self) -> None:
        rounds = [
            (self.oracle.opened.get(each["metadata"]["uid"]), each["spec"]["round"])
            for each in self.requests()
        ]
        known = [
            (opened.act, opened.keys, number) for opened, number in rounds if opened is not None
        ]
        assert len(set(known)) == len(known), "two change requests for one act and round"
