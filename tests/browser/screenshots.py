"""`make screenshots`: takes the pictures of the web UI that the docs use, from screenshots.yaml."""

import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta
from pathlib import Path

import yaml
from playwright.sync_api import Page

from countersign.kube.document import Json
from tests.browser.ingress import Ingress
from tests.browser.people import DESK, HOST, PHONE, Person, launch_browser
from tests.browser.scenarios import Stage
from tests.controlplane.paths import ROOT
from tests.features.web_ui.site import URL, WebUiSite, sign_in


@contextmanager
def open_web_ui(documents: Sequence[Json]) -> Iterator[Page]:
    """A browser in which the reviewer bob is signed in."""
    ingress = Ingress()
    with ingress.running(), WebUiSite().running() as site, launch_browser(ingress) as browser:
        ingress.ports[HOST] = site.port
        for document in documents:
            site.store(document)
        yield sign_in(site, Person(browser, {**DESK, "device_scale_factor": 2}), "bob").page


def open_page(page: Page, address: str, screen: Json, scheme: str) -> None:
    page.set_viewport_size(screen["viewport"])
    page.emulate_media(color_scheme=scheme)
    page.goto(f"{URL}{address}")


def take_screenshots(folder: Path) -> None:
    stage = Stage(datetime.now(UTC).replace(microsecond=0) - timedelta(minutes=12))
    scenarios = yaml.safe_load(Path(__file__).with_suffix(".yaml").read_text())
    names = {scenario["name"]: stage.play(scenario) for scenario in scenarios}
    pictures = {
        "request-desktop": (f"/requests/{names['production']}", DESK, "light"),
        "request-phone": (f"/requests/{names['production']}", PHONE, "dark"),
        "inbox": ("/", DESK, "light"),
        "batch": (f"/together/{names['preview']}", DESK, "light"),
        "diff": (f"/requests/{names['unprotect']}", DESK, "dark"),
    }
    folder.mkdir(parents=True, exist_ok=True)
    with open_web_ui(stage.list_requests()) as page:
        for name, shot in pictures.items():
            open_page(page, *shot)
            page.screenshot(path=folder / f"web-ui-{name}.png")
            print(folder / f"web-ui-{name}.png")


if __name__ == "__main__":
    take_screenshots(Path(sys.argv[1]) if sys.argv[1:] else ROOT / "docs" / "images")
