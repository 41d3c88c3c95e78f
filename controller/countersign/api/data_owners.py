"""Third-party kinds that hold data.

When such an object is deleted, its controller deletes its PVCs or its contents.

The table omits kinds that agents delete routinely, and kinds that own scratch data. The operator
discovers other owners through their PVCs (cache/owners.py). Teams can list more kinds in their
environments.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

from countersign.api.deployers import APPLICATIONS, ARGO_CD_FINALIZERS
from countersign.api.types import GroupResource
from countersign.kube.document import JsonObject, get_list


@dataclass(frozen=True, slots=True)
class DataOwner:
    resource: GroupResource
    display_name: str
    """The human-readable name of the kind."""
    label: str = ""
    """The label that identifies the object's PVCs when they have no ownerReferences.

    Its value is the object's name.
    """
    namespaced: bool = True


def _define_kind_that_owns_data(
    resource: str, display_name: str, *, label: str = "", namespaced: bool = True
) -> DataOwner:
    plural, _, group = resource.partition(".")
    return DataOwner(GroupResource(group, plural), display_name, label, namespaced)


_GITOPS_OWNERS: Final = (
    _define_kind_that_owns_data("applications.argoproj.io", "Argo CD Application"),
    _define_kind_that_owns_data("applicationsets.argoproj.io", "Argo CD ApplicationSet"),
    _define_kind_that_owns_data("kustomizations.kustomize.toolkit.fluxcd.io", "Flux Kustomization"),
    _define_kind_that_owns_data("helmreleases.helm.toolkit.fluxcd.io", "Flux HelmRelease"),
)
GITOPS_KINDS: Final = frozenset(row.resource for row in _GITOPS_OWNERS)
"""The controllers of these kinds delete whatever the object deployed or adopted, in any namespace.

