import pytest

from tests.features.undo.history._recorded import HistoryHarness
from tests.support.replicas import WebhookScenario


@pytest.fixture
def story():
    return WebhookScenario()


@pytest.fixture(params=[True, False], ids=["history", "no history"])
def harness(request):
    return HistoryHarness(history=request.param)
