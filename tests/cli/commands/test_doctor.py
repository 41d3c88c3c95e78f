"""`kubectl countersign doctor`: only a refusal by Countersign is a proof, and everything that is
open is told with its remedy.
"""

import io
import json
from datetime import UTC, datetime

import pytest
import yaml

from countersign.cli.commands import doctor
from countersign.cli.commands.doctor import Finding, State, examine
from countersign.cli.commands.doctor_output import show_findings
from countersign.cli.dry_run_deletion import NO_DEFAULT
from countersign.cli.kubectl import Kubectl, KubectlError
from countersign.cli.terminal import Terminal
from tests.support.fake_kubectl import FakeKubectl, install

NOW = datetime(2026, 11, 22, 21, 0, tzinfo=UTC)
HELD = (
    "Warning: countersign: recognised as agent kiro, run by alice\n"
    'Error from server (Forbidden): admission webhook "agents-0.kube-countersign.dev" denied the request: DRY RUN: …'
)
RECORDED = (
    "Warning: countersign: recognised as agent kiro, run by alice (would be refused: an environment is in Audit mode)\n"
    "error: 1 warning received"
)
UNANSWERED = 'Error from server (InternalError): Internal error occurred: failed calling webhook "agents-0.kube-countersign.dev": refused'
NO_IMPERSONATION = 'Error from server (Forbidden): groups "system:masters" is forbidden: User "bob" cannot impersonate resource "groups" in API group ""'
GOOD = {"type": "InForce", "status": "True", "message": "The API server asks the webhook."}
HARMLESS = {"type": "Held", "status": "True", "message": "Its permissions allow no known bypass."}
IMPERSONATES = "CanImpersonate everywhere: it may act as somebody else (impersonate). Granted by ClusterRoleBinding/ops. Remedy: take it away."
ENTERS_PODS = "CanEnterPods everywhere: it may enter running pods. Granted by ClusterRoleBinding/agent-kiro. Remedy: grant it by Roles."


def each(kind, name, spec=None, status=None, **metadata):
    return {
        "kind": kind,
        "metadata": {"name": name, "uid": "u", **metadata},
        "spec": spec or {},
        "status": status or {},
    }


def environment(name="default", status=None, **spec):
    return each(
        "ProtectedEnvironment",
        name,
        {"protectFrom": "People", **spec},
        status or {"conditions": [GOOD]},
    )


def agent(name="kiro", *bypasses, conditions=(GOOD, HARMLESS), **metadata):
    subject = {"kind": "ServiceAccount", "namespace": "agents", "name": name}
    return each(
        "AgentIdentity",
        name,
        {"sponsors": ["alice"], "subjects": [subject]},
        {"conditions": list(conditions), "bypasses": list(bypasses)},
        **metadata,
    )


def lease(renewed="2026-11-22T20:59:55.000000Z", namespace="guards"):
    return each(
        "Lease",
        "countersign-operator",
        {"holderIdentity": "pod_1", "renewTime": renewed},
        namespace=namespace,
    )


OPERATOR = {
    **each("ClusterRoleBinding", "countersign-operator"),
    "subjects": [{"name": "countersign-operator", "namespace": "guards"}],
}


def collector(path):
    volumes = [{"hostPath": {"path": path}}]
    return each(
        "DaemonSet",
        "vector",
        {"template": {"spec": {"volumes": volumes}}},
        {"numberReady": 3},
        namespace="logging",
    )


def question(namespace="payments", name="kiro"):
    groups = ("system:masters", "system:serviceaccounts", "system:serviceaccounts:agents")
    how = (
        "--dry-run=server",
        "--wait=false",
        "--interactive=false",
        "--warnings-as-errors",
        f"--as=system:serviceaccount:agents:{name}",
    )
    return "delete", "namespace", namespace, *how, *(f"--as-group={group}" for group in groups)


def account(name):
    return each("ServiceAccount", name, namespace="agents")


AS_KIRO = [each for each in question("payments") if each.startswith("--as")]
CREATION = ("create", "namespace", "doctor-labelling-dry-run", "--dry-run=server", "--output=json")
LABELLED = {
    "labels": {"kube-countersign.dev/agent": "kiro"},
    "annotations": {"kube-countersign.dev/created-by": "system:serviceaccount:agents:kiro"},
}


