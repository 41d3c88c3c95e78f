import json
from dataclasses import FrozenInstanceError, replace
from datetime import UTC, datetime, timedelta

import pytest

from countersign.api.digests import compute_deletion_digest
from countersign.api.types import (
    ApprovalRules,
    GroupResource,
    Meta,
    Mode,
    ProtectFrom,
    ReviewerKey,
    Selector,
    SelectorRequirement,
    Subject,
    SubjectKind,
)
from countersign.api.v1alpha1 import (
    KINDS,
    MalformedObjectError,
    parse_agent_identity,
    parse_environment,
    parse_meta,
    parse_namespace,
    parse_reviewer,
)
from countersign.kube.document import parse_json
from countersign.kube.errors import CountersignError
from tests.api._parsers import PARSERS
from tests.support.resource_cases import CASES, MINIMAL, SPECS

PLURALS = {kind.kind: kind.plural for kind in KINDS}


def round_trip_through_json(obj):
    """Serialises the object and parses it with our own JSON parser, which preserves the text of
    numbers.
    """
    return parse_json(json.dumps(obj).encode())


def build_resource(kind, spec):
    return round_trip_through_json({"kind": kind, "metadata": {"name": "it"}, "spec": spec})


@pytest.mark.parametrize(
    "case", [case for case in CASES if not case.field or case.only_api], ids=str
)
def test_parser_accepts_valid_resources(case):
    assert PARSERS[case.kind](round_trip_through_json(case.object)).meta.name == "case"


@pytest.mark.parametrize(
    "case", [case for case in CASES if case.field and not case.only_api], ids=str
)
def test_parser_rejects_invalid_resources_and_names_the_field_and_the_fix(case):
    with pytest.raises(MalformedObjectError) as caught:
        PARSERS[case.kind](round_trip_through_json(case.object))
    plural = PLURALS[case.kind]
    assert str(caught.value).startswith(f"{plural}.kube-countersign.dev/case: {case.field}")
    remedy = f"; correct it (kubectl explain {plural}.spec)"
    if "no such field" in str(caught.value) or "input should be '" in str(caught.value):
        remedy = "upgrade the plugin, and any older pods"
    assert str(caught.value).endswith(remedy)
    assert isinstance(caught.value, CountersignError)
    assert "^" not in str(caught.value), "a regular expression helps nobody"


@pytest.mark.parametrize(
    ("kind", "spec", "status"),
    [
        *((kind, {"newer": 1}, {}) for kind in PARSERS),
        ("ProtectedEnvironment", {"mode": "Newer"}, {}),
        ("ProtectedEnvironment", {"approvals": {"newer": 1}}, {}),
        ("ProtectedEnvironment", {"approvals": {"required": 1000}}, {}),
        ("ProtectedEnvironment", {}, {"lockdown": {"newer": 1}}),
        ("AgentIdentity", {}, {"suspension": {"newer": 1}}),
    ],
)
def test_stored_object_with_a_newer_schema_asks_for_an_upgrade(kind, spec, status):
    stored = build_resource(kind, SPECS[kind] | spec) | {"status": status}
    stored["metadata"]["uid"] = "1"
    with pytest.raises(MalformedObjectError, match="upgrade the plugin"):
        PARSERS[kind](stored)


def test_agent_identity_is_parsed_with_all_fields():
    identity = parse_agent_identity(build_resource("AgentIdentity", SPECS["AgentIdentity"]))
    assert identity.sponsors == ("alice",)
    assert not identity.sponsor_from_username
    assert identity.subjects == (
        Subject(SubjectKind.SERVICE_ACCOUNT, "kiro", "agents"),
        Subject(SubjectKind.SERVICE_ACCOUNT, "*", "ai-sandbox"),
        Subject(SubjectKind.GROUP, "ai-agents"),
        Subject(
            SubjectKind.USER,
            "arn:aws:sts::1:assumed-role/kiro/*",
            groups=("g",),
            extra={"example.com/session": ("a*",)},
        ),
    )


def test_agent_identity_that_takes_its_sponsor_from_the_username_is_parsed():
    assert parse_agent_identity(
        build_resource("AgentIdentity", MINIMAL["AgentIdentity"])
    ).sponsor_from_username


def test_reviewer_is_parsed_with_all_fields():
    reviewer = parse_reviewer(build_resource("Reviewer", SPECS["Reviewer"]))
    assert reviewer.usernames == ("bob@example.com", "oidc:bob")
    assert reviewer.teams == ("payments-sre",)
    assert reviewer.keys == (
        ReviewerKey(
            "yubikey", "sk-ssh-ed25519@openssh.com AAAA bob", datetime(2027, 11, 1, tzinfo=UTC)
        ),
    )


