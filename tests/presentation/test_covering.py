"""Which approved requests would still delete the target of a rejected one."""

import pytest

from countersign.api.dependents import Dependent, Dependents
from countersign.api.status_types import Loss, LossKind, LossList
from countersign.api.types import Losses, Target
from countersign.presentation.change_requests import find_covering_deletions
from countersign.presentation.request_view import parse_change_request_view
from tests.features.web_ui._documents import build_request_document

WEB = Target("apps", "v1", "deployments", "web", "shop", "1")
TOPIC = Target("kafka.strimzi.io", "v1", "kafkatopics", "orders", "shop", "2")
SHOP = Target("", "v1", "namespaces", "shop", uid="3")
CRD = Target("apiextensions.k8s.io", "v1", "customresourcedefinitions", str(TOPIC.kind), uid="4")
OWNS_WEB = Losses(
    dependents=Dependents((Dependent("apps", "v1", "deployments", "web", "shop", "1"),))
)


def build_view(name, outcome, target, **fields):
    return parse_change_request_view(build_request_document(name, outcome, target=target, **fields))


@pytest.mark.parametrize(
    ("rejected", "operation", "approved", "fields", "covers"),
    [
        pytest.param(WEB, "DELETE", SHOP, {}, True, id="its namespace"),
        pytest.param(WEB, "DELETE", WEB, {}, True, id="another requester"),
        pytest.param(WEB, "UPDATE", WEB, {}, True, id="the deletion of what is scaled to zero"),
        pytest.param(WEB, "DELETE", TOPIC, {"losses": OWNS_WEB}, True, id="its owner"),
        pytest.param(TOPIC, "DELETE", CRD, {}, True, id="its CRD"),
        pytest.param(WEB, "DELETE", TOPIC, {}, False, id="a neighbour"),
        pytest.param(WEB, "DELETE", SHOP, {"operation": "UPDATE"}, False, id="new labels"),
        pytest.param(SHOP, "DELETE", WEB, {}, False, id="its contents"),
    ],
)
def test_approved_request_covers_the_target(rejected, operation, approved, fields, covers):
    request = build_view("rejected", "Rejected", rejected, operation=operation)
    other = build_view("other", "Approved", approved, **fields)
    assert find_covering_deletions(request, [request, other]) == ([other] if covers else [])


def test_volume_is_covered_with_its_pvc():
    volume = build_view(
        "rejected", "Rejected", Target("", "v1", "persistentvolumes", "pv", uid="5")
    )
    bound = LossList((Loss(LossKind.VOLUME, "pv", claim="shop/orders"),))
    other = build_view("other", "Approved", SHOP)
    assert find_covering_deletions(volume._replace(losses=bound), [other]) == [other]