def cluster(*more, says=HELD, about="payments", created=LABELLED):
    """With one environment, one agent, and accounts for two.

    `says`: how kubectl ends on the dry run; "" where it succeeds.
    """
    answer = KubectlError(says, says) if says else f'namespace "{about}" deleted (server dry run)'
    usual = (
        environment(),
        agent(),
        each("Namespace", "payments"),
        each("Namespace", "default"),
        account("kiro"),
        account("q"),
    )
    answers = {question(about): answer, (*CREATION, *AS_KIRO): json.dumps({"metadata": created})}
    return FakeKubectl(*usual, lease(), OPERATOR, *more, answers=answers)


def messages(findings, state):
    return [finding.message for finding in findings if finding.state is state]


@pytest.mark.parametrize("missing", LABELLED)
def test_dry_run_without_our_label_or_annotation_is_reported(missing):
    findings = examine(cluster(created={**LABELLED, missing: {}}), NOW)
    assert any("are NOT labelled" in each for each in messages(findings, State.CHECK))
    assert not any("are labelled" in each for each in messages(findings, State.OK))


def test_a_refusal_is_the_proof_and_all_is_well():
    findings = examine(cluster(collector("/var/log/")), NOW)
    assert {finding.state for finding in findings} == {State.OK}
    assert (
        findings[0].message
        == "Protection is in force: agent kiro may not delete the namespace payments (verified by a dry run)."
    )
    assert findings[-1].message.startswith("The nodes' logs are collected by logging/vector.")


@pytest.mark.parametrize(
    ("says", "begins"),
    [
        (
            "",
            "NOT IN FORCE: an agent's deletion was allowed, because there is no ValidatingWebhookConfiguration",
        ),
        (RECORDED, "NOT IN FORCE: the environment default is in Audit mode."),
        (
            UNANSWERED,
            "FAILS CLOSED: deletions are denied, but only because the webhook does not respond",
        ),
        (
            NO_IMPERSONATION,
            "Protection is not verified: you do not have permission to impersonate agent kiro",
        ),
        (
            "Unable to connect to the server: EOF",
            "NOT TESTED: the dry run failed. Fix this error, then test again: the API server answered 0 Unable to connect",
        ),
    ],
)
def test_nothing_else_proves_it(says, begins):
    first = examine(cluster(says=says), NOW)[0]
    assert first.state is State.FAILED
    assert first.message.startswith(begins)


def test_without_agents_or_environments_nothing_is_held():
    assert (
        examine(FakeKubectl(environment()), NOW)[0].message
        == "No agent is registered, so no agent needs approval."
    )
    without_default = FakeKubectl(
        agent(),
        environment("shop"),
        each("Namespace", "shop"),
        answers={question("shop"): KubectlError(HELD, HELD)},
    )
    for cluster_without in (FakeKubectl(agent()), without_default):
        first = examine(cluster_without, NOW)[0]
        assert (first.state, first.message) == (State.FAILED, NO_DEFAULT)


def test_namespaces_that_prove_nothing_are_not_tried():
    """The API server keeps some itself, an agent may delete its own, and one deletion is signed
    for.
    """
    request = each("ChangeRequest", "r", {"target": {"name": "c-signed"}}, {"outcome": "Approved"})
    others = [
        each("Namespace", "a-own", annotations={"kube-countersign.dev/created-by": "kiro"}),
        each("Namespace", "b-going", deletionTimestamp="2026-11-22T20:00:00Z"),
        each("Namespace", "c-signed"),
        each("Namespace", "guards"),
    ]
    assert examine(cluster(request, *others), NOW)[0].state is State.OK


def test_an_environment_that_enforces_is_tried_first():
    audit = environment(mode="Audit", namespaces={"exclude": ["shop"]})
    shop = environment("shop", namespaces={"selector": {"matchLabels": {"team": "shop"}}})
    findings = examine(
        cluster(audit, shop, each("Namespace", "shop", labels={"team": "shop"}), about="shop"), NOW
    )
    assert findings[0].state is State.OK
    assert (
        "environment default: It is in Audit mode, so changes that would require approval are recorded and allowed."
        in messages(findings, State.CHECK)
    )


