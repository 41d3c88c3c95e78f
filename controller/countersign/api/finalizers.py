"""Which finalizers protect a custom resource of a kind that we do not know.

A finalizer means that a controller acts on the deletion, and may delete a cloud database or drop a
schema. So the list names the harmless ones, and an omission costs a denial instead of data.

policies/webhooks/finalizers.py has the same conditions in CEL.
"""

from collections.abc import Collection, Sequence
from typing import Final

from countersign.api.built_in_groups import BUILT_IN_GROUPS
from countersign.api.names import GROUP
from countersign.api.protected_kinds import KINDS
from countersign.api.types import GroupResource
from countersign.kube.document import JsonObject, get_list, is_terminating
from countersign.kube.words import format_truncated_list

ALL_FINALIZERS: Final = "*"
"""In the Helm value `exemptFinalizers`, this exempts every finalizer."""

_MAX_LISTED: Final = 5

HARMLESS_FINALIZERS: Final = (
    # The garbage collector's.
    "foregroundDeletion",
    "orphan",
    # Those of Argo Events do nothing.
    "eventsource-controller",
    "sensor-controller",
    # These wait until the object is unused.
    "gateway-exists-finalizer.gateway.networking.k8s.io",
    "kueue.x-k8s.io/resource-in-use",
    # These sign or archive a run.
    "chains.tekton.dev",
    "chains.tekton.dev/pipelinerun",
    "chains.tekton.dev/taskrun",
    "results.tekton.dev/pipelinerun",
    "results.tekton.dev/taskrun",
    # These remove what their controller derives from the object.
    "acme.cert-manager.io/finalizer",
    "externalsecrets.external-secrets.io/externalsecret-cleanup",
    "finalizer.acme.cert-manager.io",
    "finalizer.keda.sh",
    "finalizers.fluxcd.io",  # Kustomizations and HelmReleases, which prune, are in `KINDS`.
    "monitoring.coreos.com/status-cleanup",
    "onepassword.com/finalizer.secret",
    "opentelemetrycollector.opentelemetry.io/finalizer",
    "routes.serving.knative.dev",
    "vaultauth.secrets.hashicorp.com/finalizer",
    "vaultconnection.secrets.hashicorp.com/finalizer",
    "vaultstaticsecret.secrets.hashicorp.com/finalizer",
)


def is_unknown_custom_kind(kind: GroupResource) -> bool:
    return kind.group not in (*BUILT_IN_GROUPS, GROUP) and kind not in KINDS


def list_protecting_finalizers(
    kind: GroupResource, document: JsonObject | None, exempt: Collection[str]
) -> tuple[str, ...]:
    """The finalizers because of which an agent needs approval to delete this object.

    `exempt` is the Helm value `exemptFinalizers`.
    """
    if not is_unknown_custom_kind(kind) or ALL_FINALIZERS in exempt or is_terminating(document):
        return ()
    return tuple(
        name
        for name in get_list(document, "metadata", "finalizers")
        if name not in HARMLESS_FINALIZERS and name not in exempt
    )


def describe_finalizers(names: Sequence[str]) -> str:
    word = "finalizer" if len(names) == 1 else "finalizers"
    return f"{word} {format_truncated_list(names, _MAX_LISTED)}"
