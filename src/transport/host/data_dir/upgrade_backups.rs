//! Finds the backups of `kubeadm upgrade`, and checks them like any other data directory.

use std::cmp::Reverse;

use jiff::Timestamp;

use super::HostCall;
use crate::base::sort::StableSort;
use crate::op::CallError;
use crate::op::data_dir::{DataDirState, MemberPaths};
use crate::op::host::script::{EntryPoint, Script};
use crate::op::host::upgrade_backups::UpgradeBackup;

/// The limit for the search of an intact one.
const MAX_BACKUPS_READ: usize = 4;

struct ListedBackup {
    taken: Timestamp,
    /// The directory that kubeadm has created.
    path: String,
    member_dir: String,
}

fn parse_listed_backup(record: &str) -> Option<ListedBackup> {
    let lines: Vec<&str> = record.lines().collect();
    let [taken, path, member_dir] = lines[..] else { return None };
    let taken = Timestamp::from_second(taken.parse().ok()?).ok()?;
    Some(ListedBackup { taken, path: path.to_owned(), member_dir: member_dir.to_owned() })
}

impl HostCall<'_> {
    pub(in crate::transport::host) async fn read_upgrade_backups(
        &self,
        prefix: &str,
    ) -> Result<Vec<UpgradeBackup>, CallError> {
        let frame = self.run_query(&Script::new(EntryPoint::FindUpgradeBackups).with("prefix", prefix)).await?;
        let mut listed: Vec<_> =
            frame.all_texts("backup").iter().filter_map(|record| parse_listed_backup(record)).collect();
        listed.stable_sort_by_key(|backup| Reverse((backup.taken, backup.path.clone())));

        let mut found = Vec::new();
        for ListedBackup { taken, path, member_dir } in listed.into_iter().take(MAX_BACKUPS_READ) {
            let paths = MemberPaths { wal: format!("{member_dir}/wal"), member: member_dir };
            let listing = self.list_files(&paths).await?;
            let mut data_dir = DataDirState { has_data: true, ..DataDirState::default() };
            let dir = self.read_member_dir(&mut data_dir, paths, listing).await?;

            let backup = UpgradeBackup { path, database: dir.paths.database(), taken, data_dir };
            let is_usable = backup.is_usable();
            found.push(backup);
            if is_usable {
                break;
            }
        }
        Ok(found)
    }
}
