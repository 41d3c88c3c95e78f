"""What `undo` relies on in an API server. Its fake cluster must behave in the same way.

tests/contract/test_undo_cluster.py runs these tests on the fake, and tests/e2e/test_contract.py on a
real one. Each supplies the fixtures `kubectl`, `stranger` (who may not read Services) and `namespace`.
"""

import pytest

from countersign.cli.cluster.kubectl import KubectlError
from countersign.features.undo.cli.read.live import list_all_pages
from countersign.kube.document import get_mapping, get_name, is_terminating

DRY_RUN = "dryRun=All"
CONFLICT = (409, "Conflict")
NOT_FOUND = (404, "NotFound")
CONDITION = {"type": "Ready", "status": "True", "reason": "Test", "message": "It is ready."}
CONDITION["lastTransitionTime"] = "2026-01-01T00:00:00Z"


class Services:
    """A Service has a status, and no controller writes one of the type ExternalName."""

    def __init__(self, kubectl, namespace):
        self.kubectl = kubectl
        self.namespace = namespace
        self.path = f"/api/v1/namespaces/{namespace}/services"

    def build(self, name="db", **metadata):
        metadata |= {"name": name, "namespace": self.namespace}
        spec = {"type": "ExternalName", "externalName": "old.example.com"}
        return {"apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": spec}

    def send(self, verb, document=None, query="", name="db"):
        path = self.path if verb == "create" else f"{self.path}/{name}"
        if verb in ("create", "replace"):
            query += "&fieldManager=contract"
        return self.kubectl.send_raw_request(verb, f"{path}?{query}".rstrip("?"), document)

    def create(self, name="db", **metadata):
        return self.send("create", self.build(name, **metadata))

    def list_names(self, selector="", **parameters):
        return sorted(
            map(get_name, list_all_pages(self.kubectl, self.path, selector, **parameters))
        )


def fail(call, *arguments):
    with pytest.raises(KubectlError) as raised:
        call(*arguments)
    return raised.value.status


def edit(service):
    return service | {"spec": service["spec"] | {"externalName": "new.example.com"}}


class UndoClusterContractTests:
    @pytest.fixture
    def services(self, kubectl, namespace):
        return Services(kubectl, namespace)

    def test_absent_object_is_named(self, services):
        gone = services.create()
        services.send("delete")
        for request in (["get"], ["delete"], ["patch", {"spec": {}}]):
            assert fail(services.send, *request)[:3] == (*NOT_FOUND, 'services "db" not found')
        assert fail(services.send, "replace", gone)[:2] == CONFLICT

    def test_unserved_kind_differs_from_an_absent_object(self, kubectl):
        ledgers = "/apis/unserved.example.com/v1/namespaces/default/ledgers"
        for path in (ledgers, f"{ledgers}/books"):
            status = fail(kubectl.send_raw_request, "get", path)
            assert status[:2] == NOT_FOUND
            assert status.message in (
                "the server could not find the requested resource",
                "404 page not found",  # Kubernetes 1.38
            )

    def test_absent_namespace_is_empty_and_takes_no_object(self, kubectl):
        services = Services(kubectl, "never-created")
        assert kubectl.send_raw_request("get", services.path)["items"] == []
        assert fail(services.create)[:3] == (*NOT_FOUND, 'namespaces "never-created" not found')

    def test_rbac_hides_even_that_an_object_is_absent(self, stranger, namespace):
        services = Services(stranger, namespace)
        assert fail(services.send, "get").is_rbac_denial
        assert fail(services.list_names).is_rbac_denial

    def test_selectors(self, services):
        services.create("a", labels={"team": "x", "hour": "9"})
        services.create("b", labels={"team": "", "hour": "10"})
        services.create("c")
        assert services.list_names("team") == ["a", "b"]
        assert services.list_names("team=x") == ["a"]
        assert services.list_names("team=") == ["b"]
        assert services.list_names("team in (,x),hour>9") == ["b"]
        assert services.list_names(fieldSelector="metadata.name=c") == ["c"]
        assert fail(services.list_names, "team=" + "x" * 64).code == 400

    def test_pages(self, kubectl, services):
        for name in "abc":
            services.create(name)
        assert len(kubectl.send_raw_request("get", f"{services.path}?limit=2")["items"]) == 2
        assert services.list_names(limit=2) == ["a", "b", "c"]

    def test_name_is_taken_until_the_deletion_and_then_gets_a_new_uid(self, services):
        uid = services.create()["metadata"]["uid"]
        assert fail(services.create)[:2] == (409, "AlreadyExists")
        services.send("delete")
        assert services.create(uid=uid)["metadata"]["uid"] != uid

    @pytest.mark.parametrize("verb", ["replace", "patch"])
    def test_write_returns_the_new_version_and_the_old_one_conflicts(self, services, verb):
        old = services.create()
        new = services.send(verb, edit(old))
        assert (new["spec"], new) == (edit(old)["spec"], services.send("get"))
        assert fail(services.send, verb, old)[:2] == CONFLICT

    @pytest.mark.parametrize("field", ["uid", "resourceVersion"])
    def test_deletion_checks_its_preconditions(self, services, field):
        value = services.create()["metadata"][field]
        assert fail(services.send, "delete", {"preconditions": {field: "1"}})[:2] == CONFLICT
        services.send("delete", {"preconditions": {field: value}})
        assert services.list_names() == []

    def test_dry_run_is_checked_but_stores_nothing(self, services):
        services.send("create", services.build(), DRY_RUN)
        old = services.create()
        assert fail(services.send, "create", services.build(), DRY_RUN).code == 409
        for verb in ("replace", "patch"):
            assert services.send(verb, edit(old), DRY_RUN)["spec"] == edit(old)["spec"]
        services.send("delete", {"dryRun": ["All"]}, DRY_RUN)
        assert services.send("get") == old

    def test_status_is_written_only_through_its_subresource(self, services):
        status = {"status": {"conditions": [CONDITION]}}
        created = services.send("create", services.build() | status)
        replaced = services.send("replace", created | status)
        for stored in (created, replaced):
            assert "conditions" not in get_mapping(stored, "status")
        stored = services.send("replace", edit(replaced) | status, name="db/status")
        assert (stored["spec"], stored["status"]["conditions"]) == (created["spec"], [CONDITION])

    def test_finalizer_keeps_a_deleted_object_and_its_name(self, services):
        services.create(finalizers=["example.com/hold"])
        services.send("delete")
        try:
            assert is_terminating(services.send("get"))
            assert fail(services.create)[:2] == (409, "AlreadyExists")
        finally:
            services.send("patch", {"metadata": {"finalizers": None}})
        assert services.list_names() == []
