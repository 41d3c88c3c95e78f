"""Reviewers read whose volume a request deletes, and a summary names what is lost."""

import pytest

from countersign.api.types import Target
from countersign.api.v1alpha1.change_request import render_change_request
from countersign.presentation.batches import can_be_approved_in_batch, describe_batch
from countersign.presentation.facts import describe_deletion, describe_warnings
from countersign.presentation.request_view import parse_change_request_view
from countersign.presentation.summary import format_effect_for_table_cell
from tests.support.objects import NOW, build_change_request
from tests.support.signing_desk import build_reviewed_status


def view_deletion(resource, **status):
    request = build_change_request(target=Target("", "v1", resource, "a", uid="a"))
    document = {**render_change_request(request), "status": {**build_reviewed_status(), **status}}
    return parse_change_request_view(document)


def view_volume_deletion(pvc, **fields):
    loss = {"kind": "PersistentVolume", "name": "a", "size": "1Gi", "claim": pvc, **fields}
    return view_deletion("persistentvolumes", lossDetails={"items": [loss]})


def test_volumes_pvc_is_named_alone_and_in_a_batch():
    request = view_volume_deletion("shop/data")
    assert "Volume of PVC shop/data." in describe_deletion(request, NOW).text
    assert "Volume of PVC shop/data." in str(describe_batch([request], NOW).rows[0].lines)
    assert can_be_approved_in_batch(request)


def test_unbound_volume_names_no_pvc():
    assert "PVC" not in describe_deletion(view_volume_deletion(""), NOW).text


@pytest.mark.parametrize("pvc", ["shop-prod/data", "shop/prod-db", "non/prod"])
def test_volume_looks_like_production_by_its_pvc(pvc):
    request = view_volume_deletion(pvc)
    assert describe_warnings(request, NOW).text == f"Looks like production: its PVC {pvc}"
    assert not can_be_approved_in_batch(request)


@pytest.mark.parametrize(
    ("retained", "lost", "expected"),
    [
        ("1 volume, 1 GiB; ", "load balancer a/b", "1 GiB, restorable; lost: load balancer a/b"),
        ("", "load balancer a/b; its Jobs", "lost: load balancer a/b and more"),
        ("", f"load balancer a/{'b' * 60}", f"lost: load balancer a/{'b' * 21}..."),
    ],
)
def test_table_cell_names_what_is_lost(retained, lost, expected):
    kept = f"Kept for 7d after the deletion: {retained}every object in it. Lost for good: {lost}."
    request = view_deletion("namespaces", kept=kept)
    assert "".join(format_effect_for_table_cell(request, NOW)) == expected


@pytest.mark.parametrize(
    ("retains", "effect"), [(False, "permanently lost"), (True, "disk not deleted")]
)
def test_table_cell_of_a_volume_says_what_becomes_of_its_disk(retains, effect):
    request = view_volume_deletion("shop/data", diskRetained=retains)
    assert "".join(format_effect_for_table_cell(request, NOW)) == f"1 GiB, {effect}"
