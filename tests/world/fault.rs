//! The faults, and the changes at which they occur.

use std::time::Duration;

use super::machine::refused;
use super::state::{Later, State};
use super::trace::{describe, place};
use super::upgrade::list_binaries;
use super::{World, milliseconds};
use etcdops::base::id::RunId;
use etcdops::op::host::{DetachedState, HostOp, HostResponse, Marker, RunOutput};
use etcdops::op::{BackupStoreOp, Call, CallError, CallTarget, Fault, Reply};

/// Before or after the change has had its effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum When {
    Before,
    After,
}

/// A misfortune.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mishap {
    /// The call fails and has changed nothing (`When::After` makes no sense).
    Refused,
    /// The call reports success and has changed nothing.
    Ignored,
    /// No response. `When` determines whether the change was applied.
    Silence,
    /// The host loses power, and returns after this time, if ever.
    HostDies(Option<Duration>),
    /// The same of a voter on another host than the one that the change is about.
    BystanderDies(Option<Duration>),
    /// The bastion no longer reaches the host, until this time has passed.
    Cut(Option<Duration>),
    /// The host is unreachable, for the bastion and the other members, until this time has passed.
    Unplugged(Option<Duration>),
    /// No space left, until this time has passed.
    DiskFull(Option<Duration>),
    /// sudo refuses, until this time has passed.
    SudoRefused(Option<Duration>),
    /// The host has another operator's marker, until this time has passed.
    OtherOperator(Option<Duration>),
    /// Someone switches the first host on that is off for good, or starts the first etcd by hand that is stopped and has data.
    OldMemberReturns,
    /// The same with all of them.
    OldMembersReturn,
    /// The program is killed.
    Killed,
}

impl World {
    /// At the `change`-th change from the world's beginning (1 is the first), `mishap` happens.
    pub fn inject(&self, change: usize, when: When, mishap: Mishap) {
        self.state().mishaps.push((change, when, mishap));
    }

    /// The number of requested changes so far, bookkeeping (markers, journal copies) included.
    pub fn changes(&self) -> usize {
        self.state().changes
    }

    /// The numbers of the changes from `first` on, without bookkeeping.
    pub fn changes_of_steps(&self, first: usize) -> Vec<usize> {
        self.state().changes_of_steps.iter().copied().filter(|change| *change >= first).collect()
    }

    /// Undoes every misfortune: power, network, space, rights, other operators. What has happened has happened.
    pub fn heal_all(&self) {
        let mut state = self.state();
        state.mishaps.clear();
        state.bastion_cuts.clear();
        state.cuts.clear();
        state.blocked.clear();
        state.failing_dials.clear();
        state.schedule.retain(|(_, what)| {
            matches!(what, Later::JobEnds(..) | Later::RevertTimer(..) | Later::Agent(_) | Later::StartAgain(_))
        });
        for host in 0..state.hosts.len() {
            let target = &mut state.hosts[host];
            target.sudo = true;
            if target.disk_free == 0 {
                target.disk_free = target.disk_total / 2;
            }
            target.marker.take_if(|marker| marker.who == OTHER);
            if !state.hosts[host].scrapped {
                state.power_on(host);
            }
        }
        state.settle();
    }
}

const OTHER: &str = "someone@elsewhere";

/// The value of `clients` in the world's inventory.
pub(super) const CLIENTS_STOP: &str = "clients --stop";
pub(super) const CLIENTS_START: &str = "clients --start";
pub(super) const CLIENTS_CHECK: &str = "clients --are-stopped";

impl State {
    pub(super) fn respond(&mut self, call: &Call) -> Result<Reply, CallError> {
        self.pass(1);
        let reply = self.perform(call);
        self.note_call(call, &reply);
        reply
    }

