"""The building blocks of the random scenarios. There are few names, so that they collide, and every
setting is varied in both directions.
"""

from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from functools import cache
from typing import Any, Final

from hypothesis import strategies as st

from tests.support.authenticator import SoftwareAuthenticator
from tests.support.objects import MINUTE, build_user_info, get_software_key
from tests.support.replicas import WebhookScenario
from tests.support.signing import Key
from tests.support.world import Json, let_countersign_list

PEOPLE: Final = ("alice", "bob", "carol", "dave")
SPACES: Final = ("payments", "orders")
TARGETS: Final = (
    "namespace",
    "namespace",
    "namespace",
    "claim",
    "volume",
    "definition",
    "thing",
    "app",
)
KEYS: Final = ("own", "spare", "hard")
FLAWS: Final = (
    "rejection as approval",
    "other purpose",
    "other text",
    "replayed",
    "in a list",
    "beside a list",
)
AGENTS: Final = ("kiro", "rogue", "bot-1", "bot-2")
HUMANS: Final = ("carol", "eve")
_EVERYBODY: Final = "system:authenticated"
USERS: Final = {
    "kiro": build_user_info(
        "system:serviceaccount:agents:kiro", "system:serviceaccounts", _EVERYBODY
    ),
    "rogue": build_user_info(
        "system:serviceaccount:agents:rogue", "system:serviceaccounts", _EVERYBODY
    ),
    "bot-1": build_user_info("bot-1", "bots", _EVERYBODY),
    "bot-2": build_user_info("bot-2", "bots", _EVERYBODY),
    "bot without its group": build_user_info("bot-1", _EVERYBODY),
    "bot in capitals": build_user_info("BOT-1", "bots", _EVERYBODY),
    "carol": build_user_info("carol@example.com", _EVERYBODY),
    "carol in capitals": build_user_info("Carol@Example.com", _EVERYBODY),
    "eve": build_user_info("eve@example.com", _EVERYBODY),
    "deployer": build_user_info(
        "system:serviceaccount:ci:deployer", "system:serviceaccounts", _EVERYBODY
    ),
    "controller": build_user_info(
        "system:serviceaccount:kube-system:namespace-controller",
        "system:serviceaccounts",
        _EVERYBODY,
    ),
}
IDENTITIES: Final[dict[str, Json]] = {
    "kiro": {"kind": "ServiceAccount", "namespace": "agents", "name": "kiro"},
    "rogue": {"kind": "ServiceAccount", "namespace": "agents", "name": "rogue"},
    "bots": {"kind": "User", "name": "bot-*", "groups": ["bots"]},
    "all": {"kind": "Group", "name": "bots"},
}
NAMES: Final = ("default", "orders", "extra")


@cache
def get_signing_key(name: str) -> Key:
    """Names are like `alice-own`, `alice-spare` and `alice-hard`. The last is a hardware key."""
    return SoftwareAuthenticator() if name.endswith("-hard") else get_software_key(name)


def format_timestamp(moment: datetime) -> str:
    return moment.strftime("%Y-%m-%dT%H:%M:%SZ")


def parse_timestamp(text: str) -> datetime:
    return datetime.strptime(text, "%Y-%m-%dT%H:%M:%SZ").replace(tzinfo=UTC)


def resolve_target(what: str, space: str) -> tuple[str, str, str]:
    """Returns the plural, the name and the namespace."""
    return {
        "namespace": ("namespaces", space, ""),
        "claim": ("persistentvolumeclaims", "data", space),
        "volume": ("persistentvolumes", f"volume-of-{space}", ""),
        "definition": ("customresourcedefinitions", "things.example.com", ""),
        "thing": ("things", "thing", space),
        "app": ("deployments", "web", space),
    }[what]


