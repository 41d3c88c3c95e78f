"""`kubectl countersign unretain`: ends `retainVolumes: Always` for the volumes that are in use.

They lose their mark, and get the reclaim policy that they had before Countersign. The command
writes with the user's own credentials, so it also works after an uninstallation.
"""

import json
import shlex
from collections.abc import Callable, Sequence
from functools import partial
from typing import Final

from countersign.api.advance_retention import LABEL_VALUE
from countersign.api.names import ANNOTATION_KEPT, LABEL_KEPT
from countersign.api.retained_volumes import RETAIN, Volume, parse_volume
from countersign.cli.arguments import build_command_parser, build_kubectl
from countersign.cli.cluster.kubectl import KubectlClient, KubectlError, list_objects
from countersign.cli.console.confirmation import require_confirmation
from countersign.cli.console.layout import print_table
from countersign.cli.console.terminal import Terminal
from countersign.features.undo.cli.dialog import explain_permission_errors
from countersign.features.undo.cli.read.live import get_object_or_empty
from countersign.kube.document import JsonObject, get_name, get_string, get_uid, is_terminating
from countersign.kube.errors import CountersignError
from countersign.presentation.text import Alert, Strong

_EXAMPLES: Final = """\
  {program} unretain    after an uninstallation, or if `doctor` advises it"""


def unretain_command(arguments: Sequence[str]) -> int:
    parser = build_command_parser(
        "unretain",
        "Remove Countersign's label from all volumes that are in use, "
        "and give them the reclaim policy that they had before `retainVolumes: Always`. "
        "No disk is deleted now: a volume whose PVC is gone is set to Retain. "
        "While an environment has that setting, a running operator labels its volumes again.",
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
    selector = f"--selector={LABEL_KEPT}={LABEL_VALUE}"
    volumes = list(map(parse_volume, list_objects(cluster, "persistentvolumes", selector)))
    in_use = _list_uids_of_pvcs_in_use(cluster)
    bound = []
    staying = []
    for volume in volumes:
        if volume.advance and volume.claim_uid in in_use:
            bound.append(volume)
        else:
            staying.append(volume)
    if bound:
        terminal.print_line(Strong("Give these volumes their reclaim policy back"))
        rows = [(each.name, each.namespaced_pvc_name, _get_old_policy(each)) for each in bound]
        print_table(terminal, ("VOLUME", "PVC", "POLICY"), rows)
        if not yes:
            question = "With the policy Delete, deleting a PVC deletes its disk. Continue?"
            require_confirmation(terminal, question, "--yes")

    held = [volume for volume in staying if volume.has_bound_pvc and volume.policy != RETAIN]
    not_retained = _change_volumes(terminal, held, partial(_set_retain, cluster))
    not_restored = _change_volumes(terminal, bound, partial(_restore_policy, cluster))
    if staying:
        terminal.print_line(
            "Volumes that stay on Retain, because their PVCs are gone or being deleted: "
            f"{len(staying) - not_retained}."
        )
    if bound:
        restored = len(bound) - not_restored
        terminal.print_line(f"Volumes with their own reclaim policy again: {restored}.")
    else:
        terminal.print_line("No bound volume is retained by retainVolumes: Always.")
    if not_retained or not_restored:
        terminal.print_line("Fix the errors above, then run the same command again.")
        return 1
    return 0


def _change_volumes(
    terminal: Terminal, volumes: Sequence[Volume], change: Callable[[Volume], None]
) -> int:
    """Returns how many of the changes have failed."""
    failures = 0
    for volume in volumes:
        try:
            change(volume)
        except CountersignError as error:
            if isinstance(error, KubectlError) and error.is_rbac_denial:
                raise
            failures += 1
            terminal.print_lines(Alert(f"Not changed: {volume.name}."), f" {error}")
    return failures


def _get_old_policy(volume: Volume) -> str:
    if volume.advance and volume.has_inherited_retain:
        return volume.advance.policy
    return volume.original_policy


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


def _set_retain(cluster: KubectlClient, volume: Volume) -> None:
    _patch_volume(cluster, volume, {"spec": {"persistentVolumeReclaimPolicy": RETAIN}})


def _restore_policy(cluster: KubectlClient, volume: Volume) -> None:
    """Patches the volume, unless its PVC was deleted while the user read the question.

    A held volume does not change when its PVC goes, so only the PVC shows that.
    """
    path = f"/api/v1/namespaces/{volume.namespace}/persistentvolumeclaims/{volume.claim}"
    pvc = get_object_or_empty(cluster, path)
    if get_uid(pvc) != volume.claim_uid or is_terminating(pvc):
        raise CountersignError("Its PVC has just been deleted.")
    metadata = {
        "resourceVersion": volume.version,
        "labels": {LABEL_KEPT: None},
        "annotations": {ANNOTATION_KEPT: None},
    }
    spec = {"persistentVolumeReclaimPolicy": _get_old_policy(volume)}
    _patch_volume(cluster, volume, {"metadata": metadata, "spec": spec})


def _patch_volume(cluster: KubectlClient, volume: Volume, patch: JsonObject) -> None:
    flags = ("--type=merge", f"--patch={json.dumps(patch)}")
    cluster.run_text("patch", "persistentvolume", volume.name, *flags)