    fn perform(&mut self, call: &Call) -> Result<Reply, CallError> {
        if !call.to.is_change() {
            self.unnoticed &= !matches!(call.to, CallTarget::Etcd { .. });
            return self.effect(call);
        }
        self.changes += 1;
        self.stirred = self.now;
        let now = self.changes;
        let mut due: Vec<(When, Mishap)> =
            self.mishaps.iter().filter(|(at, _, _)| *at == now).map(|(_, when, mishap)| (*when, *mishap)).collect();
        due.extend(self.news(call));
        if !matches!(
            call.to,
            CallTarget::Host { op: HostOp::WriteMarker(_) | HostOp::ClearMarker(_) | HostOp::AppendJournal(_), .. }
        ) {
            self.changes_of_steps.push(now);
        }
        if due.contains(&(When::Before, Mishap::Ignored)) {
            return self.pretend(call);
        }
        for (_, mishap) in due.iter().filter(|(when, _)| *when == When::Before) {
            if let Some(error) = self.strike(call, *mishap, When::Before) {
                return Err(error);
            }
        }
        let could = self.quorum_possible();
        let reply = self.effect(call);
        if due.is_empty() && !self.unnoticed {
            self.blame(could, || describe(call));
        }
        for (_, mishap) in due.iter().filter(|(when, _)| *when == When::After) {
            if let Some(error) = self.strike(call, *mishap, When::After) {
                return Err(error);
            }
        }
        reply
    }

    /// The reply that the change would get. Only the host's record of its success remains.
    fn pretend(&mut self, call: &Call) -> Result<Reply, CallError> {
        // These check their own effect before they reply.
        if matches!(
            call.to,
            CallTarget::BackupStore(BackupStoreOp::RestoreKeys(_))
                | CallTarget::V2(_)
                | CallTarget::Host { op: HostOp::Thaw(_), .. }
        ) {
            return Err(refused(Fault::Refused, &describe(call), &place(call), "it had no effect"));
        }
        let mut changed = self.clone();
        let reply = changed.effect(call);
        for (host, changed) in self.hosts.iter_mut().zip(changed.hosts) {
            host.jobs = changed.jobs;
        }
        reply
    }

    fn effect(&mut self, call: &Call) -> Result<Reply, CallError> {
        if self.writer && !self.clients_stopped && call.to.is_change() {
            self.write();
        }
        match &call.to {
            CallTarget::Host { host, op, tag } => self.on_host(host, op, tag.as_ref()).map(Reply::Host),
            CallTarget::Etcd { endpoint, op } => self.rpc(endpoint, op).map(Reply::Etcd),
            CallTarget::Http(request) => self.http(request).map(Reply::Http),
            CallTarget::BackupStore(op) => self.backup_store(op).map(Reply::BackupStore),
            CallTarget::V2(op) => self.perform_v2(op).map(|report| Reply::V2(Box::new(report))),
            CallTarget::Bastion { command, .. } => Ok(Reply::CommandOutput(self.on_bastion(command))),
        }
    }

