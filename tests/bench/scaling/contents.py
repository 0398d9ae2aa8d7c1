"""The dimensions of what etcd stores: keys and leases."""

import os
import shutil
import signal
from collections.abc import Callable
from contextlib import AbstractContextManager

from support.playground import Playground, open_playground
from support.processes import find_processes, wait_until

from scaling import kubernetes
from scaling.copies import take_backup
from scaling.kubernetes import delete_namespace, delete_prefix, delete_some_secrets
from scaling.model import Command, Dimension, scale

FOLLOWED_WRITES = scale(5000)
SETTINGS = (
    # A million keys come close to the default quota.
    f"ETCD_QUOTA_BACKEND_BYTES={8 * 2**30}",
    # An entry has 128 puts here. By default, etcd would keep all of them in memory and replay them at each start.
    "ETCD_SNAPSHOT_COUNT=1000",
)


def start_cluster() -> AbstractContextManager[Playground]:
    return open_playground(members=3, spares=1, settings=SETTINGS)


def reset_backups(playground: Playground) -> dict[str, str]:
    """Both sizes start with one backup and no chain."""
    if playground.store.exists():
        shutil.rmtree(playground.store)
    name = take_backup(playground)

    # The first `health` after a restart compares the hashes, and only the large size follows one.
    playground.etcdops("health")
    return {"BACKUP": name, **kubernetes.PLACEHOLDERS}


def grow_keys(playground: Playground, old_size: int, size: int) -> dict[str, str]:
    kubernetes.write_fixed_objects(playground)

    # Both sizes have 1.3 revisions for each key.
    playground.request("/v3/kv/compaction", {"revision": playground.read_revision()})
    kubernetes.write_objects(playground, range(old_size, size))
    kubernetes.write_objects(playground, (number for number in range(size) if number % 10 < 3))
    return reset_backups(playground)


def grow_leases(playground: Playground, old_size: int, size: int) -> dict[str, str]:
    kubernetes.write_fixed_objects(playground)
    kubernetes.write_events(playground, range(old_size, size))
    return reset_backups(playground)


def feed_follower(playground: Playground, wait_for: Callable[[Callable[[], bool]], None]) -> None:
    wait_for(playground.has_base)
    kubernetes.update_pods(playground, FOLLOWED_WRITES)
    revision = playground.read_revision()
    wait_for(lambda: (playground.read_followed_revision() or 0) >= revision)


def lose_data(playground: Playground) -> None:
    playground.etcdops("playground", "break", "lost-data")


def lose_quorum(playground: Playground) -> None:
    """With their data, the members would only need a start, and etcdops would refuse force-new-cluster."""
    for host in ("etcd-2", "etcd-3"):
        os.kill(playground.find_etcd(host), signal.SIGKILL)

    wait_until("two members have exited", lambda: len(find_processes(playground.etcd)) == 1)
    for host in ("etcd-2", "etcd-3"):
        shutil.rmtree(playground.root / "hosts" / host / "data/member")


def restore_part(line: str, delete: Callable[[Playground], None]) -> Command:
    return Command(line, flat=True, reads_database=True, prepare=delete)


INSPECTION = [
    Command("health"),
    Command("diagnose --for 2s"),
    Command("members"),
    Command("alarms"),
    Command("top"),
    Command("backup --yes"),
    Command("backups verify BACKUP"),
    Command("backups keys BACKUP"),
]
NAMESPACE_RESTORE = [
    Command("history", prepare=delete_namespace),
    restore_part("restore-keys --namespace NS --from BACKUP --plan", delete_namespace),
    restore_part("restore-keys --namespace NS --from BACKUP --yes", delete_namespace),
]
MAINTENANCE = [
    Command("rehearse BACKUP"),
    Command("move-leader --yes"),
    Command("restart etcd-1 etcd-2 etcd-3 --yes"),
    Command("replace-member etcd-3 --yes"),
    Command("add-member etcd-4 --no-backup --yes --write-inventory"),
    Command("remove-member etcd-4 --no-backup --yes --write-inventory"),
    Command("defrag --compact --min-gain 0 --yes"),
]
# The last command leaves three healthy members for the next size.
RECOVERY = [
    Command("backup --follow --yes", drive=feed_follower),
    Command("recover --from-backup --plan", note="chain"),
    Command("recover --from-backup --plan-out plan.json", note="chain"),
    Command("recover --force-new-cluster etcd-1 --yes", prepare=lose_quorum),
    Command("recover --from-backup BACKUP --plan"),
    Command("recover --from-backup BACKUP --yes", prepare=lose_data),
]

KEYS = Dimension(
    name="keys",
    unit="keys of 1 kB",
    usual_size=scale(100_000),
    start=start_cluster,
    grow=grow_keys,
    commands=[
        *INSPECTION,
        Command("backups keys BACKUP --namespace NS"),
        Command("backups get KEY --from BACKUP"),
        Command("backups diff BACKUP BACKUP"),
        *NAMESPACE_RESTORE,
        restore_part("restore-keys --prefix PREFIX --from BACKUP --plan", delete_prefix),
        restore_part("restore-keys --prefix PREFIX --from BACKUP --yes", delete_prefix),
        Command("restore-keys --prefix / --from BACKUP --plan", prepare=delete_some_secrets),
        Command("restore-keys --prefix / --from BACKUP --yes", prepare=delete_some_secrets),
        *MAINTENANCE,
        *RECOVERY,
    ],
)

LEASES = Dimension(
    name="leases",
    unit="leases with one key each",
    usual_size=scale(10_000),
    start=start_cluster,
    grow=grow_leases,
    commands=[*INSPECTION, *NAMESPACE_RESTORE, *MAINTENANCE, *RECOVERY],
)
