"""Checks that our RBAC evaluator gives the same answers as the API server's SubjectAccessReviews,
over random roles and bindings.
"""

import random
from itertools import product

import pytest

from countersign.decision.request import UserInfo
from countersign.rbac.access_review import (
    PATH,
    build_subject_access_review,
    is_access_review_allowed,
)
from countersign.rbac.assess import build_service_account_groups
from countersign.rbac.evaluate import Rbac, RbacRequest
from countersign.rbac.objects import (
    BINDINGS,
    COLLECTIONS,
    ROLES,
    build_rbac_path,
    parse_binding,
    parse_role,
)
from tests.controlplane import waiting
from tests.controlplane.api import ApiError
from tests.controlplane.objects import manifest, unique_name
from tests.support.permissions import is_allowed_by_rbac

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


def build_random_rule(dice):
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


class RandomRbacSetup:
    """Random roles and bindings in two dedicated namespaces, and the subjects that they apply to."""

    def __init__(self, cluster, dice):
        self.api = cluster.api
        self.tag = unique_name("oracle")
        self.homes = [f"{self.tag}-a", f"{self.tag}-b"]
        self.made = []
        self.askers = [
            *(
                UserInfo(
                    f"system:serviceaccount:{home}:bot", groups=build_service_account_groups(home)
                )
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
        rules = [build_random_rule(dice) for _ in range(dice.randint(1, 2))]
        roles = (
            f"/apis/{RBAC}/v1/namespaces/{role_home}/roles"
            if role_home
            else build_rbac_path("clusterroles")
        )
        self.put(roles, manifest(kind, name, rules=rules))
        bound = (
            f"/apis/{RBAC}/v1/namespaces/{home}/rolebindings"
            if home
            else build_rbac_path("clusterrolebindings")
        )
        body = manifest("RoleBinding" if home else "ClusterRoleBinding", name)
        # One binding in seven refers to a role that does not exist.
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
        found = {plural: self.api.list(build_rbac_path(plural)) for plural in COLLECTIONS}
        roles = dict(parse_role(role) for plural in ROLES for role in found[plural])
        return Rbac(
            roles, [parse_binding(binding) for plural in BINDINGS for binding in found[plural]]
        )

    def server_says(self, asker, request):
        return is_access_review_allowed(
            self.api.create(PATH, build_subject_access_review(asker, request))
        )

    def settle(self):
        """Waits until the API server's authorizer sees the last binding."""
        name = f"{self.tag}-last"
        self.put(
            build_rbac_path("clusterroles"),
            manifest(
                "ClusterRole",
                name,
                rules=[{"verbs": ["settle"], "apiGroups": ["x"], "resources": ["x"]}],
            ),
        )
        body = manifest("ClusterRoleBinding", name)
        body["roleRef"] = {"apiGroup": RBAC, "kind": "ClusterRole", "name": name}
        body["subjects"] = [{"kind": "User", "name": f"{self.tag}-last", "apiGroup": RBAC}]
        self.put(build_rbac_path("clusterrolebindings"), body)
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
    made = RandomRbacSetup(cluster, random.Random(request.param))
    try:
        made.settle()
        yield made
    finally:
        made.clean()


def test_rbac_evaluator_agrees_with_the_api_server(world):
    rbac = world.rbac()
    grid = [
        RbacRequest(verb, *kind, namespace, name)
        for verb, kind, namespace, name in product(VERBS, RESOURCES, ["", *world.homes], NAMES)
    ]
    asked = random.Random(7).sample(grid, 150)
    differing, allowed = [], 0
    for asker in world.askers:
        grants = rbac.list_grants((asker.username,), asker.groups)
        for request in asked:
            ours, theirs = is_allowed_by_rbac(grants, request), world.server_says(asker, request)
            allowed += theirs
            if ours is not theirs:
                differing.append(
                    f"{asker.username}: {request}: we say {ours}, the API server {theirs}"
                )
    assert not differing
    assert 20 < allowed < len(asked) * len(world.askers), (
        "random rights that allow nothing, or all, prove little"
    )
