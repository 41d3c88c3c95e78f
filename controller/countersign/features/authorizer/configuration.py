"""The two files that make an API server ask us: its AuthorizationConfiguration and the kubeconfig
for our webhook (docs/authorizer.md).

We write them as text, since people read them. Their strings are JSON, which YAML accepts. They
contain no secrets. They only use fields that every Kubernetes with `apiserver.config.k8s.io/v1`
knows (from 1.32 on), since an API server does not start with an unknown field.
"""

import hashlib
import json
from base64 import b64encode
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Final
from urllib.parse import urlsplit

from countersign.api.types import AgentIdentity
from countersign.features.authorizer.rule import match_condition
from countersign.kube.cel import literal
from countersign.policies.matching import ACCESS
from countersign.policies.shards import Shard, deal

CONFIGURATION_FILE: Final = "authorization.yaml"
KUBECONFIG_FILE: Final = "kubeconfig"
_NAME: Final = "countersign"
_TIMEOUT: Final = "3s"
_REMEMBERED: Final = "1s"
"""How long the API server reuses an answer.

This is short, so that the log has each attempt. A flood of the same request still causes only one
call a second.
"""


@dataclass(frozen=True, slots=True)
class Endpoint:
    """Where the API server finds /authorize.

    `server_name` is the name in the certificate, if it is not the host.
    """

    url: str
    server_name: str = ""

    @classmethod
    def of_service(cls, cluster_ip: str, namespace: str) -> "Endpoint":
        """The endpoint at the address of the Service, since hosts of the control plane cannot
        resolve names of the cluster.
        """
        host = f"[{cluster_ip}]" if ":" in cluster_ip else cluster_ip
        return cls(f"https://{host}/authorize", f"countersign-webhook.{namespace}.svc")

    @classmethod
    def beside(cls, webhook_url: str) -> "Endpoint":
        """On the server that answers at `webhook_url` (https://HOST:PORT/validate)."""
        return cls(f"https://{urlsplit(webhook_url).netloc}/authorize")


@dataclass(frozen=True, slots=True)
class AuthorizerSite:
    namespace: str
    folder: str
    """Where the files are on the API server's host."""
    endpoint: Endpoint
    ca_bundle: bytes
    """PEM."""
    shows_certificate: bool = False
    """Whether the API server must show a client certificate. That is in the folder too."""


def files(site: AuthorizerSite, identities: Iterable[AgentIdentity]) -> dict[str, str]:
    """Both files, by name."""
    kubeconfig = _kubeconfig(site)
    return {
        CONFIGURATION_FILE: _configuration(
            site, deal(tuple(identities), ACCESS).shards, kubeconfig
        ),
        KUBECONFIG_FILE: kubeconfig,
    }


def _kubeconfig(site: AuthorizerSite) -> str:
    shown = (
        {
            "client-certificate": f"{site.folder}/client.crt",
            "client-key": f"{site.folder}/client.key",
        }
        if site.shows_certificate
        else {}
    )
    name = (
        f"    tls-server-name: {json.dumps(site.endpoint.server_name)}\n"
        if site.endpoint.server_name
        else ""
    )
    return (
        "# Where kube-apiserver asks Countersign's authorizer. Written by Countersign's operator.\n"
        "apiVersion: v1\n"
        "kind: Config\n"
        "clusters:\n"
        "- name: countersign\n"
        "  cluster:\n"
        f"    server: {json.dumps(site.endpoint.url)}\n"
        f"{name}"
        f"    certificate-authority-data: {b64encode(site.ca_bundle).decode('ascii')}\n"
        "users:\n"
        f"- {{name: kube-apiserver, user: {json.dumps(shown)}}}\n"
        "contexts:\n"
        "- {name: countersign, context: {cluster: countersign, user: kube-apiserver}}\n"
        "current-context: countersign\n"
    )


def _configuration(site: AuthorizerSite, shards: Sequence[Shard], kubeconfig: str) -> str:
    """The authorizer Node comes first, as with kubeadm, since it answers the kubelets' many
    requests. Ours come before RBAC, with one entry for each shard.
    """
    digest = hashlib.sha256(kubeconfig.encode()).hexdigest()
    webhooks = "".join(
        _webhook(site, _NAME if index == 0 else f"{_NAME}-{index}", shard, digest)
        for index, shard in enumerate(shards)
    )
    return (
        "# kube-apiserver --authorization-config. Written by Countersign's operator from the AgentIdentities.\n"
        "apiVersion: apiserver.config.k8s.io/v1\n"
        "kind: AuthorizationConfiguration\n"
        "authorizers:\n"
        "- {type: Node, name: node}\n"
        f"{webhooks}"
        "- {type: RBAC, name: rbac}\n"
    )


def _webhook(site: AuthorizerSite, name: str, shard: Shard, digest: str) -> str:
    """The last condition is always true.

    It contains the digest of the kubeconfig, since the API server only reads that file again if
    this one changes (reload.go).
    """
    conditions = (match_condition(site.namespace), shard.matches, f'{literal(digest)} != ""')
    return (
        f"- type: Webhook\n"
        f"  name: {name}\n"
        "  webhook:\n"
        "    subjectAccessReviewVersion: v1\n"
        "    matchConditionSubjectAccessReviewVersion: v1\n"
        "    failurePolicy: Deny\n"
        f"    timeout: {_TIMEOUT}\n"
        f"    authorizedTTL: {_REMEMBERED}\n"
        f"    unauthorizedTTL: {_REMEMBERED}\n"
        "    connectionInfo:\n"
        "      type: KubeConfigFile\n"
        f"      kubeConfigFile: {json.dumps(f'{site.folder}/{KUBECONFIG_FILE}')}\n"
        "    matchConditions:\n"
        + "".join(f"    - expression: {json.dumps(condition)}\n" for condition in conditions)
    )
