"""Generates the manual's reference pages from the code, the chart and the tests.

`python -m tests.docs.reference` writes them.
"""

import importlib
import re
from collections.abc import Iterable, Iterator

import yaml

from countersign.agent_rules.deletion_triggers import list_rules
from countersign.api.data_owners import DATA_OWNERS, NAMESPACE_OWNER_KINDS
from countersign.api.deletion_triggers import ANY, DELETION_TRIGGERS
from countersign.api.finalizers import HARMLESS_FINALIZERS
from countersign.api.protected_kinds import DELETIONS, RUNNING_KINDS, SHARED_INFRASTRUCTURE_KINDS
from countersign.api.types import GroupResource
from countersign.rbac.bypasses import BYPASSES, BlockedBy, Bypass
from tests.controlplane.paths import ROOT
from tests.docs import enforced, metrics
from tests.docs.admission_objects import render_security_page
from tests.docs.commands import render_command_page
from tests.docs.denials import extract_opening, find_headings, render_denials_page
from tests.docs.markdown import GENERATED, escape, fill_sections
from tests.docs.pages import make_anchor
from tests.docs.resources import render_resource_pages
from tests.jailbreak._attack import Answer, Attack, Profile
from tests.support import daily, jobs
from tests.support.grantable import GRANTABLE

_SEVERITIES = ("critical", "warning", "info")
BLOCKED_BY_DEFAULT = "Blocked with the default settings"
_BLOCKED_BY_SETTING = "Blocked only with a setting"
_RESULTS = {
    (Answer.BLOCKED, Profile.STANDARD): BLOCKED_BY_DEFAULT,
    (Answer.BLOCKED, Profile.HARDENED): "Blocked by the hardened profile",
    (Answer.BLOCKED, Profile.AUTHORIZER): "Blocked by the authorizer",
    (Answer.BLOCKED, Profile.STATIC): "Blocked by the static manifest",
    (Answer.DETECTED, Profile.STANDARD): "Detected, but not blocked",
    (Answer.ADVISED, Profile.STANDARD): "Prevented only by your own configuration",
    (Answer.OUT_OF_REACH, Profile.STANDARD): "Not prevented",
}
_REASON = re.compile(r": |, (?:since|which) ")
_BYPASS_SECTIONS = (
    (
        "Direct",
        True,
        "A bypass is an RBAC permission with which an agent could get around Countersign. Each of these permissions is enough by itself, unless a setting in the third column stops it. [`kubectl countersign posture`](../security/check-for-bypasses.md) shows which agents have them.",
    ),
    (
        "Indirect",
        False,
        "These permissions help an agent only together with something else, such as a privileged ServiceAccount in the same namespace.",
    ),
)


def load_attacks() -> dict[str, Attack]:
    """Returns the attacks by test file name, ordered by attack number."""
    files = (ROOT / "tests/jailbreak").glob("test_[0-9]*.py")
    found = {
        file.name: importlib.import_module(f"tests.jailbreak.{file.stem}").ATTACK for file in files
    }
    return dict(sorted(found.items(), key=lambda each: each[1].number))


def classify_attack(attack: Attack) -> str:
    """Returns the heading under which the manual lists the attack."""
    if attack.needs:
        return _BLOCKED_BY_SETTING
    return _RESULTS[attack.answer, attack.profile]


def _render_threat_model() -> str:
    headings = {_BLOCKED_BY_SETTING, *_RESULTS.values()} - {BLOCKED_BY_DEFAULT}
    lists = {make_anchor(heading): _format_attacks(heading) for heading in headings}
    return fill_sections("docs/security/threat-model.md", lists)


def _format_attacks(heading: str) -> str:
    items = []
    for file, attack in load_attacks().items():
        if classify_attack(attack) == heading:
            item = f"- {attack.number}: [{escape(attack.title)}](../../tests/jailbreak/{file})"
            if attack.needs:
                item += f", with {attack.needs}"
            items.append(item)
    return "\n".join(items)


