"""The clients of the lab's standard workload: a writer, a watcher and a lease keep-alive.

Usage: python3 writer.py ETCDCTL FLAG_FILE

The clients run while FLAG_FILE exists. The ETCDCTL_* variables supply the endpoints and the credentials. Each event is one line of output:

    acknowledged NUMBER SECONDS    etcd acknowledged the write of writer/NUMBER
    watched NUMBER                 the watcher received that write
    renewed                        etcd renewed the lease of the key `leased`
    note TEXT                      context for a failed test
"""

import base64
import itertools
import json
import os
import subprocess
import sys
import threading
import time

ETCDCTL, FLAG_FILE = sys.argv[1:]
ENDPOINTS = os.environ["ETCDCTL_ENDPOINTS"].split(",")
PREFIX = "writer/"
# All times are in seconds. The TTL leaves time to try every endpoint after a missed renewal.
LEASE_TTL = 120
RENEWAL_INTERVAL = LEASE_TTL / 3
# A stream that is this late is reopened on the next endpoint. A host that loses power does not close its connections.
STREAM_TIMEOUT = 8
# Starting etcdctl more often would take too much CPU from the lab's hosts.
PAUSE = 0.4


def is_running():
    return os.path.exists(FLAG_FILE)


def report(*words):
    # A single write keeps the lines of different threads apart.
    os.write(sys.stdout.fileno(), (" ".join(map(str, words)) + "\n").encode())


def request(*arguments):
    """Returns etcdctl's output, or None if the request failed."""
    command = [ETCDCTL, "--command-timeout=2s", *arguments]
    try:
        return subprocess.run(command, capture_output=True, text=True, timeout=3, check=True).stdout
    except subprocess.SubprocessError:
        return None


def retry(*arguments):
    while is_running():
        output = request(*arguments)
        if output is not None:
            return output
        time.sleep(PAUSE)
    sys.exit(1)


class Workload:
    def __init__(self):
        self.lease = retry("lease", "grant", str(LEASE_TTL)).split()[1]
        leased = json.loads(retry("put", "leased", "alive", f"--lease={self.lease}", "--write-out=json"))
        # The watcher has received everything up to this revision.
        self.revision = int(leased["header"]["revision"])
        self.acknowledged_at = {}
        self.last_watched = 0
        self.renewal_due = 0

    def write(self):
        for number in itertools.count(1):
            if not is_running():
                return
            if request("put", f"{PREFIX}{number}", str(number)) is not None:
                self.acknowledged_at[number] = time.monotonic()
                report("acknowledged", number, self.acknowledged_at[number])
            time.sleep(PAUSE)

    def read_watch(self, line):
        # etcdctl's own log lines are JSON too.
        if '"Events"' not in line:
            report("note watch:", line.strip())
            return
        for event in json.loads(line)["Events"] or []:
            self.last_watched = int(base64.b64decode(event["kv"]["key"]).decode().removeprefix(PREFIX))
            self.revision = int(event["kv"]["mod_revision"])
            report("watched", self.last_watched)

    def read_keep_alive(self, line):
        if "keepalived" not in line:
            report("note keep-alive:", line.strip())
            return
        self.renewal_due = time.monotonic() + RENEWAL_INTERVAL
        report("renewed")

    def is_stalled(self, opened):
        unseen = [at for number, at in self.acknowledged_at.copy().items() if number > self.last_watched]
        due = max(opened, min([self.renewal_due, *unseen]))
        return time.monotonic() > due + STREAM_TIMEOUT

    def stream_from(self, endpoint):
        """Keeps both streams open on one member until either of them exits or stalls."""
        report("note connecting to", endpoint)
        opened = self.renewal_due = time.monotonic()
        watch = ["watch", "--prefix", PREFIX, f"--rev={self.revision + 1}", "--write-out=json"]
        streams = [
            Stream(endpoint, watch, self.read_watch),
            Stream(endpoint, ["lease", "keep-alive", self.lease], self.read_keep_alive),
        ]
        while is_running() and all(stream.is_open() for stream in streams) and not self.is_stalled(opened):
            time.sleep(PAUSE)
        for stream in streams:
            stream.close()


class Stream:
    """A long-running etcdctl, each of whose lines goes to a callback."""

    def __init__(self, endpoint, arguments, read_line):
        self.process = subprocess.Popen(
            [ETCDCTL, *arguments],
            env={**os.environ, "ETCDCTL_ENDPOINTS": endpoint},
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        )
        self.reader = threading.Thread(target=self.read, args=[read_line])
        self.reader.start()

    def read(self, read_line):
        for line in self.process.stdout:
            # A killed process may leave half a line.
            if line.endswith("\n"):
                read_line(line)

    def is_open(self):
        return self.reader.is_alive()

    def close(self):
        self.process.kill()
        self.process.wait()
        self.reader.join()


def main():
    workload = Workload()
    threading.Thread(target=workload.write).start()
    for endpoint in itertools.cycle(ENDPOINTS):
        if not is_running():
            return
        workload.stream_from(endpoint)
        time.sleep(PAUSE)


main()
