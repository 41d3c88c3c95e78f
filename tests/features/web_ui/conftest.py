import pytest

from tests.browser.fixtures import browser, ingress, person
from tests.browser.people import HOST
from tests.features.web_ui.site import Site

__all__ = ["browser", "ingress", "person"]


@pytest.fixture
def site(ingress):
    """The page in a state of its own, behind the Ingress."""
    with Site().running() as running:
        ingress.ports[HOST] = running.port
        yield running
