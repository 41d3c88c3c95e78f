"""Other projects' kinds that hold data.

When one is deleted, its controller deletes its claims or its contents.

The table leaves out kinds that agents delete every day, and kinds that own scratch data. The
operator finds other owners by their claims (cache/owners.py). Teams list more kinds in
their environments.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

from countersign.api.types import GroupResource


@dataclass(frozen=True, slots=True)
class DataOwner:
    resource: GroupResource
    words: str
    """The name of the kind for people."""
    label: str = ""
    """Claims without ownerReferences have this label. Its value is the object's name."""
    namespaced: bool = True


def _row(resource: str, words: str, *, label: str = "", namespaced: bool = True) -> DataOwner:
    plural, _, group = resource.partition(".")
    return DataOwner(GroupResource(group, plural), words, label, namespaced)


_DEPLOYERS: Final = (
    _row("applications.argoproj.io", "Argo CD Application"),
    _row("applicationsets.argoproj.io", "Argo CD ApplicationSet"),
    _row("kustomizations.kustomize.toolkit.fluxcd.io", "Flux Kustomization"),
    _row("helmreleases.helm.toolkit.fluxcd.io", "Flux HelmRelease"),
)
DEPLOYERS: Final = frozenset(row.resource for row in _DEPLOYERS)
"""Their controllers delete what they deployed or adopted, in any namespace.

No ownerReference shows what that is.
"""

_ROWS: Final = (
    *_DEPLOYERS,
    # Databases.
    _row("clusters.postgresql.cnpg.io", "PostgreSQL cluster"),
    _row("postgresclusters.postgres-operator.crunchydata.com", "PostgreSQL cluster"),
    _row("postgresqls.acid.zalan.do", "PostgreSQL cluster", label="cluster-name"),
    _row("perconapgclusters.pgv2.percona.com", "PostgreSQL cluster"),
    _row("perconaxtradbclusters.pxc.percona.com", "MySQL cluster"),
    _row("innodbclusters.mysql.oracle.com", "MySQL cluster"),
    _row("vitessclusters.planetscale.com", "Vitess cluster"),
    _row("mariadbs.k8s.mariadb.com", "MariaDB"),
    _row("tidbclusters.pingcap.com", "TiDB cluster"),
    _row("clusters.core.pingcap.com", "TiDB cluster"),
    _row("perconaservermongodbs.psmdb.percona.com", "MongoDB cluster"),
    _row("mongodbcommunity.mongodbcommunity.mongodb.com", "MongoDB cluster"),
    _row(
        "cassandradatacenters.cassandra.datastax.com",
        "Cassandra datacenter",
        label="cassandra.datastax.com/datacenter",
    ),
    _row("k8ssandraclusters.k8ssandra.io", "Cassandra cluster"),
    _row("scyllaclusters.scylla.scylladb.com", "ScyllaDB cluster"),
    _row(
        "clickhouseinstallations.clickhouse.altinity.com",
        "ClickHouse installation",
        label="clickhouse.altinity.com/chi",
    ),
    _row("elasticsearches.elasticsearch.k8s.elastic.co", "Elasticsearch cluster"),
    _row("opensearchclusters.opensearch.org", "OpenSearch cluster"),
    _row("opensearchclusters.opensearch.opster.io", "OpenSearch cluster"),
    _row("redis.redis.redis.opstreelabs.in", "Redis"),
    _row("redisclusters.redis.redis.opstreelabs.in", "Redis cluster"),
    _row("redisreplications.redis.redis.opstreelabs.in", "Redis replication"),
    _row("redisfailovers.databases.spotahome.com", "Redis failover"),
    # Queues and topics.
    _row("rabbitmqclusters.rabbitmq.com", "RabbitMQ cluster"),
    _row("queues.rabbitmq.com", "RabbitMQ queue"),
    _row("kafkas.kafka.strimzi.io", "Kafka cluster"),
    _row("kafkanodepools.kafka.strimzi.io", "Kafka node pool"),
    _row("kafkatopics.kafka.strimzi.io", "Kafka topic"),
    # Storage.
    _row("tenants.minio.min.io", "MinIO tenant"),
    _row("cephclusters.ceph.rook.io", "Ceph cluster"),
    _row("cephblockpools.ceph.rook.io", "Ceph pool"),
    _row("cephfilesystems.ceph.rook.io", "Ceph file system"),
    _row("cephobjectstores.ceph.rook.io", "Ceph object store"),
    _row("objectbucketclaims.objectbucket.io", "bucket"),
    _row("volumes.longhorn.io", "Longhorn volume"),
    # Whole clusters, and what owns namespaces.
    _row("clusters.cluster.x-k8s.io", "cluster"),
    _row("clusters.management.cattle.io", "Rancher cluster", namespaced=False),
    _row("clusters.provisioning.cattle.io", "Rancher cluster"),
    _row("profiles.kubeflow.org", "Kubeflow profile", namespaced=False),
    _row("tenants.capsule.clastix.io", "Capsule tenant", namespaced=False),
    _row("projects.management.cattle.io", "Rancher project"),
)
DATA_OWNERS: Final[Mapping[GroupResource, DataOwner]] = {row.resource: row for row in _ROWS}


def data_of(kind: GroupResource, name: str) -> str:
    """What goes with an object of one of these kinds, for people."""
    thing = f"{DATA_OWNERS[kind].words} {name}"
    return f"all that {thing} has deployed, with its data" if kind in DEPLOYERS else thing


NAMESPACE_FOUNDERS: Final = (
    "capsule.clastix.io/Tenant",
    "core.gardener.cloud/Project",
    "kargo.akuity.io/Project",
    "kubeflow.org/Profile",
    "operator.tigera.io/APIServer",
    "operator.tigera.io/Installation",
)
"""Kinds, as `group/Kind`, whose controllers create namespaces, and delete them with the object.

Teams list more.
"""


@dataclass(frozen=True, slots=True)
class Observed:
    """Further owners of data that the operator has found: whole kinds, and single objects of
    everyday kinds, by UID.
    """

    kinds: frozenset[GroupResource] = frozenset()
    objects: frozenset[tuple[GroupResource, str]] = frozenset()
