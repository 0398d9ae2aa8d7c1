//! The wording of a [`Loss`]. The menu, the plan and the JSON document all use it.

use std::fmt;

use super::loss::{BackupGap, Loss, OtherLoss, ScratchShortage};
use super::text::list;
use crate::base::clock::format_utc;
use crate::base::humanize::format_count;
use crate::base::size::format_bytes;
use crate::etcd_files::Replayed;
use crate::op::data_dir::MIN_BUMP;

impl Loss {
    /// The "Data loss" row of a plan. It is empty only if nothing is lost.
    pub fn summary(&self) -> String {
        let mut parts = Vec::new();
        if self.revisions > 0 && !self.is_of_backup() {
            parts.push(self.lost_revisions());
        }
        if self.entries > 0 {
            parts.push(format!("{} (possibly acknowledged)", format_count(self.entries, "log entry", "log entries")));
        }
        parts.extend(self.other.iter().filter_map(|other| self.describe(other)));

        if parts.is_empty() && !self.is_nothing() {
            return "unknown".to_owned();
        }
        parts.join("; ")
    }

    /// The warnings that go with the summary.
    pub fn warnings(&self) -> Vec<String> {
        self.other.iter().filter_map(OtherLoss::warning).collect()
    }

    /// The largest part of the loss, short enough for a row of a menu.
    pub fn headline(&self) -> String {
        if self.revisions > 0 {
            return format!("loses {}", self.lost_revisions());
        }

        let text = match self.other.first() {
            _ if self.other.contains(&OtherLoss::V2Data) => "loses all data of the v2 API",
            _ if self.needs_choice() => "ends another history",
            None if self.entries == 0 => "loses nothing",
            _ if self.is_nothing_or_saved() => "saves unverified data first",
            Some(other) if other.is_of_backup() => "loses any later writes",
            Some(OtherLoss::SinceBootstrap { .. } | OtherLoss::SinceRollback(_)) => "loses the current data",
            Some(OtherLoss::UnreadablePages) => "loses unreadable keys",
            _ => "may lose recent writes",
        };
        text.to_owned()
    }

    /// A count this large probably includes revisions that an earlier recovery skipped, so it is not shown.
    fn lost_revisions(&self) -> String {
        if self.revisions >= MIN_BUMP {
            return "all later writes".to_owned();
        }
        format!("at least {}", format_count(self.revisions, "revision", "revisions"))
    }

    fn names_uncounted_writes(&self) -> bool {
        self.is_in_other_backup() || self.other.iter().any(OtherLoss::is_history)
    }

    fn is_of_backup(&self) -> bool {
        self.other.iter().any(OtherLoss::is_of_backup)
    }