No ownerReference points from those objects to it.
"""

_KNOWN_OWNERS: Final = (
    *_GITOPS_OWNERS,
    # Custom resources that own databases.
    _define_kind_that_owns_data("clusters.postgresql.cnpg.io", "PostgreSQL cluster"),
    _define_kind_that_owns_data(
        "postgresclusters.postgres-operator.crunchydata.com", "PostgreSQL cluster"
    ),
    _define_kind_that_owns_data(
        "postgresqls.acid.zalan.do", "PostgreSQL cluster", label="cluster-name"
    ),
    _define_kind_that_owns_data("perconapgclusters.pgv2.percona.com", "PostgreSQL cluster"),
    _define_kind_that_owns_data("perconaxtradbclusters.pxc.percona.com", "MySQL cluster"),
    _define_kind_that_owns_data("innodbclusters.mysql.oracle.com", "MySQL cluster"),
    _define_kind_that_owns_data("vitessclusters.planetscale.com", "Vitess cluster"),
    _define_kind_that_owns_data("mariadbs.k8s.mariadb.com", "MariaDB"),
    _define_kind_that_owns_data("databases.k8s.mariadb.com", "MariaDB database"),
    _define_kind_that_owns_data("tidbclusters.pingcap.com", "TiDB cluster"),
    _define_kind_that_owns_data("clusters.core.pingcap.com", "TiDB cluster"),
    _define_kind_that_owns_data("perconaservermongodbs.psmdb.percona.com", "MongoDB cluster"),
    _define_kind_that_owns_data("mongodbcommunity.mongodbcommunity.mongodb.com", "MongoDB cluster"),
    _define_kind_that_owns_data(
        "cassandradatacenters.cassandra.datastax.com",
        "Cassandra datacenter",
        label="cassandra.datastax.com/datacenter",
    ),
    _define_kind_that_owns_data("k8ssandraclusters.k8ssandra.io", "Cassandra cluster"),
    _define_kind_that_owns_data("scyllaclusters.scylla.scylladb.com", "ScyllaDB cluster"),
    _define_kind_that_owns_data(
        "clickhouseinstallations.clickhouse.altinity.com",
        "ClickHouse installation",
        label="clickhouse.altinity.com/chi",
    ),
    _define_kind_that_owns_data(
        "elasticsearches.elasticsearch.k8s.elastic.co", "Elasticsearch cluster"
    ),
    _define_kind_that_owns_data("opensearchclusters.opensearch.org", "OpenSearch cluster"),
    _define_kind_that_owns_data("opensearchclusters.opensearch.opster.io", "OpenSearch cluster"),
    _define_kind_that_owns_data("redis.redis.redis.opstreelabs.in", "Redis"),
    _define_kind_that_owns_data("redisclusters.redis.redis.opstreelabs.in", "Redis cluster"),
    _define_kind_that_owns_data(
        "redisreplications.redis.redis.opstreelabs.in", "Redis replication"
    ),
    _define_kind_that_owns_data("redisfailovers.databases.spotahome.com", "Redis failover"),
    # Custom resources that own message queues and topics.
    _define_kind_that_owns_data("rabbitmqclusters.rabbitmq.com", "RabbitMQ cluster"),
    _define_kind_that_owns_data("queues.rabbitmq.com", "RabbitMQ queue"),
    _define_kind_that_owns_data("superstreams.rabbitmq.com", "RabbitMQ super stream"),
    _define_kind_that_owns_data("kafkas.kafka.strimzi.io", "Kafka cluster"),
    _define_kind_that_owns_data("kafkanodepools.kafka.strimzi.io", "Kafka node pool"),
    _define_kind_that_owns_data("kafkatopics.kafka.strimzi.io", "Kafka topic"),
    # Custom resources that own storage.
    _define_kind_that_owns_data("tenants.minio.min.io", "MinIO tenant"),
    _define_kind_that_owns_data("cephclusters.ceph.rook.io", "Ceph cluster"),
    _define_kind_that_owns_data("cephblockpools.ceph.rook.io", "Ceph pool"),
    _define_kind_that_owns_data("cephfilesystems.ceph.rook.io", "Ceph file system"),
    _define_kind_that_owns_data("cephobjectstores.ceph.rook.io", "Ceph object store"),
    _define_kind_that_owns_data("objectbucketclaims.objectbucket.io", "bucket"),
    _define_kind_that_owns_data("volumes.longhorn.io", "Longhorn volume"),
    # Custom resources that own whole clusters or namespaces.
    _define_kind_that_owns_data("clusters.cluster.x-k8s.io", "cluster"),
    _define_kind_that_owns_data(
        "clusters.management.cattle.io", "Rancher cluster", namespaced=False
    ),
    _define_kind_that_owns_data("clusters.provisioning.cattle.io", "Rancher cluster"),
    _define_kind_that_owns_data("profiles.kubeflow.org", "Kubeflow profile", namespaced=False),
    _define_kind_that_owns_data("tenants.capsule.clastix.io", "Capsule tenant", namespaced=False),
    _define_kind_that_owns_data("projects.management.cattle.io", "Rancher project"),
)
DATA_OWNERS: Final[Mapping[GroupResource, DataOwner]] = {row.resource: row for row in _KNOWN_OWNERS}


def deletes_data_with_object(kind: GroupResource, document: JsonObject) -> bool:
    """Whether deleting this object also deletes its data.

    Without one of Argo CD's finalizers, deleting an Application leaves all that it has deployed.
    """
    if kind != APPLICATIONS:
        return True
    finalizers = get_list(document, "metadata", "finalizers")
    return any(each.startswith(ARGO_CD_FINALIZERS) for each in finalizers)


def describe_data_deleted_with_object(kind: GroupResource, name: str) -> str:
    """Return a human-readable description of the data that is deleted with this object."""
    thing = f"{DATA_OWNERS[kind].display_name} {name}"
    return f"all that {thing} has deployed, with its data" if kind in GITOPS_KINDS else thing


EPHEMERAL_OWNER_KINDS: Final = frozenset(
    {"pod", "job.batch", "pipelinerun.tekton.dev", "taskrun.tekton.dev", "workflow.argoproj.io"}
)
"""What these kinds own is ephemeral, so Countersign does not follow ownerReferences to them."""


def is_ephemeral_owner_kind(kind: GroupResource) -> bool:
    singular = GroupResource(kind.group, kind.resource.removesuffix("s"))
    return str(singular) in EPHEMERAL_OWNER_KINDS


NAMESPACE_OWNER_KINDS: Final = (
    "capsule.clastix.io/Tenant",
    "core.gardener.cloud/Project",
    "kargo.akuity.io/Project",
    "kubeflow.org/Profile",
    "operator.tigera.io/APIServer",
    "operator.tigera.io/Installation",
)
"""Kinds whose controllers create namespaces, and delete them together with the object.

Each has the form `group/Kind`. Teams can configure more kinds.
"""


@dataclass(frozen=True, slots=True)
class ObservedOwners:
    """Additional owners of data or workloads that the operator has discovered.

    They are entire kinds, and individual objects of common kinds, by UID.
    """

    kinds: frozenset[GroupResource] = frozenset()
    objects: frozenset[tuple[GroupResource, str]] = frozenset()
    kinds_without_data: frozenset[GroupResource] = frozenset()
    """Those of `kinds` that own only workloads, which machines may always delete."""

    def add_workload_owners(self, owners: ObservedOwners) -> ObservedOwners:
        kinds = self.kinds | owners.kinds
        objects = frozenset(each for each in self.objects | owners.objects if each[0] not in kinds)
        own_data = self.kinds | {kind for kind, _ in self.objects}
        return ObservedOwners(kinds, objects, owners.kinds - own_data)
