"""Signs that a workload's pods hold data. They are cautious, since a wrong sign only withholds a patch. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterator

from kubedrill.checkup import ports
from kubedrill.checkup.workloads import Workload
from kubedrill.kube.objects import Object


def _words(text: str) -> frozenset[str]:
    return frozenset(re.findall("[a-z]+(?:4j)?", text.lower()))


# Two pods of these behind one Service are two different databases, unless they are set up to replicate.
_DATABASES = _words("redis valkey keydb postgres postgresql postgis mysql mariadb mongo mongodb mssql")
_STORES = _DATABASES | _words(
    """activemq alertmanager arangodb artemis cassandra clickhouse cockroach cockroachdb consul couchbase couchdb dex
    dragonfly elasticsearch emqx etcd gitea grafana hazelcast influxdb jaeger jenkins kafka keycloak loki meilisearch
    memcached milvus minio mosquitto nats neo4j openbao openldap opensearch percona pgvector prometheus pulsar qdrant
    rabbitmq redpanda rethinkdb scylla solr sqlite timescaledb typesense weaviate zookeeper"""
)
# These words count in the names of workloads and containers, but not in those of images.
_ROLES = _words("broker cache database db queue")
_PORTS = {
    **{1433: "SQL Server", 1521: "Oracle", 1883: "MQTT", 2181: "ZooKeeper", 2379: "etcd", 3306: "MySQL"},
    **{4222: "NATS", 5432: "PostgreSQL", 5556: "Dex", 5672: "AMQP", 5984: "CouchDB", 6379: "Redis", 7687: "Neo4j"},
    **{8086: "InfluxDB", 8200: "Vault", 9042: "Cassandra", 9092: "Kafka", 9200: "Elasticsearch"},
    **{11211: "memcached", 26257: "CockroachDB", 27017: "MongoDB", 61616: "ActiveMQ"},
}
_AROUND_STORES = _words("exporter operator proxy ui client commander admin")
_REPLICATING = _words("replica replicas replicaof replication slave slaveof follower cluster sentinel ha galera")
# Volumes of these types hold nothing that a pod writes.
_GIVEN = ("configMap", "secret", "downwardAPI", "projected", "image")
_SCRATCH = _words("tmp temp cache run log logs shm scratch socket sockets")


def holds(workload: Workload) -> str:
    """Return the strongest sign that the pods hold data; '' if there is none."""
    stateful = "it is a StatefulSet, whose pods have identities" if workload.kind == "StatefulSet" else ""
    return volatile(workload) or kept(workload) or _store(workload) or stateful


def volatile(workload: Workload) -> str:
    """Return the sign that the end of a pod deletes data; '' if there is none."""
    store, lasting = _store(workload), kept(workload)
    for volume, path in _written(workload):
        # Beside a volume that lasts, an emptyDir is for sockets, plugins and generated configuration.
        scratch = (_words(path) & _SCRATCH and not store) or lasting
        if ("emptyDir" in volume or "ephemeral" in volume) and not scratch:
            return f"{f'{store}, and ' if store else ''}its volume {volume['name']} at {path} ends with the pod"
    return f"{store}, without a persistent volume" if store and not lasting else ""


def kept(workload: Workload) -> str:
    """Return the sign that the pods write to a volume that outlives them; '' if there is none."""
    if workload.item["spec"].get("volumeClaimTemplates"):
        return "each of its pods has a PersistentVolumeClaim"
    for volume in workload.template.get("volumes") or ():
        if (claim := volume.get("persistentVolumeClaim")) and not claim.get("readOnly"):
            return f"it writes to the PersistentVolumeClaim {claim['claimName']}"
    for volume, _ in _written(workload):
        kind = next((key for key in volume if key != "name"), "emptyDir")
        if kind not in (*_GIVEN, "emptyDir", "ephemeral") and not volume[kind].get("readOnly"):
            return f"it writes to the {kind} volume {volume['name']}"
    return ""


def left_behind(workload: Workload) -> str:
    """Return the sign that a pod writes to its node's disk, which a new pod on another node lacks; '' for none."""
    found = [volume["name"] for volume, _ in _written(workload) if "hostPath" in volume]
    return f"its hostPath volume {found[0]} stays on the node" if found else ""


def unreplicated(workload: Workload) -> str:
    """Return the name of the database that each pod runs for itself; '' if there is none, or it may replicate."""
    for container in workload.template["containers"]:
        found = _program(container) & _DATABASES
        settings = [*container.get("command", ()), *container.get("args", ()), *container.get("env", ())]
        said = _words(f"{workload.name} {container['name']} {container.get('image')} {settings}")
        if found and container == workload.ports[0].server and not said & _REPLICATING:
            return min(found)
    return ""


def _store(workload: Workload) -> str:
    containers = [*workload.template["containers"], *ports.sidecars(workload.template)]
    for container in containers:
        if found := _program(container) & _STORES:
            return f"it seems to run {min(found)}"
        if "sqlite" in _words(str([container.get(key) for key in ("args", "env")])):
            return "its settings name an SQLite database"
    numbers = [port["containerPort"] for one in containers for port in ports.tcp(one)]
    for number in (*numbers, *(one.target for one in workload.ports)):
        if number in _PORTS:
            return f"it has port {number}, that of {_PORTS[number]}"
    for name, signs in ((workload.name, _STORES | _ROLES), *((one["name"], _ROLES) for one in containers)):
        if not _words(name) & _AROUND_STORES and (found := _words(name) & signs):
            return f"'{min(found)}' in its name suggests data"
    return ""


def _program(container: Object) -> frozenset[str]:
    """Return the words that name what a container runs; none if it only works with a store."""
    image = re.split("[:@]", str(container.get("image", "")).rpartition("/")[2])[0]
    command = str((container.get("command") or [""])[0]).rpartition("/")[2]
    if _words(f"{container['name']} {image} {command}") & _AROUND_STORES:
        return frozenset()
    # A container named redis-master is Redis; one named php-redis is a client.
    return _words(f"{container['name'].partition('-')[0]} {image} {command}")


def _written(workload: Workload) -> Iterator[tuple[Object, str]]:
    """Return the volumes that running containers may write to, each with its path."""
    volumes = {one["name"]: one for one in workload.template.get("volumes") or ()}
    for container in (*workload.template["containers"], *ports.sidecars(workload.template)):
        for mount in container.get("volumeMounts") or ():
            if mount["name"] in volumes and not mount.get("readOnly"):
                yield volumes[mount["name"]], mount["mountPath"]
