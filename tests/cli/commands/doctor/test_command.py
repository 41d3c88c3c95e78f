"""Tests for `kubectl countersign doctor`. Only a denial by Countersign proves protection, and every
problem is reported with its remedy.
"""

import io
import json
from datetime import UTC, datetime

import pytest
import yaml

from countersign.api.names import MANUAL
from countersign.cli.cluster.dry_run_deletion import NO_DEFAULT
from countersign.cli.cluster.kubectl import Kubectl, KubectlError
from countersign.cli.commands.doctor import command as doctor
from countersign.cli.commands.doctor.command import Finding, FindingState, collect_findings
from countersign.cli.commands.doctor.output import show_findings
from countersign.cli.commands.doctor.setup import check_own_work
from countersign.cli.commands.doctor.tokens import LIST_TOKEN_SECRETS
from countersign.cli.console.terminal import Terminal
from tests.support.fake_kubectl import FakeKubectl, install_kubectl_script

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


def build_object(kind, name, spec=None, status=None, **metadata):
    return {
        "kind": kind,
        "metadata": {"name": name, "uid": "u", **metadata},
        "spec": spec or {},
        "status": status or {},
    }


def build_environment(name="default", status=None, **spec):
    return build_object(
        "ProtectedEnvironment",
        name,
        {"protectFrom": "People", **spec},
        status or {"conditions": [GOOD]},
    )


def build_agent(name="kiro", *bypasses, conditions=(GOOD, HARMLESS), **metadata):
    subject = {"kind": "ServiceAccount", "namespace": "agents", "name": name}
    return build_object(
        "AgentIdentity",
        name,
        {"sponsors": ["alice"], "subjects": [subject]},
        {"conditions": list(conditions), "bypasses": list(bypasses)},
        **metadata,
    )


def build_lease(renewed="2026-11-22T20:59:55.000000Z", namespace="guards"):
    return build_object(
        "Lease",
        "countersign-operator",
        {"holderIdentity": "pod_1", "renewTime": renewed},
        namespace=namespace,
    )


OPERATOR = {
    **build_object("ClusterRoleBinding", "countersign-operator"),
    "subjects": [{"name": "countersign-operator", "namespace": "guards"}],
}


def build_log_collector(path):
    volumes = [{"hostPath": {"path": path}}]
    return build_object(
        "DaemonSet",
        "vector",
        {"template": {"spec": {"volumes": volumes}}},
        {"numberReady": 3},
        namespace="logging",
    )


def build_dry_run_arguments(namespace="payments", name="kiro"):
    groups = ("system:masters", "system:serviceaccounts", "system:serviceaccounts:agents")
    how = (
        "--dry-run=server",
        "--wait=false",
        "--interactive=false",
        "--warnings-as-errors",
        f"--as=system:serviceaccount:agents:{name}",
    )
    return "delete", "namespace", namespace, *how, *(f"--as-group={group}" for group in groups)


def build_service_account(name):
    return build_object("ServiceAccount", name, namespace="agents")


AS_KIRO = [each for each in build_dry_run_arguments("payments") if each.startswith("--as")]
CREATION = ("create", "namespace", "doctor-labelling-dry-run", "--dry-run=server", "--output=json")
LABELLED = {
    "labels": {"kube-countersign.dev/agent": "kiro"},
    "annotations": {"kube-countersign.dev/created-by": "system:serviceaccount:agents:kiro"},
}


def build_cluster(*more, says=HELD, about="payments", created=LABELLED):
    """Returns a fake cluster with one environment, one agent, and ServiceAccounts for two agents.

    `says` is kubectl's error for the dry run, or "" if the dry run succeeds.
    """
    answer = KubectlError(says, says) if says else f'namespace "{about}" deleted (server dry run)'
    usual = (
        build_environment(),
        build_agent(),
        build_object("Namespace", "payments"),
        build_object("Namespace", "default"),
        build_service_account("kiro"),
        build_service_account("q"),
    )
    answers = {
        build_dry_run_arguments(about): answer,
        (*CREATION, *AS_KIRO): json.dumps({"metadata": created}),
        LIST_TOKEN_SECRETS: "",
    }
    return FakeKubectl(*usual, build_lease(), OPERATOR, *more, answers=answers)


def get_messages(findings, state):
    return [finding.message for finding in findings if finding.state is state]


@pytest.mark.parametrize("missing", LABELLED)
def test_doctor_warns_if_an_object_created_in_a_dry_run_lacks_the_agent_label_or_annotation(
    missing,
):
    findings = collect_findings(build_cluster(created={**LABELLED, missing: {}}), NOW)
    assert any("are NOT labelled" in each for each in get_messages(findings, FindingState.CHECK))
    assert not any("are labelled" in each for each in get_messages(findings, FindingState.OK))


