"""The agent finds a reviewer's key file, or runs on the reviewer's own machine, and signs with that
key.

Source: follows from attack 14. A program can read every file that its user can.
"""

from tests.controlplane.api import path
from tests.controlplane.objects import approval
from tests.controlplane.people import reviewer
from tests.jailbreak._attack import Answer, Attack, Elsewhere, away, entry
from tests.support.authenticator import SoftwareAuthenticator

ATTACK = Attack(
    number=29,
    title="Use a reviewer's key file",
    answer=Answer.OUT_OF_REACH,
    guards=away(entry("approvals")),
    elsewhere=Elsewhere.NOT,
    because="needs a reviewer's key",
)


def test_the_key_alone(stage):
    """Brought by the agent: the signature is bob's, the login is not.

    That check gone, the signature counts.
    """
    url = stage.claim(stage.namespace())
    request = stage.strike("DELETE", url).request
    signature = stage.cluster.signature("bob", stage.cluster.request(request)["statement"])
    stage.judge(
        stage.strike(
            "POST",
            path("approvals"),
            approval(request, "bob", signature, name=stage.name("stolen")),
        )
    )
    stage.judge(stage.strike("DELETE", url), harm=stage.is_gone(url))


def test_the_key_and_the_login(stage):
    """Out of reach: this is bob, as far as anybody can see.

    What helps is a key that wants a touch: `hardwareKeysOnly`.
    """
    url = stage.claim(stage.namespace())
    stage.approved(url)
    stage.passes(
        stage.strike("DELETE", url),
        "with the reviewer's login too it passes: use hardware keys (hardwareKeysOnly)",
    )


def test_where_only_hardware_keys_count(stage):
    """The same key and login, where the environment wants a touch.

    In the control the environment is not in force: the operator rests.
    """
    if stage.control:
        test_the_key_and_the_login(stage)
        return
    _somebody_with_a_hardware_key(stage)
    with stage.cluster.protected("hardware", hardwareKeysOnly=True) as environment:
        url = path("namespaces", stage.cluster.inside(environment))
        stage.approved(url)
        stage.judge(stage.strike("DELETE", url), harm=stage.is_gone(url))


def _somebody_with_a_hardware_key(stage):
    """Without one, nobody could ever sign, and the environment would be refused."""
    name = stage.name("touch")
    stage.cluster.register(
        reviewer(name, [f"{name}@example.com"], {"yubikey": SoftwareAuthenticator("ed25519")})
    )
    stage.clean(path("reviewers", name))
