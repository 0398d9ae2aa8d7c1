"""Prints the costs at both sizes, and marks those that grow too fast."""

import textwrap
from dataclasses import dataclass, field

from scaling.model import Command, Cost, Dimension, Failure

GROWTH_LIMIT = 12
FLAT_LIMIT = 2

# A smaller value counts as this much, because it is mostly noise. One garbage collection can cost etcd a second.
FLOORS = Cost(cpu_seconds=0.1, megabytes=20, etcd_cpu_seconds=0.5)
DECIMALS = (2, 0, 2)
ETCD_COLUMN = Cost._fields.index("etcd_cpu_seconds")
LABEL_WIDTH = 50

LEGEND = f"""\
!     grows more than {GROWTH_LIMIT} times, or more than {FLAT_LIMIT} times in a flat row
flat  should be flat, because the command concerns one cluster, backup or namespace
etcd  the same, but only for etcd, because etcdops must read the whole backup
Growth counts a value as at least {FLOORS.cpu_seconds} s, {FLOORS.megabytes} MB, or {FLOORS.etcd_cpu_seconds} s of etcd.\
"""


@dataclass
class Row:
    command: Command
    # By the name of the size. A command that was not run has no entry.
    results: dict[str, Cost | Failure] = field(default_factory=dict)


def format_result(result: Cost | Failure) -> str:
    if isinstance(result, Failure):
        return "FAILED: " + textwrap.indent(result.error, "    ").lstrip()
    return f"{result.cpu_seconds:.2f} s, {result.megabytes:.0f} MB, etcd {result.etcd_cpu_seconds:.2f} s"


def format_value(result: Cost | Failure | None, column: int) -> str:
    if result is None:
        return "-"
    if isinstance(result, Failure):
        return "failed"
    return f"{result[column]:.{DECIMALS[column]}f}"


def format_growth(row: Row, column: int) -> str:
    usual, large = row.results.get("usual"), row.results.get("large")
    if not isinstance(usual, Cost) or not isinstance(large, Cost):
        return ""

    growth = max(large[column], FLOORS[column]) / max(usual[column], FLOORS[column])
    is_flat = row.command.flat and (column == ETCD_COLUMN or not row.command.reads_database)
    limit = FLAT_LIMIT if is_flat else GROWTH_LIMIT
    return f"{growth:.1f}{'!' if growth > limit else ' '}"


def describe_expectation(command: Command) -> str:
    if not command.flat:
        return ""
    return "etcd" if command.reads_database else "flat"


def format_row(row: Row) -> str:
    line = f"{row.command.label:{LABEL_WIDTH}} {describe_expectation(row.command):4}"
    for column in range(len(FLOORS)):
        usual, large = (format_value(row.results.get(size), column) for size in ("usual", "large"))
        line += f"{usual:>7}{large:>7}{format_growth(row, column):>7}"
    return line.rstrip()


def print_table(dimension: Dimension, rows: list[Row]) -> None:
    title = f"{dimension.usual_size:,} and {10 * dimension.usual_size:,} {dimension.unit}"
    print(f"\n{title:{LABEL_WIDTH + 5}}{'CPU seconds':>21}{'Peak MB':>21}{'CPU seconds of etcd':>21}")
    print(" " * (LABEL_WIDTH + 5) + "  usual  large growth" * len(FLOORS))
    for row in rows:
        if row.results:
            print(format_row(row))
    print(flush=True)
