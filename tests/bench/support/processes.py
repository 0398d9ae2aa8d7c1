"""Reads the resource usage of running processes."""

import os
import time
from collections.abc import Callable
from pathlib import Path


def read_cpu_seconds(pid: int) -> float:
    # The ID that clock_getcpuclockid(3) returns. /proc/PID/stat counts only in steps of 10 ms.
    return time.clock_gettime(~pid << 3 | 2)


def read_megabytes(pid: int, field: str) -> float:
    lines = Path(f"/proc/{pid}/status").read_text().splitlines()
    return next(int(line.split()[1]) for line in lines if line.startswith(field)) * 1024 / 1e6


def is_zombie(pid: int) -> bool:
    return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0] == "Z"


def find_processes(binary: Path) -> list[int]:
    pids = []
    for name in filter(str.isdigit, os.listdir("/proc")):
        try:
            if os.readlink(f"/proc/{name}/exe") == str(binary):
                pids.append(int(name))
        except OSError:
            continue
    return pids


def wait_until(what: str, condition: Callable[[], bool], seconds: float = 120) -> None:
    deadline = time.monotonic() + seconds
    while not condition():
        if time.monotonic() > deadline:
            raise TimeoutError(f"timed out waiting until {what}")
        time.sleep(0.1)