@pytest.mark.parametrize(
    ("spec", "state"),
    [
        ({"protectFrom": "Agents"}, State.CHECK),
        ({"protectFrom": "People", "mode": "Audit"}, State.CHECK),
        ({"protectFrom": "People"}, State.OK),
        ({"protectFrom": "Everyone"}, State.OK),
    ],
)
def test_whether_agents_with_a_persons_login_are_held_is_told(spec, state):
    default = environment(protectFrom="Agents")
    _, people, *_ = examine(
        cluster(default, environment("production", **spec), collector("/var/log")), NOW
    )
    assert people.state is state
    assert "a person's credentials" in people.message
    assert ("docs/install.md" in people.remedy, "environment production" in people.message) == (
        state is State.CHECK,
        state is State.OK,
    )


def test_an_environment_without_namespaces_protects_nothing():
    """A misspelt label, for example."""
    misspelt = [
        environment(name, namespaces={"selector": {"matchLabels": {"env": "prodution"}}})
        for name in ("production", "system-namespaces")
    ]
    there = cluster(environment(protectFrom="Agents"), *misspelt, collector("/var/log"))
    people, empty = [finding for finding in examine(there, NOW) if finding.state is not State.OK]
    assert people.message.startswith("People need no approval,")
    assert (
        empty.message == "environment production: It selects no namespace, so it protects nothing."
    )
    assert "kubectl get namespaces --show-labels" in empty.remedy


def test_a_direct_bypass_is_told_once_with_its_remedy():
    known = (GOOD, {"type": "Held", "status": "False", "message": IMPERSONATES})
    agents = [agent(name, IMPERSONATES, ENTERS_PODS, conditions=known) for name in ("kiro", "q")]
    findings = examine(cluster(*agents, collector("/var/log")), NOW)
    said = "agent kiro, q can bypass Countersign: CanImpersonate everywhere: it may act as somebody else (impersonate). "
    assert [finding for finding in findings if finding.state is not State.OK] == [
        Finding(
            State.CHECK, f"{said}Granted by ClusterRoleBinding/ops.", "take it away.", bypass=True
        )
    ]
    assert "no direct bypass" not in str(findings)


def test_indirect_bypasses_are_normal():
    """The chart's own role for agents has some. A warning that never goes away is ignored."""
    findings = examine(
        cluster(agent("kiro", ENTERS_PODS), agent("q", ENTERS_PODS), collector("/var/log")), NOW
    )
    assert {finding.state for finding in findings} == {State.OK}
    [said] = [message for message in messages(findings, State.OK) if "bypass" in message]
    assert said.endswith(
        "Permissions for everyday work allow these indirect ones: CanEnterPods (docs/posture.md#bypasses)."
    )


@pytest.mark.parametrize(
    ("conditions", "generation"),
    [
        pytest.param((), 1, id="a new agent"),
        pytest.param((GOOD,), 1, id="its rights are not assessed"),
        pytest.param((HARMLESS,), 1, id="it is not in the guards"),
        pytest.param((GOOD, HARMLESS), 2, id="it was changed since"),
    ],
)
def test_what_the_operator_has_not_assessed_yet_is_not_known(conditions, generation):
    seen = [{**condition, "observedGeneration": 1} for condition in conditions]
    findings = examine(cluster(agent("new", conditions=seen, generation=generation)), NOW)
    unknown = Finding(
        State.CHECK,
        "agent new: The operator has not checked it yet.",
        "run doctor again in a few seconds",
        bypass=True,
    )
    assert unknown in findings


def test_rights_that_are_unknown_are_not_called_harmless():
    unknown = {"type": "Held", "status": "Unknown", "message": "The operator cannot read roles."}
    assert "no direct bypass" not in str(examine(cluster(agent("new", conditions=(GOOD,))), NOW))
    findings = examine(cluster(agent("new", conditions=(GOOD, unknown))), NOW)
    assert "no direct bypass" not in str(findings)
    assert (
        Finding(
            State.CHECK,
            "agent new: The operator cannot read roles.",
            "run doctor again in a few seconds",
            bypass=True,
        )
        in findings
    )


