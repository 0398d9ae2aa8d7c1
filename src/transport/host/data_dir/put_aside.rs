//! Data of this member that was moved aside, by an earlier run or by a person, and from which etcd could start.

use std::collections::BTreeSet;

use super::HostCall;
use crate::base::printable::escape_line;
use crate::base::sort::StableSort;
use crate::cluster::inventory::address::parse_url;
use crate::host::service::{ServiceState, titled};
use crate::op::CallError;
use crate::op::data_dir::{DataDirState, MemberRole, SetAsideData};
use crate::op::host::script::{EntryPoint, Script};
use crate::transport::host::frame::Frame;

/// The most ignored directories that are named.
const MOST: usize = 6;

/// A directory that holds data of a member.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Old {
    /// When its database was changed last, in seconds since the epoch.
    changed: i64,
    /// It is only the directory `member` of a data directory.
    only_member: bool,
    /// It is on another file system than the data directory.
    far: bool,
    path: String,
}

impl Old {
    fn read(text: &str) -> Option<Self> {
        let (changed, rest) = text.split_once(' ')?;
        let (what, path) = rest.split_once(' ')?;
        let near = what.strip_prefix("far-");
        Some(Self {
            changed: changed.parse().ok()?,
            only_member: near.unwrap_or(what) == "member",
            far: near.is_some(),
            path: path.trim_end_matches('\n').to_owned(),
        })
    }

    fn member(&self) -> String {
        if self.only_member { self.path.clone() } else { format!("{}/member", self.path) }
    }

    /// Its log, if that was inside the data directory.
    fn log_inside(&self, inside: &str) -> Option<String> {
        if !self.only_member {
            return Some(format!("{}/{inside}", self.path));
        }
        Some(format!("{}/{}", self.path, inside.strip_prefix("member/")?))
    }
}

/// The reported directories, the newest first.
fn all(frame: &Frame) -> Vec<Old> {
    let mut found: Vec<Old> = frame.all_texts("old").iter().filter_map(|text| Old::read(text)).collect();
    found.stable_sort_by_key(|old| std::cmp::Reverse(old.changed));
    found
}

/// Notes about directories that were not read because of their owner.
fn ignored(frame: &Frame, data: &str) -> Vec<String> {
    let found = |key| {
        let records = titled(frame, key).into_iter().collect::<BTreeSet<_>>().into_iter().take(MOST);
        records.map(|(owner, path)| (owner, escape_line(&path)))
    };
    let owned = found("foreign").map(|(owner, path)| {
        format!("Ignored {path}: it contains data owned by {owner}, not by root or etcd's account.")
    });
    let below = found("foreign_parent").map(|(owner, path)| {
        format!(
            "Ignored {path}: {owner} owns a directory above it and could replace it. To use it, move it next to {data}."
        )
    });
    below.chain(owned).collect()
}

impl HostCall<'_> {
    /// Adds old data that can be used to `data_dir`; if that is intact and has served, only data of the same cluster that goes further. If the log has a
    /// separate directory, the data must fit that log, or one that was moved aside, too.
    pub(super) async fn put_aside(
        &self,
        data_dir: &mut DataDirState,
        data: &str,
        service: &ServiceState,
    ) -> Result<(), CallError> {
        let separate = service.storage.wal_dir.as_ref().filter(|_| service.nested_wal_dir().is_none());
        let log = separate.map_or("", String::as_str);
        let query = Script::new(EntryPoint::FindSetAsideData)
            .with("data", data)
            .with("log", log)
            .with("user", service.unit.user.as_deref().unwrap_or_default());
        let frame = self.run_query(&query).await?;
        data_dir.notes.extend(ignored(&frame, data));

        let old_logs = frame.all_texts("old_log");
        for old in all(&frame) {
            let member = old.member();
            let logs: Vec<String> = match (service.nested_wal_dir(), separate) {
                (Some(inside), _) => old.log_inside(inside).into_iter().collect(),
                (None, Some(log)) => std::iter::once(log).chain(&old_logs).cloned().collect(),
                (None, None) => vec![format!("{member}/wal")],
            };

            for log in logs {
                let listing = self.list_files(&member, &log).await?;
                let mut other = DataDirState { has_data: true, version: data_dir.version, ..DataDirState::default() };
                self.read_member_dir(&mut other, &member, &log, listing).await?;
                if !can_replace(&other, data_dir) || !(old.path.starts_with(data) || is_of_this_host(&other, service)) {
                    continue;
                }

                if old.far {
                    data_dir.notes.push(format!(
                        "{} has intact data of this member, on another file system: copy it with its times (cp -a) to {data}.1 and it can be put back",
                        old.path
                    ));
                } else {
                    data_dir.set_aside.push(describe_set_aside(&old, other, separate.map(|own| (own, log))));
                }
                break;
            }
        }

        SetAsideData::sort_newest_first(&mut data_dir.set_aside);
        Ok(())
    }
}

