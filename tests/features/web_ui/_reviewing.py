"""Presses the buttons of a review page, and reads its status."""

from tests.features.web_ui.site import STATUS

# Lets the test decide when the five-second undo window ends.
MANUAL_TIMER_SCRIPT = """const later = setTimeout;
window.setTimeout = (call, time, ...rest) => time === 5000 ? (window.elapse = () => call(...rest)) : later(call, time, ...rest);"""


def find_button(page, name):
    return page.get_by_role("button", name=name, exact=True)


def wait_for_status_text(page, words):
    page.locator(STATUS).get_by_text(words).wait_for()


def finish_undo_window(page):
    find_button(page, "Undo").wait_for()
    page.evaluate("elapse()")
