"""Runs one command, and measures its cost."""

import contextlib
import functools
import os
import signal
import subprocess
import time
from collections.abc import Callable

from support.playground import CommandError, Playground
from support.processes import wait_until

from scaling.etcd_meter import EtcdMeter, wait_until_idle
from scaling.model import Command, Cost, Failure

DEADLINE = float(os.environ.get("DEADLINE", "600"))
ERRORS = (CommandError, OSError, subprocess.TimeoutExpired)


def measure_command(
    playground: Playground, command: Command, placeholders: dict[str, str], idle_load: float
) -> Cost | Failure:
    try:
        if command.prepare:
            command.prepare(playground)
        wait_until_idle(playground.etcd)

        with EtcdMeter(playground.etcd) as etcd:
            run_command(playground, command, [placeholders.get(word, word) for word in command.line.split()])
    except ERRORS as error:
        clear_failed_run(playground)
        return Failure(str(error))

    user, system, kibibytes = map(float, (playground.home / "usage").read_text().split())
    etcd_seconds = max(0.0, etcd.cpu_seconds - idle_load * etcd.process_seconds)
    return Cost(user + system, kibibytes * 1024 / 1e6, etcd_seconds)


def run_command(playground: Playground, command: Command, arguments: list[str]) -> None:
    # A child of Python would start with Python's peak memory.
    wrapper = ("time", "--quiet", "--format=%U %S %M", "--output=usage")
    is_completion = arguments[-1] == "<TAB>"
    if is_completion:
        line = " ".join(["etcdops", *arguments[:-1], ""])
        wrapper = ("env", "ETCDOPS_COMPLETE=bash", f"COMP_LINE={line}", f"COMP_POINT={len(line)}", *wrapper)
        arguments = []

    log = playground.home / "output"
    with log.open("w") as output:
        process = playground.spawn(*arguments, wrapper=wrapper, stdout=output, stderr=output, process_group=0)

    deadline = time.monotonic() + DEADLINE
    try:
        if command.drive:
            command.drive(playground, functools.partial(wait_beside, process, deadline))
            interrupt(process)
        process.wait(deadline - time.monotonic())
    except (TimeoutError, subprocess.TimeoutExpired):
        raise CommandError(f"still running after {DEADLINE:.0f} s\n{read_tail(playground)}") from None
    except ChildProcessError:
        raise CommandError(f"exited early with {process.returncode}\n{read_tail(playground)}") from None
    finally:
        interrupt(process)

    if process.returncode != 0:
        raise CommandError(f"exited with {process.returncode}\n{read_tail(playground)}")
    if is_completion and log.stat().st_size == 0:
        raise CommandError("completed nothing")


def wait_beside(process: subprocess.Popen, deadline: float, condition: Callable[[], bool]) -> None:
    wait_until("the command is ready", lambda: process.poll() is not None or condition(), deadline - time.monotonic())
    if process.returncode is not None:
        raise ChildProcessError


def interrupt(process: subprocess.Popen) -> None:
    """Sends Ctrl-C, which `time` ignores, and then SIGKILL."""
    for number in (signal.SIGINT, signal.SIGKILL):
        if process.poll() is not None:
            return

        os.killpg(process.pid, number)
        with contextlib.suppress(subprocess.TimeoutExpired):
            process.wait(20)


def read_tail(playground: Playground) -> str:
    lines = (playground.home / "output").read_text(errors="replace").splitlines()
    return "\n".join(line[:400] for line in lines[-20:] if line.strip())


def clear_failed_run(playground: Playground) -> None:
    """An unfinished run or a stopped member would also fail the commands that follow."""
    newest = max(playground.runs.glob("2*"), key=lambda run: run.stat().st_mtime, default=None)
    if newest:
        with contextlib.suppress(*ERRORS):
            playground.etcdops("runs", "abandon", newest.name, "--cluster=playground", "--yes")

    with contextlib.suppress(*ERRORS):
        playground.etcdops("playground", "up")
