"""The writer tells a name that is taken from a denial by the API server's reason, not its words."""

import pytest
from prometheus_client import CollectorRegistry

from countersign.features.undo.history.creations import CreationLookup
from countersign.features.undo.history.drafts import Draft
from countersign.features.undo.history.entry import (
    CREATE,
    DELETE,
    UPDATE,
    HistoryEntry,
    ObjectLocation,
)
from countersign.features.undo.history.entry_writer import (
    HistoryEntryWriter,
    HistoryWriteFailure,
    create_changes_counter,
)
from countersign.kube.api import ApiError, ConflictError
from tests.features.undo.history._recorded import STORE
from tests.support.objects import NOW
from tests.support.world import MemoryApi, build_api_path

CONFIG_MAPS = build_api_path("configmaps", namespace=STORE)
SECRETS = build_api_path("secrets", namespace=STORE)


async def write_entry(api, operation, **fields):
    place = ObjectLocation("", "v1", "secrets", "payments", "db")
    entry = HistoryEntry("change-1", NOW, NOW, operation, place, **fields)
    counter = create_changes_counter(CollectorRegistry())
    writer = HistoryEntryWriter(api, counter, CreationLookup(api, store=STORE), store=STORE)
    return await writer.write(Draft(entry, b"body", "", {}))


@pytest.mark.parametrize(("operation", "entries"), [(CREATE, 1), (DELETE, 1), (UPDATE, 2)])
async def test_taken_name_is_the_same_creation_or_deletion_but_another_update(operation, entries):
    api = MemoryApi()
    assert await write_entry(api, operation) is None
    assert await write_entry(api, operation) is None
    assert len(api.world.list_collection(CONFIG_MAPS)) == entries


async def test_each_attempt_to_delete_a_crd_gets_an_entry_that_counts_its_objects():
    api = MemoryApi()
    for count in (2, 3):
        assert await write_entry(api, DELETE, object_count=count, sealed=True) is None
    assert len(api.world.list_collection(CONFIG_MAPS)) == 2
    assert len(api.world.list_collection(SECRETS)) == 2


async def test_existing_secret_counts_as_written():
    api = MemoryApi()
    api.world.create("secrets", "change-1", namespace=STORE)
    assert await write_entry(api, UPDATE, sealed=True) is None


@pytest.mark.timeout(20)
@pytest.mark.parametrize("operation", [CREATE, UPDATE])
@pytest.mark.parametrize("collection", [CONFIG_MAPS, SECRETS])
@pytest.mark.parametrize(
    "denial",
    [
        ApiError(403, "denied by a policy: this label already exists", "Forbidden"),
        ConflictError(409, "denied by a webhook: such an object already exists", "Conflict"),
    ],
)
async def test_denial_that_says_already_exists_is_a_failure(operation, collection, denial):
    api = MemoryApi()
    api.failing["POST", collection] = denial
    assert await write_entry(api, operation, sealed=True) == HistoryWriteFailure(denial.status)
