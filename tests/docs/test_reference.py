"""Checks that the generated pages match the current code, chart and tests."""

from countersign.api.v1alpha1 import parse_change_request
from countersign.signatures.statement import (
    list_request_names,
    render_text_to_sign,
)
from tests.docs.pages import load_page
from tests.docs.reference import generate_pages
from tests.docs.resources import load_example


def test_generated_pages_are_up_to_date() -> None:
    assert [
        name for name, text in generate_pages().items() if load_page(name).text != text
    ] == [], "run `make generate`"


def test_documented_change_requests_name_and_text_to_sign_match_its_fields() -> None:
    example = load_example("ChangeRequest")
    example["metadata"] |= {"uid": "u", "resourceVersion": "1"}
    request = parse_change_request(example)
    assert example["spec"]["statement"] == render_text_to_sign(request)
    assert example["metadata"]["name"] == next(list_request_names(request))
