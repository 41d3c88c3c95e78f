"""Registering people is free until the first change request is approved, and never again:
registration is a latch.
"""

import pytest

from tests.controlplane import waiting
from tests.controlplane.api import path
from tests.controlplane.objects import DEFAULT, ENVIRONMENTS, REVIEWERS, environment, unique
from tests.controlplane.people import service_account
from tests.e2e import _life


def reinstall_without_records(cluster):
    """Countersign installed as if for the first time: the people are registered, nothing was ever
    asked or approved.

    Only with every guard gone, which uninstalling is, can an admin remove the records that keep
    registration closed, and the environments that other suites have left behind.
    """
    try:
        _life.uninstall(cluster)
        for kind in ("approvals", "changerequests", "protectedenvironments"):
            cluster.api.delete(path(kind))
    finally:
        _life.install(cluster)
        cluster.wait_in_force()


def newcomer(cluster):
    name = unique("newcomer")
    return cluster.reviewer(name, [f"{name}@example.com"], {"main": cluster.new_key(name)})


def register(cluster, body, user="admin"):
    return cluster.api_as(user).request("POST", REVIEWERS, body)


def check_registering_requires_approval(cluster):
    for user in ("admin", "alice"):
        request = register(cluster, newcomer(cluster), user).held()
        assert cluster.request(request)["operation"] == "CREATE"


def is_registration_closed(cluster):
    return cluster.api.get(DEFAULT)["spec"].get("registration") == "Closed"


def wait_until_registration_is_closed(cluster):
    waiting.until(
        lambda: is_registration_closed(cluster), "the operator was to close registration for good"
    )


def test_first_approval_closes_registration_once_every_environment_has_reviewers(cluster):
    reinstall_without_records(cluster)
    assert not is_registration_closed(cluster)
    register(cluster, newcomer(cluster)).passed()

    name = cluster.namespace("first")
    request = cluster.delete_namespace("kiro", name).held()
    lonely = unique("lonely")
    with cluster.api.kept(
        ENVIRONMENTS,
        environment(lonely, lonely, "Agents", approvals={"required": 1, "teams": [lonely]}),
    ):
        cluster.approve(request)
        cluster.delete_namespace("kiro", name, dry_run=True).passed()
        # Not yet: nobody could sign for the first person of that team.
        register(cluster, newcomer(cluster)).passed()
    check_registering_requires_approval(cluster)
    wait_until_registration_is_closed(cluster)
    cluster.delete_namespace("kiro", name).passed()
    check_registering_requires_approval(cluster)


class TestClosedRegistration:
    @pytest.fixture(autouse=True)
    def closed_registration(self, cluster):
        if not is_registration_closed(cluster):
            reinstall_without_records(cluster)
            cluster.approved_deletion()
            wait_until_registration_is_closed(cluster)

    def test_nobody_can_reopen_registration(self, cluster):
        for value in ("Open", None):
            answer = cluster.patch("admin", DEFAULT, {"spec": {"registration": value}})
            assert not answer.ok, f"registration was set to {value}"
        assert cluster.api.get(DEFAULT)["spec"]["registration"] == "Closed"

    def test_registering_a_reviewer_is_allowed_after_approval(self, cluster):
        body = newcomer(cluster)
        request = register(cluster, body, "alice").held()
        cluster.approve(request)
        register(cluster, body, "alice").passed()

    def test_deleting_default_and_writing_it_anew_opens_nothing(self, cluster):
        """Both are free to a human under Agents; registration stays closed all the same."""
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
            answer = register(cluster, newcomer(cluster), "alice")
            assert not answer.ok
            assert "helm upgrade --set default.registration=Closed" in answer.message
            for attempt in (opening, silent):
                answer = cluster.api_as("alice").request("POST", ENVIRONMENTS, attempt)
                assert not answer.ok
                assert "Create it with spec.registration: Closed" in answer.message
        finally:
            # As before: Helm's fields and the operator's, so that later upgrades find what is
            # theirs.
            cluster.api.create(
                ENVIRONMENTS,
                {
                    **body,
                    "spec": {"registration": "Closed", "protectFrom": body["spec"]["protectFrom"]},
                },
            )
            cluster.api.apply(DEFAULT, silent, fieldManager="helm")
        check_registering_requires_approval(cluster)

    def test_who_default_excepts_registers_on(self, cluster):
        """A GitOps account, as the platform team names it."""
        account = cluster.new_service_account("gitops", "cluster-admin", namespace="flux-system")
        before = cluster.api.get(DEFAULT)["spec"].get("except", [])
        with cluster.api.patched(
            DEFAULT, {"except": [*before, service_account("flux-system", "gitops")]}
        ):
            register(cluster, newcomer(cluster), account).passed()
        register(cluster, newcomer(cluster), account).held()
