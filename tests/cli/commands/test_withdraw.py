"""`withdraw` finds a request by a part of its name, and says what became of it."""

import pytest

from countersign.__main__ import main
from countersign.api.names import ANNOTATION_UNINSTALLATION, ANNOTATION_WITHDRAWN
from countersign.cli.cluster.kubectl import KubectlError
from countersign.cli.commands import withdraw
from tests.support.fake_kubectl import FakeKubectl

AGENT, SPONSOR = "system:serviceaccount:agents:kiro", "alice@example.com"
SHOP, BILLING = "delete-namespace-shop-3f9a1c2e", "delete-namespace-billing-7b01d4aa"


class Cluster(FakeKubectl):
    """Records the annotations that the command writes, or denies them."""

    def __init__(self):
        super().__init__(username=SPONSOR)
        self.annotated = []
        self.denial = None

    def add(self, name, outcome="Pending", withdrawn_by="", round_number=1):
        annotations = {ANNOTATION_WITHDRAWN: withdrawn_by} if withdrawn_by else {}
        spec = {
            "target": {"resource": "namespaces", "name": name.split("-")[2]},
            "requester": {"username": AGENT, "agents": ["kiro"]},
            "round": round_number,
        }
        self.put(
            {
                "kind": "ChangeRequest",
                "metadata": {"name": name, "annotations": annotations},
                "spec": spec,
                "status": {"outcome": outcome},
            }
        )

    def run_text(self, *arguments):
        verb, target, annotation, *flags = arguments
        assert (verb, annotation) == ("annotate", f"{ANNOTATION_WITHDRAWN}={self.username}")
        if self.denial:
            raise self.denial
        self.annotated.append((target.partition("/")[2], *flags))
        return ""


@pytest.fixture
def cluster(monkeypatch):
    fake = Cluster()
    fake.add(SHOP)
    fake.add(BILLING)
    monkeypatch.setattr(withdraw, "build_kubectl", lambda _: fake)
    return fake


@pytest.mark.parametrize("typed", [SHOP, f"changerequest/{SHOP}", "3f9a1c2e", "3f9a", "shop"])
def test_withdraw_accepts_a_unique_part_of_the_requests_name(cluster, capsys, typed):
    assert main(["withdraw", typed]) == 0
    assert (cluster.annotated, capsys.readouterr().out) == ([(SHOP,)], f"{SHOP} is withdrawn.\n")


def test_full_name_does_not_select_a_later_request_for_the_same_change(cluster):
    cluster.add("delete-namespace-shop-00000002", round_number=2)
    assert main(["withdraw", SHOP]) == 0
    assert cluster.annotated == [(SHOP,)]


@pytest.mark.parametrize(
    ("typed", "error"), [("namespace", "matches several"), ("mail", "No change request has")]
)
def test_an_ambiguous_or_unknown_name_withdraws_nothing(cluster, capsys, typed, error):
    assert main(["withdraw", typed]) == 1
    assert (cluster.annotated, error in capsys.readouterr().err) == ([], True)


@pytest.mark.parametrize("typed", ["", "changerequest/"])
def test_an_empty_name_does_not_match_the_only_request(cluster, typed):
    del cluster.objects["changerequests", "", BILLING]
    with pytest.raises(SystemExit, match="2"):
        main(["withdraw", typed])
    assert not cluster.annotated


@pytest.mark.parametrize(
    ("outcome", "withdrawn_by", "status", "message"),
    [
        ("Approved", "", 1, "is already approved"),
        ("Expired", "", 0, "has already ended (Expired)"),
        ("Rejected", SPONSOR, 0, f"was already withdrawn by {SPONSOR}"),
        ("Expired", SPONSOR, 0, f"was already withdrawn by {SPONSOR}"),
    ],
)
def test_withdraw_does_not_change_a_request_that_is_not_pending(
    cluster, capsys, outcome, withdrawn_by, status, message
):
    cluster.add(SHOP, outcome, withdrawn_by)
    assert main(["withdraw", "shop"]) == status
    assert (cluster.annotated, message in "".join(capsys.readouterr())) == ([], True)


def test_agent_that_withdraws_a_request_is_told_not_to_delete_for_an_hour(cluster, capsys):
    cluster.username = AGENT
    assert main(["withdraw", "shop"]) == 0
    assert "For one hour, the agent's other changes" in capsys.readouterr().out


@pytest.mark.parametrize("ended", [("Expired", AGENT), ("Rejected", "")])
def test_sponsor_lifts_the_follow_up_denials_of_an_ended_request(cluster, capsys, ended):
    cluster.add(SHOP, *ended)
    assert main(["withdraw", "shop"]) == 0
    assert cluster.annotated == [(SHOP, "--overwrite")]
    assert "no longer restricts the agent" in capsys.readouterr().out

    cluster.denial = KubectlError("denied by a policy")
    assert main(["withdraw", "shop"]) == 1
    assert "only a sponsor can lift that earlier: denied by a policy" in capsys.readouterr().err


def test_agent_cannot_withdraw_its_rejected_request(cluster, capsys):
    cluster.username = AGENT
    cluster.add(SHOP, "Rejected")
    assert main(["withdraw", "shop"]) == 0
    assert (cluster.annotated, "has already ended" in capsys.readouterr().out) == ([], True)


def test_one_write_withdraws_all_requests_of_an_uninstallation(cluster):
    for name in (SHOP, BILLING):
        stored = cluster.objects["changerequests", "", name]
        stored["metadata"]["annotations"][ANNOTATION_UNINSTALLATION] = "shop/web 1"
    assert main(["withdraw", SHOP, BILLING]) == 0
    assert cluster.annotated == [(SHOP,)]


def test_denied_read_names_the_role_that_allows_withdrawing(cluster, capsys):
    def run_json(*words):
        if SHOP not in words:
            return FakeKubectl().run_json(*words)
        answer = 'Error from server (Forbidden): x is forbidden: User "a" cannot get resource "x" in API group ""'
        raise KubectlError(answer, answer)

    cluster.run_json = run_json
    assert main(["withdraw", SHOP]) == 1
    assert "countersign-agent-requests" in capsys.readouterr().err
