"""The RBAC evaluator against the API server's own: the same answers to SubjectAccessReviews, over
random roles and bindings.
"""

import random
from itertools import product

import pytest

from countersign.decision.request import UserInfo
from countersign.rbac.access_review import PATH, parse_answer, render_review
from countersign.rbac.assess import account_groups
from countersign.rbac.evaluate import Rbac, RbacRequest
from countersign.rbac.objects import (
    BINDINGS,
    COLLECTIONS,
    ROLES,
    parse_binding,
    parse_role,
    path_of,
)
from tests.controlplane import waiting
from tests.controlplane.api import ApiError
from tests.controlplane.objects import manifest, unique
from tests.support.permissions import allows

pytestmark = pytest.mark.nightly(reason="random rights, as the API server itself judges them")

RBAC = "rbac.authorization.k8s.io"
VERBS = ("get", "delete", "deletecollection", "impersonate", "impersonate:user-info", "escalate")
RESOURCES = (
    ("", "pods"),
    ("", "pods/exec"),
    ("", "namespaces"),
    ("", "serviceaccounts/token"),
    ("apps", "deployments"),
    ("apps", "deployments/scale"),
    ("apps", "statefulsets/scale"),
    ("authentication.k8s.io", "users"),
    (RBAC, "clusterroles"),
)
NAMES = ("", "one", "two")


def rule(dice):
    resources = [resource for _, resource in RESOURCES]
    made = {
        "verbs": dice.sample([*VERBS, "*"], dice.randint(1, 3)),
        "apiGroups": dice.sample(
            ["", "apps", "authentication.k8s.io", RBAC, "*"], dice.randint(1, 2)
        ),
        "resources": dice.sample(
            [*resources, "*", "*/scale", "*/exec", "*/*", "pods/*"], dice.randint(1, 3)
        ),
    }
    if dice.random() < 0.3:
        made["resourceNames"] = dice.sample(["one", "two", "three"], dice.randint(1, 2))
    return made


class World:
    """Random rights in two namespaces of their own, and whom they are for."""

    def __init__(self, cluster, dice):
        self.api = cluster.api
        self.tag = unique("oracle")
        self.homes = [f"{self.tag}-a", f"{self.tag}-b"]
        self.made = []
        self.askers = [
            *(
                UserInfo(f"system:serviceaccount:{home}:bot", groups=account_groups(home))
                for home in self.homes
            ),
            UserInfo(f"{self.tag}-user", groups=frozenset({"system:authenticated"})),
            UserInfo("somebody", groups=frozenset({"system:authenticated", f"{self.tag}-group"})),
        ]
        for home in self.homes:
            self.put("/api/v1/namespaces", manifest("Namespace", home))
        for number in range(14):
            self.grant(dice, number)

    def put(self, collection, body):
        self.made.append(f"{collection}/{self.api.create(collection, body)['metadata']['name']}")

    def grant(self, dice, number):
        name, home = f"{self.tag}-{number}", dice.choice(["", *self.homes])
        kind = dice.choice(["ClusterRole", "Role"]) if home else "ClusterRole"
        role_home = home if kind == "Role" else ""
        rules = [rule(dice) for _ in range(dice.randint(1, 2))]
        roles = (
            f"/apis/{RBAC}/v1/namespaces/{role_home}/roles"
            if role_home
            else path_of("clusterroles")
        )
        self.put(roles, manifest(kind, name, rules=rules))
        bound = (
            f"/apis/{RBAC}/v1/namespaces/{home}/rolebindings"
            if home
            else path_of("clusterrolebindings")
        )
        body = manifest("RoleBinding" if home else "ClusterRoleBinding", name)
        # One in seven names a role that is not there.
        body["roleRef"] = {
            "apiGroup": RBAC,
            "kind": kind,
            "name": name if dice.random() > 0.15 else f"{name}-none",
        }
        body["subjects"] = [self.subject(dice) for _ in range(dice.randint(1, 2))]
        self.put(bound, body)

    def subject(self, dice):
        home = dice.choice(self.homes)
        return dice.choice(
            [
                {"kind": "ServiceAccount", "name": "bot", "namespace": home},
                {"kind": "User", "name": f"system:serviceaccount:{home}:bot", "apiGroup": RBAC},
                {"kind": "User", "name": f"{self.tag}-user", "apiGroup": RBAC},
                {"kind": "Group", "name": f"{self.tag}-group", "apiGroup": RBAC},
                {"kind": "Group", "name": f"system:serviceaccounts:{home}", "apiGroup": RBAC},
            ]
        )

    def rbac(self):
        found = {plural: self.api.list(path_of(plural)) for plural in COLLECTIONS}
        roles = dict(parse_role(role) for plural in ROLES for role in found[plural])
        return Rbac(
            roles, [parse_binding(binding) for plural in BINDINGS for binding in found[plural]]
        )

    def server_says(self, asker, request):
        return parse_answer(self.api.create(PATH, render_review(asker, request)))

    def settle(self):
        """Until the API server's own view has the last binding of all."""
        name = f"{self.tag}-last"
        self.put(
            path_of("clusterroles"),
            manifest(
                "ClusterRole",
                name,
                rules=[{"verbs": ["settle"], "apiGroups": ["x"], "resources": ["x"]}],
            ),
        )
        body = manifest("ClusterRoleBinding", name)
        body["roleRef"] = {"apiGroup": RBAC, "kind": "ClusterRole", "name": name}
        body["subjects"] = [{"kind": "User", "name": f"{self.tag}-last", "apiGroup": RBAC}]
        self.put(path_of("clusterrolebindings"), body)
        waiting.until(
            lambda: self.server_says(UserInfo(f"{self.tag}-last"), RbacRequest("settle", "x", "x")),
            "the API server has the last binding",
        )

    def clean(self):
        for made in reversed(self.made):
            try:
                self.api.delete(made)
            except ApiError:
                continue


@pytest.fixture(
    params=[
        11,
        *(
            pytest.param(seed, marks=pytest.mark.nightly(reason="other random rights"))
            for seed in (22, 33)
        ),
    ]
)
def world(cluster, request):
    made = World(cluster, random.Random(request.param))
    try:
        made.settle()
        yield made
    finally:
        made.clean()


def test_the_evaluator_says_what_the_api_server_says(world):
    rbac = world.rbac()
    grid = [
        RbacRequest(verb, *kind, namespace, name)
        for verb, kind, namespace, name in product(VERBS, RESOURCES, ["", *world.homes], NAMES)
    ]
    asked = random.Random(7).sample(grid, 150)
    differing, allowed = [], 0
    for asker in world.askers:
        grants = rbac.grants((asker.username,), asker.groups)
        for request in asked:
            ours, theirs = allows(grants, request), world.server_says(asker, request)
            allowed += theirs
            if ours is not theirs:
                differing.append(
                    f"{asker.username}: {request}: we say {ours}, the API server {theirs}"
                )
    assert not differing
    assert 20 < allowed < len(asked) * len(world.askers), (
        "random rights that allow nothing, or all, prove little"
    )
