"""Renders the two files that make an API server call our authorization webhook.

They are its AuthorizationConfiguration and the kubeconfig for the webhook
(docs/security/authorizer.md).

We render them as text, since people read them. Their strings are JSON, which YAML accepts. They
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
from countersign.features.authorizer.rule import build_match_condition
from countersign.kube.cel import cel
from countersign.policies.matching import ACCESS_REVIEW_REQUESTER
from countersign.policies.shards import AgentShard, split_identities_into_cel_shards

CONFIGURATION_FILE: Final = "authorization.yaml"
KUBECONFIG_FILE: Final = "kubeconfig"
_NAME: Final = "countersign"
_TIMEOUT: Final = "3s"
_CACHE_TTL: Final = "1s"
"""How long the API server caches an answer.

This is short, so that the decision log has each attempt. A flood of the same request still causes
only one call a second.
"""


@dataclass(frozen=True, slots=True)
class AuthorizerEndpoint:
    """Where the API server finds /authorize.

    `server_name` is the name in the certificate, if it is not the host.
    """

    url: str
    server_name: str = ""

    @classmethod
    def from_service(cls, cluster_ip: str, namespace: str) -> AuthorizerEndpoint:
        """Returns the endpoint at the Service's cluster IP.

        It uses the IP because control plane hosts cannot resolve cluster DNS names.
        """
        host = f"[{cluster_ip}]" if ":" in cluster_ip else cluster_ip
        return cls(f"https://{host}/authorize", f"countersign-webhook.{namespace}.svc")

    @classmethod
    def from_webhook_url(cls, webhook_url: str) -> AuthorizerEndpoint:
        """The endpoint on the same server as `webhook_url` (https://HOST:PORT/validate)."""
        return cls(f"https://{urlsplit(webhook_url).netloc}/authorize")


@dataclass(frozen=True, slots=True)
class AuthorizerInstallation:
    namespace: str
    folder: str
    """Where the files are on the API server's host."""
    endpoint: AuthorizerEndpoint
    ca_bundle: bytes
    """The CA certificates that verify the webhook, as PEM."""
    shows_certificate: bool = False
    """Whether the API server must present a client certificate, which is then in `folder` too."""


def render_authorizer_files(
    installation: AuthorizerInstallation, identities: Iterable[AgentIdentity]
) -> dict[str, str]:
    """The AuthorizationConfiguration and the kubeconfig, by file name."""
    kubeconfig = _render_kubeconfig(installation)
    return {
        CONFIGURATION_FILE: _render_authorization_configuration(
            installation,
            split_identities_into_cel_shards(tuple(identities), ACCESS_REVIEW_REQUESTER).shards,
            kubeconfig,
        ),
        KUBECONFIG_FILE: kubeconfig,
    }


def _render_kubeconfig(installation: AuthorizerInstallation) -> str:
    credentials = (
        {
            "client-certificate": f"{installation.folder}/client.crt",
            "client-key": f"{installation.folder}/client.key",
        }
        if installation.shows_certificate
        else {}
    )
    name = (
        f"    tls-server-name: {json.dumps(installation.endpoint.server_name)}\n"
        if installation.endpoint.server_name
        else ""
    )
    return (
        "# Where kube-apiserver asks Countersign's authorizer. Written by Countersign's operator.\n"
        "apiVersion: v1\n"
        "kind: Config\n"
        "clusters:\n"
        "- name: countersign\n"
        "  cluster:\n"
        f"    server: {json.dumps(installation.endpoint.url)}\n"
        f"{name}"
        f"    certificate-authority-data: {b64encode(installation.ca_bundle).decode('ascii')}\n"
        "users:\n"
        f"- {{name: kube-apiserver, user: {json.dumps(credentials)}}}\n"
        "contexts:\n"
        "- {name: countersign, context: {cluster: countersign, user: kube-apiserver}}\n"
        "current-context: countersign\n"
    )


def _render_authorization_configuration(
    installation: AuthorizerInstallation, agent_shards: Sequence[AgentShard], kubeconfig: str
) -> str:
    """Renders the AuthorizationConfiguration, with one webhook entry for each shard.

    The Node authorizer comes first, as with kubeadm, since it answers the kubelets' many requests.
    Our webhook comes before RBAC.
    """
    digest = hashlib.sha256(kubeconfig.encode()).hexdigest()
    webhooks = "".join(
        _render_webhook_authorizer_entry(
            installation, _NAME if index == 0 else f"{_NAME}-{index}", shard, digest
        )
        for index, shard in enumerate(agent_shards)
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


def _render_webhook_authorizer_entry(
    installation: AuthorizerInstallation, name: str, agent_shard: AgentShard, digest: str
) -> str:
    """Render one entry of `authorizers`. Its last match condition is always true.

    That condition contains the digest of the kubeconfig, since the API server only reloads the
    kubeconfig when the AuthorizationConfiguration changes (reload.go).
    """
    conditions = (
        build_match_condition(installation.namespace),
        agent_shard.match_cel,
        cel(t'{digest} != ""'),
    )
    return (
        f"- type: Webhook\n"
        f"  name: {name}\n"
        "  webhook:\n"
        "    subjectAccessReviewVersion: v1\n"
        "    matchConditionSubjectAccessReviewVersion: v1\n"
        "    failurePolicy: Deny\n"
        f"    timeout: {_TIMEOUT}\n"
        f"    authorizedTTL: {_CACHE_TTL}\n"
        f"    unauthorizedTTL: {_CACHE_TTL}\n"
        "    connectionInfo:\n"
        "      type: KubeConfigFile\n"
        f"      kubeConfigFile: {json.dumps(f'{installation.folder}/{KUBECONFIG_FILE}')}\n"
        "    matchConditions:\n"
        + "".join(f"    - expression: {json.dumps(condition)}\n" for condition in conditions)
    )
