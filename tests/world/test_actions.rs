//! Changes that a test makes to the world directly.

use std::time::Duration;

use super::World;
use super::state::{Later, State, time_at};
use etcdops::op::host::CertificateState;

impl State {
    fn leading_host(&self) -> Option<usize> {
        let leads = |host: &usize| self.hosts[*host].process.as_ref().is_some_and(|process| process.leads);
        (0..self.hosts.len()).find(leads)
    }

    fn add_by_hand(&mut self, host: &str, learner: bool) {
        let leader = self.leading_host();
        let urls = [format!("http://{host}:2380")];
        let added = leader.map(|leader| self.member_add(leader, &urls, learner));
        assert!(matches!(added, Some(Ok(_))), "{added:?}");
    }
}

impl World {
    pub(super) fn touch<T>(&self, host: &str, change: impl FnOnce(&mut State, usize) -> T) -> T {
        let mut state = self.state();
        let place = state.find(host);
        let place = place.unwrap_or_else(|| panic!("there is no host {host} in this world"));
        let response = change(&mut state, place);
        state.settle();
        response
    }

    /// The host loses power.
    pub fn power_off(&self, host: &str) {
        self.touch(host, State::power_off);
    }

    /// The host boots; an enabled unit starts.
    pub fn power_on(&self, host: &str) {
        self.touch(host, State::power_on);
    }

    /// Nothing reaches the host any more, from the bastion or from other hosts.
    pub fn unplug(&self, host: &str) {
        self.touch(host, State::unplug);
    }

    /// Only the bastion does not reach the host.
    pub fn cut_from_bastion(&self, host: &str) {
        self.touch(host, |state, place| state.bastion_cuts.insert(place));
    }

    /// SIGKILL of etcd; systemd starts it again.
    pub fn kill_etcd(&self, host: &str) {
        self.touch(host, State::kill_process);
    }

    /// For this time the host's member reports the present member list: it applies later changes only afterwards.
    pub fn keep_list(&self, host: &str, length: Duration) {
        let members = self.members();
        self.touch(host, |state, place| {
            let until = state.now + super::milliseconds(length);
            state.hosts[place].old_list = Some((until, members));
        });
    }

    /// The host's member is called so from now on.
    pub fn call(&self, host: &str, name: &str) {
        let text = self.read_file(host, super::service::ENV_FILE).unwrap_or_default();
        let line = |line: &str| match line.strip_prefix("ETCD_NAME=") {
            Some(_) => format!("ETCD_NAME=\"{name}\"\n"),
            None => format!("{line}\n"),
        };
        let text: String = text.lines().map(line).collect();
        self.write_file(host, super::service::ENV_FILE, &text);
        self.stop_etcd(host);
        self.start_etcd(host);
        self.pass(Duration::from_secs(30));
    }

    /// The host does not start etcd at boot.
    pub fn disable(&self, host: &str) {
        self.touch(host, |state, place| state.hosts[place].unit.enabled = false);
    }

    /// Stops etcd as an operator would by hand.
    pub fn stop_etcd(&self, host: &str) {
        self.touch(host, State::stop_process);
    }

    /// Stopped and fenced, as a recovery leaves it that is given up.
    pub fn fence(&self, host: &str) {
        self.touch(host, |state, place| {
            state.stop_process(place);
            state.hosts[place].unit.fenced = true;
        });
    }

    /// Starts the unit as an operator would by hand.
    pub fn start_etcd(&self, host: &str) {
        self.touch(host, State::start_unit);
    }

    /// The member logs at debug level, as `debug-log on` leaves it, for this long.
    pub fn debug_log(&self, host: &str, length: Duration) {
        let name = "debug-log".to_owned();
        self.touch(host, |state, place| {
            let after = super::milliseconds(length);
            let at = state.now + after;
            state.hosts[place].revert_timers.insert(name.clone(), at);
            state.later(after, Later::RevertTimer(place, name.clone()));
            if state.hosts[place].version.log_level_needs_restart() {
                let settings = [("log-level".to_owned(), "debug".to_owned())].into();
                state.set_override(place, &name, &settings).expect("an override");
                state.stop_process(place);
                state.start_unit(place);
            } else if let Some(process) = &mut state.hosts[place].process {
                process.debug = true;
                state.say(place, "globalLogLevel set to \"DEBUG\"");
            }
        });
        self.pass(Duration::from_secs(30));
    }

    /// The override of `debug-log on` is gone, and etcd runs as it was started: the host's timer has come, and waits until it may restart.
    pub fn lose_debug_log(&self, host: &str) {
        self.touch(host, |state, place| state.drop_override(place, "debug-log"));
    }

    /// The content of the data directory is gone (an operator removed it; etcdops never does).
    pub fn wipe_data(&self, host: &str) {
        self.touch(host, |state, place| {
            let copies: Vec<String> = state.hosts[place]
                .files
                .iter()
                .filter(|(_, entry)| entry.data.is_some())
                .map(|(path, _)| path.clone())
                .collect();
            for (number, path) in copies.iter().enumerate() {
                if let Some(entry) = state.hosts[place].files.remove(path) {
                    state.hosts[place].files.insert(format!("/lost+found/{number}"), entry);
                }
            }
        });
    }

