//! The planner: maps a [`Situation`] to the work that regains quorum, repairs the members and grows the cluster back.

use super::states::{Data, MemberState, Process, Reach, Role, Service, Situation};
use crate::cluster::model::needed;
use crate::procedures::recovery::assess::text::Explanation;

/// How the cluster gets its quorum.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Quorum {
    #[default]
    Kept,
    /// The intact voters are started. `newest` has the current member list.
    Start {
        newest: String,
    },
    Survivor(String),
    /// All voters are restored from the database on this host.
    Database(String),
    Backup(String),
}

/// Why the cluster does not reach full strength.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Gap {
    /// These hosts are not declared dead.
    Unreachable(Vec<String>),
    Unmanaged(Vec<String>),
    /// These hosts cannot connect to the others.
    CutOff(Vec<String>),
    DiskFull(Vec<String>),
    /// etcd runs there with intact data, and is unhealthy for another reason.
    Unhealthy(Vec<String>),
    /// This number of further hosts is needed.
    Hosts(usize),
}

/// Why there is no sequence.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Impasse {
    /// These hosts may have newer data, and are not declared dead.
    Unreachable(Vec<String>),
    Unmanaged(Vec<String>),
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
    /// The hosts with writes of a history that has ended. They are fenced and backed up.
    pub save: Vec<String>,
    pub quorum: Quorum,
    /// The hosts whose data must not count toward a quorum. They are fenced before quorum is regained.
    pub overrule: Vec<String>,
    /// The hosts on which a hung process is stopped. They are also in `start`.
    pub restart: Vec<String>,
    pub start: Vec<String>,
    pub remove: Vec<String>,
    pub promote: Vec<String>,
    pub join: Vec<String>,
    /// Members that still serve, but could not start again. Each is removed and joins again before the next one.
    pub replace: Vec<String>,
    /// The voters that serve in the end.
    pub voters: Vec<String>,
    /// Those of them that are on spare hosts.
    pub spares: Vec<String>,
    /// The hosts that lose their member.
    pub departed: Vec<String>,
    /// The hosts whose damaged data may be newer than the backup that is restored.
    pub salvageable: Vec<String>,
    /// The number of voters at full strength.
    pub size: usize,
    pub gaps: Vec<Gap>,
}

impl Sequence {
    pub fn of(situation: &Situation) -> Result<Self, Impasse> {
        let mut sequence = match situation.service {
            Service::Up => revive(situation),
            Service::Down => start(situation)?.map_or_else(|| rebuild(situation), Ok)?,
            Service::RolledBack => rebuild(situation)?,
        };
        sequence.spares = situation.spares.iter().filter(|host| sequence.voters.contains(host)).cloned().collect();
        Ok(sequence)
    }

    /// Whether there is nothing to do but the backup.
    pub fn is_empty(&self) -> bool {
        let work = [&self.save, &self.start, &self.remove, &self.promote, &self.join, &self.replace];
        self.quorum == Quorum::Kept && work.iter().all(|hosts| hosts.is_empty())
    }
}

impl Situation {
    fn names(&self, wanted: impl Fn(&MemberState) -> bool) -> Vec<String> {
        let mut names: Vec<String> =
            self.members.iter().filter(|member| wanted(member)).map(|member| member.name.clone()).collect();
        names.sort();
        names
    }

    /// An unstarted voter without a host is a leftover, and does not raise the size.
    fn size(&self) -> usize {
        let counts = |member: &&MemberState| member.votes() && !is_leftover(member);
        self.members.iter().filter(counts).count().max(self.declared)
    }

    /// The hosts that can take a new member: those of `members`, then those of former members, then spare hosts.
    fn free_hosts(&self, members: &[String]) -> Vec<String> {
        let removed = self.names(|member| member.role == Role::Removed && member.reach == Reach::Reachable);
        [members, &removed, &self.spares].concat()
    }

    /// Adds hosts to `voters` until there are `size`. Returns the added hosts, and those that were skipped.
    fn fill(&self, voters: &mut Vec<String>, hosts: Vec<String>, size: usize) -> (Vec<String>, Vec<String>) {
        let (mut added, mut skipped) = (Vec::new(), Vec::new());
        for host in hosts {
            if voters.len() >= size {
                break;
            } else if !self.full.contains(&host) && voters.iter().all(|voter| self.are_linked(voter, &host)) {
                voters.push(host.clone());
                added.push(host);
            } else {
                skipped.push(host);
            }
        }
        (added, skipped)
    }
}

fn is_leftover(member: &MemberState) -> bool {
    member.role == Role::Unstarted && member.reach == Reach::Unmanaged
}