def populate_cluster(story: WebhookScenario) -> None:
    """Creates four reviewers with keys, agents of each kind, two environments, and data to lose in
    each namespace.
    """
    story.update_spec(
        "protectedenvironments", "default", approvals={"useWithin": "30m"}, ownWork="1h"
    )
    # Protect from humans too, so that their requests are checked from the first step.
    orders = {"selector": {"matchLabels": {"team": "orders"}}}
    story.add_environment(
        "orders",
        protectFrom="People",
        namespaces=orders,
        resources=[{"group": "example.com", "resource": "things"}],
    )
    story.add_reviewer("dave")
    for person in PEOPLE:
        keys = [
            {"name": name, "publicKey": get_signing_key(f"{person}-{name}").public_key.strip()}
            for name in ("own", "hard")
        ]
        story.update_spec(
            "reviewers", person, keys=keys, teams=["sre"] if person in ("bob", "carol") else []
        )
    story.add_agent("rogue", sponsors=("alice", "bob"))
    story.world.create(
        "agentidentities",
        "bots",
        spec={"sponsors": ["alice@example.com"], "subjects": [IDENTITIES["bots"]]},
    )
    story.add_namespace("orders", labels={"team": "orders"})
    story.world.create(
        "customresourcedefinitions", "things.example.com", spec={"group": "example.com"}
    )
    let_countersign_list(story.world)
    for space in SPACES:
        populate_namespace(story, space)


def populate_namespace(story: WebhookScenario, space: str, creator: str = "") -> None:
    """`creator` is the username that the API server records on the created objects."""
    notes: Json = (
        {
            "annotations": {"kube-countersign.dev/created-by": creator},
            "labels": {"kube-countersign.dev/agent": "x"},
        }
        if creator
        else {}
    )
    story.world.create("persistentvolumeclaims", "data", namespace=space, spec={}, **notes)
    story.world.create("deployments", "web", namespace=space, spec={"replicas": 2}, **notes)
    finalizers = ["orphan", "finalizer.keda.sh" if creator else "example.com/delete-instance"]
    story.world.create(
        "things", "thing", namespace=space, spec={"size": 1.50}, finalizers=finalizers
    )
    if story.world.get("persistentvolumes", f"volume-of-{space}") is None:
        story.world.create(
            "persistentvolumes",
            f"volume-of-{space}",
            spec={"claimRef": {"namespace": space, "name": "data"}},
        )


# ── random custom resources ──


@dataclass(frozen=True)
class SettingChange:
    """A `spec` of None means that the object is deleted."""

    plural: str
    name: str
    spec: Any


@dataclass(frozen=True)
class InterveningEvent:
    what: str
    span: timedelta
    change: SettingChange


@dataclass(frozen=True)
class Life:
    """What happens to a change request before its requester comes back."""

    approvers: list[str]
    turns: list[tuple[InterveningEvent, bool]]
    """Each event, and whether the operator catches up after it."""


