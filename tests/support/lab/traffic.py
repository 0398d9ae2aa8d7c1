"""Sends one burst of traffic to a member: traffic.py LAB_DIRECTORY HOST WRITES [compact] [leases] [refusals]"""

import base64
import http.client
import json
import ssl
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

HOT_KEYS = 7
UNKNOWN_LEASE = 12345

lab, host, writes, options = Path(sys.argv[1]), sys.argv[2], int(sys.argv[3]), sys.argv[4:]
local = threading.local()
burst = time.time_ns()


def connect() -> http.client.HTTPConnection:
    if not (lab / "pki").exists():
        return http.client.HTTPConnection(host, 2379, timeout=30)
    context = ssl.create_default_context(cafile=lab / "pki/ca.crt")
    context.load_cert_chain(lab / "pki/client.crt", lab / "pki/client.key")
    return http.client.HTTPSConnection(host, 2379, timeout=30, context=context)


def find_api() -> str:
    """Returns the path prefix of the gRPC gateway, which is in beta in etcd 3.3."""
    connection = connect()
    connection.request("GET", "/version")
    return "v3beta" if json.load(connection.getresponse())["etcdserver"].startswith("3.3.") else "v3"


def send(path: str, token: str, **body: object) -> dict:
    if not hasattr(local, "connection"):
        local.connection = connect()
    local.connection.request("POST", f"/{api}/{path}", json.dumps(body), {"Authorization": token} if token else {})
    return json.load(local.connection.getresponse())


def log_in() -> str:
    """Returns no token if authentication is disabled, which it also is after all members were wiped."""
    if not (lab / "password").exists():
        return ""
    password = (lab / "password").read_text().strip()
    return send("auth/authenticate", "", name="root", password=password).get("token", "")


def encode(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


def put(key: str, value: int, lease: int = 0) -> int:
    reply = send("kv/put", root, key=encode(key), value=encode(f"{burst}-{value}"), lease=lease)
    assert "header" in reply, reply
    return int(reply["header"]["revision"])


api = find_api()
root = log_in()

if "refusals" in options:
    everything = {"key": encode("a"), "range_end": encode("z")}
    steps = [{"requestDeleteRange": everything}, {"requestPut": {"key": encode("zz"), "lease": UNKNOWN_LEASE}}]
    assert "header" not in send("kv/txn", root, success=steps)
    if root:
        assert "header" not in send("kv/deleterange", "", **everything)

with ThreadPoolExecutor(8) as pool:
    revision = max(pool.map(lambda number: put(f"hot/{number % HOT_KEYS}", number), range(writes)))

if "leases" in options:
    for seconds in (2, 20):
        revision = put(f"leased/{burst}/{seconds}", 0, send("lease/grant", root, TTL=seconds)["ID"])

if "compact" in options:
    assert "header" in send("kv/compaction", root, revision=revision - 1, physical=True)
