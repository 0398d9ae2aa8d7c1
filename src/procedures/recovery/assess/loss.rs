//! What a recovery loses.

use jiff::Timestamp;

use crate::cluster::member::Id;
use crate::etcd_files::Replayed;

/// Everything that a recovery loses or may lose. The default is no loss.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Loss {
    /// Revisions that were seen somewhere and will be gone.
    pub revisions: u64,
    /// Log entries that may have been acknowledged.
    pub entries: u64,
    /// Losses that cannot be compared by a number.
    pub other: Vec<OtherLoss>,
}

/// The key that orders losses from the smallest. What is known to be lost counts before what may be lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct LossSize {
    revisions: u64,
    may_lose_more: bool,
}

/// A loss of unknown size.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OtherLoss {
    /// A damaged data directory has committed entries that the survivor lacks.
    InDamagedDataDir { host: String, entries: u64 },
    /// Writes that only these voters had. Their data directories were not read.
    OnlyOnVoters(Vec<String>),
    /// No data was found on these hosts of voters. Their disks may not be mounted.
    OnEmptyHosts(Vec<String>),
    /// Part of the survivor's database was not read, and may be damaged.
    UnverifiedPages,
    /// etcdops replays the WAL itself, because no etcd can. A lack of disk space may be the only reason.
    EstimatedReplay(Option<ScratchShortage>),
    /// The WALs on these hosts cannot be read to their end, and a write may have been only in them.
    InUnreadableWals(Vec<String>),
    /// Pages that no host can read.
    UnreadablePages,
    /// These hosts were not read, and may have intact data.
    OnUnreachableHosts(Vec<String>),
    /// Revisions written since the cluster was bootstrapped again without the data that returns.
    SinceBootstrap { revisions: u64 },
    /// Writes that these hosts have accepted since they began to serve older data.
    SinceRollback(Vec<String>),
    /// Writes of another history on these hosts. No record shows which history counts.
    OtherHistory(Vec<String>),
    /// Nothing shows whether the kept data has all writes of these hosts.
    NotCompared(Vec<String>),
    /// The same, but their old data directories are kept.
    KeptUncompared(Vec<String>),
    /// The same, but the recovery saves their data as a backup.
    SavedUncompared(Vec<String>),
    /// Somebody has taken these hosts back to an earlier state, and the recovery reverts that.
    StepBack(Vec<String>),
    /// Writes on these hosts that a recorded recovery has already given up.
    Superseded(Vec<String>),
    /// The cluster was seen past this revision of the database. The unapplied requests in the WAL may not all be
    /// writes.
    UnlessInWal { stored: u64 },
    /// Writes that only this other cluster has, which may be newer.
    OnlyInCluster(Id),
    /// The data belongs to another cluster than the one that was last observed.
    NotLastCluster { found: Id, last: Id },
    /// Writes since a backup, which are not recorded anywhere.
    SinceBackup { age: String, gap: BackupGap },
    /// Writes after the last one that the follower has stored.
    SinceStoredWrite(Replayed),
    /// Revisions of a backup that is not used for this reason, beyond those that any other source shows.
    OnlyInBackup { name: String, revisions: u64, reason: &'static str },
    /// The writes of this later backup, which has another history.
    HistoryInBackup(String),
    /// Writes after the revision to which the operator goes back. A chain knows when it was written.
    AfterRevision { revision: u64, written: Option<Timestamp> },
    /// Data of the v2 API that the backup lacks, or that the restored members would not serve.
    V2Data,
    /// The backup itself is incomplete, as its manifest describes.
    IncompleteBackup(String),
}

/// A host has too little disk space for a temporary etcd.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ScratchShortage {
    pub host: String,
    pub needed: u64,
}

impl OtherLoss {
    pub fn is_estimated_replay(&self) -> bool {
        matches!(self, Self::EstimatedReplay(_))
    }

    pub fn is_history(&self) -> bool {
        matches!(
            self,
            Self::OtherHistory(_)
                | Self::NotCompared(_)
                | Self::KeptUncompared(_)
                | Self::SavedUncompared(_)
                | Self::StepBack(_)
                | Self::Superseded(_)
        )
    }

    /// Whether the replaced data directories are known to have the lost writes.
    fn is_in_old_data(&self) -> bool {
        matches!(
            self,
            Self::InDamagedDataDir { .. }
                | Self::OtherHistory(_)
                | Self::SinceBootstrap { .. }
                | Self::SinceRollback(_)
                | Self::Superseded(_)
                | Self::V2Data
        )
    }

    /// Every option loses what an earlier recovery has given up, and saved data is not lost.
    fn affects_ranking(&self) -> bool {
        !matches!(self, Self::Superseded(_) | Self::SavedUncompared(_))
    }
}

/// What is known about the writes since a backup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BackupGap {
    /// No revision of the cluster is known.
    Unknown,
    /// [`Loss::revisions`] counts the known ones.
    Counted,
    /// The cluster was bootstrapped again or rolled back after the backup, so all its present data is replaced.
    AllData,
}

impl Loss {
    /// The loss if only `revision` remains, and `highest` is the highest known one.
    pub(super) fn down_to(revision: u64, highest: u64) -> Self {
        Self { revisions: highest.saturating_sub(revision), ..Self::default() }
    }

    /// Nothing is lost, and nothing may be.
    pub fn is_nothing(&self) -> bool {
        *self == Self::default()
    }

    /// No write is known to be missing afterwards, and data that may have one is saved as a backup first. Only such a
    /// recovery is chosen without the operator.
    pub fn is_nothing_or_saved(&self) -> bool {
        self.without_saved().is_nothing()
    }

    #[must_use]
    pub fn without_saved(&self) -> Self {
        let mut rest = self.clone();
        rest.other.retain(|other| !matches!(other, OtherLoss::SavedUncompared(_)));
        rest
    }

    #[must_use]
    pub fn only_other_histories(&self) -> Self {
        let mut other = self.other.clone();
        other.retain(|other| matches!(other, OtherLoss::OtherHistory(_)));
        Self { other, ..Self::default() }
    }

    /// Whether it ends a history that may be the one that the operator wants.
    pub fn needs_choice(&self) -> bool {
        self.other.iter().any(|other| {
            matches!(other, OtherLoss::OtherHistory(_) | OtherLoss::HistoryInBackup(_) | OtherLoss::StepBack(_))
        })
    }

    /// Whether another backup is known to have some of the lost writes.
    pub fn is_in_other_backup(&self) -> bool {
        self.other.iter().any(|other| matches!(other, OtherLoss::OnlyInBackup { .. } | OtherLoss::HistoryInBackup(_)))
    }

    /// Whether the replaced data directories are known to have some of the lost writes.
    pub fn is_in_old_data(&self) -> bool {
        self.revisions + self.entries > 0 || self.other.iter().any(OtherLoss::is_in_old_data)
    }

    pub fn size(&self) -> LossSize {
        let may_lose_more = self.entries > 0 || self.other.iter().any(OtherLoss::affects_ranking);
        LossSize { revisions: self.revisions, may_lose_more }
    }
}
