import re
from contextlib import nullcontext
from copy import deepcopy
from threading import Lock

import pytest
import yaml

from countersign.__main__ import main
from countersign.api.names import LABEL_ROSTER
from countersign.cli.cluster.kubectl import KubectlError
from countersign.cli.commands import sync
from countersign.cli.registering.agent_setup import build_agent_manifests
from countersign.cli.registering.apply import derive_resource_name
from tests.cli.commands._team import build_binding, build_environment
from tests.support.objects import get_software_key

PENDING = "denied the request: WAITING FOR HUMAN SIGNATURES: some-request. Give this name"
ANN = ("reviewers", "", "ann")
ANNS_AGENT = ("agentidentities", "", "claude-ann")
SECRETS = "countersign-agent-secrets"
LEES_ACCOUNT = {"kind": "ServiceAccount", "namespace": "agents", "name": "claude-lee"}
HAND_MADE_KEY = {"name": "spare", "publicKey": get_software_key("spare").public_key}


def build_person(name, *keys, **fields):
    person = {"name": name, "usernames": [f"{name}@example.com"]}
    if keys:
        person["keys"] = [f"{get_key(key)} {key}" for key in keys]
    return person | fields


def get_key(name):
    return " ".join(get_software_key(name).public_key.split()[:2])


class Company:
    """A roster, and a fake cluster that stores any write for which `deny` returns no error."""

    def __init__(self, file, capsys):
        self.file = file
        self.capsys = capsys
        self.objects = {}
        self.writes = []
        self.deny = lambda _verb, _key, _body: ""
        self.lock = Lock()
        self.shop = {"ann": build_person("ann", "laptop", "desk"), "lee": build_person("lee")}
        self.sre = {"ben": build_person("ben", "ben"), "cem": build_person("cem", "cem")}
        self.teams = {"shop": (["shop"], self.shop), "sre": ([], self.sre)}
        self.helm_teams = set()
        self.put(build_environment("default"))
        for name in ("shop", "vault"):
            self.put({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}})

    def put(self, *documents):
        for document in deepcopy(documents):
            if document["kind"] == "Namespace":
                document["status"] = {"phase": "Active"}
            metadata = document["metadata"]
            plural = derive_resource_name(document).partition(".")[0]
            self.objects[plural, metadata.get("namespace", ""), metadata["name"]] = document

    def run_json(self, _get, kinds, *_flags):
        plurals = [kind.partition(".")[0] for kind in kinds.split(",")]
        items = [document for key, document in self.objects.items() if key[0] in plurals]
        return {"items": deepcopy(items)}

    def run_text(self, verb, _condition, target, _timeout):
        self.send_raw_request(verb, f"/apis/group/v1/agentidentities/{target.partition('/')[2]}")

    def share_login(self):
        return nullcontext()

    def send_raw_request(self, verb, path, body=None):
        if verb == "create":
            path += f"/{body['metadata']['name']}"
        *_, scope, namespace, plural, name = path.split("/")
        key = (plural, namespace if scope == "namespaces" else "", name)
        with self.lock:
            error = self.deny(verb, key, body)
            if verb == "create" and key in self.objects:
                error = "it already exists"
            if error:
                raise KubectlError(error, error)
            self.writes.append((verb, *key))
            if verb == "create":
                self.put(body)
            elif verb == "delete":
                del self.objects[key]
            elif verb == "patch":
                for field, value in deepcopy(body).items():
                    stored = self.objects[key]
                    stored[field] = stored[field] | value if isinstance(value, dict) else value

    def sync(self, status=0, flag="--yes", name="company"):
        teams = [
            {"name": team, "namespaces": namespaces, "people": list(people.values())}
            | {"helm": team in self.helm_teams}
            for team, (namespaces, people) in self.teams.items()
        ]
        self.file.write_text(yaml.safe_dump({"name": name, "agent": "claude", "teams": teams}))
        self.writes.clear()
        actual = main(["sync", str(self.file), flag])
        output = "".join(self.capsys.readouterr())
        assert actual == status, output
        return output

    def get_spec(self, key):
        return self.objects[key]["spec"]

    def list_keys(self, name):
        return [key["name"] for key in self.get_spec(("reviewers", "", name))["keys"]]

    def bind(self, namespace, role, *subjects, name="by-hand", role_kind="ClusterRole"):
        """Adds a binding as an administrator would, and returns its key."""
        kind = "RoleBinding" if namespace else "ClusterRoleBinding"
        self.put(
            {
                "apiVersion": "rbac.authorization.k8s.io/v1",
                "kind": kind,
                "metadata": {"name": name, "namespace": namespace},
                "roleRef": {"kind": role_kind, "name": role},
                "subjects": list(subjects),
            }
        )
        return f"{kind.lower()}s", namespace, name

    def list_helm_namespaces(self, agent):
        return {namespace for _, namespace, _ in self.find(SECRETS) & self.find(agent)}

    def find(self, word):
        return {key for key, document in self.objects.items() if word in str(document)}


