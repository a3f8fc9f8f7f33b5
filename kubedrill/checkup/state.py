"""Signs that a workload's pods hold data. Pure.

`kept` and `is_stateful` are facts of its manifest. The others guess, and may only withhold a patch.
"""

from __future__ import annotations

import re

from kubedrill.application import pods, ports, volumes
from kubedrill.application.workloads import Inventory, Workload
from kubedrill.kube.objects import Object


def _words(text: str) -> frozenset[str]:
    return frozenset(re.findall("[a-z]+(?:4j)?", text.lower()))


# Two pods of these behind one Service are two databases, unless they are set up to replicate.
_DATABASES = _words(
    "redis valkey keydb postgres postgresql postgis mysql mariadb mongo mongodb mssql",
)
_STORES = _DATABASES | _words(
    """activemq alertmanager arangodb artemis cassandra clickhouse cockroach cockroachdb consul
    couchbase couchdb dex dragonfly elasticsearch emqx etcd gitea grafana hazelcast influxdb jaeger
    jenkins kafka keycloak loki meilisearch memcached milvus minio mosquitto nats neo4j openbao
    openldap opensearch percona pgvector prometheus pulsar qdrant rabbitmq redpanda rethinkdb scylla
    solr sqlite timescaledb typesense weaviate zookeeper"""
)
# These words count in the names of workloads and containers, but not in those of images.
_ROLES = _words("broker cache database db queue")
_PORTS = {
    1433: "SQL Server",
    1521: "Oracle",
    1883: "MQTT",
    2181: "ZooKeeper",
    2379: "etcd",
    3306: "MySQL",
    4222: "NATS",
    5432: "PostgreSQL",
    5556: "Dex",
    5672: "AMQP",
    5984: "CouchDB",
    6379: "Redis",
    7687: "Neo4j",
    8086: "InfluxDB",
    8200: "Vault",
    9042: "Cassandra",
    9092: "Kafka",
    9200: "Elasticsearch",
    11211: "memcached",
    26257: "CockroachDB",
    27017: "MongoDB",
    61616: "ActiveMQ",
}
# Words in the names of programs that work with a store, and hold no data themselves.
_STORE_COMPANIONS = _words("exporter operator proxy haproxy adapter ui client commander admin")
# An image named shop-with-jaeger only sends traces. One named shop-with-sqlite holds data.
_MONITORED = re.compile(r"[-_]with[-_](jaeger|loki|prometheus)")
_REPLICATING = _words(
    "replica replicas replicaof replication slave slaveof follower cluster sentinel ha galera",
)
_SCRATCH = _words("tmp temp cache run log logs shm scratch socket sockets")


def holds(workload: Workload) -> str:
    """Return the strongest sign that the pods hold data; '' if there is none."""
    return (
        volatile(workload) or kept(workload) or _find_store_sign(workload) or is_stateful(workload)
    )


def is_stateful(workload: Workload) -> str:
    """Return what in a manifest says that the pods hold data; '' if nothing does."""
    if not kept(workload) and workload.kind == "StatefulSet":
        return "it is a StatefulSet, whose pods have identities"
    return kept(workload)


def find_claim_for_one_node(workload: Workload, inventory: Inventory) -> str:
    """Return a claim of all pods that the files let attach to only one node; '' for none."""
    for volume in volumes.declared(workload.template):
        key = ("PersistentVolumeClaim", workload.namespace, volume.source.get("claimName", ""))
        claim = inventory.others_by_key.get(key, {}) if volume.type == volumes.CLAIM else {}
        modes = (claim.get("spec") or {}).get("accessModes") or ()
        if modes and not any(mode.endswith("Many") for mode in modes):
            return f"the {modes[0]} PersistentVolumeClaim {key[2]}"
    return ""


