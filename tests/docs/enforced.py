"""Generates docs/security/admission-objects.yaml: what the operator writes in a new cluster.

The operator's own code builds the objects. What it would read from the cluster is stated here, and
tests/e2e/test_admission_objects.py compares the result with a real cluster.
"""

import base64
import re
import textwrap
from typing import Any

import yaml

from countersign.api.built_in_groups import BUILT_IN_GROUPS
from countersign.api.history import NAME as HISTORY
from countersign.api.history import get_history_namespace
from countersign.api.types import ProtectedEnvironment
from countersign.api.v1alpha1 import parse_environment
from countersign.decision.snapshot import Snapshot
from countersign.operator.protection.compile import build_admission_objects
from countersign.policies.objects import ClusterConfig
from countersign.policies.webhooks.finalizers import match_enforced_namespace
from countersign.rbac.evaluate import RoleRef
from countersign.rbac.privileged_accounts import BUILT_IN_ACCOUNTS, PrivilegedAccounts
from tests.controlplane.paths import ROOT
from tests.support.objects import build_identity, build_namespace, build_person, build_snapshot
from tests.support.operator import ROLE, OperatorHarness
from tests.support.world import InMemoryCluster

FILE = "docs/security/admission-objects.yaml"
KEY = "admissionObjects"
REVIEWERS = ("alice", "bob", "carol")
OWNER_UID = "UID-OF-OPERATOR-ROLE"
CA_BUNDLE = "CERTIFICATES"  # This is valid base64.

_HEADER = """\
# Generated from controller/countersign by `make generate`. Do not edit.
#
# All webhook configurations, admission policies and bindings that Countersign's operator creates in this cluster:
#
# - Kubernetes 1.36, with no CRDs other than Countersign's.
# - The chart with its default values, in the namespace countersign. The README's two `Always` values are not set.
# - The reviewers alice, bob and carol, and one agent: kubectl countersign add agent kiro --sponsor alice -n payments
#
# Other versions, values, agents, CRDs and RBAC roles give other objects, and an approved deletion adds webhooks for a while.
# CERTIFICATES and UID-OF-… stand for values that differ in each cluster. permissions.md says what each object is for.
#
# This file is only for reading. Everything is nested under one key, so that kubectl rejects it.
"""
_LINE_WIDTH = 120

# `/apis` lists neither the core group nor one that is off by default.
_SERVED_GROUPS = sorted(set(BUILT_IN_GROUPS) - {"", "storagemigration.k8s.io"})

# The operator finds these in the RBAC objects of Kubernetes and of the chart.
_ANY_NAMESPACE_ROLES = frozenset(
    {
        "admin",
        "cluster-admin",
        "countersign-agent",
        "countersign-agent-builtin",
        "countersign-operator",
        "countersign-undo",
        "countersign-undo-namespace",
        "edit",
        "system:aggregate-to-edit",
        "system:controller:clusterrole-aggregation-controller",
        "system:controller:cronjob-controller",
        "system:controller:daemon-set-controller",
        "system:controller:deployment-controller",
        "system:controller:ephemeral-volume-controller",
        "system:controller:expand-controller",
        "system:controller:generic-garbage-collector",
        "system:controller:horizontal-pod-autoscaler",
        "system:controller:namespace-controller",
        "system:controller:persistent-volume-binder",
        "system:controller:pvc-protection-controller",
        "system:controller:service-controller",
        "system:controller:statefulset-controller",
        "system:node",
        "system:persistent-volume-provisioner",
        "system:volume-scheduler",
    }
)
_CLUSTER_WIDE_ROLES = _ANY_NAMESPACE_ROLES | {
    "countersign-agent-owner",
    "countersign-agent-secrets",
    "countersign-break-glass",
    "countersign-history",
    "system:certificates.k8s.io:certificatesigningrequests:nodeclient",
    "system:certificates.k8s.io:kube-apiserver-client-approver",
    "system:certificates.k8s.io:kube-apiserver-client-kubelet-approver",
    "system:certificates.k8s.io:kubelet-serving-approver",
    "system:certificates.k8s.io:legacy-unknown-approver",
    "system:controller:attachdetach-controller",
    "system:controller:certificate-controller",
    "system:controller:job-controller",
    "system:controller:node-controller",
    "system:controller:pv-protection-controller",
    "system:controller:replicaset-controller",
    "system:controller:replication-controller",
    "system:controller:route-controller",
    "system:controller:ttl-controller",
    "system:controller:volumeattributesclass-protection-controller",
    "system:kube-controller-manager",
    "system:kubelet-api-admin",
    "system:node-problem-detector",
}
_WRITING_ROLES = {name for name in _CLUSTER_WIDE_ROLES if not name.endswith("-approver")} | {
    "countersign-agent-requests",
    "countersign-reviewer",
    "countersign-suspend",
    "countersign-webhook",
    "system:aggregate-to-admin",
    "system:auth-delegator",
    "system:basic-user",
    "system:certificates.k8s.io:certificatesigningrequests:selfnodeclient",
    "system:controller:device-taint-eviction-controller",
    "system:controller:disruption-controller",
    "system:controller:endpoint-controller",
    "system:controller:endpointslice-controller",
    "system:controller:endpointslicemirroring-controller",
    "system:controller:legacy-service-account-token-cleaner",
    "system:controller:pod-garbage-collector",
    "system:controller:resource-claim-controller",
    "system:controller:resourcequota-controller",
    "system:controller:root-ca-cert-publisher",
    "system:controller:selinux-warning-controller",
    "system:controller:service-account-controller",
    "system:controller:service-cidrs-controller",
    "system:controller:ttl-after-finished-controller",
    "system:controller:validatingadmissionpolicy-status-controller",
    "system:kube-scheduler",
    "system:node-bootstrapper",
    "system:node-proxier",
}
_POD_STARTING_ROLES = {
    "admin",
    "cluster-admin",
    "countersign-agent",
    "countersign-agent-builtin",
    "countersign-undo",
    "countersign-undo-namespace",
    "edit",
    "system:aggregate-to-edit",
    "system:controller:cronjob-controller",
    "system:controller:daemon-set-controller",
    "system:controller:deployment-controller",
    "system:controller:generic-garbage-collector",
    "system:controller:job-controller",
    "system:controller:persistent-volume-binder",
    "system:controller:replicaset-controller",
    "system:controller:replication-controller",
    "system:controller:statefulset-controller",
    "system:node",
}
_OPERATOR = ("countersign", "countersign-operator")
_PRIVILEGED_NAMESPACES = frozenset({"countersign", "kube-system"})
_PRIVILEGED = PrivilegedAccounts(
    accounts=BUILT_IN_ACCOUNTS | {_OPERATOR},
    namespaces=_PRIVILEGED_NAMESPACES,
    cross_namespace=_PRIVILEGED_NAMESPACES,
    unapprovable_namespaces=_PRIVILEGED_NAMESPACES,
    cluster_wide_roles=_CLUSTER_WIDE_ROLES,
    any_namespace_roles=_ANY_NAMESPACE_ROLES,
    roles=frozenset({_OPERATOR}),
    pod_starting_roles=frozenset(RoleRef("", name) for name in _POD_STARTING_ROLES),
    writing_cluster_roles=frozenset(RoleRef("", name) for name in _WRITING_ROLES),
)


