"""Measures a page: its size, its first paint and its accessibility; and takes pictures of it."""

from dataclasses import dataclass
from pathlib import Path

from axe_playwright_python.sync_playwright import Axe
from playwright.sync_api import Page

from tests.browser.people import DESK, PHONE


@dataclass(frozen=True)
class Loading:
    """`transferred`: bytes of the page and of what it loaded, compressed, and 300 for the headers
    of each answer, as browsers count them.
    `first_paint`: milliseconds from the request until the first text or picture is visible.
    """

    transferred: int
    first_paint: float


def loading(page: Page) -> Loading:
    """How the page that is open now was loaded."""
    paint = page.wait_for_function(
        "performance.getEntriesByName('first-contentful-paint')[0]?.startTime"
    ).json_value()
    transferred = page.evaluate(
        "['navigation', 'resource'].flatMap(kind => performance.getEntriesByType(kind)).reduce((sum, entry) => sum + entry.transferSize, 0)"
    )
    return Loading(transferred, paint)


def violations(page: Page) -> list[str]:
    """What axe finds: the rule and the element, a line each."""
    found = Axe().run(page).response["violations"]
    return [
        f"{rule['help']} ({rule['id']}, {rule['impact']}): {node['html']}"
        for rule in found
        for node in rule["nodes"]
    ]


def screenshots(page: Page, folder: Path, name: str) -> None:
    """NAME-phone.png, dark, and NAME-desk.png, light."""
    for ending, screen in (("phone", PHONE), ("desk", DESK)):
        page.set_viewport_size(screen["viewport"])
        page.emulate_media(color_scheme=screen["color_scheme"])
        page.screenshot(path=folder / f"{name}-{ending}.png")
