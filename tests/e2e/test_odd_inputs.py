"""The API server accepts the admission objects, whatever tenants and administrators have stored.

One rejected object would stop every approval in the cluster. So these tests compile the objects as
the operator does, and create each in a dry run.

The seeds are fixed. `HYPOTHESIS=random` tries more, and others each time.
"""

import json
import os
import secrets
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from random import Random

import pytest

from countersign.api.types import Meta, Namespace, Profile, Target
from countersign.api.v1alpha1 import parse_agent_identity, parse_environment
from countersign.features.undo.history.outage_webhooks import build_outage_webhooks
from countersign.features.undo.history.webhook_configuration import (
    ApprovedDeletionTargets,
    build_agent_webhooks,
    build_history_webhook_configuration,
    build_history_webhooks,
)
from countersign.operator.protection.compile import build_admission_objects
from countersign.operator.protection.observed_owners import group_data_owners_by_kind
from countersign.policies.objects import ClusterConfig, get_collection_path
from countersign.policies.shards import select_namespaces_that_fit, split_identities_into_cel_shards
from countersign.rbac.objects import parse_binding, parse_role
from countersign.rbac.privileged_accounts import find_privileged_accounts_for_environments
from tests.controlplane.objects import manifest
from tests.controlplane.sentinel import serves_mutating_policies
from tests.support.objects import NOW, build_person, build_snapshot

IS_SEARCH = os.environ.get("HYPOTHESIS") == "random"
ETCD_LIMIT = 1_500_000  # bytes of one object, which a dry run does not check
ODD_TEXTS = (
    *("${NAMESPACE}", "{{ .Values.team }}", "*", "Shop", "a b", "a:b", "a/b/c", "-", "a..b/c"),
    *('"', "'", "\\", "shop\n", "\0", "größe", "😀", "a" * 64, "a" * 300),
    *("shop", "example.com/team"),
)
OWNER_KINDS = [("", "secrets"), ("", "configmaps"), ("apps", "replicasets"), ("example.com", "dbs")]
DELETES = {"apiGroups": [""], "resources": ["persistentvolumeclaims"], "verbs": ["delete"]}


@dataclass
class Inputs:
    """What is stored in the cluster. Kubernetes and our CRDs accept all of it."""

    roles: list = field(default_factory=list)
    bindings: list = field(default_factory=list)
    owners_of_data: list = field(default_factory=list)
    owners_of_workloads: list = field(default_factory=list)
    namespaces_of_agents: list = field(default_factory=list)
    identities: list = field(default_factory=list)
    environments: list = field(default_factory=list)
    profile: Profile = Profile.STANDARD

    def bind(self, role_name, subjects):
        metadata = {"name": role_name, "namespace": "tenant"}
        reference = {"kind": "Role", "name": role_name}
        self.roles.append({"metadata": metadata, "rules": [DELETES]})
        self.bindings.append({"metadata": metadata, "roleRef": reference, "subjects": subjects})

    def register(self, subject):
        spec = {"sponsors": ["alice"], "subjects": [subject]}
        body = manifest("AgentIdentity", f"agent-{len(self.identities)}", spec)
        self.identities.append(parse_agent_identity(body))

    def protect(self, selector, **spec):
        spec = {"protectFrom": "People", "ownWork": "1h", **spec}
        spec["namespaces"] = {"selector": selector}
        name = f"team-{len(self.environments)}" if self.environments else "default"
        self.environments.append(parse_environment(manifest("ProtectedEnvironment", name, spec)))


def build_ordinary_inputs():
    inputs = Inputs(namespaces_of_agents=["agents"])
    inputs.register({"kind": "ServiceAccount", "namespace": "agents", "name": "kiro"})
    inputs.protect({}, protectFrom="Agents")
    return inputs


def draw_inputs(dice):
    inputs = build_ordinary_inputs()
    inputs.profile = dice.choice(list(Profile))

    def text():
        return dice.choice(ODD_TEXTS)

    for _ in range(dice.randrange(8)):
        subjects = [
            {"kind": "ServiceAccount", "namespace": text(), "name": "default"},
            {"kind": "User", "name": f"system:serviceaccount:{text()}:{text()}"},
            {"kind": "Group", "name": f"system:serviceaccounts:{text()}"},
        ]
        inputs.bind(text().replace("/", ""), dice.sample(subjects, 2))
    for owners in (inputs.owners_of_data, inputs.owners_of_workloads):
        for number in range(dice.choice([0, 5, 150])):
            uid = f"{number}{text() * dice.choice([1, 900])}"[:900]
            owners.append((*dice.choice(OWNER_KINDS), uid))
    inputs.namespaces_of_agents += [f"sandbox-{n}" for n in range(dice.choice([0, 3, 130]))]
    if dice.random() < 0.5:
        inputs.register({"kind": "Group", "name": f"system:serviceaccounts:{text()}"})
    for _ in range(dice.randrange(3)):
        # The CRD checks the keys of matchExpressions, but more loosely than Kubernetes does.
        key = dice.choice(["team", "a..b/c", "a-/b", "a" * 64])
        operator = dice.choice(["In", "NotIn", "Exists", "DoesNotExist"])
        requirement = {"key": key, "operator": operator}
        if "In" in operator:
            requirement["values"] = ["shop"]
        selector = {"matchLabels": {text(): "shop"}, "matchExpressions": [requirement]}
        inputs.protect(selector, agentWrites="OnApproval")
    return inputs