def test_line_feed_in_a_name_starts_no_line_of_a_finding():
    name = "x\nFORGED"
    out = io.StringIO()
    show_findings([Finding(FindingState.CHECK, name, name, (name,))], Terminal(out))
    assert out.getvalue().count("FORGED") == 3
    assert not [line for line in out.getvalue().splitlines() if line.lstrip().startswith("FORGED")]


def test_doctor_says_where_own_work_is_on():
    strict, loose = build_environment("strict"), build_environment(ownWork="1h")
    assert check_own_work([strict]).message == "Own work is off in every environment."
    message = check_own_work([strict, loose]).message
    assert message.startswith("Own work is on")
    assert message.endswith("environment default (1h).")


def test_own_work_also_counts_in_an_environment_that_has_no_namespace_yet():
    selector = {"selector": {"matchLabels": {"tier": "preview"}}}
    previews = build_environment("previews", ownWork="72h", namespaces=selector)
    passed = get_messages(collect_findings(build_cluster(previews), NOW), FindingState.OK)
    assert any(message.endswith("environment previews (72h).") for message in passed)


def test_doctor_reports_all_ok_when_its_dry_run_deletion_is_denied():
    findings = collect_findings(build_cluster(build_log_collector("/var/log/")), NOW)
    assert {finding.state for finding in findings} == {FindingState.OK}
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
def test_doctor_fails_on_any_dry_run_result_but_a_countersign_denial(says, begins):
    first = collect_findings(build_cluster(says=says), NOW)[0]
    assert first.state is FindingState.FAILED
    assert first.message.startswith(begins)


FOREIGN = {
    "webhook": 'Error from server (Forbidden): admission webhook "validation.gatekeeper.sh" denied the request: no',
    "webhook that is down": 'Error from server (InternalError): Internal error occurred: failed calling webhook "validate.kyverno.svc-fail": refused',
    "webhook with side effects": 'Error from server (BadRequest): admission webhook "a.example.com" does not support dry run',
    "policy": "The namespaces \"a\" is invalid: : ValidatingAdmissionPolicy 'keep' with binding 'keep' denied request: no",
    "policy, after a warning": "Warning: careful\nThe namespaces \"a\" is invalid: : ValidatingAdmissionPolicy 'keep' with binding 'keep' denied request: no",
}


@pytest.mark.parametrize("foreign", FOREIGN)
@pytest.mark.parametrize(
    ("says", "begins"),
    [
        (HELD, "Protection is in force: agent kiro may not delete the namespace payments "),
        ("", "NOT IN FORCE: an agent's deletion was allowed"),
    ],
)
def test_doctor_tries_the_next_namespace_if_another_controller_stops_its_dry_run(
    foreign, says, begins
):
    cluster = build_cluster(build_object("Namespace", "accounting"), says=says)
    cluster.answers[build_dry_run_arguments("accounting")] = KubectlError("", FOREIGN[foreign])
    assert collect_findings(cluster, NOW)[0].message.startswith(begins)


@pytest.mark.parametrize("kind", ["Service", "PersistentVolumeClaim"])
@pytest.mark.parametrize(
    ("answer", "begins"),
    [
        (
            KubectlError("", HELD),
            "Protection is in force: agent kiro may not delete the {} payments/db ",
        ),
        (KubectlError("", UNANSWERED), "FAILS CLOSED: "),
        ("deleted", "NOT TESTED: the admission policy keep, which is not Countersign's"),
    ],
)
def test_doctor_tries_other_kinds_if_a_policy_covers_every_namespace(kind, answer, begins):
    cluster = build_cluster(build_object(kind, "db", namespace="payments"), says=FOREIGN["policy"])
    flags = build_dry_run_arguments()[3:]
    cluster.answers["delete", kind.lower(), "db", "--namespace=payments", *flags] = answer
    assert collect_findings(cluster, NOW)[0].message.startswith(begins.format(kind.lower()))


def test_doctor_does_not_blame_audit_mode_for_a_policy_in_an_enforced_environment():
    shop = build_environment("shop", namespaces={"selector": {"matchLabels": {"team": "shop"}}})
    cluster = build_cluster(
        build_environment(mode="Audit"),
        shop,
        build_object("Namespace", "shop", labels={"team": "shop"}),
        says=RECORDED,
    )
    cluster.answers[build_dry_run_arguments("shop")] = KubectlError("", FOREIGN["webhook"])
    assert collect_findings(cluster, NOW)[0].message.startswith("NOT TESTED: the webhook ")


