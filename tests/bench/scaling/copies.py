"""Makes up a past from copies of a real backup or run."""

import os
import re
from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from pathlib import Path

from support.playground import Playground

ID_ALPHABET = "0123456789abcdefghjkmnpqrstvwxyz"
RUN_ID = re.compile(r"\d{4}-\d\d-\d\d-\d{4}-\w{4}")
TIMESTAMP = re.compile(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d")
BEGAN = datetime.now(UTC)


def take_backup(playground: Playground) -> str:
    """Returns the name of the backup."""
    return playground.etcdops("backup", "--cluster=playground", "--yes", "--quiet").strip()


def make_run_id(hours_ago: int, serial: int = 0) -> str:
    suffix = "".join(ID_ALPHABET[serial >> shift & 31] for shift in (15, 10, 5, 0))
    return f"{BEGAN - timedelta(hours=hours_ago):%Y-%m-%d-%H%M}-{suffix}"


def backdate(text: str, hours_ago: int, serial: int = 0) -> str:
    """Replaces every run ID and timestamp. The name of a backup starts with the ID of its run."""
    text = RUN_ID.sub(make_run_id(hours_ago, serial), text)
    return TIMESTAMP.sub(f"{BEGAN - timedelta(hours=hours_ago):%Y-%m-%dT%H:%M:%S}", text)


def copy_backup(source: Path, hours_ago: int, write: Callable[[Path, str], object] = Path.write_text) -> None:
    """Adds a backup next to `source`, unless it exists. Files without the backup's name are hard links."""
    target = source.with_name(backdate(source.name, hours_ago))
    if (target / "manifest.json").exists():
        return

    target.mkdir(mode=0o700, exist_ok=True)
    for file in source.iterdir():
        if file.name in ("manifest.json", ".made-by-etcdops"):
            write(target / file.name, backdate(file.read_text(), hours_ago))
        else:
            os.link(file, target / file.name)
