"""Latency and a bandwidth limit between the bastion and the hosts. The links between hosts stay fast.

Not every kernel has netem. The bastion's address therefore moves to a TAP device, and this process delays each frame on its way to
a second device on the bridge. A token bucket on each device limits the rate in that direction.
"""

import argparse
import collections
import contextlib
import fcntl
import json
import os
import select
import signal
import struct
import subprocess
import sys
import time
from collections.abc import Iterator

import doors
import lifecycle
import spec
from system import network_of, run

TUNSETIFF = 0x400454CA
IFF_TAP = 0x0002
IFF_NO_PI = 0x1000
ADDRESS = f"{spec.BASTION_IP}/24"


def run_command(lab: spec.Lab, arguments: argparse.Namespace, argv: list[str]) -> int:
    """Runs a command in the bastion, and prints its time and traffic as the last line of stderr."""
    with network_of(lifecycle.supervisor_of(lab)["pid"]), insert_devices(arguments.mbit) as (bastion, bridge):
        started = time.monotonic()
        with subprocess.Popen([doors.door(lab, "bastion"), *argv]) as child:
            signal.signal(signal.SIGTERM, lambda *_: child.terminate())
            # The terminal also sends Ctrl-C to the command, which needs the link until it exits.
            signal.signal(signal.SIGINT, signal.SIG_IGN)
            traffic = forward_frames({bastion: bridge, bridge: bastion}, arguments.rtt_ms / 2000, child.pid)
        seconds = round(time.monotonic() - started, 3)
    print(json.dumps({"seconds": seconds, "sent": traffic[bastion], "received": traffic[bridge]}), file=sys.stderr)
    return child.returncode


def configure(*commands: str) -> None:
    run(["ip", "-batch", "-"], input="\n".join(commands) + "\n")


@contextlib.contextmanager
def open_device(name: str, mbit: int) -> Iterator[int]:
    device = os.open("/dev/net/tun", os.O_RDWR | os.O_NONBLOCK)
    try:
        fcntl.ioctl(device, TUNSETIFF, struct.pack("16sH", name.encode(), IFF_TAP | IFF_NO_PI))
        configure(f"link set {name} txqueuelen 10000 up")
        run(
            [
                "tc",
                "qdisc",
                "add",
                "dev",
                name,
                "root",
                "tbf",
                "rate",
                f"{mbit}mbit",
                "burst",
                "256k",
                "latency",
                "200ms",
            ]
        )
        yield device
    finally:
        os.close(device)


@contextlib.contextmanager
def insert_devices(mbit: int) -> Iterator[tuple[int, int]]:
    """Yields the bastion's device and the bridge's device."""
    mac = json.loads(run(["ip", "-json", "link", "show", "br0"]))[0]["address"]
    with open_device("wan-bastion", mbit) as bastion, open_device("wan-bridge", mbit) as bridge:
        # A bridge adopts the lowest address of its ports unless it has one of its own.
        configure(
            f"link set br0 address {mac} arp off", "link set wan-bridge master br0", f"addr del {ADDRESS} dev br0"
        )
        try:
            configure(f"addr add {ADDRESS} dev wan-bastion")
            yield bastion, bridge
        finally:
            configure("link set br0 arp on", f"addr add {ADDRESS} dev br0", "neigh flush dev br0")


def forward_frames(peers: dict[int, int], delay: float, pid: int) -> collections.Counter[int]:
    """Forwards frames until the process has exited and its last frames have arrived. Returns the bytes read from each device."""
    traffic: collections.Counter[int] = collections.Counter()
    in_flight: collections.deque[tuple[float, int, bytes]] = collections.deque()
    process = os.pidfd_open(pid)
    is_running = True
    while is_running:
        timeout = max(in_flight[0][0] - time.monotonic(), 0) if in_flight else None
        ready = select.select([*peers, process], [], [], timeout)[0]
        is_running = process not in ready
        now = time.monotonic()
        for device in peers.keys() & ready:
            with contextlib.suppress(BlockingIOError):
                while frame := os.read(device, 65536):
                    traffic[device] += len(frame)
                    in_flight.append((now + delay, peers[device], frame))
        while in_flight and (in_flight[0][0] <= now or not is_running):
            _, device, frame = in_flight.popleft()
            os.write(device, frame)
        # Waking up for every frame would take half a core from the hosts.
        time.sleep(0.001)
    os.close(process)
    return traffic
