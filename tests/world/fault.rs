//! Injects faults at the changes that etcdops makes.

use std::time::Duration;

use super::machine::refused;
use super::state::{ScheduledEvent, State};
use super::trace::{describe, describe_target};
use super::upgrade::list_binaries;
use super::{World, milliseconds};
use etcdops::base::id::RunId;
use etcdops::op::host::{DetachedState, HostOp, HostResponse, Marker, RunOutput};
use etcdops::op::{BackupStoreOp, Call, CallError, CallTarget, Fault, Reply};

/// Whether a fault occurs before or after the change takes effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum When {
    Before,
    After,
}

/// A fault at one change. A duration is the time after which the fault heals by itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InjectedFault {
    /// The call fails without any effect. Only valid with `When::Before`.
    Refused,
    /// The call reports success without any effect.
    Ignored,
    /// The connection is lost. `When` determines whether the change was applied.
    NoResponse,
    /// The target host loses power.
    HostDies(Option<Duration>),
    /// A voter on another host loses power.
    OtherVoterDies(Option<Duration>),
    /// The host becomes unreachable from the bastion.
    CutFromBastion(Option<Duration>),
    /// The host becomes unreachable from the bastion and from its peers.
    Unplugged(Option<Duration>),
    DiskFull(Option<Duration>),
    SudoRefused(Option<Duration>),
    /// Another operator's marker appears on the host.
    OtherOperator(Option<Duration>),
    /// The first host that has data and no running etcd is powered on, and its etcd is started.
    OldMemberReturns,
    /// Like `OldMemberReturns`, for all such hosts.
    OldMembersReturn,
    /// etcdops is killed.
    Killed,
}

impl World {
    /// Injects a fault at the change with this number. The first change in a world is number 1.
    pub fn inject(&self, change: usize, when: When, fault: InjectedFault) {
        self.state().injected_faults.push((change, when, fault));
    }

    /// The number of requested changes so far, bookkeeping (markers, journal copies) included.
    pub fn change_count(&self) -> usize {
        self.state().change_count
    }

    /// The numbers of the changes from `first` on, without bookkeeping.
    pub fn step_changes_since(&self, first: usize) -> Vec<usize> {
        self.state().step_changes.iter().copied().filter(|change| *change >= first).collect()
    }

    /// Heals all faults of power, network, disk space, sudo and other operators. Their consequences remain.
    pub fn heal_all(&self) {
        let mut state = self.state();
        state.injected_faults.clear();
        state.bastion_cuts.clear();
        state.cuts.clear();
        state.blocked.clear();
        state.failing_dials.clear();

        state.schedule.retain(|(_, event)| {
            matches!(
                event,
                ScheduledEvent::JobEnds(..)
                    | ScheduledEvent::RevertTimer(..)
                    | ScheduledEvent::AgentRun(_)
                    | ScheduledEvent::RestartTimer(_)
            )
        });

        for host in 0..state.hosts.len() {
            let target = &mut state.hosts[host];
            target.sudo = true;
            if target.disk_free == 0 {
                target.disk_free = target.disk_total / 2;
            }
            target.marker.take_if(|marker| marker.who == OTHER_OPERATOR);
            if !state.hosts[host].is_destroyed {
                state.power_on(host);
            }
        }
        state.settle();
    }
}

const OTHER_OPERATOR: &str = "someone@elsewhere";

/// The commands under `clients` in the inventory.
pub(super) const CLIENTS_STOP: &str = "clients --stop";
pub(super) const CLIENTS_START: &str = "clients --start";
pub(super) const CLIENTS_CHECK: &str = "clients --are-stopped";

impl State {
    pub(super) fn respond(&mut self, call: &Call) -> Result<Reply, CallError> {
        self.advance(1);
        let reply = self.perform(call);
        self.trace_call(call, &reply);
        reply
    }

    fn perform(&mut self, call: &Call) -> Result<Reply, CallError> {
        if !call.to.is_change() {
            self.has_unnoticed_failure &= !matches!(call.to, CallTarget::Etcd { .. });
            return self.dispatch(call);
        }

        self.change_count += 1;
        self.last_event_time = self.now;
        let number = self.change_count;
        let mut due: Vec<(When, InjectedFault)> = self
            .injected_faults
            .iter()
            .filter(|(at, _, _)| *at == number)
            .map(|(_, when, fault)| (*when, *fault))
            .collect();
        due.extend(self.next_scheduled_fault(call));

        if !matches!(
            call.to,
            CallTarget::Host { op: HostOp::WriteMarker(_) | HostOp::ClearMarker(_) | HostOp::AppendJournal(_), .. }
        ) {
            self.step_changes.push(number);
        }

        if due.contains(&(When::Before, InjectedFault::Ignored)) {
            return self.ignore_change(call);
        }
        for (_, fault) in due.iter().filter(|(when, _)| *when == When::Before) {
            if let Some(error) = self.apply_fault(call, *fault, When::Before) {
                return Err(error);
            }
        }

        let had_quorum = self.quorum_possible();
        let reply = self.dispatch(call);
        if due.is_empty() && !self.has_unnoticed_failure {
            self.check_quorum_kept(had_quorum, || describe(call));
        }

        for (_, fault) in due.iter().filter(|(when, _)| *when == When::After) {
            if let Some(error) = self.apply_fault(call, *fault, When::After) {
                return Err(error);
            }
        }
        reply
    }

