//! Reduces what was found on the hosts to the state of each member.

use std::cmp::Reverse;

use super::sequence::Impasse;
use super::states::{Backup, Data, MemberState, Process, Reach, Role, Service, Situation};
use crate::cluster::host::{ClusterConfig, Host};
use crate::cluster::member::{Id, Member};
use crate::cluster::observed::{MemberSeen, Standing, Symptom};
use crate::host::service::{Absence, ServiceSeen};
use crate::observe::losses::Lost;
use crate::observe::record::LastKnown;
use crate::op::copy::{CopySeen, MemberRole};
use crate::procedures::recovery::assess::{Assessment, BackupStanding, Copies, choose_history};
use crate::procedures::recovery::menu::{BackupFound, Findings};
use crate::step::explain::{Reason, explain, hangs};
use crate::step::peer_links::configured_url;

/// With less free space than this, etcd exits when it starts its next WAL file.
const WAL_SEGMENT: u64 = 64_000_000;

/// What the operator has decided.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Goal {
    pub dead: Vec<String>,
    /// The number of voters that the inventory declares, or 0.
    pub declared: usize,
}

impl Situation {
    /// `assessment` must leave out the hosts that are declared dead.
    pub fn of(
        cluster: &ClusterConfig,
        (found, assessment): (&Findings, &Assessment<'_>),
        (backups, record): (&[BackupFound], Option<&LastKnown>),
        goal: &Goal,
    ) -> Result<Self, Impasse> {
        let backup = best_backup(backups);
        let service = service(cluster, found, assessment, backup, record)?;
        let observed = &found.evidence.observed;
        let on_disk = || assessment.survivor().or_else(|| assessment.copy_to_restore())?.1.cluster;
        let id = if service == Service::Down { on_disk() } else { observed.cluster_id };
        let reading = Reading { cluster, found, assessment, copies: assessment.copies(), goal, service, id };
        let listed = reading.members(backup, record);
        let mut members: Vec<MemberState> = listed.iter().map(|member| reading.state(member)).collect();
        let (former, spares) = reading.other_hosts(&members);
        members.extend(former);
        let rank = |member: &MemberState| reading.copies.on(&member.name).map(CopySeen::rank);
        let place = |member: &MemberState| cluster.hosts.iter().position(|host| host.name == member.name);
        members.sort_by_key(|member| (Reverse(rank(member)), place(member)));
        let kept = if service == Service::Up { None } else { reading.compare(&mut members) };
        let expected = assessment.expected_revision(id);
        let is_newest = |backup: &BackupFound| {
            let (revision, is_same) = (backup.revision.revision, backup.revision.cluster == id);
            is_same && kept.is_some_and(|kept| revision > kept || revision == kept && expected > kept)
        };
        if service != Service::Up {
            reading.check_old_data(kept.max(backup.map(|backup| backup.revision.revision)), record)?;
        }
        let can_start = !assessment.peer_urls_are_gone();
        Ok(Self {
            service,
            members,
            // Connections to peer URLs that no longer exist say nothing about the hosts.
            cuts: found.cuts.iter().filter(|_| can_start).cloned().collect(),
            spares,
            full: reading.full_hosts(),
            declared: goal.declared,
            backup: backup.map(|backup| Backup { name: backup.name.clone(), is_newest: is_newest(backup) }),
            can_start,
            can_force: !found.has_fixed_settings,
        })
    }
}

/// The newest snapshot of this cluster, unless it was taken after the cluster had restarted empty.
fn best_backup(backups: &[BackupFound]) -> Option<&BackupFound> {
    let usable = backups.iter().filter(|backup| !backup.v2 && backup.doubt.is_none());
    usable.min_by_key(|backup| (backup.revision.revision <= 1, backup.revision.standing == BackupStanding::Earlier))
}

fn service(
    cluster: &ClusterConfig,
    found: &Findings,
    assessment: &Assessment<'_>,
    backup: Option<&BackupFound>,
    record: Option<&LastKnown>,
) -> Result<Service, Impasse> {
    let (evidence, observed) = (&found.evidence, &found.evidence.observed);
    if !observed.quorum_proved {
        if observed.leader.is_some() || evidence.login_failure.is_some() {
            return Err(Impasse::Unsettled);
        }
        return if assessment.has_rival_clusters() { Err(Impasse::SeveralClusters) } else { Ok(Service::Down) };
    }
    let is_replaced = evidence.findings().any(|finding| matches!(finding.lost, Lost::Cluster { .. }));
    if is_replaced || evidence.separate.iter().any(|separate| separate.twin) {
        return Err(Impasse::Disputed);
    }
    let had_keys =
        |backup: &BackupFound| backup.revision.cluster == observed.cluster_id && backup.revision.revision > 1;
    let is_emptied = observed.read_revision.is_some_and(|revision| revision <= 1) && backup.is_some_and(had_keys);
    Ok(if is_emptied || found.revision_drop(cluster, record).is_some() { Service::RolledBack } else { Service::Up })
}

struct Reading<'a> {
    cluster: &'a ClusterConfig,
    found: &'a Findings,
    assessment: &'a Assessment<'a>,
    copies: Copies<'a>,
    goal: &'a Goal,
    service: Service,
    /// The cluster that is recovered. `None`: no data directory names it.
    id: Option<Id>,
}

