"""An environment in Audit mode records whom it would have denied, and itself denies nobody. Agents
are still denied here, because the environment `default` covers the same namespaces and is enforced.

The last test has another subject: change requests and the audit log reveal a truncated decision
log.
"""

import json

import pytest

from countersign.cli.commands.log_verify import verify_command
from countersign.decision_log.witness_formats import extract_witnesses
from tests.controlplane import waiting
from tests.controlplane.objects import ADMIN, ENVIRONMENTS, TEAM, environment, unique_name


@pytest.fixture
def trial(cluster):
    """Creates an environment in Audit mode with `protectFrom: Everyone`, and yields its name.

    It covers the namespaces whose label TEAM has that name as its value. The fixture waits until
    the API server sends humans' deletions in them to the webhook.
    """
    team = unique_name("trial")
    # The admin is exempt, so that the tests can clean up. `except` is a keyword, hence the `**`.
    with cluster.api.temporary(
        ENVIRONMENTS, environment(team, team, "Everyone", mode="Audit", **{"except": [ADMIN]})
    ) as url:
        probe = cluster.namespace("probe", {TEAM: team})
        # Wait until alice's dry run is allowed and appears in the decision log.
        waiting.until(
            lambda: (
                cluster.delete_namespace("alice", probe, dry_run=True).ok
                and bool(list_decision_records(cluster, probe))
            ),
            "people's deletions were to be recorded",
        )
        # The webhook configuration may still have an entry for an earlier test's environment. Once
        # this environment is in force, the operator has rewritten the configuration.
        waiting.until(
            lambda: cluster.condition(url, "InForce")["status"] == "True",
            "no entry of an environment before was to be left",
        )
        yield team


def list_decision_records(cluster, namespace):
    return [
        record
        for record in cluster.decisions()
        if record.get("target", {}).get("name") == namespace
    ]


def test_audit_mode_records_humans_and_machines_while_agents_are_denied(cluster, trial):
    deployer = cluster.new_service_account(
        unique_name("deployer"), "cluster-admin", namespace="default"
    )
    for user, kind in (("alice", "Human"), (deployer, "Machine")):
        name = cluster.namespace("tried", {TEAM: trial})
        cluster.delete_namespace("kiro", name).held()
        cluster.delete_namespace(user, name).passed()
        record = list_decision_records(cluster, name)[-1]
        assert (record["reason"], record["environments"], record["kind"]) == (
            "WouldRefuse",
            [trial],
            kind,
        )
    assert f'countersign_would_refuse_total{{environment="{trial}"}}' in cluster.webhook_metrics()


def test_audit_mode_blocks_nobody_while_the_webhook_is_down(cluster, trial):
    """The Audit environment does not stop alice from deleting `mine` and its PVC.

    The agent's deletion of `its` fails closed as usual, because `default` protects from agents.
    """
    mine, its = (cluster.namespace("tried", {TEAM: trial}) for _ in range(2))
    data = cluster.create_pvc(mine)
    # This value means that only an environment in Audit mode protects the namespace from everyone.
    cluster.wait_for_protection_label(mine, "Everyone-on-trial")
    cluster.stop_webhook()
    try:
        cluster.delete("alice", data).passed()
        cluster.delete_namespace("alice", mine).passed()
        assert not cluster.delete_namespace("kiro", its).ok
    finally:
        cluster.start_webhook()
        cluster.wait_in_force()


@pytest.mark.parametrize("source", ["change requests", "audit log"])
@pytest.mark.nightly(reason="the unit tests of `log verify` have its rule")
def test_truncated_decision_log_is_detected_from_hashes_in_change_requests_or_the_audit_log(
    cluster, tmp_path, capsys, source
):
    for _ in range(2):  # A change request refers to the log record before its own.
        cluster.delete_namespace("kiro", cluster.namespace("witnessed")).held()
    witnesses, log = tmp_path / "witnesses.json", tmp_path / "decisions.jsonl"
    cluster.collect_logs()
    requests = cluster.kubectl("alice", "get", "changerequests", "-o", "json").stdout
    witnesses.write_text(
        requests
        if source == "change requests"
        else cluster.paths.audit_log.read_text(errors="replace")
    )
    records = cluster.records()
    log.write_text("".join(f"{json.dumps(record)}\n" for record in records))
    command = ["--rotated", "--against", str(witnesses), str(log)]
    assert verify_command(command) == 0, capsys.readouterr().err
    process = records[-1]["process"]
    last = max(
        each.seq
        for each in extract_witnesses(witnesses.read_text().splitlines())
        if each.chain.endswith(process)
    )
    kept = [record for record in records if record["process"] != process or record["seq"] < last]
    log.write_text("".join(f"{json.dumps(record)}\n" for record in kept))
    assert verify_command(["--rotated", str(log)]) == 0, "by itself it shows nothing"
    assert verify_command(command) == 1
    assert "the end of the log is missing" in capsys.readouterr().err
