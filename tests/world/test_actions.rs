//! Changes that a test makes to the world directly.

use std::time::Duration;

use super::World;
use super::state::{ScheduledEvent, State, time_at};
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
    /// Runs `change` with the index of the host, and then lets the cluster settle.
    pub(super) fn with_host<T>(&self, host: &str, change: impl FnOnce(&mut State, usize) -> T) -> T {
        let mut state = self.state();
        let index = state.find(host);
        let index = index.unwrap_or_else(|| panic!("unknown host {host}"));
        let response = change(&mut state, index);
        state.settle();
        response
    }

    /// Cuts the host's power.
    pub fn power_off(&self, host: &str) {
        self.with_host(host, State::power_off);
    }

    /// Boots the host, which starts its unit if that is enabled.
    pub fn power_on(&self, host: &str) {
        self.with_host(host, State::power_on);
    }

    /// Makes the host unreachable from the bastion and from all other hosts.
    pub fn unplug(&self, host: &str) {
        self.with_host(host, State::unplug);
    }

    /// Makes the host unreachable from the bastion only.
    pub fn cut_from_bastion(&self, host: &str) {
        self.with_host(host, |state, index| state.bastion_cuts.insert(index));
    }

    /// Sends SIGKILL to etcd. systemd restarts it.
    pub fn kill_etcd(&self, host: &str) {
        self.with_host(host, State::kill_process);
    }

    /// Makes a running etcd panic, which leaves its unit failed.
    pub fn crash_etcd(&self, host: &str) {
        self.with_host(host, |state, index| {
            if state.hosts[index].process.is_some() {
                state.exit(index, 2, "panic: runtime error: invalid memory address or nil pointer dereference");
            }
        });
    }

    /// Makes the host's member keep reporting the current member list for this long.
    pub fn freeze_member_list(&self, host: &str, length: Duration) {
        let members = self.members();
        self.with_host(host, |state, index| {
            let until = state.now + super::milliseconds(length);
            state.hosts[index].stale_member_list = Some((until, members));
        });
    }

    /// Changes the name of the host's member, and restarts it.
    pub fn rename_member(&self, host: &str, name: &str) {
        let text = self.read_file(host, super::service::ENV_FILE).unwrap_or_default();
        let line = |line: &str| match line.strip_prefix("ETCD_NAME=") {
            Some(_) => format!("ETCD_NAME=\"{name}\"\n"),
            None => format!("{line}\n"),
        };
        let text: String = text.lines().map(line).collect();

        self.write_file(host, super::service::ENV_FILE, &text);
        self.stop_etcd(host);
        self.start_etcd(host);
        self.advance(Duration::from_secs(30));
    }

    /// Keeps the host from starting etcd at boot.
    pub fn disable(&self, host: &str) {
        self.with_host(host, |state, index| state.hosts[index].unit.enabled = false);
    }

    /// Stops etcd as an operator would by hand.
    pub fn stop_etcd(&self, host: &str) {
        self.with_host(host, State::stop_process);
    }

    /// Stops and fences etcd, as an abandoned recovery leaves it.
    pub fn fence(&self, host: &str) {
        self.with_host(host, |state, index| {
            state.stop_process(index);
            state.hosts[index].unit.fenced = true;
        });
    }

    /// Starts the unit as an operator would by hand.
    pub fn start_etcd(&self, host: &str) {
        self.with_host(host, State::start_unit);
    }

    /// Enables debug logging for this long, as `debug-log on` does.
    pub fn enable_debug_log(&self, host: &str, length: Duration) {
        let name = "debug-log".to_owned();
        self.with_host(host, |state, index| {
            let after = super::milliseconds(length);
            let at = state.now + after;
            state.hosts[index].revert_timers.insert(name.clone(), at);
            state.schedule_after(after, ScheduledEvent::RevertTimer(index, name.clone()));

            if state.hosts[index].version.log_level_needs_restart() {
                let settings = [("log-level".to_owned(), "debug".to_owned())].into();
                state.set_override(index, &name, &settings).expect("an override");
                state.stop_process(index);
                state.start_unit(index);
            } else if let Some(process) = &mut state.hosts[index].process {
                process.debug = true;
                state.log_line(index, "globalLogLevel set to \"DEBUG\"");
            }
        });
        self.advance(Duration::from_secs(30));
    }

    /// Removes the override of `debug-log on` without a restart, as the revert timer does while it may not restart
    /// etcd.
    pub fn drop_debug_log_override(&self, host: &str) {
        self.with_host(host, |state, index| state.drop_override(index, "debug-log"));
    }

    /// Simulates an operator who deletes the data. It moves to /lost+found, so that the invariants do not blame
    /// etcdops.
    pub fn wipe_data(&self, host: &str) {
        self.with_host(host, |state, index| {
            let data_paths: Vec<String> = state.hosts[index]
                .files
                .iter()
                .filter(|(_, entry)| entry.data.is_some())
                .map(|(path, _)| path.clone())
                .collect();
            for (number, path) in data_paths.iter().enumerate() {
                if let Some(entry) = state.hosts[index].files.remove(path) {
                    state.hosts[index].files.insert(format!("/lost+found/{number}"), entry);
                }
            }
        });
    }

    /// Stops etcd, and renames its data directory.
    pub fn move_data_aside(&self, host: &str) {
        self.stop_etcd(host);
        self.with_host(host, |state, index| {
            let data = super::build::DATA_DIR;
            let _moved = state.hosts[index].rename(data, &format!("{data}.1"));
        });
    }

    pub fn set_dir_owner(&self, host: &str, path: &str, owner: &str) {
        self.with_host(host, |state, index| {
            if let Some(entry) = state.hosts[index].files.get_mut(path) {
                owner.clone_into(&mut entry.owner);
            }
        });
    }

    /// Writes a file as an operator would by hand.
    pub fn write_file(&self, host: &str, path: &str, content: &str) {
        self.with_host(host, |state, index| {
            let owner = "root:root";
            state.put_file(index, path, super::state::FileEntry::file(content, owner));
        });
    }

    pub fn read_file(&self, host: &str, path: &str) -> Option<String> {
        self.with_host(host, |state, index| state.hosts[index].files.get(path).map(|entry| entry.content.clone()))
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

    /// Adds the host as a member without starting it. It is a learner if the version supports learners.
    pub fn add_unstarted_member(&self, host: &str) {
        self.with_host(host, |state, _| state.add_by_hand(host, true));
    }

    /// Removes the host's member and does nothing else, as an operator might by hand.
    pub fn remove_by_hand(&self, host: &str) {
        self.with_host(host, |state, index| {
            let member = state.hosts[index].process.as_ref().expect("etcd is running on the host").member;
            let leader = state.leading_host().expect("a leader");
            state.member_remove(leader, member).expect("a removed member");
        });
    }

    /// Adds the host's etcd as a member and waits until it has joined, as an operator would by hand.
    pub fn join(&self, host: &str, learner: bool) {
        self.configure_joiner(host);
        self.with_host(host, |state, index| {
            state.add_by_hand(host, learner);
            state.hosts[index].unit.enabled = true;
            state.start_unit(index);
        });
        self.advance(Duration::from_secs(30));
    }

    /// Powers the host off permanently. `heal_all` does not bring it back.
    pub fn destroy_host(&self, host: &str) {
        self.with_host(host, |state, index| {
            state.power_off(index);
            state.hosts[index].is_destroyed = true;
        });
        self.advance(Duration::from_secs(30));
    }

    /// Uninstalls etcdctl and etcdutl.
    pub fn remove_tools(&self, host: &str) {
        self.with_host(host, |state, index| state.hosts[index].tools_removed = true);
    }

    /// Puts the directory on a separate disk with this many free bytes.
    pub fn add_disk(&self, host: &str, dir: &str, free: u64) {
        self.with_host(host, |state, index| {
            state.hosts[index].disks.insert(dir.to_owned(), free);
        });
    }

    pub fn set_backup_store_free_space(&self, free: u64) {
        self.state().backup_store_free_space = free;
    }

    pub fn fill_disk(&self, host: &str) {
        self.with_host(host, |state, index| state.hosts[index].disk_free = 0);
    }

    /// Gives etcd a peer certificate that becomes valid `from` seconds after the world started, for `length` seconds.
    pub fn set_peer_certificate(&self, host: &str, path: &str, from: i64, length: u32) {
        let moment = |second| time_at(0, second * 1000);
        let certificate = CertificateState {
            setting: "peer-cert-file".to_owned(),
            path: path.to_owned(),
            not_before: moment(from),
            not_after: moment(from + i64::from(length)),
            fault: None,
            ..CertificateState::default()
        };
        self.with_host(host, |state, index| state.hosts[index].certificates = vec![certificate]);
    }

    /// Sets how far the host's clock is ahead.
    pub fn skew_clock(&self, host: &str, milliseconds: i64) {
        self.with_host(host, |state, index| state.hosts[index].skew = milliseconds);
    }

    pub fn allow_sudo(&self, host: &str, allowed: bool) {
        self.with_host(host, |state, index| state.hosts[index].sudo = allowed);
    }

    pub fn remove_unit(&self, host: &str) {
        self.with_host(host, |state, index| state.hosts[index].unit.exists = false);
    }

    /// `systemctl mask etcd`: it cannot be started, and a running process continues.
    pub fn mask_unit(&self, host: &str) {
        self.with_host(host, |state, index| {
            let unit = &mut state.hosts[index].unit;
            (unit.exists, unit.masked) = (false, true);
        });
    }

    /// Starts a unit with `Requires=etcd.service`.
    pub fn add_dependent_unit(&self, host: &str, unit: &str) {
        self.with_host(host, |state, index| state.hosts[index].unit.dependents.push(unit.to_owned()));
    }

    /// The longest copy of a run's journal on any host.
    pub fn journal_copy(&self, run: &etcdops::base::id::RunId) -> Option<String> {
        let state = self.state();
        let data_paths = state.hosts.iter().filter_map(|host| host.journals.get(run.as_str()));
        let longest = data_paths.max_by_key(|lines| lines.len())?;
        Some(longest.iter().flat_map(|line| [&**line, "\n"]).collect())
    }

    /// Takes a backup from the first member that serves.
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
                v2_members: vec![etcdops::op::v2::V2Member { endpoint: endpoint.clone(), host: None }],
                hosts: etcdops::op::backup_store::MemberHosts::default(),
                run: None,
                step: None,
            };
            state.backup_store(&etcdops::op::BackupStoreOp::Take(take)).is_ok()
        });
        assert!(taken, "no member can provide a snapshot");
    }

    /// Edits the backup store directly. The oldest backup is first.
    pub fn change_backups(&self, change: impl FnOnce(&mut Vec<etcdops::backup_list::StoredBackup>)) {
        change(&mut self.state().backups);
    }

    /// Compacts up to the latest revision.
    pub fn compact(&self) {
        let mut state = self.state();
        let latest = state.data_dirs.iter().map(|member_data| member_data.applied.revision()).max();
        state.compact_to(latest.unwrap_or_default());
    }

    /// The size of the largest database of a running member, in bytes.
    pub fn largest_database(&self) -> u64 {
        let state = self.state();
        let sizes = (0..state.hosts.len()).map(|host| state.status(host).db_size);
        sizes.max().unwrap_or_default()
    }

    /// Sets the bytes of old revisions in every store.
    pub fn grow_history(&self, bytes: u64) {
        self.state().history_bytes = bytes;
    }

    /// Adds v2 keys to every data directory.
    pub fn add_v2_data(&self) {
        self.state().v2_data = true;
    }

    /// Takes an offline backup of the host's member. Up to 3.4, it includes the output of `etcdctl backup`.
    pub fn take_offline_backup(&self, name: &str, host: &str) {
        let path = format!("/var/lib/etcdops/earlier/{name}.tar");
        self.stop_etcd(host);
        self.with_host(host, |state, index| {
            let copied = state.archive_data_dir(index, super::build::DATA_DIR, &path);
            let sha256 = state.hosts[index].stat(&path).sha256.unwrap_or_default();

            let fetch = etcdops::op::backup_store::Fetch {
                keep_damaged: false,
                hosts: None,
                name: name.to_owned(),
                host: host.to_owned(),
                path: path.clone(),
                sha256,
                form: etcdops::etcd_files::Form::DataDir,
                taken: None,
                source: etcdops::etcd_files::BackupSource {
                    version: Some(state.hosts[index].version),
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
        self.advance(Duration::from_secs(30));
    }

    /// Removes a run's markers, as `runs abandon` does.
    pub fn abandon(&self, run: &etcdops::base::id::RunId) {
        for host in &mut self.state().hosts {
            host.marker.take_if(|marker| marker.run == *run);
        }
    }

    /// Raises an alarm for the member that runs on the host.
    pub fn raise_alarm(&self, host: &str, alarm: &str) {
        self.with_host(host, |state, index| {
            if let Some(process) = &state.hosts[index].process {
                state.alarms.insert((process.member, alarm.to_owned()));
            }
        });
    }

    /// Makes detached changes take this long from now on.
    pub fn slow_changes(&self, length: Option<Duration>) {
        self.state().slow_changes = length.map(super::milliseconds);
    }

    /// Writes one key as a client. Returns whether the write was acknowledged.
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
