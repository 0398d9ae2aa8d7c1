//! Reduces what was found on the hosts to the state of each member.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use super::states::{Data, MemberCondition, Process, Reach, Role, Service, Situation};
use super::{BackupFound, Basis, Findings, Goal, HostFault, Impasse, Planner};
use crate::base::sort::StableSort;
use crate::cluster::host::{ClusterConfig, Host};
use crate::cluster::member::{Id, Member};
use crate::cluster::member_hosts::MemberHosts;
use crate::cluster::observed::{MemberHealth, MemberState, Symptom};
use crate::cluster::version::Version;
use crate::host::service::{Absence, ActiveState, ServiceState};
use crate::host::sightings::locate_members;
use crate::observe::losses::LossKind;
use crate::observe::record::LastKnown;
use crate::op::data_dir::{DataDirState, MemberRole};
use crate::procedures::membership::steps::service_unused::{has_no_client_data, is_separate_local_etcd};
use crate::procedures::recovery::assess::{Assessment, DataDirs};
use crate::step::explain::{Reason, explain, is_hung};
use crate::step::peer_links::configured_url;

impl Situation {
    /// `assessment` must leave out the hosts that are declared dead.
    pub(super) fn of(
        planner: Planner<'_>,
        assessment: &Assessment<'_>,
        faults: &[HostFault],
        abandons_faulty: bool,
    ) -> Self {
        let Planner { cluster, findings, goal, record, backups } = planner;
        // A repair keeps the host and its data, so no plan works around it unasked.
        let abandons_faulty = abandons_faulty && !faults.iter().any(|fault| fault.awaits_repair);
        let service = planner.classify_service();
        let id = if service == Service::Down {
            let source = assessment.survivor().or_else(|| assessment.data_dir_to_restore());
            source.and_then(|(_, data_dir)| data_dir.cluster)
        } else {
            findings.evidence.observed.cluster_id
        };
        let classifier =
            Classifier { cluster, findings, assessment, data_dirs: assessment.data_dirs(), goal, service, id };

        let backup = backups.iter().find(|backup| !backup.v2 && backup.doubt.is_none());
        let listed = classifier.list_members(backup, record);
        let hosts = locate_members(cluster, &Vec::from_iter(&listed), &findings.evidence.observed, &findings.services);
        let mut members: Vec<MemberCondition> =
            listed.iter().map(|member| classifier.classify_member(member, &hosts)).collect();
        let FreeHosts { former_members, spares, unfit } = classifier.find_free_hosts(&members);
        members.extend(former_members);

        for member in &mut members {
            if let Some(fault) = faults.iter().find(|fault| fault.host == member.name) {
                member.reach = apply_fault(member, fault, abandons_faulty);
            }
        }

        // The newest data comes first. Ties go to the first host in the inventory.
        let rank = |member: &MemberCondition| classifier.data_dirs.on(&member.name).map(DataDirState::rank);
        let position = |member: &MemberCondition| cluster.hosts.iter().position(|host| host.name == member.name);
        members.stable_sort_by_key(|member| (Reverse(rank(member)), position(member)));

        if service != Service::Up {
            classifier.mark_stale(&mut members);
            classifier.mark_forked(&mut members);
        }

        let can_start = !assessment.peer_urls_are_gone();
        // Connections to peer URLs that no longer exist say nothing about the hosts.
        let cuts = if can_start { findings.cuts.clone() } else { BTreeSet::new() };

        Self {
            service,
            id,
            members,
            cuts,
            spares,
            full: classifier.list_full_hosts(),
            unfit_spares: unfit,
            declared: goal.declared,
            faults: faults.to_vec(),
            abandons_faulty,
            can_start,
            can_force: !findings.has_fixed_settings,
        }
    }
}

