//! What the operator can do that is cheaper than any recovery.

use std::collections::BTreeSet;

use super::states::{Service, Situation};
use super::text::prepend;
use super::{Basis, FirstRepair, Gap, HostFault, Impasse, Planner, Sequence};
use crate::base::hint::{Hint, etcdops};
use crate::cluster::host::ClusterConfig;
use crate::cluster::member::Member;
use crate::cluster::model;
use crate::cluster::observed::MemberHealth;
use crate::host::service::RepairAdvice;
use crate::host::settings::quota::{self, LowQuota};
use crate::procedures::recovery::assess::Assessment;
use crate::procedures::recovery::assess::text::list;

impl Planner<'_> {
    /// One line for each piece of advice. `stuck`: the full recovery, if it is not the next step. `repaired`: the
    /// hosts that have a more exact repair than their logs and probes suggest.
    pub(super) fn advise(
        self,
        impasse: Option<&Impasse>,
        stuck: Option<&Sequence>,
        repaired: &[String],
    ) -> Option<Hint> {
        let assessment = self.assess();
        let faults = self.find_host_faults();
        let situation = Situation::of(self, &assessment, &faults, true);

        let unmounted = self.find_unmounted_data(&situation);
        let is_mounted = |fault: &&HostFault| unmounted.as_ref().is_none_or(|mount| !mount.hosts.contains(&fault.host));

        let mut lines: Vec<Hint> = unmounted.iter().map(FirstRepair::describe).collect();
        lines.extend(self.list_repairs().iter().map(describe_repair));
        lines.extend(self.list_low_quotas());
        let curable =
            situation.list_blocking_faults().filter(|fault| fault.basis != Basis::Operator && !fault.awaits_repair);
        let curable = curable.filter(|fault| !repaired.contains(&fault.host));
        lines.extend(HostFault::merge(curable.filter(is_mounted)).iter().map(HostFault::to_hint));
        lines.extend(stuck.into_iter().flat_map(|sequence| self.describe_unused_hosts(&situation, sequence)));
        if repaired.is_empty() {
            lines.extend(self.advise_network_repair(impasse));
        }
        lines.extend(self.find_lasting_failure());
        lines.extend(match situation.service {
            Service::RolledBack => self.advise_stop(&assessment),
            _ => {
                advise_power_on(&assessment, self.cluster, &self.findings.known(self.record).members).map(Hint::repair)
            }
        });
        if lines.is_empty() {
            lines.extend(stuck.and_then(|sequence| self.advise_more_hosts(sequence)));
        }

        (!lines.is_empty()).then(|| lines.into_iter().collect())
    }

    /// The stopped members that would restore quorum only to refuse all writes. Data that has the alarm already is
    /// defragmented instead.
    pub(super) fn list_low_quotas(self) -> Vec<Hint> {
        if self.findings.evidence.observed.quorum_verified {
            return Vec::new();
        }

        let mut lines = Vec::new();
        for (host, data_dir) in self.findings.readable_data_dirs() {
            let is_given_up = self.goal.dead.iter().chain(&self.goal.without).any(|name| name == host);
            if is_given_up || !data_dir.is_intact() || !data_dir.alarms_after_replay().is_empty() {
                continue;
            }

            let Some(service) = self.findings.services.get(host).filter(|service| service.is_down()) else { continue };
            let size = service.start_environment.database_size;
            if let Some(low) = size.and_then(|size| LowQuota::find(&service.config, size)) {
                let repair = Hint::repair(format!("On {host}, {low}. First {} there", low.remedy));
                lines.push(repair.and_run(etcdops("recover")));
            }
        }
        lines
    }

    /// The faults that keep hosts from getting a member, except for those that the advice for the members names.
    fn describe_unused_hosts(self, situation: &Situation, sequence: &Sequence) -> Vec<Hint> {
        let mut described: BTreeSet<&String> = situation.list_blocking_faults().map(|fault| &fault.host).collect();
        let faults = sequence.gaps.iter().flat_map(Gap::faults).chain(&self.findings.refused_hosts);
        let new = faults.filter(|fault| !fault.awaits_repair && described.insert(&fault.host));
        let mut lines: Vec<Hint> = HostFault::merge(new).iter().map(HostFault::to_hint).collect();

        // Such a cluster is healthy, so nothing else says what the repair is for.
        if !lines.is_empty() && sequence.is_empty() && matches!(sequence.gaps.last(), Some(Gap::Hosts(_))) {
            let size = format!("The cluster has only {} of {} members.", sequence.voters.len(), sequence.size);
            lines.insert(0, size.into());
        }
        lines
    }

    /// The advice for a cluster that has used all its hosts, and is smaller than the inventory declares.
    fn advise_more_hosts(self, sequence: &Sequence) -> Option<Hint> {
        let [gap @ Gap::Hosts(_)] = sequence.gaps.as_slice() else { return None };
        let advice = gap.advice(sequence.size, self.goal).to_hint();
        sequence.is_empty().then(|| prepend(&gap.describe(), &advice))
    }

    fn advise_network_repair(self, impasse: Option<&Impasse>) -> Option<Hint> {
        let blocked: BTreeSet<&String> = self.findings.cuts.iter().map(|(_, to)| to).collect();
        if !blocked.is_empty() {
            let hosts = list(&Vec::from_iter(blocked));
            return Some(Hint::repair(format!(
                "Connections to the peer port of {hosts} are blocked. Open it in the firewall, or repair the network."
            )));
        }

        match impasse {
            Some(impasse @ Impasse::NoLeader(_)) => Some(impasse.explain(self.goal).hint),
            _ => None,
        }
    }

    /// The advice for a failure that is no fault of a host, and that a second full recovery would repeat.
    pub(super) fn find_lasting_failure(self) -> Option<Hint> {
        let attempts = &self.findings.failed_attempts;
        let has_defragmented_in_vain = attempts.iter().any(|attempt| attempt.stayed_full);
        if has_defragmented_in_vain && self.findings.is_out_of_space(&Sequence::default(), None) {
            let largest = self.findings.readable_data_dirs().map(|(_, data_dir)| data_dir.db_size).max();
            let raise =
                etcdops("settings set").arg(quota::format_doubled_argument(largest.unwrap_or(quota::DEFAULT_QUOTA)));
            return Some(Hint::when(
                "The database is still full. Delete keys or raise quota-backend-bytes first",
                raise,
            ));
        }

        if !self.findings.evidence.observed.quorum_verified {
            return None;
        }
        let found = attempts.first()?.wrong_data.as_ref()?;
        let compare = format!("The last run found unexpected data. {found} Compare the members first");
        Some(Hint::when(compare, etcdops("health").arg("--deep")))
    }

    /// Advises to stop a cluster that was rolled back before an unread host is powered on. etcd starts with its host,
    /// and would then replace its data with that of the others.
    fn advise_stop(self, assessment: &Assessment<'_>) -> Option<Hint> {
        let unread = assessment.data_dirs().unread_hosts();
        if unread.is_empty() {
            return None;
        }

        let members = &self.findings.evidence.observed.members;
        let serving = members.iter().filter(|state| state.standing != MemberHealth::Unreachable);
        let stop = etcdops("stop").args(serving.filter_map(|state| state.host.as_deref())).args(["--accept", "quorum"]);
        let risk = format!("{} may have the old data, and would overwrite it on joining.", list(&unread));
        Some(Hint::when(format!("{risk} Before you power it on and repeat this command, run"), stop))
    }
}

