"""`undo` beside controllers that would make a password, a key or a database anew."""

import shlex
import time

import pytest

from countersign.features.undo.cli.apply.writer import Writer
from countersign.kube.document import get_mapping, get_name, get_owner_uids, get_uid
from tests.features.undo.cli._databases import owned_by
from tests.features.undo.cli._deletions import PRUNE, create, delete, delete_namespace, list_rows
from tests.features.undo.cli._history import FORBIDDEN, TIMEOUT, build
from tests.features.undo.cli._retained import _SERVED
from tests.features.undo.history._recorded import COLLECTOR

GENERATOR = {"dataFrom": [{"sourceRef": {"generatorRef": {"kind": "Password", "name": "db"}}}]}
ONCE = GENERATOR | {"refreshPolicy": "CreatedOnce"}
PUSHED = {"selector": {"generatorRef": {"kind": "Password", "name": "db"}}}
IMMUTABLE = {"target": {"immutable": True}}
UNFINISHED = {"stableRS": "good", "currentPodHash": "bad"}


@pytest.fixture(autouse=True)
def _serve_kinds(monkeypatch):
    monkeypatch.setitem(_SERVED, "/apis/argoproj.io/v1alpha1", "Rollout")
    monkeypatch.setitem(_SERVED, "/apis/bitnami.com/v1alpha1", "SealedSecret")
    monkeypatch.setitem(_SERVED, "/apis/example.com/v1", "Backup Bucket Ledger Role")
    monkeypatch.setitem(_SERVED, "/apis/external-secrets.io/v1", "ExternalSecret")
    monkeypatch.setitem(
        _SERVED, "/apis/external-secrets.io/v1alpha1", "ClusterPushSecret PushSecret"
    )
    monkeypatch.setitem(_SERVED, "/apis/kafka.strimzi.io/v1", "Kafka KafkaUser")


def create_part(shop, name, owner, kind="Ledger", finalizer="example.com/managed"):
    metadata = owned_by(owner) | {"finalizers": [finalizer]}
    return shop.create(build(kind, name, metadata=metadata) | {"apiVersion": "example.com/v1"})


@pytest.fixture
def batches(monkeypatch):
    """The names in each set of concurrent writes."""
    found = []
    apply = Writer.apply

    def note_and_apply(writer, steps):
        if steps:
            found.append({step.place.name for step in steps})
        apply(writer, steps)

    monkeypatch.setattr(Writer, "apply", note_and_apply)
    return found


def test_secrets_return_first_and_parts_before_their_owners(shop, batches):
    create(shop, "key")
    shop.create(build("Secret", "token", type="kubernetes.io/service-account-token"))
    composite = create(shop, "composite", "Ledger")
    create_part(shop, "database", create_part(shop, "nested", composite))
    create_part(shop, "route", composite, finalizer="routes.serving.knative.dev")
    delete_namespace(shop)
    shop.undo("shop", privileged=True)
    first = ["shop", "key", "default", "token", "database", "nested"]
    assert batches == [*({name} for name in first), {"composite", "route"}]


def test_kafka_user_returns_before_its_secret_and_is_paused_until_then(shop, batches):
    user = create(shop, "user", "KafkaUser")
    create(shop, "password", owner=user)
    delete_namespace(shop)
    annotations_of_user = []

    def admit(verb, written):
        if verb == "create" and get_name(written) == "password":
            annotations_of_user.append(get_mapping(shop.read(user), "metadata", "annotations"))

    shop.admit = admit
    assert shop.undo("shop") == 0
    assert batches[:3] == [{"shop"}, {"user"}, {"password"}]
    assert annotations_of_user == [{"strimzi.io/pause-reconciliation": "true"}]
    assert not get_mapping(shop.read(user), "metadata", "annotations")


def test_kafka_user_is_reverted_after_the_secrets_because_it_is_not_paused(shop, batches):
    shop.update(shop.create(build("KafkaUser", "user", spec={"type": "scram"})), spec={})
    shop.delete(create(shop, "password"))
    assert shop.undo() == 0
    assert batches == [{"password"}, {"user"}]


