"""Installs and upgrades a release of two ConfigMaps in a HistoryCluster."""

from tests.features.undo.cli._history import build, build_helm_revision
from tests.support.objects import KIRO

OF_RELEASE = {"meta.helm.sh/release-name": "web", "meta.helm.sh/release-namespace": "shop"}


def chart(kind, name, namespace="shop", **parts):
    return build(kind, name, namespace, metadata={"annotations": OF_RELEASE}, **parts)


FIRST = chart("ConfigMap", "first", data={"tag": "1"})

SECOND = chart("ConfigMap", "second", data={"tag": "1"})


def install(shop, by="", kind="Secret"):
    for each in (build_helm_revision(1, "deployed", kind=kind), FIRST, SECOND):
        shop.create(each, by)


def set_status(shop, revision, status, by=KIRO, kind="Secret"):
    record = build_helm_revision(revision, status, kind=kind)
    shop.update(record, by, data=record["data"], metadata={"labels": record["metadata"]["labels"]})


def upgrade(shop, *new, revision=2, by=KIRO, hook="", kind="Secret"):
    """Writes in Helm's order. With the hook "killed", Helm stops before it has finished."""
    record = shop.create(build_helm_revision(revision, "pending-upgrade", kind=kind), by)

    def run_hook():
        shop.update(
            record, by, metadata={"labels": record["metadata"]["labels"] | {"modifiedAt": "1"}}
        )

    if hook == "pre":
        run_hook()
    for each in (FIRST, SECOND):
        shop.update(each, by, data={"tag": str(revision)})
    made = [shop.create(each, by) for each in new]
    if hook == "post":
        run_hook()
    if hook != "killed":
        set_status(shop, revision - 1, "superseded", by, kind)
        set_status(shop, revision, "deployed", by, kind)
    return made
