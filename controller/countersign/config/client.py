"""The package version and the Kubernetes API client factory, which all processes share."""

from importlib.metadata import version

from countersign.config.settings import Settings
from countersign.kube.client import KubernetesApi
from countersign.kube.clock import SystemClock

VERSION = version("kubectl-countersign")


def build_api_client(
    settings: Settings, process_name: str, *, write_timeout: float = 10
) -> KubernetesApi:
    return KubernetesApi(
        server=settings.api_server,
        ca_file=settings.api_ca_file,
        token_file=settings.token_file,
        user_agent=f"countersign-{process_name}/{VERSION}",
        clock=SystemClock(),
        write_timeout=write_timeout,
    )
