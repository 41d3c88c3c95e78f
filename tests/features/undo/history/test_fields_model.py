"""An agent edits a pod spec at random, then a person does, and the agent's update is reverted.

Each value is unique and names its writer, so the result shows whose work was lost or left.
"""

import re
from copy import deepcopy

from hypothesis import given
from hypothesis import strategies as st

from countersign.features.undo.history.fields import (
    diff_fields,
    has_value_from_before_change,
    revert_field,
    split_list_change_into_items,
)
from tests.support.pod_edits import LISTS, NAMES, VERBS, build_pod_spec, edit_pod_spec


@st.composite
def draw_edits(draw):
    """The first author's, the agent's and the person's. They share few lists, so that they meet."""
    lists = st.sampled_from(draw(st.lists(st.sampled_from(LISTS), min_size=1, max_size=2)))
    additions = st.tuples(st.just("add"), lists, st.sampled_from(NAMES))
    edits = st.tuples(st.sampled_from(VERBS), lists, st.sampled_from(NAMES))
    return (
        draw(st.lists(additions, max_size=3)),
        draw(st.lists(edits, min_size=1, max_size=3)),
        draw(st.lists(additions | edits, min_size=1, max_size=4)),
    )


def edit(pod, writer, edits):
    edited = deepcopy(pod)
    for number, each in enumerate(edits):
        edit_pod_spec(edited["spec"], *each, f"{writer}-{number}")
    return edited


def store(value):
    """The API server returns null for a required list that admission saw as empty."""
    if isinstance(value, dict):
        return {key: store(each) for key, each in value.items()}
    if isinstance(value, list):
        return [store(each) for each in value] or None
    return value


def play(first, agent, person):
    """Returns the first pod, the live one, the reverted one, and the conflicting fields."""
    original = store(edit({"spec": build_pod_spec()}, "first", first))
    admitted = edit(original, "agent", agent)
    live = store(edit(store(admitted), "person", person))
    reverted = deepcopy(live)
    conflicts = []
    for whole in diff_fields(original, admitted):
        for field in split_list_change_into_items(whole):
            before = deepcopy(reverted)
            if not revert_field(reverted, field):
                assert reverted == before
            if not has_value_from_before_change(reverted, field):
                conflicts.append(field)
    return original, live, reverted, conflicts


def find_values(writer, tree):
    return set(re.findall(rf"{writer}-\d+", str(tree)))


@given(draw_edits())
def test_update_that_nobody_followed_is_reverted_whole(edits):
    first, agent, _ = edits
    original, _, reverted, conflicts = play(first, agent, person=[])
    assert (reverted, conflicts) == (original, [])


@given(draw_edits())
def test_what_a_person_wrote_later_stays(edits):
    _, live, reverted, _ = play(*edits)
    assert find_values("person", reverted) == find_values("person", live)


@given(draw_edits())
def test_what_the_agent_wrote_is_reverted_or_reported(edits):
    _, _, reverted, conflicts = play(*edits)
    assert conflicts or not find_values("agent", reverted)