def test_terminating_part_holds_back_its_owner(shop):
    composite = create(shop, "composite", "Ledger")
    part = create_part(shop, "part", composite, "Bucket")
    for document in (composite, part):
        delete(shop, document)
    ending = {"deletionTimestamp": "2026-11-22T12:00:00Z", "finalizers": ["example.com/managed"]}
    shop.create(part | {"metadata": part["metadata"] | ending})
    assert shop.undo(**PRUNE, finish_deletions=True) == 1
    assert "would replace a missing part with a new, empty one: Bucket shop/part" in shop.shown
    assert not shop.read(composite)


def test_parts_that_own_each_other_return(shop):
    first = create_part(shop, "first", create(shop, "root", "Ledger"))
    second = create_part(shop, "second", first)
    shop.update(first, "", metadata=owned_by(second))
    for part in (first, second):
        delete(shop, part)
    assert (shop.undo(**PRUNE), bool(shop.read(first) and shop.read(second))) == (0, True)


@pytest.mark.parametrize("way_on", [{"privileged": True}, {"without": ["role/user"]}])
@pytest.mark.parametrize("between", ["example.com/managed", "orphan"])
def test_declined_part_holds_back_all_its_owners(shop, between, way_on):
    composite = create(shop, "composite", "Ledger")
    nested = create_part(shop, "nested", composite, finalizer=between)
    create_part(shop, "user", nested, "Role")
    database = create_part(shop, "database", composite)
    delete_namespace(shop)
    for dry_run in (True, False):
        assert shop.undo("shop", dry_run=dry_run) == 1
        assert "new, empty one" in shop.shown
        assert "skip the part with --except" in shop.shown
    assert (shop.read(composite), shop.read(nested)) == ({}, {})
    assert shop.undo("shop", **way_on) == 0
    assert get_owner_uids(shop.read(database)) == {get_uid(shop.read(composite))}


@pytest.mark.parametrize(
    ("kind", "verb", "status"),
    [("Bucket", "create", 1), ("Bucket", "get", 1), ("Backup", "create", 0)],
)
def test_failed_part_holds_back_its_owner_but_a_backup_does_not(shop, kind, verb, status):
    composite = create(shop, "composite", "Ledger")
    create_part(shop, "part", composite, kind)
    delete_namespace(shop)
    shop.errors[verb, f"{kind.lower()}s"] = TIMEOUT
    assert (shop.undo("shop"), not shop.read(composite)) == (status, bool(status))


def test_replaced_secret_counts_only_if_it_stays(shop, monkeypatch):
    for name in ("other", "ca"):
        delete(shop, create(shop, name))
        secret = create(shop, name, value="c2Vjb25k")
    pauses = []

    def issue_again(seconds):
        pauses.append(seconds)
        shop.update(secret, "", data={"a": "dGhpcmQ="})

    monkeypatch.setattr(time, "sleep", issue_again)
    assert (shop.undo(**PRUNE, replace=True), pauses) == (1, [5])
    assert "Secret shop/ca, because a controller has changed it again" in shop.shown
    monkeypatch.setattr(time, "sleep", pauses.append)
    assert [shop.undo(**PRUNE, replace=True) for _ in range(2)] == [0, 0]
    assert (shop.read(secret)["data"], pauses) == ({"a": "b2xk"}, [5, 5])


@pytest.mark.parametrize("has_owner", [True, False])
def test_advice_says_that_a_controllers_newer_password_may_work(shop, has_owner):
    delete(shop, create(shop, "login"))
    create(shop, "login", owner=create(shop, "user", "Ledger") if has_owner else None, value="bmV3")
    assert (shop.undo("shop/login"), "--replace" in shop.shown) == (1, True)
    assert ("may be the working one" in shop.shown) == has_owner
    assert ("Next: If its deletion or change was part of the accident" in shop.shown) != has_owner


@pytest.mark.parametrize(
    ("kind", "has_owner", "warnings"),
    [("Secret", True, 1), ("Secret", False, 0), ("ConfigMap", True, 0)],
)
def test_replacing_an_owned_secret_warns_before_the_question(shop, kind, has_owner, warnings):
    delete(shop, create(shop, "login", kind))
    owner = create(shop, "user", "Ledger") if has_owner else None
    create(shop, "login", kind, owner, value="bmV3")
    warning = "the newer password may be the working one"
    assert shop.undo("shop/login", replace=True, dry_run=True) == 0
    assert shop.shown.count(warning) == warnings
    assert shop.undo("shop/login", replace=True, answers=["y"]) == 0
    assert shop.shown.count(warning) == warnings
    assert warning not in shop.shown.partition("[y/N]")[2]
    assert shop.undo("shop/login", replace=True) == 0
    assert warning not in shop.shown


