"""An S3 server on loopback, whose objects are files."""

import contextlib
import hashlib
import os
import socket
import subprocess
from collections.abc import Iterator
from pathlib import Path

from support.playground import CACHE, Playground
from support.processes import wait_until

SERVER = CACHE / "s3/1.8.0/versitygw"
BUCKET = "backups"
KEY, SECRET = "bench", "bench-secret"


def find_objects(playground: Playground) -> Path:
    """Returns the directory that has the off-site copies, in the layout of the backup store."""
    return playground.home / "s3" / BUCKET / "playground"


def write_object(path: Path, text: str) -> None:
    path.write_text(text)
    os.setxattr(path, "user.etag", f'"{hashlib.md5(text.encode()).hexdigest()}"'.encode())


def is_listening(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


@contextlib.contextmanager
def serve_bucket(playground: Playground) -> Iterator[None]:
    """Also points the playground's etcdops to the server."""
    if not SERVER.exists():
        raise FileNotFoundError(f"{SERVER} not found: run `tests/lab/fetch-s3 {CACHE}`")

    with socket.create_server(("127.0.0.1", 0)) as placeholder:
        port = placeholder.getsockname()[1]
    playground.environment |= {
        "AWS_ENDPOINT_URL": f"http://127.0.0.1:{port}",
        "AWS_REGION": "us-east-1",
        "AWS_ACCESS_KEY_ID": KEY,
        "AWS_SECRET_ACCESS_KEY": SECRET,
    }

    root = playground.home / "s3"
    (root / BUCKET).mkdir(parents=True)
    command = [SERVER, "--access", KEY, "--secret", SECRET, "--port", f"127.0.0.1:{port}", "--quiet", "posix", root]
    with subprocess.Popen(command, stdout=subprocess.DEVNULL) as server:
        try:
            wait_until("the S3 server listens", lambda: is_listening(port))
            yield
        finally:
            server.kill()