/// Whether `old` is the intact data of a voter, and has more to offer than the data in use.
fn can_replace(old: &DataDirState, in_use: &DataDirState) -> bool {
    if !old.is_intact() || old.role != MemberRole::Voter {
        return false;
    }

    let is_same_cluster = old.cluster == in_use.cluster;
    // Only the revision of the database in use is compared: the log in use may not belong to it.
    if is_same_cluster && old.revision_after_replay() < in_use.revision {
        return false;
    }

    if !in_use.is_intact() {
        return true;
    }
    if is_same_cluster { old.revision_after_replay() > in_use.revision_after_replay() } else { !in_use.has_served() }
}

/// `logs`: the separate log that etcd uses, and the one that fits.
fn describe_set_aside(old: &Old, data_dir: DataDirState, logs: Option<(&String, String)>) -> SetAsideData {
    let (uses_current_wal, wal_dir) = match logs {
        Some((own, fitting)) if *own == fitting => (true, None),
        Some((_, fitting)) => (false, Some(fitting)),
        None => (false, None),
    };
    SetAsideData {
        path: old.path.clone(),
        is_member_subdir: old.only_member,
        member: data_dir.member,
        cluster: data_dir.cluster,
        commit: data_dir.committed(),
        last_term: data_dir.last_term,
        last_index: data_dir.last_index,
        revision: data_dir.revision_after_replay(),
        modified: old.changed,
        db_size: data_dir.db_size,
        kubernetes: data_dir.kubernetes,
        unapplied: data_dir.revision_after_replay() - data_dir.revision,
        is_restricted: data_dir.auth_enabled || !data_dir.alarms_after_replay().is_empty(),
        needed_version: data_dir.cluster_version.filter(|_| data_dir.has_served()),
        members: data_dir.members,
        voters: data_dir.voters,
        leased: data_dir.leased,
        samples: data_dir.samples,
        uses_current_wal,
        wal_dir,
    }
}

/// Whether the data belongs to the member of this host, known by its peer URL. Other members may run here, too, even of other clusters.
fn is_of_this_host(data_dir: &DataDirState, service: &ServiceState) -> bool {
    let urls = service.settings.get("initial-advertise-peer-urls");
    let known = data_dir.own_member().map(|own| own.peer_urls.as_slice()).unwrap_or_default();
    urls.is_some_and(|urls| {
        let mut own = urls.value.split(',').filter_map(parse_url);
        own.any(|own| known.iter().filter_map(|url| parse_url(url)).any(|known| known == own))
    })
}

#[cfg(test)]
mod tests {
    use super::Old;

    #[test]
    fn a_dir_named_member_is_part_of_a_data_directory() {
        let old = |text: &str| Old::read(text).unwrap();
        let intact = old("9 data /var/lib/etcd/default 1");
        assert_eq!((intact.far, intact.path.as_str()), (false, "/var/lib/etcd/default 1"));
        assert_eq!(intact.member(), "/var/lib/etcd/default 1/member");
        assert_eq!(intact.log_inside("wal").unwrap(), "/var/lib/etcd/default 1/wal");
        let part = old("9 far-member /root/member.old\n");
        assert!(part.far && part.only_member);
        assert_eq!(part.member(), "/root/member.old");
        assert_eq!(part.log_inside("member/log").unwrap(), "/root/member.old/log");
        assert_eq!(part.log_inside("log"), None, "the log stayed where it was");
        assert_eq!(Old::read("x"), None);
    }
}