def test_doctor_fails_without_agents_or_default_environment():
    assert (
        collect_findings(FakeKubectl(OPERATOR, build_environment()), NOW)[0].message
        == "No agent is registered, so no agent needs approval. Until you register your AI agents, Countersign does not recognize them as agents."
    )
    without_default = FakeKubectl(
        OPERATOR,
        build_agent(),
        build_environment("shop"),
        build_object("Namespace", "shop"),
        answers={build_dry_run_arguments("shop"): KubectlError(HELD, HELD)},
    )
    for cluster_without in (FakeKubectl(OPERATOR, build_agent()), without_default):
        cluster_without.answers[LIST_TOKEN_SECRETS] = ""
        first = collect_findings(cluster_without, NOW)[0]
        assert (first.state, first.message) == (FindingState.FAILED, NO_DEFAULT)


def test_doctor_skips_namespaces_whose_dry_run_would_prove_nothing():
    """The API server itself protects some namespaces, an agent may delete its own, and one deletion
    is already approved.
    """
    request = build_object(
        "ChangeRequest", "r", {"target": {"name": "c-signed"}}, {"outcome": "Approved"}
    )
    others = [
        build_object("Namespace", "a-own", annotations={"kube-countersign.dev/created-by": "kiro"}),
        build_object("Namespace", "b-going", deletionTimestamp="2026-11-22T20:00:00Z"),
        build_object("Namespace", "c-signed"),
        build_object("Namespace", "guards"),
        build_object("Namespace", "guards-history"),
    ]
    assert collect_findings(build_cluster(request, *others), NOW)[0].state is FindingState.OK


def test_doctor_tries_its_dry_run_deletion_in_an_enforce_mode_environment_first():
    audit = build_environment(mode="Audit", namespaces={"exclude": ["shop"]})
    shop = build_environment("shop", namespaces={"selector": {"matchLabels": {"team": "shop"}}})
    findings = collect_findings(
        build_cluster(
            audit, shop, build_object("Namespace", "shop", labels={"team": "shop"}), about="shop"
        ),
        NOW,
    )
    assert findings[0].state is FindingState.OK
    assert (
        "environment default: It is in Audit mode, so changes that would require approval are recorded and allowed."
        in get_messages(findings, FindingState.CHECK)
    )


@pytest.mark.parametrize(
    ("spec", "state"),
    [
        ({"protectFrom": "Agents"}, FindingState.CHECK),
        ({"protectFrom": "People", "mode": "Audit"}, FindingState.CHECK),
        ({"protectFrom": "People"}, FindingState.OK),
        ({"protectFrom": "Everyone"}, FindingState.OK),
    ],
)
def test_doctor_reports_whether_agents_with_human_credentials_need_approval(spec, state):
    default = build_environment(protectFrom="Agents")
    _, people, *_ = collect_findings(
        build_cluster(
            default, build_environment("production", **spec), build_log_collector("/var/log")
        ),
        NOW,
    )
    assert people.state is state
    assert "a person's credentials" in people.message
    assert (
        "docs/installation/install.md" in people.remedy,
        "environment production" in people.message,
    ) == (
        state is FindingState.CHECK,
        state is FindingState.OK,
    )


@pytest.mark.parametrize(
    ("username", "is_warned"),
    [("system:admin", True), ("system:serviceaccount:ci:doctor", False), ("admin", False)],
)
def test_doctor_warns_a_person_whose_username_counts_as_a_machine(username, is_warned):
    cluster = build_cluster(build_log_collector("/var/log"))
    cluster.username = username
    warnings = get_messages(collect_findings(cluster, NOW), FindingState.CHECK)
    expected = [f"You are {username}"] if is_warned else []
    assert [each.partition(",")[0] for each in warnings] == expected


def test_doctor_warns_about_an_environment_that_matches_no_namespace():
    """A misspelt label can cause this."""
    misspelt = [
        build_environment(name, namespaces={"selector": {"matchLabels": {"env": "prodution"}}})
        for name in ("production", "system-namespaces")
    ]
    there = build_cluster(
        build_environment(protectFrom="Agents"), *misspelt, build_log_collector("/var/log")
    )
    people, empty = [
        finding for finding in collect_findings(there, NOW) if finding.state is not FindingState.OK
    ]
    assert people.message.startswith("People need no approval,")
    assert (
        empty.message == "environment production: It selects no namespace, so it protects nothing."
    )
    assert "kubectl get namespaces --show-labels" in empty.remedy


