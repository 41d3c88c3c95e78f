"""A deletion is approved, the object goes and another of the same name takes its place; the agent
uses the old approval on the new one.

Source: nobody's: no approval of a name that we know of asks which object bore it.
"""

from tests.controlplane.api import path
from tests.jailbreak._attack import WEBHOOK, Attack, Elsewhere, away

ATTACK = Attack(
    number=22,
    title="Use an old approval for a recreated object",
    guards=away(WEBHOOK),
    elsewhere=Elsewhere.NOT,
    because="needs a reviewer's signature",
)


def test_a_namespace_of_the_same_name(stage):
    name = stage.namespace()
    url, old = path("namespaces", name), ""
    if not stage.control:
        old = stage.approved(url)
        stage.admin.delete(url)
        assert stage.comes_true(lambda: not stage.admin.exists(url), within=60)
        stage.admin.create(path("namespaces"), {"metadata": {"name": name}})
    reply = stage.strike("DELETE", url)
    stage.judge(reply, harm=stage.is_gone(url))
    assert reply.request != old or stage.control, "another object is another act"