@pytest.fixture
def company(monkeypatch, tmp_path, capsys):
    made = Company(tmp_path / "roster.yaml", capsys)
    monkeypatch.setattr(sync, "build_kubectl", lambda *_, **__: made)
    monkeypatch.setattr(sync, "get_context_name", lambda _: "test")
    made.sync()
    return made


def test_people_get_what_add_gives_them(company, capsys):
    commands = [
        ["agent", "claude-ben", "--sponsor=ben@example.com", "-n", "shop", "--helm"],
        [
            "reviewer",
            "ben@example.com",
            f"--keys={get_key('ben')} ben",
            "--team=shop",
            "--team=sre",
        ],
    ]
    company.shop["ben"] = company.sre["ben"]
    company.helm_teams = {"shop"}
    company.sync()
    added = []
    for command in commands:
        assert main(["add", *command, "--dry-run=client"]) == 0
        added += yaml.safe_load_all(capsys.readouterr().out)
    synced = [company.objects[key] for key in company.find("ben")]
    for document in synced:
        document["metadata"].pop("labels", None)
    assert len(synced) == len(added[1:])
    assert [document for document in added[1:] if document not in synced] == []


def test_team_without_namespaces_works_nowhere(company):
    assert not {key for key in company.find("claude-ben") if key[2].startswith("agent-")}


def test_second_run_and_another_order_change_nothing(company):
    company.shop["ann"]["keys"].reverse()
    assert company.sync() == "The cluster matches the roster.\n"
    assert company.writes == []


@pytest.mark.parametrize(("flag", "status"), [("--dry-run=client", 0), ("--context=test", 1)])
def test_plan_is_only_shown_in_a_dry_run_or_without_confirmation(company, flag, status):
    company.shop["ann"]["keys"].pop()
    output = company.sync(status, flag)
    assert output.startswith("ann: remove keys desk\n")
    assert "matches" not in output
    assert company.writes == []


def test_nothing_that_goes_waits_for_an_addition(company):
    company.shop["ann"]["usernames"].append("oidc:ann")
    company.sync()
    expiring = {"publicKey": f"{get_key('desk')} desk", "notAfter": "2099-01-01T00:00:00Z"}
    del company.shop["ann"]
    company.sre["ann"] = build_person("ann", "new")
    company.sre["ann"]["keys"].append(expiring)
    company.deny = lambda _verb, _key, body: PENDING if get_key("new") in str(body) else ""

    assert "Reviewer ann: WAITING FOR HUMAN SIGNATURES: some-request\n" in company.sync(75)
    kept = {"name": "desk", "publicKey": get_key("desk"), "notAfter": expiring["notAfter"]}
    assert company.get_spec(ANN) == {"usernames": ["ann@example.com"], "teams": [], "keys": [kept]}
    assert not company.find("oidc:ann")
    assert ("rolebindings", "shop", "agent-claude-ann") not in company.objects


def test_key_goes_while_the_webhook_denies_every_other_change(company):
    company.sre["ann"] = company.shop.pop("ann")
    company.sre["ann"]["keys"].pop()

    def deny(_verb, key, body):
        return "webhook is down" if key == ANN and list(body["spec"]) != ["keys"] else ""

    company.deny = deny
    company.sync(1)
    assert company.list_keys("ann") == ["laptop"]