    fn describe(&self, other: &OtherLoss) -> Option<String> {
        Some(match other {
            OtherLoss::IncompleteBackup(_) | OtherLoss::OnEmptyHosts(_) if self.is_of_backup() => return None,
            OtherLoss::IncompleteBackup(_) => "data that is missing from the backup".to_owned(),
            OtherLoss::OnlyOnVoters(hosts) | OtherLoss::OnEmptyHosts(hosts) => {
                format!("writes that only {} had", list(hosts))
            }
            OtherLoss::UnverifiedPages => "keys on database pages that were not verified, if any is corrupt".to_owned(),
            OtherLoss::InDamagedDataDir { host, entries } => {
                format!("{} in the corrupt data on {host}", format_count(*entries, "log entry", "log entries"))
            }
            OtherLoss::EstimatedReplay(_) => "possibly writes that are only in the WAL".to_owned(),
            OtherLoss::InUnreadableWals(hosts) => {
                format!("any writes that were only in the WAL on {} (corrupt or missing)", list(hosts))
            }
            OtherLoss::UnreadablePages => "keys on pages that no host can read (counted before the restore)".to_owned(),
            OtherLoss::OnUnreachableHosts(hosts) => format!("any intact data on {} (unreachable)", list(hosts)),
            OtherLoss::SinceBootstrap { revisions } => {
                format!(
                    "{} written since the cluster restarted empty",
                    format_count(*revisions, "revision", "revisions")
                )
            }
            OtherLoss::SinceRollback(hosts) => format!("any writes to {} since they lost data", list(hosts)),
            OtherLoss::OtherHistory(hosts) => format!("the writes of another history on {}", list(hosts)),
            OtherLoss::NotCompared(hosts) => {
                format!("any writes that exist only on {} (cannot be compared)", list(hosts))
            }
            OtherLoss::KeptUncompared(hosts) => {
                format!("any writes that exist only on {} (cannot be compared, so the old data is kept)", list(hosts))
            }
            OtherLoss::SavedUncompared(hosts) => {
                format!("any writes that exist only on {} (saved as a backup)", list(hosts))
            }
            OtherLoss::StepBack(hosts) => format!("the earlier state that was restored on {}", list(hosts)),
            OtherLoss::Superseded(hosts) => format!("writes from before the last recovery on {}", list(hosts)),
            OtherLoss::UnlessInWal { stored } => format!("any writes after revision {stored} that the old WAL lacks"),
            OtherLoss::OnlyInCluster(id) => format!("writes that only cluster {id} has, which may be newer"),
            OtherLoss::NotLastCluster { found, last } => {
                format!(
                    "any newer writes of cluster {last} (the data on disk is of cluster {found}, possibly a restore)"
                )
            }
            OtherLoss::SinceBackup { age, gap } => match gap {
                BackupGap::AllData => {
                    format!("all writes since the cluster restarted empty or was rolled back (the backup is {age} old)")
                }
                BackupGap::Unknown => format!("writes since the backup taken {age} ago"),
                BackupGap::Counted if self.revisions == 0 && self.names_uncounted_writes() => {
                    format!("writes since the backup taken {age} ago")
                }
                BackupGap::Counted if self.revisions == 0 => {
                    format!("writes since the backup taken {age} ago (none known)")
                }
                BackupGap::Counted if self.revisions >= MIN_BUMP => {
                    format!("all writes since the backup taken {age} ago")
                }
                BackupGap::Counted => format!("{} since the backup taken {age} ago", self.lost_revisions()),
            },
            OtherLoss::OnlyInBackup { name, revisions, reason } if *revisions >= MIN_BUMP => {
                format!("the later writes in backup {name} ({reason})")
            }
            OtherLoss::OnlyInBackup { name, revisions, reason } => {
                format!("{} that only backup {name} has ({reason})", format_count(*revisions, "revision", "revisions"))
            }
            OtherLoss::HistoryInBackup(name) => format!("the writes of another history in backup {name}"),
            OtherLoss::SinceStoredWrite(Replayed { last_write, ends_early }) => {
                let lost = if (1..MIN_BUMP).contains(&self.revisions) {
                    self.lost_revisions()
                } else {
                    "any writes".to_owned()
                };
                let time = last_write.map_or_default(|time| format!(" at {}", format_utc(time)));
                let reason = ends_early.as_ref().map_or_default(|reason| format!(", because {reason}"));
                format!("{lost} after the last stored write{time}{reason}")
            }
            OtherLoss::AfterRevision { revision, written } => {
                let time = written.map_or_default(|time| format!(" of {}", format_utc(time)));
                let is_counted = (1..MIN_BUMP).contains(&self.revisions);
                let count = if is_counted { format!(" ({})", self.lost_revisions()) } else { String::new() };
                format!("all writes after revision {revision}{time}{count}")
            }
            OtherLoss::V2Data => "all data of the v2 API".to_owned(),
        })
    }
}

impl OtherLoss {
    fn is_of_backup(&self) -> bool {
        matches!(self, Self::SinceBackup { .. } | Self::SinceStoredWrite(_) | Self::AfterRevision { .. })
    }

    fn warning(&self) -> Option<String> {
        match self {
            // A disk that is mounted later would hide the recovered data.
            Self::OnEmptyHosts(hosts) => {
                Some(format!("No data was found on {}. Check for unmounted disks.", list(hosts)))
            }
            Self::EstimatedReplay(Some(ScratchShortage { host, needed })) => Some(format!(
                "An exact replay of the WAL needs {} of disk space on {host}, in /var/tmp or in the data directory. \
                 Otherwise etcdops estimates the result, and key history is not kept.",
                format_bytes(*needed)
            )),
            Self::EstimatedReplay(None) => Some(
                "An exact replay of the WAL needs an etcd binary of the cluster's version, on a host or on this \
                 machine. Otherwise etcdops estimates the result, and key history is not kept."
                    .to_owned(),
            ),
            Self::IncompleteBackup(what) => Some(format!("Check the backup: {what}.")),
            _ => None,
        }
    }
}

/// The summary, followed by its warnings.
impl fmt::Display for Loss {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.is_nothing() {
            return out.write_str("nothing");
        }
        match self.warnings().as_slice() {
            [] => out.write_str(&self.summary()),
            warnings => write!(out, "{}. {}", self.summary(), warnings.join(" ")),
        }
    }
}
