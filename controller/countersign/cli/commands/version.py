"""`kubectl countersign version`: prints the versions of the plugin and of the installation."""

from collections.abc import Sequence
from functools import partial
from importlib.metadata import version
from typing import Final

from countersign.api.names import GROUP
from countersign.cli.arguments import build_command_parser, build_kubectl
from countersign.cli.cluster.kubectl import KubectlClient, list_if_allowed, run_concurrently
from countersign.cli.console.output import add_output_flag, print_document
from countersign.cli.console.terminal import Terminal
from countersign.kube.document import Json, get_list, get_name, get_namespace, get_string
from countersign.kube.errors import CountersignError

_OURS: Final = "--selector=app.kubernetes.io/part-of=countersign"
_VERSION_LABEL: Final = "app.kubernetes.io/version"
_EXAMPLES: Final = """\
  {program} version             print the versions of the plugin and of the cluster's installation
  {program} version --client    do not contact the cluster"""


def version_command(arguments: Sequence[str]) -> int:
    """Prints the versions of the plugin and of the cluster's Countersign.

    Like `kubectl version`, it prints the client's version even if the cluster cannot be read.
    """
    parser = build_command_parser(
        "version",
        "Print the version of this plugin, and the chart version and images of Countersign in the cluster.",
        _EXAMPLES,
    )
    parser.add_argument("--client", action="store_true", help="print only the plugin's version")
    add_output_flag(parser, "the versions")
    options = parser.parse_args(arguments)
    versions: Json = {"clientVersion": version("kubectl-countersign")}
    try:
        if not options.client:
            versions |= _read_server_versions(build_kubectl(options))
    finally:
        if options.output:
            print_document(versions, options.output)
        else:
            _show_versions(versions, Terminal())
    return 0


def _read_server_versions(cluster: KubectlClient) -> Json:
    """The images are left out for somebody who may not list Deployments.

    For such a person, the version comes from the chart's ProtectedEnvironments, which reviewers
    may read. Raises CountersignError.
    """
    environments, bindings, deployments = run_concurrently(
        partial(list_if_allowed, cluster, f"protectedenvironments.{GROUP}", _OURS),
        partial(
            list_if_allowed,
            cluster,
            "clusterrolebindings",
            "--field-selector=metadata.name=countersign-operator",
        ),
        partial(list_if_allowed, cluster, "deployments.apps", "--all-namespaces", _OURS),
    )
    # Show only Deployments in Countersign's own namespace, because an agent could put Countersign's
    # labels on a Deployment elsewhere.
    own = {
        get_string(each, "namespace")
        for found in bindings or ()
        for each in get_list(found, "subjects")
    }
    ours = [each for each in deployments or () if get_namespace(each) in own]
    labelled = (
        get_string(each, "metadata", "labels", _VERSION_LABEL)
        for each in (*ours, *(environments or ()))
    )
    server_version = next(filter(None, labelled), "")
    if not server_version:
        raise CountersignError(
            f"The server's version is unknown: no Deployment or ProtectedEnvironment of Countersign that you may read has the label {_VERSION_LABEL}. "
            "Ask a cluster administrator to run: helm list --all-namespaces"
        )
    images = {
        get_name(each): get_string(container, "image")
        for each in ours
        for container in get_list(each, "spec", "template", "spec", "containers")[:1]
    }
    return {"serverVersion": server_version, "images": images}


def _show_versions(versions: Json, terminal: Terminal) -> None:
    terminal.print_line(f"Client Version: {versions['clientVersion']}")
    if "serverVersion" in versions:
        terminal.print_line(f"Server Version: {versions['serverVersion']}")
    for name, image in versions.get("images", {}).items():
        terminal.print_line(f"  {name}: {image}")
