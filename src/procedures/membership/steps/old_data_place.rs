//! Where the old data of a joining host goes.

/// The parameter `old_data_to` of the runbooks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum OldDataPlace {
    /// The data directory is renamed.
    SameDisk,
    BackupStore,
    Host {
        host: String,
        directory: String,
    },
}

impl OldDataPlace {
    /// The condition `old_data` checks the host and the directory.
    pub(super) fn parse(text: &str) -> Self {
        match text.split_once(':') {
            Some((host, directory)) => Self::Host { host: host.to_owned(), directory: directory.to_owned() },
            None if text.is_empty() => Self::SameDisk,
            None => Self::BackupStore,
        }
    }
}
