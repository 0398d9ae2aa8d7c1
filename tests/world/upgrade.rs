//! Simulates upgrades and downgrades: the available versions, their installation, and the cluster version.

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

/// The directory on the bastion that has one subdirectory of binaries for each version.
pub const BINARY_DIR: &str = "/srv/etcd";

/// The size of every binary, in bytes.
pub(super) const BINARY_SIZE: u64 = 25 << 20;

const AVAILABLE_VERSIONS: [Version; 5] = [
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

pub(super) fn command_output(code: i32, stdout: String) -> RunOutput {
    RunOutput { code, stdout, stderr: String::new() }
}

/// Responds to the commands that inspect the binaries on the bastion. Returns `None` for any other command.
pub(super) fn list_binaries(command: &str) -> Option<RunOutput> {
    if command.starts_with("find -L") {
        let listed = AVAILABLE_VERSIONS.iter().map(|version| format!("{BINARY_SIZE} {BINARY_DIR}/{version}/etcd\n"));
        return Some(command_output(0, listed.collect()));
    }
    let version =
        AVAILABLE_VERSIONS.into_iter().find(|version| command.contains(&format!("{BINARY_DIR}/{version} ")))?;
    if let Some((_, arguments)) = command.rsplit_once("\nprobe_flags ") {
        return Some(flag_report(version, arguments.split(['\'', '\n', ' '])));
    }
    let digest = sha256_hex(version.to_string().as_bytes());
    Some(command_output(0, format!("{BINARY_DIR}/{version}\n{digest}  etcd\n")))
}

/// The output of `op::CheckFlags` for a version.
fn flag_report<'f>(version: Version, flags: impl IntoIterator<Item = &'f str>) -> RunOutput {
    let rejected = flags.into_iter().filter(|flag| rejects(version, flag));
    let rejected: String = rejected.map(|flag| format!("{flag}\tflag provided but not defined\n")).collect();
    command_output(0, format!("etcd Version: {version}\n{rejected}"))
}

