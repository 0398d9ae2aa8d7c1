"""Runs etcdops, and reads its CPU time and peak memory."""

import os
import signal
import subprocess
import time
from pathlib import Path

from support.playground import Playground
from support.processes import is_zombie, read_cpu_seconds

# `time` reads the peak memory, because a child of Python would start with Python's peak. Its CPU time would include
# the scripts for the playground's hosts, which vary by seconds with the other processes on the machine. So `time` is
# paused until the CPU time of etcdops alone has been read from the zombie.
PAUSE_TIME = 'echo $$ >pid; kill -STOP $PPID; exec "$@"'
WRAPPER = ("time", "--quiet", "--format=%U %S %M", "--output=usage", "sh", "-c", PAUSE_TIME, "sh")


class TimedProcess:
    def __init__(self, playground: Playground, arguments: list[str], variables: list[str], log: Path) -> None:
        self.home = playground.home
        self.cpu_seconds = 0.0
        self.cpu_seconds_with_children = 0.0
        self.megabytes = 0.0

        with log.open("w") as output:
            wrapper = ("env", *variables, *WRAPPER)
            self.time = playground.spawn(*arguments, wrapper=wrapper, stdout=output, stderr=subprocess.STDOUT)

        if os.waitid(os.P_PID, self.time.pid, os.WSTOPPED | os.WEXITED).si_code != os.CLD_STOPPED:
            raise ChildProcessError(f"failed to start GNU time: {log.read_text()}")
        self.pid = int((self.home / "pid").read_text())

    def has_exited(self, within_seconds: float = 0) -> bool:
        deadline = time.monotonic() + within_seconds
        while not is_zombie(self.pid):
            if time.monotonic() >= deadline:
                return False
            time.sleep(0.02)
        return True

    def finish(self) -> int:
        """Sends Ctrl-C and then SIGKILL if etcdops is still running. Returns its exit code."""
        os.kill(self.pid, signal.SIGINT)
        if not self.has_exited(within_seconds=20):
            os.kill(self.pid, signal.SIGKILL)

        self.cpu_seconds = read_cpu_seconds(self.pid)
        self.time.send_signal(signal.SIGCONT)
        code = self.time.wait()

        user, system, kibibytes = map(float, (self.home / "usage").read_text().split())
        self.cpu_seconds_with_children = user + system
        self.megabytes = kibibytes * 1024 / 1e6
        return code
