//! Advances the simulated clock, and fires the timers that become due.

use super::state::{ScheduledEvent, State};

/// The interval of a configuration management agent.
pub(super) const AGENT_PERIOD: u64 = 30_000;

/// The interval after which a failed revert timer is tried again.
const REVERT_RETRY_INTERVAL: u64 = 10_000;

/// A pause is extended by at most this much, or by an eighth of the idle time if that is longer. Waits have timeouts,
/// which must still be met.
const MAX_SKIP: u64 = 3_000;

impl State {
    /// Advances the clock, and processes the due events in order.
    pub(super) fn advance(&mut self, millis: u64) {
        let target = self.now.saturating_add(millis);
        while let Some(due) = self.next_due()
            && due <= target
        {
            let has_effect = self.next_event().is_some_and(|event| event <= due);
            self.now = due.max(self.now);
            self.fire_due_timers();
            if has_effect {
                self.last_event_time = self.now;
                self.settle();
            }
        }

        self.now = target;
        if self.has_writer && !self.clients_stopped && millis > 1 {
            self.write();
        }
    }

    /// When a pause until `due` ends. If idle time is skipped, that can be later, but not after the next event or after
    /// `next_due`, the wake-up time of the next sleeper.
    pub(super) fn wake_time(&self, due: u64, next_due: Option<u64>) -> u64 {
        if !self.skips_idle_time {
            return due;
        }

        let event = self.next_event().unwrap_or(u64::MAX);
        let idle_time = self.now.saturating_sub(self.last_event_time);
        let latest = due.saturating_add(MAX_SKIP.max(idle_time / 8));
        event.min(next_due.unwrap_or(u64::MAX)).min(latest).max(due)
    }

    fn next_due(&self) -> Option<u64> {
        self.earliest_due(|_| true)
    }

    /// Like [`Self::next_due`], without the agent runs that have nothing to do.
    fn next_event(&self) -> Option<u64> {
        self.earliest_due(|event| match event {
            ScheduledEvent::AgentRun(host) => self.would_agent_start_etcd(*host),
            _ => true,
        })
    }

    fn earliest_due(&self, is_relevant: impl Fn(&ScheduledEvent) -> bool) -> Option<u64> {
        let scheduled = self.schedule.iter().filter(|(_, event)| is_relevant(event));
        let scheduled = scheduled.map(|(at, _)| *at).min();

        let processes = (0..self.hosts.len()).filter_map(|host| {
            let process = self.hosts[host].process.as_ref()?;
            let contact = Some(process.started + self.timing.contact);
            let sync = process.sync.map(|(_, _, until)| until);
            let election = self.election_time(host);
            [contact, sync, election].into_iter().flatten().filter(|at| *at > self.now).min()
        });
        processes.min().into_iter().chain(scheduled).min()
    }

    fn fire_due_timers(&mut self) {
        let now = self.now;
        let (due, rest): (Vec<_>, Vec<_>) =
            std::mem::take(&mut self.schedule).into_iter().partition(|(at, _)| *at <= now);
        self.schedule = rest;

        for (_, event) in due {
            match event {
                ScheduledEvent::HostReturns(host) => self.power_on(host),
                ScheduledEvent::Heal(host) => self.heal(host),
                ScheduledEvent::JobEnds(host, key) => self.end_job(host, &key),
                ScheduledEvent::RevertTimer(host, name) => self.fire_revert_timer(host, &name),
                ScheduledEvent::AgentRun(host) => self.run_agent(host),
                ScheduledEvent::SpaceReturns(host) => self.hosts[host].disk_free = self.hosts[host].disk_total / 2,
                ScheduledEvent::RestartTimer(host) => self.fire_restart_timer(host),
                ScheduledEvent::KubeletRestart(host) => self.restart_pod(host),
                ScheduledEvent::ControlPlaneWatch(host) => self.watch_control_plane(host),
                ScheduledEvent::SudoReturns(host) => self.hosts[host].sudo = true,
                ScheduledEvent::OtherOperatorLeaves(host) => self.hosts[host].marker = None,
            }
        }
    }

    pub(super) fn schedule_after(&mut self, after: u64, event: ScheduledEvent) {
        self.schedule.push((self.now + after, event));
    }

    pub(super) fn heal(&mut self, host: usize) {
        self.bastion_cuts.remove(&host);
        self.cuts.retain(|(one, other)| *one != host && *other != host);
    }

    /// Ignores a timer that was disarmed, or that a later stop has replaced.
    fn fire_restart_timer(&mut self, host: usize) {
        let due = self.hosts[host].start_again.is_some_and(|at| at <= self.now);
        if due {
            self.hosts[host].start_again = None;
            if self.hosts[host].up && self.hosts[host].process.is_none() && !self.hosts[host].unit.fenced {
                self.start_unit(host);
            }
        }
    }

    fn would_agent_start_etcd(&self, host: usize) -> bool {
        let target = &self.hosts[host];
        target.up && !target.frozen && target.process.is_none() && target.unit.exists
    }

    /// The agent starts etcd if it is not frozen. It knows nothing about recoveries.
    fn run_agent(&mut self, host: usize) {
        self.schedule_after(AGENT_PERIOD, ScheduledEvent::AgentRun(host));
        if self.would_agent_start_etcd(host) {
            self.log_line(host, "started by configuration management");
            self.start_unit(host);
        }
    }

    /// Drops the override. If etcd must restart for that, waits until every other voter is healthy and no run has
    /// locked the host.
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
                self.schedule_after(REVERT_RETRY_INTERVAL, ScheduledEvent::RevertTimer(host, name.to_owned()));
                return;
            }
            self.transfer_leadership(host, None);
            self.stop_process(host);
            self.start_unit(host);
        } else if let Some(process) = &mut self.hosts[host].process {
            process.debug = false;
            self.log_line(host, "globalLogLevel set to \"INFO\"");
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
