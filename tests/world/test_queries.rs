//! Direct observations of the world for tests.

use std::time::Duration;

use super::World;
use etcdops::cluster::member::{Id, Member};
use etcdops::cluster::model::{Model, ModelMember};

impl World {
    /// The host of the leader.
    pub fn leader(&self) -> Option<String> {
        let state = self.state();
        let leader = state.hosts.iter().find(|host| host.process.as_ref().is_some_and(|process| process.leads));
        leader.map(|host| host.name.clone())
    }

    /// The ID of the member that runs on the host.
    pub fn member_id(&self, host: &str) -> Option<Id> {
        self.with_host(host, |state, index| {
            let process = state.hosts[index].process.as_ref();
            process.map(|process| Id(process.member))
        })
    }

    /// The member list of the leader, or else of the most advanced member. If none is running, it comes from the data
    /// directories.
    pub fn members(&self) -> Vec<Member> {
        let state = self.state();
        let best = state
            .hosts
            .iter()
            .filter_map(|host| host.process.as_ref())
            .max_by_key(|process| (process.leads, state.data_dirs[process.data].commit));
        let on_disk = (0..state.hosts.len()).filter_map(|host| state.current_data(host));
        best.map(|process| process.data)
            .or_else(|| on_disk.max_by_key(|data| state.data_dirs[*data].commit))
            .map_or_default(|data| state.data_dirs[data].applied.members.values().cloned().collect())
    }

    /// The actual state as a `Model`.
    pub fn model(&self) -> Model {
        let members = self.members();
        let state = self.state();
        let running = |member: &Member| {
            state.hosts.iter().find(|host| {
                let process = host.process.as_ref();
                host.up && process.is_some_and(|process| process.member == member.id.0)
            })
        };
        let cluster_id = state.hosts.iter().find_map(|host| host.process.as_ref()).map(|process| Id(process.cluster));

        let members = members
            .into_iter()
            .map(|member| {
                let running_host = running(&member);
                let configured = state.hosts.iter().find(|host| {
                    member
                        .peer_urls
                        .iter()
                        .any(|url| state.host_of(url).is_some_and(|index| state.hosts[index].name == host.name))
                });
                let process = running_host.and_then(|host| host.process.as_ref());
                ModelMember {
                    id: Some(member.id),
                    name: member.name,
                    host: configured.map(|host| host.name.clone()),
                    peer_urls: member.peer_urls,
                    client_urls: member.client_urls,
                    learner: member.learner,
                    up: process.is_some_and(|process| process.joined && process.leader.is_some()),
                    version: process.map(|process| process.version),
                }
            })
            .collect();
        Model { cluster_id, members, ..Model::default() }
    }

    /// Whether etcd is running on the host at debug level.
    pub fn is_debug_logging(&self, host: &str) -> bool {
        self.with_host(host, |state, index| {
            let process = state.hosts[index].process.as_ref();
            process.is_some_and(|process| process.debug)
        })
    }

    /// The number of starts of the unit.
    pub fn start_count(&self, host: &str) -> u32 {
        self.with_host(host, |state, index| state.hosts[index].unit.starts)
    }

    /// The time since the world started.
    pub fn time(&self) -> Duration {
        Duration::from_millis(self.state().now)
    }

    /// Describes each host's marker, with its run and attempt.
    pub fn markers(&self) -> Vec<String> {
        let state = self.state();
        let mut lines = Vec::new();
        for host in &state.hosts {
            let marked = host.marker.iter();
            lines.extend(marked.map(|marker| format!("{}: {} {:?}", host.name, marker.run, marker.attempt())));
        }
        lines
    }

    /// Names of the backups in the backup store, the oldest first.
    pub fn backups(&self) -> Vec<String> {
        let state = self.state();
        state.backups.iter().map(|backup| backup.manifest.name.clone()).collect()
    }

    /// The backups that also have an off-site copy.
    pub fn off_site_copies(&self) -> Vec<String> {
        let state = self.state();
        let locations = state.upload_record.places.values();
        locations.flat_map(|location| location.backups.clone()).collect()
    }

    /// Includes the writes so far in [`World::state_summary`]. Later writes are left out, because their number depends
    /// on timing.
    pub fn track_existing_writes(&self) {
        let mut state = self.state();
        state.last_tracked_write = Some(state.next_write);
    }

    /// Summarizes the state by which two runs are compared: members, processes, settings, fences, leftovers, and each
    /// member's data. Leaves out times, leaders, process IDs and the IDs of added members.
    pub fn state_summary(&self) -> String {
        use std::fmt::Write as _;
        let mut text = String::new();

        let mut members: Vec<String> = self
            .members()
            .into_iter()
            .map(|member| {
                let kind = if member.learner { "learner" } else { "voter" };
                format!("{kind} {} {}", member.name, member.peer_urls.join(","))
            })
            .collect();
        members.sort();
        for member in members {
            let _ = writeln!(text, "{member}");
        }

        let state = self.state();
        for (index, host) in state.hosts.iter().enumerate() {
            let process = host.process.as_ref();
            let _ = writeln!(
                text,
                "{}: up={} runs={} version={} joined={} debug={} enabled={} fenced={} frozen={} overrides={:?} leases={:?} markers={:?} keeps={}",
                host.name,
                host.up,
                process.is_some(),
                host.version,
                process.is_some_and(|process| process.joined),
                process.is_some_and(|process| process.debug),
                host.unit.enabled,
                host.unit.fenced,
                host.frozen,
                host.overrides,
                host.revert_timers.keys().collect::<Vec<_>>(),
                host.marker.iter().map(|marker| &marker.who).collect::<Vec<_>>(),
                host.archives().count(),
            );

            let mut settings = state.unit_settings(index);
            // The token contains the run ID.
            settings.remove("initial-cluster-token");
            let _ = writeln!(text, "  settings {settings:?}");

            if let (Some(until), Some(process)) = (state.last_tracked_write, process.filter(|process| process.joined)) {
                let applied = &state.data_dirs[process.data].applied;
                let kept = applied.writes.partition_point(|number| *number <= until);
                let _ = writeln!(text, "  keys: {kept} of {until}, revision raised by {}", applied.bumped);
            }
        }

        let backups = state.backups.iter().map(|backup| (backup.manifest.how, backup.manifest.is_good()));
        let _ = writeln!(text, "backups {:?}", backups.collect::<Vec<_>>());
        let _ = writeln!(text, "alarms={} clients stopped={}", state.alarms.len(), state.clients_stopped);
        text
    }
}
