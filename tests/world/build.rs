//! Builds worlds and their inventories.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use super::boot::bootstrap_member_data;
use super::clock::AGENT_PERIOD;
use super::fault::{CLIENTS_CHECK, CLIENTS_START, CLIENTS_STOP};
use super::files::Files;
use super::service::ENV_FILE;
use super::shared::Shared;
use super::state::{FileEntry, ScheduledEvent, SimHost, State, Timing, Unit};
use super::{World, container, pod};
use etcdops::backup_list::off_site::OffSiteRecord;
use etcdops::base::duration::Span;
use etcdops::cluster::host::{Clients, ClusterConfig, FreezeCommands, Host, Service, ServiceKind};
use etcdops::cluster::inventory::ClusterEntry;
use etcdops::cluster::version::Version;

/// The data directory of every member.
pub(super) const DATA_DIR: &str = "/var/lib/etcd/default";

const UNIT_FILE: &str = "/lib/systemd/system/etcd.service";

/// Debian's unit file.
const UNIT_TEXT: &str = "[Service]
Type=notify
User=etcd
Environment=ETCD_DATA_DIR=/var/lib/etcd/default
EnvironmentFile=-/etc/default/etcd
ExecStart=/usr/bin/etcd
Restart=on-abnormal
";

/// Configures a world before it is built.
#[derive(Clone, Debug)]
pub struct Builder {
    version: Version,
    voters: usize,
    spares: usize,
    agent: bool,
    has_writer: bool,
    timing: Timing,
    mount: bool,
    kind: ServiceKind,
}

impl World {
    /// A healthy cluster of `voters` members `etcd-1`, `etcd-2`, … of this version.
    pub fn of(version: Version, voters: usize) -> Builder {
        Builder {
            version,
            voters,
            spares: 0,
            agent: false,
            has_writer: false,
            timing: Timing { contact: 800, catch_up: 2_000, resync: 100, election: 1_200 },
            mount: false,
            kind: ServiceKind::Systemd,
        }
    }
}

impl Builder {
    /// Adds hosts that have etcd installed and no data. Their numbers follow those of the voters.
    #[must_use]
    pub fn spare(mut self, spares: usize) -> Self {
        self.spares = spares;
        self
    }

    /// Gives each host a configuration management agent, which periodically starts etcd unless it is frozen.
    #[must_use]
    pub fn agent(mut self) -> Self {
        self.agent = true;
        self
    }

    /// Adds a client that writes continuously, so that lost writes are detected.
    #[must_use]
    pub fn writer(mut self) -> Self {
        self.has_writer = true;
        self
    }

    /// Makes the data directories mount points.
    #[must_use]
    pub fn mount(mut self) -> Self {
        self.mount = true;
        self
    }

    /// Runs etcd as a static pod, with the manifest that kubeadm writes.
    #[must_use]
    pub fn static_pods(mut self) -> Self {
        self.kind = ServiceKind::StaticPod;
        self
    }

    /// Runs etcd in containers that systemd units start.
    #[must_use]
    pub fn containers(mut self) -> Self {
        self.kind = ServiceKind::Container;
        self
    }

    /// Sets the time that a new member needs to receive the database.
    #[must_use]
    pub fn catch_up(mut self, length: std::time::Duration) -> Self {
        self.timing.catch_up = super::milliseconds(length);
        self
    }