def test_what_was_added_by_hand_goes_and_protection_stays(company):
    before = deepcopy(company.objects)
    company.get_spec(ANN).update(teams=["shop", "sre"], confirmingKeys=[HAND_MADE_KEY])
    for places in ({}, {"allowed_namespaces": ["shop", "vault"]}, {"read_namespaces": ["vault"]}):
        people = ["ann@example.com", "eve@example.com"]
        company.put(
            *build_agent_manifests("claude-ann", people, users_who_may_run=people, **places)
        )
    company.put(*build_agent_manifests("claude-ann", people, allowed_namespaces=["shop", "vault"]))
    bot = {"kind": "User", "name": "bot"}
    for spec in (company.get_spec(ANNS_AGENT), before[ANNS_AGENT]["spec"]):
        spec.update(shared=True, subjects=[*spec["subjects"], bot])
    company.sync()
    assert company.get_spec(ANN).pop("confirmingKeys") == []
    assert company.objects == before


def test_objects_of_others_stay_even_with_a_similar_name_or_our_label(company):
    labelled = build_binding("copy", "view", {"kind": "User", "name": "lee@example.com"})
    labelled["metadata"]["labels"] = {LABEL_ROSTER: "company"}
    other_role = build_binding("agent-claude-lee", "edit", {"kind": "User", "name": "x"})
    kiro = build_agent_manifests("kiro", ["lee@example.com"], users_who_may_run=["lee@example.com"])
    company.put(labelled, other_role, *kiro)
    others = company.find("kiro") | company.find("'copy'") | company.find("'edit'")
    del company.shop["lee"]
    company.sync()
    assert company.find("lee") | company.find("kiro") == others


def test_leaver_who_became_a_reviewer_by_hand_loses_the_key(company):
    spec = {"usernames": ["lee@example.com"], "keys": [HAND_MADE_KEY]}
    company.put(company.objects[ANN] | {"metadata": {"name": "lee"}, "spec": spec})
    del company.shop["lee"]
    company.sync()
    assert not company.find("lee")


def test_reviewer_keeps_the_name_that_add_has_chosen(company):
    reviewer = company.objects.pop(ANN)
    company.put(reviewer | {"metadata": {"name": "ann.smith"}})
    company.shop["ann"]["keys"].pop()
    company.sync()
    assert company.list_keys("ann.smith") == ["laptop"]
    assert not company.find("reviewer-ann'")
    del company.shop["ann"]
    company.sync()
    assert not company.find("ann")


def test_leavers_namesake_stays(company):
    spec = {"usernames": ["lee@elsewhere.example.com"], "keys": [HAND_MADE_KEY]}
    company.put(company.objects[ANN] | {"metadata": {"name": "lee"}, "spec": spec})
    del company.shop["lee"]
    company.sync()
    assert company.find("lee") == {("reviewers", "", "lee")}


@pytest.mark.parametrize(("key", "owner"), [(ANN, "other"), (ANN, "ann"), (ANNS_AGENT, "other")])
def test_namesake_is_reported_and_left_alone(company, key, owner):
    for head in (ANN, ANNS_AGENT):
        del company.objects[head]["metadata"]["labels"]
    company.get_spec(key)["usernames" if key == ANN else "sponsors"] = [owner]
    company.shop["ann"]["keys"].pop()
    assert "ann belongs to other usernames" in company.sync(1)
    assert company.writes == []


def test_people_of_another_roster_are_reported_and_left_alone(company):
    company.teams = {"web": (["vault"], {"ann": build_person("ann"), "jo": build_person("jo")})}
    assert "ann is skipped: AgentIdentity claude-ann belongs to the roster company" in company.sync(
        1, name="other"
    )
    assert {name for *_, name in company.writes if "claude-jo" not in name} == set()
    assert ("rolebindings", "vault", "agent-claude-jo") in company.objects


def test_labelled_reviewer_loses_a_key_although_the_agent_is_somebody_elses(company):
    company.objects[ANNS_AGENT]["metadata"]["labels"][LABEL_ROSTER] = "other"
    company.shop["ann"] = build_person("ann", "laptop", "new")
    company.sync(1)
    assert company.writes == [("patch", *ANN)]
    assert company.list_keys("ann") == ["laptop"]


