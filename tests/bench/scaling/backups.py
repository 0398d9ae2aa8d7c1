"""The dimension of backups: one for each hour, both in the backup store and off-site."""

import contextlib
import shutil
from collections.abc import Iterator

from support.playground import ENCRYPTION, Playground, open_playground

from scaling import kubernetes
from scaling.bucket import BUCKET, find_objects, serve_bucket, write_object
from scaling.contents import feed_follower
from scaling.copies import copy_backup, make_run_id, take_backup
from scaling.kubernetes import delete_namespace
from scaling.model import Command, Dimension, scale

OLD_BACKUP = f"{make_run_id(hours_ago=1)}-snapshot"


@contextlib.contextmanager
def start_cluster() -> Iterator[Playground]:
    with open_playground(members=1) as playground, serve_bucket(playground):
        yield playground


def grow_backups(playground: Playground, _old_size: int, size: int) -> dict[str, str]:
    for file, kept in (("etcdops.yaml", size + 100), ("half.yaml", size // 2)):
        playground.write_inventory(file, encrypt=ENCRYPTION, copies={"to": f"s3://{BUCKET}"}, keep={"last": kept})

    # The follower takes a new base at both sizes.
    (playground.store / ".follower.json").unlink(missing_ok=True)

    kubernetes.write_fixed_objects(playground)
    name = take_backup(playground)
    for hours_ago in range(1, size):
        copy_backup(playground.store / name, hours_ago)
        copy_backup(find_objects(playground) / name, hours_ago, write_object)

    # Fills the caches.
    playground.etcdops("backups", "sync", "--yes")
    return {"BACKUP": name, "OLD": OLD_BACKUP, **kubernetes.PLACEHOLDERS}


def delete_local_backup(playground: Playground) -> None:
    shutil.rmtree(playground.store / OLD_BACKUP)


BACKUPS = Dimension(
    name="backups",
    unit="backups, local and off-site",
    usual_size=scale(1000),
    start=start_cluster,
    grow=grow_backups,
    commands=[
        Command("health"),
        Command("backup --yes"),
        Command("backups list"),
        Command("backups show <TAB>"),
        Command("backups show BACKUP", flat=True),
        Command("backups verify BACKUP", flat=True),
        Command("backups keys BACKUP", flat=True),
        Command("backups get KEY --from BACKUP", flat=True),
        Command("backups get KEY"),
        Command("backups fetch OLD", flat=True, prepare=delete_local_backup),
        # It checks whether the backup is the newest good one.
        Command("backups remove OLD --yes"),
        Command("backups sync --yes"),
        Command("recover --plan"),
        Command("recover --from-backup --plan"),
        # The other backups show what the restore loses.
        Command("recover --from-backup BACKUP --plan"),
        Command("rehearse"),
        Command("rehearse BACKUP", flat=True),
        Command("history", prepare=delete_namespace),
        Command("restore-keys --namespace NS --from BACKUP --plan", flat=True, prepare=delete_namespace),
        Command("backup --follow --yes", drive=feed_follower),
        Command("backups prune --config half.yaml --plan"),
        Command("backups prune --config half.yaml --yes"),
        Command("backups sync --config half.yaml --yes"),
    ],
)
