"""Reviewers in the random scenarios create Approvals through the webhook, bypassing it, and with
every possible signature flaw.
"""

from collections.abc import Sequence
from typing import Final

from hypothesis import strategies as st
from hypothesis.stateful import precondition, rule

from countersign.signatures.statement_list import format_checksum_line, render_checksum_list_to_sign
from tests.fuzz import choices
from tests.fuzz.asking import ReviewStateMachine
from tests.fuzz.choices import PEOPLE, get_signing_key
from tests.fuzz.oracle import KnownSignature
from tests.support.kinds import GROUP, Json
from tests.support.replicas import WebhookReplica

APPROVE: Final = f"approve@{GROUP}"
APPROVE_LIST: Final = f"approve-list@{GROUP}"
REJECT: Final = f"reject@{GROUP}"
CONFIRM: Final = f"confirm@{GROUP}"


class ApprovalStateMachine(ReviewStateMachine):
    def put(
        self,
        request: Json,
        person: str,
        key: str,
        *,
        verdict: str = "Approve",
        text: str = "",
        purpose: str = "",
        lines: Sequence[str] = (),
    ) -> None:
        """Stores an Approval without the webhook's validation. Every decision must verify the
        signature rather than trust that the Approval exists.
        """
        purpose = purpose or {"Approve": APPROVE, "Reject": REJECT, "Confirm": CONFIRM}[verdict]
        signing = get_signing_key(key)
        text = text or request["spec"]["statement"]
        signature = signing.sign(text.encode(), purpose)
        self.oracle.note_signature(
            signature, KnownSignature(signing.public_key, key.endswith("-hard"), text, purpose)
        )
        name = f"{request['metadata']['name']}-{person}-{self.world.latest}"[-253:]
        spec = {
            "changeRequest": request["metadata"]["name"],
            "reviewer": person,
            "decision": verdict,
            "signature": signature,
            "statements": list(lines),
        }
        self.world.create("approvals", name, spec=spec)

    def requests(self) -> list[Json]:
        return self.world.list_objects("changerequests")

    @precondition(lambda self: self.requests())
    @rule(
        data=st.data(),
        person=st.sampled_from(PEOPLE),
        signer=st.sampled_from([*PEOPLE, "mallory"]),
        key=st.sampled_from(choices.KEYS),
        flaw=st.sampled_from(["", "", "reject", *choices.FLAWS]),
    )
    def smuggle(self, data: st.DataObject, person: str, signer: str, key: str, flaw: str) -> None:
        requests = self.requests()
        request = data.draw(st.sampled_from(requests[-6:]))
        self.forge(request, person, f"{signer}-{key}", flaw)

    def forge(self, request: Json, person: str, key: str, flaw: str) -> None:
        statement = request["spec"]["statement"]
        match flaw:
            case "reject":
                self.put(request, person, key, verdict="Reject")
            case "rejection as approval":
                self.put(request, person, key, purpose=REJECT)
            case "other purpose":
                self.put(request, person, key, purpose=f"{APPROVE}.evil")
            case "other text":
                self.put(request, person, key, text=statement.replace("required: ", "required: 1"))
            case "replayed":
                others = [each["spec"]["statement"] for each in self.requests()]
                self.put(
                    request,
                    person,
                    key,
                    text=next((each for each in others if each != statement), "nothing"),
                )
            case "in a list" | "beside a list":
                listed = [each for each in self.requests() if each != request]
                if flaw == "in a list":
                    listed.append(request)
                lines = [
                    format_checksum_line(
                        each["metadata"]["name"], each["spec"]["statement"].encode()
                    )
                    for each in listed[-5:]
                ]
                self.put(
                    request,
                    person,
                    key,
                    text=render_checksum_list_to_sign(lines),
                    purpose=APPROVE_LIST,
                    lines=lines,
                )
            case _:
                self.put(request, person, key)

    @precondition(lambda self: self.requests())
    @rule(
        data=st.data(),
        person=st.sampled_from(PEOPLE),
        key=st.sampled_from(choices.KEYS),
        late=st.booleans(),
        no=st.sampled_from([0, 0, 1]),
    )
    def sign(self, data: st.DataObject, person: str, key: str, late: bool, no: int) -> None:
        request = data.draw(st.sampled_from(self.requests()[-6:]))
        self.submit(request, person, key, "Reject" if no else "Approve", self.replica(late))

    def submit(
        self, request: Json, person: str, key: str, verdict: str, replica: WebhookReplica
    ) -> bool:
        """Creates an Approval through the webhook, as reviewers do. Returns whether it is admitted.

        The webhook must not fail internally.
        """
        no = verdict == "Reject"
        signing = get_signing_key(f"{person}-{key}")
        text = request["spec"]["statement"]
        answer = self.story.sign(
            request["metadata"]["name"], person, verdict=verdict, key=signing, at=replica
        )
        assert not self.alarm.heard, str(self.alarm.heard[0].exc_info)
        if answer.allowed:
            stored = max(
                self.world.list_objects("approvals"),
                key=lambda each: int(each["metadata"]["resourceVersion"]),
            )
            if no:
                uid = request["metadata"]["uid"]
                self.oracle.admitted.add((uid, person, stored["spec"]["signature"]))
            purpose = REJECT if no else APPROVE
            self.oracle.note_signature(
                stored["spec"]["signature"],
                KnownSignature(signing.public_key, key == "hard", text, purpose),
            )
        return answer.allowed