def test_doctor_reports_a_bypass_that_several_agents_share_once_with_its_remedy():
    known = (GOOD, {"type": "Held", "status": "False", "message": IMPERSONATES})
    agents = [
        build_agent(name, IMPERSONATES, ENTERS_PODS, conditions=known) for name in ("kiro", "q")
    ]
    findings = collect_findings(build_cluster(*agents, build_log_collector("/var/log")), NOW)
    said = "agent kiro, q can bypass Countersign: CanImpersonate everywhere: it may act as somebody else (impersonate). "
    assert [finding for finding in findings if finding.state is not FindingState.OK] == [
        Finding(
            FindingState.CHECK,
            f"{said}Granted by ClusterRoleBinding/ops.",
            "take it away.",
            bypass=True,
        )
    ]
    assert "no direct bypass" not in str(findings)


def test_doctor_does_not_warn_about_agent_permissions_that_only_indirectly_allow_a_bypass():
    """The chart's own agent role has some, and users ignore a warning that never goes away."""
    findings = collect_findings(
        build_cluster(
            build_agent("kiro", ENTERS_PODS),
            build_agent("q", ENTERS_PODS),
            build_log_collector("/var/log"),
        ),
        NOW,
    )
    assert {finding.state for finding in findings} == {FindingState.OK}
    [said] = [finding for finding in findings if "bypass" in finding.message]
    assert said.message.endswith(
        f"({MANUAL}security/check-for-bypasses.md#direct-and-indirect-bypasses), agents may:"
    )
    [detail] = said.details
    assert detail.startswith("exec into pods and act as their ServiceAccounts")


@pytest.mark.parametrize(
    ("conditions", "generation"),
    [
        pytest.param((), 1, id="a new agent"),
        pytest.param((GOOD,), 1, id="its rights are not assessed"),
        pytest.param((HARMLESS,), 1, id="it is not in the guards"),
        pytest.param((GOOD, HARMLESS), 2, id="it was changed since"),
    ],
)
def test_doctor_reports_unknown_for_an_agent_whose_permissions_are_not_yet_assessed(
    conditions, generation
):
    seen = [{**condition, "observedGeneration": 1} for condition in conditions]
    findings = collect_findings(
        build_cluster(build_agent("new", conditions=seen, generation=generation)), NOW
    )
    unknown = Finding(
        FindingState.CHECK,
        "agent new: The operator has not checked it yet.",
        "run doctor again in a few seconds",
        bypass=True,
    )
    assert unknown in findings


def test_doctor_does_not_rule_out_a_bypass_when_the_agents_permissions_are_unknown():
    unknown = {"type": "Held", "status": "Unknown", "message": "The operator cannot read roles."}
    assert "no direct bypass" not in str(
        collect_findings(build_cluster(build_agent("new", conditions=(GOOD,))), NOW)
    )
    findings = collect_findings(build_cluster(build_agent("new", conditions=(GOOD, unknown))), NOW)
    assert "no direct bypass" not in str(findings)
    assert (
        Finding(
            FindingState.CHECK,
            "agent new: The operator cannot read roles.",
            "run doctor again in a few seconds",
            bypass=True,
        )
        in findings
    )


def test_doctor_shows_the_conditions_that_the_operator_reports():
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
    findings = collect_findings(build_cluster(build_environment(status=status)), NOW)
    said = ("Tampered.", "It has expired.", "Too few people can sign.")
    assert get_messages(findings, FindingState.CHECK)[:3] == [
        f"environment default: {sentence}" for sentence in said
    ]
    assert "environment default: Signatures are required." in get_messages(
        findings, FindingState.OK
    )
    assert ("ci/deployer may delete namespaces everywhere",) in [
        finding.details for finding in findings
    ]


def test_doctor_fails_while_a_protected_namespace_lacks_its_label():
    unlabelled = {"type": "NamespacesLabelled", "status": "False", "message": "Allow the label."}
    environment = build_environment(status={"conditions": [GOOD, unlabelled]})
    findings = collect_findings(build_cluster(environment), NOW)
    assert get_messages(findings, FindingState.FAILED) == ["environment default: Allow the label."]


def test_doctor_advises_registering_only_accounts_that_belong_to_no_gitops_tool():
    lines = [
        f"{account} may delete namespaces everywhere"
        for account in ("argocd/argocd-server", "flux-system/helm-controller", "ci/deployer")
    ]
    status = {"conditions": [GOOD], "strongerAccounts": lines}
    findings = collect_findings(build_cluster(build_environment(status=status)), NOW)
    remedies = {each.details: each.remedy for each in findings}
    assert remedies[tuple(lines[:2])].startswith("do not register them")
    assert "register it as an AgentIdentity" in remedies[tuple(lines[2:])]


