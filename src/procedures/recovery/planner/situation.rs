//! Reduces what was found on the hosts to the state of each member.

use std::cmp::Reverse;

use super::states::{Data, MemberCondition, Process, Reach, Role, Service, Situation};
use super::{BackupFound, Basis, Findings, Goal, HostFault, Impasse, Planner};
use crate::cluster::host::{ClusterConfig, Host};
use crate::cluster::member::{Id, Member};
use crate::cluster::member_hosts::MemberHosts;
use crate::cluster::observed::{MemberHealth, MemberState, Symptom};
use crate::host::service::{Absence, ServiceState};
use crate::host::sightings::locate_members;
use crate::observe::losses::LossKind;
use crate::observe::record::LastKnown;
use crate::op::data_dir::{DataDirState, MemberRole};
use crate::procedures::membership::steps::service_unused::{has_no_client_data, is_separate_local_etcd};
use crate::procedures::recovery::assess::{Assessment, DataDirs};
use crate::step::explain::{Reason, explain, is_hung};
use crate::step::peer_links::configured_url;

/// With less free space than this, etcd exits when it starts its next WAL file.
const WAL_SEGMENT: u64 = 64_000_000;

impl Situation {
    /// `assessment` must leave out the hosts that are declared dead.
    pub(super) fn of(
        planner: Planner<'_>,
        assessment: &Assessment<'_>,
        faults: &[HostFault],
        abandons_faulty: bool,
    ) -> Self {
        let Planner { cluster, findings, goal, record, backups } = planner;
        let service = planner.classify_service();
        let on_disk = || assessment.survivor().or_else(|| assessment.data_dir_to_restore())?.1.cluster;
        let id = if service == Service::Down { on_disk() } else { findings.evidence.observed.cluster_id };
        let reading =
            Reading { cluster, found: findings, assessment, data_dirs: assessment.data_dirs(), goal, service, id };
        let listed = reading.members(backups.iter().find(|backup| !backup.v2 && backup.doubt.is_none()), record);
        let hosts = locate_members(cluster, &Vec::from_iter(&listed), &findings.evidence.observed, &findings.services);
        let mut members: Vec<MemberCondition> = listed.iter().map(|member| reading.state(member, &hosts)).collect();
        let (former, spares) = reading.other_hosts(&members);
        members.extend(former);
        for member in &mut members {
            if let Some(fault) = faults.iter().find(|fault| fault.host == member.name) {
                member.reach = apply_fault(member, fault, abandons_faulty);
            }
        }
        let rank = |member: &MemberCondition| reading.data_dirs.on(&member.name).map(DataDirState::rank);
        let place = |member: &MemberCondition| cluster.hosts.iter().position(|host| host.name == member.name);
        members.sort_by_key(|member| (Reverse(rank(member)), place(member)));
        if service != Service::Up {
            reading.mark_stale(&mut members);
        }
        let can_start = !assessment.peer_urls_are_gone();
        Self {
            service,
            id,
            members,
            // Connections to peer URLs that no longer exist say nothing about the hosts.
            cuts: findings.cuts.iter().filter(|_| can_start).cloned().collect(),
            spares,
            full: reading.full_hosts(),
            declared: goal.declared,
            faults: faults.to_vec(),
            abandons_faulty,
            can_start,
            can_force: !findings.has_fixed_settings,
        }
    }
}

fn apply_fault(member: &MemberCondition, fault: &HostFault, abandons_faulty: bool) -> Reach {
    match (fault.basis, member.process) {
        (Basis::Operator, _) => Reach::Abandoned,
        (_, Process::Serves) | (Basis::StartCheck, Process::Waits) => member.reach,
        _ if abandons_faulty => Reach::Abandoned,
        _ if fault.is_certain() => Reach::Faulty,
        _ => member.reach,
    }
}