    /// The inventory's commands around a restore.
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
            CallTarget::BackupStore(_) | CallTarget::Bastion { .. } => None,
        }
    }

    /// Injects the fault. Returns the error that the caller gets instead of a response, if any.
    fn strike(&mut self, call: &Call, mishap: Mishap, when: When) -> Option<CallError> {
        let what = describe(call);
        let place = place(call);
        let lost = |message: &str| {
            let mut error = CallError::new(Fault::ConnectionLost, what.clone(), place.clone(), message);
            error.maybe_done = true;
            Some(error)
        };
        match mishap {
            Mishap::Refused => {
                let reason = "Connection refused (os error 111)";
                return Some(refused(Fault::Connect, &what, &place, reason));
            }
            Mishap::Silence => return lost("the connection ended before an answer came"),
            Mishap::Killed => {
                self.killed = true;
                return lost("killed");
            }
            _ => {}
        }
        if matches!(mishap, Mishap::OldMemberReturns | Mishap::OldMembersReturn) {
            let most = if mishap == Mishap::OldMemberReturns { 1 } else { usize::MAX };
            self.old_members_return(most);
            return None;
        }
        let target = self.target(call);
        if let Mishap::BystanderDies(returns) = mishap {
            self.bystander_dies(target, returns);
            return None;
        }
        let host = target?;
        match mishap {
            Mishap::HostDies(returns) => {
                self.power_off(host);
                if let Some(after) = returns.filter(|_| !self.hosts[host].scrapped) {
                    self.later(milliseconds(after), Later::HostReturns(host));
                }
                lost("the connection ended before an answer came")
            }
            Mishap::Cut(heals) | Mishap::Unplugged(heals) => {
                self.bastion_cuts.insert(host);
                if matches!(mishap, Mishap::Unplugged(_)) {
                    self.unplug(host);
                }
                if let Some(after) = heals {
                    self.later(milliseconds(after), Later::Heal(host));
                }
                if when == When::After { lost("the connection ended before an answer came") } else { None }
            }
            Mishap::DiskFull(ends) => {
                self.hosts[host].disk_free = 0;
                if let Some(after) = ends {
                    self.later(milliseconds(after), Later::SpaceReturns(host));
                }
                None
            }
            Mishap::SudoRefused(ends) => {
                self.hosts[host].sudo = false;
                if let Some(after) = ends {
                    self.later(milliseconds(after), Later::SudoReturns(host));
                }
                None
            }
            Mishap::OtherOperator(ends) => {
                self.other_operator(host);
                if let Some(after) = ends {
                    self.later(milliseconds(after), Later::OtherLeaves(host));
                }
                None
            }
            _ => None,
        }
    }

    /// The host's cable is out.
    pub(super) fn unplug(&mut self, host: usize) {
        self.bastion_cuts.insert(host);
        for other in (0..self.hosts.len()).filter(|other| *other != host) {
            self.cuts.insert((host.min(other), host.max(other)));
        }
        self.settle();
    }

    /// One of the voters that run, but for the one on `target`: at each change another one.
    fn bystander_dies(&mut self, target: Option<usize>, returns: Option<Duration>) {
        let beside = |host: &usize| Some(*host) != target && self.is_voter(*host);
        let voters: Vec<usize> = (0..self.hosts.len()).filter(beside).collect();
        if voters.is_empty() {
            return;
        }
        let host = voters[self.changes % voters.len()];
        self.power_off(host);
        self.unnoticed = true;
        if let Some(after) = returns {
            self.later(milliseconds(after), Later::HostReturns(host));
        }
    }

    /// Unexpected members come back with their data. A fence stops them, but a power switch alone does not.
    fn old_members_return(&mut self, most: usize) {
        let gone: Vec<usize> = (0..self.hosts.len())
            .filter(|host| self.hosts[*host].process.is_none() && self.current_data(*host).is_some())
            .take(most)
            .collect();
        for host in gone {
            self.hosts[host].scrapped = false;
            self.power_on(host);
            self.start_unit(host);
        }
    }

    pub(super) fn other_operator(&mut self, host: usize) {
        let marker = Marker {
            run: RunId::from_parts(self.bastion_time(), 0x54321),
            who: OTHER.to_owned(),
            machine: "another".to_owned(),
            pid: 4711,
            pid_started: 1,
            since: self.bastion_time().to_string(),
            doing: "restart".to_owned(),
            unit: None,
        };
        self.hosts[host].marker = Some(marker);
    }

    /// The duration of this call, if changes are slow in this world.
    pub(super) fn slow_of(&self, call: &Call) -> Option<Duration> {
        let length = self.slow_changes?;
        match &call.to {
            CallTarget::Host { op, tag: Some(_), .. } if op.is_change() => Some(Duration::from_millis(length)),
            _ => None,
        }
    }
}

impl World {
    /// A detached change that takes `length`: it continues if the caller is killed in the middle.
    pub(super) async fn perform_slowly(&self, call: &Call, length: Duration) -> Result<Reply, CallError> {
        let CallTarget::Host { host, op, tag: Some(tag) } = &call.to else {
            return self.state().respond(call);
        };
        {
            let mut state = self.state();
            state.changes += 1;
            let at = state.changes;
            state.begin_job(host, op, tag, milliseconds(length))?;
            state.killed |= state.mishaps.iter().any(|(change, _, mishap)| *change == at && *mishap == Mishap::Killed);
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
        let place = state.find(host);
        let ended = place.map(|place| state.detached(place, tag));
        state.settle();
        drop(state);
        match ended {
            Some(DetachedState::Ended(ran)) if ran.code == 0 => Ok(Reply::Host(HostResponse::Done)),
            Some(DetachedState::Ended(ran)) => Err(refused(Fault::Refused, &op.description(), host, &ran.stderr)),
            other => Err(CallError::new(Fault::ConnectionLost, op.description(), host.clone(), format!("{other:?}"))),
        }
    }
}