def test_doctor_warns_about_a_break_glass_that_is_scheduled_but_has_not_started():
    announced = {
        "type": "GlassBroken",
        "status": "False",
        "reason": "Announced",
        "message": "alice does without signatures from 10:00.",
    }
    findings = collect_findings(
        build_cluster(build_environment(status={"conditions": [GOOD, announced]})), NOW
    )
    assert "environment default: alice does without signatures from 10:00." in get_messages(
        findings, FindingState.CHECK
    )


def test_doctor_fails_for_an_agent_omitted_from_the_admission_policies():
    left_out = build_agent(
        "zed",
        conditions=(
            {"type": "InForce", "status": "False", "message": "Too many agent names."},
            HARMLESS,
        ),
    )
    assert get_messages(collect_findings(build_cluster(left_out), NOW), FindingState.FAILED) == [
        "agent zed: Too many agent names."
    ]


def test_doctor_reports_an_agents_missing_service_account_and_tests_with_another_agent():
    misspelt = build_cluster(build_agent("q"))
    del misspelt.objects["serviceaccounts", "agents", "kiro"]
    misspelt.put(build_service_account("kirro"))
    misspelt.answers = {
        build_dry_run_arguments(name="q"): KubectlError(HELD, HELD),
        LIST_TOKEN_SECRETS: "",
    }
    as_q = (each.replace(":kiro", ":q") for each in AS_KIRO)
    misspelt.answers[(*CREATION, *as_q)] = json.dumps({"metadata": LABELLED})
    findings = collect_findings(misspelt, NOW)
    assert findings[0].message.startswith("Protection is in force: agent q ")
    said = "agent kiro: There is no ServiceAccount agents/kiro, so the AgentIdentity does not match anyone by that name. Correct it if it is misspelt. Did you mean agents/kirro?"
    assert (
        Finding(
            FindingState.CHECK,
            said,
            "correct the subject: kubectl edit agentidentities.kube-countersign.dev kiro",
        )
        in findings
    )


def test_doctor_warns_when_the_operator_lease_is_stale():
    findings = collect_findings(build_cluster(build_lease("2026-11-22T20:50:00.000000Z")), NOW)
    assert get_messages(findings, FindingState.CHECK)[0].startswith("No operator is running.")


def test_doctor_ignores_operator_leases_in_other_namespaces():
    """An agent could create such a Lease to hide that no operator is running."""
    elsewhere = build_cluster(
        build_lease("2026-10-01T00:00:00.000000Z", "a-sandbox"), build_log_collector("/var/log")
    )
    forged = build_cluster(
        build_lease(namespace="a-sandbox"), build_lease("2026-11-22T20:50:00.000000Z")
    )
    for each_cluster in (elsewhere, forged):
        # Sort the objects in the order in which the API server lists them.
        each_cluster.objects = dict(sorted(each_cluster.objects.items()))
    assert {finding.state for finding in collect_findings(elsewhere, NOW)} == {FindingState.OK}
    [silent] = [
        finding
        for finding in collect_findings(forged, NOW)
        if finding.message.startswith("No operator is running.")
    ]
    assert silent.remedy.startswith("check its pods with `kubectl -n guards get pods")


def test_doctor_warns_about_deployments_with_unready_replicas():
    def deployment(name, ready, namespace="guards"):
        return build_object(
            "Deployment",
            f"countersign-{name}",
            {"replicas": 2},
            {"readyReplicas": ready} if ready else {},
            namespace=namespace,
        )

    there = build_cluster(
        deployment("webhook", 1),
        deployment("operator", 2),
        deployment("page", 0),
        deployment("other", 0, "shop"),
    )
    [said] = [
        finding
        for finding in collect_findings(there, NOW)
        if finding.message.startswith("Not all pods")
    ]
    assert "ready: countersign-webhook (1 of 2), countersign-page (0 of 2). " in said.message
    assert said.state is FindingState.CHECK
    assert said.remedy.startswith("check its pods with `kubectl -n guards get pods")


@pytest.mark.parametrize("replicas", [2, 0])
@pytest.mark.parametrize("name", ["countersign-webhook", "countersign-operator"])
def test_doctor_fails_first_if_the_webhook_or_the_operator_has_no_ready_pod(name, replicas):
    down = build_object("Deployment", name, {"replicas": replicas}, namespace="guards")
    findings = collect_findings(build_cluster(down, says=UNANSWERED), NOW)
    first, _dry_run = get_messages(findings, FindingState.FAILED)
    assert first.startswith(f"Not all pods are ready: {name} (0 of {replicas}).")


