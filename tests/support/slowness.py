"""Makes one member of a lab slow. It runs in the lab's bastion.

Usage: python3 slowness.py LAB_DIRECTORY HOST FAULT

Prints `ready` once the fault acts, and undoes it when standard input closes.
"""

import base64
import contextlib
import json
import os
import re
import resource
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time
import urllib.request
from pathlib import Path

LAB, HOST, FAULT = sys.argv[1:]
DOOR = f"{LAB}/doors/{HOST}"
DATA = "/var/lib/etcd/default"
ENDPOINT = f"http://{HOST}:2379"
undo = contextlib.ExitStack()

# A blocking socket keeps its send buffer queued, which delays all other packets and drops none.
FILLER = """
import socket, sys
filler = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
filler.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 200_000)
while True:
    filler.sendto(bytes(1400), (sys.argv[1], int(sys.argv[2])))
"""


def on_host(script):
    return subprocess.run([DOOR, "sh", "-ec", script], check=True, stdout=subprocess.PIPE, text=True).stdout.strip()


def wait_until(what, condition):
    deadline = time.monotonic() + 60
    while not condition():
        if time.monotonic() > deadline:
            sys.exit(f"timed out waiting until {what}")
        time.sleep(0.05)


def etcd_pid():
    """The PID of the host's etcd, as this machine numbers it."""
    namespace = on_host("readlink /proc/self/ns/pid")
    for comm in Path("/proc").glob("[0-9]*/comm"):
        with contextlib.suppress(OSError):
            if comm.read_text() == "etcd\n" and os.readlink(comm.parent / "ns/pid") == namespace:
                return int(comm.parent.name)
    sys.exit(f"etcd does not run on {HOST}")


def spawn(*command, **options):
    child = undo.enter_context(subprocess.Popen(command, **options))
    undo.callback(child.send_signal, signal.SIGCONT)
    undo.callback(child.terminate)
    return child


def repeat(action, interval):
    """Runs the action in a thread until the fault ends."""
    ended = threading.Event()

    def loop():
        while not ended.is_set():
            began = time.monotonic()
            with contextlib.suppress(OSError):
                action()
            ended.wait(interval - (time.monotonic() - began))

    thread = threading.Thread(target=loop)
    thread.start()
    undo.callback(thread.join)
    undo.callback(ended.set)


def call(path, timeout=30, **fields):
    body = json.dumps({name: base64.b64encode(value).decode() for name, value in fields.items()})
    with urllib.request.urlopen(f"{ENDPOINT}/v3/{path}", body.encode(), timeout) as response:
        response.read()


def metric(name):
    with urllib.request.urlopen(f"{ENDPOINT}/metrics", timeout=30) as response:
        return float(re.search(rf"^{name} (.*)", response.read().decode(), re.MULTILINE)[1])


def etcdctl(*arguments):
    return [f"{LAB}/doors/etcdctl", "--endpoints", ENDPOINT, *arguments]


def ordinary_writes():
    repeat(lambda: call("kv/put", timeout=2, key=b"/vault/secret-name", value=b"secret-value"), 0.1)


def slow_disk():
    pid = etcd_pid()
    delay = ["-e", "trace=fdatasync,fsync", "-e", "inject=fdatasync,fsync:delay_enter=500ms"]
    spawn("strace", "-f", "-qq", "-o", "/dev/null", *delay, "-p", str(pid))
    wait_until("strace is attached", lambda: "TracerPid:\t0" not in Path(f"/proc/{pid}/status").read_text())


def own_disk():
    """Moves the data to a loop device, which disappears with the host. No other file system is ever frozen."""
    with tempfile.NamedTemporaryFile() as image:
        image.truncate(1 << 30)
        subprocess.run(["mkfs.ext4", "-q", image.name], check=True)
        device = subprocess.check_output(["losetup", "--find", "--show", image.name], text=True).strip()
    undo.callback(subprocess.run, ["losetup", "--detach", device], check=True)
    number = os.stat(device).st_rdev
    on_host(f"""
        systemctl stop etcd
        mknod /dev/own-disk b {os.major(number)} {os.minor(number)}
        mv {DATA} {DATA}.old && mkdir {DATA} && mount /dev/own-disk {DATA}
        cp -a {DATA}.old/. {DATA}
        systemctl start etcd""")