def volatile(workload: Workload) -> str:
    """Return the sign that the end of a pod deletes data; '' if there is none."""
    store = _find_store_sign(workload)
    mounts = volumes.written_while_running(workload.template)
    has_claims = workload.item["spec"].get("volumeClaimTemplates")
    if has_claims or any(mount.volume.keeps_data for mount in mounts):
        # Beside a volume that lasts, an emptyDir is for sockets, plugins and generated files.
        return ""
    for mount in mounts:
        is_scratch = not store and _words(mount.path) & _SCRATCH
        if mount.volume.ends_with_pod and not is_scratch:
            sign = f"its volume '{mount.volume.name}' at {mount.path} is deleted with the pod"
            return f"{store}, and {sign}" if store else sign
    return f"{store}, without a persistent volume" if store else ""


def kept(workload: Workload) -> str:
    """Return the sign that the pods write to a volume that outlives them; '' if there is none."""
    if workload.item["spec"].get("volumeClaimTemplates"):
        return "each of its pods has a PersistentVolumeClaim"
    # A claim counts however it is mounted: it may be attached to only one node at a time.
    for volume in volumes.declared(workload.template):
        if volume.type == volumes.CLAIM and not volume.read_only:
            return f"it writes to the PersistentVolumeClaim {volume.source['claimName']}"
    for mount in volumes.written_while_running(workload.template):
        if not mount.volume.ends_with_pod:
            return f"it writes to the {mount.volume.type} volume {mount.volume.name}"
    return ""


def left_behind(workload: Workload) -> str:
    """Return the sign that a pod's data stays on its node when the pod moves; '' for none."""
    for mount in volumes.written_while_running(workload.template):
        if mount.volume.host_path:
            return f"its hostPath volume {mount.volume.name} stays on the node"
    return ""


def unreplicated(workload: Workload) -> str:
    """Return the database that each pod runs alone; '' if there is none, or it may replicate."""
    server = workload.ports[0].server
    if not server:
        return ""
    settings = [server.get(key) for key in ("name", "image", "command", "args", "env")]
    if _words(f"{workload.name} {settings}") & _REPLICATING:
        return ""
    return min(_list_program_words(server) & _DATABASES, default="")


def _find_store_sign(workload: Workload) -> str:
    """Return the sign that a workload is a database, a cache or a queue."""
    return _store_by_program(workload) or _store_by_port(workload) or _store_by_name(workload)


def _store_by_program(workload: Workload) -> str:
    for container in pods.running_containers(workload.template):
        stores = _list_program_words(container) & _STORES
        if stores:
            return f"it seems to run {min(stores)}"
        if "sqlite" in _words(f"{container.get('args')} {container.get('env')}"):
            return "its settings name an SQLite database"
    return ""


def _store_by_port(workload: Workload) -> str:
    numbers = []
    for container in pods.running_containers(workload.template):
        numbers += [port["containerPort"] for port in ports.tcp(container)]
    numbers += [port.target for port in workload.ports]
    for number in numbers:
        if number in _PORTS:
            return f"it has port {number}, that of {_PORTS[number]}"
    return ""


def _store_by_name(workload: Workload) -> str:
    candidates = [(workload.name, _STORES | _ROLES)]
    for container in pods.running_containers(workload.template):
        candidates.append((container["name"], _ROLES))
    for name, signs in candidates:
        words = _words(name)
        if words & signs and not words & _STORE_COMPANIONS:
            return f"'{min(words & signs)}' in its name suggests data"
    return ""


def _list_program_words(container: Object) -> frozenset[str]:
    """Return the words that name what a container runs; none if it only works with a store."""
    image = re.split("[:@]", str(container.get("image", "")).rpartition("/")[2])[0]
    image = _MONITORED.sub("", image)
    command = str((container.get("command") or [""])[0]).rpartition("/")[2]
    if _words(f"{container['name']} {image} {command}") & _STORE_COMPANIONS:
        return frozenset()
    # A container named redis-master is Redis; one named php-redis is a client.
    return _words(f"{container['name'].partition('-')[0]} {image} {command}")
