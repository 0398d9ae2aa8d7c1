"""The dimension of clusters: inventory entries for the same playground, each with its own runs."""

import functools
import shutil
from pathlib import Path

from support.playground import Playground, open_playground

from scaling.copies import RUN_ID, backdate, make_run_id, take_backup
from scaling.model import Command, Dimension, scale

RUNS_PER_CLUSTER = scale(1000)


def copy_runs(source: Path, cluster: str, serial: int) -> None:
    files = {}
    for file in source.iterdir():
        text = file.read_text().replace('"playground"', f'"{cluster}"')
        files[file.name] = text.replace("/store/playground/", f"/store/{cluster}/")

    for hours_ago in range(1, RUNS_PER_CLUSTER + 1):
        target = source.with_name(make_run_id(hours_ago, serial))
        target.mkdir(mode=0o700)
        for name, text in files.items():
            (target / name).write_text(backdate(text, hours_ago, serial))


def delete_indexes(runs: Path) -> None:
    """An index does not know the copied runs."""
    for entry in runs.iterdir():
        if RUN_ID.fullmatch(entry.name):
            continue

        if entry.is_dir():
            shutil.rmtree(entry)
        else:
            entry.unlink()


def grow_clusters(playground: Playground, old_size: int, size: int) -> dict[str, str]:
    source = playground.runs / take_backup(playground).removesuffix("-snapshot")

    clusters = ("playground", *(f"cluster-{number}" for number in range(1, size)))
    playground.write_inventory(clusters=clusters)
    for serial in range(old_size, size):
        copy_runs(source, clusters[serial], serial)

    delete_indexes(playground.runs)
    # Fills the caches.
    playground.etcdops("runs", "list")
    return {"RUN": make_run_id(hours_ago=1)}


CLUSTERS = Dimension(
    name="clusters",
    unit=f"clusters with {RUNS_PER_CLUSTER:,} runs each",
    usual_size=scale(20),
    start=functools.partial(open_playground, members=1),
    grow=grow_clusters,
    commands=[
        Command("health --cluster=playground", flat=True),
        Command("health --cluster=playground --no-ssh", flat=True),
        Command("backup --cluster=playground --yes", flat=True),
        Command("backups list --cluster=playground", flat=True),
        Command("restart --cluster=playground etcd-1 --plan", flat=True),
        Command("runs list --cluster=playground", flat=True),
        Command("runs show --cluster=playground", flat=True),
        Command("runs show --cluster=playground RUN", flat=True),
        Command("runs show --cluster=playground <TAB>", flat=True),
        Command("config check --cluster=playground", flat=True),
        Command("health --cluster <TAB>"),
        Command("backup --all --yes"),
        Command("health --all"),
        Command("backups list --all"),
        Command("certs --all"),
        Command("config check --all"),
    ],
)
