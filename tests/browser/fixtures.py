"""The fixtures `browser`, `ingress` and `person`, for tests/browser/conftest.py and for other
suites that import them.
"""

from collections.abc import Callable, Iterator, Mapping
from typing import Any

import pytest
from playwright.sync_api import Browser

from tests.browser.ingress import Ingress
from tests.browser.people import Person, launch_browser


@pytest.fixture(scope="module")
def ingress() -> Iterator[Ingress]:
    running = Ingress()
    with running.running():
        yield running


@pytest.fixture(scope="module")
def browser(ingress: Ingress) -> Iterator[Browser]:
    """One browser for each test file. That file must have no async tests, because pytest cannot run
    them while Playwright runs.
    """
    with launch_browser(ingress) as running:
        yield running


@pytest.fixture
def person(browser: Browser) -> Iterator[Callable[..., Person]]:
    """A factory for browser users, such as `person()`, `person(PHONE, synced=True)` or
    `person(transport="usb")`. Their pages are closed when the test ends.
    """
    made: list[Person] = []

    def make(*screen: Mapping[str, Any], **authenticator: Any) -> Person:
        made.append(Person(browser, *screen, **authenticator))
        return made[-1]

    yield make
    for somebody in made:
        somebody.page.context.close()
