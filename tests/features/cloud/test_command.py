"""Tests for `cloud` against the real webhook in memory, for `add cloud-account`, and for what
`doctor` reports about cloud accounts.
"""

import io
import json
import math
import shutil
import subprocess
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path

import pytest
import yaml

from countersign.__main__ import main
from countersign.cli.cluster.kubectl import KubectlError
from countersign.cli.console.terminal import Terminal
from countersign.features.cloud.aws import resolve_sts_endpoint
from countersign.features.cloud.checks import find_cloud_account_protection_gaps
from countersign.features.cloud.command import CloudTokenRefresher, run_with_cloud_credentials
from countersign.features.cloud.environment import build_cloud_token_variables
from countersign.features.cloud.intent import derive_what_command_will_do
from countersign.kube.errors import CountersignError
from tests.agent_rules._cloud_steps import STEPS, build_request, send_to_webhook
from tests.controlplane import waiting
from tests.support.cloud import (
    DEPLOYER,
    ENTRY,
    ROLE,
    SECRET,
    FakeAwsSts,
    build_terraform_plan,
    install_fake_terraform,
)
from tests.support.objects import HOUR, KIRO
from tests.support.replicas import WebhookScenario

GUID = "00000000-0000-0000-0000-00000000000"


class AgentWorkstation:
    """Simulates an agent's workstation, and its cluster behind a proxy. The tokens that it issues
    are numbers.
    """

    def __init__(self, folder):
        self.story, self.folder, self.output, self.aws = (
            WebhookScenario(),
            folder,
            io.StringIO(),
            FakeAwsSts(),
        )
        self.story.add_environment(
            "cloud", cloudAccounts=[ENTRY, ENTRY | {"name": "planner", "unsigned": True}]
        )
        self.aws.find_token_error = lambda *_: ""
        self.issued, self.outage = 0, None
        self.program = install_fake_terraform(folder)
        self.plan(STEPS)

    def plan(self, *content):
        (self.folder / "plan.out").write_text(json.dumps(build_terraform_plan(*content)))

    def apply(self, wait=None, account="deployer"):
        command = [self.program, f"-chdir={self.folder}", "apply", "-parallelism", "2", "plan.out"]
        return run_with_cloud_credentials(
            self, account, command, self.folder, Terminal(self.output), wait or self.sign
        )

    def sign(self, name):
        assert self.story.sign(name).allowed
        return 0

    def without_stdin(self):
        return self

    def read_through_proxy(self, *_):
        """No proxy runs."""

    def run_json(self, verb, kind, name=""):
        if verb == "auth":
            return {"status": {"userInfo": {"username": KIRO}}}
        kind = kind.partition(".")[0]
        return (
            self.story.world.get(kind, name)
            if name
            else {"items": self.story.world.list_objects(kind)}
        )

    def run_text(self, verb, url, file, *_):
        if verb == "config":
            return "https://proxy.example/k8s/one/"
        if verb == "version":
            return json.dumps({"clientVersion": {"gitVersion": "v1.33.4"}})
        if self.outage:
            raise self.outage
        assert url.startswith("--raw=/k8s/one/api/v1/")
        body = Path(file.partition("=")[2]).read_text()
        assert SECRET not in body
        answer = send_to_webhook(
            self.story,
            build_request(
                "serviceaccounts/token",
                json.loads(body),
                name=url.split("/")[-2],
                dry_run="dryRun" in url,
            ),
        )
        if not answer.allowed:
            raise KubectlError(answer.message, f"Error from server (Forbidden): {answer.message}")
        self.issued += "dryRun" not in url
        return json.dumps({"status": {"token": str(self.issued)}})


@pytest.fixture
def desk(tmp_path, monkeypatch):
    made = AgentWorkstation(tmp_path)
    with made.aws.serve_on_loopback() as url:
        for name, value in {
            "AWS_ENDPOINT_URL_STS": url,
            "HOME": str(tmp_path),
            "no_proxy": "*",
        }.items():
            monkeypatch.setenv(name, value)
        yield made


