"""Draws what happens in one story of test_undo_applications.py. A seed decides all of it."""

import random

ACCIDENTS = ("uninstall", "database", "crd", "objects", "namespace", "workloads", "edits")

_TRAITS = (
    # Each has its name, its probability, and the trait without which it makes no sense.
    ("release", 0.3, ""),
    ("helmrelease", 0.4, "release"),
    ("record elsewhere", 0.5, "helmrelease"),
    ("failed upgrade", 0.3, "release"),
    ("hooks", 0.3, "release"),
    ("custom resource", 0.25, ""),
    ("owners", 0.65, "custom resource"),
    ("disk goes with its owner", 0.5, "custom resource"),
    ("unreadable kind", 0.15, "custom resource"),
    ("placeholder volume", 0.25, ""),
    ("autoscaler", 0.2, ""),
    ("external service", 0.1, ""),
    ("secret that never existed", 0.1, ""),
    ("alice deletes", 0.5, ""),
    ("--wait", 0.3, ""),
    ("no --privileged at first", 0.25, ""),
)
_NEWER_OBJECTS = {
    # What somebody may create before `undo` runs, and after which accidents.
    "reused name": ("uninstall", "database", "objects"),
    "reapplied database": ("database",),
    "hardened workload": ("uninstall", "workloads"),
}
_OBSTACLES = {
    "policy": ACCIDENTS,
    "quota": ("uninstall", "database", "crd", "workloads", "edits"),
    "pod quota": ("uninstall", "database", "crd", "workloads"),
    "copy never written": ("uninstall", "database", "crd", "objects", "namespace", "workloads"),
}
_IMPLIED = {
    "uninstall": {"release"},
    "database": {"custom resource"},
    "crd": {"custom resource"},
    "edits": {"autoscaler"},
    "reapplied database": {"disk goes with its owner"},
    "pod quota": {"--wait"},
}
FEATURES = {*ACCIDENTS, *_NEWER_OBJECTS, *_OBSTACLES, *(trait[0] for trait in _TRAITS)}
FEATURES |= {"unrelated stuck crd", "on call", "default values"}
FEATURES |= {"unowned disk", "operator deletes the disk"}
_APPROVABLE = ("database", "namespace", "workloads")
"""With the chart's default values, only an approved deletion has copies."""

_WIDE_ROLES = ("role for all groups", "cluster-admin")
_OPERATOR_CHOICES = (
    # A story has one of each row.
    ("crd", "database", "namespace"),
    ("role for its kind", "role for its group", *_WIDE_ROLES),
    ("bound by its name", "bound by its group"),
    (
        "operator loses everything",
        "operator loses its namespace",
        "operator loses its deployment",
        "operator loses its binding",
    ),
    ("one deleter", "two deleters"),
    ("readable kind", "unreadable kind"),
)
OPERATOR_FEATURES = {"unrelated stuck crd", "on call", "slow pod"}.union(*_OPERATOR_CHOICES)


def draw_story(dice, seed):
    """Returns the story's FEATURES. Consecutive seeds have different accidents."""
    accident = ACCIDENTS[seed % len(ACCIDENTS)]
    story = {accident}
    for table, probability in ((_NEWER_OBJECTS, 0.4), (_OBSTACLES, 0.55)):
        possible = [feature for feature, accidents in table.items() if accident in accidents]
        if possible and dice.random() < probability:
            story.add(dice.choice(possible))
    if not story.isdisjoint(_NEWER_OBJECTS):
        story.discard("pod quota")  # No dry run shows that a replacement would get no pods.
    for feature in sorted(story):
        story |= _IMPLIED.get(feature, set())
    for trait, probability, basis in _TRAITS:
        if dice.random() < probability and (not basis or basis in story):
            story.add(trait)
    if seed % 2:
        story.add("unrelated stuck crd")
    _draw_setting(random.Random(f"setting {seed}"), story)
    return story


def _draw_setting(dice, story):
    """Who undoes first, how the chart was installed, and what becomes of the database's disk."""
    if dice.random() < 0.3:
        story.add("on call")
    if dice.random() < 0.4 and not story.isdisjoint(_APPROVABLE):
        story.add("default values")
        story -= {"alice deletes", "unreadable kind", "record elsewhere"}
        if "custom resource" in story:
            story.add("owners")  # Otherwise its deletion needs no approval.
    if "custom resource" in story and "disk goes with its owner" not in story:
        if dice.random() < 0.7:
            story.add("unowned disk")
        if dice.random() < 0.7 and "unowned disk" in story and story & {"database", "crd"}:
            story.add("operator deletes the disk")


def draw_operator_story(dice, seed):
    """Returns the OPERATOR_FEATURES of a story in which a database is deleted after its operator."""
    story = {"custom resource", *map(dice.choice, _OPERATOR_CHOICES)}
    # A wide role reaches the unrelated objects too, and no test can wait until they are an hour old.
    if story.isdisjoint(_WIDE_ROLES) and dice.random() < 0.7:
        story.add("unrelated stuck crd")
    setting = random.Random(f"setting {seed}")
    if setting.random() < 0.4:
        story.add("on call")
    if setting.random() < 0.5 and "namespace" in story:
        story.add("slow pod")
    return story
