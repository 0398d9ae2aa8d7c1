//! How the survivor's data is saved before force-new-cluster rewrites it, and when that copy is downloaded.

/// A larger database is not downloaded between two joins, because that would delay the third member. Over a
/// slow link, this much and its WAL take about the 5 s that etcd waits between them.
const MAX_EARLY_DOWNLOAD: u64 = 16 << 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SurvivorCopy {
    /// Only the database is saved, directly in the backup store.
    Database,
    /// The data directory is archived on its host, and downloaded after the first join.
    EarlyArchive,
    /// The data directory is archived on its host, and downloaded after all members are verified.
    LateArchive,
}

impl SurvivorCopy {
    /// An archive is made only if it fits, because a full disk would keep the only survivor from starting.
    pub(super) fn choose(can_archive: bool, joiners: usize, db_size: u64) -> Self {
        if !can_archive {
            Self::Database
        } else if joiners > 1 && db_size < MAX_EARLY_DOWNLOAD {
            Self::EarlyArchive
        } else {
            Self::LateArchive
        }
    }

    pub(super) fn is_archive(self) -> bool {
        self != Self::Database
    }

    /// The saved files, for a phase title that has just named the stopped hosts.
    pub(super) fn describe_files(self, survivor: &str, stopped: &[&str]) -> String {
        let files = if self.is_archive() { "data directory" } else { "database" };
        if stopped == [survivor] { format!("its {files}") } else { format!("the {files} of {survivor}") }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn without_disk_space_only_the_database_is_saved() {
        assert_eq!(SurvivorCopy::choose(false, 2, 1), SurvivorCopy::Database);
    }

    #[test]
    fn only_a_small_archive_is_downloaded_between_two_joins() {
        assert_eq!(SurvivorCopy::choose(true, 2, MAX_EARLY_DOWNLOAD - 1), SurvivorCopy::EarlyArchive);
        assert_eq!(SurvivorCopy::choose(true, 2, MAX_EARLY_DOWNLOAD), SurvivorCopy::LateArchive);
        assert_eq!(SurvivorCopy::choose(true, 1, 1), SurvivorCopy::LateArchive);
    }

    #[test]
    fn survivor_is_named_if_other_hosts_are_stopped_too() {
        assert_eq!(SurvivorCopy::Database.describe_files("a", &["a"]), "its database");
        assert_eq!(SurvivorCopy::LateArchive.describe_files("a", &["a", "b"]), "the data directory of a");
    }
}