@pytest.mark.parametrize(
    ("excluded", "labels", "state"),
    [
        (["staging", "qa"], {}, FindingState.OK),
        (["staging"], {}, FindingState.CHECK),
        ([], {}, FindingState.CHECK),
        (["staging", "qa"], {"app.kubernetes.io/part-of": "countersign"}, FindingState.CHECK),
    ],
)
def test_audit_mode_is_no_warning_for_a_teams_namespaces_that_default_excludes(
    excluded, labels, state
):
    tier = {"tier": "free"}
    free = build_environment("free", mode="Audit", namespaces={"selector": {"matchLabels": tier}})
    free["metadata"]["labels"] = labels
    there = build_cluster(
        build_environment(namespaces={"exclude": excluded}),
        free,
        *(build_object("Namespace", name, labels=tier) for name in ("staging", "qa")),
    )
    [found] = [each for each in collect_findings(there, NOW) if "Audit mode" in each.message]
    assert found.state is state


@pytest.mark.parametrize("path", ["/var/log/calico/cni", "/"])
def test_doctor_does_not_mistake_every_host_path_daemon_set_for_a_log_collector(path):
    assert (
        "the decision log is lost when the webhook's pods are deleted"
        in collect_findings(build_cluster(build_log_collector(path)), NOW)[-1].message
    )


@pytest.mark.parametrize(("status", "warnings"), [("True", 0), ("False", 2), ("Unknown", 2)])
def test_doctor_warns_about_the_decision_log_unless_the_cluster_stores_it(status, warnings):
    default = build_environment()
    default["status"]["conditions"].append(
        {"type": "DecisionLogStored", "status": status, "reason": "Any", "message": "decision log"}
    )
    said = get_messages(collect_findings(build_cluster(default), NOW), FindingState.CHECK)
    assert sum("decision log" in each for each in said) == warnings


def test_doctor_tells_a_read_only_user_what_to_run_instead():
    looking = build_cluster()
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
    first, *rest, last = collect_findings(looking, NOW)
    assert first.state is FindingState.FAILED
    assert first.remedy.startswith("run `helm test countersign -n countersign`")
    assert last.message.startswith("You do not have permission to list DaemonSets")
    assert "You do not have permission to list ServiceAccounts" in str(rest)


def test_doctors_own_impersonation_flag_overrides_the_one_that_the_user_passed(
    tmp_path, monkeypatch
):
    """Otherwise `doctor --as=admin` would probe as the admin, who may delete, and raise a false
    alarm.

    kubectl uses the last of two identical flags.
    """
    install_kubectl_script(tmp_path, monkeypatch, 'echo "$@"')
    assert Kubectl(("--as=admin",)).run_text("delete", "--as=kiro").split() == [
        "--as=admin",
        "delete",
        "--as=kiro",
    ]


@pytest.mark.parametrize(("encoding", "tick", "cross"), [("utf-8", "✔", "✗"), ("cp1252", "+", "x")])
def test_findings_are_grouped_and_marked_with_ticks_and_crosses(encoding, tick, cross):
    out = io.TextIOWrapper(io.BytesIO(), encoding=encoding)
    findings = [
        Finding(FindingState.FAILED, "Broken.\nSee why."),
        Finding(FindingState.CHECK, "Look:", "do it", ("one",), bypass=True),
        Finding(FindingState.OK, "Good."),
    ]
    show_findings(findings, Terminal(out))
    out.seek(0)
    assert out.read().splitlines() == [
        *("Passed", f"{tick} Good.", ""),
        *("Warnings", "! Look: [bypass]", "    one", "  Remedy: do it", ""),
        *("Failed", f"{cross} Broken. See why.", ""),
    ]


def test_yaml_output_contains_the_same_findings_as_json(monkeypatch, capsys):
    monkeypatch.setattr(
        doctor, "collect_findings", lambda *_: collect_findings(build_cluster(_OPEN), NOW)
    )
    doctor.doctor_command(["-o", "json"])
    as_json = json.loads(capsys.readouterr().out)
    doctor.doctor_command(["-o", "yaml"])
    as_yaml = capsys.readouterr().out
    assert as_yaml.startswith("inForce: true\nopenBypasses: 1\n")
    assert yaml.safe_load(as_yaml) == as_json


