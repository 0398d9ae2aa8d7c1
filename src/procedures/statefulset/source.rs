//! Chooses the data from which a StatefulSet is recovered, and says what that loses.

use jiff::Timestamp;

use super::procedure::{Obstacle, Procedure};
use crate::backup_list::{BackupList, Lineage};
use crate::base::hint::{Hint, etcdops};
use crate::cluster::observed::MemberState;
use crate::etcd_files::Manifest;
use crate::observe::Evidence;
use crate::op::comparison::host_or_endpoint;
use crate::op::host::PodState;
use crate::procedures::backup::steps::backup_take::rank_survivors;

/// The source that the operator has asked for.
pub(crate) enum Choice<'a> {
    Automatic,
    Backup(&'a Manifest),
    /// The volume of this pod, or of the only one that runs.
    Volume(Option<&'a str>),
}

pub(super) enum Source<'a> {
    /// A snapshot of the member without a leader.
    Survivor(&'a MemberState),
    Volume(&'a str),
    Backup(&'a Manifest),
    /// The backup that an unfinished recovery names. It is a file, or is not in the store of this machine.
    Recorded(&'a str),
}

/// The data that remains of the cluster.
pub(crate) struct Sources<'a> {
    pub(crate) evidence: &'a Evidence,
    pub(crate) store: &'a BackupList,
    pub(crate) lineage: &'a Lineage,
    pub(crate) now: Timestamp,
}

impl<'a> Sources<'a> {
    fn newest_backup(&self) -> Option<&'a Manifest> {
        self.store.default_for_restore(self.lineage, self.now).map(|backup| &backup.manifest)
    }

    pub(super) fn survivor(&self) -> Option<&'a MemberState> {
        rank_survivors(&self.evidence.observed).into_iter().next()
    }

    pub(super) fn choose(&self, choice: &Choice<'a>) -> Result<Source<'a>, Obstacle> {
        match (choice, self.survivor()) {
            (Choice::Backup(backup), _) => Ok(Source::Backup(backup)),
            (Choice::Volume(Some(pod)), _) => Ok(Source::Volume(pod)),
            (Choice::Automatic, Some(survivor)) => {
                // The pod that responds may be the one with an empty volume, while a stopped pod has all the data.
                let is_ahead = |backup: &Manifest| Some(backup.content.store_revision()) > survivor.revision;
                if self.newest_backup().is_some_and(is_ahead) || survivor.revision <= Some(1) {
                    let name = host_or_endpoint(survivor);
                    return Err(
                        self.ask_for_source(format!("{name} responds, but its data is empty or behind a backup"))
                    );
                }
                Ok(Source::Survivor(survivor))
            }
            (Choice::Automatic | Choice::Volume(None), _) => {
                let running = self.evidence.pods.iter().filter(|(_, state)| **state == PodState::Running);
                match running.collect::<Vec<_>>().as_slice() {
                    [(pod, _)] => Ok(Source::Volume(pod)),
                    _ => Err(self.ask_for_source("it is unknown which pod has the newest data".to_owned())),
                }
            }
        }
    }

    fn ask_for_source(&self, reason: String) -> Obstacle {
        let recover = || etcdops("recover").arg("--manual");
        let mut hint = Hint::when("To use the volume of a pod", recover().arg("--from-copy").placeholder("POD"));
        if let Some(backup) = self.newest_backup() {
            hint =
                hint.otherwise(Hint::when("To use the newest backup", recover().args(["--from-backup", &backup.name])));
        }
        Obstacle { reason, hint }
    }

    pub(super) fn describe_losses(&self, source: &Source<'_>, procedure: &mut Procedure) {
        procedure.note(match source {
            Source::Survivor(state) => format!(
                "The keys come from {}, at revision {}. Writes that only the other members had are lost.",
                host_or_endpoint(state),
                state.revision.unwrap_or_default()
            ),
            Source::Volume(pod) => format!(
                "The keys come from the database of {pod}, whose revision is unknown. Writes that are only in its WAL \
                 or on other members are lost."
            ),
            Source::Backup(backup) => format!(
                "The keys come from backup {}, at revision {}. All later writes are lost.",
                backup.name,
                backup.content.store_revision()
            ),
            Source::Recorded(name) => format!("The keys come from backup {name}. All later writes are lost."),
        });

        if let Source::Backup(backup) = source {
            if let Some(flaw) = backup.describe_shortcomings() {
                procedure.note(format!("Check the backup: {flaw}."));
            }
            if let Some(further) = self.store.list_with_more_writes(Some(backup), self.lineage).first() {
                let Manifest { name, content, .. } = &further.manifest;
                let reason = further.manifest.explain_skip(Some(backup), self.lineage, self.now);
                procedure.note(format!(
                    "Backup {name} has revision {}, and is skipped ({reason}).",
                    content.store_revision()
                ));
            }
        } else if let Some(newest) = self.newest_backup() {
            let revision = newest.content.store_revision();
            procedure.note(format!("The newest backup, {}, has revision {revision}.", newest.name));
        }

        procedure.note(
            "Not restored: users, roles, leases, keys with a lease, v2 data, and the history and revisions of keys. \
             Authentication stays disabled until you or the chart enable it.",
        );
        procedure.note("Stop the clients first. They would see an empty cluster, and then lower revisions.");
    }
}
