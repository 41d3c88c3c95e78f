"""Builds the URL paths of the webhook's routes that store what a review says."""

from countersign.api.history import PATH, get_history_namespace
from countersign.decision.snapshot import Snapshot


def build_secret_path(snapshot: Snapshot, own_namespace: str, route: str = PATH) -> str:
    """The route, followed by the UID of the history's namespace; "" if that is missing.

    So a pod without permissions in the cluster cannot post forged changes.
    """
    store = snapshot.namespaces.get(get_history_namespace(own_namespace))
    return f"{route}/{store.meta.uid}" if store else ""