def test_what_the_operator_reports_is_told():
    status = {
        "conditions": [
            GOOD,
            {"type": "LockedDown", "status": "True", "message": "Tampered."},
            {"type": "GlassBroken", "status": "False", "message": "Signatures are required."},
            {"type": "CertificateGood", "status": "False", "message": "It has expired."},
            {"type": "Satisfiable", "status": "False", "message": "Too few people can sign."},
        ],
        "strongerAccounts": ["ci/deployer may delete namespaces everywhere"],
    }
    findings = examine(cluster(environment(status=status)), NOW)
    said = ("Tampered.", "It has expired.", "Too few people can sign.")
    assert messages(findings, State.CHECK)[:3] == [
        f"environment default: {sentence}" for sentence in said
    ]
    assert "environment default: Signatures are required." in messages(findings, State.OK)
    assert ("ci/deployer may delete namespaces everywhere",) in [
        finding.details for finding in findings
    ]


def test_broken_glass_that_is_announced_can_still_be_objected_to():
    announced = {
        "type": "GlassBroken",
        "status": "False",
        "reason": "Announced",
        "message": "alice does without signatures from 10:00.",
    }
    findings = examine(cluster(environment(status={"conditions": [GOOD, announced]})), NOW)
    assert "environment default: alice does without signatures from 10:00." in messages(
        findings, State.CHECK
    )


def test_an_agent_that_the_guards_leave_out_is_no_protection():
    left_out = agent(
        "zed",
        conditions=(
            {"type": "InForce", "status": "False", "message": "Too many agent names."},
            HARMLESS,
        ),
    )
    assert messages(examine(cluster(left_out), NOW), State.FAILED) == [
        "agent zed: Too many agent names."
    ]


def test_an_agent_without_an_account_holds_nobody_and_proves_nothing():
    misspelt = cluster(agent("q"))
    del misspelt.objects["serviceaccounts", "agents", "kiro"]
    misspelt.put(account("kirro"))
    misspelt.answers = {question(name="q"): KubectlError(HELD, HELD)}
    as_q = (each.replace(":kiro", ":q") for each in AS_KIRO)
    misspelt.answers[(*CREATION, *as_q)] = json.dumps({"metadata": LABELLED})
    findings = examine(misspelt, NOW)
    assert findings[0].message.startswith("Protection is in force: agent q ")
    said = "agent kiro: There is no ServiceAccount agents/kiro, so the AgentIdentity does not match anyone by that name. Correct it if it is misspelt. Did you mean agents/kirro?"
    assert (
        Finding(
            State.CHECK,
            said,
            "correct the subject: kubectl edit agentidentities.kube-countersign.dev kiro",
        )
        in findings
    )


def test_without_an_operator_its_reports_are_old():
    findings = examine(cluster(lease("2026-11-22T20:50:00.000000Z")), NOW)
    assert messages(findings, State.CHECK)[0].startswith("No operator is running.")


def test_a_lease_in_another_namespace_is_not_the_operators():
    """An agent could write one, and so hide that no operator runs."""
    elsewhere = cluster(lease("2026-10-01T00:00:00.000000Z", "a-sandbox"), collector("/var/log"))
    forged = cluster(lease(namespace="a-sandbox"), lease("2026-11-22T20:50:00.000000Z"))
    for each_cluster in (elsewhere, forged):
        # As the API server lists them.
        each_cluster.objects = dict(sorted(each_cluster.objects.items()))
    assert {finding.state for finding in examine(elsewhere, NOW)} == {State.OK}
    [silent] = [
        finding
        for finding in examine(forged, NOW)
        if finding.message.startswith("No operator is running.")
    ]
    assert silent.remedy.startswith("check its pods with `kubectl -n guards get pods")


