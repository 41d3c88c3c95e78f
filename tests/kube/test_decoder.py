"""Whatever the API server stores can be read, and the reading says what it lacks."""

import json

import pytest

from countersign.kube.decoder import get_dropped_oddity, parse_api_json
from countersign.kube.document import copy_json, get_alteration, render_canonical_json
from tests.support.oddities import MANAGED_FIELDS, ODDITIES, nest, plant, spread

ROLE = {"metadata": {"name": "a", "uid": "1", "labels": {"b": "c"}}, "rules": [{"verbs": ["get"]}]}
NEIGHBOUR = {"metadata": {"name": "z", "uid": "2", "managedFields": [{"manager": "x"}]}}
UNREADABLE = ODDITIES | {"many": spread(6000)}


def read_alone(raw):
    return parse_api_json(raw)


def read_in_list(raw):
    other = json.dumps(NEIGHBOUR).encode()
    page = parse_api_json(
        b'{"items": [%s, %s,%s], "metadata":{"continue":"c"}}' % (other, raw, other)
    )
    before, document, after = page["items"]
    assert (before, after, page["metadata"]) == (NEIGHBOUR, NEIGHBOUR, {"continue": "c"})
    return document


def read_in_event(raw):
    event = parse_api_json(bytearray(b'{"type":"ADDED","object":%s}' % raw))
    assert event["type"] == "ADDED"
    return event["object"]


@pytest.mark.parametrize("read", [read_alone, read_in_list, read_in_event])
@pytest.mark.parametrize("oddity", UNREADABLE)
def test_odd_managed_fields_are_dropped_and_the_rest_is_unchanged(read, oddity):
    document = read(plant(ROLE, MANAGED_FIELDS, UNREADABLE[oddity]))
    assert document == {**ROLE, "metadata": {**ROLE["metadata"], "managedFields": []}}
    assert get_dropped_oddity(document)


@pytest.mark.parametrize("read", [read_alone, read_in_list, read_in_event])
@pytest.mark.parametrize("oddity", UNREADABLE)
def test_odd_contents_are_marked_and_the_metadata_is_whole(read, oddity):
    document = read(plant(ROLE, ("spec", *MANAGED_FIELDS), UNREADABLE[oddity]))
    assert get_alteration(document)
    assert document["metadata"].items() > ROLE["metadata"].items()
    assert document.get("rules") == (None if oddity == "many" else ROLE["rules"])
    assert render_canonical_json(copy_json(document)).encode()


@pytest.mark.parametrize("field", ["items", "object"])
def test_custom_resource_is_not_taken_for_a_list_or_an_event(field):
    assert get_alteration(parse_api_json(plant(ROLE, (field,), nest(600))))


def test_depth_counts_from_the_object_and_not_from_its_list():
    assert not get_alteration(read_in_list(plant(ROLE, ("spec",), nest(197))))
    assert get_alteration(read_in_list(plant(ROLE, ("spec",), nest(198))))


def test_numbers_keep_their_text_however_large():
    numbers = f"[1.50,1e999,{'9' * 5000}]"
    document = parse_api_json(plant(ROLE, ("spec",), numbers.encode()))
    assert render_canonical_json(document["spec"]) == numbers
    assert not get_alteration(document)


@pytest.mark.parametrize("raw", [b"", b"<html>\xff", b'{"items":[{"a":"\xff', nest(600)[:-5]])
def test_invalid_json_is_still_an_error(raw):
    with pytest.raises(ValueError):  # noqa: PT011  # the parser's words vary
        parse_api_json(raw)
