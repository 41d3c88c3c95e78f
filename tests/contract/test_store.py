"""Tests that the cache, which watch events update, always matches a fresh read of the cluster."""

from dataclasses import replace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from countersign.api.names import LABEL_PROTECTED
from countersign.api.types import Requester
from countersign.api.v1alpha1 import render_change_request
from countersign.cache.store import ClusterCache
from countersign.decision.queues import (
    CLUSTER_QUEUE_KEY,
    build_identity_queue_key,
    build_requester_queue_key,
    list_queue_keys,
)
from countersign.kube.document import ALTERED
from countersign.kube.errors import CannotDecideError
from tests.support.contracts import ENVIRONMENT, IDENTITY
from tests.support.objects import HOUR, KIRO, NOW, build_change_request
from tests.support.replicas import build_reviewer_spec
from tests.support.world import OURS, InMemoryCluster

NAMES = ("a", "b", "c")


def build_spec(plural, name, variant):
    match plural:
        case "agentidentities":
            return {**IDENTITY, "subjects": [{"kind": "User", "name": f"{name}-{variant}"}]}
        case "reviewers":
            return build_reviewer_spec(f"{name}{variant}")
        case "protectedenvironments":
            return {**ENVIRONMENT, "protectFrom": ("Agents", "People", "Everyone")[variant]}
        case "changerequests":
            asked = {
                "requester": Requester(KIRO, KIRO, NAMES[variant:], ()),
                "expires_at": NOW + variant % 2 * HOUR,
            }
            return render_change_request(build_change_request(round=variant + 1, **asked))["spec"]
        case _:
            return {
                "changeRequest": NAMES[variant],
                "reviewer": name,
                "decision": "Approve",
                "signature": "any",
            }


def normalize_snapshot(snapshot):
    """Returns the whole snapshot, including derived data, in a form that ignores the arrival order
    of objects with the same key.
    """
    grouped = (
        {key: sorted(each.meta.name for each in group) for key, group in by.items()}
        for by in (snapshot.rounds, snapshot.approvals)
    )
    people = {
        f"{name}-{variant}": type(snapshot.directory.identify_username(f"{name}-{variant}"))
        for name in NAMES
        for variant in range(3)
    }
    return (
        snapshot.cluster,
        dict(snapshot.identities),
        dict(snapshot.reviewers),
        dict(snapshot.environments),
        dict(snapshot.requests),
        dict(snapshot.namespaces),
        *grouped,
        people,
    )


@given(
    st.lists(
        st.tuples(
            st.sampled_from((*OURS, "namespaces")),
            st.sampled_from(NAMES),
            st.integers(0, 2),
            st.booleans(),
        ),
        max_size=25,
    )
)
def test_cache_matches_the_cluster_after_any_sequence_of_events(steps):
    world, followed = InMemoryCluster(), ClusterCache("prod-eu-1")
    for document in world.list_objects("namespaces"):
        followed.apply_watch_event("namespaces", "ADDED", document)
    for plural, name, variant, remove in steps:
        told = len(world.events)
        there = world.get(plural, name) is not None
        if there and remove:
            world.delete(plural, name)
        elif there:
            spec = build_spec(plural, name, variant)
            world.update(plural, name, lambda document, spec=spec: document.update(spec=dict(spec)))
        elif plural == "namespaces":
            world.create(plural, name, labels={"variant": str(variant)})
        else:
            world.create(plural, name, spec=build_spec(plural, name, variant))
        for kind, what, document in world.events[told:]:
            followed.apply_watch_event(what, kind, document)
        assert normalize_snapshot(followed.snapshot()) == normalize_snapshot(world.snapshot())
        assert all(
            are_queues_consistent(followed.snapshot(), now) for now in (NOW - HOUR, NOW, NOW + HOUR)
        )


def are_queues_consistent(snapshot, now):
    """Returns whether the queues hold exactly the requests that a scan of all requests finds open."""
    queues = (
        CLUSTER_QUEUE_KEY,
        build_requester_queue_key(KIRO),
        *map(build_identity_queue_key, NAMES),
    )
    alive = [request for request in snapshot.requests.values() if now < request.expires_at]
    return all(
        sorted(each.meta.name for each in snapshot.queues.list_unexpired(queue, now))
        == sorted(each.meta.name for each in alive if queue in list_queue_keys(each.requester))
        for queue in queues
    )


def test_cache_stores_a_requests_text_to_sign_only_if_it_differs_from_the_requests_fields():
    """No signature counts for such a request. For all other requests, the cache keeps no copy of
    the statement.
    """
    world, store = InMemoryCluster(), ClusterCache("prod-eu-1")
    honest = build_change_request()
    for document in (
        *world.list_objects("namespaces"),
        world.create("changerequests", "honest", spec=render_change_request(honest)["spec"]),
    ):
        store.apply_watch_event(
            "changerequests" if "statement" in document["spec"] else "namespaces", "ADDED", document
        )
    forged = render_change_request(
        replace(honest, statement=honest.statement.replace("payments", "staging"))
    )["spec"]
    store.apply_watch_event(
        "changerequests", "ADDED", world.create("changerequests", "forged", spec=forged)
    )
    requests = store.snapshot().requests
    assert (requests["honest"].statement, requests["forged"].statement) == (
        None,
        forged["statement"],
    )


def test_cache_refuses_to_return_cluster_state_while_it_contains_an_unparsable_environment():
    """A field from a newer version may protect more than this replica understands."""
    world, store = InMemoryCluster(), ClusterCache("prod-eu-1")
    for document in world.list_objects("namespaces"):
        store.apply_watch_event("namespaces", "ADDED", document)
    newer = {"metadata": {"name": "newer", "uid": "u"}, "spec": {**ENVIRONMENT, "later": "x"}}
    store.apply_watch_event("protectedenvironments", "ADDED", newer)
    with pytest.raises(CannotDecideError, match="protectedenvironments that it cannot read: newer"):
        store.snapshot()
    store.apply_watch_event("protectedenvironments", "DELETED", newer)
    assert "newer" not in store.snapshot().environments


def cache_altered_object(plural, **parts):
    world, store = InMemoryCluster(), ClusterCache("prod-eu-1")
    for document in world.list_objects("namespaces"):
        store.apply_watch_event("namespaces", "ADDED", document)
    document = world.create(plural, "a", **parts)
    document["metadata"][ALTERED] = "it is nested too deeply"
    store.apply_watch_event(plural, "ADDED", document)
    return store


@pytest.mark.parametrize("plural", ["agentidentities", "protectedenvironments"])
def test_altered_object_that_says_who_needs_approval_allows_no_decision(plural):
    with pytest.raises(CannotDecideError, match="cannot read: a"):
        cache_altered_object(plural, spec=build_spec(plural, "a", 0)).snapshot()


def test_altered_reviewer_loses_its_keys_but_not_the_usernames_that_bar_a_sponsor():
    spec = build_reviewer_spec("a")
    reviewer = cache_altered_object("reviewers", spec=spec).snapshot().reviewers["a"]
    assert (reviewer.keys, reviewer.confirming_keys, reviewer.teams) == ((), (), ())
    assert reviewer.usernames == tuple(spec["usernames"])


def test_altered_approval_grants_nothing():
    store = cache_altered_object("approvals", spec=build_spec("approvals", "a", 0))
    assert store.snapshot().approvals == {}


def test_altered_namespace_stays_protected_and_matches_no_approval():
    labels = {LABEL_PROTECTED: "agents"}
    namespace = cache_altered_object("namespaces", labels=labels).snapshot().namespaces["a"]
    assert (namespace.labels, namespace.digest) == (labels, "")