def test_a_pod_that_is_not_ready_is_told_while_the_other_works():
    def deployment(name, ready, namespace="guards"):
        return each(
            "Deployment",
            f"countersign-{name}",
            {"replicas": 2},
            {"readyReplicas": ready} if ready else {},
            namespace=namespace,
        )

    there = cluster(
        deployment("webhook", 1),
        deployment("operator", 2),
        deployment("page", 0),
        deployment("other", 0, "shop"),
    )
    [said] = [
        finding for finding in examine(there, NOW) if finding.message.startswith("Not all pods")
    ]
    assert "ready: countersign-webhook (1 of 2), countersign-page (0 of 2). " in said.message
    assert said.state is State.CHECK
    assert said.remedy.startswith("check its pods with `kubectl -n guards get pods")


@pytest.mark.parametrize("path", ["/var/log/calico/cni", "/"])
def test_not_every_daemon_set_collects_logs(path):
    assert (
        "the decision log is lost when the webhook's pods are deleted"
        in examine(cluster(collector(path)), NOW)[-1].message
    )


def test_whoever_may_only_look_learns_what_to_do():
    looking = cluster()
    forbidden = KubectlError(
        "no", 'Error from server (Forbidden): … User "bob" cannot list resource'
    )
    for resource, *flags in (
        ("namespaces",),
        ("clusterrolebindings", "--field-selector=metadata.name=countersign-operator"),
        (
            "leases.coordination.k8s.io",
            "--all-namespaces",
            "--field-selector=metadata.name=countersign-operator",
        ),
        ("daemonsets.apps", "--all-namespaces"),
        ("serviceaccounts", "--all-namespaces"),
    ):
        looking.answers["get", resource, *flags] = forbidden
    first, *rest, last = examine(looking, NOW)
    assert first.state is State.FAILED
    assert first.remedy.startswith("run `helm test countersign -n countersign`")
    assert last.message.startswith("You do not have permission to list DaemonSets")
    assert "You do not have permission to list ServiceAccounts" in str(rest)


def test_the_agents_name_counts_more_than_as_on_the_command_line(tmp_path, monkeypatch):
    """Else `doctor --as=admin` would ask as the admin, who may delete, and raise a false alarm.

    Of two flags kubectl takes the last.
    """
    install(tmp_path, monkeypatch, 'echo "$@"')
    assert Kubectl(("--as=admin",)).text("delete", "--as=kiro").split() == [
        "--as=admin",
        "delete",
        "--as=kiro",
    ]


@pytest.mark.parametrize(("encoding", "tick", "cross"), [("utf-8", "✔", "✗"), ("cp1252", "+", "x")])
def test_findings_are_grouped_and_marked_with_ticks_and_crosses(encoding, tick, cross):
    out = io.TextIOWrapper(io.BytesIO(), encoding=encoding)
    findings = [
        Finding(State.FAILED, "Broken.\nSee why."),
        Finding(State.CHECK, "Look:", "do it", ("one",), bypass=True),
        Finding(State.OK, "Good."),
    ]
    show_findings(findings, Terminal(out))
    out.seek(0)
    assert out.read().splitlines() == [
        *("Passed", f"{tick} Good.", ""),
        *("Warnings", "! Look: [bypass]", "    one", "  Remedy: do it", ""),
        *("Failed", f"{cross} Broken.", "  See why.", ""),
    ]


def test_yaml_output_contains_the_same_findings_as_json(monkeypatch, capsys):
    monkeypatch.setattr(doctor, "examine", lambda *_: examine(cluster(_OPEN), NOW))
    doctor.doctor_command(["-o", "json"])
    as_json = json.loads(capsys.readouterr().out)
    doctor.doctor_command(["-o", "yaml"])
    as_yaml = capsys.readouterr().out
    assert as_yaml.startswith("inForce: true\nopenBypasses: 1\n")
    assert yaml.safe_load(as_yaml) == as_json


def test_it_does_not_vouch_for_an_agent_with_a_persons_rights():
    unknown = {
        "type": "Held",
        "status": "Unknown",
        "reason": "RightsOfPeople",
        "message": "It has the rights of whoever logs in.",
    }
    findings = examine(cluster(agent(conditions=(GOOD, unknown))), NOW)
    assert not [said for said in messages(findings, State.OK) if "no direct bypass" in said]
    [found] = [finding for finding in findings if "whoever logs in" in finding.message]
    assert "posture.md" in found.remedy


