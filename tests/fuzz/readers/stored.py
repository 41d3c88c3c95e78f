"""Takes raw bytes, as an object that the API server has stored, through parsing, copying and
rendering.

Any JSON object must be read, however odd. Unless the reading says that it is altered, it must equal
what an independent parser reads, and so must the copy in the history.
"""

import base64
import json
import sys
from typing import Any, Final

from countersign.features.undo.history.drafts import draft_entry
from countersign.features.undo.history.entry import decompress_body
from countersign.features.undo.history.object_limits import find_exceeded_limit
from countersign.http.admission_review import decode_admission_review
from countersign.kube.decoder import get_dropped_oddity, parse_api_json
from countersign.kube.document import ALTERED, copy_json, get_alteration, render_canonical_json
from tests.fuzz.readers import Finding
from tests.support.replicas import WebhookScenario

_STORY: Final = WebhookScenario()
_SNAPSHOT: Final = _STORY.add_replica().state.snapshot()
_REVIEW: Final = (
    b'{"apiVersion":"admission.k8s.io/v1","kind":"AdmissionReview","request":{"uid":"u",'
    b'"resource":{"group":"example.com","version":"v1","resource":"things"},'
    b'"operation":"%s","userInfo":{"username":"erin"},"object":%s,"oldObject":%s}}'
)


def one(data: bytes) -> str:
    stored = _parse_independently(data)
    try:
        [listed] = parse_api_json(b'{"items":[%s]}' % data)["items"]
    except ValueError, KeyError:
        if stored is not None:
            raise
        return "refused: no JSON object"
    if stored is None:
        return "refused: no JSON object"
    render_canonical_json(copy_json(listed)).encode()
    _compare(listed, stored)

    update = decode_admission_review(_REVIEW % (b"UPDATE", data, b"{}"))
    draft_entry(update, _SNAPSHOT, _STORY.world.now, with_secrets=True)
    deletion = decode_admission_review(_REVIEW % (b"DELETE", b"null", data))
    draft = draft_entry(deletion, _SNAPSHOT, _STORY.world.now, with_secrets=True)
    if draft is None or len(render_canonical_json(draft.entry.metadata())) > 128 * 1024:
        raise Finding("the deletion has no entry that can be stored")
    if draft.entry.lost:
        if not find_exceeded_limit(update):
            raise Finding(f"an agent may write it, but {draft.entry.lost}")
        return f"lost: {draft.entry.lost}"
    copy = (decompress_body(base64.b64encode(draft.body).decode()) or {})["object"]
    if get_alteration(copy) or copy != deletion.old_object:
        raise Finding("the copy differs from what was read")
    _compare(deletion.old_object, stored)
    return "copied"


def _parse_independently(data: bytes) -> dict[str, Any] | None:
    """None unless the API server could have stored it: it writes no key twice."""

    def build_object(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
        keys = [key for key, _ in pairs]
        if len(set(keys)) < len(keys) or ALTERED in keys:
            raise ValueError("no stored object has these keys")
        return dict(pairs)

    limit = sys.getrecursionlimit()
    sys.setrecursionlimit(10_000)  # The API server's limit on nesting
    try:
        text = data.decode(errors="surrogateescape")
        tree = json.loads(text, object_pairs_hook=build_object, parse_constant=int)
    except ValueError, RecursionError:
        return None
    finally:
        sys.setrecursionlimit(limit)
    return tree if isinstance(tree, dict) else None


def _compare(reading: Any, stored: dict[str, Any]) -> None:
    if get_alteration(reading):
        return
    if get_dropped_oddity(reading):
        stored = {**stored, "metadata": {**stored["metadata"], "managedFields": []}}
    if reading != stored:
        raise Finding("the reading differs from what is stored, and does not say so")
