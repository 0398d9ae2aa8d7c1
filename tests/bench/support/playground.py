"""A playground in a temporary home directory."""

import base64
import contextlib
import json
import os
import runpy
import shutil
import signal
import subprocess
import tempfile
import urllib.request
from collections.abc import Iterator
from pathlib import Path

from support.etcd_client import Client
from support.processes import find_processes

CACHE = Path(os.environ.get("ETCDOPS_CACHE", "/var/cache/etcdops"))
BINARIES = CACHE / "etcd" / os.environ.get("ETCD", "3.5.35")
ENCRYPTION = {"to": "key.pub", "identity": "key"}

find_etcdops = runpy.run_path(str(Path(__file__).parents[1] / "run"))["find_etcdops"]


class CommandError(Exception):
    """etcdops has exited with an error."""


class Playground:
    def __init__(self, home: Path) -> None:
        self.home = home
        self.binary = find_etcdops()
        self.etcd = home / "bin/etcd"
        self.environment = {"HOME": str(home), "PATH": f"{self.etcd.parent}:{os.environ['PATH']}", "TMPDIR": str(home)}
        self.root = home / ".local/share/etcdops/playground"
        self.store = home / "store/playground"
        self.runs = home / ".local/state/etcdops/runs"
        self.url = ""

    def start(self, members: int, spares: int = 0, settings: tuple[str, ...] = ()) -> None:
        """`settings` are lines for the environment file of every host."""
        # The path of this copy tells the playground's processes from any other etcd on the machine.
        shutil.copytree(BINARIES, self.etcd.parent)
        subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", self.home / "key"], check=True)
        self.etcdops("playground", "up", f"--members={members}", f"--spares={spares}", f"--etcd={self.etcd.parent}")

        if settings:
            for path in self.root.glob("hosts/*/env"):
                path.write_text(path.read_text() + "".join(f"{line}\n" for line in settings))
            self.etcdops("restart", *(f"etcd-{number + 1}" for number in range(members)), "--yes")

        self.url = json.loads(self.etcdops("health", "-o", "json"))["members"][0]["endpoint"]
        self.write_inventory()

    def stop(self) -> None:
        try:
            if self.root.exists():
                self.etcdops("playground", "down")
        finally:
            # A rehearsal that was killed leaves its members running.
            for pid in find_processes(self.etcd):
                with contextlib.suppress(ProcessLookupError):
                    os.kill(pid, signal.SIGKILL)

    def write_inventory(
        self, file: str = "etcdops.yaml", clusters: tuple[str, ...] = ("playground",), **backups: object
    ) -> None:
        """Every name in `clusters` leads to the playground. `backups` are the keys of that section."""
        defaults: dict[str, object] = {"backups": {"store": str(self.store.parent), **backups}}
        if len(clusters) > 1:
            defaults["health"] = {"ignore": ["duplicate-cluster"]}

        entry = (self.root / "inventory.yaml").read_text().partition("  playground:\n")[2]
        entries = "".join(f"  {name}:\n{entry}" for name in clusters)
        (self.home / file).write_text(f"defaults: {json.dumps(defaults)}\nclusters:\n{entries}")

    def spawn(self, *arguments: str, wrapper: tuple[str, ...] = (), **options: object) -> subprocess.Popen:
        command = [*wrapper, self.binary, *arguments]
        return subprocess.Popen(
            command, env=self.environment, cwd=self.home, text=True, stdin=subprocess.DEVNULL, **options
        )

    def etcdops(self, *arguments: str, wrapper: tuple[str, ...] = ()) -> str:
        with self.spawn(*arguments, wrapper=wrapper, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as process:
            try:
                output, errors = process.communicate(timeout=600)
            finally:
                process.kill()

        if process.returncode != 0:
            raise CommandError(f"etcdops {' '.join(arguments)} exited with {process.returncode}:\n{output}{errors}")
        return output

    def connect(self) -> Client:
        return Client(int(self.url.rpartition(":")[2]))

    def request(self, path: str, body: dict) -> dict:
        with urllib.request.urlopen(self.url + path, json.dumps(body).encode(), timeout=120) as response:
            return json.load(response)

    def read_revision(self) -> int:
        return int(self.request("/v3/kv/range", {"key": base64.b64encode(b"x").decode()})["header"]["revision"])

    def find_etcd(self, host: str = "etcd-1") -> int:
        return int((self.root / "hosts" / host / "pid").read_text().split()[0])

    def read_followed_revision(self) -> int | None:
        """Returns the last revision that `backup --follow` has stored, or None until it has a base."""
        path = self.store / ".follower.json"
        if not path.exists():
            return None

        record = json.loads(path.read_text())
        return record["position"]["revision"] if record["bases"] else None

    def has_base(self) -> bool:
        return self.read_followed_revision() is not None


@contextlib.contextmanager
def open_playground(members: int, spares: int = 0, settings: tuple[str, ...] = ()) -> Iterator[Playground]:
    with tempfile.TemporaryDirectory(prefix="etcdops-bench-", dir="/var/tmp") as home:
        playground = Playground(Path(home).resolve())
        try:
            playground.start(members, spares, settings)
            yield playground
        finally:
            playground.stop()