/// The reach of a member whose host has this fault.
fn apply_fault(member: &MemberCondition, fault: &HostFault, abandons_faulty: bool) -> Reach {
    match (fault.basis, member.process) {
        (Basis::Operator, _) => Reach::Abandoned,
        // An etcd that is still running can continue.
        (_, Process::Serves) => member.reach,
        (Basis::StartCheck, Process::Waits) if !fault.awaits_repair => member.reach,
        _ if abandons_faulty => Reach::Abandoned,
        _ if fault.is_certain() => Reach::Faulty,
        _ => member.reach,
    }
}

impl Planner<'_> {
    fn classify_service(self) -> Service {
        let observed = &self.findings.evidence.observed;
        if !observed.quorum_verified {
            return Service::Down;
        }

        let shows_keys =
            |backup: &BackupFound| backup.revision.cluster == observed.cluster_id && backup.revision.revision > 1;
        let is_empty = observed.read_revision.is_some_and(|revision| revision <= 1);
        let has_lost_all_keys = is_empty && self.backups.iter().any(shows_keys);
        let has_lost_revisions = self.findings.revision_drop(self.cluster, self.record).is_some();
        if has_lost_all_keys || has_lost_revisions || self.findings.has_restarted_log() {
            return Service::RolledBack;
        }

        Service::Up
    }

    /// Refuses if it is unclear whether the cluster serves, or whether it is the right one that does.
    pub(super) fn check_service(self) -> Result<(), Impasse> {
        let evidence = &self.findings.evidence;
        if !evidence.observed.quorum_verified {
            let may_be_serving = evidence.observed.leader.is_some() || evidence.login_failure.is_some();
            return if may_be_serving { Err(Impasse::Unsettled) } else { Ok(()) };
        }

        let is_replaced = evidence.unexplained_losses().any(|finding| matches!(finding.lost, LossKind::Cluster { .. }));
        let has_twin = evidence.separate_clusters.iter().any(|separate| separate.has_same_ids);
        if is_replaced || has_twin {
            return Err(Impasse::Disputed);
        }

        Ok(())
    }
}

/// The hosts without a member that can take one.
#[derive(Default)]
struct FreeHosts {
    /// Their hosts still have the old data.
    former_members: Vec<MemberCondition>,
    spares: Vec<String>,
    /// They need a repair first.
    unfit: Vec<HostFault>,
}

/// Derives the values in `states` from the findings.
struct Classifier<'a> {
    cluster: &'a ClusterConfig,
    findings: &'a Findings,
    assessment: &'a Assessment<'a>,
    data_dirs: DataDirs<'a>,
    goal: &'a Goal,
    service: Service,
    /// The cluster that is recovered. `None`: no data directory names it.
    id: Option<Id>,
}