    /// An operator has stopped etcd and renamed its data directory.
    pub fn put_data_aside(&self, host: &str) {
        self.stop_etcd(host);
        self.touch(host, |state, place| {
            let data = super::build::DATA_DIR;
            let _moved = state.hosts[place].rename(data, &format!("{data}.1"));
        });
    }

    /// From now on, a directory of the host belongs to another account.
    pub fn give_dir(&self, host: &str, path: &str, owner: &str) {
        self.touch(host, |state, place| {
            if let Some(entry) = state.hosts[place].files.get_mut(path) {
                owner.clone_into(&mut entry.owner);
            }
        });
    }

    /// Writes a file as an operator would by hand.
    pub fn write_file(&self, host: &str, path: &str, content: &str) {
        self.touch(host, |state, place| {
            let owner = "root:root";
            state.place(place, path, super::state::FileEntry::file(content, owner));
        });
    }

    /// A file's content.
    pub fn read_file(&self, host: &str, path: &str) -> Option<String> {
        self.touch(host, |state, place| state.hosts[place].files.get(path).map(|entry| entry.content.clone()))
    }

    /// Writes the configuration with which the host's etcd will join the cluster, once it has been added.
    pub fn configure_joiner(&self, host: &str) {
        let members = self.members();
        let mut cluster: Vec<String> = members
            .iter()
            .flat_map(|member| member.peer_urls.iter().map(|url| format!("{}={url}", member.name)))
            .collect();
        cluster.push(format!("{host}=http://{host}:2380"));
        let text = super::build::env_file(host, &cluster.join(","), "existing");
        self.write_file(host, super::service::ENV_FILE, &text);
    }

    /// Adds the host's etcd as a member (as a learner, if the version has them) and does nothing else.
    pub fn list(&self, host: &str) {
        self.touch(host, |state, _| state.add_by_hand(host, true));
    }

    /// Removes the host's member and does nothing else, as an operator might by hand.
    pub fn remove_by_hand(&self, host: &str) {
        self.touch(host, |state, place| {
            let member = state.hosts[place].process.as_ref().expect("etcd runs there").member;
            let leader = state.leading_host().expect("a leader");
            state.member_remove(leader, member).expect("a removed member");
        });
    }

    /// Adds the host's etcd as a member and waits until it has joined, as an operator would by hand.
    pub fn join(&self, host: &str, learner: bool) {
        self.configure_joiner(host);
        self.touch(host, |state, place| {
            state.add_by_hand(host, learner);
            state.hosts[place].unit.enabled = true;
            state.start_unit(place);
        });
        self.pass(Duration::from_secs(30));
    }

    /// The host is lost for good: `heal_all` does not bring it back.
    pub fn scrap(&self, host: &str) {
        self.touch(host, |state, place| {
            state.power_off(place);
            state.hosts[place].scrapped = true;
        });
        self.pass(Duration::from_secs(30));
    }

    /// etcd's tools are not installed there.
    pub fn take_tools(&self, host: &str) {
        self.touch(host, |state, place| state.hosts[place].bare = true);
    }

    /// The directory is on a separate disk, with this number of free bytes.
    pub fn give_disk(&self, host: &str, dir: &str, free: u64) {
        self.touch(host, |state, place| {
            state.hosts[place].disks.insert(dir.to_owned(), free);
        });
    }

    pub fn set_backup_store_free_space(&self, free: u64) {
        self.state().backup_store_free_space = free;
    }

    pub fn fill_disk(&self, host: &str) {
        self.touch(host, |state, place| state.hosts[place].disk_free = 0);
    }

    /// etcd on the host uses a peer certificate that is valid from so many seconds after this world's begin on, for so many.
    pub fn certify(&self, host: &str, path: &str, from: i64, length: u32) {
        let moment = |second| time_at(0, second * 1000);
        let certificate = CertificateState {
            setting: "peer-cert-file".to_owned(),
            path: path.to_owned(),
            not_before: moment(from),
            not_after: moment(from + i64::from(length)),
            fault: None,
            ..CertificateState::default()
        };
        self.touch(host, |state, place| state.hosts[place].certificates = vec![certificate]);
    }

    /// The lead of the host's clock, in milliseconds.
    pub fn skew_clock(&self, host: &str, milliseconds: i64) {
        self.touch(host, |state, place| state.hosts[place].skew = milliseconds);
    }

    pub fn allow_sudo(&self, host: &str, allowed: bool) {
        self.touch(host, |state, place| state.hosts[place].sudo = allowed);
    }

    pub fn remove_unit(&self, host: &str) {
        self.touch(host, |state, place| state.hosts[place].unit.exists = false);
    }

