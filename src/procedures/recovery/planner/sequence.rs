//! Completes a method that regains quorum with the work that repairs the members and grows the cluster back.

use std::cmp::Reverse;

use super::states::{Data, MemberCondition, Process, Reach, Role, Service, Situation};
use super::{Basis, Goal, HostFault};
use crate::base::sort::StableSort;
use crate::procedures::recovery::assess::Loss;
use crate::procedures::recovery::assess::text::Explanation;
use crate::procedures::recovery::method::Method;
use crate::procedures::recovery::steps::recovery_full::{FullSequence, QuorumSource};
use crate::step::briefing::NextStep;

/// Why the cluster does not reach full strength.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Gap {
    /// These hosts are not declared dead.
    Unreachable(Vec<String>),
    Unmanaged(Vec<String>),
    /// These hosts cannot connect to the others.
    CutOff(Vec<String>),
    DiskFull(Vec<HostFault>),
    Faulty(Vec<HostFault>),
    /// etcd runs there with intact data, and is unhealthy for another reason.
    Unhealthy(Vec<String>),
    /// This number of further hosts is needed.
    Hosts(usize),
}

impl Gap {
    /// The faults of hosts whose repair closes the gap.
    pub fn faults(&self) -> &[HostFault] {
        match self {
            Self::DiskFull(faults) | Self::Faulty(faults) => faults,
            _ => &[],
        }
    }
}

/// Why there is no sequence.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Impasse {
    /// These hosts may have newer data, and are not declared dead.
    Unreachable(Vec<String>),
    Unmanaged(Vec<String>),
    /// The operator must repair these hosts or abandon them.
    Faulty(Vec<HostFault>),
    /// A quorum runs on these hosts and is connected, but elects no leader.
    NoLeader(Vec<String>),
    /// No data directory is usable, and there is no backup.
    NoData,
    NoHost,
    /// The cluster serves, and only the operator can tell which data is correct.
    Disputed,
    /// A member has a leader, but no read succeeds.
    Unsettled,
    SeveralClusters,
    /// Data that was moved aside is newer than all other sources.
    SetAside,
    /// Only the operator can choose between the histories.
    Histories(Explanation),
}

/// The work of one full recovery. Its fields are in the order in which the work is done.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Sequence {
    /// The hosts that respond in place of the cluster with the newest data. They are fenced in a run of their own, and
    /// the rest is then planned again.
    pub fence_first: Vec<String>,
    /// The hosts with writes of a history that has ended. They are fenced and backed up.
    pub save: Vec<String>,
    /// The started hosts whose data could not be compared with that of the serving cluster, which overwrites it.
    pub overwritten: Vec<String>,
    /// The hosts on which `force-new-cluster` is left from an interrupted recovery.
    pub unforce: Vec<String>,
    /// How the cluster regains quorum. `None`: it has quorum.
    pub method: Option<Method>,
    /// The host whose data that method keeps.
    pub source: Option<String>,
    /// The hosts whose data must not count toward a quorum. They are fenced before quorum is regained.
    pub overrule: Vec<String>,
    /// The hosts on which a hung process is stopped. They are also in `start`.
    pub restart: Vec<String>,
    pub start: Vec<String>,
    /// The hosts in `start` on which etcd already runs, and waits for quorum.
    pub waiting: Vec<String>,
    pub remove: Vec<String>,
    /// The database has reached its quota.
    pub defragment: bool,
    pub promote: Vec<String>,
    pub join: Vec<String>,
    /// Members that serve on abandoned hosts. They are removed after their successors have joined.
    pub retire: Vec<String>,
    /// Members that still serve, but could not start again. Each is removed and joins again before the next one.
    pub replace: Vec<String>,
    /// The voters that serve in the end.
    pub voters: Vec<String>,
    /// Those of them that are on spare hosts.
    pub spares: Vec<String>,
    /// The hosts that lose their member.
    pub departed: Vec<String>,
    /// The faults of those hosts.
    pub abandoned: Vec<HostFault>,
    /// All faulty hosts that get no member. Their disks are not written to.
    pub without: Vec<String>,
    /// The hosts that are used although a run has just failed there.
    pub retried: Vec<HostFault>,
    /// An earlier recovery has yet to be closed.
    pub is_unfinished: bool,
    pub loss: Loss,
    /// The hosts whose damaged data may be newer than the backup that is restored.
    pub salvageable: Vec<String>,
    /// The number of voters at full strength.
    pub size: usize,
    pub gaps: Vec<Gap>,
}

