"""Checks that the threat model has a section for every outcome of the attack tests, and names
nothing that does not exist.
"""

import re

from tests.controlplane.paths import ROOT
from tests.docs.pages import load_page
from tests.docs.reference import BLOCKED_BY_DEFAULT, classify_attack, load_attacks

_OPTIONAL_SETTING = re.compile(
    r'"(People|Everyone|agentWrites|shared|cloudAccounts|lockdown|peopleConfirm|retainVolumes|recordDeletions)"'
    r"|hardwareKeysOnly="
)
_SETTING_ONLY_SETS_THE_SCENE = {
    11: "an agent is never exempt, whomever the environment applies to",
    30: "the garbage collector is not blocked even with the strictest setting",
    64: "the setting only gives the person an approval that the agent could try to use",
}


def test_threat_model_sections_match_the_attack_outcomes() -> None:
    proven = {classify_attack(attack) for attack in load_attacks().values()}
    assert (
        set(
            re.findall(r"^### (.+)$", load_page("docs/security/threat-model.md").text, re.MULTILINE)
        )
        == proven
    )


def test_attack_whose_test_turns_a_setting_on_is_not_listed_as_blocked_by_default() -> None:
    with_setting = set()
    for file, attack in load_attacks().items():
        source = (ROOT / "tests/jailbreak" / file).read_text()
        if classify_attack(attack) == BLOCKED_BY_DEFAULT and _OPTIONAL_SETTING.search(source):
            with_setting.add(attack.number)
    assert with_setting == _SETTING_ONLY_SETS_THE_SCENE.keys(), "give its Attack the field `needs`"


def test_metrics_and_event_reasons_in_security_docs_exist() -> None:
    """The metrics and Event reasons that the security pages name must appear in the code."""
    code = "".join(file.read_text() for file in (ROOT / "controller/countersign").rglob("*.py"))
    for name in (
        "SECURITY.md",
        "docs/operations/break-glass.md",
        "docs/security/threat-model.md",
        "docs/introduction/limits.md",
        "docs/security/further-limits.md",
    ):
        named = {
            text
            for text in load_page(name).inline_code()
            if re.fullmatch(r"countersign_[a-z_]+|Glass[A-Z][a-z]+", text)
        }
        assert {text for text in named if f'"{text}"' not in code} == set(), name