/// The cluster has quorum. Voters with intact data are started again.
fn revive(situation: &Situation) -> Sequence {
    let is_down =
        |member: &MemberState| member.can_start() && !matches!(member.process, Process::Serves | Process::Waits);
    let serves = |member: &MemberState| member.role == Role::Voter && member.process == Process::Serves;
    let mut sequence = Sequence {
        restart: situation.names(|member| is_down(member) && member.process == Process::Hangs),
        start: situation.names(is_down),
        voters: situation.names(|member| is_down(member) || serves(member)),
        ..Sequence::default()
    };
    repair(situation, &mut sequence);
    if sequence.voters.len() > 1 && !sequence.gaps.iter().any(|gap| !matches!(gap, Gap::Hosts(_))) {
        let is_doomed = |member: &MemberState| member.reach == Reach::Reachable && member.data == Data::Damaged;
        sequence.replace = situation.names(|member| serves(member) && is_doomed(member));
    }
    sequence
}

/// Regains quorum without loss, if enough intact voters can reach one that has all data. Stale voters must be too few
/// to elect each other.
fn start(situation: &Situation) -> Result<Option<Sequence>, Impasse> {
    let needed = needed(situation.members.iter().filter(|member| member.votes()).count());
    let group = |leader: &MemberState| {
        situation.names(|member| member.can_start() && situation.are_linked(&leader.name, &member.name))
    };
    let mut current = situation.members.iter().filter(|member| member.can_start() && member.data != Data::Stale);
    let stale = situation.names(|member| member.can_start() && member.data == Data::Stale);
    let found = current.find(|leader| group(leader).len() >= needed);
    let Some(leader) = found.filter(|_| situation.can_start && stale.len() < needed) else { return Ok(None) };
    let voters = group(leader);
    if situation.names(|member| voters.contains(&member.name) && member.process != Process::Waits).is_empty() {
        return Err(Impasse::NoLeader(voters));
    }
    let mut sequence = Sequence {
        quorum: Quorum::Start { newest: leader.name.clone() },
        // A member that has lost its data would vote under its old ID.
        overrule: situation.names(|member| is_lost(member) && member.reach == Reach::Reachable),
        restart: situation.names(|member| voters.contains(&member.name) && member.process == Process::Hangs),
        start: voters.clone(),
        voters,
        ..Sequence::default()
    };
    repair(situation, &mut sequence);
    Ok(Some(sequence))
}

/// Whether the member cannot return as it is. A learner that is down has nothing that is worth keeping.
fn is_lost(member: &MemberState) -> bool {
    let is_unusable = match member.reach {
        Reach::Dead | Reach::Uninstalled => true,
        Reach::Reachable => !member.can_start(),
        Reach::Unreachable => false,
        Reach::Unmanaged => is_leftover(member),
    };
    is_unusable && member.role != Role::Removed && member.process != Process::Serves
}

/// Completes a sequence whose `voters` have quorum: removes lost members, promotes learners, and fills the free places.
fn repair(situation: &Situation, sequence: &mut Sequence) {
    sequence.size = situation.size();
    let voters = sequence.voters.clone();
    let stays_down = |member: &MemberState| {
        let is_up = voters.contains(&member.name) || member.role == Role::Learner && member.process == Process::Serves;
        !is_up && !is_lost(member) && member.role != Role::Removed
    };
    let down = |reach: Reach| situation.names(|member| stays_down(member) && member.reach == reach);
    let is_cut_off = |host: &String| voters.iter().any(|voter| !situation.are_linked(voter, host));
    let (cut_off, unhealthy) = down(Reach::Reachable).into_iter().partition(is_cut_off);
    sequence.add_gap(Gap::Unreachable, down(Reach::Unreachable));
    sequence.add_gap(Gap::Unmanaged, down(Reach::Unmanaged));
    sequence.add_gap(Gap::CutOff, cut_off);
    sequence.add_gap(Gap::Unhealthy, unhealthy);
    // Most etcd versions accept no new member while another one is down.
    if !sequence.gaps.is_empty() {
        return;
    }
    sequence.remove = situation.names(is_lost);
    sequence.promote = situation.names(|member| member.role == Role::Learner && member.process == Process::Serves);
    sequence.voters.extend(sequence.promote.iter().cloned());
    let rejoins = |member: &MemberState| is_lost(member) && member.reach == Reach::Reachable;
    // Somebody has begun to add these, so they join even if the cluster grows.
    let learners = situation.names(|member| rejoins(member) && member.role == Role::Learner);
    sequence.size = sequence.size.max(sequence.voters.len() + learners.len());
    let hosts = situation.free_hosts(&[learners, situation.names(|member| rejoins(member) && member.votes())].concat());
    let (join, skipped) = situation.fill(&mut sequence.voters, hosts, sequence.size);
    let must_stop = |member: &MemberState| member.role == Role::Removed && member.process != Process::Stopped;
    sequence.remove.extend(situation.names(|member| must_stop(member) && join.contains(&member.name)));
    sequence.join = join;
    sequence.close(situation, skipped);
}