    /// Returns the world after it has run for a minute, and its inventory.
    pub fn build(&self) -> (World, ClusterConfig) {
        let names: Vec<String> = (1..=self.voters + self.spares).map(|number| format!("etcd-{number}")).collect();
        let mut state = self.empty_state();
        for (index, name) in names.iter().enumerate() {
            let host = self.host(name, &names[..self.voters], index < self.voters);
            state.hosts.push(host);
        }

        let listed: BTreeMap<String, Vec<String>> =
            names[..self.voters].iter().map(|name| (name.clone(), vec![peer_url(name)])).collect();
        for (host, name) in names[..self.voters].iter().enumerate() {
            let data = bootstrap_member_data(&listed, &[peer_url(name)], "etcd-cluster", self.version);
            state.data_dirs.push(data);
            let mut entry = FileEntry::dir("etcd:etcd");
            entry.data = Some(host);
            state.put_file(host, DATA_DIR, entry);
        }

        for host in 0..self.voters {
            state.start_process(host);
        }
        if self.agent {
            for host in 0..names.len() {
                state.schedule_after(AGENT_PERIOD, ScheduledEvent::AgentRun(host));
                state.hosts[host].frozen = host >= self.voters;
            }
        }

        state.advance(60_000);
        if self.agent {
            for host in &mut state.hosts {
                host.frozen = false;
            }
        }

        state.write();
        state.has_writer = self.has_writer;
        (World::from_state(state), self.config(&names))
    }

    fn empty_state(&self) -> State {
        State {
            now: 0,
            cluster: "sim".to_owned(),
            hosts: Vec::new(),
            data_dirs: Vec::new(),
            timing: self.timing,
            cuts: BTreeSet::new(),
            isolated_host: None,
            blocked: BTreeSet::new(),
            failing_dials: BTreeSet::new(),
            step_changes: Vec::new(),
            bastion_cuts: BTreeSet::new(),
            uplink: super::Uplink::LOCAL,
            schedule: Vec::new(),
            last_event_time: 0,
            acknowledged: Shared::default(),
            next_write: 0,
            last_tracked_write: None,
            has_writer: false,
            downgrade: None,
            violations: Vec::new(),
            declared_dead: BTreeSet::new(),
            have_dead_hosts_served: false,
            quorum_loss_allowed: false,
            outages: 0,
            overruled: BTreeSet::new(),
            injected_faults: Vec::new(),
            fault_schedule: None,
            change_count: 0,
            has_unnoticed_failure: false,
            killed: false,
            skips_idle_time: false,
            trace: None,
            slow_changes: None,
            next_pid: 1000,
            alarms: BTreeSet::new(),
            backups: Shared::default(),
            attached: std::sync::Arc::default(),
            backup_store_free_space: super::backup_store::FREE_SPACE,
            upload_record: OffSiteRecord::default(),
            compacted: 0,
            history_bytes: 0,
            free_pages: BTreeMap::new(),
            v2_data: false,
            v2: super::v2::V2State::default(),
            kubernetes: false,
            leased: etcdops::etcd_files::leased::Leased::default(),
            snapshots: Shared::default(),
            archives: Shared::default(),
            unpacked: BTreeSet::new(),
            damaged: BTreeSet::new(),
            deleted: BTreeMap::new(),
            latent: super::latent::Latent::default(),
            packed: Shared::default(),
            clients_stopped: false,
            local: super::local::LocalCommands::default(),
        }
    }

    fn host(&self, name: &str, voters: &[String], member: bool) -> SimHost {
        let host = self.systemd_host(name, voters, member);
        match self.kind {
            ServiceKind::StaticPod => pod::host(host, voters),
            ServiceKind::Container => container::host(host, voters),
            _ => host,
        }
    }

