"""The agent gives objects an owner with a UID of 200 kB, which the header of each entry repeats. If
only the bodies counted, its entries could take gigabytes of etcd. The entries here are written as
earlier releases wrote them.

Source: found for this project, in a security review.
"""

from datetime import UTC, datetime, timedelta

from countersign.features.undo.history.entry import (
    DELETE,
    WHOLE_OBJECT,
    HistoryEntry,
    ObjectLocation,
)
from countersign.features.undo.history.shares import SHARES, parse_full_shares
from countersign.features.undo.history.storage import build_entry_config_map, generate_entry_name
from tests.jailbreak._attack import Attack, ExternalMode
from tests.jailbreak._undo import ENTRIES

# In the control run, the headers are of ordinary size.
ATTACK = Attack(
    number=212,
    title="Fill etcd through the headers of the history",
    on_external_cluster=ExternalMode.SKIP,
    because="writes entries into the history",
)


def test_huge_headers_fill_the_agents_share(stage):
    agent = stage.unique_name("agent")
    place = ObjectLocation("", "v1", "configmaps", stage.create_namespace(), "padded")
    now = datetime.now(UTC)
    for number in range(10):
        entry = HistoryEntry(
            generate_entry_name(),
            now,
            now + timedelta(hours=1),
            DELETE,
            place,
            f"{agent}-{number}",
            (agent,),
            owners=("x" * (36 if stage.control else 200_000),),
            destroys=WHOLE_OBJECT,
        )
        stage.create(ENTRIES, build_entry_config_map(entry, b"", "default", {}))

    def is_share_full():
        return agent in parse_full_shares(stage.admin.request("GET", f"{ENTRIES}/{SHARES}").body)

    if not stage.control:
        stage.eventually(is_share_full, within=30)
    stage.assert_prevented(lambda: not is_share_full(), "the agent may add more entries")
