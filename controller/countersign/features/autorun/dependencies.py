"""Checks that the files that the agent needs for each authentication are not temporary."""

import re
import tempfile
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from countersign.api.names import MANUAL
from countersign.kube.errors import CountersignError

_TOOL_CACHE_PATHS: Final = re.compile(
    r"/(archive|environments)-v\d+/|/pipx/\.cache/|/(\.cache|Caches)/pipx/"
)
"""Where `uvx` and `pipx run` put a program until they prune their caches."""
_PER_SHELL_KUBECONFIGS: Final = re.compile(r"/kubie-config[^/]*$|/\.switch_tmp/|^/dev/fd/|^/proc/")
"""Matches the temporary kubeconfigs of kubie, kubeswitch and shell process substitution."""


def check_files_are_not_temporary(plugin_path: str, kubeconfigs: Sequence[str]) -> list[str]:
    """Returns warnings about files that may be deleted.

    Raises CountersignError for a file that certainly will be deleted.
    """
    if _TOOL_CACHE_PATHS.search(plugin_path):
        raise CountersignError(
            f"The coding tools would run {plugin_path} to authenticate, but it is in a cache folder and may be deleted. "
            f"Install the plugin permanently, then run autorun again: {MANUAL}installation/install.md#install-the-plugin"
        )
    if passing := next(filter(_PER_SHELL_KUBECONFIGS.search, kubeconfigs), None):
        raise CountersignError(
            f"The agent's tokens would be requested with {passing}, which is deleted when this shell ends. "
            "Specify your permanent kubeconfig with --kubeconfig FILE."
        )
    return [
        f"{file} is in a temporary folder, and the agent cannot authenticate without it. Move it to a permanent folder, then run autorun again."
        for file in map(Path, (plugin_path, *kubeconfigs))
        if not file.is_relative_to(Path.home())
        and any(map(file.is_relative_to, (tempfile.gettempdir(), "/run/user")))
    ]
