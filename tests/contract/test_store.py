"""The store that watches feed says at any moment what a fresh look would say."""

from dataclasses import replace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from countersign.api.types import Requester
from countersign.api.v1alpha1 import render_change_request
from countersign.cache.store import ClusterStore
from countersign.decision.queues import EVERYBODY, of_identity, of_requester, queues_of
from countersign.kube.errors import UnableError
from tests.support.contracts import ENVIRONMENT, IDENTITY
from tests.support.objects import HOUR, KIRO, NOW, change_request
from tests.support.replicas import reviewer_spec
from tests.support.world import OURS, World

NAMES = ("a", "b", "c")


def spec_of(plural, name, variant):
    match plural:
        case "agentidentities":
            return {**IDENTITY, "subjects": [{"kind": "User", "name": f"{name}-{variant}"}]}
        case "reviewers":
            return reviewer_spec(f"{name}{variant}")
        case "protectedenvironments":
            return {**ENVIRONMENT, "protectFrom": ("Agents", "People", "Everyone")[variant]}
        case "changerequests":
            asked = {
                "requester": Requester(KIRO, KIRO, NAMES[variant:], ()),
                "expires_at": NOW + variant % 2 * HOUR,
            }
            return render_change_request(change_request(round=variant + 1, **asked))["spec"]
        case _:
            return {
                "changeRequest": NAMES[variant],
                "reviewer": name,
                "decision": "Approve",
                "signature": "any",
            }


def shape(snapshot):
    """All of it, with the order in which things of one key came left out; what is derived is asked
    for.
    """
    grouped = (
        {key: sorted(each.meta.name for each in group) for key, group in by.items()}
        for by in (snapshot.rounds, snapshot.approvals)
    )
    people = {
        f"{name}-{variant}": type(snapshot.directory.named(f"{name}-{variant}"))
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
def test_after_any_events_it_says_what_there_is(steps):
    world, followed = World(), ClusterStore("prod-eu-1")
    for document in world.listed("namespaces"):
        followed.apply("namespaces", "ADDED", document)
    for plural, name, variant, remove in steps:
        told = len(world.events)
        there = world.get(plural, name) is not None
        if there and remove:
            world.delete(plural, name)
        elif there:
            spec = spec_of(plural, name, variant)
            world.update(plural, name, lambda document, spec=spec: document.update(spec=dict(spec)))
        elif plural == "namespaces":
            world.create(plural, name, labels={"variant": str(variant)})
        else:
            world.create(plural, name, spec=spec_of(plural, name, variant))
        for kind, what, document in world.events[told:]:
            followed.apply(what, kind, document)
        assert shape(followed.snapshot()) == shape(world.snapshot())
        assert all(queued(followed.snapshot(), now) for now in (NOW - HOUR, NOW, NOW + HOUR))


def queued(snapshot, now):
    """Whether the queues have exactly what a look at every request finds open."""
    queues = (EVERYBODY, of_requester(KIRO), *map(of_identity, NAMES))
    alive = [request for request in snapshot.requests.values() if now < request.expires_at]
    return all(
        sorted(each.meta.name for each in snapshot.queues.open(queue, now))
        == sorted(each.meta.name for each in alive if queue in queues_of(each.requester))
        for queue in queues
    )


def test_a_statement_that_its_fields_do_not_make_is_remembered():
    """No signature counts for such a request; of all others memory keeps no copy."""
    world, store = World(), ClusterStore("prod-eu-1")
    honest = change_request()
    for document in (
        *world.listed("namespaces"),
        world.create("changerequests", "honest", spec=render_change_request(honest)["spec"]),
    ):
        store.apply(
            "changerequests" if "statement" in document["spec"] else "namespaces", "ADDED", document
        )
    forged = render_change_request(
        replace(honest, statement=honest.statement.replace("payments", "staging"))
    )["spec"]
    store.apply("changerequests", "ADDED", world.create("changerequests", "forged", spec=forged))
    requests = store.snapshot().requests
    assert (requests["honest"].statement, requests["forged"].statement) == (
        None,
        forged["statement"],
    )


def test_with_an_object_that_it_cannot_read_it_says_nothing():
    """A field of a newer version may protect more than this replica knows."""
    world, store = World(), ClusterStore("prod-eu-1")
    for document in world.listed("namespaces"):
        store.apply("namespaces", "ADDED", document)
    newer = {"metadata": {"name": "newer", "uid": "u"}, "spec": {**ENVIRONMENT, "later": "x"}}
    store.apply("protectedenvironments", "ADDED", newer)
    with pytest.raises(UnableError, match="protectedenvironments that it cannot read: newer"):
        store.snapshot()
    store.apply("protectedenvironments", "DELETED", newer)
    assert "newer" not in store.snapshot().environments