LABELS: Final = st.fixed_dictionaries(
    {},
    optional={
        "team": st.sampled_from(["orders", "payments", "other"]),
        "tier": st.sampled_from(["prod", "test"]),
    },
)
_TERMS = st.lists(
    st.one_of(
        st.fixed_dictionaries(
            {
                "key": st.sampled_from(["team", "tier"]),
                "operator": st.sampled_from(["In", "NotIn"]),
                "values": st.lists(
                    st.sampled_from(["orders", "payments", "prod"]),
                    min_size=1,
                    max_size=2,
                    unique=True,
                ),
            }
        ),
        st.fixed_dictionaries(
            {
                "key": st.sampled_from(["team", "tier"]),
                "operator": st.sampled_from(["Exists", "DoesNotExist"]),
            }
        ),
    ),
    max_size=2,
)
_SELECTORS: st.SearchStrategy[Json] = st.one_of(
    st.just({}),
    st.fixed_dictionaries({"matchLabels": LABELS}),
    st.fixed_dictionaries({"matchExpressions": _TERMS}),
    st.fixed_dictionaries({"matchLabels": LABELS, "matchExpressions": _TERMS}),
)
_EXCEPTIONS = st.lists(
    st.sampled_from(
        [
            {"kind": "User", "name": "eve@example.com"},
            {"kind": "User", "name": "*@example.com"},
            {"kind": "ServiceAccount", "namespace": "ci", "name": "*"},
            {"kind": "Group", "name": "system:authenticated"},
        ]
    ),
    max_size=2,
    unique_by=str,
)
_APPROVALS = st.fixed_dictionaries(
    {},
    optional={
        "required": st.integers(1, 3),
        "teams": st.lists(st.sampled_from(["sre", "data"]), max_size=2, unique=True),
        "hardwareKeysOnly": st.booleans(),
        "useWithin": st.sampled_from(["10m", "30m", "1h", "90m"]),
    },
)
_SETTINGS: Final = {
    "except": _EXCEPTIONS,
    "ownWork": st.sampled_from(["30m", "1h", "24h"]),
    "keepDeleted": st.sampled_from(["0s", "24h", "168h", "720h"]),
    "recordDeletions": st.sampled_from(["OnApproval", "Always"]),
    "retainVolumes": st.sampled_from(["OnApproval", "Always"]),
    "protect": st.sampled_from(["Everything", "Data"]),
    "mode": st.sampled_from(["Enforce", "Enforce", "Audit"]),
    "approvals": _APPROVALS,
    "peopleConfirm": st.booleans(),
}
_ENVIRONMENT = st.fixed_dictionaries(
    {"protectFrom": st.sampled_from(["Agents", "Agents", "People", "Everyone"])},
    optional={
        "namespaces": st.fixed_dictionaries(
            {},
            optional={
                "selector": _SELECTORS,
                "exclude": st.lists(st.sampled_from(SPACES), max_size=1),
            },
        ),
        "resources": st.just([{"group": "example.com", "resource": "things"}]),
        **_SETTINGS,
    },
)


_GLASS: Final = [
    {"from": since, "by": by, "why": "nobody who could sign is left"}
    for since in ("2026-11-22T12:15:00Z", "2026-11-22T13:00:00Z")
    for by in ("eve@example.com", "carol@example.com")
]


@st.composite
def _environments(draw: st.DrawFn) -> SettingChange:
    name = draw(st.sampled_from(NAMES))
    spec = draw(st.one_of(_ENVIRONMENT, _ENVIRONMENT, _ENVIRONMENT, st.none()))
    if spec is not None and name == "default":
        spec = spec | draw(
            st.sampled_from([{}, {}, {"registration": "Open"}, {"registration": "Closed"}])
        )
        spec = spec | draw(
            st.sampled_from([{}, {}, {"lockdownLifted": "one"}, {"lockdownLifted": "two"}])
        )
        spec = spec | draw(st.sampled_from([{}, {}, *({"glass": each} for each in _GLASS)]))
    return SettingChange("protectedenvironments", name, spec)


@st.composite
def _identities(draw: st.DrawFn) -> SettingChange:
    name = draw(st.sampled_from(["kiro", "rogue", "bots"]))
    subjects = draw(
        st.lists(st.sampled_from(sorted(IDENTITIES)), min_size=1, max_size=2, unique=True)
    )
    sponsors = draw(
        st.lists(
            st.sampled_from(["alice", "bob", "Bob@example.com", "carol@example.com", "nobody"]),
            min_size=1,
            max_size=2,
            unique=True,
        )
    )
    spec = {"sponsors": sponsors, "subjects": [IDENTITIES[each] for each in subjects]}
    if draw(st.sampled_from([0, 0, 0, 1])):
        spec["sponsorFrom"] = "Username"
    if draw(st.sampled_from([0, 0, 1])):
        spec["shared"] = True
    return SettingChange("agentidentities", name, draw(st.sampled_from([spec, spec, spec, None])))