impl Classifier<'_> {
    /// The member list of the cluster that serves, or else that of the newest source.
    fn list_members(&self, backup: Option<&BackupFound>, record: Option<&LastKnown>) -> Vec<Member> {
        let known = self.findings.known(record).members;
        if self.service == Service::Up {
            return known;
        }

        let on_disk = match self.assessment.survivor() {
            Some((_, survivor)) => survivor.members.clone(),
            None => self.assessment.newest_members().to_vec(),
        };
        let in_backup = backup.map_or_default(|backup| backup.members.clone());
        [on_disk, known, in_backup].into_iter().find(|members| !members.is_empty()).unwrap_or_default()
    }

    fn classify_member(&self, member: &Member, hosts: &MemberHosts<'_>) -> MemberCondition {
        let role = if member.learner {
            Role::Learner
        } else if member.has_started() {
            Role::Voter
        } else {
            Role::Unstarted
        };

        let observed = &self.findings.evidence.observed;
        let by_id = observed.by_id(member.id);
        let serves = self.service != Service::Down && by_id.is_some_and(|row| row.standing == MemberHealth::Healthy);

        let observed_host = by_id.and_then(|row| row.host.as_deref());
        let Some(host) = observed_host.or_else(|| Some(hosts.host_of(member)?.name.as_str())) else {
            let name = member.id.to_string();
            let process = if serves { Process::Serves } else { Process::Stopped };
            return MemberCondition { name, reach: Reach::Unmanaged, process, data: Data::Absent, role };
        };

        let name = host.to_owned();
        let data = self.classify_data(host, member.id);
        let row = by_id.or_else(|| observed.on_host(host));
        let process = if serves { Some(Process::Serves) } else { self.classify_process(host, row) };
        match process {
            Some(process) => MemberCondition { name, reach: self.classify_reach(host, row), process, data, role },
            // etcd runs, but cannot be queried from here.
            None => MemberCondition { name, reach: Reach::Unmanaged, process: Process::Waits, data, role },
        }
    }

    fn classify_reach(&self, host: &str, row: Option<&MemberState>) -> Reach {
        if self.goal.dead.iter().any(|dead| dead == host) {
            return Reach::Dead;
        }

        let absence = self.findings.services.get(host).and_then(ServiceState::find_absence);
        if matches!(absence, Some(Absence::NotInstalled | Absence::Reset)) {
            return Reach::Uninstalled;
        }

        if self.data_dirs.on(host).is_some_and(|data_dir| data_dir.has_unit) {
            return Reach::Reachable;
        }

        let is_silent = self.data_dirs.silent_hosts().iter().any(|silent| silent == host);
        if is_silent && !row.is_some_and(shows_signs_of_life) { Reach::Unreachable } else { Reach::Unmanaged }
    }

    /// The process of a member that does not serve. `None`: etcd runs, but cannot be queried from here.
    fn classify_process(&self, host: &str, row: Option<&MemberState>) -> Option<Process> {
        let Some(service) = self.findings.services.get(host) else { return Some(Process::Stopped) };
        if service.changes.fenced && !self.may_lift_fence(host) {
            return Some(Process::Fenced);
        }
        if service.is_restarting() || service.has_just_crashed() {
            return Some(Process::Crashes);
        }

        // The members are queried again once the empty cluster is fenced.
        if service.process.main_pid.is_none() || !self.findings.empty_clusters.is_empty() {
            return Some(Process::Stopped);
        }

        if row.is_some_and(|row| is_hung(row, service)) {
            return Some(Process::Hangs);
        }

        let responds = row.is_some_and(|row| row.standing != MemberHealth::Unreachable);
        let is_waiting =
            responds || service.unit.active == ActiveState::Activating || self.responds_without_leader(host);
        is_waiting.then_some(Process::Waits)
    }

    fn may_lift_fence(&self, host: &str) -> bool {
        self.service == Service::Down && self.assessment.start().unfenced.iter().any(|name| name == host)
    }

    /// Such a member may have no row, because the others may have an outdated member list that lacks it.
    fn responds_without_leader(&self, host: &str) -> bool {
        let urls = &self.findings.evidence.leaderless;
        urls.iter().filter_map(|url| self.cluster.host_of_url(url)).any(|found| found.name == host)
    }

    /// The state of the data before it is compared with that of the other members.
    fn classify_data(&self, host: &str, member: Id) -> Data {
        let Some(data_dir) = self.data_dirs.on(host).filter(|data_dir| data_dir.has_data) else { return Data::Absent };

        let is_of_other_member = !self.is_own(data_dir) || data_dir.member.is_some_and(|own| own != member);
        // A restore on one host starts a log that the serving members do not share.
        let is_restored_alone = data_dir.is_restored_by_hand() && !data_dir.running;
        let has_separate_log =
            self.service == Service::Up && (is_restored_alone || self.findings.is_obsolete(data_dir));
        if is_of_other_member || data_dir.role == MemberRole::Removed || has_separate_log {
            return Data::Foreign;
        }

        let is_rejected = self.findings.services.get(host).is_some_and(has_lost_data);
        if is_rejected || !data_dir.is_intact() {
            return Data::Damaged;
        }

        if data_dir.unread_reason.is_some() { Data::Unverified } else { Data::Current }
    }

    /// The hosts with too little disk space for etcd.
    fn list_full_hosts(&self) -> Vec<HostFault> {
        let mut faults = Vec::new();
        for (host, service) in &self.findings.services {
            let Some(volume) = service.list_volumes().into_iter().find(|volume| !volume.has_space_for_wal()) else {
                continue;
            };

            let data_dir = self.data_dirs.on(host);
            // A database that needs its WAL cannot leave a full disk, so etcd must be tried there.
            let needs_its_wal = data_dir.is_some_and(DataDirState::restore_replays_wal);
            let has_damaged_data = data_dir.is_some_and(|data_dir| data_dir.has_data && !data_dir.is_intact());
            // The check of the join decides whether that frees enough.
            let is_freed = has_damaged_data && self.goal.old_data_to.is_some();
            if !needs_its_wal && !is_freed {
                faults.push(HostFault::of_full_disk(host, volume, has_damaged_data));
            }
        }
        faults
    }

    /// A data directory whose WAL cannot be read does not name its cluster.
    fn is_own(&self, data_dir: &DataDirState) -> bool {
        data_dir.cluster.zip(self.id).is_none_or(|(own, id)| own == id)
    }

    /// The data directories of the members that `wanted` selects.
    fn data_dirs_of(&self, members: &[MemberCondition], wanted: fn(&MemberCondition) -> bool) -> Vec<&DataDirState> {
        members.iter().filter(|member| wanted(member)).filter_map(|member| self.data_dirs.on(&member.name)).collect()
    }

    /// The data that shows how far the cluster has come: that of intact voters, and damaged data that has a later
    /// database or a readable WAL.
    fn list_sources(&self, members: &[MemberCondition]) -> Vec<&DataDirState> {
        let mut sources = self.data_dirs_of(members, |member| member.role == Role::Voter && member.is_intact());
        let voters_revision = sources.iter().map(|voter| voter.revision).max().unwrap_or_default();

        for data_dir in self.data_dirs_of(members, |member| member.data != Data::Foreign) {
            let has_later_database = data_dir.database_intact && data_dir.revision > voters_revision;
            if has_later_database || data_dir.wal_span.is_some() {
                sources.push(data_dir);
            }
        }
        sources
    }

    /// Marks the members that lack writes which another member, a database or an earlier check has.
    fn mark_stale(&self, members: &mut [MemberCondition]) {
        let sources = self.list_sources(members);
        let committed = sources.iter().map(|source| source.committed()).max().unwrap_or_default();
        let expected_revision = self.assessment.expected_revision(self.id);
        let revision = sources.iter().map(|source| source.revision).fold(expected_revision, u64::max);

        for member in members.iter_mut().filter(|member| member.is_intact()) {
            let Some(data_dir) = self.data_dirs.on(&member.name) else { continue };
            let is_stale = if self.service == Service::RolledBack {
                // The members that serve have a log of their own, so only revisions can be compared.
                member.serves() || data_dir.revision_after_replay() <= self.findings.served_revision()
            } else {
                data_dir.last_index < committed || data_dir.revision.max(1) + data_dir.unapplied < revision
            };
            if is_stale {
                member.data = Data::Stale;
            }
        }
    }

    /// Marks the stale members that would follow none of the members with current data.
    fn mark_forked(&self, members: &mut [MemberCondition]) {
        let current = self.data_dirs_of(members, |member| member.is_intact() && member.data != Data::Stale);
        let newest = self.data_dirs_of(members, MemberCondition::is_intact).first().copied();

        for member in members.iter_mut().filter(|member| member.data == Data::Stale) {
            let Some(stale) = self.data_dirs.on(&member.name) else { continue };
            let is_forked = if current.is_empty() {
                // All members are behind a backup or a record, so the newest of them would lead.
                newest.is_some_and(|leader| stale.has_other_log_than(leader))
            } else {
                !current.iter().any(|leader| can_follow(stale, leader))
            };
            if is_forked {
                member.data = Data::Forked;
            }
        }
    }

    fn find_free_hosts(&self, members: &[MemberCondition]) -> FreeHosts {
        let mut free = FreeHosts::default();

        // A started member without a known host may run on any of them.
        let is_unplaced =
            |member: &MemberCondition| member.role != Role::Unstarted && self.cluster.host(&member.name).is_none();
        if members.iter().any(is_unplaced) {
            return free;
        }

        // Hosts that are among the endpoints are preferred.
        let mut hosts: Vec<&Host> = self.cluster.hosts.iter().collect();
        hosts.retain(|host| members.iter().all(|member| member.name != host.name));
        hosts.stable_sort_by_key(|host| {
            host.client_url.as_ref().is_none_or(|url| !self.cluster.endpoints.contains(url))
        });

        let services = &self.findings.services;
        let versions: BTreeSet<Version> =
            members.iter().filter_map(|member| services.get(&member.name)?.software.version).collect();
        for Host { name, peer_url, .. } in hosts {
            let (Some(data_dir), Some(service)) = (self.data_dirs.on(name), services.get(name)) else { continue };
            let has_peer_url = peer_url.is_some() || configured_url(service).is_some();
            if !service.unit.exists || !has_peer_url {
                continue;
            }

            let is_former_member = self.has_former_member(name, data_dir);
            if !is_former_member && !service.is_verified_stopped() && !self.runs_unused_etcd(name, service) {
                continue;
            }

            let other_version = service.software.version.filter(|own| !versions.contains(own));
            if let Some((own, needed)) = other_version.zip(versions.first().copied()) {
                free.unfit.push(HostFault::of_other_version(name, own, needed));
            } else if is_former_member {
                free.former_members.push(MemberCondition {
                    name: name.clone(),
                    reach: Reach::Reachable,
                    process: if service.is_active() { Process::Crashes } else { Process::Stopped },
                    data: Data::Foreign,
                    role: Role::Removed,
                });
            } else {
                free.spares.push(name.clone());
            }
        }
        free
    }

    /// Whether this host, which has no member now, still has the data of an earlier one.
    fn has_former_member(&self, host: &str, data_dir: &DataDirState) -> bool {
        let is_of_this_cluster = data_dir.cluster.is_some() && data_dir.cluster == self.id;
        let was_retired = self.findings.placement.retired.contains_key(host);
        (data_dir.has_data && (is_of_this_cluster || was_retired)) || self.assessment.is_superseded_on(host)
    }

    /// Whether the host runs a separate local etcd that has no client data.
    fn runs_unused_etcd(&self, host: &str, service: &ServiceState) -> bool {
        // The assessment hides a blank database if the cluster had keys.
        let as_read = self.findings.data_dir_on(host);
        is_separate_local_etcd(service, self.id) && as_read.is_some_and(has_no_client_data)
    }
}

