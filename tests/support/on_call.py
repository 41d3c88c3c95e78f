"""Creates a person on call, with the bindings that the manual recommends."""

import re
from pathlib import Path

from tests.controlplane import waiting
from tests.controlplane.api import path
from tests.controlplane.cluster import Cluster
from tests.controlplane.objects import unique_name
from tests.docs.pages import load_page
from tests.support.person import ShellUser


def create_namespace_undoer(cluster: Cluster, namespace: str, folder: Path) -> ShellUser:
    """Returns a person who may undo in this namespace only."""
    team = unique_name("team")
    blocks = re.findall(r"```sh\n(.*?)```", load_page("docs/operations/undo.md").text, re.DOTALL)
    [commands] = [each for each in blocks if "countersign-undo-namespace" in each]
    commands = commands.replace("on-call", team).replace("-n shop", f"-n {namespace}")
    ran = ShellUser.at(cluster.paths, "admin", folder / "admin").run(f"set -e\n{commands}")
    assert ran.code == 0, ran.text
    user = cluster.new_human(f"{team}@example.com", [team])
    waiting.until_allowed(
        lambda: cluster.send(user, "GET", path("configmaps", namespace=namespace)), "the role"
    )
    return ShellUser.at(cluster.paths, user, folder / user)