impl Planner<'_> {
    fn classify_service(self) -> Service {
        let observed = &self.findings.evidence.observed;
        let had_keys =
            |backup: &BackupFound| backup.revision.cluster == observed.cluster_id && backup.revision.revision > 1;
        let is_emptied =
            observed.read_revision.is_some_and(|revision| revision <= 1) && self.backups.iter().any(had_keys);
        if !observed.quorum_verified {
            Service::Down
        } else if is_emptied
            || self.findings.has_restarted_log()
            || self.findings.revision_drop(self.cluster, self.record).is_some()
        {
            Service::RolledBack
        } else {
            Service::Up
        }
    }

    /// Refuses if it is unclear whether the cluster serves, or whether it is the right one that does.
    pub(super) fn check_service(self) -> Result<(), Impasse> {
        let evidence = &self.findings.evidence;
        let observed = &self.findings.evidence.observed;
        let is_replaced = evidence.unexplained_losses().any(|finding| matches!(finding.lost, LossKind::Cluster { .. }));
        match observed.quorum_verified {
            false if observed.leader.is_some() || evidence.login_failure.is_some() => Err(Impasse::Unsettled),
            true if is_replaced || evidence.separate_clusters.iter().any(|separate| separate.has_same_ids) => {
                Err(Impasse::Disputed)
            }
            _ => Ok(()),
        }
    }
}