/// The first line has the cause and the first action.
fn describe_repair(repair: &RepairAdvice) -> Hint {
    let cause = match repair.hosts.as_slice() {
        [] => format!("etcdops cannot query the members: {}.", repair.cause),
        hosts => format!("etcd cannot run on {}: {}.", list(hosts), repair.cause),
    };

    let hint = prepend(&cause, &repair.hint(Some(etcdops("recover"))));
    repair.facts.iter().fold(hint, Hint::line)
}

/// Names the hosts to power on, and how many are enough. `members`: the last known ones.
pub(super) fn advise_power_on(
    assessment: &Assessment<'_>,
    cluster: &ClusterConfig,
    members: &[Member],
) -> Option<String> {
    let data_dirs = assessment.data_dirs();
    let silent = data_dirs.silent_hosts();
    let is_silent = |host: &&str| silent.iter().any(|silent| silent == host);

    let Some((_, survivor)) = assessment.survivor() else {
        let member_hosts = members.iter().filter_map(|member| cluster.host_of_member(member));
        let hosts: Vec<&str> = member_hosts.map(|host| host.name.as_str()).filter(is_silent).collect();
        if hosts.is_empty() || data_dirs.read.is_empty() {
            return None;
        }
        let names = list(&hosts);
        return Some(format!("Start {names} if you can. No other host has intact data."));
    };

    if data_dirs.quorum(survivor).is_some() {
        // An abandoned recovery has fenced the quorum. The fences are lifted once every data directory can be read.
        let are_all_unread_silent = silent.len() == data_dirs.failed.len();
        if data_dirs.quorum_stays_fenced() && are_all_unread_silent {
            return Some(format!(
                "Start {} if you can, so that the data of all members can be compared.",
                list(&silent)
            ));
        }
        return None;
    }

    let absent = assessment.absent_voters(survivor);
    let mut hosts: Vec<&str> = absent.iter().filter_map(|voter| voter.host.as_deref()).filter(is_silent).collect();
    hosts.sort_unstable();

    let intact_voters = data_dirs.voters_of(survivor).len();
    let more = model::quorum_size(survivor.voters.len()).saturating_sub(intact_voters);
    if more == 0 || hosts.len() < more {
        return None;
    }

    let names = list(&hosts);
    let advice = match (hosts.len(), more) {
        (all, _) if all == more => format!("Start {names} if you can. That restores quorum"),
        (2, 1) => format!("Start {} if you can. Either one restores quorum", hosts.join(" or ")),
        _ => format!("Start {more} of {names} if you can. That restores quorum"),
    };
    Some(match data_dirs.hosts_without_data(survivor, cluster).as_slice() {
        [] => format!("{advice} without data loss."),
        empty => format!("{advice}, and loses only the writes that no host but {} had.", list(empty)),
    })
}