impl Sequence {
    /// `method`: the best one that regains quorum, if there is one.
    pub(super) fn of(situation: &Situation, method: Option<&Method>) -> Result<Self, Impasse> {
        let mut sequence = match (situation.service, method, situation.find_start_group()) {
            (Service::Up, ..) => plan_with_quorum(situation),
            (_, Some(Method::Start), Some((newest, voters))) => plan_start(situation, newest, voters)?,
            _ => plan_new_cluster(situation, method)?,
        };
        if sequence.voters.is_empty() {
            return Err(Impasse::NoHost);
        }

        sequence.spares = situation.spares.iter().filter(|host| sequence.voters.contains(host)).cloned().collect();
        sequence.abandoned = situation.list_faults_on(&sequence.departed);

        sequence.without = [situation.names(MemberCondition::is_managed), situation.spares.clone()].concat();
        sequence.without.retain(|host| situation.is_blocked(host) && !sequence.voters.contains(host));

        sequence.retried = situation.list_faults_on(&sequence.voters);
        sequence.retried.retain(|fault| fault.basis == Basis::FailedRun);

        Ok(sequence)
    }

    /// Whether there is nothing to do but the backup.
    pub fn is_empty(&self) -> bool {
        let work = [
            &self.fence_first,
            &self.save,
            &self.unforce,
            &self.start,
            &self.remove,
            &self.promote,
            &self.join,
            &self.retire,
            &self.replace,
        ];
        if self.method.is_some() || work.iter().any(|hosts| !hosts.is_empty()) {
            return false;
        }

        let has_cleanup = self.defragment || self.is_unfinished;
        !has_cleanup || self.has_members_down()
    }

    /// Whether some members stay down, which prevents all work but a start.
    fn has_members_down(&self) -> bool {
        !self.gaps.is_empty() && !matches!(self.gaps.last(), Some(Gap::Hosts(_)))
    }

    /// A full database stays full while members are down.
    pub(super) fn will_defragment(&self) -> bool {
        self.defragment && !self.has_members_down()
    }

    pub fn replaces_cluster(&self) -> bool {
        !matches!(self.method, None | Some(Method::Start))
    }

    /// The parameter `sequence` of the runbook `recover-full`.
    pub fn to_parameter(&self, goal: &Goal) -> FullSequence {
        let (quorum, source) = match &self.method {
            None => (QuorumSource::Kept, None),
            Some(Method::Start) => (QuorumSource::Start, self.source.clone()),
            Some(Method::Survivor(_)) => (QuorumSource::Survivor, self.source.clone()),
            Some(_) => (QuorumSource::Backup, None),
        };
        let advice = self.gaps.first().map(|gap| gap.advice(self.size, goal));

        FullSequence {
            quorum,
            source,
            voters: self.voters.clone(),
            unforce: self.unforce.clone(),
            save: self.save.clone(),
            overwritten: self.overwritten.clone(),
            overrule: self.overrule.clone(),
            restart: self.restart.clone(),
            start: self.start.clone(),
            remove: self.remove.clone(),
            defragment: self.will_defragment(),
            promote: self.promote.clone(),
            join: self.join.clone(),
            retire: self.retire.clone(),
            replace: self.replace.clone(),
            departed: self.departed.clone(),
            spares: self.spares.clone(),
            warnings: self.warnings(),
            advice: advice.map(|advice| NextStep::new(advice.format_lead(), &advice.command)),
        }
    }
}

