//! Simulates the etcd unit: its configuration, starts, stops and inspections.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::build::DATA_DIR;
use super::etcd::DB_SIZE;
use super::state::{FileEntry, Process, SimHost, State, time_at};
use super::upgrade::BINARY_SIZE;
use etcdops::base::clock::rfc3339;
use etcdops::cluster::host::ServiceKind;
use etcdops::cluster::member::{Id, MemberIds};
use etcdops::cluster::version::Version;
use etcdops::host::service::{
    ActiveState, ChangesState, Dependents, LogExcerpts, NetworkState, ProcessState, ServiceState, SoftwareState,
    StorageState, Traces, UnitState,
};
use etcdops::host::settings::next_start::{ResolvedDir, StartEnvironment};
use etcdops::host::settings::overriding::{OverridePath, plan_override};
use etcdops::host::settings::reader::{self, Sources};
use etcdops::host::settings::{self, ConfigKind, ConfigState, ConfigText, Setting};
use etcdops::op::host::LogState;
use etcdops::op::host::search_log::{RecentLine, RecentLog};

/// Debug logging fills the searched part of a log within this many milliseconds.
const DEBUG_LOG_WINDOW: u64 = 1_000_000;

/// The settings file of Debian's unit.
pub(super) const ENV_FILE: &str = "/etc/default/etcd";

impl SimHost {
    fn without_unit(&self) -> ServiceState {
        let data_entry = self.files.get(DATA_DIR);
        ServiceState {
            unit: UnitState {
                masked: self.unit.masked.then(|| format!("{}.service", self.unit.name)),
                active: ActiveState::Inactive,
                sub: "dead".to_owned(),
                ..UnitState::default()
            },
            changes: ChangesState { fenced: self.unit.masked && self.unit.fenced, ..ChangesState::default() },
            traces: Traces { kubeadm: self.unit.kind == ServiceKind::StaticPod, ..Traces::default() },
            storage: StorageState {
                // The path from the inventory.
                data_dir: Some(DATA_DIR.to_owned()),
                data_dir_exists: data_entry.is_some(),
                data_dir_empty: data_entry.is_some_and(|entry| entry.data.is_none()),
                ..StorageState::default()
            },
            ..ServiceState::default()
        }
    }

    pub(super) fn config_text(&self, path: &str, kind: ConfigKind) -> ConfigText {
        let entry = self.files.get(path);
        ConfigText {
            path: path.to_owned(),
            target: path.to_owned(),
            kind,
            text: entry.filter(|entry| !entry.dir).map(|entry| entry.content.clone()),
            exists: entry.is_some(),
        }
    }
}

fn override_path<'a>(unit: &'a str, name: &'a str) -> OverridePath<'a> {
    let process = false;
    OverridePath { unit, name, is_plain_process: process }
}

impl State {
    /// Writes an override as real hosts do: a drop-in under /run with its environment file.
    pub(super) fn set_override(
        &mut self,
        host: usize,
        name: &str,
        settings: &BTreeMap<String, String>,
    ) -> Result<(), String> {
        let unit = self.hosts[host].unit.name.clone();
        let to = override_path(&unit, name);
        let draft = plan_override(self.configured(host), to, settings)?;

        let own = &mut self.hosts[host];
        let is_pod = own.unit.kind == ServiceKind::StaticPod;
        let mut write = |path: String, text: &str| own.files.insert(path, FileEntry::file(text, "root:root"));
        if !is_pod {
            write(to.env_file(), &draft.env_text(to));
            write(to.drop_in(), &draft.drop_in_text(to));
        }
        if let Some(copy) = &draft.config {
            write(to.config_file(), &copy.text);
        }

        own.overrides.insert(name.to_owned(), settings.clone());
        Ok(())
    }

    pub(super) fn drop_override(&mut self, host: usize, name: &str) {
        let own = &mut self.hosts[host];
        let unit = own.unit.name.clone();
        let to = override_path(&unit, name);
        if own.overrides.remove(name).is_some() {
            for path in [to.env_file(), to.drop_in(), to.config_file()] {
                own.files.remove(&path);
            }
        }
    }

    /// The settings with which the unit would start now.
    pub(super) fn unit_settings(&self, host: usize) -> BTreeMap<String, Setting> {
        self.configured(host).settings.clone()
    }

    /// One of the settings with which the unit would start now.
    pub(super) fn unit_setting(&self, host: usize, key: &str) -> Option<String> {
        self.configured(host).value(key).map(str::to_owned)
    }

