"""Tests that today's operator continues from what a release left in the cluster.

It reads its own earlier status messages and webhook configuration, so these are stored formats.
"""

import json
from datetime import UTC, datetime

import pytest

from countersign.api.sentences import parse_access_notes
from countersign.features.undo.cli.read.coverage import describe_gaps
from countersign.features.undo.history.coverage import build_coverage_config_map, parse_coverage
from countersign.features.undo.history.webhook_configuration import BURST_TIMEOUT
from countersign.presentation.request_view import parse_change_request_view
from tests.compatibility._stored import STORED
from tests.compatibility.stored_kubectl import get_plural
from tests.operator._rounds import DAY, reconcile_requests
from tests.support.operator import OperatorHarness
from tests.support.replicas import run_sync
from tests.support.world import InMemoryCluster, build_api_path

SAMPLES = STORED / "d65a1d59"
UPGRADED_AT = datetime(2027, 1, 1, 19, 2, 30, tzinfo=UTC)
EVIDENCE = build_api_path("configmaps", "coverage", namespace="countersign-history")
OPEN = "create-namespaces-write-shop-access-shop-access-557c7337"
WITHDRAWN = "create-namespaces-write-shop-ended-shop-ended-3aabedde"
WITHOUT_QUORUM = "create-namespaces-write-shop-ended-shop-ended-613433fb"


@pytest.fixture
def operator():
    world = InMemoryCluster(UPGRADED_AT)
    for file in ("history.json", "objects.json"):
        for document in json.loads((SAMPLES / file).read_text()):
            name = document["metadata"]["name"]
            namespace = document["metadata"].get("namespace", "")
            world.put(build_api_path(get_plural(document), name, namespace=namespace), document)
    return OperatorHarness(world)


def read_request(operator, name):
    return parse_change_request_view(operator.world.get("changerequests", name))


@pytest.mark.parametrize(
    "file", sorted(STORED.glob("*/webhooks.json")), ids=lambda file: file.parent.name
)
def test_timeout_by_which_the_operator_recognises_recording_is_unchanged(file):
    """At an upgrade, another timeout would count as a gap."""
    [configuration] = json.loads(file.read_text())
    entries = [entry for entry in configuration["webhooks"] if entry["name"].startswith("always")]
    assert {entry["timeoutSeconds"] for entry in entries} == {BURST_TIMEOUT}


def test_evidence_of_recording_is_written_back_whole(operator):
    stored = operator.world.objects[EVIDENCE]
    written = build_coverage_config_map(parse_coverage(stored, UPGRADED_AT), stored)
    before, after = (json.loads(each["data"]["coverage"]) for each in (stored, written))
    assert all(before.values()), "the sample has something under each key"
    assert before.items() <= after.items()


def test_gap_that_a_release_recorded_is_described_with_its_time_and_cause(operator):
    [sentence] = describe_gaps(parse_coverage(operator.world.objects[EVIDENCE], UPGRADED_AT).gaps)
    assert "from 2027-01-01 19:01:02 UTC to 2027-01-01 19:02:26 UTC" in sentence
    assert "a webhook pod stalled" in sentence


def test_upgrade_counts_as_neither_a_gap_nor_an_unknown_period(operator):
    before = parse_coverage(operator.world.objects[EVIDENCE], UPGRADED_AT)
    [configuration] = json.loads((SAMPLES / "webhooks.json").read_text())
    operator.coverage.handle_webhook_configuration_event("ADDED", configuration)
    run_sync(operator.coverage.check())
    after = parse_coverage(operator.world.objects[EVIDENCE], UPGRADED_AT)
    assert (after.checked, after.unknown) == (UPGRADED_AT, before.unknown)
    assert max(gap.end for gap in after.gaps) == max(gap.end for gap in before.gaps)


def test_note_on_access_that_lost_its_quorum_stays_in_the_status(operator):
    note = parse_access_notes(read_request(operator, WITHOUT_QUORUM).message)
    assert note.startswith("bob approved write access")
    assert note.endswith("18:59:36 UTC, because its approvals were no longer enough.")
    for outcome in ("Pending", "Expired"):
        reconcile_requests(operator, after=DAY / 2)
        request = read_request(operator, WITHOUT_QUORUM)
        assert (request.outcome, request.message.count(note)) == (outcome, 1)


@pytest.mark.parametrize(
    ("name", "end"),
    [
        (WITHDRAWN, "alice@example.com ended it at 2027-01-01 18:59:35 UTC."),
        (OPEN, "Its time ran out at 2027-01-01 19:59:14 UTC."),
    ],
)
def test_access_that_a_release_granted_says_when_it_ended(operator, name, end):
    reconcile_requests(operator, after=DAY / 2)
    request = read_request(operator, name)
    assert request.is_ended_access
    assert request.message.startswith("bob approved write access")
    assert request.message.endswith(end)
