"""Signs in to the web UI in a browser."""

from tests.browser.people import HOST

URL = f"https://{HOST}"
STATUS = "main .said[role=status]"
FOCUSED = "document.activeElement"


def signed_in(site, browsing, name="dora"):
    page = browsing.page
    page.goto(f"{URL}/register")
    page.get_by_label("Your username").fill(name)
    page.get_by_role("button", name="Make a passkey").click()
    page.locator(".made pre").wait_for()
    assert "ready" in page.evaluate(f"{FOCUSED}.textContent"), "a screen reader goes on from here"
    site.register(name, page.locator(".made pre").text_content())
    page.goto(URL)
    page.get_by_role("button", name="Sign in with your passkey").click()
    page.get_by_role("button", name="Sign out").wait_for()
    return browsing