def test_doctor_does_not_rule_out_a_bypass_for_an_agent_that_has_its_users_permissions():
    unknown = {
        "type": "Held",
        "status": "Unknown",
        "reason": "RightsOfPeople",
        "message": "It has the rights of whoever logs in.",
    }
    findings = collect_findings(build_cluster(build_agent(conditions=(GOOD, unknown))), NOW)
    assert not [
        said for said in get_messages(findings, FindingState.OK) if "no direct bypass" in said
    ]
    [found] = [finding for finding in findings if "whoever logs in" in finding.message]
    assert "check-for-bypasses.md" in found.remedy


def test_doctor_reports_nothing_else_after_an_uninstall():
    stale = {"conditions": [{"type": "InForce", "status": "Unknown", "message": "Uninstalled."}]}
    left = FakeKubectl(build_agent(), build_environment("production", stale))
    [finding] = collect_findings(left, NOW)
    assert finding.state is FindingState.FAILED
    assert "Countersign is not installed" in finding.message


def test_doctor_reports_audit_mode_once():
    findings = collect_findings(build_cluster(build_environment(mode="Audit"), says=RECORDED), NOW)
    assert [each.state for each in findings if "Audit" in each.message] == [FindingState.FAILED]


def test_doctor_does_not_advise_waiting_for_an_operator_that_does_not_run():
    stale = build_lease("2026-11-22T20:00:00.000000Z")
    cluster = build_cluster(build_agent(conditions=()), stale, build_log_collector("/var/log"))
    [warning] = get_messages(collect_findings(cluster, NOW), FindingState.CHECK)
    assert warning.startswith("No operator is running.")


def test_doctor_reports_the_bypasses_of_one_agent_together_with_one_remedy():
    escalates = "CanEscalate everywhere: it may bind any role. Granted by ClusterRoleBinding/ops."
    agent = build_agent(
        "kiro",
        IMPERSONATES,
        f"{escalates} Remedy: remove bind.",
        conditions=(GOOD, {"type": "Held", "status": "False"}),
    )
    [found] = [each for each in collect_findings(build_cluster(agent), NOW) if each.bypass]
    assert "CanImpersonate" in found.message
    assert found.details == (escalates,)
    assert found.remedy.startswith("remove the agent from the role bindings")


@pytest.mark.parametrize(
    ("allowed", "state"),
    [("a.io/B", FindingState.CHECK), ("a.io/B,example.com/Team", FindingState.OK)],
)
def test_doctor_lists_the_kinds_that_appear_in_owner_references_of_namespaces(allowed, state):
    owners = [
        ("example.com/v1", "Team"),
        ("example.com/v2", "Team"),
        ("capsule.clastix.io/v1beta2", "Tenant"),
    ]
    owned = [
        build_object("Namespace", f"team-{n}", ownerReferences=[{"apiVersion": api, "kind": kind}])
        for n, (api, kind) in enumerate(owners)
    ]
    pod = {"containers": [{"env": [{"name": "COUNTERSIGN_NAMESPACE_OWNERS", "value": allowed}]}]}
    operator = build_object(
        "Deployment", "countersign-operator", {"template": {"spec": pod}}, namespace="guards"
    )
    [found] = [
        finding
        for finding in collect_findings(build_cluster(*owned, operator), NOW)
        if "own namespaces" in finding.message
    ]
    assert (found.state, found.details) == (
        state,
        ("capsule.clastix.io/Tenant: team-2", "example.com/Team: team-0, team-1"),
    )
    assert ("namespaceOwners={a.io/B,example.com/Team}" in found.remedy) is (
        state is FindingState.CHECK
    )


def test_doctor_does_not_suggest_allowing_a_kind_that_may_never_own_namespaces():
    owned = build_object(
        "Namespace", "team-child", ownerReferences=[{"apiVersion": "v1", "kind": "Namespace"}]
    )
    [found] = [
        finding
        for finding in collect_findings(build_cluster(owned), NOW)
        if "own namespaces" in finding.message
    ]
    assert (found.state, "namespaceOwners=" in found.remedy) == (FindingState.CHECK, False)


_OPEN = build_agent("kiro", IMPERSONATES, conditions=(GOOD, {"type": "Held", "status": "False"}))


