import pytest

from tests.support.replicas import WebhookScenario


@pytest.fixture
def story():
    return WebhookScenario()
