"""What a dimension declares, and what a measurement returns."""

import os
from collections.abc import Callable
from contextlib import AbstractContextManager
from dataclasses import dataclass
from typing import NamedTuple

from support.playground import Playground

SCALE = float(os.environ.get("SCALE", "1"))
UNLABELED_FLAGS = ("--yes", "--write-inventory", "--cluster=playground")


def scale(count: int) -> int:
    return max(2, round(count * SCALE))


@dataclass(frozen=True)
class Command:
    # The arguments. Words in capitals are placeholders, and a final <TAB> requests shell completion.
    line: str
    # It concerns one cluster, backup or namespace, so its cost should not grow.
    flat: bool = False
    # A database has no index of its keys, so etcdops reads all of it. Only the cost to etcd can be flat.
    reads_database: bool = False
    # Tells two rows with the same arguments apart.
    note: str = ""
    # Runs first, and is not measured.
    prepare: Callable[[Playground], None] | None = None
    # For a command that runs until it is interrupted: runs beside it. Its second argument waits for a condition.
    drive: Callable[[Playground, Callable[[Callable[[], bool]], None]], None] | None = None

    @property
    def label(self) -> str:
        words = [word for word in self.line.split() if word not in UNLABELED_FLAGS]
        if self.note:
            words.append(f"({self.note})")
        return " ".join(words)


@dataclass(frozen=True)
class Dimension:
    name: str
    unit: str
    usual_size: int
    start: Callable[[], AbstractContextManager[Playground]]
    # Grows the installation from one size to another, and returns the values of the placeholders.
    grow: Callable[[Playground, int, int], dict[str, str]]
    commands: list[Command]


class Cost(NamedTuple):
    cpu_seconds: float
    megabytes: float
    etcd_cpu_seconds: float


class Failure(NamedTuple):
    error: str
