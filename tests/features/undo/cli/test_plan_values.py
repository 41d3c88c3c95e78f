"""The plan shows the replicas and images that a revert writes, and no other value."""

import re

import pytest

from tests.features.undo.cli._history import build


def nest(path, value):
    """`*` in the path stands for a list with one item, which is named `web`."""
    for step in reversed(path.split(".")):
        value = [{"name": "web", **value}] if step == "*" else {step: value}
    return value


def change(shop, kind, path, old, new, name="web"):
    shop.update(shop.create(build(kind, name, **nest(path, old))), **nest(path, new))


@pytest.mark.parametrize(
    ("path", "old", "new"),
    [
        ("spec.replicas", 3, 0),
        ("spec.template.spec.containers.*.image", "example.com/web@sha256:1f", "web:2"),
        ("spec.template.spec.initContainers.*.image", "web:1", "web:2"),
        ("spec.jobTemplate.spec.template.spec.containers.*.image", "web:1", "web:2"),
    ],
)
def test_plan_shows_the_live_value_and_then_the_one_that_it_writes(shop, path, old, new):
    change(shop, "Deployment", path, old, new)
    assert shop.undo(dry_run=True) == 0
    assert f" {path.replace('.*', '[web]')}: {new} -> {old}\n" in shop.shown
    assert "To see" not in shop.shown


@pytest.mark.parametrize(
    ("kind", "path", "value"),
    [
        ("Secret", "data.image", "hunter2"),
        ("ConfigMap", "data.image", "hunter2"),
        ("ConfigMap", "data.replicas", "hunter2"),
        ("Deployment", "spec.template.spec.containers.*.env.*.value", "hunter2"),
        ("Deployment", "spec.template.spec.containers.*.image", "hunter2 -> web:3; approved"),
        ("Deployment", "spec.template.spec.containers.*.image", "hunter2\x1b[2K"),
    ],
)
def test_other_values_are_left_to_one_command(shop, kind, path, value):
    change(shop, kind, path, "hunter1", value)
    change(shop, "ConfigMap", "data.mode", "fast", "slow", name="settings")
    assert shop.undo(dry_run=True) == 0
    assert "hunter" not in shop.shown
    [names] = re.findall(r"run: .* changes (.*)", shop.shown)
    diffs = shop.changes(*names.split())
    assert ("fast" in diffs, "hunter1" in diffs) == (True, kind != "Secret")


def test_command_says_if_it_shows_only_some_changes(shop):
    for number in range(11):
        change(shop, "ConfigMap", "data.mode", "fast", "slow", name=f"settings-{number}")
    shop.undo(dry_run=True)
    assert ("10 of the 11 changes" in shop.shown, shop.shown.count(" change-")) == (True, 10)