@pytest.mark.parametrize(
    ("spec", "secret", "asks"),
    [
        (ONCE, {}, True),
        (GENERATOR | {"refreshPolicy": "OnChange", "refreshInterval": "1h"}, {}, True),
        (GENERATOR | {"refreshInterval": "0"}, {}, True),
        (GENERATOR | {"refreshInterval": "0h0m0s", "refreshPolicy": "Periodic"}, {}, True),
        (GENERATOR | {"refreshInterval": "87600h"}, {}, True),
        (GENERATOR | {"refreshInterval": "8760h0m0s"}, {}, True),
        (GENERATOR | {"refreshInterval": "1000h"}, {}, True),
        (GENERATOR | {"refreshInterval": "60000m"}, {}, True),
        (GENERATOR | {"refreshInterval": "999.5h30m"}, {}, True),
        (GENERATOR | {"refreshInterval": "yearly"}, {}, True),
        (GENERATOR | {"refreshInterval": "999h59m"}, {}, False),
        (GENERATOR | {"refreshInterval": "604800s"}, {}, False),
        (GENERATOR | {"refreshInterval": "0h30m"}, {}, False),
        (GENERATOR, {}, False),
        (ONCE | IMMUTABLE, {}, False),
        (ONCE, {"immutable": True}, False),
        (ONCE | {"target": {"creationPolicy": "None"}}, {}, False),
        (ONCE | {"dataFrom": [{"extract": {"key": "db"}}]}, {}, False),
    ],
)
def test_external_secret_asks_only_if_a_lasting_password_is_at_stake(shop, spec, secret, asks):
    shop.create(build("Secret", "db", **secret))
    external = shop.create(build("ExternalSecret", "db", spec=spec))
    delete(shop, external)
    assert (shop.undo(**PRUNE), not shop.read(external)) == (int(asks), asks)
    assert (shop.undo(**PRUNE, allow=["externalsecret/db"]), bool(shop.read(external))) == (0, True)


@pytest.mark.parametrize(
    ("spec", "warns"),
    [
        (GENERATOR, True),
        (GENERATOR | {"refreshInterval": "720h"}, True),
        (GENERATOR | IMMUTABLE, False),
        ({"dataFrom": [{"extract": {"key": "db"}}]}, False),
    ],
)
@pytest.mark.parametrize("dry_run", [True, False])
def test_password_that_rotates_anyway_gets_a_warning(shop, spec, warns, dry_run):
    create(shop, "db")
    delete(shop, shop.create(build("ExternalSecret", "db", spec=spec)))
    assert shop.undo(**PRUNE, dry_run=dry_run) == 0
    assert ("will rotate the generated password in Secret shop/db" in shop.shown) == warns


@pytest.mark.parametrize(
    ("spec", "asks"),
    [
        (PUSHED, True),
        (PUSHED | {"updatePolicy": "Replace"}, True),
        (PUSHED | {"updatePolicy": "IfNotExists"}, False),
        ({"selector": {"secret": {"name": "db"}}}, False),
    ],
)
def test_push_secret_asks_only_if_it_would_overwrite_a_generated_password(shop, spec, asks):
    push = shop.create(build("PushSecret", "db", spec=spec))
    delete(shop, push)
    assert shop.undo(**PRUNE) == int(asks)
    assert bool(shop.read(push)) != asks
    assert shop.undo(**PRUNE, allow=["PushSecret shop/db"]) == 0
    assert shop.read(push)


@pytest.mark.parametrize(
    ("spec", "asks"),
    [
        (PUSHED, True),
        (PUSHED | {"updatePolicy": "IfNotExists"}, False),
        ({"selector": {"secret": {"name": "db"}}}, False),
    ],
)
def test_cluster_push_secret_gets_the_question_of_its_push_secrets(shop, spec, asks):
    push = build("ClusterPushSecret", "db", "", spec={"pushSecretSpec": spec})
    push["apiVersion"] = "external-secrets.io/v1alpha1"
    shop.delete(shop.create(push))
    assert shop.undo(privileged=True) == int(asks)
    assert bool(shop.read(push)) != asks
    assert shop.undo(privileged=True, allow=["ClusterPushSecret db"]) == 0
    assert shop.read(push)


