"""Which claims go with an object: cache/owners.py."""

import pytest

from countersign.api.types import Losses, Target
from countersign.cache.owners import Ancestry, claims_under
from tests.cache._owner_chain import Family


async def test_owners_at_any_height():
    family = Family(
        claim1="StatefulSet/db",
        claim2="StatefulSet/db",
        claim3="StatefulSet/other",
        claim4="",
        StatefulSet_db="Database/db",
    )
    for uid in ("StatefulSet/db", "Database/db"):
        found = await family.under(uid)
        assert (found.volumes, found.claims) == (2, ("claim1", "claim2"))
    assert await family.under("Database/none") == Losses(volumes=0)


async def test_a_project_is_its_namespace():
    """OpenShift serves the same object, with its UID, once more as a project."""
    project = Target("project.openshift.io", "v1", "projects", "shop", "", "the-uid")
    home = {"metadata": {"name": "shop", "uid": "the-uid"}}
    claim = {"metadata": {"name": "data", "namespace": "shop", "uid": "another"}}
    family = Family()
    assert await claims_under(
        project, [home], [claim], Ancestry(family.api, family.read)
    ) == Losses(volumes=1, claims=("shop/data",), namespaces=("shop",))


async def test_each_owner_is_read_once():
    family = Family(
        claim1="StatefulSet/db",
        claim2="StatefulSet/db",
        StatefulSet_db="Database/db",
        Database_db="StatefulSet/db",
    )
    assert (await family.under("Database/db")).volumes == 2
    assert sorted(family.reads) == ["Database/db", "StatefulSet/db"]


async def test_scratch_is_nobodys_data():
    family = Family(claim1="Pod/run", Pod_run="StatefulSet/db")
    assert await family.under("StatefulSet/db") == Losses(volumes=0)


@pytest.mark.parametrize("owner", ["Database/db", "Unserved/x"])
async def test_what_cannot_be_read_may_lead_there(owner):
    family = Family(claim1=owner)
    family.secret = {"databases"}
    assert (await family.under("StatefulSet/other")).volumes == 1


@pytest.mark.parametrize(
    "version", ["v1%2Fconfigmaps", "v1?limit=1", "../v1", "apps/v1/deployments", ""]
)
async def test_an_owners_version_is_no_path(version):
    """Anybody may write it, and it would have the operator read a whole collection into its
    memory.
    """
    family = Family()
    reference = {"apiVersion": version, "kind": "ConfigMap", "name": "x", "uid": "u"}
    above = await Ancestry(family.api, family.read).above(
        {"metadata": {"ownerReferences": [reference]}}
    )
    assert above.unclear == (f"ConfigMap of {version} (not an API version)",)


async def test_an_owner_that_is_gone_leads_nowhere():
    family = Family(claim1="Database/db")
    family.object = lambda *_, **__: {"metadata": {"uid": "another of that name"}}
    above = await Ancestry(family.api, family.read).above(
        Family(claim1="Database/db").object("claim1")
    )
    assert (above.owners, above.unclear) == ((), ())


async def test_a_line_without_end_is_not_followed_for_ever():
    line = {f"ConfigMap_{number}": f"ConfigMap/{number + 1}" for number in range(100)}
    family = Family(claim1="ConfigMap/0", **line)
    assert (await family.under("Database/other")).volumes == 1
    assert len(family.reads) == 20


async def test_what_lies_in_no_namespace_takes_whole_namespaces():
    family = Family(shop="Team/a", claim1="", other="")
    found = await family.under("Team/a", kind="teams.example.com", namespaces=("shop", "other"))
    assert (found.volumes, found.claims) == (1, ("shop/claim1",))
    del family.owned_by["claim1"]
    assert (
        await family.under("Team/a", kind="teams.example.com", namespaces=("shop",))
    ).volumes is None, "but no claim: held all the same"
    assert (
        await family.under("Team/b", kind="teams.example.com", namespaces=("shop",))
    ).volumes == 0


async def test_claims_that_a_controller_knows_by_their_label():
    family = Family(claim1="", claim2="")
    target = Target("acid.zalan.do", "v1", "postgresqls", "db", "shop", "u")
    claims = [
        family.object("claim1", labels={"cluster-name": "db"}),
        family.object("claim2", labels={"cluster-name": "other"}),
    ]
    found = await claims_under(target, (), claims, Ancestry(family.api, family.read))
    assert (found.volumes, found.claims) == (1, ("claim1",))
    assert (
        await claims_under(target, (), claims[1:], Ancestry(family.api, family.read))
    ).volumes is None, "there may be others"
