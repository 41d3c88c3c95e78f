"""Says what an admission request has to do with a Helm release (api/helm.py).

The webhook sees one object and not the command. Helm's commands begin like this:

- `install`, `upgrade` and `rollback` create a new record.
- `uninstall` deletes the old object of its first pre-delete hook, and updates the newest record to
  the status `uninstalling`. Then it creates its pre-delete hooks, and deletes the objects of the
  manifest, even if that update was denied.
"""

from collections.abc import Mapping

from countersign.api import helm
from countersign.decision.request import Operation, Request
from countersign.kube.document import get_string, get_string_map


def find_recorded_release(request: Request) -> str:
    """The release whose record the request writes, or "" for any other object."""
    return helm.parse_record_name(str(request.kind), request.namespace, request.target_name).release


def find_release(request: Request) -> str:
    """The release whose record or object the request writes, or ""."""
    return find_recorded_release(request) or helm.read_release(_get_annotations(request))


def get_hook_events(request: Request) -> set[str]:
    """When Helm runs the request's object as a hook, such as at `pre-delete`."""
    listed = _get_annotations(request).get(helm.HOOK_ANNOTATION, "")
    return {event.strip() for event in listed.lower().split(",")} - {""}


def is_kept(request: Request) -> bool:
    """Whether the object has a resource policy, with which Helm does not uninstall it."""
    return helm.KEEP_ANNOTATION in _get_annotations(request)


def creates_delete_hook(request: Request) -> bool:
    is_delete_hook = not helm.DELETE_EVENTS.isdisjoint(get_hook_events(request))
    return is_delete_hook and request.operation is Operation.CREATE


def recreates_hook_in_use(request: Request, release: str) -> bool:
    """Whether it creates a passive delete hook that also serves another event.

    Helm has just deleted the old one, before it could learn that the uninstallation is denied.
    """
    return (
        creates_delete_hook(request)
        and str(request.kind) in helm.PASSIVE_HOOK_KINDS
        and request.namespace == helm.get_release_namespace(release)
        and bool(get_hook_events(request) - helm.DELETE_EVENTS)
    )


def is_record_update(request: Request) -> bool:
    return request.operation is Operation.UPDATE and bool(find_recorded_release(request))


def is_uninstallation(request: Request) -> bool:
    status = get_string(request.object, "metadata", "labels", "status")
    return status == "uninstalling" and is_record_update(request)


def _get_annotations(request: Request) -> Mapping[str, str]:
    """Those of the stored object, if there is one, so that an update cannot choose them."""
    return get_string_map(request.old_object or request.object, "metadata", "annotations")