def test_advice_for_a_push_secret_ends_well(shop):
    delete(shop, shop.create(build("PushSecret", "db", spec=PUSHED)))
    assert shop.undo(**PRUNE) == 1
    assert "with updatePolicy: IfNotExists" in shop.shown
    *_, flag, name = shlex.split(shop.shown.splitlines()[-1])
    assert flag == "--except"
    shop.create(build("PushSecret", "db", spec=PUSHED | {"updatePolicy": "IfNotExists"}))
    assert shop.undo(**PRUNE, without=[name]) == 0


@pytest.mark.parametrize(
    ("api", "kind", "asks"),
    [
        ("apiextensions.crossplane.io/v1", "Composition", True),
        ("apiextensions.crossplane.io/v2", "CompositeResourceDefinition", True),
        ("pkg.crossplane.io/v1", "Configuration", True),
        ("kro.run/v1alpha1", "ResourceGraphDefinition", True),
        ("apiextensions.crossplane.io/v1beta1", "EnvironmentConfig", False),
        ("example.com/v1", "Composition", False),
    ],
)
def test_revert_of_a_template_for_databases_needs_consent(shop, api, kind, asks):
    old = {"databases": ["main"]}
    new = {"databases": ["main", "audit"]}
    template = shop.create(build(kind, "store", "", spec=old) | {"apiVersion": api})
    shop.update(template, spec=new)
    assert shop.undo(privileged=True) == int(asks)
    assert shop.read(template)["spec"] == (new if asks else old)
    assert shop.undo(privileged=True, allow=[f"{kind} store"]) == 0
    assert shop.read(template)["spec"] == old


def test_lost_password_is_a_warning_but_an_unreadable_one_a_question(shop):
    create(shop, "db")
    external = shop.create(build("ExternalSecret", "db", spec=ONCE | {"target": {"name": "login"}}))
    delete(shop, external)
    shop.errors["get", "shop/secrets"] = FORBIDDEN
    assert (shop.undo(**PRUNE), shop.read(external)) == (1, {})
    shop.errors.clear()
    assert (shop.undo(**PRUNE), bool(shop.read(external))) == (0, True)
    assert "password is lost, because Secret shop/login does not return" in shop.shown


def test_second_run_succeeds_after_the_advice_that_keeps_the_password(shop):
    external = shop.create(build("ExternalSecret", "db", spec=ONCE))
    secret = create(shop, "db", owner=external)
    delete_namespace(shop)
    assert (shop.undo("shop"), "spec.target.immutable: true" in shop.shown) == (1, True)
    external = shop.create(external | {"spec": ONCE | IMMUTABLE})
    shop.update(secret, "", immutable=True, metadata=owned_by(external))
    assert (shop.undo("shop"), shop.read(secret)["data"]) == (0, secret["data"])


def test_newer_external_secret_that_is_no_longer_immutable_differs(shop):
    delete(shop, shop.create(build("ExternalSecret", "db", spec=ONCE | IMMUTABLE)))
    shop.create(build("ExternalSecret", "db", spec=ONCE | {"target": {"immutable": False}}))
    assert (shop.undo(**PRUNE), "differs in spec.target.immutable" in shop.shown) == (1, True)


def build_rollout(image, revision="7", **status):
    metadata = {"annotations": {"rollout.argoproj.io/revision": revision}}
    spec = {"template": {"spec": {"containers": [{"name": "web", "image": image}]}}}
    return build("Rollout", "web", metadata=metadata, spec=spec, status=status)


@pytest.mark.parametrize(
    ("status", "exit_status", "names_image"),
    [
        (UNFINISHED | {"abort": True}, 1, True),
        (UNFINISHED, 0, True),
        (UNFINISHED | {"stableRS": "bad"}, 0, False),
    ],
)
def test_rollout_with_an_unfinished_update_names_its_image(shop, status, exit_status, names_image):
    rollout = shop.create(build_rollout("web:2", **status))
    delete(shop, rollout)
    shop.mutate = lambda written: written["metadata"].update(build_rollout("", "1")["metadata"])
    assert shop.undo(**PRUNE, privileged=True) == exit_status
    assert ("web:2" in shop.shown, not shop.read(rollout)) == (names_image, bool(exit_status))
    assert shop.undo(**PRUNE, privileged=True, allow=["rollout/web"]) == 0