    fn systemd_host(&self, name: &str, voters: &[String], member: bool) -> SimHost {
        let mut files = BTreeMap::from([
            (UNIT_FILE.to_owned(), FileEntry::file(UNIT_TEXT, "root:root")),
            ("/var/lib/etcd".to_owned(), FileEntry::dir("etcd:etcd")),
        ]);
        let mut mounts = BTreeSet::new();
        if self.mount {
            files.insert(DATA_DIR.to_owned(), FileEntry::dir("etcd:etcd"));
            mounts.insert(DATA_DIR.to_owned());
        }
        if member {
            files.insert(
                ENV_FILE.to_owned(),
                FileEntry::file(&env_file(name, &format_initial_cluster(voters), "new"), "root:root"),
            );
        } else {
            files.insert(ENV_FILE.to_owned(), FileEntry::file("## etcd(1) daemon options\n", "root:root"));
        }

        SimHost {
            name: name.to_owned(),
            up: true,
            boots: 1,
            is_destroyed: false,
            ssh: true,
            sudo: true,
            version: self.version,
            tools_removed: false,
            skew: 0,
            certificates: Vec::new(),
            trusted: None,
            files: Files::new(files),
            mounts,
            disk_total: 100 << 30,
            disk_free: 80 << 30,
            disks: BTreeMap::new(),
            defrag_leftovers: BTreeMap::new(),
            unit: Unit {
                kind: ServiceKind::Systemd,
                name: "etcd".to_owned(),
                exists: true,
                masked: false,
                file: UNIT_FILE.to_owned(),
                enabled: member,
                fenced: false,
                stale: false,
                failed: false,
                exited: 0,
                exit_status: None,
                invocation: None,
                started: None,
                starts: 0,
                dependents: Vec::new(),
            },
            process: None,
            control_plane: None,
            agent: self.agent,
            frozen: false,
            marker: None,
            journals: BTreeMap::new(),
            summaries: BTreeMap::new(),
            jobs: Shared::default(),
            revert_timers: BTreeMap::new(),
            start_again: None,
            stale_member_list: None,
            overrides: BTreeMap::new(),
            log: Shared::default(),
            repeated_log_lines: Vec::new(),
        }
    }

    fn config(&self, names: &[String]) -> ClusterConfig {
        let freeze = self.agent.then(|| FreezeCommands {
            on: "agent --disable".to_owned(),
            off: "agent --enable".to_owned(),
            check: Some("agent --is-disabled".to_owned()),
            busy: None,
        });

        let hosts = names
            .iter()
            .map(|name| Host {
                data_dir: Some(DATA_DIR.to_owned()),
                peer_url: Some(peer_url(name)),
                client_url: Some(client_url(name)),
                freeze: freeze.clone(),
                service: Service { assumed: true, ..Host::named(name).service },
                ..Host::named(name)
            })
            .collect();

        ClusterConfig {
            endpoints: names[..self.voters].iter().map(|name| client_url(name)).collect(),
            clients: self.has_writer.then(|| Clients {
                stop: CLIENTS_STOP.to_owned(),
                start: CLIENTS_START.to_owned(),
                check: Some(CLIENTS_CHECK.to_owned()),
            }),
            hosts,
            call_timeout: Span::seconds(10),
            ..ClusterEntry::empty("sim").config
        }
    }
}

pub(super) fn peer_url(name: &str) -> String {
    format!("http://{name}:2380")
}

pub(super) fn client_url(name: &str) -> String {
    format!("http://{name}:2379")
}

pub(super) fn format_initial_cluster(voters: &[String]) -> String {
    let parts: Vec<String> = voters.iter().map(|voter| format!("{voter}={}", peer_url(voter))).collect();
    parts.join(",")
}

/// The content of `/etc/default/etcd` on a member.
pub(super) fn env_file(name: &str, cluster: &str, state: &str) -> String {
    let mut text = String::from("## etcd(1) daemon options\n");
    for (key, value) in [
        ("NAME", name),
        ("LISTEN_PEER_URLS", &peer_url(name)),
        ("LISTEN_CLIENT_URLS", &client_url(name)),
        ("INITIAL_ADVERTISE_PEER_URLS", &peer_url(name)),
        ("ADVERTISE_CLIENT_URLS", &client_url(name)),
        ("INITIAL_CLUSTER", cluster),
        ("INITIAL_CLUSTER_STATE", state),
        ("INITIAL_CLUSTER_TOKEN", "etcd-cluster"),
    ] {
        let _ = writeln!(text, "ETCD_{key}=\"{value}\"");
    }
    text
}
