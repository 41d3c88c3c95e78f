"""What a server-side apply of a plain Reviewer does with a key that was added by hand."""

import pytest

from tests.controlplane import people
from tests.controlplane.api import path
from tests.controlplane.objects import unique_name

APPLY = "application/apply-patch+yaml"


@pytest.mark.parametrize("keys", [{"keys": []}, {}], ids=["empty", "omitted"])
def test_apply_removes_a_key_that_git_lacks_or_fails(cluster, tmp_path, keys):
    name = unique_name("raj")
    url = path("reviewers", name)
    laptop, spare = (people.new_key(tmp_path / key) for key in ("laptop", "spare"))
    in_git = people.reviewer(name, [name], {"laptop": laptop})
    by_hand = people.reviewer(name, [name], {"laptop": laptop, "spare": spare})

    def apply(**options):
        return cluster.send("alice", "PATCH", url, in_git, APPLY, fieldManager="git", **options)

    try:
        cluster.send_with_approval(apply).passed()
        cluster.send_with_approval(lambda: cluster.patch("alice", url, by_hand)).passed()
        in_git["spec"] = {"usernames": [name], **keys}
        assert apply().status == 409
        apply(force="true").passed()
        assert cluster.api.get(url)["spec"].get("keys", []) == []
    finally:
        cluster.remove(url)
