//! Simulates how etcd starts and exits, including the checks that make a start fail.

use std::collections::{BTreeMap, BTreeSet};

use super::data::{Applied, Change, Entry, MemberData};
use super::next_start::DataFile;
use super::shared::Shared;
use super::state::{FileEntry, Process, State};
use etcdops::base::hash::Sha256;
use etcdops::cluster::member::{Id, Member};
use etcdops::cluster::version::Version;
use etcdops::host::settings::Setting;

/// The exit status and last log message of a failed start.
pub(super) type StartError = (i32, String);

/// Derives a member ID as etcd does, from the sorted peer URLs and the cluster token or the current time.
pub(super) fn member_id_of(urls: &[String], salt: &str) -> u64 {
    let mut sorted = urls.to_vec();
    sorted.sort();
    let mut hash = Sha256::default();
    hash.update(sorted.join(""));
    hash.update(salt);
    leading_u64(&hash.finish())
}

pub(super) fn cluster_id_of(members: &[Member]) -> u64 {
    let mut ids: Vec<u64> = members.iter().map(|member| member.id.0).collect();
    ids.sort_unstable();
    let mut hash = Sha256::default();
    for id in ids {
        hash.update(id.to_be_bytes());
    }
    leading_u64(&hash.finish())
}

fn leading_u64(bytes: &[u8]) -> u64 {
    bytes.iter().take(8).fold(0, |number, byte| (number << 8) | u64::from(*byte))
}

/// Parses `a=http://a:2380,b=http://b:2380` into the URLs of each name.
pub(super) fn parse_initial_cluster(text: &str) -> BTreeMap<String, Vec<String>> {
    let mut found: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for part in text.split(',').filter(|part| !part.is_empty()) {
        if let Some((name, url)) = part.split_once('=') {
            found.entry(name.trim().to_owned()).or_default().push(url.trim().to_owned());
        }
    }
    found
}

impl State {
    /// Starts the unit's process, or records why it exited immediately.
    pub(super) fn start_process(&mut self, host: usize) {
        if self.hosts[host].process.is_some() || !self.hosts[host].up {
            return;
        }

        let now = self.now;
        let unit = &mut self.hosts[host].unit;
        unit.starts += 1;
        unit.failed = false;
        unit.exit_status = None;
        unit.started = Some(now);
        unit.invocation = Some(format!("{:08x}{:08x}", host + 1, unit.starts));

        let settings = self.unit_settings(host);
        match self.open_data_dir(host, &settings) {
            Ok((member_data, stuck)) => self.run_process(host, settings, member_data, stuck),
            Err((status, message)) => {
                // As on a real host, the lines of an earlier start do not explain this one.
                self.log_line(host, format!("starting etcd {}", self.hosts[host].version));
                self.log_line(host, message);
                self.hosts[host].unit.failed = status != 0;
                self.hosts[host].unit.exit_status = Some(status);
                self.schedule_kubelet_restart(host);
            }
        }
        self.settle();
    }

    fn run_process(&mut self, host: usize, settings: BTreeMap<String, Setting>, member_data: usize, stuck: bool) {
        self.next_pid += 1;
        let pid = self.next_pid;
        let now = self.now;
        let get = |key: &str| settings.get(key).map_or("", |setting| setting.value.as_str());
        let debug = get("log-level") == "debug" || get("debug") == "true";

        let data = &self.data_dirs[member_data];
        let cluster = data.cluster;
        let member = data.member;
        let version = self.hosts[host].version;
        self.hosts[host].load_certificate_files(&settings);
        self.hosts[host].trusted = self.hosts[host].configured_cas();
        self.log_line(host, format!("starting etcd {version}, log-level {}", if debug { "debug" } else { "info" }));

        // The host's name is its only address in the simulation.
        let name = self.hosts[host].name.clone();
        let listens = |key: &str| {
            let urls = get(key).replace("0.0.0.0", &name);
            urls.split(',').map(|url| url.trim().to_owned()).collect()
        };
        self.hosts[host].process = Some(Process {
            pid,
            started: now,
            version,
            peer_urls: listens("listen-peer-urls"),
            client_urls: listens("listen-client-urls"),
            settings: settings.into(),
            data: member_data,
            member,
            cluster,
            joined: false,
            leader: None,
            leads: false,
            leaderless_since: now,
            links: BTreeMap::new(),
            sync: None,
            in_sync: false,
            debug,
            stuck,
        });
        self.check_peer_trust();
    }

