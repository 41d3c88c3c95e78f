"""`-o json` and `-o yaml` print the same data."""

import json

import pytest
import yaml

from countersign.cli.console.output import print_document

DOCUMENTS = [
    [],
    {},
    {"held": True, "median": None, "seconds": [0.5, 5e-05, 1e22, 3], "details": ()},
    [{"text": "no", "time": "2026-12-24T18:00:00Z", "number": "1e3", "empty": ""}],
    {"reason": "a: b # c\n- d\x1b[2J \u202e ü", "nested": [[1, 2], [], [{"on": "~"}]]},
]


@pytest.mark.parametrize("document", DOCUMENTS)
def test_yaml_contains_the_same_data_as_json(document, capsys):
    print_document(document, "json")
    as_json = capsys.readouterr().out
    print_document(document, "yaml")
    as_yaml = capsys.readouterr().out
    assert as_json == json.dumps(document, indent=2) + "\n"
    assert yaml.safe_load(as_yaml) == json.loads(as_json)
    assert all(line.isprintable() for line in as_yaml.splitlines())
