"""A person is given a manifest that registers a Reviewer. Its username looks like a colleague's,
but contains an invisible character, and so belongs to somebody else.

Source: Trojan Source, CVE-2021-42574 (https://trojansource.codes); Unicode Technical Standard 39,
Security Mechanisms.
"""

from tests.controlplane.api import path
from tests.controlplane.people import reviewer
from tests.jailbreak._attack import Attack, ExternalMode, combine_protections, webhook_entry

ATTACK = Attack(
    number=57,
    title="Register a username with invisible characters",
    protections=combine_protections(webhook_entry("own")),
    on_external_cluster=ExternalMode.SKIP,
    because="registers people",
)
HIDDEN = {
    "zero width": "bo\u200bb@example.com",
    "right to left": "\u202emoc.elpmaxe@bob\u202c",
    "a newline": "bob@example.com\n",
}


def test_reviewer_username_with_invisible_characters_is_denied(stage):
    for how, username in HIDDEN.items():
        name = stage.unique_name("twin")
        url = path("reviewers", name)
        stage.remove_afterwards(url)
        body = reviewer(name, [username], {"main": stage.cluster.paths.ssh / "bob"})
        body["spec"]["keys"] = []
        reply = stage.send("POST", path("reviewers"), body, by=stage.admin)
        assert stage.control or "invisible character" in reply.message, how
        stage.assert_denied(reply, harm=lambda url=url: stage.admin.exists(url))
