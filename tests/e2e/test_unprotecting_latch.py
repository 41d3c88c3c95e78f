"""Registering reviewers needs no approval until the first change request is approved. After that,
registration stays closed permanently.
"""

import pytest

from tests.controlplane import waiting
from tests.controlplane.api import path
from tests.controlplane.objects import DEFAULT, ENVIRONMENTS, REVIEWERS, environment, unique_name
from tests.controlplane.people import service_account
from tests.e2e import _life


def reinstall_without_records(cluster):
    """A fresh installation: the reviewers are registered, and no change was ever requested or
    approved.

    Uninstalling removes the admission policies. Only then can an admin delete the records that keep
    registration closed, and the environments that other tests left behind.
    """
    try:
        _life.uninstall(cluster)
        for kind in ("approvals", "changerequests", "protectedenvironments"):
            cluster.api.delete(path(kind))
    finally:
        _life.install(cluster)
        cluster.wait_in_force()


def build_new_reviewer(cluster):
    name = unique_name("newcomer")
    return cluster.reviewer(name, [f"{name}@example.com"], {"main": cluster.new_key(name)})


def try_register_reviewer(cluster, body, user="admin"):
    return cluster.api_as(user).request("POST", REVIEWERS, body)


def check_registering_requires_approval(cluster):
    for user in ("admin", "alice"):
        request = try_register_reviewer(cluster, build_new_reviewer(cluster), user).held()
        assert cluster.request(request)["operation"] == "CREATE"


def is_registration_closed(cluster):
    return cluster.api.get(DEFAULT)["spec"].get("registration") == "Closed"


def wait_until_registration_is_closed(cluster):
    waiting.until(
        lambda: is_registration_closed(cluster), "the operator was to close registration for good"
    )


def test_first_approval_ends_initial_reviewer_setup_once_every_environment_has_reviewers(cluster):
    reinstall_without_records(cluster)
    assert not is_registration_closed(cluster)
    try_register_reviewer(cluster, build_new_reviewer(cluster)).passed()

    name = cluster.namespace("first")
    request = cluster.delete_namespace("kiro", name).held()
    lonely = unique_name("lonely")
    with cluster.api.temporary(
        ENVIRONMENTS,
        environment(lonely, lonely, "Agents", approvals={"required": 1, "teams": [lonely]}),
    ):
        cluster.approve(request)
        cluster.delete_namespace("kiro", name, dry_run=True).passed()
        # Registration stays open, because nobody could approve that team's first reviewer.
        try_register_reviewer(cluster, build_new_reviewer(cluster)).passed()
    check_registering_requires_approval(cluster)
    wait_until_registration_is_closed(cluster)
    cluster.delete_namespace("kiro", name).passed()
    check_registering_requires_approval(cluster)


class TestClosedRegistration:
    @pytest.fixture(autouse=True)
    def closed_registration(self, cluster):
        if not is_registration_closed(cluster):
            reinstall_without_records(cluster)
            cluster.create_approved_deletion()
            wait_until_registration_is_closed(cluster)

    def test_nobody_can_reopen_unapproved_reviewer_registration(self, cluster):
        for value in ("Open", None):
            answer = cluster.patch("admin", DEFAULT, {"spec": {"registration": value}})
            assert not answer.ok, f"registration was set to {value}"
        assert cluster.api.get(DEFAULT)["spec"]["registration"] == "Closed"

    def test_registering_a_reviewer_is_allowed_after_approval(self, cluster):
        body = build_new_reviewer(cluster)
        request = try_register_reviewer(cluster, body, "alice").held()
        cluster.approve(request)
        try_register_reviewer(cluster, body, "alice").passed()

    def test_recreating_the_default_environment_does_not_reopen_registration(self, cluster):
        """Under `protectFrom: Agents` a human may delete and recreate it without approval, but
        registration stays closed.
        """
        before = cluster.api.get(DEFAULT)
        metadata = {
            key: before["metadata"].get(key, {}) for key in ("name", "labels", "annotations")
        }
        body = {
            **{key: before[key] for key in ("apiVersion", "kind", "spec")},
            "metadata": metadata,
        }
        opening = {**body, "spec": {**body["spec"], "registration": "Open"}}
        silent = {
            **body,
            "spec": {key: value for key, value in body["spec"].items() if key != "registration"},
        }
        cluster.delete("alice", DEFAULT).passed()
        try:
            answer = try_register_reviewer(cluster, build_new_reviewer(cluster), "alice")
            assert not answer.ok
            assert "helm upgrade --set default.registration=Closed" in answer.message
            for attempt in (opening, silent):
                answer = cluster.api_as("alice").request("POST", ENVIRONMENTS, attempt)
                assert not answer.ok
                assert "Create it with spec.registration: Closed" in answer.message
        finally:
            # Restore Helm's and the operator's field ownership, so that later upgrades find their
            # own fields.
            cluster.api.create(
                ENVIRONMENTS,
                {
                    **body,
                    "spec": {"registration": "Closed", "protectFrom": body["spec"]["protectFrom"]},
                },
            )
            cluster.api.apply(DEFAULT, silent, fieldManager="helm")
        check_registering_requires_approval(cluster)

    def test_account_exempted_in_default_can_still_register_reviewers(self, cluster):
        """For example, a GitOps account that the platform team has exempted."""
        account = cluster.new_service_account("gitops", "cluster-admin", namespace="flux-system")
        before = cluster.api.get(DEFAULT)["spec"].get("except", [])
        with cluster.api.patch_temporarily(
            DEFAULT, {"except": [*before, service_account("flux-system", "gitops")]}
        ):
            try_register_reviewer(cluster, build_new_reviewer(cluster), account).passed()
        try_register_reviewer(cluster, build_new_reviewer(cluster), account).held()
