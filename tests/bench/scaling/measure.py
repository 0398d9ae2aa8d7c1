"""Runs one command, and measures its cost."""

import contextlib
import functools
import os
import subprocess
import time
from collections.abc import Callable
from pathlib import Path

from support.playground import CommandError, Playground
from support.processes import wait_until

from scaling.etcd_meter import EtcdMeter, wait_until_idle
from scaling.model import Command, Cost, Failure
from scaling.timed_process import TimedProcess

DEADLINE = float(os.environ.get("DEADLINE", "600"))
ERRORS = (CommandError, OSError, subprocess.TimeoutExpired)


def measure_command(
    playground: Playground, command: Command, placeholders: dict[str, str], idle_load: float
) -> Cost | Failure:
    try:
        if command.prepare:
            command.prepare(playground)
        wait_until_idle(playground.etcd)

        arguments = [placeholders.get(word, word) for word in command.line.split()]
        with EtcdMeter(playground.etcd) as etcd:
            process = run_command(playground, command, arguments)
    except ERRORS as error:
        clear_failed_run(playground)
        return Failure(str(error))

    etcd_seconds = max(0.0, etcd.cpu_seconds - idle_load * etcd.process_seconds)

    # A rehearsal does its work in child processes of etcdops.
    cpu_seconds = process.cpu_seconds_with_children if arguments[0] == "rehearse" else process.cpu_seconds
    return Cost(cpu_seconds, process.megabytes, etcd_seconds)


def run_command(playground: Playground, command: Command, arguments: list[str]) -> TimedProcess:
    variables = []
    is_completion = arguments[-1] == "<TAB>"
    if is_completion:
        line = " ".join(["etcdops", *arguments[:-1], ""])
        variables = ["ETCDOPS_COMPLETE=bash", f"COMP_LINE={line}", f"COMP_POINT={len(line)}"]
        arguments = []

    log = playground.home / "output"
    deadline = time.monotonic() + DEADLINE
    process = TimedProcess(playground, arguments, variables, log)
    try:
        if command.drive:
            command.drive(playground, functools.partial(wait_beside, process, deadline))
        elif not process.has_exited(within_seconds=DEADLINE):
            raise TimeoutError
    except TimeoutError:
        raise CommandError(f"still running after {DEADLINE:.0f} s\n{read_tail(log)}") from None
    except ChildProcessError:
        raise CommandError(f"exited early\n{read_tail(log)}") from None
    finally:
        code = process.finish()

    if code != 0:
        raise CommandError(f"exited with {code}\n{read_tail(log)}")
    if is_completion and log.stat().st_size == 0:
        raise CommandError("completed nothing")
    return process


def wait_beside(process: TimedProcess, deadline: float, condition: Callable[[], bool]) -> None:
    wait_until("the command is ready", lambda: process.has_exited() or condition(), deadline - time.monotonic())
    if process.has_exited():
        raise ChildProcessError


def read_tail(log: Path) -> str:
    lines = log.read_text(errors="replace").splitlines()
    return "\n".join(line[:400] for line in lines[-20:] if line.strip())


def clear_failed_run(playground: Playground) -> None:
    """An unfinished run or a stopped member would also fail the commands that follow."""
    newest = max(playground.runs.glob("2*"), key=lambda run: run.stat().st_mtime, default=None)
    if newest:
        with contextlib.suppress(*ERRORS):
            playground.etcdops("runs", "abandon", newest.name, "--cluster=playground", "--yes")

    with contextlib.suppress(*ERRORS):
        playground.etcdops("playground", "up")