    /// Opens the data directory, or creates it if it is missing. Returns its index, and whether etcd is stuck.
    fn open_data_dir(
        &mut self,
        host: usize,
        settings: &BTreeMap<String, Setting>,
    ) -> Result<(usize, bool), StartError> {
        let get = |name: &str| settings.get(name).map_or("", |setting| setting.value.as_str());
        let fail = |status: i32, message: &str| Err((status, message.to_owned()));

        if get("name").is_empty() {
            return fail(1, "the member has no name");
        }
        if get("auth-token") == "broken" {
            return fail(1, "auth: invalid auth options");
        }
        let path = get("data-dir").to_owned();
        if self.hosts[host].disk_free == 0 {
            return fail(1, &format!("cannot write to {path}: no space left on device"));
        }

        if self.hosts[host].version.minor >= 5 && !get("debug").is_empty() {
            self.log_line(host, "unrecognized environment variable ETCD_DEBUG=true");
        }

        if let Some(entry) = self.hosts[host].files.get(&path)
            && entry.owner != "etcd:etcd"
        {
            return fail(1, &format!("cannot access data directory: open {path}: permission denied"));
        }
        let exists = self.hosts[host].files.contains_key(&path);
        if !exists && self.hosts[host].is_parent_owned_by_other(&path, "etcd:etcd") {
            return fail(1, &format!("cannot access data directory: mkdir {path}: permission denied"));
        }

        let existing = self.hosts[host].files.get(&path).and_then(|entry| entry.data);
        if let Some(member_data) = existing {
            let forced = (get("force-new-cluster") == "true").then(|| get("snapshot-count") == "1");
            // A setting with which etcd runs, but never serves.
            let hangs = get("auth-token") == "hangs";
            return self
                .load_existing_data(host, member_data, forced)
                .map(|(member_data, stuck)| (member_data, stuck || hangs));
        }

        let listed = if get("discovery-srv").is_empty() {
            parse_initial_cluster(get("initial-cluster"))
        } else {
            self.discover_by_dns(host, get("name"))
        };
        let Some(own_urls) = listed.get(get("name")) else {
            let message = format!("couldn't find local name \"{}\" in the initial cluster configuration", get("name"));
            return fail(1, &message);
        };

        let member_data = if get("initial-cluster-state") == "existing" {
            self.join_cluster(host, &listed, own_urls)?
        } else {
            // All initial members must write the same first entries, so with DNS discovery none may use its own name in
            // them.
            let format_initial_cluster = if get("discovery-srv").is_empty() {
                listed.clone()
            } else {
                self.discover_by_dns(host, &host.to_string())
            };
            self.bootstrap_cluster(host, &format_initial_cluster, own_urls, get("initial-cluster-token"))?
        };

        self.data_dirs.push(member_data);
        let index = self.data_dirs.len() - 1;
        let entry = self.hosts[host].files.entry(path).or_insert_with(|| FileEntry::dir("etcd:etcd"));
        entry.data = Some(index);
        Ok((index, false))
    }

    /// The members that DNS discovery finds, which are all hosts. etcd knows only its own name, and numbers the others.
    fn discover_by_dns(&self, host: usize, own_name: &str) -> BTreeMap<String, Vec<String>> {
        let named = self.hosts.iter().enumerate().map(|(number, other)| {
            let name = if number == host { own_name.to_owned() } else { number.to_string() };
            (name, vec![format!("http://{}:2380", other.name)])
        });
        named.collect()
    }

    /// `forced` is set for `force-new-cluster`, and says whether etcd then writes a Raft snapshot.
    fn load_existing_data(
        &mut self,
        host: usize,
        member_data: usize,
        forced: Option<bool>,
    ) -> Result<(usize, bool), StartError> {
        let version = self.hosts[host].version;
        match self.deleted.get(&member_data) {
            Some(DataFile::Wal) => return Err((1, "member has already been bootstrapped".to_owned())),
            Some(DataFile::Database) => return Err((2, "panic: snapshot file doesn't exist".to_owned())),
            None => {}
        }
        if self.damaged.contains(&member_data) {
            return Err((1, "failed to read WAL, cannot be repaired: crc mismatch".to_owned()));
        }
        if let Some(reason) = self.incompatibility(member_data, version) {
            return Err((1, reason));
        }

        let data = &mut self.data_dirs[member_data];
        let cleans_member_list = version >= Version::new(3, 5, 26) && version < Version::new(3, 6, 0);
        data.has_wrongly_removed_members |=
            cleans_member_list && data.version < Version::new(3, 5, 0) && data.raft_snapshot == 0;

        if let Some(snapshot) = forced {
            data.force_new_cluster(snapshot);
            if self.unpacked.remove(&member_data) {
                let cluster = data.cluster;
                let kept = &data.applied.writes;
                self.acknowledged.retain(|(number, by)| *by != cluster || kept.binary_search(number).is_ok());
            }
        }

        let is_locked =
            self.hosts.iter().any(|other| other.process.as_ref().is_some_and(|process| process.data == member_data));
        Ok((member_data, is_locked))
    }