/// Builds a new cluster from the newest source.
fn rebuild(situation: &Situation) -> Result<Sequence, Impasse> {
    let may_be_newer = |reach: Reach| situation.names(|member| member.role == Role::Voter && member.reach == reach);
    let quorum = source(situation);
    if quorum == Err(Impasse::Disputed) {
        return Err(Impasse::Disputed);
    }
    let (unmanaged, unreachable) = (may_be_newer(Reach::Unmanaged), may_be_newer(Reach::Unreachable));
    if !unmanaged.is_empty() {
        return Err(Impasse::Unmanaged(unmanaged));
    }
    if !unreachable.is_empty() {
        return Err(Impasse::Unreachable(unreachable));
    }
    let mut sequence = Sequence { quorum: quorum?, size: situation.size(), ..Sequence::default() };
    let reachable =
        |wanted: fn(&MemberState) -> bool| situation.names(|member| member.reach == Reach::Reachable && wanted(member));
    if matches!(sequence.quorum, Quorum::Backup(_)) {
        sequence.salvageable = reachable(|member| member.data == Data::Damaged);
    }
    let mut hosts = [reachable(MemberState::votes), reachable(|member| member.role == Role::Learner)].concat();
    if let Quorum::Survivor(survivor) = &sequence.quorum {
        hosts.retain(|host| host != survivor);
        sequence.overrule = hosts.clone();
        sequence.voters.push(survivor.clone());
    } else {
        // Any group of hosts can be restored, so the largest is taken.
        let links =
            |host: &String| situation.members.iter().filter(|other| situation.are_linked(host, &other.name)).count();
        hosts.sort_by_key(|host| std::cmp::Reverse(links(host)));
    }
    let (_, skipped) = situation.fill(&mut sequence.voters, situation.free_hosts(&hosts), sequence.size);
    if sequence.voters.is_empty() {
        return Err(Impasse::NoHost);
    }
    sequence.close(situation, skipped);
    Ok(sequence)
}

/// The source with the newest data.
fn source(situation: &Situation) -> Result<Quorum, Impasse> {
    let find = |wanted: fn(&MemberState) -> bool| {
        let usable = |member: &&MemberState| member.reach == Reach::Reachable && member.process != Process::Serves;
        situation.members.iter().filter(usable).find(|member| wanted(member))
    };
    let database = find(|member| member.data == Data::DatabaseOnly);
    // The voters that serve older data are stale, so another stale one is no gain.
    let survivor = find(MemberState::can_survive)
        .filter(|survivor| situation.service == Service::Down || survivor.data != Data::Stale);
    let hosts = [situation.names(|member| member.reach == Reach::Reachable), situation.spares.clone()].concat();
    let has_room_elsewhere = hosts.iter().any(|host| !situation.full.contains(host));
    let can_rebuild = |member: &MemberState| {
        situation.can_force && situation.can_start && !(situation.full.contains(&member.name) && has_room_elsewhere)
    };
    match (&situation.backup, database, survivor) {
        (Some(backup), ..) if backup.is_newest => Ok(Quorum::Backup(backup.name.clone())),
        (_, Some(member), _) => Ok(Quorum::Database(member.name.clone())),
        (_, _, Some(member)) if can_rebuild(member) => Ok(Quorum::Survivor(member.name.clone())),
        (_, _, Some(member)) => Ok(Quorum::Database(member.name.clone())),
        _ if situation.service == Service::RolledBack => Err(Impasse::Disputed),
        (Some(backup), ..) => Ok(Quorum::Backup(backup.name.clone())),
        (None, ..) => Err(Impasse::NoData),
    }
}

impl Sequence {
    fn add_gap(&mut self, gap: fn(Vec<String>) -> Gap, hosts: Vec<String>) {
        self.gaps.extend((!hosts.is_empty()).then(|| gap(hosts)));
    }

    /// Notes what is missing once the voters are chosen. `skipped`: the hosts that could not get a member.
    fn close(&mut self, situation: &Situation, skipped: Vec<String>) {
        self.voters.sort();
        let had_host = |member: &MemberState| member.role != Role::Removed && member.reach != Reach::Unmanaged;
        self.departed = situation.names(|member| had_host(member) && !self.voters.contains(&member.name));
        if self.voters.len() < self.size {
            let (full, cut_off) = skipped.into_iter().partition(|host| situation.full.contains(host));
            self.add_gap(Gap::DiskFull, full);
            self.add_gap(Gap::CutOff, cut_off);
            self.gaps.push(Gap::Hosts(self.size - self.voters.len()));
        }
    }
}
