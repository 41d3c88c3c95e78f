"""Measures a web page's size, first paint and accessibility, and takes screenshots of it."""

from dataclasses import dataclass
from pathlib import Path

from axe_playwright_python.sync_playwright import Axe
from playwright.sync_api import Page

from tests.browser.people import DESK, PHONE

# `wait_for_function` polls with `eval`, which the pages' Content Security Policy forbids.
_WAIT_FOR_FIRST_PAINT = """new Promise(resolve => new PerformanceObserver(entries => {
    const [paint] = entries.getEntriesByName('first-contentful-paint');
    if (paint) resolve(paint.startTime);
}).observe({type: 'paint', buffered: true}))"""


@dataclass(frozen=True)
class PageLoadMetrics:
    """`transferred` is the compressed bytes of the page and its resources, plus 300 for each
    response's headers, as browsers count them. `first_paint` is the milliseconds from the request
    until the first text or image is visible.
    """

    transferred: int
    first_paint: float


def measure_page_load(page: Page) -> PageLoadMetrics:
    """Returns the load metrics of the page that is currently open."""
    paint = page.evaluate(_WAIT_FOR_FIRST_PAINT)
    transferred = page.evaluate(
        "['navigation', 'resource'].flatMap(kind => performance.getEntriesByType(kind)).reduce((sum, entry) => sum + entry.transferSize, 0)"
    )
    return PageLoadMetrics(transferred, paint)


def find_accessibility_violations(page: Page) -> list[str]:
    """Returns one line for each violation that axe finds, with the rule and the element."""
    found = Axe().run(page).response["violations"]
    return [
        f"{rule['help']} ({rule['id']}, {rule['impact']}): {node['html']}"
        for rule in found
        for node in rule["nodes"]
    ]


def take_screenshots(page: Page, folder: Path, name: str) -> None:
    """Saves NAME-phone.png in dark mode, and NAME-desk.png in light mode."""
    for ending, screen in (("phone", PHONE), ("desk", DESK)):
        page.set_viewport_size(screen["viewport"])
        page.emulate_media(color_scheme=screen["color_scheme"])
        page.screenshot(path=folder / f"{name}-{ending}.png")
