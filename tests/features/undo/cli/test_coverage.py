"""Status 0 needs evidence that deletions were being recorded."""

from datetime import timedelta
from types import SimpleNamespace

import pytest

from countersign.features.undo.cli.verify import coverage as verify
from countersign.features.undo.history.coverage import (
    BEGINNING,
    STALLED,
    Coverage,
    Gap,
    Period,
    build_coverage_config_map,
)
from countersign.kube.errors import CountersignError
from countersign.kube.times import format_time
from tests.features.undo.cli._deletions import (
    PRUNE,
    SHOP,
    attempt,
    create,
    delete,
    delete_namespace,
    list_deletions,
    list_names,
    record_always,
)
from tests.features.undo.cli._history import FORBIDDEN, STORE, TIMEOUT, build
from tests.support.objects import HOUR, KIRO, MINUTE, NOW

GAP = Gap(NOW, NOW + MINUTE, "it failed")
NAMED = f"Deletions from {format_time(NOW)} to "
CAVEAT = "down or slow"


class Webhook:
    """It has served for an hour, and renews the evidence whenever `undo` waits."""

    def __init__(self, shop):
        self.shop = shop
        self.coverage = Coverage()
        self.coverage.unknown = [Period(BEGINNING, NOW - HOUR)]
        self.is_alive = True
        self.renew()

    def renew(self, *gaps):
        now = self.shop.now()
        if self.is_alive:
            self.coverage.gaps += gaps
            self.coverage.checked = now
            self.coverage.served = [Period(NOW - HOUR, now)]
            self.coverage.replicas["a"] = Period(now, now)
            self.shop._store_in_history(build_coverage_config_map(self.coverage, {}))


@pytest.fixture
def webhook(shop, monkeypatch):
    record_always(shop, exclude=["bank"])
    made = Webhook(shop)
    monkeypatch.setattr(verify, "time", SimpleNamespace(sleep=lambda _: made.renew()))
    delete(shop, create(shop, "key"))
    return made


@pytest.mark.parametrize(
    ("gap", "status"),
    [
        (GAP, 1),
        (GAP._replace(namespace="shop"), 1),
        (GAP._replace(namespace="other"), 0),
        (Gap(NOW - 2 * MINUTE, NOW - MINUTE, "earlier"), 0),
    ],
)
@pytest.mark.parametrize("flags", [PRUNE, PRUNE | {"by": "", "all_deletions": True}])
def test_gap_within_since_is_named_and_the_rest_restored(shop, webhook, gap, status, flags):
    webhook.renew(gap)
    assert shop.undo(**flags, dry_run=True) == shop.undo(**flags) == status
    assert (NAMED in shop.shown) == bool(status)
    assert CAVEAT not in shop.shown
    assert list_names(shop) == ["key"]


@pytest.mark.parametrize(("namespace", "status"), [("empty", 1), ("", 1), ("bank", 0)])
def test_gap_counts_without_any_copy_but_only_where_all_is_recorded(
    shop, webhook, namespace, status
):
    webhook.renew(GAP)
    assert shop.undo(namespace=namespace, since=NOW) == status


def test_gap_counts_for_a_named_object_only_if_it_has_dependents(shop, webhook):
    owner = create(shop, "owner")
    dependent = create(shop, "dependent", owner=owner)
    delete(shop, owner)
    delete(shop, dependent, "operator")
    webhook.renew(GAP)
    assert (shop.undo("shop/key"), shop.undo("shop/owner")) == (0, 1)


def test_custom_resource_may_have_lost_all_its_dependents(shop, webhook):
    delete(shop, create(shop, "books", "Ledger"))
    assert shop.undo("shop/books", privileged=True, dry_run=True) == 0
    webhook.renew(GAP)
    assert shop.undo("shop/books", privileged=True) == 1


@pytest.mark.parametrize(("minutes", "status"), [(-10, 0), (-3, 1), (3, 1), (10, 0)])
def test_copy_that_the_namespace_itself_lost_counts_for_minutes(shop, webhook, minutes, status):
    delete_namespace(shop)
    at = shop.time + minutes * MINUTE
    webhook.renew(Gap(at, at, "it failed", "shop"))
    assert shop.undo("shop") == status


def test_namespace_that_is_gone_may_have_had_the_selected_labels(shop, webhook):
    record_always(shop, selector={"matchLabels": {"tier": "production"}})
    shop.add_namespace("other")
    webhook.renew(GAP)
    assert [shop.undo(namespace=name, since=NOW) for name in ("gone", "other")] == [1, 0]


@pytest.mark.parametrize(("seconds", "status"), [(-60, 0), (0, 1), (50, 1), (70, 0)])
def test_gap_counts_until_a_minute_after_a_namespaces_last_copy(shop, webhook, seconds, status):
    delete_namespace(shop)
    at = shop.time + timedelta(seconds=seconds)
    shop.time += HOUR
    webhook.renew(Gap(at, at, "it failed"))
    assert shop.undo("shop") == status


@pytest.mark.parametrize("skew", [timedelta(), HOUR], ids=["same clock", "node is ahead"])
def test_namespace_is_checked_although_none_of_its_contents_was_copied(shop, webhook, skew):
    attempt(shop, SHOP, at=shop.time + skew)
    shop.delete(SHOP, by="")
    webhook.renew(GAP)
    shop.undo("shop")
    assert NAMED in shop.shown


