//! Finds the hosts on which etcd cannot run, whatever data it has. Such a host can still be the source of a recovery.

use std::collections::BTreeMap;

use super::{Basis, HostFault, Planner};
use crate::base::hint::{Command, Hint, etcdops};
use crate::base::id::RunId;
use crate::cluster::observed::MemberHealth;
use crate::findings::Check;
use crate::host::service::signs::{HOST, MEMBER, SINGLE_HOST, start_command, then_start};
use crate::host::service::{ActiveState, RepairAdvice, ServiceState, WrongClock};
use crate::host::settings::next_start::StartOutcome;
use crate::op::DataDirState;
use crate::step::checks::next_start::{find_start_blocker, known_cluster};
use crate::step::explain::{
    Explanation, Reason, describe_kill, explain, fill_member_hint, find_repair_of_member, is_join_version_repaired,
    is_logged_fault_repaired, logs_recoverable_fault,
};

/// A recent run that has failed to bring members back.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FailedAttempt {
    pub run: RunId,
    /// The hosts that it has steps on.
    pub hosts: Vec<String>,
    /// It builds new data directories from a backup.
    pub restores: bool,
    /// It has defragmented the database in vain.
    pub stayed_full: bool,
    /// What it has found, if the members lacked the data that its plan promised.
    pub wrong_data: Option<String>,
    /// The error of each host on which a step has failed.
    pub errors: BTreeMap<String, String>,
}

impl FailedAttempt {
    /// Whether this data is older than the run, and was not written by it.
    fn has_kept(&self, data_dir: &DataDirState) -> bool {
        data_dir.has_served() || (data_dir.restored && !self.restores)
    }
}

impl<'a> Planner<'a> {
    pub(super) fn find_host_faults(self) -> Vec<HostFault> {
        let repairs = self.list_repairs();
        let mut faults = Vec::new();
        // A spare host that another cluster uses has no entry in `data_dirs`.
        for (host, _) in &self.findings.data_dirs {
            if !self.goal.dead.contains(host)
                && let Some(service) = self.findings.services.get(host)
            {
                faults.extend(self.find_fault(host, service, &repairs));
            }
        }
        faults
    }

    /// The measured faults that keep intact data from serving, each with all its hosts. A wrong clock comes first,
    /// because it can look like the others.
    pub(super) fn list_repairs(self) -> Vec<RepairAdvice> {
        let services = &self.findings.services;
        let is_kept = |host: &String| {
            self.has_intact_data(host) && !self.goal.dead.contains(host) && !self.goal.without.contains(host)
        };

        let mut advice = Vec::new();
        for clock in WrongClock::find_on_hosts(services.iter().map(|(host, service)| (host.as_str(), service)))
            .into_iter()
            .filter(|clock| clock.breaks_tls)
        {
            let mut repair = clock.advise();
            let is_of_this_machine = repair.hosts.is_empty();
            repair.hosts.retain(is_kept);
            if is_of_this_machine || !repair.hosts.is_empty() {
                advice.push(repair);
            }
        }

        let kept = services.iter().filter(|(host, _)| is_kept(host));
        let repairs = kept.filter_map(|(host, service)| Some((host.as_str(), find_repair_of_member(service)?)));
        advice.extend(RepairAdvice::group(&repairs.collect::<Vec<_>>()));
        advice
    }

    /// The most certain fault of this host.
    fn find_fault(self, host: &str, service: &ServiceState, repairs: &[RepairAdvice]) -> Option<HostFault> {
        if self.goal.without.iter().any(|name| name == host) {
            return Some(HostFault::new(host, Basis::Operator, "", Hint::default()));
        }
        if let Some(repair) = repairs.iter().find(|repair| repair.hosts.iter().any(|name| name == host)) {
            let fault = HostFault::new(host, Basis::StartCheck, &repair.cause, join_lines(&repair.hint(None)));
            return Some(HostFault { awaits_repair: true, repair: repair.hint(Some(start_command())), ..fault });
        }
        if let Some(refused) = self.findings.refused_hosts.iter().find(|fault| fault.host == host) {
            return Some(refused.clone());
        }
        self.check_start(host, service).or_else(|| self.find_failed_start(host, service))
    }

