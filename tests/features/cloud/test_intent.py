"""Which Terraform state an approval for cloud access refers to."""

import json
import shutil
import subprocess
from zipfile import ZipFile

import pytest

from countersign.features.cloud.intent import derive_what_command_will_do
from countersign.features.cloud.plan_file import (
    read_state_location_from_dir,
    read_state_location_from_plan,
)

# A plan as Terraform 1.15.5 wrote it, without the resource changes.
TFPLAN = (
    b"\x08\x03j9\n\x05local\x12'\n%\x82\xa4path\xafx/state.tfstate\xadworkspace_dir\xc0"
    b"\x1a\x07stagingr\x061.15.5\x88\x01\x01\xaa\x01\x142026-12-26T00:38:04Z\xc8\x01\x01"
)


def save_plan(file, tfplan=TFPLAN, lineage="e5bb42a3"):
    with ZipFile(file, "w") as archive:
        archive.writestr("tfplan", tfplan)
        archive.writestr("tfstate", json.dumps({"lineage": lineage}))
    return file


@pytest.fixture(autouse=True)
def _in_a_scratch_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def test_workspace_backend_and_lineage_are_read_from_a_saved_plan(tmp_path):
    assert read_state_location_from_plan(save_plan(tmp_path / "p")) == {
        "workspace": "staging",
        "backend": "local path=x/state.tfstate",
        "lineage": "e5bb42a3",
    }


@pytest.mark.parametrize("tfplan", [b"", TFPLAN[:20], b"\xff" * 9, b"\x0d\x00"])
def test_terraform_plan_in_an_unknown_format_yields_no_workspace_or_backend(tmp_path, tfplan):
    assert read_state_location_from_plan(save_plan(tmp_path / "p", tfplan)) == {}


def test_terraform_backend_credentials_are_not_shown(tmp_path):
    config = {"address": "https://me:hunter2@git.example/prod?token=hunter2", "password": "hunter2"}
    (tmp_path / "data").mkdir()
    (tmp_path / "data/terraform.tfstate").write_text(
        json.dumps({"backend": {"type": "http", "config": config}})
    )
    (tmp_path / "data/environment").write_text("blue")
    assert read_state_location_from_dir(tmp_path, {"TF_DATA_DIR": "data"}) == {
        "workspace": "blue",
        "backend": "http address=https://git.example/prod",
    }


@pytest.mark.parametrize(
    "command",
    [
        ["terragrunt", "apply", "plan.out"],
        ["env", "A=b", "terraform", "apply", "plan.out"],
        ["sh", "-c", "terraform apply 'plan.out' && echo done"],
        ["make", "apply", "PLAN=plan.out"],
    ],
)
def test_approval_of_a_wrapper_command_is_bound_to_the_plan_file_in_its_arguments(
    tmp_path, command
):
    save_plan(tmp_path / "plan.out")
    first = derive_what_command_will_do(command, {})
    assert first.scope["plan files"].startswith("plan.out (sha256:")
    save_plan(tmp_path / "plan.out", lineage="another")
    assert derive_what_command_will_do(command, {}) != first


def test_reviewers_are_told_that_a_wrapper_command_may_select_another_terraform_workspace():
    environment = {"TF_WORKSPACE": "staging"}
    assert (
        derive_what_command_will_do(["terraform", "destroy"], environment).scope["workspace"]
        == "staging"
    )
    assert (
        "may select another"
        in derive_what_command_will_do(["make", "destroy"], environment).scope["workspace"]
    )


def prepare_real_terraform(name, tmp_path):
    program = shutil.which(name) or pytest.skip(f"{name} is not installed")
    environment = {"HOME": str(tmp_path), "CHECKPOINT_DISABLE": "1"}

    def run(words):
        subprocess.run([program, *words.split()], env=environment, check=True, capture_output=True)

    return run, lambda words: derive_what_command_will_do([program, *words.split()], environment)


@pytest.mark.parametrize("name", ["terraform", "tofu"])
def test_terraform_backend_is_read_from_the_saved_plan_not_from_the_working_directory(
    name, tmp_path
):
    run, intent = prepare_real_terraform(name, tmp_path)
    (tmp_path / "main.tf").write_text(
        'terraform {\nbackend "local" {}\n}\nresource "terraform_data" "db" {}'
    )
    for stage in ("production", "staging"):
        run(f"init -reconfigure -backend-config=path={stage}.tfstate")
        run("apply -auto-approve")
        run(f"plan -destroy -out={stage}.out")
    run("plan -destroy -out=again.out")
    production, staging = intent("apply production.out"), intent("apply staging.out")
    assert production.scope["backend"] == "local path=production.tfstate"
    assert production.plan.listed == staging.plan.listed
    assert production.plan.digest != staging.plan.digest
    assert intent("apply again.out") == staging


def test_encrypted_opentofu_plan_is_read_with_the_commands_environment_variables(tmp_path):
    run, intent = prepare_real_terraform("tofu", tmp_path)
    (tmp_path / "main.tf").write_text("""
        variable "pass" {}
        terraform {
          encryption {
            key_provider "pbkdf2" "k" { passphrase = var.pass }
            method "aes_gcm" "m" { keys = key_provider.pbkdf2.k }
            plan { method = method.aes_gcm.m }
          }
        }
        resource "terraform_data" "a" {}
    """)
    (tmp_path / "p.tfvars").write_text('pass = "correct-horse-battery"')
    run("plan -var-file=p.tfvars -out=plan.out")
    for flags in ("-var-file=p.tfvars -deprecation module:none", "-var pass=correct-horse-battery"):
        found = intent(f"apply {flags} plan.out")
        assert found.plan.counts == {"create": 1}
        assert "horse" not in found.annotation
    assert "plan files" in derive_what_command_will_do(["wrapper", "plan.out"], {}).scope