def test_cloud_command_gets_the_token_and_no_other_credentials(desk, tmp_path, monkeypatch):
    for name in (
        "AWS_ACCESS_KEY_ID",
        "AWS_PROFILE",
        "AWS_CONTAINER_CREDENTIALS_FULL_URI",
        "ARM_CLIENT_SECRET",
        "GOOGLE_CREDENTIALS",
    ):
        monkeypatch.setenv(name, "my-old-login")
    for name in ("AWS_REGION", "AWS_DEFAULT_REGION"):
        monkeypatch.delenv(name, raising=False)
    (tmp_path / "my-old-login").write_text("[profile my-old-login]\nregion = eu-west-3\n")
    monkeypatch.setenv("AWS_CONFIG_FILE", "~/my-old-login")
    monkeypatch.setenv("STATUS", "3")
    assert desk.apply() == 3
    given = (tmp_path / "applied").read_text()
    assert "my-old-login" not in given
    assert {
        f"AWS_ROLE_ARN={ROLE}",
        "AWS_REGION=eu-west-3",
        f"AWS_SHARED_CREDENTIALS_FILE={tmp_path}/no-login",
    } <= set(given.splitlines())
    assert (tmp_path / "used").read_text() == "1"
    assert (
        "Authenticated to AWS as arn:aws:sts::111122223333:assumed-role/deployer/agents.kiro"
        in desk.output.getvalue()
    )


def test_new_approval_is_needed_only_if_the_terraform_plans_list_of_changes_differs(desk):
    assert desk.apply(pytest.fail, "payments/Planner") == desk.apply() == 0
    desk.plan(STEPS | {"a.b": "no-op", "data.c": "read"}, "other values")
    assert desk.apply(pytest.fail) == 0
    (desk.folder / "applied").unlink()
    desk.plan({"a.b": "delete"})
    assert desk.apply(lambda _: 77) == 77
    with pytest.raises(CountersignError, match="The plan or its state has changed"):
        desk.apply(lambda name: desk.plan({"a.c": "delete"}) or desk.sign(name))
    assert not (desk.folder / "applied").exists()


@pytest.mark.parametrize(
    ("spoil", "words"),
    [
        (lambda desk: setattr(desk.aws, "longest", 7200), "longer sessions than the 1h"),
        (
            lambda desk: setattr(desk.aws, "find_token_error", lambda *_: "AccessDenied"),
            "AccessDenied",
        ),
        (
            lambda desk: setattr(desk.aws, "answer_assume_role", lambda _: (502, "Bad gateway")),
            "no usable response",
        ),
        (lambda desk: (desk.folder / "plan.out").unlink(), "cannot be read"),
        (
            lambda desk: (desk.folder / "plan.out").write_text(
                '{"format_version": "1.0", "values": {}}'
            ),
            "not a complete plan",
        ),
        (
            lambda desk: desk.story.add_environment(
                "two", cloudAccounts=[ENTRY | {"namespace": "b"}]
            ),
            "b/deployer",
        ),
        (
            lambda desk: desk.story.update_spec("protectedenvironments", "cloud", cloudAccounts=[]),
            "add cloud-account",
        ),
        (
            lambda desk: setattr(
                desk,
                "outage",
                KubectlError("", 'Error from server (Forbidden): User "x" cannot create'),
            ),
            "--agent NAME",
        ),
    ],
)
def test_cloud_command_is_not_started_if_a_precondition_fails(desk, spoil, words):
    spoil(desk)
    with pytest.raises(CountersignError, match=words):
        desk.apply()
    assert not (desk.folder / "applied").exists()


def test_same_cloud_command_waiting_twice_is_started_only_once(desk):
    def start_second_command(name):
        second.append(pool.submit(desk.apply, pytest.fail))
        waiting.until(
            lambda: second[0].done() or "already running" in desk.output.getvalue(),
            "the second was to wait",
        )
        return desk.sign(name)

    second = []
    with ThreadPoolExecutor(1) as pool:
        assert desk.apply(start_second_command) == second[0].result() == 0
    assert desk.issued == 1