    /// The files of the unit, and what etcd would read from them.
    pub(super) fn read_config(&self, host: usize) -> ConfigState {
        let unit = &self.hosts[host].unit;
        ConfigState { exists: unit.exists, stale: unit.stale, ..ConfigState::clone(self.configured(host)) }
    }

    fn configured(&self, host: usize) -> &Arc<ConfigState> {
        self.hosts[host].files.cached_config(|| self.parse_config(host))
    }

    fn parse_config(&self, host: usize) -> ConfigState {
        let target = &self.hosts[host];
        if target.unit.kind == ServiceKind::StaticPod {
            return target.pod_config();
        }

        let mut parts = Vec::new();
        for path in self.unit_parts(host) {
            let kind = if parts.is_empty() { ConfigKind::Unit } else { ConfigKind::DropIn };
            parts.push(target.config_text(&path, kind));
        }

        reader::read(&Sources {
            inherited: "",
            wildcard: &|_| Vec::new(),
            unit: &target.unit.name,
            machine: &target.name,
            version: Some(target.version),
            parts,
            resolved: "",
            file: &|path, kind| target.config_text(path, kind),
            volume: &|_| None,
        })
    }

    /// The unit file and its drop-ins, in the order in which they are read.
    fn unit_parts(&self, host: usize) -> Vec<String> {
        let target = &self.hosts[host];
        let dirs = ["/etc", "/run"].map(|root| format!("{root}/systemd/system/{}.service.d/", target.unit.name));
        let in_dir = |dir: &String| {
            let files = target.files.range(dir.clone()..);
            let files = files.take_while(|(path, _)| path.starts_with(dir.as_str()));
            let drop_ins = files.filter(|(path, entry)| !entry.dir && path.to_ascii_lowercase().ends_with(".conf"));
            drop_ins.map(|(path, _)| path.clone()).collect::<Vec<String>>()
        };
        let mut drop_ins: Vec<String> = dirs.iter().flat_map(in_dir).collect();
        // systemd sorts drop-ins by file name, regardless of their directory.
        drop_ins.sort_by(|one, other| one.rsplit('/').next().cmp(&other.rsplit('/').next()));
        std::iter::once(target.unit.file.clone()).chain(drop_ins).collect()
    }

    /// Simulates `systemctl start`. A fence makes the unit's assertion fail.
    pub(super) fn start_unit(&mut self, host: usize) {
        if self.hosts[host].unit.fenced {
            self.log_line(host, "systemd: etcd.service: Starting requested but asserts failed.");
            return;
        }
        self.put_manifest_in(host);
        self.start_process(host);
    }

    /// Sends SIGTERM, and waits for the exit. A leader transfers leadership first.
    pub(super) fn stop_process(&mut self, host: usize) {
        self.take_manifest_out(host);
        if self.hosts[host].process.is_none() {
            self.hosts[host].unit.failed = false;
            return;
        }
        self.transfer_leadership(host, None);
        self.exit(host, 0, "received signal: terminated; shutting down");
        self.settle();
    }

    /// Sends SIGKILL. systemd then restarts etcd (`Restart=on-abnormal`).
    pub(super) fn kill_process(&mut self, host: usize) {
        if let Some(process) = &self.hosts[host].process {
            self.data_dirs[process.data].was_killed = true;
        }
        self.exit(host, 137, "main process exited, code=killed, status=9/KILL");
        self.settle();
        self.start_unit(host);
    }

