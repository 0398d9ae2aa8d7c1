//! Time: what happens when it passes.

use super::state::{Later, State};

/// The interval of a configuration management agent.
pub(super) const AGENT_PERIOD: u64 = 30_000;

/// The interval after which a failed revert timer is tried again.
const REVERT_RETRY_INTERVAL: u64 = 10_000;

/// No sleep exceeds the requested time by more than this, or by more than an eighth of the time without events: waits have limits, which
/// must be met.
const LONGEST_LEAP: u64 = 3_000;

impl State {
    /// Lets `length` milliseconds pass, everything happening in its order.
    pub(super) fn pass(&mut self, length: u64) {
        let target = self.now.saturating_add(length);
        while let Some(due) = self.next_due()
            && due <= target
        {
            let stirs = self.next_event().is_some_and(|event| event <= due);
            self.now = due.max(self.now);
            self.fire();
            if stirs {
                self.stirred = self.now;
                self.settle();
            }
        }
        self.now = target;
        if self.writer && !self.clients_stopped && length > 1 {
            self.write();
        }
    }

    /// The wake-up time of a wait until `due`, with the next one waiting until `other`: at which the world jumps, not before an event.
    pub(super) fn wakes_at(&self, due: u64, other: Option<u64>) -> u64 {
        if !self.leaps {
            return due;
        }
        let event = self.next_event().unwrap_or(u64::MAX);
        let still = self.now.saturating_sub(self.stirred);
        let latest = due.saturating_add(LONGEST_LEAP.max(still / 8));
        event.min(other.unwrap_or(u64::MAX)).min(latest).max(due)
    }

    fn next_due(&self) -> Option<u64> {
        self.next(|_| true)
    }

    /// The same without the rounds of configuration management that find nothing to do.
    fn next_event(&self) -> Option<u64> {
        self.next(|what| match what {
            Later::Agent(host) => self.agent_starts(*host),
            _ => true,
        })
    }

    fn next(&self, counts: impl Fn(&Later) -> bool) -> Option<u64> {
        let scheduled = self.schedule.iter().filter(|(_, what)| counts(what));
        let scheduled = scheduled.map(|(at, _)| *at).min();
        let processes = (0..self.hosts.len()).filter_map(|host| {
            let process = self.hosts[host].process.as_ref()?;
            let contact = Some(process.started + self.pace.contact);
            let sync = process.sync.map(|(_, _, until)| until);
            let stands = self.stands_at(host);
            [contact, sync, stands].into_iter().flatten().filter(|at| *at > self.now).min()
        });
        processes.min().into_iter().chain(scheduled).min()
    }

    fn fire(&mut self) {
        let now = self.now;
        let (due, rest): (Vec<_>, Vec<_>) =
            std::mem::take(&mut self.schedule).into_iter().partition(|(at, _)| *at <= now);
        self.schedule = rest;
        for (_, what) in due {
            match what {
                Later::HostReturns(host) => self.power_on(host),
                Later::Heal(host) => self.heal(host),
                Later::JobEnds(host, key) => self.end_job(host, &key),
                Later::RevertTimer(host, name) => self.fire_revert_timer(host, &name),
                Later::Agent(host) => self.agent_runs(host),
                Later::SpaceReturns(host) => self.hosts[host].disk_free = self.hosts[host].disk_total / 2,
                Later::StartAgain(host) => self.start_again(host),
                Later::Kubelet(host) => self.kubelet_starts(host),
                Later::ControlPlaneWatch(host) => self.watch_control_plane(host),
                Later::SudoReturns(host) => self.hosts[host].sudo = true,
                Later::OtherLeaves(host) => self.hosts[host].marker = None,
            }
        }
    }

    pub(super) fn later(&mut self, after: u64, what: Later) {
        self.schedule.push((self.now + after, what));
    }

    pub(super) fn heal(&mut self, host: usize) {
        self.bastion_cuts.remove(&host);
        self.cuts.retain(|(one, other)| *one != host && *other != host);
    }

    /// A timer dies with the power; a later stop has a timer of its own.
    fn start_again(&mut self, host: usize) {
        let due = self.hosts[host].start_again.is_some_and(|at| at <= self.now);
        if due {
            self.hosts[host].start_again = None;
            if self.hosts[host].up && self.hosts[host].process.is_none() && !self.hosts[host].unit.fenced {
                self.start_unit(host);
            }
        }
    }

    fn agent_starts(&self, host: usize) -> bool {
        let target = &self.hosts[host];
        target.up && !target.frozen && target.process.is_none() && target.unit.exists
    }

    /// The agent starts etcd if it is not frozen. It knows nothing about recoveries.
    fn agent_runs(&mut self, host: usize) {
        self.later(AGENT_PERIOD, Later::Agent(host));
        if self.agent_starts(host) {
            self.say(host, "started by configuration management");
            self.start_unit(host);
        }
    }

    /// The host's timer: drops the override and restarts, only if every other voter is healthy and no run is active here.
    fn fire_revert_timer(&mut self, host: usize, name: &str) {
        let Some(at) = self.hosts[host].revert_timers.get(name).copied() else {
            return;
        };
        if at > self.now || !self.hosts[host].up {
            return;
        }
        self.drop_override(host, name);
        let debugging = self.hosts[host].process.as_ref().is_some_and(|process| process.debug);
        if !debugging {
            self.hosts[host].revert_timers.remove(name);
            return;
        }
        if self.hosts[host].version.log_level_needs_restart() {
            let others_healthy = self.others_healthy(host);
            if self.hosts[host].marker.is_some() || !others_healthy {
                self.later(REVERT_RETRY_INTERVAL, Later::RevertTimer(host, name.to_owned()));
                return;
            }
            self.transfer(host, None);
            self.stop_process(host);
            self.start_unit(host);
        } else if let Some(process) = &mut self.hosts[host].process {
            process.debug = false;
            self.say(host, "globalLogLevel set to \"INFO\"");
        }
        self.hosts[host].revert_timers.remove(name);
    }

    fn others_healthy(&self, host: usize) -> bool {
        let Some(process) = &self.hosts[host].process else {
            return false;
        };
        let (connected, voters) = self.connected_voters(host);
        process.joined
            && connected.len() == voters
            && connected
                .iter()
                .all(|other| self.hosts[*other].process.as_ref().is_some_and(|peer| peer.joined && peer.in_sync))
    }
}
