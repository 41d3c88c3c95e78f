"""An agent cannot make somebody's PVC look as if Kubernetes had created it for a StatefulSet."""

import pytest

from countersign.agent_rules.table import RULES
from countersign.kube.decoder import parse_api_json
from tests.agent_rules._escalating import (
    assert_allowed_everywhere,
    assert_denied_everywhere,
    build_labelled_request,
)
from tests.support.oddities import MANAGED_FIELDS, ODDITIES, plant

HERS = ("kubectl-create", "f:accessModes")
CREATED = ("kube-controller-manager", "f:accessModes")
BOUND = ("kube-controller-manager", "f:volumeName")


def build_pvc(*managers):
    entries = [{"manager": name, "fieldsV1": {"f:spec": {field: {}}}} for name, field in managers]
    return {"metadata": {"name": "x", "managedFields": entries}, "spec": {}}


def build_update(old, new):
    return build_labelled_request(
        "UPDATE", "persistentvolumeclaims", build_pvc(*new), build_pvc(*old)
    )


@pytest.mark.parametrize("old", [[], [HERS], [HERS, BOUND]])
@pytest.mark.parametrize(
    "new", [[CREATED], [HERS, CREATED], [("k3s", "f:accessModes")], [("kubelite", "f:accessModes")]]
)
def test_agent_may_not_name_a_controller_as_the_creator(old, new):
    assert_denied_everywhere(build_update(old, new), "field manager")


@pytest.mark.parametrize("old", [[CREATED], [HERS, BOUND]])
def test_agent_may_resize_a_pvc(old):
    assert_allowed_everywhere(build_update(old, [*old, ("kubectl-patch", "f:resources")]))


def test_managed_fields_that_the_webhook_cannot_read_may_name_a_controller():
    [rule] = (rule for rule in RULES if rule.name == "ClaimManager")
    odd = parse_api_json(plant(build_pvc(), MANAGED_FIELDS, ODDITIES["deep"]))
    assert rule.when.evaluate({"object": odd, "oldObject": build_pvc(HERS)})