    pub(super) fn inspect(&self, host: usize) -> ServiceState {
        let target = &self.hosts[host];
        let installed = |tool: &str| !target.lacks_tools() && (tool == "etcdctl" || target.version.minor >= 5);
        let tools = ["etcdctl", "etcdutl"].into_iter().filter(|tool| installed(tool));
        let tools = tools.map(|tool| (tool.to_owned(), target.version)).collect();
        let ports_open = if target.process.is_some() { vec![2379, 2380] } else { Vec::new() };

        if !target.unit.exists {
            return ServiceState {
                network: NetworkState {
                    // Any running etcd belongs to another unit.
                    ports_open,
                    ..target.without_unit().network
                },
                software: SoftwareState { tools, ..target.without_unit().software },
                ..target.without_unit()
            };
        }

        let configured = self.unit_settings(host);
        let running = target.process.as_ref().map(|process| &*process.settings);
        let settings = running.unwrap_or(&configured);
        let value = |name: &str| settings.get(name).map(|setting| setting.value.clone());
        let data_dir = value("data-dir");
        let entry = data_dir.as_ref().and_then(|path| target.files.get(path));
        let empty = entry.is_some_and(|entry| entry.data.is_none());
        let (active, sub) = unit_state(target);
        let process = target.process.as_ref();

        let service = ServiceState {
            unit: UnitState {
                exists: true,
                active: active.into(),
                sub: sub.to_owned(),
                enabled: Some(target.unit.enabled),
                invocation: target.unit.invocation.clone(),
                file: Some(target.unit.file.clone()),
                drop_ins: self.unit_parts(host).into_iter().skip(1).collect(),
                user: Some("etcd".to_owned()),
                exec_start: self.configured(host).arguments.clone(),
                dependents: Dependents { running: target.unit.dependents.clone(), ..Dependents::default() },
                ..UnitState::default()
            },
            process: ProcessState {
                main_pid: process.map(|process| process.pid),
                started_at: target.unit.started.and_then(|at| {
                    let second = time_at(at, target.skew).as_second();
                    u64::try_from(second).ok()
                }),
                age: process.map(|process| (self.now - process.started) / 1000),
                exit_status: if process.is_some() { None } else { target.unit.exit_status },
                failed_for: (active == "failed").then(|| (self.now - target.unit.exited) / 1000),
                ..ProcessState::default()
            },
            kind: target.unit.kind,
            unreadable: self.configured(host).describe_doubts(),
            storage: StorageState {
                wal_dir_is_mount: value("wal-dir").is_some_and(|path| target.mounts.contains(&path)),
                wal_dir: value("wal-dir"),
                create_data_error: data_dir.as_ref().and_then(|path| {
                    let closed = entry.is_none() && target.is_parent_owned_by_other(path, "etcd:etcd");
                    closed.then(|| format!("{path} does not exist, and etcd, which runs as etcd, may not make it"))
                }),
                data_dir_exists: entry.is_some(),
                data_dir_empty: empty,
                data_size: entry.and_then(|entry| entry.data).map(|_| self.received_bytes(process)),
                data_disk: data_dir.as_ref().map(|path| target.disk(path)),
                data_usage: self.measure_disk_usage(host),
                defrag_leftovers: target.defrag_leftovers.clone(),
                data_dir_is_mount: data_dir.as_ref().is_some_and(|path| target.mounts.contains(path)),
                data_dir,
                raft_snapshot: self.last_raft_snapshot(host),
                ids: process.map(|process| process.data).or(entry.and_then(|entry| entry.data)).map(|member_data| {
                    MemberIds {
                        cluster: Id(self.data_dirs[member_data].cluster),
                        member: Id(self.data_dirs[member_data].member),
                    }
                }),
                holders: process.map(|process| format!("{} etcd", process.pid)).into_iter().collect(),
                ..StorageState::default()
            },
            network: NetworkState { ports_open, ..NetworkState::default() },
            software: SoftwareState {
                version: Some(target.version),
                tools,
                utilities: vec!["curl".to_owned()],
                installed: BTreeMap::from([("/usr/bin/etcd".to_owned(), BINARY_SIZE)]),
                ..SoftwareState::default()
            },
            changes: ChangesState {
                fenced: target.unit.fenced,
                overrides: target.overrides.clone(),
                revert_timers: self.revert_timers(host),
                restart_timer_armed: target.start_again.is_some(),
                ..ChangesState::default()
            },
            kubernetes: self.inspect_kubernetes(host),
            logs: LogExcerpts { last: self.last_lines(host), ..LogExcerpts::default() },
            at_next_start: settings::diff_settings(settings, &configured),
            config: Arc::clone(self.configured(host)),
            start_environment: self.start_environment(host),
            boot_faults: self.boot_faults(host),
            settings: settings.clone(),
            clock: Some(self.read_clock(host)),
            own_certificates: target.own_certificates(),
            ..ServiceState::default()
        };
        target.as_pod(service)
    }

    fn start_environment(&self, host: usize) -> StartEnvironment {
        let target = &self.hosts[host];
        let has_data = |path: &str| target.files.get(path).is_some_and(|entry| entry.data.is_some());
        let dir = |key: &str| {
            let path = self.unit_setting(host, key)?;
            let filled = has_data(&path);
            Some(ResolvedDir { path, has_content: filled })
        };

        let process = target.process.as_ref();
        let member_data = self.current_data(host);
        // As on real hosts, the database is not read while etcd runs the installed binary.
        let measured = member_data.filter(|_| process.is_none_or(|process| process.version != target.version));
        let running_setting = |key: &str| process.and_then(|process| process.setting(key)).map(str::to_owned);

        StartEnvironment {
            data_dir: dir("data-dir"),
            wal_dir: dir("wal-dir"),
            running_data_dir: running_setting("data-dir"),
            running_wal_dir: running_setting("wal-dir"),
            version: Some(target.version),
            data_version: measured.map(|data| self.data_dirs[data].version),
            database_size: measured.map(|data| self.database_size(data)),
            v2_request: member_data
                .filter(|_| process.is_none())
                .and_then(|member_data| Some(self.find_unsupported_v2_entry(member_data, target.version)?.to_owned())),
            v2_before_upgrade: member_data.and_then(|member_data| {
                let next = Version::new(target.version.major, target.version.minor + 1, 0);
                let reads = self.find_unsupported_v2_entry(member_data, target.version).is_none();
                Some(self.find_unsupported_v2_entry(member_data, next).filter(|_| reads)?.to_owned())
            }),
            needs: self.inspect_data_files(host),
            ..StartEnvironment::default()
        }
    }