    /// Returns the reply that the change would get, but keeps only the host's record of its success.
    fn ignore_change(&mut self, call: &Call) -> Result<Reply, CallError> {
        // These check their own effect before they reply.
        if matches!(
            call.to,
            CallTarget::BackupStore(BackupStoreOp::RestoreKeys(_))
                | CallTarget::V2(_)
                | CallTarget::Host { op: HostOp::Thaw(_), .. }
        ) {
            return Err(refused(Fault::Refused, &describe(call), &describe_target(call), "it had no effect"));
        }

        let mut changed = self.clone();
        let reply = changed.dispatch(call);
        for (host, changed) in self.hosts.iter_mut().zip(changed.hosts) {
            host.jobs = changed.jobs;
        }
        reply
    }

    fn dispatch(&mut self, call: &Call) -> Result<Reply, CallError> {
        if self.has_writer && !self.clients_stopped && call.to.is_change() {
            self.write();
        }
        match &call.to {
            CallTarget::Host { host, op, tag } => self.on_host(host, op, tag.as_ref()).map(Reply::Host),
            CallTarget::Etcd { endpoint, op } => self.rpc(endpoint, op).map(Reply::Etcd),
            CallTarget::Http(request) => self.http(request).map(Reply::Http),
            CallTarget::BackupStore(op) => self.backup_store(op).map(Reply::BackupStore),
            CallTarget::V2(op) => self.perform_v2(op).map(|report| Reply::V2(Box::new(report))),
            CallTarget::Bastion { command, .. } => Ok(Reply::CommandOutput(self.on_bastion(command))),
            CallTarget::Local { command, .. } => {
                self.run_local_command(command, call.timeout).map(Reply::CommandOutput)
            }
        }
    }

    /// Runs a command on the bastion, such as those that stop and start the clients.
    fn on_bastion(&mut self, command: &str) -> RunOutput {
        if let Some(listed) = list_binaries(command) {
            return listed;
        }
        match command {
            CLIENTS_STOP => self.clients_stopped = true,
            CLIENTS_START => self.clients_stopped = false,
            _ => {}
        }
        RunOutput {
            code: i32::from(command == CLIENTS_CHECK && !self.clients_stopped),
            stdout: String::new(),
            stderr: String::new(),
        }
    }

    fn target(&self, call: &Call) -> Option<usize> {
        match &call.to {
            CallTarget::Host { host, .. } => self.find(host),
            CallTarget::V2(op) => self.find(&op.host),
            CallTarget::Etcd { endpoint, .. } => self.host_of(endpoint),
            CallTarget::Http(request) => self.host_of(&request.url),
            CallTarget::BackupStore(BackupStoreOp::Take(take)) => self.host_of(&take.endpoint),
            CallTarget::BackupStore(BackupStoreOp::CompareKeys(compare)) => self.host_of(&compare.endpoint),
            CallTarget::BackupStore(BackupStoreOp::RestoreKeys(restore)) => self.host_of(&restore.endpoint),
            CallTarget::BackupStore(BackupStoreOp::Fetch(fetch)) => self.find(&fetch.host),
            CallTarget::BackupStore(BackupStoreOp::Salvage(salvage)) => {
                self.find(salvage.from.first()?.host.as_deref()?)
            }
            CallTarget::BackupStore(_) | CallTarget::Bastion { .. } | CallTarget::Local { .. } => None,
        }
    }

    /// Injects the fault. Returns the error that the caller gets instead of a response, if any.
    fn apply_fault(&mut self, call: &Call, fault: InjectedFault, when: When) -> Option<CallError> {
        let what = describe(call);
        let location = describe_target(call);
        let connection_lost = |message: &str| {
            let mut error = CallError::new(Fault::ConnectionLost, what.clone(), location.clone(), message);
            error.maybe_done = true;
            Some(error)
        };

        match fault {
            InjectedFault::Refused => {
                let reason = "Connection refused (os error 111)";
                return Some(refused(Fault::Connect, &what, &location, reason));
            }
            InjectedFault::NoResponse => return connection_lost("the connection ended before an answer came"),
            InjectedFault::Killed => {
                self.killed = true;
                return connection_lost("killed");
            }
            _ => {}
        }

        if matches!(fault, InjectedFault::OldMemberReturns | InjectedFault::OldMembersReturn) {
            let limit = if fault == InjectedFault::OldMemberReturns { 1 } else { usize::MAX };
            self.restart_old_members(limit);
            return None;
        }

        let target = self.target(call);
        if let InjectedFault::OtherVoterDies(downtime) = fault {
            self.kill_other_voter(target, downtime);
            return None;
        }

        let host = target?;
        match fault {
            InjectedFault::HostDies(downtime) => {
                self.power_off(host);
                if let Some(after) = downtime.filter(|_| !self.hosts[host].is_destroyed) {
                    self.schedule_after(milliseconds(after), ScheduledEvent::HostReturns(host));
                }
                connection_lost("the connection ended before an answer came")
            }
            InjectedFault::CutFromBastion(duration) | InjectedFault::Unplugged(duration) => {
                self.bastion_cuts.insert(host);
                if matches!(fault, InjectedFault::Unplugged(_)) {
                    self.unplug(host);
                }
                if let Some(after) = duration {
                    self.schedule_after(milliseconds(after), ScheduledEvent::Heal(host));
                }
                if when == When::After { connection_lost("the connection ended before an answer came") } else { None }
            }
            InjectedFault::DiskFull(duration) => {
                self.hosts[host].disk_free = 0;
                if let Some(after) = duration {
                    self.schedule_after(milliseconds(after), ScheduledEvent::SpaceReturns(host));
                }
                None
            }
            InjectedFault::SudoRefused(duration) => {
                self.hosts[host].sudo = false;
                if let Some(after) = duration {
                    self.schedule_after(milliseconds(after), ScheduledEvent::SudoReturns(host));
                }
                None
            }
            InjectedFault::OtherOperator(duration) => {
                self.lock_as_other_operator(host);
                if let Some(after) = duration {
                    self.schedule_after(milliseconds(after), ScheduledEvent::OtherOperatorLeaves(host));
                }
                None
            }
            _ => None,
        }
    }

