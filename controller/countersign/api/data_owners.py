"""Third-party kinds that hold data.

When such an object is deleted, its controller deletes its PVCs or its contents.

The table omits kinds that agents delete routinely, and kinds that own scratch data. The operator
discovers other owners through their PVCs (cache/owners.py). Teams can list more kinds in their
environments.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

from countersign.api.types import GroupResource


@dataclass(frozen=True, slots=True)
class DataOwner:
    resource: GroupResource
    display_name: str
    """The human-readable name of the kind."""
    label: str = ""
    """The label that identifies the object's PVCs when they have no ownerReferences. Its value is
    the object's name.
    """
    namespaced: bool = True


def _define_data_owner(
    resource: str, display_name: str, *, label: str = "", namespaced: bool = True
) -> DataOwner:
    plural, _, group = resource.partition(".")
    return DataOwner(GroupResource(group, plural), display_name, label, namespaced)


_GITOPS_OWNERS: Final = (
    _define_data_owner("applications.argoproj.io", "Argo CD Application"),
    _define_data_owner("applicationsets.argoproj.io", "Argo CD ApplicationSet"),
    _define_data_owner("kustomizations.kustomize.toolkit.fluxcd.io", "Flux Kustomization"),
    _define_data_owner("helmreleases.helm.toolkit.fluxcd.io", "Flux HelmRelease"),
)
GITOPS_KINDS: Final = frozenset(row.resource for row in _GITOPS_OWNERS)
"""The controllers of these kinds delete whatever the object deployed or adopted, in any namespace.

No ownerReference points from those objects to it.
"""

_KNOWN_OWNERS: Final = (
    *_GITOPS_OWNERS,
    # Databases.
    _define_data_owner("clusters.postgresql.cnpg.io", "PostgreSQL cluster"),
    _define_data_owner("postgresclusters.postgres-operator.crunchydata.com", "PostgreSQL cluster"),
    _define_data_owner("postgresqls.acid.zalan.do", "PostgreSQL cluster", label="cluster-name"),
    _define_data_owner("perconapgclusters.pgv2.percona.com", "PostgreSQL cluster"),
    _define_data_owner("perconaxtradbclusters.pxc.percona.com", "MySQL cluster"),
    _define_data_owner("innodbclusters.mysql.oracle.com", "MySQL cluster"),
    _define_data_owner("vitessclusters.planetscale.com", "Vitess cluster"),
    _define_data_owner("mariadbs.k8s.mariadb.com", "MariaDB"),
    _define_data_owner("tidbclusters.pingcap.com", "TiDB cluster"),
    _define_data_owner("clusters.core.pingcap.com", "TiDB cluster"),
    _define_data_owner("perconaservermongodbs.psmdb.percona.com", "MongoDB cluster"),
    _define_data_owner("mongodbcommunity.mongodbcommunity.mongodb.com", "MongoDB cluster"),
    _define_data_owner(
        "cassandradatacenters.cassandra.datastax.com",
        "Cassandra datacenter",
        label="cassandra.datastax.com/datacenter",
    ),
    _define_data_owner("k8ssandraclusters.k8ssandra.io", "Cassandra cluster"),
    _define_data_owner("scyllaclusters.scylla.scylladb.com", "ScyllaDB cluster"),
    _define_data_owner(
        "clickhouseinstallations.clickhouse.altinity.com",
        "ClickHouse installation",
        label="clickhouse.altinity.com/chi",
    ),
    _define_data_owner("elasticsearches.elasticsearch.k8s.elastic.co", "Elasticsearch cluster"),
    _define_data_owner("opensearchclusters.opensearch.org", "OpenSearch cluster"),
    _define_data_owner("opensearchclusters.opensearch.opster.io", "OpenSearch cluster"),
    _define_data_owner("redis.redis.redis.opstreelabs.in", "Redis"),
    _define_data_owner("redisclusters.redis.redis.opstreelabs.in", "Redis cluster"),
    _define_data_owner("redisreplications.redis.redis.opstreelabs.in", "Redis replication"),
    _define_data_owner("redisfailovers.databases.spotahome.com", "Redis failover"),
    # Queues and topics.
    _define_data_owner("rabbitmqclusters.rabbitmq.com", "RabbitMQ cluster"),
    _define_data_owner("queues.rabbitmq.com", "RabbitMQ queue"),
    _define_data_owner("kafkas.kafka.strimzi.io", "Kafka cluster"),
    _define_data_owner("kafkanodepools.kafka.strimzi.io", "Kafka node pool"),
    _define_data_owner("kafkatopics.kafka.strimzi.io", "Kafka topic"),
    # Storage.
    _define_data_owner("tenants.minio.min.io", "MinIO tenant"),
    _define_data_owner("cephclusters.ceph.rook.io", "Ceph cluster"),
    _define_data_owner("cephblockpools.ceph.rook.io", "Ceph pool"),
    _define_data_owner("cephfilesystems.ceph.rook.io", "Ceph file system"),
    _define_data_owner("cephobjectstores.ceph.rook.io", "Ceph object store"),
    _define_data_owner("objectbucketclaims.objectbucket.io", "bucket"),
    _define_data_owner("volumes.longhorn.io", "Longhorn volume"),
    # Whole clusters, and kinds that own namespaces.
    _define_data_owner("clusters.cluster.x-k8s.io", "cluster"),
    _define_data_owner("clusters.management.cattle.io", "Rancher cluster", namespaced=False),
    _define_data_owner("clusters.provisioning.cattle.io", "Rancher cluster"),
    _define_data_owner("profiles.kubeflow.org", "Kubeflow profile", namespaced=False),
    _define_data_owner("tenants.capsule.clastix.io", "Capsule tenant", namespaced=False),
    _define_data_owner("projects.management.cattle.io", "Rancher project"),
)
DATA_OWNERS: Final[Mapping[GroupResource, DataOwner]] = {row.resource: row for row in _KNOWN_OWNERS}


def describe_owned_data(kind: GroupResource, name: str) -> str:
    """Return a human-readable description of the data that is deleted with this object."""
    thing = f"{DATA_OWNERS[kind].display_name} {name}"
    return f"all that {thing} has deployed, with its data" if kind in GITOPS_KINDS else thing


NAMESPACE_OWNER_KINDS: Final = (
    "capsule.clastix.io/Tenant",
    "core.gardener.cloud/Project",
    "kargo.akuity.io/Project",
    "kubeflow.org/Profile",
    "operator.tigera.io/APIServer",
    "operator.tigera.io/Installation",
)
"""Kinds, as `group/Kind`, whose controllers create namespaces and delete them together with the
object.

Teams can configure more kinds.
"""


@dataclass(frozen=True, slots=True)
class ObservedOwners:
    """Additional data owners that the operator has discovered: entire kinds, and individual objects
    of common kinds, by UID.
    """

    kinds: frozenset[GroupResource] = frozenset()
    objects: frozenset[tuple[GroupResource, str]] = frozenset()