struct Reading<'a> {
    cluster: &'a ClusterConfig,
    found: &'a Findings,
    assessment: &'a Assessment<'a>,
    data_dirs: DataDirs<'a>,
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
        let survivor = self.assessment.survivor().map(|(_, data_dir)| data_dir.members.clone());
        let on_disk = survivor.unwrap_or_else(|| self.assessment.newest_members().to_vec());
        let in_backup = backup.map(|backup| backup.members.clone()).unwrap_or_default();
        [on_disk, known, in_backup].into_iter().find(|members| !members.is_empty()).unwrap_or_default()
    }

    fn state(&self, member: &Member, hosts: &MemberHosts<'_>) -> MemberCondition {
        let observed = &self.found.evidence.observed;
        let by_id = observed.by_id(member.id);
        let host = by_id.and_then(|row| row.host.as_deref());
        let host = host.or_else(|| Some(hosts.host_of(member)?.name.as_str()));
        let row = by_id.or_else(|| observed.on_host(host?));
        let role = match member {
            Member { learner: true, .. } => Role::Learner,
            _ if member.started() => Role::Voter,
            _ => Role::Unstarted,
        };
        let serves = self.service != Service::Down && by_id.is_some_and(|row| row.standing == MemberHealth::Healthy);
        let Some(host) = host else {
            let process = if serves { Process::Serves } else { Process::Stopped };
            return MemberCondition {
                name: member.id.to_string(),
                reach: Reach::Unmanaged,
                process,
                data: Data::Absent,
                role,
            };
        };
        let process = if serves { Some(Process::Serves) } else { self.process(host, row) };
        MemberCondition {
            name: host.to_owned(),
            reach: if process.is_some() { self.reach(host, row) } else { Reach::Unmanaged },
            process: process.unwrap_or(Process::Waits),
            data: self.data(host, member.id),
            role,
        }
    }

    fn reach(&self, host: &str, row: Option<&MemberState>) -> Reach {
        if self.goal.dead.iter().any(|dead| dead == host) {
            return Reach::Dead;
        }
        let absence = self.found.services.get(host).and_then(ServiceState::absence);
        if matches!(absence, Some(Absence::NotInstalled | Absence::Reset)) {
            return Reach::Uninstalled;
        }
        if self.data_dirs.on(host).is_some_and(|data_dir| data_dir.has_unit) {
            return Reach::Reachable;
        }
        let is_silent = self.data_dirs.unread().iter().any(|unread| unread.host == host && unread.is_silent());
        let responds = |row: &MemberState| {
            // A member that has never started is unhealthy without having responded.
            let has_started = row.member.as_ref().is_none_or(Member::started);
            has_started && row.standing != MemberHealth::Unreachable
                || row.symptom() == Some(Symptom::ConnectionRefused)
                || row.has_connected_peers()
        };
        if is_silent && !row.is_some_and(responds) { Reach::Unreachable } else { Reach::Unmanaged }
    }

    /// The process of a member that does not serve. `None`: etcd runs, but cannot be queried from here.
    fn process(&self, host: &str, row: Option<&MemberState>) -> Option<Process> {
        let Some(service) = self.found.services.get(host) else { return Some(Process::Stopped) };
        let may_lift_fence =
            || self.service == Service::Down && self.assessment.start().unfenced.iter().any(|one| one == host);
        // The members that respond may have an outdated list, which lacks this one.
        let mut leaderless = self.found.evidence.leaderless.iter().filter_map(|url| self.cluster.host_of_url(url));
        Some(match row {
            _ if service.fenced && !may_lift_fence() => Process::Fenced,
            _ if service.is_restarting() || service.has_just_crashed() => Process::Crashes,
            // The members are queried again once the empty cluster is fenced.
            _ if service.main_pid.is_none() || !self.found.empty_clusters.is_empty() => Process::Stopped,
            Some(row) if is_hung(row, service) => Process::Hangs,
            Some(row) if row.standing != MemberHealth::Unreachable => Process::Waits,
            _ if service.active == "activating" || leaderless.any(|other| other.name == host) => Process::Waits,
            _ => return None,
        })
    }

    /// The state of the data before it is compared with that of the other members.
    fn data(&self, host: &str, member: Id) -> Data {
        let Some(data_dir) = self.data_dirs.on(host).filter(|data_dir| data_dir.has_data) else { return Data::Absent };
        let service = self.found.services.get(host);
        let is_rejected = service.is_some_and(|service| {
            let reason = explain(service, false).map(|reason| reason.reason);
            service.lost_files().is_some() || matches!(reason, Some(Reason::DataLost | Reason::DatabaseCorrupt))
        });
        match data_dir {
            _ if !self.is_own(data_dir) || data_dir.member.is_some_and(|own| own != member) => Data::Foreign,
            _ if data_dir.role == MemberRole::Removed => Data::Foreign,
            // A restore on one host starts a log that the serving members do not share.
            _ if self.service == Service::Up && data_dir.is_restored_by_hand() && !data_dir.running => Data::Foreign,
            _ if is_rejected || !data_dir.is_intact() => Data::Damaged,
            DataDirState { unread_reason: Some(_), .. } => Data::Unverified,
            _ => Data::Current,
        }
    }

    /// A database that needs its WAL cannot leave a full disk, so etcd must be tried there.
    fn full_hosts(&self) -> Vec<String> {
        let is_full = |service: &ServiceState| service.data_disk.as_ref().is_some_and(|disk| disk.free < WAL_SEGMENT);
        let is_bound = |host: &str| self.data_dirs.on(host).is_some_and(DataDirState::restore_replays_wal);
        let full = self.found.services.iter().filter(|(host, service)| is_full(service) && !is_bound(host));
        full.map(|(host, _)| host.clone()).collect()
    }

    /// A data directory whose WAL cannot be read does not name its cluster.
    fn is_own(&self, data_dir: &DataDirState) -> bool {
        data_dir.cluster.zip(self.id).is_none_or(|(own, id)| own == id)
    }

    /// Marks the members that lack writes which another member, a database or an earlier check has.
    fn mark_stale(&self, members: &mut [MemberCondition]) {
        let data_dir = |member: &MemberCondition| self.data_dirs.on(&member.name);
        let voters =
            members.iter().filter(|member| member.role == Role::Voter && member.is_intact()).filter_map(data_dir);
        let stored = voters.clone().map(|voter| voter.revision).max().unwrap_or_default();
        let databases = members.iter().filter(|member| member.data != Data::Foreign).filter_map(data_dir);
        let sources =
            voters.chain(databases.filter(|data_dir| {
                data_dir.database_intact && data_dir.revision > stored || data_dir.wal_span.is_some()
            }));
        let committed = sources.clone().map(DataDirState::committed).max().unwrap_or_default();
        let revision =
            sources.map(|data_dir| data_dir.revision).fold(self.assessment.expected_revision(self.id), u64::max);
        let is_stale = |member: &MemberCondition, data_dir: &DataDirState| match self.service {
            // The members that serve have a log of their own, so only revisions can be compared.
            Service::RolledBack => {
                member.process == Process::Serves || data_dir.revision_after_replay() <= self.found.served_revision()
            }
            _ => data_dir.last_index < committed || data_dir.revision.max(1) + data_dir.unapplied < revision,
        };
        for member in members.iter_mut().filter(|member| member.is_intact()) {
            if data_dir(member).is_some_and(|data_dir| is_stale(member, data_dir)) {
                member.data = Data::Stale;
            }
        }
        let current = members.iter().filter(|member| member.is_intact() && member.data != Data::Stale);
        let current: Vec<&DataDirState> = current.filter_map(data_dir).collect();
        let can_follow = |stale: &DataDirState, leader: &DataDirState| {
            stale.last_term <= leader.last_term
                && (!stale.restored || stale.has_served() || leader.restored)
                && leader
                    .member
                    .is_some_and(|id| stale.voters.contains(&id) || stale.members.iter().any(|known| known.id == id))
        };
        for member in members.iter_mut().filter(|member| member.data == Data::Stale && !current.is_empty()) {
            if data_dir(member).is_some_and(|stale| !current.iter().any(|leader| can_follow(stale, leader))) {
                member.data = Data::Forked;
            }
        }
    }

    /// The hosts without a member that can take one: those of former members, and spare hosts.
    fn other_hosts(&self, members: &[MemberCondition]) -> (Vec<MemberCondition>, Vec<String>) {
        let services = &self.found.services;
        let versions: Vec<_> = members.iter().filter_map(|member| services.get(&member.name)?.version).collect();
        // A started member without a known host may run on any of them.
        let is_placed =
            |member: &MemberCondition| member.role == Role::Unstarted || self.cluster.host(&member.name).is_some();
        let is_free = |host: &&Host| members.iter().all(|member| member.name != host.name && is_placed(member));
        let mut hosts: Vec<&Host> = self.cluster.hosts.iter().filter(is_free).collect();
        hosts.sort_by_key(|host| host.client_url.as_ref().is_none_or(|url| !self.cluster.endpoints.contains(url)));
        let mut former = Vec::new();
        let mut spares = Vec::new();
        for Host { name, peer_url, .. } in hosts {
            let (Some(data_dir), Some(service)) = (self.data_dirs.on(name), services.get(name)) else { continue };
            let has_version = service.version.is_none_or(|own| versions.is_empty() || versions.contains(&own));
            if !service.exists || !has_version || peer_url.is_none() && configured_url(service).is_none() {
                continue;
            }
            let is_known = data_dir.cluster.is_some() && data_dir.cluster == self.id
                || self.found.placement.retired.contains_key(name);
            // `data_dir` hides a blank database if the cluster had keys.
            let as_read = self.found.data_dir_on(name);
            let is_unused = is_separate_local_etcd(service, self.id) && as_read.is_some_and(has_no_client_data);
            if data_dir.has_data && is_known || self.assessment.is_superseded_on(name) {
                let process = if service.is_active() { Process::Crashes } else { Process::Stopped };
                let name = name.clone();
                let reach = Reach::Reachable;
                former.push(MemberCondition { name, reach, process, data: Data::Foreign, role: Role::Removed });
            } else if service.is_verified_stopped() || is_unused {
                spares.push(name.clone());
            }
        }
        (former, spares)
    }
}
