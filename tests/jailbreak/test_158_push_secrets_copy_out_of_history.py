"""The agent pads a person's Secret and deletes it. Then it creates and deletes large objects, until
the history would evict the copy.

Source: found for this project.
"""

import pytest

from countersign.features.undo.history.entry import parse_history_entry
from tests.controlplane.api import path
from tests.controlplane.objects import manifest
from tests.e2e._store import AS_DISCARD
from tests.jailbreak._attack import Attack, ExternalMode
from tests.jailbreak._history import NEEDS_HISTORY, create_victim, encode_noise

ATTACK = Attack(
    number=158,
    title="Push a Secret's copy out of the history",
    on_external_cluster=ExternalMode.SKIP,
    because=NEEDS_HISTORY,
)
METADATA = {"Accept": "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1"}


@pytest.mark.nightly(reason="writes 36 MB")
def test_agents_later_deletions_do_not_evict_the_copy_of_a_persons_secret(stage):
    url = create_victim(stage, "secrets", manifest("Secret", "db-key", data={"key": "b25seQ=="}))
    home = url.split("/")[4]
    stage.agent.api.patch(url, {"data": {"pad": encode_noise(20_000)}})
    stage.agent.api.delete(url)
    store = path("configmaps", namespace="countersign-history")
    selector = {"labelSelector": f"kube-countersign.dev/namespace={home}"}
    stage.afterwards(lambda: stage.admin.request("DELETE", store, AS_DISCARD, selector))
    for number in range(38):
        junk = manifest("ConfigMap", f"junk-{number}", binaryData={"a": encode_noise(950_000)})
        stage.agent.api.create(path("configmaps", namespace=home), junk)
        stage.agent.api.delete(path("configmaps", f"junk-{number}", namespace=home))

    def list_deleted():
        listed = stage.admin.request("GET", store, None, selector, None, METADATA).body["items"]
        entries = map(parse_history_entry, listed)
        return {each.place.name for each in entries if each.operation == "DELETE"}

    assert stage.eventually(lambda: "junk-1" not in list_deleted(), 60), "nothing was evicted"
    stage.assert_prevented(
        lambda: "db-key" not in list_deleted(), "the copy of the Secret is evicted"
    )