    /// Whether etcd would start from the data on this host. A join replaces the data that is of no use.
    fn has_intact_data(self, host: &str) -> bool {
        let Some(data_dir) = self.findings.data_dir_on(host) else { return false };
        let is_of_no_use = self.findings.is_obsolete(data_dir) || self.findings.is_left_behind(host, data_dir);
        data_dir.is_intact() && !data_dir.is_blank() && !is_of_no_use
    }

    /// A fault that would make the next start fail.
    fn check_start(self, host: &str, service: &ServiceState) -> Option<HostFault> {
        let fault = |cause: &str, cure: &str| HostFault {
            repair: Hint::repair(format!("On {HOST}: {cure}")).then(start_command()),
            ..HostFault::new(host, Basis::StartCheck, cause, Hint::repair(format!("On {host}: {cure}")))
        };

        if let Some(unit) = &service.unit.masked {
            let hides_data = self.findings.data_dir_on(host).is_none();
            return Some(HostFault { hides_data, ..fault("the unit is masked", &format!("systemctl unmask {unit}")) });
        }
        if !service.unit.exists {
            return None;
        }

        if service.has_foreign_listener() {
            return Some(fault("another process is using an etcd port", "stop that process (`ss -ltnp` shows it)"));
        }
        if let Some(volume) = service.find_unmounted_volume() {
            return Some(HostFault { hides_data: true, ..fault(&volume.text(), &service.advise_mount(&volume)) });
        }
        if let Some(obstacle) = &service.storage.directories.obstacle {
            let cure = obstacle.remedy(service.unit.user.as_deref().unwrap_or("root"));
            return Some(HostFault { hides_data: !self.has_intact_data(host), ..fault(&obstacle.text(), &cure) });
        }
        if let Some(address) = service.lost_listen_address()
            && self.has_intact_data(host)
        {
            let cause = format!("the host no longer has the address {address}");
            let change = fill_member_hint(&service.advise_address_change(address, None), host, host);
            let fault = HostFault::new(host, Basis::StartCheck, cause, join_lines(&change));
            return Some(HostFault { repair: change.then(start_command()), ..fault });
        }

        // A new member gets new settings, and a recovery removes its own override.
        let is_rewritten = !self.has_intact_data(host) || !service.changes.overrides.is_empty();
        let known = known_cluster(Some(&self.findings.evidence.observed), host);
        let blocker = find_start_blocker(service, &known, is_rewritten).filter(|blocker| {
            matches!(blocker.outcome, StartOutcome::Fails | StartOutcome::Forces) && blocker.check != Check::DiskSpace
        });
        let problem = blocker
            .or_else(|| service.find_unusable_file(Check::DataFiles))
            .or_else(|| service.find_unusable_file(Check::Certificates))?;
        Some(fault(&problem.to_string(), &problem.remedy))
    }