def add_long_uids(inputs):
    for owners, letter in ((inputs.owners_of_data, "a"), (inputs.owners_of_workloads, "😀")):
        owners += [("", "secrets", f"{number}{letter * 900}") for number in range(150)]


def add_owners_of_many_kinds(inputs):
    """Each kind has the most UIDs that are listed, or is a custom one with a long name."""
    for number in range(30):
        kind = ("example.k8s.io", f"things{number}")
        inputs.owners_of_data += [(*kind, f"{number:03}{each:033}") for each in range(200)]
        inputs.owners_of_workloads += [(*kind, f"{each:033}{number:03}") for each in range(200)]
    for number in range(2000):
        inputs.owners_of_data.append(
            (f"service{number % 150}.aws.example.com", f"cloudresources{number}", "1")
        )


def add_namespaces_of_agents(inputs):
    inputs.namespaces_of_agents += [f"{number:063}" for number in range(12_000)]


def add_many_subjects(inputs):
    for number in range(300):
        subject = {"kind": "ServiceAccount", "namespace": f"{number:063}", "name": "a" * 253}
        inputs.bind(f"{number}{'😀' * 250}", [subject])


def add_long_selector(inputs):
    inputs.protect({"matchLabels": {"a" * 120_000: "shop"}}, agentWrites="OnApproval")


def compile_inputs(inputs, *, mutating):
    """Returns the manifests of all admission objects."""
    data, workloads = (
        group_data_owners_by_kind(
            Target(group, "v1", resource, "owner", "tenant", uid) for group, resource, uid in owners
        )
        for owners in (inputs.owners_of_data, inputs.owners_of_workloads)
    )
    namespaces = [Namespace(Meta(name), {}, {}, "") for name in inputs.namespaces_of_agents]
    groups = sorted({"example.com", *(kind.group for kind in data.kinds if "." in kind.group)})
    config = ClusterConfig(
        "uid",
        "countersign",
        "",
        b"PEM",
        mutating,
        profile=inputs.profile,
        now=NOW,
        observed=data.add_workload_owners(workloads),
        agents_only=tuple(select_namespaces_that_fit(namespaces)),
        custom_groups=tuple(groups),
    )
    identities, environments = inputs.identities, inputs.environments
    privileged = find_privileged_accounts_for_environments(
        dict(map(parse_role, inputs.roles)),
        map(parse_binding, inputs.bindings),
        identities,
        environments,
    )
    built = build_admission_objects(
        config, identities, environments, [build_person("bob")], privileged
    )
    shards = split_identities_into_cel_shards(identities, agents_only=config.agents_only).shards
    history = build_history_webhooks(
        config, shards, groups, ApprovedDeletionTargets(), path="/", protects_from_people=True
    )
    history += build_agent_webhooks(config, shards, groups, "/")
    snapshot = build_snapshot(*environments)
    history += build_outage_webhooks(config, shards, groups, snapshot, denies_all_writes=False)
    return [
        *(each.body for each in built),
        build_history_webhook_configuration(config, "uid", history),
    ]


@pytest.fixture(scope="module")
def list_rejections(cluster):
    """Returns a function that says what the API server rejects of the objects for some inputs."""
    variants = {False, serves_mutating_policies(cluster.api)}
    accepted = set()

    def create(text):
        body = json.loads(text)
        name = body["metadata"]["name"]
        if len(text) > ETCD_LIMIT:
            return f"{name} has {len(text)} bytes"
        body["metadata"] = {"name": f"copy-of-{name}"}  # Only the operator may write the original.
        answer = cluster.api.request(
            "POST", get_collection_path(body["kind"]), body, {"dryRun": "All"}
        )
        if answer.ok:
            accepted.add(text)
            return ""
        return f"{name}: {answer.message[:200]} … {answer.message[-300:]}"

    def list_rejections(inputs):
        texts = {
            json.dumps(body)
            for mutating in variants
            for body in compile_inputs(inputs, mutating=mutating)
        }
        with ThreadPoolExecutor(2) as pool:
            return list(filter(None, pool.map(create, sorted(texts - accepted))))

    return list_rejections


@pytest.mark.parametrize("run", range(100 if IS_SEARCH else 10))
def test_random_odd_inputs_compile_to_valid_objects(list_rejections, run):
    seed = secrets.randbits(32) if IS_SEARCH else run
    assert list_rejections(draw_inputs(Random(seed))) == [], f"seed {seed}"


@pytest.mark.parametrize(
    "add_extreme",
    [
        add_long_uids,
        add_owners_of_many_kinds,
        add_namespaces_of_agents,
        add_many_subjects,
        add_long_selector,
    ],
)
@pytest.mark.parametrize("profile", Profile)
def test_extreme_inputs_compile_to_valid_objects(list_rejections, add_extreme, profile):
    inputs = build_ordinary_inputs()
    inputs.profile = profile
    inputs.protect(
        {"matchLabels": {"tier": "gold"}}, protectFrom="Everyone", agentWrites="OnApproval"
    )
    add_extreme(inputs)
    assert list_rejections(inputs) == []