@st.composite
def _reviewers(draw: st.DrawFn) -> SettingChange:
    person = draw(st.sampled_from([*PEOPLE, "mallory"]))
    keys = draw(st.lists(st.sampled_from(KEYS), max_size=2, unique=True))
    username = draw(
        st.sampled_from(
            [f"{person}@example.com"] * 3 + ["bot-1", "eve@example.com", "Eve@Example.com"]
        )
    )
    spec: Json = {
        "usernames": [username, *draw(st.sampled_from([[], [], [f"{person}@old.example.com"]]))],
        "keys": [
            {"name": name, "publicKey": get_signing_key(f"{person}-{name}").public_key.strip()}
            for name in keys
        ],
        "teams": draw(st.lists(st.sampled_from(["sre", "data"]), max_size=2, unique=True)),
    }
    if draw(st.booleans()):
        spec["confirmingKeys"] = [
            {"name": "touched", "publicKey": get_signing_key(f"{person}-hard").public_key.strip()}
        ]
    for key in (*spec["keys"], *spec.get("confirmingKeys", [])):
        if draw(st.sampled_from([0, 0, 1])):
            key["notAfter"] = draw(
                st.sampled_from(["2026-11-22T12:30:00Z", "2026-11-22T14:00:00Z"])
            )
    return SettingChange("reviewers", person, draw(st.sampled_from([spec, spec, spec, None])))


ONE_THING: Final[st.SearchStrategy[Json]] = st.one_of(
    st.fixed_dictionaries({"exclude": st.lists(st.sampled_from(SPACES), max_size=2, unique=True)}),
    st.fixed_dictionaries({"selector": _SELECTORS}),
    st.fixed_dictionaries({"protectFrom": st.sampled_from(["Agents", "People", "Everyone"])}),
    *(st.fixed_dictionaries({name: values}) for name, values in _SETTINGS.items()),
)
"""A change to a single field of an environment. A wholly new spec nearly always weakens protection
in several ways at once.
"""


def with_one_field_changed(spec: Json, thing: Json) -> Json:
    inside = {key: value for key, value in thing.items() if key in ("exclude", "selector")}
    return {
        **spec,
        **({"namespaces": {**spec.get("namespaces", {}), **inside}} if inside else thing),
    }


SETTING_CHANGES: Final = st.one_of(_environments(), _identities(), _reviewers())
_SPANS = st.sampled_from([MINUTE, 10 * MINUTE, 30 * MINUTE, 120 * MINUTE, -10 * MINUTE])
TURNS: Final = st.builds(
    InterveningEvent,
    what=st.sampled_from(
        [
            "",
            "",
            "",
            "",
            "withdrawn",
            "sponsor",
            "time",
            "more to lose",
            "no reviewer",
            "no keys",
            "expired keys",
            "setting",
            "anew",
            "another cascade",
            "one environment more",
            "restart",
            "tampered",
            "glass",
            "agents replaced",
            "another PVC",
        ]
    ),
    span=_SPANS,
    change=SETTING_CHANGES,
)
LATER_TURNS: Final = st.builds(
    InterveningEvent,
    what=st.sampled_from(
        [
            "lapse",
            "lapse",
            "more time",
            "higher quorum",
            "lower quorum",
            "no reviewer",
            "release",
            "rollback",
            "audit",
            "enforce",
            "terminating",
            "more to lose",
            "another PVC",
            "agents removed",
            "agents replaced",
            "clock back",
            "clock back",
        ]
    ),
    span=_SPANS,
    change=SETTING_CHANGES,
)
"""The events that end an approval, and those that could bring it back."""
LIVES: Final = st.builds(
    Life,
    approvers=st.lists(st.sampled_from(PEOPLE[1:]), min_size=1, unique=True),
    turns=st.lists(
        st.tuples(st.one_of(LATER_TURNS, LATER_TURNS, TURNS), st.sampled_from([True, True, False])),
        min_size=1,
        max_size=4,
    ),
)
