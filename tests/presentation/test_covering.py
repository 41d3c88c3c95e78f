"""Which requests a rejection ends, and which approved ones would still delete its target."""

import pytest

from countersign.api.dependents import Dependent, Dependents
from countersign.api.helm import Uninstallation
from countersign.api.status_types import Loss, LossKind, LossList
from countersign.api.types import Losses, Requester, Target
from countersign.presentation.rejections import describe_rejection, find_covering_deletions
from countersign.presentation.request_view import parse_change_request_view
from tests.features.web_ui._documents import build_request_document

WEB = Target("apps", "v1", "deployments", "web", "shop", "1")
TOPIC = Target("kafka.strimzi.io", "v1", "kafkatopics", "orders", "shop", "2")
SHOP = Target("", "v1", "namespaces", "shop", uid="3")
CRD = Target("apiextensions.k8s.io", "v1", "customresourcedefinitions", str(TOPIC.kind), uid="4")
OTHER_AGENT = Requester("other", "other", ("other",), ("alice",))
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
    other = build_view("other", "Approved", approved, requester=OTHER_AGENT, **fields)
    assert find_covering_deletions(request, [request, other]) == ([other] if covers else [])
    assert "also ends" not in " ".join(describe_rejection([request], [other]))

    own = build_view("own", "Approved", approved, **fields)
    assert find_covering_deletions(request, [request, own]) == []
    ends = "also ends" in " ".join(describe_rejection([request], [request, own]))
    assert ends == (covers or rejected == SHOP)


def test_release_ends_as_a_whole_and_is_named_once():
    mark = Uninstallation("shop/cart", "1")
    elsewhere = Target("", "v1", "services", "cart", "edge", "6")
    release = [
        build_view(each.name, "Pending", each, uninstallation=mark) for each in (elsewhere, WEB)
    ]
    ends = "A rejection also ends: Uninstall Helm release shop/cart."
    assert (
        describe_rejection([build_view("scale", "Pending", WEB, operation="UPDATE")], release)[-1]
        == ends
    )
    assert describe_rejection([build_view("all", "Pending", SHOP)], release[:1])[-1] == ends


def test_owner_of_more_than_can_be_listed_overlaps_all_of_its_namespace():
    owner = build_view("owner", "Pending", TOPIC, losses=Losses(dependents=Dependents(omitted=1)))
    assert owner.reach.contains(build_view("web", "Pending", WEB).reach)


def test_of_the_requests_for_access_only_a_secrets_erasure_overlaps():
    shop = build_view("all", "Pending", SHOP).reach
    for resource, overlaps in (
        ("secrets/erase", True),
        ("pods/exec", False),
        ("namespaces/write", False),
    ):
        target = Target("", "v1", resource, "shop", "shop", "7")
        assert (
            shop.overlaps(build_view("access", "Pending", target, operation="CREATE").reach)
            is overlaps
        )


def test_volume_is_covered_with_its_pvc():
    volume = build_view(
        "rejected", "Rejected", Target("", "v1", "persistentvolumes", "pv", uid="5")
    )
    bound = LossList((Loss(LossKind.VOLUME, "pv", claim="shop/orders"),))
    other = build_view("other", "Approved", SHOP)
    assert find_covering_deletions(volume._replace(losses=bound), [other]) == [other]
