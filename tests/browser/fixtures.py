"""`browser`, `ingress` and `person`, for tests/browser/conftest.py and for suites elsewhere that
import them.
"""

from collections.abc import Callable, Iterator, Mapping
from typing import Any

import pytest
from playwright.sync_api import Browser

from tests.browser.ingress import Ingress
from tests.browser.people import Person, browsing


@pytest.fixture(scope="module")
def ingress() -> Iterator[Ingress]:
    running = Ingress()
    with running.running():
        yield running


@pytest.fixture(scope="module")
def browser(ingress: Ingress) -> Iterator[Browser]:
    """One for each test file, which must have no asynchronous tests: pytest cannot run them while
    Playwright runs.
    """
    with browsing(ingress) as running:
        yield running


@pytest.fixture
def person(browser: Browser) -> Iterator[Callable[..., Person]]:
    """Makes people. Their pages are closed when the test ends: `person()`, `person(PHONE,
    synced=True)`, `person(transport="usb")`.
    """
    made: list[Person] = []

    def make(*screen: Mapping[str, Any], **authenticator: Any) -> Person:
        made.append(Person(browser, *screen, **authenticator))
        return made[-1]

    yield make
    for somebody in made:
        somebody.page.context.close()
