import pytest

from tests.browser.fixtures import browser, ingress, person
from tests.browser.people import HOST
from tests.features.web_ui.site import WebUiSite

__all__ = ["browser", "ingress", "person"]


@pytest.fixture
def site(ingress):
    """A web UI server with its own fresh state, behind the test Ingress."""
    with WebUiSite().running() as running:
        ingress.ports[HOST] = running.port
        yield running