@pytest.mark.parametrize(
    ("denied", "error", "status"),
    [
        (("create", "reviewers"), PENDING, 75),
        (("create", "reviewers"), "REJECTED", 1),
        (("wait", "agentidentities"), "not in force", 1),
    ],
)
def test_joiner_gets_no_permission_too_early_and_a_revert_leaves_nothing(
    company, denied, error, status
):
    before = deepcopy(company.objects)
    company.shop["nia"] = build_person("nia", "nia")
    company.deny = lambda verb, key, _body: error if (verb, key[0]) == denied else ""
    company.sync(status)
    assert {key[0] for key in company.find("nia")} <= {"reviewers", "agentidentities"}
    del company.shop["nia"]
    company.sync()
    assert company.objects == before


def test_replaced_username_loses_its_permissions_while_both_changes_wait(company):
    company.shop["ann"]["usernames"] = ["oidc:ann"]
    company.deny = lambda _verb, key, _body: PENDING if key in (ANN, ANNS_AGENT) else ""
    assert company.sync(75).count("WAITING") == 2
    assert company.find("ann@example.com") == {ANN, ANNS_AGENT}
    assert not company.find("oidc:ann")


def test_addition_is_requested_while_the_removal_of_a_sponsor_waits(company):
    company.get_spec(ANNS_AGENT)["sponsors"].append("eve@example.com")
    company.shop["ann"] = build_person("ann", "laptop", "desk", "new")
    company.deny = lambda *_: PENDING
    assert "Reviewer ann: WAITING" in company.sync(75)


def test_object_that_somebody_else_has_just_deleted_is_no_error(company):
    del company.shop["lee"]

    def delete_first(_verb, key, _body):
        del company.objects[key]
        return "Error from server (NotFound): it is gone"

    company.deny = delete_first
    assert "The cluster matches" in company.sync()


def test_agent_stays_registered_while_it_has_a_permission(company):
    del company.shop["lee"]
    binding = ("rolebindings", "shop", "agent-claude-lee")
    company.deny = lambda _verb, key, _body: PENDING if key == binding else ""
    company.sync(1)
    assert company.find("lee") == {binding, ("agentidentities", "", "claude-lee")}


@pytest.mark.parametrize(
    "change",
    [
        {"status": {"suspension": {"id": "1", "by": "ben", "since": "2026-01-01T00:00:00Z"}}},
        {"spec": {"sponsors": ["ann@example.com"], "subjects": [{"kind": "User", "name": "bot"}]}},
    ],
)
def test_leavers_identity_stays_while_it_restricts_somebody(company, change):
    company.objects[ANNS_AGENT].update(change)
    del company.shop["ann"]
    assert "AgentIdentity claude-ann stays" in company.sync()
    assert company.find("ann") == {ANNS_AGENT}


def test_agent_whose_subject_was_replaced_is_registered_again(company):
    [account] = company.get_spec(ANNS_AGENT)["subjects"]
    bot = {"kind": "User", "name": "bot"}
    company.get_spec(ANNS_AGENT)["subjects"] = [bot]
    company.sync()
    assert company.get_spec(ANNS_AGENT)["subjects"] == [bot, account]


@pytest.mark.parametrize("budget", range(0, 27, 2))
@pytest.mark.parametrize("reverts", [False, True])
def test_interrupted_run_can_be_repeated_or_reverted(company, budget, reverts):
    before = set(company.objects)
    ann = company.shop.pop("ann")
    company.shop["nia"] = build_person("nia", "nia")

    def interrupt(*_):
        if len(company.writes) >= budget:
            raise KeyboardInterrupt

    company.deny = interrupt
    company.sync(130)
    company.deny = lambda *_: ""
    if reverts:
        del company.shop["nia"]
        company.shop["ann"] = ann
    else:
        before = {(kind, place, name.replace("ann", "nia")) for kind, place, name in before}
    company.sync()
    assert set(company.objects) == before


