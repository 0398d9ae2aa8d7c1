//! Direct observations of the world for tests.

use std::time::Duration;

use super::World;
use etcdops::cluster::member::{Id, Member};
use etcdops::cluster::model::{Model, ModelMember};

impl World {
    /// The host whose member leads.
    pub fn leader(&self) -> Option<String> {
        let state = self.state();
        let leader = state.hosts.iter().find(|host| host.process.as_ref().is_some_and(|process| process.leads));
        leader.map(|host| host.name.clone())
    }

    /// The member on the host, by its data directory's ID, whether it runs or not.
    pub fn member_id(&self, host: &str) -> Option<Id> {
        self.touch(host, |state, place| {
            let process = state.hosts[place].process.as_ref();
            process.map(|process| Id(process.member))
        })
    }

    /// The member list of the leader, or else of the most advanced member; if none runs, from the data directories.
    pub fn members(&self) -> Vec<Member> {
        let state = self.state();
        let best = state
            .hosts
            .iter()
            .filter_map(|host| host.process.as_ref())
            .max_by_key(|process| (process.leads, state.data_dirs[process.data].commit));
        let at_rest = (0..state.hosts.len()).filter_map(|host| state.current_data(host));
        best.map(|process| process.data)
            .or_else(|| at_rest.max_by_key(|data| state.data_dirs[*data].commit))
            .map(|data| state.data_dirs[data].applied.members.values().cloned().collect())
            .unwrap_or_default()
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
                let on = running(&member);
                let configured = state.hosts.iter().find(|host| {
                    member
                        .peer_urls
                        .iter()
                        .any(|url| state.host_of(url).is_some_and(|place| state.hosts[place].name == host.name))
                });
                let process = on.and_then(|host| host.process.as_ref());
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

    /// Whether etcd runs on the host, has joined and logs at debug level.
    pub fn debugging(&self, host: &str) -> bool {
        self.touch(host, |state, place| {
            let process = state.hosts[place].process.as_ref();
            process.is_some_and(|process| process.debug)
        })
    }

    /// The number of starts of the unit.
    pub fn starts(&self, host: &str) -> u32 {
        self.touch(host, |state, place| state.hosts[place].unit.starts)
    }

    /// The age of this world.
    pub fn time(&self) -> Duration {
        Duration::from_millis(self.state().now)
    }

    /// Which process of which run holds which host.
    pub fn markers(&self) -> Vec<String> {
        let state = self.state();
        let mut told = Vec::new();
        for host in &state.hosts {
            let marked = host.marker.iter();
            told.extend(marked.map(|marker| format!("{}: {} {:?}", host.name, marker.run, marker.attempt())));
        }
        told
    }

    /// Names of the backups in the backup store, the oldest first.
    pub fn backups(&self) -> Vec<String> {
        let state = self.state();
        state.backups.iter().map(|backup| backup.manifest.name.clone()).collect()
    }

    /// The backups that also have an off-site copy.
    pub fn off_site_copies(&self) -> Vec<String> {
        let state = self.state();
        let there = state.sent.places.values();
        there.flat_map(|place| place.backups.clone()).collect()
    }

    /// The clients' writes until now are part of [`World::essence`] from now on. Later ones are not: their number depends on how long
    /// everything takes.
    pub fn tell_content(&self) {
        let mut state = self.state();
        state.told_until = Some(state.next_write);
    }

    /// The properties that distinguish two ends of a run: members by host, running processes, settings in force, fences, leftovers, and the
    /// content kept by each member. Times, IDs of added members, leaders and process numbers are left out.
    pub fn essence(&self) -> String {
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
        for (place, host) in state.hosts.iter().enumerate() {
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
            let mut settings = state.unit_settings(place);
            // It contains the name of the run.
            settings.remove("initial-cluster-token");
            let _ = writeln!(text, "  settings {settings:?}");
            if let (Some(until), Some(process)) = (state.told_until, process.filter(|process| process.joined)) {
                let applied = &state.data_dirs[process.data].applied;
                let kept = applied.writes.partition_point(|number| *number <= until);
                let _ = writeln!(text, "  keys: {kept} of {until}, revision raised by {}", applied.bumped);
            }
        }
        let backups = state.backups.iter().map(|kept| (kept.manifest.how, kept.manifest.is_good()));
        let _ = writeln!(text, "backups {:?}", backups.collect::<Vec<_>>());
        let _ = writeln!(text, "alarms={} clients stopped={}", state.alarms.len(), state.clients_stopped);
        text
    }
}
