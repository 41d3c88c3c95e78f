"""Says where a PersistentVolume's data is, so that we notice when two volumes name one disk.

A *location* reads like the path of a folder, and ends in a slash. So the locations inside it are
those that begin with it.
"""

import hashlib
import posixpath
from typing import Final

from countersign.kube.document import (
    JsonObject,
    get_mapping,
    get_string,
    get_string_map,
    render_canonical_json,
)

# The operator caches every volume. Paths that differ only beyond this length count as one.
_MAX_LENGTH: Final = 1024
_AZURE_DRIVERS: Final = ("file.csi.azure.com", "blob.csi.azure.com")


def locate_volume(spec: JsonObject) -> str:
    """Returns the location of the volume with this spec, or "" for an unknown type of volume."""
    if "csi" in spec:
        location = _locate_csi_volume(get_mapping(spec, "csi"))
    elif path := get_string(spec, "nfs", "path"):
        location = f"nfs:{get_string(spec, 'nfs', 'server').lower()}/{path}"
    elif path := get_string(spec, "hostPath", "path") or get_string(spec, "local", "path"):
        # Local disks often have the same path on every node.
        affinity = render_canonical_json(get_mapping(spec, "nodeAffinity"))
        location = f"node:{hashlib.sha256(affinity.encode()).hexdigest()[:16]}/{path}"
    else:
        return ""
    return f"{posixpath.normpath(location)}/"[:_MAX_LENGTH]


def _locate_csi_volume(csi: JsonObject) -> str:
    """Drivers make each handle unique, even if the StorageClass gives two volumes one folder."""
    driver = get_string(csi, "driver")
    handle = get_string(csi, "volumeHandle")
    # The drivers for NFS and SMB accept their attributes in any case, such as `subDir`.
    given = get_string_map(csi, "volumeAttributes")
    attributes = {key.lower(): value for key, value in given.items()}
    folder = attributes.get("subdir", "")
    if "server" in attributes and (folder or driver == "nfs.csi.k8s.io"):
        return f"nfs:{attributes['server'].lower()}/{attributes.get('share', '')}/{folder}"
    if "source" in attributes and (folder or driver == "smb.csi.k8s.io"):
        return f"smb:{attributes['source']}/{folder}"
    if driver in _AZURE_DRIVERS:  # The handle begins with RESOURCE-GROUP#ACCOUNT#SHARE.
        handle = "#".join(handle.split("#")[:3])
    return f"csi:{driver}/{handle}"