/// The outcome of filling the free places of a cluster.
#[derive(Default)]
struct Filled {
    added: Vec<String>,
    /// The hosts that cannot get a member.
    skipped: Vec<String>,
}

impl Situation {
    /// The number of voters at full strength.
    fn size(&self) -> usize {
        let counts = |member: &&MemberCondition| member.votes() && !is_leftover(member);
        self.members.iter().filter(counts).count().max(self.declared)
    }

    /// The hosts that can take a new member: those of `members`, then those of former members, then spare hosts.
    fn free_hosts(&self, members: &[String]) -> Vec<String> {
        let removed = self.names(|member| member.role == Role::Removed && member.is_managed());
        [members, &removed, &self.spares].concat()
    }

    /// Adds hosts to `voters` until there are `size`.
    fn fill(&self, voters: &mut Vec<String>, hosts: Vec<String>, size: usize) -> Filled {
        let mut filled = Filled::default();
        for host in hosts {
            if voters.len() >= size {
                break;
            }

            if self.can_join(&host, voters) {
                voters.push(host.clone());
                filled.added.push(host);
            } else {
                filled.skipped.push(host);
            }
        }
        filled
    }

    fn can_join(&self, host: &str, voters: &[String]) -> bool {
        !self.is_full(host) && !self.is_blocked(host) && self.is_linked_to_all(host, voters)
    }

    fn is_linked_to_all(&self, host: &str, voters: &[String]) -> bool {
        voters.iter().all(|voter| self.are_linked(voter, host))
    }

    /// The number of members that this host can exchange messages with.
    fn count_links(&self, host: &str) -> usize {
        self.members.iter().filter(|other| self.are_linked(host, &other.name)).count()
    }
}

/// An unstarted voter without a host is a leftover, and does not raise the size of the cluster.
fn is_leftover(member: &MemberCondition) -> bool {
    member.role == Role::Unstarted && member.reach == Reach::Unmanaged
}

/// Whether the member cannot return as it is. A learner that is down has nothing that is worth keeping.
pub(super) fn is_lost(member: &MemberCondition) -> bool {
    if member.role == Role::Removed || member.serves() {
        return false;
    }

    match member.reach {
        Reach::Dead | Reach::Uninstalled | Reach::Abandoned => true,
        Reach::Reachable => !member.can_start(),
        Reach::Unreachable | Reach::Faulty => false,
        Reach::Unmanaged => is_leftover(member),
    }
}

fn is_serving_learner(member: &MemberCondition) -> bool {
    member.role == Role::Learner && member.serves()
}

/// The cluster has quorum. Voters with intact data are started again.
fn plan_with_quorum(situation: &Situation) -> Sequence {
    let needs_start =
        |member: &MemberCondition| member.can_start() && !matches!(member.process, Process::Serves | Process::Waits);
    let is_serving_voter = |member: &MemberCondition| member.role == Role::Voter && member.serves();

    let mut sequence = Sequence {
        restart: situation.names(|member| needs_start(member) && member.process == Process::Hangs),
        start: situation.names(needs_start),
        voters: situation.names(|member| needs_start(member) || is_serving_voter(member)),
        ..Sequence::default()
    };
    sequence.repair_membership(situation);

    // A member is removed before it joins again, so other voters must serve in the meantime.
    if sequence.voters.len() > 1 && !sequence.has_members_down() {
        sequence.replace = situation.names(|member| {
            let could_not_restart = member.reach == Reach::Reachable && member.data == Data::Damaged;
            is_serving_voter(member) && could_not_restart && !situation.is_blocked(&member.name)
        });
    }
    sequence
}