impl Reading<'_> {
    /// The member list of the cluster that serves, or else that of the newest source.
    fn members(&self, backup: Option<&BackupFound>, record: Option<&LastKnown>) -> Vec<Member> {
        let known = self.found.known(record).members;
        if self.service == Service::Up {
            return known;
        }
        let survivor = self.assessment.survivor().map(|(_, copy)| copy.members.clone());
        let on_disk = survivor.unwrap_or_else(|| self.assessment.newest_members().to_vec());
        let in_backup = backup.map(|backup| backup.members.clone()).unwrap_or_default();
        [on_disk, known, in_backup].into_iter().find(|members| !members.is_empty()).unwrap_or_default()
    }

    fn state(&self, member: &Member) -> MemberState {
        let observed = &self.found.evidence.observed;
        let by_id = observed.by_id(member.id);
        let host = by_id.and_then(|row| row.host.as_deref());
        let host = host.or_else(|| Some(self.cluster.host_of_member(member)?.name.as_str()));
        let row = by_id.or_else(|| observed.on_host(host?));
        let role = match member {
            Member { learner: true, .. } => Role::Learner,
            _ if member.started() => Role::Voter,
            _ => Role::Unstarted,
        };
        let serves = self.service != Service::Down && by_id.is_some_and(|row| row.standing == Standing::Healthy);
        let Some(host) = host else {
            let process = if serves { Process::Serves } else { Process::Stopped };
            return MemberState {
                name: member.id.to_string(),
                reach: Reach::Unmanaged,
                process,
                data: Data::Absent,
                role,
            };
        };
        let process = if serves { Some(Process::Serves) } else { self.process(host, row) };
        MemberState {
            name: host.to_owned(),
            reach: if process.is_some() { self.reach(host, row) } else { Reach::Unmanaged },
            process: process.unwrap_or(Process::Waits),
            data: self.data(host, member.id),
            role,
        }
    }

    fn reach(&self, host: &str, row: Option<&MemberSeen>) -> Reach {
        if self.goal.dead.iter().any(|dead| dead == host) {
            return Reach::Dead;
        }
        let absence = self.found.services.get(host).and_then(ServiceSeen::absence);
        if matches!(absence, Some(Absence::NotInstalled | Absence::Reset)) {
            return Reach::Uninstalled;
        }
        if self.copies.on(host).is_some_and(|copy| copy.unit) {
            return Reach::Reachable;
        }
        let is_silent = self.copies.unread().iter().any(|unread| unread.host == host && unread.is_silent());
        let responds = |row: &MemberSeen| {
            row.standing != Standing::Unreachable || row.symptom() == Some(Symptom::ConnectionRefused)
        };
        if is_silent && !row.is_some_and(responds) { Reach::Unreachable } else { Reach::Unmanaged }
    }

    /// The process of a member that does not serve. `None`: etcd runs, but cannot be queried from here.
    fn process(&self, host: &str, row: Option<&MemberSeen>) -> Option<Process> {
        let Some(service) = self.found.services.get(host) else { return Some(Process::Stopped) };
        let may_lift_fence =
            || self.service == Service::Down && self.assessment.start().unfenced.iter().any(|one| one == host);
        Some(match row {
            _ if service.fenced && !may_lift_fence() => Process::Fenced,
            _ if service.is_restarting() || service.has_just_crashed() => Process::Crashes,
            _ if service.main_pid.is_none() => Process::Stopped,
            Some(row) if hangs(row, service) => Process::Hangs,
            Some(row) if row.standing != Standing::Unreachable => Process::Waits,
            _ if service.active == "activating" => Process::Waits,
            _ => return None,
        })
    }

    /// The state of the data before it is compared with that of the other members.
    fn data(&self, host: &str, member: Id) -> Data {
        let Some(copy) = self.copies.on(host).filter(|copy| copy.there) else { return Data::Absent };
        let service = self.found.services.get(host);
        let is_rejected = service.is_some_and(|service| {
            let reason = explain(service, false).map(|why| why.reason);
            service.lost_files().is_some() || matches!(reason, Some(Reason::DataLost | Reason::DatabaseCorrupt))
        });
        match copy {
            _ if !self.is_own(copy) || copy.member.is_some_and(|own| own != member) => Data::Foreign,
            _ if copy.part == MemberRole::Removed => Data::Foreign,
            _ if is_rejected || !copy.intact() => Data::Damaged,
            CopySeen { unread: Some(_), .. } => Data::Unverified,
            _ => Data::Current,
        }
    }

    /// A database that needs its WAL cannot leave a full disk, so etcd must be tried there.
    fn full_hosts(&self) -> Vec<String> {
        let is_full = |service: &ServiceSeen| service.data_disk.as_ref().is_some_and(|disk| disk.free < WAL_SEGMENT);
        let is_bound = |host: &str| self.copies.on(host).is_some_and(CopySeen::is_restored_with_log);
        let full = self.found.services.iter().filter(|(host, service)| is_full(service) && !is_bound(host));
        full.map(|(host, _)| host.clone()).collect()
    }

    /// A copy whose WAL cannot be read does not name its cluster.
    fn is_own(&self, copy: &CopySeen) -> bool {
        copy.cluster.zip(self.id).is_none_or(|(own, id)| own == id)
    }

    /// Marks the stale voters, and a database that is ahead of all voters. Returns the highest revision that is usable.
    fn compare(&self, members: &mut [MemberState]) -> Option<u64> {
        let copy = |member: &MemberState| self.copies.on(&member.name);
        let voters: Vec<&CopySeen> = members.iter().filter(|member| member.can_survive()).filter_map(copy).collect();
        let is_ahead = |database: &CopySeen| {
            voters.iter().all(|voter| {
                let has_later_entries =
                    database.consistent_index > voter.committed() && database.revision > voter.revision;
                database.revision > voter.reaches() || has_later_entries
            })
        };
        let others = members.iter().enumerate().filter(|(_, member)| {
            member.reach == Reach::Reachable && !member.can_survive() && member.data != Data::Foreign
        });
        let databases = others.filter_map(|(at, member)| Some((at, copy(member)?)));
        let databases = databases.filter(|(_, copy)| copy.sound_database && copy.revision > 1 && is_ahead(copy));
        let database = databases.max_by_key(|(_, copy)| copy.revision);
        let sources = || voters.iter().copied().chain(database.map(|(_, copy)| copy));
        let kept =
            voters.iter().map(|voter| voter.reaches().max(1)).chain(database.map(|(_, copy)| copy.revision)).max();
        let revision = sources().map(|copy| copy.revision).max().unwrap_or_default();
        let committed = sources().map(CopySeen::committed).max().unwrap_or_default();
        let expected = self.assessment.expected_revision(self.id);
        let served = self.found.evidence.observed.read_revision.unwrap_or_default();
        let is_stale = |member: &MemberState, copy: &CopySeen| match self.service {
            // The members that serve have a log of their own, so only revisions can be compared.
            Service::RolledBack => member.process == Process::Serves || copy.reaches() <= served,
            _ => copy.last_index < committed || copy.revision.max(1) + copy.unapplied < revision.max(expected),
        };
        for member in members.iter_mut().filter(|member| member.is_intact()) {
            if copy(member).is_some_and(|copy| is_stale(member, copy)) {
                member.data = Data::Stale;
            }
        }
        if let Some((at, _)) = database.filter(|(_, copy)| copy.revision > served) {
            members[at].data = Data::DatabaseOnly;
        }
        kept.max((self.service == Service::RolledBack).then_some(served))
    }

    /// Refuses if directories that were moved aside have more than the revision `kept`.
    fn check_old_data(&self, kept: Option<u64>, record: Option<&LastKnown>) -> Result<(), Impasse> {
        let id = self.id.or_else(|| record?.cluster_id);
        let old = self.assessment.old_data(id, |_| true);
        let mut directories = old.iter().flat_map(|found| &found.directories);
        if !directories.any(|(_, old)| Some(old.stored_revision()) > kept) {
            return Ok(());
        }
        if !self.copies.read.iter().any(|(_, copy)| copy.is_restored_by_hand()) {
            return Err(Impasse::SetAside);
        }
        let options = [("the restore", "--start"), ("the old directories", "--put-back")];
        Err(Impasse::Histories(choose_history(
            options.map(|(label, flag)| (label.to_owned(), format!("etcdops recover {flag}"))),
        )))
    }

    /// The hosts without a member that can take one: those of former members, and spare hosts.
    fn other_hosts(&self, members: &[MemberState]) -> (Vec<MemberState>, Vec<String>) {
        let services = &self.found.services;
        let versions: Vec<_> = members.iter().filter_map(|member| services.get(&member.name)?.version).collect();
        // A started member without a known host may run on any of them.
        let is_placed =
            |member: &MemberState| member.role == Role::Unstarted || self.cluster.host(&member.name).is_some();
        let is_free = |host: &&Host| members.iter().all(|member| member.name != host.name && is_placed(member));
        let mut hosts: Vec<&Host> = self.cluster.hosts.iter().filter(is_free).collect();
        hosts.sort_by_key(|host| host.client_url.as_ref().is_none_or(|url| !self.cluster.endpoints.contains(url)));
        let (mut former, mut spares) = (Vec::new(), Vec::new());
        for Host { name, peer_url, .. } in hosts {
            let (Some(copy), Some(service)) = (self.copies.on(name), services.get(name)) else { continue };
            let has_version = service.version.is_none_or(|own| versions.is_empty() || versions.contains(&own));
            if !service.exists || !has_version || peer_url.is_none() && configured_url(service).is_none() {
                continue;
            }
            if copy.there && copy.cluster.is_some() && copy.cluster == self.id || self.assessment.is_superseded_on(name)
            {
                let process = if service.is_active() { Process::Crashes } else { Process::Stopped };
                let (name, reach) = (name.clone(), Reach::Reachable);
                former.push(MemberState { name, reach, process, data: Data::Foreign, role: Role::Removed });
            } else if service.proved_stopped() {
                spares.push(name.clone());
            }
        }
        (former, spares)
    }
}