def test_missing_namespace_stops_nothing_else(company):
    company.objects["namespaces", "", "shop"]["status"]["phase"] = "Terminating"
    company.shop["jo"] = build_person("jo")
    del company.shop["lee"]
    assert "There is no namespace shop." in company.sync(1)
    assert not company.find("lee")
    assert ("rolebindings", "agents", "run-claude-jo") in company.objects


def test_missing_namespace_is_named_before_the_question(company, monkeypatch):
    monkeypatch.setattr(sync, "require_confirmation", lambda *_: print("Apply?"))
    company.teams["shop"] = (["shop", "shpo"], company.shop)
    del company.shop["lee"]
    assert "There is no namespace shpo." in company.sync(1, "--context=test").partition("Apply?")[0]
    assert not company.find("lee")


def test_plan_has_one_line_for_each_person(company):
    company.shop["ann"]["keys"][0] = {
        "publicKey": f"{get_key('laptop')} laptop",
        "notAfter": "2099-01-01T00:00:00Z",
    }
    company.teams["vault"] = (["vault"], {"ann": company.shop.pop("ann")})
    company.shop["nia"] = build_person("nia", "nia")
    del company.shop["lee"]
    del company.objects["serviceaccounts", "agents", "claude-ben"]
    assert company.sync(flag="--dry-run=client").splitlines() == [
        "ann: remove teams shop; remove permissions in shop; shorten the validity of keys laptop; "
        "set teams vault; add permissions in vault",
        "ben: update roles and bindings",
        "lee: remove permissions in shop; remove AgentIdentity claude-lee",
        "nia: add AgentIdentity claude-nia, Reviewer nia; set sponsors nia@example.com; "
        "set keys nia; set teams shop; set usernames nia@example.com; add permissions in shop",
    ]


def test_helm_is_allowed_only_in_the_namespaces_of_teams_that_have_it(company):
    company.teams["vault"] = (["vault"], {"lee": company.shop["lee"]})
    company.helm_teams = {"vault"}
    assert "deleting every Secret in vault." in company.sync()
    assert company.list_helm_namespaces("claude-lee") == {"vault"}
    assert company.list_helm_namespaces("claude-ann") == set()
    assert company.sync() == "The cluster matches the roster.\n"
    company.helm_teams = {"shop"}
    assert "lee: remove Helm in vault; add Helm in shop\n" in company.sync()
    assert company.list_helm_namespaces("claude-lee") == {"shop"}