/// Regains quorum by starting `voters`. `newest` has the current member list.
fn plan_start(situation: &Situation, newest: &MemberCondition, voters: Vec<String>) -> Result<Sequence, Impasse> {
    let is_voter = |member: &MemberCondition| voters.contains(&member.name);

    // A start changes nothing if all of them run already.
    let are_all_waiting =
        situation.members.iter().filter(|member| is_voter(member)).all(|member| member.process == Process::Waits);
    if are_all_waiting {
        return Err(Impasse::NoLeader(voters));
    }

    // A member that has lost its data would vote under its old ID.
    let must_not_vote = |member: &MemberCondition| is_lost(member) || (member.votes() && !member.is_intact());
    // A former member that still runs would respond with its outdated member list.
    let is_outdated = |member: &MemberCondition| member.role == Role::Removed && member.process != Process::Stopped;

    let mut sequence = Sequence {
        method: Some(Method::Start),
        source: Some(newest.name.clone()),
        overrule: situation.names(|member| member.is_managed() && (must_not_vote(member) || is_outdated(member))),
        restart: situation.names(|member| is_voter(member) && member.process == Process::Hangs),
        start: voters.clone(),
        waiting: situation.names(|member| is_voter(member) && member.process == Process::Waits),
        voters,
        ..Sequence::default()
    };
    sequence.repair_membership(situation);
    Ok(sequence)
}

/// Builds a new cluster with this method.
fn plan_new_cluster(situation: &Situation, method: Option<&Method>) -> Result<Sequence, Impasse> {
    if method.is_none() && situation.service == Service::RolledBack {
        return Err(Impasse::Disputed);
    }
    check_all_voters_settled(situation)?;
    let method = method.ok_or(Impasse::NoData)?;

    let mut sequence = Sequence { method: Some(method.clone()), size: situation.size(), ..Sequence::default() };
    if matches!(method, Method::Backup(_)) {
        sequence.salvageable = situation.names(|member| member.is_managed() && member.data == Data::Damaged);
    } else {
        sequence.source = method.source().map(str::to_owned);
    }

    // A follower that is ahead of its leader could not rejoin after the stop for a backup.
    let serving = situation.names(MemberCondition::serves);
    if sequence.source.as_ref().is_some_and(|source| serving.contains(source)) {
        sequence.fence_first = serving;
    }

    // The hosts of voters are preferred to those of learners.
    let mut hosts = situation.names(|member| member.reach == Reach::Reachable && member.votes());
    hosts.extend(situation.names(|member| member.reach == Reach::Reachable && member.role == Role::Learner));
    if let Method::Survivor(Some(survivor)) = method {
        hosts.retain(|host| host != survivor);
        sequence.overrule = situation.names(|member| member.is_managed() && member.name != *survivor);
        sequence.voters.push(survivor.clone());
    } else {
        // Any group of hosts can be restored, so the largest is taken.
        hosts.stable_sort_by_key(|host| (situation.has_closed_port(host), Reverse(situation.count_links(host))));
    }

    let filled = situation.fill(&mut sequence.voters, situation.free_hosts(&hosts), sequence.size);
    sequence.close(situation, filled.skipped);
    Ok(sequence)
}

/// Refuses a new cluster while a voter may have newer data, or is on a faulty host that is not abandoned.
fn check_all_voters_settled(situation: &Situation) -> Result<(), Impasse> {
    let voters_with = |reach: Reach| situation.names(|member| member.role == Role::Voter && member.reach == reach);

    let unmanaged = voters_with(Reach::Unmanaged);
    if !unmanaged.is_empty() {
        let mut hiding = situation.list_faults_on(&unmanaged);
        hiding.retain(|fault| fault.hides_data);
        return Err(if hiding.is_empty() { Impasse::Unmanaged(unmanaged) } else { Impasse::Faulty(hiding) });
    }

    let unreachable = voters_with(Reach::Unreachable);
    if !unreachable.is_empty() {
        return Err(Impasse::Unreachable(unreachable));
    }

    let is_kept =
        |member: &MemberCondition| member.votes() && member.reach != Reach::Abandoned && !situation.abandons_faulty;
    let faulty = situation.names(|member| is_kept(member) && situation.is_blocked(&member.name));
    if !faulty.is_empty() {
        return Err(Impasse::Faulty(situation.list_faults_on(&faulty)));
    }

    Ok(())
}