@pytest.mark.parametrize("fault", ["only replica", "other replica", "lost copy", "backlog"])
def test_fault_since_the_last_renewal_is_noticed(shop, webhook, fault):
    if fault == "other replica":
        webhook.coverage.replicas["b"] = Period(shop.time, shop.time)
    webhook.renew()
    if fault == "backlog":
        webhook.coverage.replicas["a"] = Period(NOW, shop.time)
        shop._store_in_history(build_coverage_config_map(webhook.coverage, {}))
    if fault == "lost copy":
        webhook.coverage.gaps.append(GAP)
    webhook.is_alive = fault != "only replica"
    assert shop.undo(**PRUNE) == 1
    assert "may have no copy" in shop.shown


@pytest.mark.usefixtures("webhook")
@pytest.mark.parametrize("error", [FORBIDDEN, TIMEOUT, ""])
def test_unreadable_evidence_is_no_coverage(shop, error):
    if error:
        shop.errors["get", "/coverage"] = error
    else:
        shop.objects["configmaps", STORE, "coverage"]["data"]["coverage"] = "{"
    assert shop.undo(**PRUNE) == 1
    assert list_names(shop) == ["key"]
    assert shop.undo("shop/key") == 0


@pytest.mark.parametrize("why", ["no evidence", "before the evidence"])
def test_time_without_evidence_has_a_caveat_and_status_0(shop, webhook, why):
    since = NOW
    if why == "no evidence":
        del shop.objects["configmaps", STORE, "coverage"]
    else:
        since -= 2 * HOUR
    assert shop.undo(**PRUNE | {"since": since}) == 0
    assert CAVEAT in shop.shown


def test_list_and_unknown_name_mention_the_latest_gaps(shop, webhook):
    assert "may have no copy" not in list_deletions(shop)
    times = [NOW - number * MINUTE for number in range(5)]
    webhook.renew(*(Gap(time, time, "it failed") for time in times))
    listed = list_deletions(shop)
    assert (NAMED in listed, "5 gaps" in listed, listed.count("it failed")) == (True, True, 3)
    with pytest.raises(CountersignError, match=f"(?s)Check the name.*{NAMED}"):
        shop.undo("shop/lost")


@pytest.mark.parametrize(
    ("names", "flags"), [(["shop"], {}), ([], PRUNE), ([], PRUNE | {"all_deletions": True})]
)
def test_after_an_uninstallation_undo_says_to_install_again(shop, names, flags):
    shop.delete(build("ClusterRoleBinding", STORE, ""), by="")
    assert "install it again" in list_deletions(shop)
    with pytest.raises(CountersignError, match="install it again"):
        shop.undo(*names, **flags)


@pytest.mark.parametrize(
    ("minutes", "namespace", "status"),
    [(-6, "*", 0), (-4, "*", 1), (4, "shop", 1), (4, "other", 0), (6, "shop", 0)],
)
def test_without_since_a_gap_fails_only_the_first_undo_of_a_change_near_it(
    shop, webhook, minutes, namespace, status
):
    shop.add_deleted_configmap()
    at = shop.time + minutes * MINUTE
    webhook.renew(Gap(at, at, "it failed", namespace))
    for expected in (status, 0):
        webhook.renew()
        assert shop.undo() == expected
        assert shop.shown.count("it failed") == 1


def test_gap_near_an_agents_change_counts_without_always(shop, webhook):
    shop.add_namespace("bank")
    shop.add_deleted_configmap(namespace="bank")
    webhook.renew(GAP)
    assert shop.undo() == 1


@pytest.mark.parametrize("creator", ["", KIRO])
def test_gap_is_a_warning_if_there_is_nothing_to_undo(shop, webhook, creator):
    create(shop, "new", by=creator)
    webhook.renew(GAP)
    assert (shop.undo(), NAMED in shop.shown) == (0, True)


def test_gap_of_any_namespace_counts_for_a_users_deletions_everywhere(shop, webhook):
    webhook.renew(GAP._replace(namespace="other"))
    assert (shop.undo(by="argo", since=NOW), list_names(shop)) == (1, ["key"])


@pytest.mark.parametrize("name", ["shop/key", "shop/settings", "shop"])
@pytest.mark.parametrize(
    ("hours", "namespace", "warns"), [(1, "*", True), (1, "other", False), (-1, "*", False)]
)
def test_later_gap_may_have_lost_a_newer_version(shop, webhook, name, hours, namespace, warns):
    shop.add_deleted_configmap()
    if name == "shop":
        delete_namespace(shop)
    at = NOW + hours * HOUR
    shop.time += 2 * HOUR
    webhook.renew(Gap(at, at, "it failed", namespace))
    assert (shop.undo(name), "newer version" in shop.shown) == (0, warns)


@pytest.mark.parametrize("cause", [STALLED, "it failed"])
def test_silence_may_be_the_api_servers(shop, webhook, cause):
    webhook.renew(GAP._replace(cause=cause))
    assert ("API server was unavailable" in list_deletions(shop)) == (cause == STALLED)


def test_gaps_are_checked_without_reads_for_each_namespace(shop, webhook, monkeypatch):
    paths = []
    send = shop.send_raw_request
    monkeypatch.setattr(shop, "send_raw_request", lambda *a: paths.append(a[1]) or send(*a))
    counts = []
    for numbers in (range(11), range(11, 22)):
        for number in numbers:
            shop.add_namespace(f"team-{number}")
            shop.delete(shop.create(build("Ledger", "books", f"team-{number}")))
        webhook.renew(GAP)
        paths.clear()
        assert shop.undo(since=NOW, dry_run=True) == 1
        counts.append(sum("environments" in path or path.startswith("/api/v1/") for path in paths))
    assert counts[1] <= counts[0]