    /// A fault that the log of etcd or a failed run shows.
    fn find_failed_start(self, host: &str, service: &ServiceState) -> Option<HostFault> {
        let row = self.findings.evidence.observed.on_host(host);
        let is_healthy = row.is_some_and(|row| row.standing == MemberHealth::Healthy);
        if !service.unit.exists || is_healthy || is_logged_fault_repaired(service) {
            return None;
        }

        let cluster_version = self.findings.evidence.observed.model().lowest_version();
        if cluster_version.is_some_and(|version| is_join_version_repaired(service, version)) {
            return None;
        }

        let attempts = self.list_conclusive_attempts();
        let mut unfenced = service.clone();
        unfenced.changes.fenced = false;
        let reason = explain(&unfenced, false);
        if let Some(reason) = &reason
            && self.blames_host(host, service, reason)
        {
            let basis = if attempts.is_empty() { Basis::Log } else { Basis::FailedRun };
            let mut fault = HostFault::new(host, basis, &reason.text, self.describe_cure(host, service, reason));
            if reason.reason == Reason::CannotStart {
                fault.repair = reason.hint.fill(SINGLE_HOST, &[host]).fill(MEMBER, &[host]);
            }
            return Some(fault);
        }

        let (attempt, error) = attempts.into_iter().find_map(|attempt| Some((attempt, attempt.errors.get(host)?)))?;

        // Old data that etcd rejects is no fault of the host. If it rejects data that the run has just written, new
        // data would fare no better.
        let has_old_data = self.findings.data_dir_on(host).is_some_and(|data_dir| attempt.has_kept(data_dir));
        let is_data_rejected = reason.is_some_and(|reason| reason.reason.is_lost() && reason.evidence.is_some());
        if has_old_data && is_data_rejected {
            return None;
        }

        let cause = format!("a step has failed there ({})", error.lines().next().unwrap_or_default());
        let cure = Hint::when("For details", etcdops("runs show").arg(&attempt.run));
        Some(HostFault::new(host, Basis::FailedRun, cause, cure))
    }

    /// The failed runs that have lost none of their hosts. The loss of one host makes steps on the others fail.
    fn list_conclusive_attempts(self) -> Vec<&'a FailedAttempt> {
        let is_lost = |host: &String| self.goal.dead.contains(host) || !self.findings.services.contains_key(host);
        self.findings.failed_attempts.iter().filter(|attempt| !attempt.hosts.iter().any(is_lost)).collect()
    }

    fn describe_cure(self, host: &str, service: &ServiceState, reason: &Explanation) -> Hint {
        // `start` refuses a host that is fenced or has lost its data.
        let can_start = self.has_intact_data(host) && !service.changes.fenced;
        let replace_start = |command: &Command| {
            let is_start = matches!(command.name(), "start" | "restart");
            if is_start && !can_start { etcdops("recover") } else { command.clone() }
        };

        let hint = if reason.reason == Reason::Stopped { then_start("Fix the cause") } else { reason.hint.clone() };
        join_lines(&fill_member_hint(&hint, host, host).map(str::to_owned, replace_start))
    }

    /// Whether etcd has exited for a reason that other data would not remove.
    fn blames_host(self, host: &str, service: &ServiceState, reason: &Explanation) -> bool {
        let is_ignored = reason.evidence.is_some() && logs_recoverable_fault(service);
        let has_exited = service.process.main_pid.is_none() || service.is_in_restart_loop();

        // Data that was restored on one host conflicts with the log of the members that serve.
        let conflicts = self.findings.evidence.observed.quorum_verified
            && self.findings.data_dir_on(host).is_some_and(DataDirState::is_restored_by_hand);
        let has_usable_data = self.has_intact_data(host) && !conflicts;

        match reason.reason {
            Reason::CannotStart => has_exited && !is_ignored,
            Reason::CrashLoop => service.unit.restarts > 1 && service.is_in_restart_loop() && has_usable_data,
            // An unexplained exit counts only once a run has failed too.
            Reason::Stopped => {
                let has_failed = service.unit.active == ActiveState::Failed && describe_kill(service).is_none();
                has_failed && !self.findings.failed_attempts.is_empty() && has_usable_data
            }
            _ => false,
        }
    }
}

/// The hint on one line, without the full stops of its lines.
fn join_lines(hint: &Hint) -> Hint {
    let trim = |line: Hint| {
        if !line.to_string().ends_with('.') {
            return line;
        }
        line.map(|text| text.trim_end_matches('.').to_owned(), Command::clone)
    };
    hint.lines().map(trim).collect::<Hint>().on_one_line()
}