impl Sequence {
    /// Completes a sequence whose `voters` have quorum: removes lost members, promotes learners, and fills the free
    /// places.
    fn repair_membership(&mut self, situation: &Situation) {
        self.size = situation.size();

        // Most etcd versions accept no new member while another one is down.
        self.note_members_down(situation);
        if !self.gaps.is_empty() {
            return;
        }

        self.remove = situation.names(is_lost);
        self.promote = situation.names(is_serving_learner);
        self.retire = situation.names(|member| member.reach == Reach::Abandoned && member.serves());
        self.voters.extend(self.promote.iter().cloned());
        self.voters.retain(|host| !self.retire.contains(host));

        let rejoins = |member: &MemberCondition| is_lost(member) && member.reach == Reach::Reachable;
        let lost_voters = situation.names(|member| rejoins(member) && member.votes());
        // Somebody has begun to add these, so they join even if the cluster grows.
        let lost_learners = situation.names(|member| rejoins(member) && member.role == Role::Learner);
        self.size = self.size.max(self.voters.len() + lost_learners.len());

        let hosts = situation.free_hosts(&[lost_learners, lost_voters].concat());
        let Filled { added, skipped } = situation.fill(&mut self.voters, hosts, self.size);

        // A former member must be stopped before its host gets a new one.
        let must_stop = |member: &MemberCondition| member.role == Role::Removed && member.process != Process::Stopped;
        self.remove.extend(situation.names(|member| must_stop(member) && added.contains(&member.name)));
        self.join = added;

        self.close(situation, skipped);
    }

    /// Adds a gap for the members that neither serve afterwards nor may be removed.
    fn note_members_down(&mut self, situation: &Situation) {
        let voters = self.voters.clone();
        let stays_down = |member: &MemberCondition| {
            let is_up = voters.contains(&member.name) || is_serving_learner(member);
            !is_up && !is_lost(member) && member.role != Role::Removed
        };
        let down_with = |reach: Reach| situation.names(|member| stays_down(member) && member.reach == reach);
        let (unhealthy, cut_off) =
            down_with(Reach::Reachable).into_iter().partition(|host| situation.is_linked_to_all(host, &voters));

        self.add_gap(Gap::Unreachable, down_with(Reach::Unreachable));
        self.add_gap(Gap::Unmanaged, down_with(Reach::Unmanaged));
        self.add_gap(Gap::Faulty, situation.list_faults_on(&down_with(Reach::Faulty)));
        self.add_gap(Gap::CutOff, cut_off);
        self.add_gap(Gap::Unhealthy, unhealthy);
    }

    fn add_gap<T>(&mut self, gap: fn(Vec<T>) -> Gap, hosts: Vec<T>) {
        if !hosts.is_empty() {
            self.gaps.push(gap(hosts));
        }
    }

    /// Notes what is missing once the voters are chosen. `skipped`: the hosts that could not get a member.
    fn close(&mut self, situation: &Situation, skipped: Vec<String>) {
        self.voters.sort();

        let had_host = |member: &MemberCondition| member.role != Role::Removed && member.reach != Reach::Unmanaged;
        self.departed = situation.names(|member| had_host(member) && !self.voters.contains(&member.name));
        if self.voters.len() >= self.size {
            return;
        }

        let mut blocked = Vec::new();
        let mut full = Vec::new();
        let mut cut_off = Vec::new();
        for host in skipped {
            if situation.is_blocked(&host) {
                blocked.push(host);
            } else if let Some(fault) = situation.full.iter().find(|fault| fault.host == host) {
                let is_removed = self.remove.contains(&host);
                full.push(if is_removed { fault.after_removal() } else { fault.clone() });
            } else {
                cut_off.push(host);
            }
        }

        let mut faults = situation.list_faults_on(&blocked);
        faults.retain(|fault| fault.basis != Basis::Operator);
        faults.extend(situation.unfit_spares.iter().cloned());
        self.add_gap(Gap::Faulty, faults);
        self.add_gap(Gap::DiskFull, full);
        self.add_gap(Gap::CutOff, cut_off);
        self.gaps.push(Gap::Hosts(self.size - self.voters.len()));
    }
}
