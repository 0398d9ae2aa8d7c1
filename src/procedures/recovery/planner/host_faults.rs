//! Finds the hosts on which etcd cannot run, whatever data it has. Such a host can still be the source of a recovery.

use std::collections::BTreeMap;

use super::{Basis, HostFault, Planner};
use crate::base::hint::{Command, Hint, etcdops};
use crate::base::id::RunId;
use crate::cluster::observed::MemberHealth;
use crate::findings::Check;
use crate::host::service::ServiceState;
use crate::host::service::signs::then_start;
use crate::host::settings::next_start::StartOutcome;
use crate::op::DataDirState;
use crate::step::checks::next_start::{find_start_blocker, known_cluster};
use crate::step::explain::{Explanation, Reason, describe_kill, explain, fill_member_hint, logs_recoverable_fault};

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

impl Planner<'_> {
    pub(super) fn find_host_faults(self) -> Vec<HostFault> {
        // A spare host that another cluster uses has no entry in `data_dirs`.
        let hosts = self.findings.data_dirs.iter().map(|(host, _)| host).filter(|host| !self.goal.dead.contains(host));
        let alive = hosts.filter_map(|host| self.findings.services.get_key_value(host));
        let faults = alive.filter_map(|(host, service)| {
            if self.goal.without.contains(host) {
                return Some(HostFault::new(host, Basis::Operator, "", ""));
            }
            let refused = self.findings.refused_hosts.iter().find(|fault| fault.host == *host).cloned();
            refused.or_else(|| self.check_start(host, service)).or_else(|| self.find_failed_start(host, service))
        });
        faults.collect()
    }

    fn has_intact_data(self, host: &str) -> bool {
        self.findings.data_dir_on(host).is_some_and(|data_dir| data_dir.is_intact() && !data_dir.is_blank())
    }

    fn check_start(self, host: &str, service: &ServiceState) -> Option<HostFault> {
        let fault =
            |cause: &str, cure: &str| HostFault::new(host, Basis::StartCheck, cause, format!("On {host}: {cure}"));
        if let Some(unit) = &service.masked {
            let hides_data = self.findings.data_dir_on(host).is_none();
            return Some(HostFault { hides_data, ..fault("the unit is masked", &format!("systemctl unmask {unit}")) });
        }
        if !service.exists {
            return None;
        }
        if service.has_foreign_listener() {
            return Some(fault("another process is using an etcd port", "stop that process (`ss -ltnp` shows it)"));
        }
        if let Some(obstacle) = &service.directories.obstacle {
            let cure = obstacle.remedy(service.user.as_deref().unwrap_or("root"));
            return Some(HostFault { hides_data: !self.has_intact_data(host), ..fault(&obstacle.text(), &cure) });
        }
        if let Some(address) = service.lost_listen_address().filter(|_| self.has_intact_data(host)) {
            let cause = format!("the host no longer has the address {address}");
            let cure = join_lines(&fill_member_hint(&service.replace_address(address, None), host, host));
            return Some(HostFault::new(host, Basis::StartCheck, cause, cure));
        }
        // A new member gets new settings, and a recovery removes its own override.
        let is_rewritten = !self.has_intact_data(host) || !service.overrides.is_empty();
        let problem =
            find_start_blocker(service, &known_cluster(Some(&self.findings.evidence.observed), host), is_rewritten)
                .filter(|fault| matches!(fault.outcome, StartOutcome::Fails | StartOutcome::Forces))
                .filter(|fault| fault.check != Check::DiskSpace)
                .or_else(|| service.unusable_file(Check::DataFiles))
                .or_else(|| service.unusable_file(Check::Certificates))?;
        Some(fault(&problem.to_string(), &problem.remedy))
    }

    fn find_failed_start(self, host: &str, service: &ServiceState) -> Option<HostFault> {
        let row = self.findings.evidence.observed.on_host(host);
        if !service.exists || row.is_some_and(|row| row.standing == MemberHealth::Healthy) {
            return None;
        }
        let reason = explain(&ServiceState { fenced: false, ..service.clone() }, false);
        // The loss of one host makes steps on the others fail.
        let is_lost = |host: &String| self.goal.dead.contains(host) || !self.findings.services.contains_key(host);
        let attempts = || self.findings.failed_attempts.iter().filter(|attempt| !attempt.hosts.iter().any(is_lost));
        if let Some(reason) = reason.as_ref().filter(|reason| self.blames_host(host, service, reason)) {
            let basis = if attempts().next().is_some() { Basis::FailedRun } else { Basis::Log };
            let is_start = |command: &Command| matches!(command.name(), "start" | "restart");
            // `start` refuses a host that is fenced or has lost its data.
            let can_start = self.has_intact_data(host) && !service.fenced;
            let next =
                |command: &Command| if is_start(command) && !can_start { etcdops("recover") } else { command.clone() };
            let hint = if reason.reason == Reason::Stopped { then_start("Fix the cause") } else { reason.hint.clone() };
            let cure = join_lines(&fill_member_hint(&hint, host, host).map(str::to_owned, next));
            return Some(HostFault::new(host, basis, &reason.text, cure));
        }
        let (attempt, error) = attempts().find_map(|attempt| Some((attempt, attempt.errors.get(host)?)))?;
        // If etcd rejects data that the run has just written, new data would fare no better.
        let is_old = |data_dir: &DataDirState| data_dir.has_served() || data_dir.restored && !attempt.restores;
        let has_old_data = self.findings.data_dir_on(host).is_some_and(is_old);
        let is_of_data =
            has_old_data && reason.is_some_and(|reason| reason.reason.is_lost() && reason.evidence.is_some());
        let cause = format!("a step has failed there ({})", error.lines().next().unwrap_or_default());
        let cure = format!("For details: etcdops runs show {}", attempt.run);
        (!is_of_data).then(|| HostFault::new(host, Basis::FailedRun, cause, cure))
    }

    /// Whether etcd has exited for a reason that other data would not remove.
    fn blames_host(self, host: &str, service: &ServiceState, reason: &Explanation) -> bool {
        let is_ignored = reason.evidence.is_some() && logs_recoverable_fault(service);
        let has_exited = service.main_pid.is_none() || service.is_in_restart_loop();
        // Data that was restored on one host conflicts with the log of the members that serve.
        let conflicts = self.findings.evidence.observed.quorum_verified
            && self.findings.data_dir_on(host).is_some_and(DataDirState::is_restored_by_hand);
        let has_usable_data = self.has_intact_data(host) && !conflicts;
        match reason.reason {
            Reason::CannotStart => has_exited && !is_ignored,
            Reason::CrashLoop => service.restarts > 1 && service.is_in_restart_loop() && has_usable_data,
            // An unexplained exit counts only once a run has failed too.
            Reason::Stopped => {
                let has_failed = service.active == "failed" && describe_kill(service).is_none();
                has_failed && !self.findings.failed_attempts.is_empty() && has_usable_data
            }
            _ => false,
        }
    }
}

fn join_lines(hint: &Hint) -> String {
    let lines: Vec<String> = hint.lines().map(|line| line.to_string().trim_end_matches('.').to_owned()).collect();
    lines.join("; ")
}
