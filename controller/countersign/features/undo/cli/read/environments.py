"""Reads which ProtectedEnvironments have `recordDeletions: Always`."""

from countersign.api.names import API_ROOT
from countersign.api.types import ProtectedEnvironment
from countersign.api.v1alpha1 import parse_environment
from countersign.cli.cluster.kubectl import KubectlClient
from countersign.features.undo.cli.read.live import list_all_pages


def list_recording_environments(cluster: KubectlClient) -> list[ProtectedEnvironment]:
    """Returns the environments that record everybody's deletions. Raises KubectlError."""
    documents = list_all_pages(cluster, f"{API_ROOT}/protectedenvironments")
    environments = map(parse_environment, documents)
    return [environment for environment in environments if environment.records_every_deletion]
