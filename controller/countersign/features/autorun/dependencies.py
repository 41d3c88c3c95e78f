"""The files that the agent's kubeconfig needs at each login, and whether they will last."""

import re
import tempfile
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from countersign.api.names import MANUAL
from countersign.kube.errors import CountersignError

_RUN_ONCE: Final = re.compile(
    r"/(archive|environments)-v\d+/|/pipx/\.cache/|/(\.cache|Caches)/pipx/"
)
"""Where `uvx` and `pipx run` put a program until they prune their caches."""
_OF_ONE_SHELL: Final = re.compile(r"/kubie-config[^/]*$|/\.switch_tmp/|^/dev/fd/|^/proc/")
"""Kubeconfigs of kubie, of kubeswitch, and of a shell's process substitution."""


def check_lasting(plugin: str, kubeconfigs: Sequence[str]) -> list[str]:
    """Warnings about files that may disappear. Raises CountersignError for one that will."""
    if _RUN_ONCE.search(plugin):
        raise CountersignError(
            f"The tools would start {plugin} at each login, and that is in a cache. "
            f"Install the plugin, then run this again: {MANUAL}install.md#the-plugin"
        )
    if passing := next(filter(_OF_ONE_SHELL.search, kubeconfigs), None):
        raise CountersignError(
            f"The agent's tokens would be fetched with {passing}, which is deleted when this shell ends. "
            "Name your permanent kubeconfig with --kubeconfig FILE."
        )
    return [
        f"The agent cannot log in once {file} is gone, and that is in a temporary folder. Move it, then run autorun again."
        for file in map(Path, (plugin, *kubeconfigs))
        if not file.is_relative_to(Path.home())
        and any(map(file.is_relative_to, (tempfile.gettempdir(), "/run/user")))
    ]
