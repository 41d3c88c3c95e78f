"""Sentences get their times from the `format_…` functions of kube/times.py, so all look alike."""

import ast
import re

from tests.controlplane.paths import ROOT

SOURCE = ROOT / "controller/countersign"
FOR_PROGRAMS = re.compile(r"\b(render_time\w*|isoformat)\(")
EXCEPTIONS = {
    "api/sentences.py": "released plugins parse these sentences",
    "decision/emergency.py": "it names the value to write into spec.glass.from",
    "operator/leader_election.py": "a field of the Lease",
    "operator/protection/lockdown.py": "a stored field",
    "policies/hardened/destructive_updates.py": "a CEL timestamp",
}


def writes_time_itself(node: ast.AST) -> bool:
    match node:
        case ast.Attribute(attr="strftime"):
            return True
        case ast.FormattedValue(value=value, format_spec=spec):
            has_own_format = spec is not None and re.search("%-?[a-zA-Z]", ast.unparse(spec))
            return bool(has_own_format or FOR_PROGRAMS.search(ast.unparse(value)))
    return False


def test_no_sentence_has_a_time_format_of_its_own():
    found = {
        str(file.relative_to(SOURCE))
        for file in SOURCE.rglob("*.py")
        if any(map(writes_time_itself, ast.walk(ast.parse(file.read_text()))))
    }
    assert found == set(EXCEPTIONS), "use format_time or format_day"
