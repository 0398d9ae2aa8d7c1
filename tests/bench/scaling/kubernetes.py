"""Writes and deletes keys that look like those of Kubernetes."""

import contextlib
import itertools
import zlib
from collections.abc import Iterable
from typing import NamedTuple

from support.etcd_client import (
    Request,
    build_lease_grant,
    build_prefix_deletion,
    build_put,
    build_transaction,
    encode_field,
)
from support.playground import Playground
from support.text import pick_text


class Resource(NamedTuple):
    path: str
    api_version: str
    kind: str


POD = Resource("pods", "v1", "Pod")
CONFIG_MAP = Resource("configmaps", "v1", "ConfigMap")
CERTIFICATE = Resource("cert-manager.io/certificates", "cert-manager.io/v1", "Certificate")
EVENT = Resource("events", "v1", "Event")
RESOURCES = [
    POD,
    CONFIG_MAP,
    CERTIFICATE,
    Resource("secrets", "v1", "Secret"),
    Resource("deployments", "apps/v1", "Deployment"),
    Resource("replicasets", "apps/v1", "ReplicaSet"),
    Resource("services/specs", "v1", "Service"),
    Resource("services/endpoints", "v1", "Endpoints"),
    Resource("serviceaccounts", "v1", "ServiceAccount"),
]
NAMESPACES = 200
VALUE_SIZE = 1000
LEASE_SECONDS = 86_400

# The namespace and the prefix have FIXED_KEYS keys each, at every size. The namespace sorts amid the others.
FIXED_KEYS = 500
NAMESPACE = "team-100-shop"
PREFIX = "/registry/configmaps/billing/"
PLACEHOLDERS = {"NS": NAMESPACE, "PREFIX": PREFIX, "KEY": PREFIX + "app-2144df1c-0"}


def build_object(resource: Resource, namespace: str, number: int, lease: int = 0) -> Request:
    # The checksum spreads new keys over the index, as generated names do.
    name = f"app-{zlib.crc32(number.to_bytes(4)):08x}-{number}"
    key = f"/registry/{resource.path}/{namespace}/{name}".encode()
    filler = pick_text(VALUE_SIZE - 100)

    # The API server stores custom resources as JSON, and all others as protobuf.
    if resource is CERTIFICATE:
        header = f'"apiVersion":"{resource.api_version}","kind":"{resource.kind}"'
        metadata = f'"name":"{name}","namespace":"{namespace}","annotations":{{"note":"{filler.decode()}"}}'
        return build_put(key, f'{{{header},"metadata":{{{metadata}}}}}'.encode(), lease)

    annotation = encode_field(1, b"example.org/last-applied-configuration") + encode_field(2, filler)
    metadata = encode_field(1, name.encode()) + encode_field(3, namespace.encode()) + encode_field(12, annotation)
    header = encode_field(1, resource.api_version.encode()) + encode_field(2, resource.kind.encode())
    return build_put(key, b"k8s\0" + encode_field(1, header) + encode_field(2, encode_field(1, metadata)), lease)


def build_numbered_object(number: int) -> Request:
    return build_object(RESOURCES[number % len(RESOURCES)], f"team-{number % NAMESPACES:03}", number)


def send(playground: Playground, requests: Iterable[Request]) -> None:
    with contextlib.closing(playground.connect()) as client:
        client.send(requests)


def send_in_transactions(playground: Playground, puts: Iterable[Request]) -> None:
    send(playground, map(build_transaction, itertools.batched(puts, 128)))


def write_objects(playground: Playground, numbers: Iterable[int]) -> None:
    send_in_transactions(playground, map(build_numbered_object, numbers))


def write_fixed_objects(playground: Playground) -> None:
    numbers = range(FIXED_KEYS)
    send_in_transactions(playground, (build_object(RESOURCES[n % len(RESOURCES)], NAMESPACE, n) for n in numbers))
    send_in_transactions(playground, (build_object(CONFIG_MAP, "billing", n) for n in numbers))


def write_events(playground: Playground, numbers: range) -> None:
    """Each event has its own lease."""
    send(playground, (build_lease_grant(n + 1, LEASE_SECONDS) for n in numbers))
    send_in_transactions(playground, (build_object(EVENT, f"team-{n % NAMESPACES:03}", n, n + 1) for n in numbers))


def update_pods(playground: Playground, count: int) -> None:
    """Writes one revision for each update."""
    send(playground, (build_object(POD, "kube-system", n % 100) for n in range(count)))


def delete_namespace(playground: Playground) -> None:
    prefixes = [f"/registry/{resource.path}/{NAMESPACE}/" for resource in RESOURCES]
    send(playground, [build_prefix_deletion(prefix.encode()) for prefix in prefixes])


def delete_prefix(playground: Playground) -> None:
    send(playground, [build_prefix_deletion(PREFIX.encode())])


def delete_some_secrets(playground: Playground) -> None:
    """Deletes those of 20 namespaces, or about 1% of all keys."""
    send(playground, [build_prefix_deletion(b"/registry/secrets/team-%02d" % tens) for tens in (0, 19)])
