"""A passkey, and the objects that the web UI reads."""

from dataclasses import replace

from countersign.api.v1alpha1.change_request import render_change_request
from countersign.kube.times import render_time
from tests.support.authenticator import SoftwareAuthenticator
from tests.support.objects import HOUR, NOW, build_change_request

HOST = "countersign.example.com"
PHONE = SoftwareAuthenticator("ecdsa", HOST)


def build_request_document(name, outcome="Pending", approvals=(), **fields):
    request = build_change_request(**fields)
    made = render_change_request(replace(request, meta=replace(request.meta, name=name)))
    made["metadata"]["creationTimestamp"] = render_time(NOW)
    return {
        **made,
        "status": {
            "outcome": outcome,
            "message": f"{name} is {outcome}.",
            "approvals": list(approvals),
        },
    }


def build_reviewer_document(until=NOW + 30 * 24 * HOUR, phone=PHONE):
    key = {"name": "phone", "publicKey": phone.public_key.strip(), "notAfter": render_time(until)}
    return {
        "metadata": {"name": "bob.smith"},
        "spec": {"usernames": ["bob@example.com"], "keys": [key]},
    }