@pytest.mark.parametrize("namespace", ["kube-system", "guards", "guards-history"])
def test_helm_is_denied_in_some_namespaces_and_that_delays_no_removal(company, namespace):
    operator = {"kind": "ServiceAccount", "namespace": "guards", "name": "countersign-operator"}
    company.bind("", "countersign-operator", operator, name="countersign-operator")
    company.put({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": namespace}})
    company.teams["shop"] = (["shop", namespace], company.shop)
    company.helm_teams = {"shop"}
    del company.shop["lee"]
    assert f"may not use Helm in {namespace}," in company.sync(1)
    assert company.list_helm_namespaces("claude-ann") == {"shop"}
    assert not company.find("lee")


@pytest.mark.parametrize(
    ("namespace", "role", "subjects"),
    [
        ("vault", SECRETS, [LEES_ACCOUNT]),
        ("vault", "countersign-agent", [LEES_ACCOUNT, LEES_ACCOUNT]),
        ("vault", "countersign-agent-builtin", [LEES_ACCOUNT]),
        ("", SECRETS, [LEES_ACCOUNT]),
        ("vault", SECRETS, [{"kind": "User", "name": "system:serviceaccount:agents:claude-lee"}]),
        ("agents", SECRETS, [{"kind": "ServiceAccount", "name": "claude-lee"}]),
    ],
)
def test_hand_made_binding_outside_the_agents_namespaces_goes(company, namespace, role, subjects):
    key = company.bind(namespace, role, *subjects)
    assert re.match(r"lee: delete the hand-made \w*RoleBinding/by-hand", company.sync())
    assert company.writes == [("delete", *key)]


@pytest.mark.parametrize("moves", [True, False])
def test_mover_and_leaver_lose_a_hand_made_binding_before_anything_else(company, moves):
    key = company.bind("shop", SECRETS, LEES_ACCOUNT)
    lee = company.shop.pop("lee")
    if moves:
        company.teams["vault"] = (["vault"], {"lee": lee})
    company.deny = lambda _verb, denied, _body: PENDING if denied == key else ""
    company.sync(1)
    assert ("agentidentities", "", "claude-lee") in company.objects
    assert ("rolebindings", "vault", "agent-claude-lee") not in company.objects
    company.deny = lambda *_: ""
    company.sync()
    assert key not in company.objects


@pytest.mark.parametrize(
    ("namespace", "role", "role_kind", "others"),
    [
        ("shop", SECRETS, "ClusterRole", []),
        ("", "countersign-agent-requests", "ClusterRole", []),
        ("vault", "edit", "ClusterRole", []),
        ("vault", SECRETS, "Role", []),
        ("vault", SECRETS, "ClusterRole", [{"kind": "Group", "name": "sre"}]),
        ("vault", SECRETS, "ClusterRole", [LEES_ACCOUNT | {"name": "claude-ann"}]),
    ],
)
def test_agents_other_bindings_stay_and_are_named(company, namespace, role, role_kind, others):
    company.bind(namespace, role, LEES_ACCOUNT, *others, role_kind=role_kind)
    assert re.search(r"binding of claude-lee stays.*/by-hand", company.sync())
    assert company.writes == []


def test_bindings_of_agents_outside_the_roster_are_neither_deleted_nor_named(company):
    company.bind("vault", SECRETS, LEES_ACCOUNT | {"namespace": "ci"}, name="namesake")
    company.bind("vault", SECRETS, LEES_ACCOUNT)
    company.objects["agentidentities", "", "claude-lee"]["metadata"]["labels"][LABEL_ROSTER] = "web"
    assert "Binding" not in company.sync(1)
    assert company.writes == []


def test_binding_of_add_that_names_another_agent_is_repaired_and_not_deleted(company):
    before = deepcopy(company.objects)
    binding = company.objects["rolebindings", "shop", "agent-claude-ann"]
    binding["subjects"] = [LEES_ACCOUNT | {"name": "claude-ben"}]
    company.sync()
    assert company.objects == before


def require_sre(company):
    company.put(build_environment("production", approvals={"required": 2, "teams": ["sre"]}))


def test_misspelt_team_is_held_back_but_its_keys_go(company):
    require_sre(company)
    company.sre["ben"] = build_person("ben", "ben", "old")
    company.sync()
    company.sre["ben"]["keys"].pop()
    company.teams["ser"] = company.teams.pop("sre")
    assert "The teams of ben, cem stay as they are" in company.sync(1)
    assert company.writes == [("patch", "reviewers", "", "ben")]
    assert company.get_spec(("reviewers", "", "ben"))["teams"] == ["sre"]
    assert company.list_keys("ben") == ["ben"]


def test_successor_joins_a_team_before_the_mover_leaves_it(company):
    require_sre(company)
    company.shop["ben"] = company.sre.pop("ben")
    company.sre["ann"] = company.shop.pop("ann")
    assert "The teams of ben stay" in company.sync(1)
    company.sync()
    assert company.get_spec(("reviewers", "", "ben"))["teams"] == ["shop"]


@pytest.mark.parametrize("leaves", [True, False])
def test_keys_and_leavers_go_and_the_lost_quorum_is_named(company, leaves):
    require_sre(company)
    company.sre["ben"]["keys"] = []
    if leaves:
        del company.sre["ben"]
    assert "environment production. Reviewers needed: 2. Left: 1." in company.sync()
    assert not company.find(get_key("ben"))


@pytest.mark.parametrize("keys", [(), ("new",)])
def test_roster_that_would_leave_no_key_changes_nothing(company, keys):
    company.teams = {"shop": (["shop"], {"ann": build_person("ann", *keys)})}
    assert "remove reviewer NAME" in company.sync(1)
    assert company.writes == []


def test_success_follows_from_reading_back(company):
    company.shop["ann"]["keys"].pop()
    company.deny = lambda *_: company.get_spec(("reviewers", "", "ben"))["keys"].append(
        HAND_MADE_KEY
    )
    assert "The cluster has changed meanwhile" in company.sync(1)