    /// Disconnects the host from the bastion and from all peers.
    pub(super) fn unplug(&mut self, host: usize) {
        self.bastion_cuts.insert(host);
        for other in (0..self.hosts.len()).filter(|other| *other != host) {
            self.cuts.insert((host.min(other), host.max(other)));
        }
        self.settle();
    }

    /// Powers off a running voter other than `target`. The choice rotates with the number of the change.
    fn kill_other_voter(&mut self, target: Option<usize>, downtime: Option<Duration>) {
        let is_other_voter = |host: &usize| Some(*host) != target && self.is_voter(*host);
        let voters: Vec<usize> = (0..self.hosts.len()).filter(is_other_voter).collect();
        if voters.is_empty() {
            return;
        }
        let host = voters[self.change_count % voters.len()];
        self.power_off(host);
        self.has_unnoticed_failure = true;
        if let Some(after) = downtime {
            self.schedule_after(milliseconds(after), ScheduledEvent::HostReturns(host));
        }
    }

    /// Starts members that have data and are not running. A fence prevents this, but being powered off does not.
    fn restart_old_members(&mut self, limit: usize) {
        let stopped: Vec<usize> = (0..self.hosts.len())
            .filter(|host| self.hosts[*host].process.is_none() && self.current_data(*host).is_some())
            .take(limit)
            .collect();
        for host in stopped {
            self.hosts[host].is_destroyed = false;
            self.power_on(host);
            self.start_unit(host);
        }
    }

    pub(super) fn lock_as_other_operator(&mut self, host: usize) {
        let marker = Marker {
            run: RunId::from_parts(self.bastion_time(), 0x54321),
            who: OTHER_OPERATOR.to_owned(),
            machine: "another".to_owned(),
            pid: 4711,
            pid_started: 1,
            since: self.bastion_time().to_string(),
            doing: "restart".to_owned(),
            unit: None,
        };
        self.hosts[host].marker = Some(marker);
    }

    /// The duration of this call, if [`World::slow_changes`] applies to it.
    pub(super) fn slow_change_duration(&self, call: &Call) -> Option<Duration> {
        let length = self.slow_changes?;
        match &call.to {
            CallTarget::Host { op, tag: Some(_), .. } if op.is_change() => Some(Duration::from_millis(length)),
            _ => None,
        }
    }
}

impl World {
    /// Runs a detached change that takes `length`. It continues on the host if the caller is killed.
    pub(super) async fn perform_slowly(&self, call: &Call, length: Duration) -> Result<Reply, CallError> {
        let CallTarget::Host { host, op, tag: Some(tag) } = &call.to else {
            return self.state().respond(call);
        };
        {
            let mut state = self.state();
            state.change_count += 1;
            let at = state.change_count;
            state.begin_job(host, op, tag, milliseconds(length))?;
            state.killed |=
                state.injected_faults.iter().any(|(change, _, fault)| *change == at && *fault == InjectedFault::Killed);
        }
        if self.state().killed {
            return std::future::pending().await;
        }

        let waited = length.min(call.timeout.0);
        etcdops::transport::Transport::pause(self, waited).await;
        if waited < length {
            let reason = "it still runs on the host";
            return Err(CallError::new(Fault::Timeout, op.description(), host.clone(), reason));
        }

        let mut state = self.state();
        let index = state.find(host);
        let ended = index.map(|index| state.detached(index, tag));
        state.settle();
        drop(state);

        match ended {
            Some(DetachedState::Ended(output)) if output.code == 0 => Ok(Reply::Host(HostResponse::Done)),
            Some(DetachedState::Ended(output)) => Err(refused(Fault::Refused, &op.description(), host, &output.stderr)),
            other => Err(CallError::new(Fault::ConnectionLost, op.description(), host.clone(), format!("{other:?}"))),
        }
    }
}