def test_rollout_may_count_its_workloads_generation_from_one_again(shop):
    key = "rollout.argoproj.io/workload-generation"
    delete(shop, shop.create(build("Rollout", "web", metadata={"annotations": {key: "4"}})))
    shop.mutate = lambda written: written["metadata"].update(annotations={key: "1"})
    assert shop.undo(**PRUNE, privileged=True) == 0


@pytest.mark.parametrize(
    ("document", "verdict"),
    [
        (build("ExternalSecret", "db", spec=ONCE), "with consent: its controller would overwrite"),
        (build("PushSecret", "db", spec=PUSHED), "with consent: its controller would overwrite"),
        (build_rollout("web:2", abort=True), "with consent: its update was aborted"),
        (build("ExternalSecret", "db", spec=GENERATOR), "yes\n"),
    ],
)
def test_changes_announces_the_question_of_an_add_on(shop, document, verdict):
    create(shop, "db")
    shop.delete(shop.create(document))
    assert verdict in shop.changes()


def test_changes_expects_a_question_if_the_secret_went_with_its_external_secret(shop):
    external = shop.create(build("ExternalSecret", "db", spec=ONCE))
    secret = create(shop, "db", owner=external)
    shop.delete(external)
    delete(shop, secret, COLLECTOR)
    assert "undo may ask for consent" in shop.changes()
    assert shop.undo() == 1
    assert "needs your consent" in shop.shown


def test_advice_for_an_aborted_rollout_ends_well_and_replacing_asks_again(shop):
    delete(shop, shop.create(build_rollout("web:2", abort=True, **UNFINISHED)))
    assert shop.undo(**PRUNE, privileged=True) == 1
    *_, flag, name = shlex.split(shop.shown.splitlines()[-1])
    shop.create(build_rollout("web:1"))
    assert (flag, shop.undo(**PRUNE, without=[name])) == ("--except", 0)
    assert (shop.undo(**PRUNE, privileged=True, replace=True), shop.calls) == (1, [])


@pytest.mark.parametrize("value", [None, "true", "false"])
@pytest.mark.parametrize(
    ("kind", "key"),
    [("Secret", "sealedsecrets.bitnami.com/managed"), ("Kafka", "strimzi.io/pause-reconciliation")],
)
def test_temporary_annotation_lasts_until_the_owner_is_set(shop, kind, key, value):
    annotations = {key: value} if value else {}
    metadata = owned_by(create(shop, "owner", "SealedSecret")) | {"annotations": annotations}
    document = shop.create(build(kind, "owned", metadata=metadata))
    delete_namespace(shop)

    def admit(verb, written):
        if get_name(written) == "owned" and (verb == "create" or not get_owner_uids(written)):
            assert get_mapping(written, "metadata", "annotations") == {key: "true"}

    shop.admit = admit
    shop.undo("shop")
    assert shop.read(document)["metadata"]["annotations"] == annotations


def test_status_of_a_sealed_secret_is_left_to_its_controller(shop):
    sealed = shop.create(build("SealedSecret", "login", status={"observedGeneration": 1}))
    delete(shop, sealed)
    assert (shop.undo(**PRUNE), "status" in shop.read(sealed)) == (0, False)


def test_temporary_key_is_neither_listed_nor_suggested_but_returns_by_name(shop):
    certificate = create(shop, "certificate", "Ledger")
    metadata = owned_by(certificate) | {"labels": {"cert-manager.io/next-private-key": "true"}}
    temporary = shop.create(build("Secret", "next-key", metadata=metadata))
    delete(shop, temporary, "cert-manager")
    delete(shop, create(shop, "key", owner=certificate))
    assert (len(list_rows(shop)), "next-key" in shop.shown) == (1, False)
    assert (shop.undo("shop/key"), "next-key" in shop.shown) == (0, False)
    assert (shop.undo("shop/next-key"), bool(shop.read(temporary))) == (0, True)
