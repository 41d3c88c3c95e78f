"""Which state an approval for the cloud names."""

import json
import shutil
import subprocess
from zipfile import ZipFile

import pytest

from countersign.features.cloud.intent import intent_of
from countersign.features.cloud.plan_file import state_in_folder, state_in_plan

# As Terraform 1.15.5 wrote it, without the resource changes.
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


def test_the_plan_names_its_state(tmp_path):
    assert state_in_plan(save_plan(tmp_path / "p")) == {
        "workspace": "staging",
        "backend": "local path=x/state.tfstate",
        "lineage": "e5bb42a3",
    }


@pytest.mark.parametrize("tfplan", [b"", TFPLAN[:20], b"\xff" * 9, b"\x0d\x00"])
def test_a_plan_in_an_unknown_format_names_none(tmp_path, tfplan):
    assert state_in_plan(save_plan(tmp_path / "p", tfplan)) == {}


def test_a_backends_credentials_are_not_shown(tmp_path):
    config = {"address": "https://me:hunter2@git.example/prod?token=hunter2", "password": "hunter2"}
    (tmp_path / "data").mkdir()
    (tmp_path / "data/terraform.tfstate").write_text(
        json.dumps({"backend": {"type": "http", "config": config}})
    )
    (tmp_path / "data/environment").write_text("blue")
    assert state_in_folder(tmp_path, {"TF_DATA_DIR": "data"}) == {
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
def test_a_wrapper_is_bound_to_the_plan_that_it_names(tmp_path, command):
    save_plan(tmp_path / "plan.out")
    first = intent_of(command, {})
    assert first.scope["plan files"].startswith("plan.out (sha256:")
    save_plan(tmp_path / "plan.out", lineage="another")
    assert intent_of(command, {}) != first


def test_a_wrapper_may_select_another_workspace():
    environment = {"TF_WORKSPACE": "staging"}
    assert intent_of(["terraform", "destroy"], environment).scope["workspace"] == "staging"
    assert "may select another" in intent_of(["make", "destroy"], environment).scope["workspace"]


def real(name, tmp_path):
    program = shutil.which(name) or pytest.skip(f"{name} is not installed")
    environment = {"HOME": str(tmp_path), "CHECKPOINT_DISABLE": "1"}

    def run(words):
        subprocess.run([program, *words.split()], env=environment, check=True, capture_output=True)

    return run, lambda words: intent_of([program, *words.split()], environment)


@pytest.mark.parametrize("name", ["terraform", "tofu"])
def test_a_real_plan_names_its_own_state_whatever_the_folder_selects_now(name, tmp_path):
    run, intent = real(name, tmp_path)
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


def test_a_real_encrypted_plan_is_read_with_the_commands_variables(tmp_path):
    run, intent = real("tofu", tmp_path)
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
    assert "plan files" in intent_of(["wrapper", "plan.out"], {}).scope