def _build_objects() -> list[Any]:
    """Returns the webhook configurations, and then each policy with its bindings."""
    agent = build_identity("kiro", sponsors=("alice", "alice@example.com"))
    reviewers = [build_person(name) for name in REVIEWERS]
    default = _load_default_environment()
    history = build_namespace(get_history_namespace("countersign"), uid="UID-OF-HISTORY-NAMESPACE")
    snapshot = build_snapshot(agent, *reviewers, default, history)
    cluster_config = ClusterConfig(
        owner_uid=OWNER_UID,
        namespace="countersign",
        webhook_url="",
        ca_bundle=base64.b64decode(CA_BUNDLE),
        mutating=True,
        agents_only=("agents",),
        is_enforced_cel=match_enforced_namespace(snapshot),
    )
    *policies, configuration = build_admission_objects(
        cluster_config, [agent], [default], reviewers, _PRIVILEGED
    )
    return [
        configuration.body,
        _reconcile_history_webhooks(cluster_config, snapshot),
        *(policy.body for policy in policies),
    ]


def _load_default_environment() -> ProtectedEnvironment:
    """`make generate` renders these manifests from the chart's default values first."""
    text = (ROOT / "deploy/manifests/countersign.yaml").read_text()
    manifests = yaml.load_all(text, yaml.CSafeLoader)
    [default] = [each for each in manifests if each["kind"] == "ProtectedEnvironment"]
    default["metadata"] |= {"uid": "u", "resourceVersion": "1"}
    return parse_environment(default)


def _reconcile_history_webhooks(cluster_config: ClusterConfig, snapshot: Snapshot) -> Any:
    world = InMemoryCluster()
    world.put("/apis", {"groups": [{"name": name} for name in _SERVED_GROUPS]})
    world.put(ROLE, {})
    role = {"metadata": {"uid": "UID-OF-HISTORY-ROLE"}}
    world.put(f"/apis/rbac.authorization.k8s.io/v1/clusterroles/{HISTORY}", role)
    operator = OperatorHarness(world)
    operator.history_webhook._get_cluster_config = lambda: cluster_config
    operator.reconcile_once(operator.history_webhook, snapshot)
    return operator.history_webhook._written


class _ReadableDumper(yaml.SafeDumper):
    """Writes no aliases, and folds long strings. YAML reads each folded line break as a space."""

    def ignore_aliases(self, data: Any) -> bool:  # noqa: ARG002  # PyYAML defines this signature.
        return True

    def represent_sequence(self, tag: str, sequence: Any, flow_style: bool | None = None) -> Any:
        """Writes a list of up to three strings in one line."""
        flow_style = len(sequence) <= 3 and all(isinstance(each, str) for each in sequence)
        return super().represent_sequence(tag, sequence, flow_style)

    def choose_scalar_style(self) -> Any:
        if len(self.event.value) > _LINE_WIDTH:
            return ">"
        return super().choose_scalar_style()

    def write_folded(self, text: str) -> None:
        """Starts a line at each `&&` and `||`, so that a changed condition makes a small diff."""
        self.write_indicator(">-", need_whitespace=True)
        for condition in re.split(r" (?=&& |\|\| )", text):
            for line in textwrap.wrap(
                condition, _LINE_WIDTH, break_long_words=False, break_on_hyphens=False
            ):
                self.write_indent()
                self.write_indicator(line, need_whitespace=False)


def render_admission_objects() -> str:
    document = {KEY: _build_objects()}
    text = yaml.dump(document, Dumper=_ReadableDumper, sort_keys=False, width=2 * _LINE_WIDTH)
    assert yaml.load(text, yaml.CSafeLoader) == document, "folding has changed a string"
    return _HEADER + text
