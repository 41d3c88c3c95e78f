"""`kubectl countersign unretain`: restores the original reclaim policy of bound volumes.

That is the policy that they had before `retainVolumes: Always`. The command writes with the user's
own credentials, so it also works after an uninstallation.
"""

import json
import shlex
from collections.abc import Sequence
from typing import Final

from countersign.api.advance_retention import LABEL_VALUE
from countersign.api.names import ANNOTATION_KEPT, LABEL_KEPT
from countersign.api.retained_volumes import Volume, parse_volume
from countersign.cli.arguments import build_command_parser, build_kubectl
from countersign.cli.cluster.kubectl import KubectlClient, KubectlError, list_objects
from countersign.cli.console.confirmation import require_confirmation
from countersign.cli.console.layout import print_table
from countersign.cli.console.terminal import Terminal
from countersign.features.undo.cli.dialog import explain_permission_errors
from countersign.kube.document import get_name, get_string, get_uid, is_terminating
from countersign.presentation.text import Alert, Strong

_EXAMPLES: Final = """\
  {program} unretain    after an uninstallation"""


def unretain_command(arguments: Sequence[str]) -> int:
    parser = build_command_parser(
        "unretain",
        "Give all bound volumes the reclaim policy back "
        "that they had before `retainVolumes: Always`. "
        "No disk is deleted now, and released volumes are left as they are. "
        "While an environment has that setting, a running operator retains its volumes again.",
        _EXAMPLES,
    )
    parser.add_argument(
        "-y",
        "--yes",
        action="store_true",
        help="change the volumes without asking for confirmation",
    )
    options = parser.parse_args(arguments)
    cluster = build_kubectl(options)
    without_yes = [word for word in arguments if word not in ("-y", "--yes")]
    command = shlex.join(["unretain", *without_yes])
    with explain_permission_errors(cluster, command):
        return unretain_bound_volumes(cluster, Terminal(), yes=options.yes)


def unretain_bound_volumes(cluster: KubectlClient, terminal: Terminal, *, yes: bool) -> int:
    """Restores the policies. Returns exit status 1 if a patch failed. Raises CountersignError."""
    volumes = list_objects(cluster, "persistentvolumes", f"--selector={LABEL_KEPT}={LABEL_VALUE}")
    in_use = _list_uids_of_pvcs_in_use(cluster)
    bound = [
        volume
        for volume in map(parse_volume, volumes)
        if volume.advance and volume.claim_uid in in_use
    ]
    if len(bound) < len(volumes):
        terminal.print_line(
            "Volumes that stay on Retain, because their PVCs are gone or being deleted: "
            f"{len(volumes) - len(bound)}."
        )
    if not bound:
        terminal.print_line("No bound volume is retained by retainVolumes: Always.")
        return 0
    terminal.print_line(Strong("Give these volumes their reclaim policy back"))
    print_table(
        terminal,
        ("VOLUME", "PVC", "POLICY"),
        [(volume.name, volume.namespaced_pvc_name, volume.original_policy) for volume in bound],
    )
    if not yes:
        question = "With the policy Delete, deleting a PVC deletes its disk. Continue?"
        require_confirmation(terminal, question, "--yes")
    failures = 0
    for volume in bound:
        try:
            _restore_policy(cluster, volume)
        except KubectlError as error:
            if error.is_rbac_denial:
                raise
            failures += 1
            terminal.print_lines(Alert(f"Not changed: {volume.name}."), f" {error}")
    terminal.print_line(f"Volumes with their own reclaim policy again: {len(bound) - failures}.")
    if failures:
        terminal.print_line("Fix the errors above, then run the same command again.")
        return 1
    return 0


def _list_uids_of_pvcs_in_use(cluster: KubectlClient) -> set[str]:
    """Returns the UIDs of the PVCs that are not being deleted, alone or with their namespace.

    A volume's phase does not show that: it is still Bound during such a deletion.
    """
    namespaces = list_objects(cluster, "namespaces")
    terminating = {get_name(namespace) for namespace in namespaces if is_terminating(namespace)}
    return {
        get_uid(pvc)
        for pvc in list_objects(cluster, "persistentvolumeclaims", "--all-namespaces")
        if not is_terminating(pvc) and get_string(pvc, "metadata", "namespace") not in terminating
    }


def _restore_policy(cluster: KubectlClient, volume: Volume) -> None:
    """Patches the volume. That fails if it was released while the user read the question."""
    metadata = {
        "resourceVersion": volume.version,
        "labels": {LABEL_KEPT: None},
        "annotations": {ANNOTATION_KEPT: None},
    }
    spec = {"persistentVolumeReclaimPolicy": volume.original_policy}
    patch = json.dumps({"metadata": metadata, "spec": spec})
    cluster.run_text("patch", "persistentvolume", volume.name, "--type=merge", f"--patch={patch}")