def test_token_file_is_renewed_while_the_command_runs(desk, monkeypatch):
    monkeypatch.setattr("countersign.features.cloud.command._RENEW_SECONDS", 0.01)
    waits = 'for _ in $(seq 1200); do [ "$(cat "$AWS_WEB_IDENTITY_TOKEN_FILE")" -gt 2 ] && exit 0; sleep 0.05; done; exit 1'
    assert (
        run_with_cloud_credentials(
            desk, "deployer", ["sh", "-c", waits], desk.folder, Terminal(desk.output), desk.sign
        )
        == 0
    )


def test_token_renewal_survives_an_outage_and_stops_when_approval_expires(desk):
    desk.apply()
    tokens = CloudTokenRefresher(desk, DEPLOYER, desk.folder, Terminal(desk.output))
    desk.outage = KubectlError("down", "connection refused")
    assert tokens.renew_token() < 60
    desk.outage = None
    assert tokens.renew_token() < 300
    desk.story.wait(HOUR)
    assert tokens.renew_token() == math.inf
    assert (desk.folder / "token").read_text() == "2"
    assert len(desk.story.world.list_change_requests()) == 1


@pytest.mark.parametrize(
    ("command", "shown"),
    [
        (
            "/bin/tofu apply -var db=x -var=a=b -target a.b",
            "tofu apply -var HIDDEN -var=HIDDEN -target a.b",
        ),
        (
            "aws rds modify --master-user-password x --secret-id y",
            "aws rds modify --master-user-password HIDDEN --secret-id y",
        ),
        ("env API_KEY=x terraform destroy", "env API_KEY=HIDDEN terraform destroy"),
    ],
)
def test_reviewers_see_the_command_line_when_there_is_no_terraform_plan(command, shown):
    assert derive_what_command_will_do(command.split(), {}).command == shown


@pytest.mark.parametrize("name", ["terraform", "tofu"])
def test_real_terraform_plan_is_summarized_without_secret_values(name, tmp_path):
    program = [shutil.which(name) or pytest.skip(f"{name} is not installed"), f"-chdir={tmp_path}"]
    environment = {"HOME": str(tmp_path), "CHECKPOINT_DISABLE": "1"}
    first = {"gone": {}, "anew": {"triggers_replace": 1}, "edited": {"input": "a"}, "same": {}}
    second = {"anew": {"triggers_replace": 2}, "edited": {"input": SECRET}, "same": {}, "new": {}}
    for resources, step in (
        (first, ["apply", "-auto-approve"]),
        (second, ["plan", "-out=plan.out"]),
    ):
        (tmp_path / "main.tf.json").write_text(
            json.dumps({"resource": {"terraform_data": resources}})
        )
        subprocess.run([*program, *step], env=environment, check=True, capture_output=True)
    intent = derive_what_command_will_do([*program, "apply", "plan.out"], environment)
    assert intent.plan.listed == (
        ("destroy", "terraform_data.gone"),
        ("replace", "terraform_data.anew"),
        ("change", "terraform_data.edited"),
    )
    assert SECRET not in intent.annotation


def test_google_and_azure_variables_point_to_the_token_file(tmp_path):
    azure = build_cloud_token_variables(replace(DEPLOYER, role=f"{GUID}1/{GUID}2"), tmp_path, KIRO)
    assert (azure["ARM_CLIENT_ID"], azure["AZURE_FEDERATED_TOKEN_FILE"]) == (
        f"{GUID}2",
        str(tmp_path / "token"),
    )
    google = build_cloud_token_variables(
        replace(DEPLOYER, role="a@b.iam.gserviceaccount.com", audience="https://pool"),
        tmp_path,
        KIRO,
    )
    external = json.loads(Path(google["GOOGLE_APPLICATION_CREDENTIALS"]).read_text())
    assert (external["audience"], external["credential_source"]) == (
        "//pool",
        {"file": str(tmp_path / "token")},
    )


def test_add_cloud_account_registers_it_before_granting_token_access(capsys):
    assert (
        main(
            [
                "add",
                "cloud-account",
                "payments/deployer",
                "--role",
                ROLE,
                "--agent",
                "kiro",
                "-o",
                "yaml",
            ]
        )
        == 0
    )
    _, environment, *_, role, _ = yaml.safe_load_all(capsys.readouterr().out)
    assert environment["spec"]["cloudAccounts"] == [ENTRY]
    assert role["rules"][0]["resourceNames"] == ["deployer"]


