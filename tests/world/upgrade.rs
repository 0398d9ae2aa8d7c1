//! Other versions of etcd: what is at hand, installing them, and the version on which the members agree.

use std::time::Duration;

use super::World;
use super::data::Change;
use super::state::State;
use etcdops::base::hash::sha256_hex;
use etcdops::cluster::host::Install;
use etcdops::cluster::upgrade::WantedVersion;
use etcdops::cluster::version::Version;
use etcdops::op::host::RunOutput;
use etcdops::op::host::check_flags::EtcdBinary;
use etcdops::op::host::upgrade::SNAPSHOT_OVERRIDE;
use etcdops::op::{CheckFlags, Fault, Upgrade};

/// The directory of the bastion with a directory of binaries for each version.
pub const BINARY_DIR: &str = "/srv/etcd";

/// In bytes, of each binary there and on hosts.
pub(super) const BINARY_SIZE: u64 = 25 << 20;

/// Those that are there.
const AT_HAND: [Version; 5] = [
    Version::new(3, 4, 23),
    Version::new(3, 5, 16),
    Version::new(3, 5, 35),
    Version::new(3, 6, 16),
    Version::new(3, 7, 3),
];

const V3_6: Version = Version::new(3, 6, 0);
const V3_7: Version = Version::new(3, 7, 0);

fn series(version: Version) -> (u16, u16) {
    (version.major, version.minor)
}

pub(super) fn ran(code: i32, stdout: String) -> RunOutput {
    RunOutput { code, stdout, stderr: String::new() }
}

/// The response of the bastion's shell about the binaries there; `None`: another command.
pub(super) fn list_binaries(command: &str) -> Option<RunOutput> {
    if command.starts_with("find -L") {
        let listed = AT_HAND.iter().map(|version| format!("{BINARY_SIZE} {BINARY_DIR}/{version}/etcd\n"));
        return Some(ran(0, listed.collect()));
    }
    let version = AT_HAND.into_iter().find(|version| command.contains(&format!("{BINARY_DIR}/{version} ")))?;
    if let Some((_, arguments)) = command.rsplit_once("\nprobe_flags ") {
        return Some(flag_report(version, arguments.split(['\'', '\n', ' '])));
    }
    let digest = sha256_hex(version.to_string().as_bytes());
    Some(ran(0, format!("{BINARY_DIR}/{version}\n{digest}  etcd\n")))
}

/// The output of `op::CheckFlags` for a version.
fn flag_report<'f>(version: Version, flags: impl IntoIterator<Item = &'f str>) -> RunOutput {
    let rejected = flags.into_iter().filter(|flag| rejects(version, flag));
    let rejected: String = rejected.map(|flag| format!("{flag}\tflag provided but not defined\n")).collect();
    ran(0, format!("etcd Version: {version}\n{rejected}"))
}

/// The simulated 3.5 has a flag that etcdops has never heard of, and no version has a flag for `ETCD_IMAGE_TAG`.
fn rejects(version: Version, flag: &str) -> bool {
    let flag = flag.split('=').next().unwrap_or(flag);
    flag == "--image-tag" || flag == "--vendor-acl-file" && series(version) != (3, 5)
}

impl State {
    pub(super) fn check_flags(&self, host: usize, check: &CheckFlags) -> RunOutput {
        let version = match &check.binary {
            EtcdBinary::Installed | EtcdBinary::InUse => Some(self.hosts[host].version),
            EtcdBinary::Uploaded(path) if self.hosts[host].files.contains_key(path) => {
                path.rsplit('-').next().and_then(|version| version.parse().ok())
            }
            EtcdBinary::Uploaded(_) => None,
        };
        let flags = check.flags.iter().map(String::as_str);
        version.map_or_else(|| ran(0, "No such file\n".to_owned()), |version| flag_report(version, flags))
    }

    /// Replaces the binaries and settings and restarts etcd. Both are restored if it does not start.
    pub(super) fn upgrade(&mut self, host: usize, upgrade: &Upgrade) -> Result<(), (Fault, String)> {
        let Upgrade { version, from, edits, flags } = upgrade;
        let wanted: WantedVersion = version.parse().map_err(|_| (Fault::Refused, "no version".to_owned()))?;
        let there = |dir: &String| self.hosts[host].files.contains_key(&format!("{dir}/etcd-{version}"));
        if matches!(from, Install::Binaries(dir) if !there(dir)) {
            return Err((Fault::Missing, format!("etcd {version} was not sent")));
        }
        let Some(new) = AT_HAND.into_iter().rfind(|version| wanted.is(*version)) else {
            return Err((Fault::Missing, format!("etcd {version} is not offered")));
        };
        self.hosts[host].space_for("/usr/bin")?;
        self.drop_override(host, SNAPSHOT_OVERRIDE);
        let runs = self.hosts[host].process.as_ref().map(|process| process.version);
        if runs == Some(new) && self.hosts[host].version == new {
            return Ok(());
        }
        let old = self.hosts[host].version;
        if let Some(flag) = flags.iter().find(|flag| rejects(new, flag)) {
            return Err((Fault::Refused, format!("etcd {new} does not support these settings: {flag}")));
        }
        let mut replaced = Vec::new();
        for edit in edits {
            let target = &mut self.hosts[host];
            target.as_it_was(&edit.path, Some(&edit.expected))?;
            replaced.push((edit.path.clone(), target.files.get(&edit.path).cloned()));
            target.write_file(&edit.path, &edit.content, None, None)?;
        }
        self.restart_as(host, new);
        if self.hosts[host].process.is_some() {
            return Ok(());
        }
        let reason = self.hosts[host].log.last().map(|(_, line)| line.clone()).unwrap_or_default();
        for (path, entry) in replaced {
            self.hosts[host].files.remove(&path);
            if let Some(entry) = entry {
                self.place(host, &path, entry);
            }
        }
        self.restart_as(host, old);
        Err((Fault::Refused, format!("etcd {new} ended at its start: {reason}; etcd {old} runs again")))
    }

