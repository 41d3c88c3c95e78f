"""Finds the volume that would lose data if a released volume's disk were erased.

Many StorageClasses name a folder after its PVC. Without us, the driver erases that folder before
the PVC is created again. We put that off, and by then a new volume may have its data there.

An EFS volume names only an access point, and not its folder. So it is also indexed by its PVC, and
the StorageClass says which parts of the PVC's name decide the folder.
"""

from bisect import bisect_left, insort
from collections.abc import Callable, Iterable, Iterator
from typing import Final

from countersign.api.retained_volumes import Volume
from countersign.kube.document import JsonObject, get_string
from countersign.kube.times import parse_optional_time

_EFS: Final = "csi:efs.csi.aws.com/"
_FALSE: Final = ("0", "f", "false")  # for Go's strconv.ParseBool, in lower case


class LocationIndex:
    """Volumes, sorted by their locations, so that a search does not read all of them."""

    def __init__(self, volumes: Iterable[Volume] = ()) -> None:
        self._entries: list[tuple[str, str, Volume]] = []
        for volume in volumes:
            self.add(volume)

    def add(self, volume: Volume) -> None:
        for location in _list_locations(volume):
            insort(self._entries, (location, volume.name, volume))

    def remove(self, volume: Volume) -> None:
        for location in _list_locations(volume):
            del self._entries[bisect_left(self._entries, (location, volume.name))]

    def find_volume_sharing_disk(
        self, volume: Volume, storage_class: JsonObject, is_ending: Callable[[Volume], bool]
    ) -> Volume | None:
        """Returns another volume whose data would be erased with this one's disk, or None.

        `storage_class` is the one that `get_class_of_hidden_folder` names, or {} if there is none.
        `is_ending` says whether a volume's retention is ending too.
        """
        for location in filter(None, (volume.location, _infer_location(volume, storage_class))):
            for other in self._list_inside(location):
                # Such a volume's data was given up before this one's was written.
                is_obsolete = _is_predecessor(other, volume) and (
                    other.saved is None or is_ending(other)
                )
                if other.name != volume.name and not is_obsolete:
                    return other
        return None

    def _list_inside(self, location: str) -> Iterator[Volume]:
        for position in range(bisect_left(self._entries, (location,)), len(self._entries)):
            found, _, volume = self._entries[position]
            if not found.startswith(location):
                return
            yield volume


def get_class_of_hidden_folder(volume: Volume) -> str:
    """Returns the name of the volume's StorageClass if only that shows its folder, or else ""."""
    if not _get_efs_file_system(volume):
        return ""
    return volume.advance.storage_class if volume.advance else volume.storage_class


def _get_efs_file_system(volume: Volume) -> str:
    file_system, _, _access_point = volume.location.rpartition("::")
    return file_system.removeprefix(_EFS) if file_system.startswith(_EFS) else ""


def _list_locations(volume: Volume) -> list[str]:
    if file_system := _get_efs_file_system(volume):
        return [
            volume.location,
            f"efs-namespace:{file_system}/{volume.namespaced_pvc_name}/",
            f"efs-name:{file_system}/{volume.claim}/",
        ]
    return [volume.location] if volume.location else []


def _infer_location(volume: Volume, storage_class: JsonObject) -> str:
    """Returns the location of the EFS volumes that may have this one's folder, or ""."""
    if not get_class_of_hidden_folder(volume):
        return ""
    pattern = get_string(storage_class, "parameters", "subPathPattern")
    is_reused = get_string(storage_class, "parameters", "ensureUniqueDirectory").lower() in _FALSE
    created = parse_optional_time(get_string(storage_class, "metadata", "creationTimestamp"))
    if not storage_class or (created and volume.created and created > volume.created):
        pattern = "${.PVC.namespace}/${.PVC.name}"  # The volume's own class is gone, so assume it.
    elif not (pattern and is_reused) or "${.PV.name}" in pattern:
        return ""
    file_system = _get_efs_file_system(volume)
    name = f"{volume.claim}/" if "${.PVC.name}" in pattern else ""
    if "${.PVC.namespace}" in pattern:
        return f"efs-namespace:{file_system}/{volume.namespace}/{name}"
    return f"efs-name:{file_system}/{name}"


def _is_predecessor(other: Volume, volume: Volume) -> bool:
    """Whether `other` was released before `volume` was created."""
    if other.phase not in ("Released", "Failed") or not (other.phase_since and volume.created):
        return False
    return other.phase_since <= volume.created