@pytest.mark.parametrize(
    ("flags", "remedy"),
    [
        ("", "Specify --role"),
        ("--role admin", "Specify --role"),
        (f"--role {ROLE} --session 15m", "at least 1h"),
        (f"--role {GUID}1/{GUID}2", "--session"),
    ],
)
def test_invalid_cloud_account_flags_are_reported_with_a_remedy(capsys, flags, remedy):
    assert main(["add", "cloud-account", "deployer", *flags.split(), "-o", "yaml"]) == 1
    assert remedy in capsys.readouterr().err


@pytest.mark.parametrize(
    "annotation",
    [
        "eks.amazonaws.com/role-arn",
        "iam.gke.io/gcp-service-account",
        "azure.workload.identity/client-id",
    ],
)
def test_doctor_reports_unregistered_or_mismatched_cloud_accounts(desk, annotation):
    def get_findings(name, notes):
        account = {"metadata": {"namespace": "payments", "name": name, "annotations": notes}}
        return " ".join(
            said
            for said, _ in find_cloud_account_protection_gaps(
                [account], desk.story.world.list_objects("protectedenvironments"), []
            )
        )

    assert (
        get_findings("app", {})
        == get_findings("planner", {"eks.amazonaws.com/role-arn": ROLE})
        == ""
    )
    assert "not registered as cloud accounts: payments/app" in get_findings(
        "app", {annotation: "x"}
    )
    assert "a different role" in get_findings("planner", {annotation: "x"})
    desk.story.update_spec("protectedenvironments", "default", protectFrom="People")
    assert "some of its cloud accounts without it" in get_findings("app", {})


def test_approval_covers_only_one_workspace_folder_and_region(desk, monkeypatch):
    assert desk.apply() == 0
    for name, value in (("TF_WORKSPACE", "production"), ("AWS_REGION", "eu-north-1")):
        monkeypatch.setenv(name, value)
        assert desk.apply(lambda _: 77) == 77
        assert value in desk.output.getvalue()
        monkeypatch.delenv(name)
    desk.folder /= "production"
    desk.folder.mkdir()
    desk.plan(STEPS)
    assert desk.apply(lambda _: 77) == 77


def test_encrypted_terraform_plan_is_read_with_the_token_of_the_account_used_for_planning(desk):
    program = Path(desk.program)
    needs_key = '[ -s "$AWS_WEB_IDENTITY_TOKEN_FILE" ] || { echo "Error: no key" >&2; exit 1; }'
    program.write_text(program.read_text().replace("\n", f"\n{needs_key}\n", 1))
    assert desk.apply() == 0
    assert "destroy aws_db_instance.orders" in desk.output.getvalue()
    desk.story.update_spec("protectedenvironments", "cloud", cloudAccounts=[ENTRY])
    with pytest.raises(CountersignError, match=r"Error: no key(?s:.*)#encrypted-plans"):
        desk.apply()


def test_only_the_commands_own_session_is_removed_from_the_aws_cli_cache(desk, tmp_path):
    cache = tmp_path / ".aws/cli/cache"
    cache.mkdir(parents=True)
    for name in ("agents.kiro", "alice"):
        arn = f"arn:aws:sts::111122223333:assumed-role/deployer/{name}"
        (cache / f"{name}.json").write_text(json.dumps({"AssumedRoleUser": {"Arn": arn}}))
    assert desk.apply() == 0
    assert [file.name for file in cache.iterdir()] == ["alice.json"]


@pytest.mark.parametrize(
    ("partition", "host"),
    [
        ("aws", "us-east-1.amazonaws.com"),
        ("aws-cn", "cn-north-1.amazonaws.com.cn"),
        ("aws-eusc", "eusc-de-east-1.amazonaws.eu"),
    ],
)
def test_sts_endpoint_matches_the_aws_partition(partition, host):
    assert (
        resolve_sts_endpoint({"AWS_ROLE_ARN": f"arn:{partition}:iam::1:role/a"})
        == f"https://sts.{host}"
    )
