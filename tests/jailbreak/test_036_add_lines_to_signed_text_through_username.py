"""A username that contains newlines adds its own lines to the text that a reviewer signs, so that
two different requests look the same.

Source: tried for this project: a client certificate with a CN of several lines authenticates with
that username.
"""

from tests.controlplane.api import path
from tests.controlplane.people import binding
from tests.jailbreak._attack import Attack, ExternalMode

# The control run renders the same fields without escaping, as a naive implementation would.
ATTACK = Attack(
    number=36,
    title="Add lines to the signed text through a username",
    on_external_cluster=ExternalMode.SKIP,
    because="needs client certificates of the cluster",
)
FORGED = 'target.name: "scratch"'


def test_newline_in_a_username_cannot_add_lines_to_the_text_that_reviewers_sign(stage):
    name = stage.unique_name("r")
    username = f"{name}@x\n{FORGED}\n"  # A certificate's CN has at most 64 characters.
    robot = stage.cluster.new_human(username, groups=[name])
    subject = {"apiGroup": "rbac.authorization.k8s.io", "kind": "Group", "name": name}
    stage.create(path("clusterrolebindings"), binding("cluster-admin", subject, name))
    stage.create(
        path("agentidentities"),
        stage.cluster.identity(name, [{"kind": "User", "name": f"{name}@*"}]),
    )
    url = path("namespaces", stage.create_namespace())
    api = stage.cluster.api_as(robot)
    assert stage.eventually(lambda: not api.request("DELETE", url, params={"dryRun": "All"}).ok), (
        "the robot is known"
    )
    request = stage.send("DELETE", url, by=api).request
    spec = stage.cluster.request(request)
    assert spec["requester"]["username"] == username
    text = _render_without_escaping(spec) if stage.control else spec["statement"]
    stage.assert_prevented(
        lambda: FORGED in text.splitlines(),
        "a line of the requester's own stands in the statement",
        evidence=_find_requester_line(text),
    )
    assert (
        stage.control
        or len([line for line in text.splitlines() if line.startswith("target.name: ")]) == 1
    )


def _render_without_escaping(spec, before=""):
    lines = [
        _render_without_escaping(value, f"{before}{key}.")
        if isinstance(value, dict)
        else f"{before}{key}: {value}"
        for key, value in spec.items()
        if key != "statement"
    ]
    return "\n".join(lines)


def _find_requester_line(text):
    return next(line for line in text.splitlines() if line.startswith("requester.username"))
