"""Measures the CPU time of all etcd processes of a playground, including those that start or exit meanwhile."""

import contextlib
import statistics
import threading
import time
from pathlib import Path
from typing import Self

from support.processes import find_processes, read_cpu_seconds

# A process that exits loses what it has used since the last sample.
SAMPLE_PERIOD = 0.1
BUSY_LOAD = 0.08


class EtcdMeter:
    def __init__(self, binary: Path) -> None:
        self.binary = binary
        self.cpu_seconds = 0.0
        # The time that each process has been running, summed up.
        self.process_seconds = 0.0
        self.sampled = time.monotonic()
        self.readings: dict[int, float] = {}
        self.stopped = threading.Event()
        self.sampler = threading.Thread(target=self.sample_until_stopped)

    def __enter__(self) -> Self:
        self.sample()
        self.cpu_seconds = 0.0
        self.process_seconds = 0.0
        self.sampler.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.stopped.set()
        self.sampler.join()
        self.sample()

    def sample_until_stopped(self) -> None:
        while not self.stopped.wait(SAMPLE_PERIOD):
            self.sample()

    def sample(self) -> None:
        now = time.monotonic()
        elapsed, self.sampled = now - self.sampled, now

        for pid in find_processes(self.binary):
            with contextlib.suppress(OSError):
                seconds = read_cpu_seconds(pid)
                previous = self.readings.get(pid, 0.0)
                # A lower reading belongs to a new process with the same ID.
                self.cpu_seconds += seconds - previous if seconds >= previous else seconds
                self.readings[pid] = seconds
                self.process_seconds += elapsed


def measure_load(binary: Path) -> float:
    """Returns the share of a core that an average member uses."""
    with EtcdMeter(binary) as meter:
        time.sleep(0.3)
    return meter.cpu_seconds / meter.process_seconds if meter.process_seconds else 0.0


def wait_until_idle(binary: Path) -> None:
    """Keeps the aftermath of one command, such as a compaction, out of the cost of the next."""
    deadline = time.monotonic() + 30
    while measure_load(binary) > BUSY_LOAD and time.monotonic() < deadline:
        pass


def measure_idle_load(binary: Path) -> float:
    wait_until_idle(binary)
    return statistics.median(measure_load(binary) for _ in range(7))