/// The simulated 3.5 has a flag that etcdops does not know, and no version has a flag for `ETCD_IMAGE_TAG`.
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
        version.map_or_else(|| command_output(0, "No such file\n".to_owned()), |version| flag_report(version, flags))
    }

    /// Replaces the binaries and settings and restarts etcd. Both are restored if it does not start.
    pub(super) fn upgrade(&mut self, host: usize, upgrade: &Upgrade) -> Result<(), (Fault, String)> {
        let Upgrade { version, from, edits, flags } = upgrade;
        let wanted: WantedVersion = version.parse().map_err(|_| (Fault::Refused, "no version".to_owned()))?;
        let is_uploaded = |dir: &String| self.hosts[host].files.contains_key(&format!("{dir}/etcd-{version}"));
        if matches!(from, Install::Binaries(dir) if !is_uploaded(dir)) {
            return Err((Fault::Missing, format!("etcd {version} was not sent")));
        }
        let Some(new) = AVAILABLE_VERSIONS.into_iter().rfind(|version| wanted.is_satisfied_by(*version)) else {
            return Err((Fault::Missing, format!("etcd {version} is not offered")));
        };

        self.hosts[host].check_disk_space("/usr/bin")?;
        self.drop_override(host, SNAPSHOT_OVERRIDE);
        let running_version = self.hosts[host].process.as_ref().map(|process| process.version);
        if running_version == Some(new) && self.hosts[host].version == new {
            return Ok(());
        }

        let old = self.hosts[host].version;
        if let Some(flag) = flags.iter().find(|flag| rejects(new, flag)) {
            return Err((Fault::Refused, format!("etcd {new} does not support these settings: {flag}")));
        }

        let mut replaced = Vec::new();
        for edit in edits {
            let target = &mut self.hosts[host];
            target.check_unchanged(&edit.path, Some(&edit.expected))?;
            replaced.push((edit.path.clone(), target.files.get(&edit.path).cloned()));
            target.write_file(&edit.path, &edit.content, None, None)?;
        }

        self.restart_as(host, new);
        if self.hosts[host].process.is_some() {
            return Ok(());
        }

        let reason = self.hosts[host].log.last().map_or_default(|(_, line)| line.clone());
        for (path, entry) in replaced {
            self.hosts[host].files.remove(&path);
            if let Some(entry) = entry {
                self.put_file(host, &path, entry);
            }
        }
        self.restart_as(host, old);
        Err((Fault::Refused, format!("etcd {new} ended at its start: {reason}; etcd {old} runs again")))
    }

    fn restart_as(&mut self, host: usize, version: Version) {
        self.hosts[host].version = version;
        // The parsed configuration depends on the version.
        self.hosts[host].files.invalidate_config();
        self.stop_process(host);
        self.start_unit(host);
    }

    /// Why this version cannot start from the data directory, for example because of its cluster version or its v2
    /// entries.
    pub(super) fn incompatibility(&self, member_data: usize, version: Version) -> Option<String> {
        let data = &self.data_dirs[member_data];
        if series(data.version) > series(version) {
            return Some("invalid downgrade; server version is lower than determined cluster version".to_owned());
        }
        if version.minor > data.version.minor + 1 {
            return Some("incompatible with current running cluster".to_owned());
        }
        if data.has_wrongly_removed_members && version >= V3_6 {
            return Some("the member has been permanently removed from the cluster".to_owned());
        }
        let request = self.find_unsupported_v2_entry(member_data, version)?;
        Some(format!("detected disallowed v2 WAL for stage --v2-deprecation=write-only: {request}"))
    }

    /// Finds an entry after the last Raft snapshot whose format this version cannot read.
    pub(super) fn find_unsupported_v2_entry(&self, member_data: usize, version: Version) -> Option<&'static str> {
        let data = &self.data_dirs[member_data];
        let since = data.entries.get(data.raft_snapshot..).unwrap_or_default();
        let mut found = since.iter().filter_map(|entry| match entry.change {
            Change::V2Entry { request: true } if version >= V3_6 => Some("QGET /health"),
            Change::V2Entry { request: false } if version >= V3_7 => Some("PUT /0/members"),
            _ => None,
        });
        found.next()
    }

    /// The index of the last entry that the Raft snapshot covers.
    pub(super) fn last_raft_snapshot(&self, host: usize) -> Option<u64> {
        let member_data = self.current_data(host)?;
        Some(self.data_dirs[member_data].raft_snapshot as u64)
    }

    /// Writes a Raft snapshot on each member with `snapshot-count=10` that is due for one.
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

    /// The cluster version is that of the oldest member, or the target of a downgrade in progress.
    pub(super) fn update_cluster_version(&mut self) {
        for leader in 0..self.hosts.len() {
            let Some(process) = self.hosts[leader].process.as_ref().filter(|process| process.leads) else {
                continue;
            };

            let members = &self.data_dirs[process.data].applied.members;
            let find_process = |id: u64| {
                let mut processes = self.hosts.iter().filter_map(|host| host.process.as_ref());
                processes.find(|peer| peer.member == id && peer.cluster == process.cluster && peer.joined)
            };
            let all: Option<Vec<(usize, Version)>> =
                members.keys().map(|id| find_process(*id).map(|peer| (peer.data, peer.version))).collect();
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
        let current = self.hosts[host].process.as_ref().map(|process| self.data_dirs[process.data].version);
        let (Some(current), Ok(to)) = (current, to.parse::<Version>()) else {
            return Err("etcdserver: wrong downgrade target version format".to_owned());
        };
        if self.downgrade.is_some() {
            return Err("etcdserver: cluster has a downgrade job in progress".to_owned());
        }
        if current < V3_6 || to.minor + 1 != current.minor {
            return Err("etcdserver: invalid downgrade target version".to_owned());
        }
        self.downgrade = Some(to);
        Ok(())
    }
}

impl World {
    /// Simulates a downgrade from 3.6 to 3.5 that was interrupted after these hosts.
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

        self.advance(Duration::from_secs(30));
        // They have been running long enough to write a Raft snapshot.
        self.state().data_dirs.iter_mut().for_each(|member_data| member_data.raft_snapshot = member_data.commit);
    }

    /// The target version of the downgrade in progress.
    pub fn downgrade(&self) -> Option<Version> {
        self.state().downgrade
    }
}
