import pytest

from tests.support.operator import OperatorHarness
from tests.support.replicas import WebhookScenario


@pytest.fixture
def story():
    return WebhookScenario()


@pytest.fixture
def operator(story):
    return OperatorHarness(story.world)
