"""The generated pages say what the code, the chart and the tests say today."""

from tests.docs.pages import page
from tests.docs.reference import generated


def test_generated_pages_are_up_to_date() -> None:
    assert [name for name, text in generated().items() if page(name).text != text] == [], (
        "run `make generate`"
    )