    /// A joining member fetches the member list from its peers, and must find itself in it.
    fn join_cluster(
        &self,
        host: usize,
        listed: &BTreeMap<String, Vec<String>>,
        own_urls: &[String],
    ) -> Result<MemberData, StartError> {
        let Some((cluster, known)) = self.ask_peers(host, listed, own_urls) else {
            return Err((
                1,
                "cannot fetch cluster info from peer urls: could not retrieve cluster information from the given urls"
                    .to_owned(),
            ));
        };

        let members = self.hosts.iter().filter_map(|host| host.process.as_ref());
        let oldest = members.filter(|process| process.cluster == cluster).map(|process| process.version.series()).min();
        if self.downgrade.is_none() && oldest.is_some_and(|oldest| self.hosts[host].version.series() < oldest) {
            return Err((1, "incompatible with current running cluster".to_owned()));
        }

        if known.len() != listed.len() {
            let message = format!(
                "error validating peerURLs {{ClusterID:{cluster:x} Members:{} RemovedMemberIDs:[]}}: member count is unequal",
                known.len()
            );
            return Err((1, message));
        }

        let is_listed = |member: &Member| listed.values().any(|urls| have_same_urls(urls, &member.peer_urls));
        if let Some(unlisted) = known.iter().find(|member| !is_listed(member)) {
            let message = format!(
                "error validating peerURLs: PeerURLs: no match found for existing member ({}, {:?})",
                unlisted.id, unlisted.peer_urls
            );
            return Err((1, message));
        }

        let own_id =
            known.iter().find(|member| have_same_urls(own_urls, &member.peer_urls)).map_or(0, |member| member.id.0);
        Ok(MemberData {
            cluster,
            member: own_id,
            term: 0,
            entries: Shared::default(),
            commit: 0,
            applied: Applied::default(),
            version: self.hosts[host].version,
            was_killed: false,
            sends_snapshot: false,
            raft_snapshot: 0,
            purged: 0,
            has_wrongly_removed_members: false,
        })
    }

    fn bootstrap_cluster(
        &self,
        host: usize,
        listed: &BTreeMap<String, Vec<String>>,
        own_urls: &[String],
        token: &str,
    ) -> Result<MemberData, StartError> {
        if let Some((_, known)) = self.ask_peers(host, listed, own_urls)
            && let Some(member) = known.iter().find(|member| have_same_urls(own_urls, &member.peer_urls))
            && !member.client_urls.is_empty()
        {
            return Err((1, format!("member {} has already been bootstrapped", member.id)));
        }
        Ok(bootstrap_member_data(listed, own_urls, token, self.hosts[host].version))
    }

    /// The cluster ID and the members according to a reachable peer. The peer port responds even without quorum.
    fn ask_peers(
        &self,
        host: usize,
        listed: &BTreeMap<String, Vec<String>>,
        own_urls: &[String],
    ) -> Option<(u64, Vec<Member>)> {
        let urls: BTreeSet<&String> = listed.values().flatten().filter(|url| !own_urls.contains(url)).collect();
        (0..self.hosts.len()).filter(|other| *other != host).find_map(|other| {
            let process = self.hosts[other].process.as_ref()?;
            let listens = urls.iter().any(|url| process.serves_peers(url));
            let members = &self.data_dirs[process.data].applied.members;
            (listens && self.hosts_reach(host, other) && !members.is_empty() && !process.stuck)
                .then(|| (process.cluster, members.values().cloned().collect()))
        })
    }

    /// Makes the process on `host` exit with this status and log message.
    pub(super) fn exit(&mut self, host: usize, status: i32, message: &str) {
        self.log_line(host, message);
        let target = &mut self.hosts[host];
        target.process = None;
        target.unit.exit_status = Some(status);
        target.unit.failed = status != 0;
        target.unit.exited = self.now;
        self.schedule_kubelet_restart(host);
    }
}

/// The data directory of an initial member of a new cluster.
pub(super) fn bootstrap_member_data(
    listed: &BTreeMap<String, Vec<String>>,
    own_urls: &[String],
    token: &str,
    version: etcdops::cluster::version::Version,
) -> MemberData {
    let members: Vec<Member> = listed
        .iter()
        .map(|(name, urls)| Member {
            id: Id(member_id_of(urls, token)),
            name: name.clone(),
            peer_urls: urls.clone(),
            client_urls: Vec::new(),
            learner: false,
        })
        .collect();
    let cluster = cluster_id_of(&members);
    let own_id = member_id_of(own_urls, token);

    let mut sorted = members;
    sorted.sort_by_key(|member| member.id);
    let entries: Vec<Entry> =
        sorted.into_iter().map(|member| Entry { term: 1, change: Change::Add(Box::new(member)) }).collect();
    let count = entries.len();

    let mut member_data = MemberData {
        cluster,
        member: own_id,
        term: 1,
        entries: entries.into(),
        commit: 0,
        applied: Applied::default(),
        version,
        was_killed: false,
        sends_snapshot: false,
        raft_snapshot: 0,
        purged: 0,
        has_wrongly_removed_members: false,
    };
    member_data.commit_to(count);
    member_data
}

fn have_same_urls(one: &[String], other: &[String]) -> bool {
    let mut one = one.to_vec();
    let mut other = other.to_vec();
    one.sort();
    other.sort();
    one == other
}