    fn restart_as(&mut self, host: usize, version: Version) {
        self.hosts[host].version = version;
        // The unit is read with the version's eyes.
        self.hosts[host].files.forget();
        self.stop_process(host);
        self.start_unit(host);
    }

    /// Why this version cannot start from the data directory: another cluster version, or entries that it cannot read.
    pub(super) fn unfit(&self, member_data: usize, version: Version) -> Option<String> {
        let data = &self.data_dirs[member_data];
        if series(data.version) > series(version) {
            return Some("invalid downgrade; server version is lower than determined cluster version".to_owned());
        }
        if version.minor > data.version.minor + 1 {
            return Some("incompatible with current running cluster".to_owned());
        }
        if data.forgot && version >= V3_6 {
            return Some("the member has been permanently removed from the cluster".to_owned());
        }
        let request = self.old_entry(member_data, version)?;
        Some(format!("detected disallowed v2 WAL for stage --v2-deprecation=write-only: {request}"))
    }

    /// An entry after the last raft snapshot in a format that this version does not read.
    pub(super) fn old_entry(&self, member_data: usize, version: Version) -> Option<&'static str> {
        let data = &self.data_dirs[member_data];
        let since = data.entries.get(data.raft_snapshot..).unwrap_or_default();
        let mut found = since.iter().filter_map(|entry| match entry.change {
            Change::Old { request: true } if version >= V3_6 => Some("QGET /health"),
            Change::Old { request: false } if version >= V3_7 => Some("PUT /0/members"),
            _ => None,
        });
        found.next()
    }

    /// The last entry that it covers.
    pub(super) fn last_raft_snapshot(&self, host: usize) -> Option<u64> {
        let member_data = self.current_data(host)?;
        Some(self.data_dirs[member_data].raft_snapshot as u64)
    }

    /// A member that is set to write raft snapshots often does.
    pub(super) fn snapshot_logs(&mut self) {
        for host in 0..self.hosts.len() {
            let Some(process) = &self.hosts[host].process else {
                continue;
            };
            if process.setting("snapshot-count") != Some("10") {
                continue;
            }
            let member_data = &mut self.data_dirs[process.data];
            if member_data.commit >= member_data.raft_snapshot + 10 {
                member_data.raft_snapshot = member_data.commit;
            }
        }
    }

    /// The cluster's version follows its lowest member, or the downgrade that was asked for.
    pub(super) fn agree(&mut self) {
        for leader in 0..self.hosts.len() {
            let Some(process) = self.hosts[leader].process.as_ref().filter(|process| process.leads) else {
                continue;
            };
            let members = &self.data_dirs[process.data].applied.members;
            let of = |id: u64| {
                let mut processes = self.hosts.iter().filter_map(|host| host.process.as_ref());
                processes.find(|one| one.member == id && one.cluster == process.cluster && one.joined)
            };
            let all: Option<Vec<(usize, Version)>> =
                members.keys().map(|id| of(*id).map(|one| (one.data, one.version))).collect();
            let Some(all) = all else { continue };
            let Some(lowest) = all.iter().map(|(_, version)| *version).min() else {
                continue;
            };
            let highest = all.iter().map(|(_, version)| *version).max();
            let target = match self.downgrade {
                Some(to) if highest.is_some_and(|highest| series(highest) > series(to)) => to,
                _ => {
                    self.downgrade = None;
                    lowest
                }
            };
            for (member_data, _) in all {
                self.data_dirs[member_data].version = target;
            }
        }
    }

    /// Handles a downgrade request.
    pub(super) fn begin_downgrade(&mut self, host: usize, to: &str) -> Result<(), String> {
        let now = self.hosts[host].process.as_ref().map(|process| self.data_dirs[process.data].version);
        let (Some(now), Ok(to)) = (now, to.parse::<Version>()) else {
            return Err("etcdserver: wrong downgrade target version format".to_owned());
        };
        if self.downgrade.is_some() {
            return Err("etcdserver: cluster has a downgrade job in progress".to_owned());
        }
        if now < V3_6 || to.minor + 1 != now.minor {
            return Err("etcdserver: invalid downgrade target version".to_owned());
        }
        self.downgrade = Some(to);
        Ok(())
    }
}

impl World {
    /// A downgrade from 3.6 to 3.5 that was stopped when these hosts had the older version.
    pub fn stop_downgrade_after(&self, hosts: &[&str]) {
        let mut state = self.state();
        state.downgrade = Some(Version::new(3, 5, 0));
        state.settle();
        for name in hosts {
            if let Some(host) = state.find(name) {
                state.restart_as(host, Version::new(3, 5, 35));
            }
        }
        drop(state);
        self.pass(Duration::from_secs(30));
        // They have run for long since.
        self.state().data_dirs.iter_mut().for_each(|member_data| member_data.raft_snapshot = member_data.commit);
    }

    /// The version to which the members are still being brought back.
    pub fn downgrade(&self) -> Option<Version> {
        self.state().downgrade
    }
}