/// Whether the member or its host is alive, although etcdops cannot read its data.
fn shows_signs_of_life(row: &MemberState) -> bool {
    // A member that has never started is unhealthy without having responded.
    let has_started = row.member.as_ref().is_none_or(Member::has_started);
    let has_responded = has_started && row.standing != MemberHealth::Unreachable;
    has_responded || row.symptom() == Some(Symptom::ConnectionRefused) || row.has_connected_peers()
}

/// Whether files of the running etcd are gone, or etcd has rejected its data.
fn has_lost_data(service: &ServiceState) -> bool {
    let reason = explain(service, false).map(|explanation| explanation.reason);
    service.describe_lost_files().is_some() || matches!(reason, Some(Reason::DataLost | Reason::DatabaseCorrupt))
}

/// Whether a member with stale data would accept this one as its leader.
fn can_follow(stale: &DataDirState, leader: &DataDirState) -> bool {
    let has_later_term = stale.last_term > leader.last_term;
    // A restore on one host starts a log that the other members do not share.
    let is_restored_alone = stale.restored && !stale.has_served() && !leader.restored;
    let has_separate_log = is_restored_alone || stale.has_other_log_than(leader);
    let knows_leader =
        leader.member.is_some_and(|id| stale.voters.contains(&id) || stale.members.iter().any(|known| known.id == id));
    !has_later_term && !has_separate_log && knows_leader
}