    /// `systemctl mask etcd`: it cannot be started, and a running process continues.
    pub fn mask_unit(&self, host: &str) {
        self.touch(host, |state, place| {
            let unit = &mut state.hosts[place].unit;
            (unit.exists, unit.masked) = (false, true);
        });
    }

    /// The longest copy of a run's journal on any host.
    pub fn journal_copy(&self, run: &etcdops::base::id::RunId) -> Option<String> {
        let state = self.state();
        let copies = state.hosts.iter().filter_map(|host| host.journals.get(run.as_str()));
        let longest = copies.max_by_key(|lines| lines.len())?;
        Some(longest.iter().flat_map(|line| [&**line, "\n"]).collect())
    }

    /// A backup of this name is in the backup store, taken from the first member that serves.
    pub fn take_backup(&self, name: &str) {
        let mut state = self.state();
        let endpoints: Vec<String> = state.hosts.iter().map(|host| format!("http://{}:2379", host.name)).collect();
        let taken = endpoints.iter().any(|endpoint| {
            let take = etcdops::op::backup_store::TakeSnapshot {
                name: name.to_owned(),
                endpoint: endpoint.clone(),
                host: None,
                agreement: None,
                without_quorum: false,
                run: None,
                step: None,
            };
            state.backup_store(&etcdops::op::BackupStoreOp::Take(take)).is_ok()
        });
        assert!(taken, "no member gives a snapshot");
    }

    /// The backup store as another program has left it; the oldest comes first.
    pub fn change_backups(&self, change: impl FnOnce(&mut Vec<etcdops::etcd_files::StoredBackup>)) {
        change(&mut self.state().backups);
    }

    /// History is compacted up to the latest revision.
    pub fn compact(&self) {
        let mut state = self.state();
        let latest = state.data_dirs.iter().map(|member_data| member_data.applied.revision()).max();
        state.compact_to(latest.unwrap_or_default());
    }

    /// Bytes of the largest database that a member serves from.
    pub fn largest_database(&self) -> u64 {
        let state = self.state();
        let sizes = (0..state.hosts.len()).map(|host| state.status(host).db_size);
        sizes.max().unwrap_or_default()
    }

    /// Every store holds so many bytes of old revisions.
    pub fn grow_history(&self, bytes: u64) {
        self.state().history = bytes;
    }

    /// Clients keep keys through the v2 API as well.
    pub fn hold_v2_data(&self) {
        self.state().v2_data = true;
    }

    /// A cold copy of the host's member is in the backup store, with what the etcdctl of its version makes of v2 data.
    pub fn copy_offline(&self, name: &str, host: &str) {
        let path = format!("/var/lib/etcdops/earlier/{name}.tar");
        self.stop_etcd(host);
        self.touch(host, |state, place| {
            let copied = state.archive_data_dir(place, super::build::DATA_DIR, &path);
            let sha256 = state.hosts[place].stat(&path).sha256.unwrap_or_default();
            let fetch = etcdops::op::backup_store::Fetch {
                keep_damaged: false,
                name: name.to_owned(),
                host: host.to_owned(),
                path: path.clone(),
                sha256,
                form: etcdops::etcd_files::Form::DataDir,
                taken: None,
                source: etcdops::etcd_files::BackupSource {
                    version: Some(state.hosts[place].version),
                    ..etcdops::etcd_files::BackupSource::default()
                },
                run: None,
                step: None,
            };
            let fetched = state.backup_store(&etcdops::op::BackupStoreOp::Fetch(fetch));
            let verify = etcdops::op::BackupStoreOp::Verify { name: name.to_owned(), boot: false, run: None };
            let verified = state.backup_store(&verify);
            assert!(copied.is_ok() && fetched.is_ok() && verified.is_ok(), "{copied:?} {fetched:?}");
        });
        self.start_etcd(host);
        self.pass(Duration::from_secs(30));
    }

    /// Takes a run's markers away, as `runs abandon` does.
    pub fn abandon(&self, run: &etcdops::base::id::RunId) {
        for host in &mut self.state().hosts {
            host.marker.take_if(|marker| marker.run == *run);
        }
    }

    /// An alarm is raised on the member that runs on the host.
    pub fn raise_alarm(&self, host: &str, alarm: &str) {
        self.touch(host, |state, place| {
            if let Some(process) = &state.hosts[place].process {
                state.alarms.insert((process.member, alarm.to_owned()));
            }
        });
    }

    /// Detached changes take this long from now on.
    pub fn slow_changes(&self, length: Option<Duration>) {
        self.state().slow_changes = length.map(super::milliseconds);
    }

    /// A client writes one key; true once it is acknowledged.
    pub fn write(&self) -> bool {
        let mut state = self.state();
        let done = state.write();
        state.settle();
        done
    }

    /// Records each call from now on.
    pub fn start_trace(&self) {
        self.state().trace = Some(Vec::new());
    }

    /// The calls since `start_trace`, one line each.
    pub fn trace(&self) -> Vec<String> {
        self.state().trace.clone().unwrap_or_default()
    }
}