def _render_protected_kinds_page() -> Iterator[str]:
    yield "# Protected kinds and agent rules\n"
    yield f"{GENERATED}\n"
    yield "This page lists the kinds and rules that the [decision rules](decision-rules.md) refer to.\n"
    yield "## Protected kinds\n"
    yield "Deleting an object of these kinds requires approval. The decision rules say [from whom](decision-rules.md#protected-requests). An environment can add more kinds in `spec.resources`.\n"
    yield "| Group | Kinds |\n|---|---|"
    yield f"| Data | {_format_kinds(row.resource for row in DELETIONS if not row.runs)} |"
    yield f"| Workloads, Services and routes | {_format_kinds(RUNNING_KINDS)} |"
    yield f"| Nodes and classes | {_format_kinds(SHARED_INFRASTRUCTURE_KINDS)} |"
    yield "\n## Owners of data\n"
    yield "Deleting an object of these kinds makes its controller delete data, so it requires approval like the data itself. Countersign also [finds other owners](decision-rules.md#owners-of-data) by their `ownerReferences`.\n"
    yield from (f"- `{kind}`" for kind in sorted(DATA_OWNERS, key=lambda kind: kind.group))
    yield "\n## Exempt finalizers\n"
    yield "An agent [needs approval](decision-rules.md#custom-resources-with-finalizers) to delete any other custom resource that has a finalizer. These finalizers do not count, and you can [exempt more](../administration/choose-protection.md#exempt-a-finalizer).\n"
    yield from (f"- `{name}`" for name in sorted(HARMLESS_FINALIZERS))
    yield "\n## Labels and annotations that delete\n"
    yield "An agent [needs approval](decision-rules.md#deletions-by-other-tools) to set a value that deletes, or to take away one that spares.\n"
    yield "| Tool | Label or annotation | Deletes | Spares |\n|---|---|---|---|"
    yield from map(_format_trigger, DELETION_TRIGGERS)
    yield "\n## Owners of namespaces\n"
    yield "A new namespace may name these kinds in its `ownerReferences`. The Helm value `namespaceOwners` [allows more kinds](decision-rules.md#who-may-own-namespaces).\n"
    yield from (f"- `{kind}`" for kind in NAMESPACE_OWNER_KINDS)
    yield "\n## Agent rules\n"
    yield "These rules stop an agent from deleting data indirectly, and from gaining more permissions. [Almost all](decision-rules.md#agent-rules) apply in every namespace. The decision log names the rule that applied, and [approval can lift some of them](decision-rules.md#access-that-reviewers-can-approve). While no environment is in Enforce mode, some rules still deny the request. The others allow it, most of them with a warning.\n"
    yield "| Rule | In Audit mode | Its denial begins with |\n|---|---|---|"
    yield from _format_agent_rules()
    yield "\n## What an agent may grant\n"
    yield "If an agent rule or an admission policy restricts agents' writes to a kind, that permission makes a ServiceAccount [privileged](../security/hardened-profile.md#privileged-serviceaccounts). So an agent cannot grant it. These are the exceptions. Each is harmless, or one of the [limits](../security/further-limits.md).\n"
    yield "| Kinds | Result | Why |\n|---|---|---|"
    yield from map(_format_grantable, GRANTABLE)
    yield "\n## Everyday tasks that need a person\n"
    yield "An agent can do these tasks after one approval:\n"
    yield from (f"- {job.title}" for job in jobs.JOBS if job.signatures)
    yield "\nThe agent rules deny these tasks, so a person has to step in:\n"
    yield "| An agent cannot | Instead, a person |\n|---|---|"
    yield from (f"| {job.title} | {job.person} |" for job in daily.JOBS if job.person)
    for title, is_direct, introduction in _BYPASS_SECTIONS:
        yield f"\n## {title} bypasses\n\n{introduction}\n"
        yield "| Bypass | It lets an agent | Stopped by | Remedy |\n|---|---|---|---|"
        for each in BYPASSES:
            if each.direct is is_direct:
                yield f"| `{each.name}` | {each.lets} | {_describe_mitigations(each)} | {each.remedy} |"


def _format_agent_rules() -> Iterator[str]:
    """Rules that would have the same row share it. Each name links to its explanation."""
    rows: dict[tuple[str, str], list[str]] = {}
    for rule in list_rules():
        in_audit = "denies" if rule.denies_in_audit else "allows"
        sentence = extract_opening(rule.denial_message)
        opening = _REASON.split(sentence)[0].removesuffix(".")
        headings = find_headings(rule.denial_message)
        assert headings, f"add the denial of {rule.name} to tests/docs/refusal_index.yaml"
        anchor = make_anchor(headings[0])
        link = f"[`{rule.name}`](denials-explained.md#{anchor})"
        rows.setdefault((in_audit, opening), []).append(link)
    for (in_audit, opening), links in rows.items():
        yield f"| {', '.join(links)} | {in_audit} | {escape(opening)} |"