    /// The bytes of its database that a member has received so far.
    fn received_bytes(&self, process: Option<&Process>) -> u64 {
        match process.and_then(|process| process.sync) {
            Some((0, since, until)) if until > since => DB_SIZE * (self.now.min(until) - since) / (until - since),
            _ => DB_SIZE,
        }
    }

    pub(super) fn revert_timers(&self, host: usize) -> BTreeMap<String, String> {
        let revert_timers = &self.hosts[host].revert_timers;
        revert_timers.iter().map(|(name, at)| (name.clone(), rfc3339(time_at(*at, self.hosts[host].skew)))).collect()
    }

    fn last_lines(&self, host: usize) -> Vec<String> {
        let target = &self.hosts[host];
        if target.process.as_ref().is_some_and(|process| process.joined) {
            return Vec::new();
        }
        let start = target.log.iter().rposition(|(_, line)| line.starts_with("starting etcd "));
        let from = start.unwrap_or(0).max(target.log.len().saturating_sub(5));
        target.log[from..].iter().map(|(_, line)| line.clone()).collect()
    }

    pub(super) fn recent_log(&self, host: usize, within: u64) -> RecentLog {
        let target = &self.hosts[host];
        let logged = target.log.iter().map(|(at, text)| ((self.now - at) / 1000, text));
        let repeated = target.repeated_log_lines.iter().flat_map(|text| [(0, text); 5]);
        let lines = logged.chain(repeated).filter(|(age, _)| *age <= within);
        RecentLog { lines: lines.map(|(age, text)| RecentLine { age, text: text.clone() }).collect() }
    }

    /// Reads the unit's log. A process at debug level always has a recent debug line, and has pushed older lines out of
    /// the searched part.
    pub(super) fn read_log(&self, host: usize, since: Option<u64>, lines: u32, contains: Option<&str>) -> LogState {
        let target = &self.hosts[host];
        let is_debug = target.process.as_ref().is_some_and(|process| process.debug);
        let oldest_searched = if is_debug { self.now.saturating_sub(DEBUG_LOG_WINDOW) } else { 0 };
        let after = since.map_or(0, |length| self.now.saturating_sub(length)).max(oldest_searched);

        let pid = target.process.as_ref().map_or(1, |process| process.pid);
        let capnslog = !target.version.log_level_needs_restart();
        let format_line = |at: u64, level: &str, letter: &str, text: &str| {
            let time = time_at(at, target.skew);
            if capnslog {
                format!("{time} etcd[{pid}]: {letter} | etcdserver: {text}")
            } else {
                format!("{time} etcd[{pid}]: {{\"level\":\"{level}\",\"msg\":\"{text}\"}}")
            }
        };

        let mut found: Vec<String> = target
            .log
            .iter()
            .filter(|(at, _)| *at >= after)
            .map(|(at, text)| format_line(*at, "info", "I", text))
            .collect();
        if is_debug {
            found.push(format_line(self.now, "debug", "D", "applied an entry"));
        }

        found.retain(|line| contains.is_none_or(|text| line.contains(text)));
        let skip = found.len().saturating_sub(lines as usize);
        let first = target.log.first().map(|(at, _)| *at);
        LogState {
            lines: found.split_off(skip),
            from: first.map(|at| time_at(at.max(after), target.skew)),
            truncated: first.is_some_and(|at| at < oldest_searched),
            detected_kind: None,
        }
    }
}

/// The unit's `ActiveState` and `SubState`.
fn unit_state(host: &SimHost) -> (&'static str, &'static str) {
    match &host.process {
        Some(process) if process.joined => ("active", "running"),
        Some(_) => ("activating", "start"),
        None if host.unit.failed => ("failed", "failed"),
        None => ("inactive", "dead"),
    }
}