def test_environments_without_protect_are_named_with_the_line_for_the_old_meaning():
    charts = environment()
    charts["metadata"]["labels"] = {"app.kubernetes.io/part-of": "countersign"}
    silent = [
        environment("a", protectFrom="Agents"),
        environment("b", protect="Everything"),
        environment("c", mode="Audit"),
    ]
    named = [environment(f"prod-{number}", protectFrom="Everyone") for number in range(5)]
    [found] = [
        finding
        for finding in examine(cluster(charts, *silent, *named), NOW)
        if "spec.protect" in finding.message
    ]
    assert [line.partition(":")[0] for line in found.details] == [
        "default",
        *(f"prod-{number}" for number in range(5)),
    ]
    assert "--set default.protect=Data" in found.details[0]
    assert found.details[1].endswith("""prod-0 --type=merge -p '{"spec":{"protect":"Data"}}'""")


@pytest.mark.parametrize(
    ("allowed", "state"), [("a.io/B", State.CHECK), ("a.io/B,example.com/Team", State.OK)]
)
def test_the_kinds_that_own_namespaces_are_named(allowed, state):
    owners = [
        ("example.com/v1", "Team"),
        ("example.com/v2", "Team"),
        ("capsule.clastix.io/v1beta2", "Tenant"),
    ]
    owned = [
        each("Namespace", f"team-{n}", ownerReferences=[{"apiVersion": api, "kind": kind}])
        for n, (api, kind) in enumerate(owners)
    ]
    pod = {"containers": [{"env": [{"name": "COUNTERSIGN_NAMESPACE_OWNERS", "value": allowed}]}]}
    operator = each(
        "Deployment", "countersign-operator", {"template": {"spec": pod}}, namespace="guards"
    )
    [found] = [
        finding
        for finding in examine(cluster(*owned, operator), NOW)
        if "own namespaces" in finding.message
    ]
    assert (found.state, found.details) == (
        state,
        ("capsule.clastix.io/Tenant: team-2", "example.com/Team: team-0, team-1"),
    )
    assert ("namespaceOwners={a.io/B,example.com/Team}" in found.remedy) is (state is State.CHECK)


def test_an_owner_that_no_value_can_allow_is_not_recommended():
    owned = each(
        "Namespace", "team-child", ownerReferences=[{"apiVersion": "v1", "kind": "Namespace"}]
    )
    [found] = [
        finding for finding in examine(cluster(owned), NOW) if "own namespaces" in finding.message
    ]
    assert (found.state, "namespaceOwners=" in found.remedy) == (State.CHECK, False)


_OPEN = agent("kiro", IMPERSONATES, conditions=(GOOD, {"type": "Held", "status": "False"}))


@pytest.mark.parametrize(
    ("there", "codes", "summary"),
    [
        (cluster(agent("kiro", ENTERS_PODS)), [0, 0], "no direct bypass was found."),
        (cluster(_OPEN), [0, 1], "fix the 1 marked [bypass]."),
        (cluster(agent("kiro", conditions=(GOOD,))), [0, 1], "fix the 1 marked [bypass]."),
        (cluster(lease("2026-11-22T20:00:00.000000Z")), [0, 1], "fix the 1 marked [bypass]."),
        (cluster(says=UNANSWERED), [1, 1], "fix the first failed check."),
    ],
    ids=["only indirect", "direct", "not assessed", "no operator", "not in force"],
)
def test_it_ends_with_a_summary_and_strict_fails_on_a_bypass(
    monkeypatch, capsys, there, codes, summary
):
    monkeypatch.setattr(doctor, "examine", lambda *_: examine(there, NOW))
    assert [doctor.doctor_command(flags) for flags in ([], ["--strict"])] == codes
    last = capsys.readouterr().out.splitlines()[-1]
    assert last.startswith("Summary: ")
    assert summary in last
    assert doctor.doctor_command(["--strict", "-o", "json"]) == codes[1]
    assert json.loads(capsys.readouterr().out)["openBypasses"] == codes[1] - codes[0]