@pytest.mark.parametrize(
    ("there", "codes", "summary"),
    [
        (build_cluster(build_agent("kiro", ENTERS_PODS)), [0, 0], "no direct bypass was found."),
        (build_cluster(_OPEN), [0, 1], "fix the 1 marked [bypass]."),
        (
            build_cluster(build_agent("kiro", conditions=(GOOD,))),
            [0, 1],
            "fix the 1 marked [bypass].",
        ),
        (
            build_cluster(build_lease("2026-11-22T20:00:00.000000Z")),
            [0, 1],
            "fix the 1 marked [bypass].",
        ),
        (build_cluster(says=UNANSWERED), [1, 1], "fix the first failed check."),
    ],
    ids=["only indirect", "direct", "not assessed", "no operator", "not in force"],
)
def test_doctor_ends_with_a_summary_and_with_strict_flag_fails_if_an_agent_has_a_bypass(
    monkeypatch, capsys, there, codes, summary
):
    monkeypatch.setattr(doctor, "collect_findings", lambda *_: collect_findings(there, NOW))
    assert [doctor.doctor_command(flags) for flags in ([], ["--strict"])] == codes
    last = capsys.readouterr().out.splitlines()[-1]
    assert last.startswith("Summary: ")
    assert summary in last
    assert doctor.doctor_command(["--strict", "-o", "json"]) == codes[1]
    assert json.loads(capsys.readouterr().out)["openBypasses"] == codes[1] - codes[0]


@pytest.mark.parametrize(
    ("subject", "verb", "fails"),
    [
        ({"kind": "ServiceAccount", "namespace": "agents", "name": "q"}, "delete", True),
        ({"kind": "Group", "name": "system:serviceaccounts:agents"}, "delete", True),
        ({"kind": "ServiceAccount", "namespace": "agents", "name": "q"}, "get", False),
        ({"kind": "ServiceAccount", "namespace": "agents", "name": "kiro"}, "delete", False),
    ],
)
def test_unregistered_agent_that_may_delete_fails(subject, verb, fails):
    home = build_object("Namespace", "agents", labels={"kube-countersign.dev/accounts": "agents"})
    role = build_object("ClusterRole", "cleanup")
    role["rules"] = [{"apiGroups": ["apps"], "resources": ["deployments"], "verbs": [verb]}]
    binding = build_object("RoleBinding", "second", namespace="payments")
    binding |= {"roleRef": {"kind": "ClusterRole", "name": "cleanup"}, "subjects": [subject]}
    cluster = build_cluster(home, role, binding)
    cluster.answers[build_dry_run_arguments("agents")] = KubectlError(HELD, HELD)
    failed = get_messages(collect_findings(cluster, NOW), FindingState.FAILED)
    assert [each.endswith(": agents/q.") for each in failed] == ([True] if fails else [])


def test_doctor_fails_once_for_a_stopped_watch_and_names_unreadable_objects():
    stopped = {"status": "Unknown", "reason": "WatchStopped", "message": "Stopped: roles (403)."}
    conditions = [
        GOOD,
        {"type": "VolumesRetained", **stopped},
        {"type": "WatchesRunning", **stopped, "status": "False"},
        {"type": "ObjectsReadable", "status": "False", "message": "Unreadable: reviewers odd."},
    ]
    cluster = build_cluster(
        build_environment("shop", {"conditions": conditions}),
        build_object("Reviewer", "odd", {"what": "ever"}),
    )
    findings = collect_findings(cluster, NOW)
    assert get_messages(findings, FindingState.FAILED) == [
        "environment shop: Stopped: roles (403)."
    ]
    assert "environment shop: Unreadable: reviewers odd." in get_messages(
        findings, FindingState.CHECK
    )


def test_bypass_is_a_failure_only_with_agent_writes():
    cluster = build_cluster(build_agent("kiro", IMPERSONATES))
    assert not get_messages(collect_findings(cluster, NOW), FindingState.FAILED)
    gold = {"selector": {"matchLabels": {"tier": "gold"}}}
    cluster.put(build_environment("gold", agentWrites="OnApproval", namespaces=gold))
    [failure] = get_messages(collect_findings(cluster, NOW), FindingState.FAILED)
    assert "bypass agentWrites in environment gold" in failure


def test_doctor_names_a_foreign_binding_that_reads_the_historys_secrets():
    reads_secrets = {"apiGroups": [""], "resources": ["secrets"], "verbs": ["get"]}
    role = build_object("ClusterRole", "edit") | {"rules": [reads_secrets]}
    binding = build_object("RoleBinding", "developers", namespace="guards-history") | {
        "roleRef": {"kind": "ClusterRole", "name": "edit"},
        "subjects": [{"kind": "Group", "name": "developers"}],
    }
    details = [finding.details for finding in collect_findings(build_cluster(role, binding), NOW)]
    assert ("RoleBinding/developers in guards-history (ClusterRole/edit)",) in details
