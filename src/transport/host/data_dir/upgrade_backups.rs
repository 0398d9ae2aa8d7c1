//! Finds the backups of `kubeadm upgrade`, and checks them like any other data directory.

use std::cmp::Reverse;

use jiff::Timestamp;

use super::HostCall;
use crate::base::sort::StableSort;
use crate::op::CallError;
use crate::op::data_dir::DataDirState;
use crate::op::host::script::{EntryPoint, Script};
use crate::op::host::upgrade_backups::UpgradeBackup;

/// The most copies that are read in search of an intact one.
const MOST: usize = 4;

/// The time of the copy, kubeadm's directory, and the directory `member` in it.
fn parse(record: &str) -> Option<(Timestamp, String, String)> {
    let lines: Vec<&str> = record.lines().collect();
    let [taken, path, member] = lines[..] else { return None };
    Some((Timestamp::from_second(taken.parse().ok()?).ok()?, path.to_owned(), member.to_owned()))
}

impl HostCall<'_> {
    pub(in crate::transport::host) async fn upgrade_backups(
        &self,
        prefix: &str,
    ) -> Result<Vec<UpgradeBackup>, CallError> {
        let frame = self.run_query(&Script::new(EntryPoint::FindUpgradeBackups).with("prefix", prefix)).await?;
        let mut listed: Vec<_> = frame.all_texts("backup").iter().filter_map(|record| parse(record)).collect();
        listed.stable_sort_by_key(|(taken, path, _)| Reverse((*taken, path.clone())));
        let mut found = Vec::new();
        for (taken, path, member) in listed.into_iter().take(MOST) {
            let log = format!("{member}/wal");
            let listing = self.list_files(&member, &log).await?;
            let mut data_dir = DataDirState { has_data: true, ..DataDirState::default() };
            self.read_member_dir(&mut data_dir, &member, &log, listing).await?;
            let backup = UpgradeBackup { path, database: format!("{member}/snap/db"), taken, data_dir };
            let is_usable = backup.is_usable();
            found.push(backup);
            if is_usable {
                break;
            }
        }
        Ok(found)
    }
}
