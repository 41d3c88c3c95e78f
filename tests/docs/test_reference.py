"""The generated pages say what the code, the chart and the tests say today."""

from countersign.api.v1alpha1 import parse_change_request
from countersign.signatures.statement import names_of, render
from tests.docs.pages import page
from tests.docs.reference import attacks, generated
from tests.docs.resources import load_example


def test_generated_pages_are_up_to_date() -> None:
    assert [name for name, text in generated().items() if page(name).text != text] == [], (
        "run `make generate`"
    )


def test_attack_page_lists_every_attack() -> None:
    listed = {link.rpartition("/")[2] for link in page("docs/attacks.md").links()}
    assert attacks().keys() - listed == set()


def test_change_request_example_has_the_statement_and_name_of_its_fields() -> None:
    example = load_example("ChangeRequest")
    example["metadata"] |= {"uid": "u", "resourceVersion": "1"}
    request = parse_change_request(example)
    assert example["spec"]["statement"] == render(request)
    assert example["metadata"]["name"] == next(names_of(request))