def hung_disk():
    on_host(f"test $(findmnt -n -o SOURCE {DATA}) = /dev/own-disk; fsfreeze --freeze {DATA}")
    undo.callback(on_host, f"fsfreeze --unfreeze {DATA}")


def cpu_limit():
    pid = etcd_pid()
    version_1 = re.search(r"^\d+:(cpu(?:,cpuacct)?):(.*)", Path(f"/proc/{pid}/cgroup").read_text(), re.MULTILINE)
    if not version_1:
        on_host("systemctl set-property --runtime etcd CPUQuota=1%")
        undo.callback(on_host, "systemctl set-property --runtime etcd CPUQuota=")
        return
    group = Path(f"/sys/fs/cgroup/{version_1[1]}{version_1[2]}/limited")
    group.mkdir()
    undo.callback(group.rmdir)
    (group / "cpu.cfs_quota_us").write_text("1500")
    (group / "cgroup.procs").write_text(str(pid))
    undo.callback((group.parent / "cgroup.procs").write_text, str(pid))


def pauses():
    pid = etcd_pid()

    def pause():
        os.kill(pid, signal.SIGSTOP)
        time.sleep(0.8)
        os.kill(pid, signal.SIGCONT)

    repeat(pause, 1.2)


def slow_link():
    on_host("tc qdisc add dev eth0 root tbf rate 6mbit burst 10k limit 10m")
    undo.callback(on_host, "tc qdisc del dev eth0 root")
    sink = undo.enter_context(socket.socket(socket.AF_INET, socket.SOCK_DGRAM))
    sink.connect((HOST, 2379))
    address, port = sink.getsockname()
    spawn("nsenter", f"--net=/proc/{etcd_pid()}/ns/net", sys.executable, "-c", FILLER, address, str(port))
    wait_until("packets queue up", lambda: "backlog 0b" not in on_host("tc -s qdisc show dev eth0"))


def lossy_link():
    on_host("""
        nft add table inet loss
        nft 'add chain inet loss inward { type filter hook input priority 0; }'
        nft 'add rule inet loss inward tcp sport 2380 numgen random mod 100 < 20 drop'
        nft 'add rule inet loss inward tcp dport 2380 numgen random mod 100 < 20 drop'""")
    undo.callback(on_host, "nft delete table inet loss")


def heavy_reads():
    for number in range(20):
        call("kv/put", key=b"/large/%d" % number, value=bytes(1_000_000))
    for _ in range(3):
        command = etcdctl("get", "--prefix", "/large/", "-w", "protobuf", "--command-timeout=30s")
        repeat(lambda command=command: subprocess.run(command, stdout=subprocess.DEVNULL, check=False), 0.5)


def heavy_writes():
    for _ in range(3):
        repeat(lambda: call("kv/put", key=b"/blobs/one", value=bytes(1_000_000)), 0.5)


def slow_watchers():
    """Opens 400 watches on connections that are never read."""
    create = json.dumps({"create_request": {"key": base64.b64encode(b"/watched").decode()}}) + "\n"
    for _ in range(20):
        stream = undo.enter_context(socket.create_connection((HOST, 2379)))
        head = f"POST /v3/watch HTTP/1.1\r\nHost: {HOST}\r\nContent-Length: {len(create) * 20}\r\n\r\n"
        stream.sendall((head + create * 20).encode())

    def are_slow():
        call("kv/put", key=b"/watched", value=bytes(20_000))
        return metric("etcd_debugging_mvcc_slow_watcher_total") >= 100

    wait_until("watchers are slow", are_slow)


def many_connections():
    """The unit must have LimitNOFILE=1024."""
    resource.setrlimit(resource.RLIMIT_NOFILE, (2048, 2048))
    for _ in range(1000):
        undo.enter_context(socket.create_connection((HOST, 2379)))
    pid = etcd_pid()
    wait_until("etcd has accepted all that it can", lambda: len(os.listdir(f"/proc/{pid}/fd")) > 880)


def defragmentation():
    repeat(lambda: call("maintenance/defragment"), 1)


if os.geteuid() != 0:
    os.execvp("sudo", ["sudo", "--non-interactive", *sys.orig_argv])
with undo:
    globals()[FAULT]()
    print("ready", flush=True)
    sys.stdin.read()