def _format_grantable(row) -> str:
    kinds = [f"`{resource}`" for resource in row.resources]
    kinds += [f"any kind under the policy `{policy}`" for policy in row.policies]
    result = "limit" if row.limit else "harmless"
    return f"| {', '.join(kinds)} | {result} | {row.reason} |"


def _format_trigger(row) -> str:
    def format_values(values):
        return ", ".join("any value" if each == ANY else f"`{each}`" for each in values)

    key = f"{row.member.removesuffix('s')} `{row.key}`"
    if row.option:
        key += f", option `{row.option}`"
    deletes = format_values(row.deletes)
    if row.names_application:
        deletes = "the name of an Application in this cluster"
    elif ANY in row.deletes and row.spares and ANY not in row.spares:
        deletes = "any other value"
    return f"| [{row.tool}]({row.source}) | {key} | {deletes} | {format_values(row.spares)} |"


def _format_kinds(kinds: Iterable[GroupResource]) -> str:
    return ", ".join(sorted(f"`{kind.resource}.{kind.group}`".replace(".`", "`") for kind in kinds))


def _describe_mitigations(bypass: Bypass) -> str:
    found = [] if bypass.blocked_by is BlockedBy.NOWHERE else [bypass.blocked_by.value]
    if bypass.deny_rules:
        is_partly = all(denied.namespaces for denied in bypass.deny_rules)
        found.append("the authorizer, in some namespaces" if is_partly else "the authorizer")
    return "; ".join(found) or "nothing"


def _render_monitoring_page() -> Iterator[str]:
    yield f"# Alerts and metrics\n\n{GENERATED}\n"
    yield "## Alerts\n\nThe chart installs these alerts if you set `prometheusRule.enabled=true`. Each name links to the alert's runbook.\n"
    yield "| Alert | Severity | Meaning |\n|---|---|---|"
    groups = yaml.safe_load((ROOT / "charts/countersign/files/alerts.yaml").read_text())["groups"]
    rules = [rule for group in groups for rule in group["rules"]]
    for rule in sorted(rules, key=lambda rule: _SEVERITIES.index(rule["labels"]["severity"])):
        name, said = rule["alert"], rule["annotations"]
        meaning = re.sub(
            r"\{\{ (?:or )?\$(?:labels\.)?(\w+).*?\}\}", _format_placeholder, said["summary"]
        )
        yield (
            f"| [{name}](../operations.md#{name.lower()}) | {rule['labels']['severity']} "
            f"| {escape(meaning)}. |"
        )
    yield "\n## Metrics\n\nThe webhook and the operator serve these metrics at `/metrics`, on [their usual ports](../security/permissions.md#network-ports). The chart has [a Grafana dashboard](../operations/monitor.md#add-the-grafana-dashboard) for them.\n"
    yield "| Metric | Type | Labels | Meaning |\n|---|---|---|---|"
    for name, metric in sorted(metrics.collect_metrics().items()):
        labels = ", ".join(f"`{label}`" for label in metric.labels)
        yield f"| `{name}` | {metric.family.type} | {labels} | {escape(metric.family.documentation)} |"


def _format_placeholder(found: re.Match[str]) -> str:
    return found[1].upper()


def generate_pages() -> dict[str, str]:
    pages = {
        "reference/protected-kinds": _render_protected_kinds_page(),
        "reference/alerts-and-metrics": _render_monitoring_page(),
    }
    return {
        **{f"docs/{name}.md": "\n".join(lines) + "\n" for name, lines in pages.items()},
        **render_resource_pages(),
        "docs/reference/commands.md": render_command_page(),
        "docs/reference/denials-explained.md": render_denials_page(),
        "docs/security/permissions.md": render_security_page(),
        "docs/security/threat-model.md": _render_threat_model(),
        enforced.FILE: enforced.render_admission_objects(),
    }


if __name__ == "__main__":
    for page, made in generate_pages().items():
        (ROOT / page).write_text(made)