def test_protected_environment_is_parsed_with_all_fields():
    environment = parse_environment(
        build_resource("ProtectedEnvironment", SPECS["ProtectedEnvironment"])
    )
    assert environment.protect_from is ProtectFrom.AGENTS
    assert environment.selector == Selector(
        {"team": "payments"},
        (
            SelectorRequirement("example.com/tier", "In", ("prod", "")),
            SelectorRequirement("x", "Exists"),
        ),
    )
    assert environment.exclude == ("payments-scratch",)
    assert environment.exceptions == (
        Subject(SubjectKind.SERVICE_ACCOUNT, "kustomize-controller", "flux-system"),
    )
    assert environment.own_work == timedelta(hours=24)
    assert environment.approvals == ApprovalRules(
        2, ("payments-sre",), hardware_keys_only=True, use_within=timedelta(hours=1)
    )
    assert environment.resources == (
        GroupResource("", "configmaps"),
        GroupResource("argoproj.io", "applications"),
    )


def test_omitted_environment_fields_get_strict_defaults():
    environment = parse_environment(
        build_resource("ProtectedEnvironment", MINIMAL["ProtectedEnvironment"])
    )
    assert environment.mode is Mode.ENFORCE
    assert environment.selector.matches({})
    assert environment.own_work is None
    assert environment.approvals == ApprovalRules(required=1, use_within=timedelta(hours=1))
    assert environment.registration is None


def test_object_metadata_is_parsed_with_all_fields():
    metadata = {
        "name": "bob",
        "uid": "u",
        "resourceVersion": "7",
        "generation": 3,
        "creationTimestamp": "2026-11-22T21:00:00Z",
        "deletionTimestamp": "2026-11-22T22:00:00Z",
        "managedFields": [{"manager": "x"}],
        "labels": {"a": "b"},
    }
    assert parse_meta(
        round_trip_through_json({"kind": "PartialObjectMetadata", "metadata": metadata})
    ) == Meta("bob", "u", "7", 3, datetime(2026, 11, 22, 21, tzinfo=UTC), deleting=True)


def test_metadata_of_an_object_not_yet_created_has_only_a_name():
    assert parse_meta({"metadata": {"name": "bob", "creationTimestamp": None}}) == Meta("bob")


@pytest.mark.parametrize(
    "metadata",
    [
        None,
        {},
        {"name": ""},
        {"name": None},
        {"name": 7},
        {"name": "x", "generation": "3"},
        [],
        "x",
    ],
)
def test_metadata_without_a_valid_name_is_rejected(metadata):
    with pytest.raises(MalformedObjectError, match="metadata"):
        parse_meta({"metadata": metadata})


@pytest.mark.parametrize("kind", PARSERS)
def test_parser_rejects_another_kind_or_api_version(kind):
    obj = build_resource(kind, SPECS[kind])
    with pytest.raises(
        MalformedObjectError, match=f"write kind {kind} of kube-countersign.dev/v1alpha1"
    ):
        PARSERS[kind]({**obj, "kind": "Secret"})
    with pytest.raises(
        MalformedObjectError, match=f"write kind {kind} of kube-countersign.dev/v1alpha1"
    ):
        PARSERS[kind]({**obj, "apiVersion": "kube-countersign.dev/v9"})


@pytest.mark.parametrize("kind", PARSERS)
@pytest.mark.parametrize("spec", [None, [], "x", 7, {}])
def test_parser_rejects_a_missing_or_malformed_spec(kind, spec):
    with pytest.raises(MalformedObjectError, match="spec"):
        PARSERS[kind]({"metadata": {"name": "it"}, "spec": spec})


@pytest.mark.parametrize("kind", PARSERS)
def test_parser_ignores_the_status(kind):
    obj = build_resource(kind, SPECS[kind])
    parsed = PARSERS[kind]({**obj, "status": {"outcome": "Approved", "conditions": 7}})
    if kind == "ChangeRequest":  # It only notes the outcome, to name the request's end later.
        parsed = replace(parsed, approved=False)
    assert parsed == PARSERS[kind](obj)


@pytest.mark.parametrize("kind", PARSERS)
def test_parsed_resources_are_immutable(kind):
    with pytest.raises(FrozenInstanceError):
        PARSERS[kind](build_resource(kind, SPECS[kind])).meta = Meta("other")


def test_parsed_namespace_has_the_same_hash_that_an_approval_of_its_deletion_signs():
    document = {
        "metadata": {
            "name": "payments",
            "uid": "u",
            "labels": {"a": "b"},
            "annotations": {"c": "d"},
            "finalizers": ["x"],
        },
        "spec": {"finalizers": ["kubernetes"]},
    }
    namespace = parse_namespace(document)
    assert (namespace.meta.uid, namespace.labels, namespace.annotations) == (
        "u",
        {"a": "b"},
        {"c": "d"},
    )
    assert namespace.digest == compute_deletion_digest(document)


def test_namespace_without_labels_is_parsed_with_empty_labels():
    assert parse_namespace({"metadata": {"name": "payments"}}).labels == {}
