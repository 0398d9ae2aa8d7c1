//! Checks that apply to every plan: each host must support its steps, and every etcd that is started must keep its
//! data.

use serde_json::{Value, json};

use crate::base::hint::{Hint, etcdops, same_command};
use crate::cluster::host::ServiceKind;
use crate::cluster::member::Id;
use crate::step::condition::Unmet;
use crate::step::effects::{BackupEffect, ServiceEffect};
use crate::step::{Action, Invocation, Risk};

use crate::engine::plan::guarded::not_checked_text;
use crate::engine::plan::types::{CheckedCondition, PlannedCall, PlannedStep};
use crate::engine::registry::build_condition;
use crate::findings::Check;
use crate::host::service::{self, ServiceState};
use crate::host::settings::next_start::uses_certificates;
use crate::op;
use crate::step::checks::next_start::NEXT_START;

use super::Builder;
use super::conditions::format_not_checked;
use super::facts::connection_test_hint;
use crate::engine::plan::request::Refusal;

/// The hosts that do not support a step for the same reason.
pub(super) struct UnsupportedHosts {
    /// The index of the refusal that names them.
    refusal: usize,
    hosts: Vec<String>,
}

impl Builder<'_> {
    /// Refuses actions that the host's kind of service does not support, and hosts on which something prevents changes.
    pub(super) fn check_support(&mut self, planned: &PlannedStep) {
        if planned.risk == Risk::ReadOnly {
            return;
        }

        for call in &planned.calls {
            let Some(host) = call.host.as_deref() else { continue };
            let Some(service) = self.inspected_service(host) else { continue };

            let manager = service::manager_for_kind(service.kind);
            if let Some(blocked) = &service.config.blocked {
                self.refuse_unsupported(&planned.path, host, &blocked.message, Some(&blocked.remedy));
            } else if let Some(reason) = manager.unsupported_reason(&call.action.name, service) {
                self.refuse_unsupported(&planned.path, host, &reason, None);
            }
        }
    }

    /// If the reason is the same on several hosts, one refusal names them all.
    fn refuse_unsupported(&mut self, path: &str, host: &str, reason: &str, remedy: Option<&str>) {
        let new_group = UnsupportedHosts { refusal: self.refusals.len(), hosts: Vec::new() };
        let group = self.unsupported.entry(reason.to_owned()).or_insert(new_group);
        if group.hosts.iter().any(|known| known == host) {
            return;
        }
        group.hosts.push(host.to_owned());

        let hosts = group.hosts.join(", ");
        let refusal = Refusal {
            hint: remedy.map(|remedy| Hint::repair(format!("on {hosts}: {remedy}")).then(same_command())),
            ..Refusal::at(path, format!("{hosts}: {reason}"))
        };
        match self.refusals.get_mut(group.refusal) {
            Some(known) => *known = refusal,
            None => self.refusals.push(refusal),
        }
    }

    /// Refuses a step that touches a data directory which may not be the one that etcd uses.
    pub(super) fn check_data_dirs(&mut self, planned: &PlannedStep) {
        if planned.risk == Risk::ReadOnly {
            return;
        }

        for call in &planned.calls {
            // A salvage runs on this machine, and reads several hosts.
            let sources = match &call.effects().backups {
                Some(BackupEffect::Salvages { from }) => from.as_slice(),
                _ => &[],
            };
            for host in call.host.iter().chain(sources) {
                self.check_data_dir(&planned.path, call, host);
            }
        }
    }

    fn check_data_dir(&mut self, path: &str, call: &PlannedCall, host: &str) {
        let Some(service) = self.inspected_service(host) else { return };
        if !touches_data(call, service) {
            return;
        }
        let Some(doubt) = service.data_dir_doubt() else { return };

        let is_reported =
            self.refusals.iter().any(|known| known.reason.contains(host) && known.reason.contains(&doubt.message));
        if !is_reported {
            let hint = Some(Hint::repair(format!("on {host}: {}", doubt.remedy)).then(same_command()));
            self.refusals.push(Refusal { hint, ..Refusal::at(path, format!("{host}: {}", doubt.message)) });
        }
    }

    /// Refuses to start or stop etcd on an explicitly named host without an etcd unit.
    pub(super) fn check_units(&mut self, planned: &PlannedStep) {
        for call in &planned.calls {
            if let Some(host) = call.host.as_deref()
                && self.needs_existing_unit(call, host)
            {
                self.check_implicit_condition(&planned.path, "service", json!({ "on": host, "exists": true }));
            }
        }
    }

    fn needs_existing_unit(&self, call: &PlannedCall, host: &str) -> bool {
        let effects = call.effects();
        if !effects.is_plain_start() && !effects.stops_etcd() {
            return false;
        }

        // A masked unit counts as missing, but can be stopped and fenced. It only cannot be started again.
        if effects.keeps_etcd_stopped()
            && self.inspected_service(host).is_some_and(|service| service.unit.masked.is_some())
        {
            return false;
        }

        let is_plain_process =
            self.request.cluster.host(host).is_some_and(|host| host.service.kind == ServiceKind::Process);
        // An earlier step may install the unit, and an inaccessible host has its own refusal.
        if is_plain_process || self.is_prepared(host) || self.inaccessible.contains_key(host) {
            return false;
        }
        self.request.names_host(host)
    }

    /// Refuses to start an etcd that would not come up with its existing data.
    pub(super) fn check_starts(&mut self, planned: &PlannedStep) {
        let starts = planned.calls.iter().filter(|call| call.starts_member());
        for host in starts.filter_map(|call| call.host.as_deref()) {
            let Some(service) = self.inspected_service(host) else { continue };
            // `check_support` reports hosts on which all changes are blocked.
            if service.config.blocked.is_some() {
                continue;
            }

            // With an expired certificate etcd starts, but cannot join its peers.
            if uses_certificates(&service.config) {
                self.check_implicit_condition(&planned.path, "certificates", json!({ "of": [host] }));
            }
            let prepared = self.is_prepared(host);
            self.check_implicit_condition(&planned.path, NEXT_START, json!({ "on": [host], "prepared": prepared }));

            // Some setups, such as a wrapper script, never reveal all settings, and must still be able to start.
            if !prepared && let Some(doubt) = service.config.find_doubt_about_start() {
                let subject = format!("{} of {host}", Check::Configuration.subject());
                self.warn_once(not_checked_text(&subject, &doubt.to_string()));
            }
        }
    }

    /// Refuses a change that could lose the majority's data. Each hint is reported only once per plan.
    pub(super) fn check_majority(&mut self, action: &dyn Action, host: Option<&str>, path: &str) {
        let context = self.context(host, path);
        let verdict =
            self.observations.try_evaluate(|observations| action.check_majority(&context, &self.model, observations));
        let Some(Err(risk)) = verdict else { return };

        if !self.refusals.iter().any(|refusal| refusal.hint.as_ref() == Some(&risk.hint)) {
            self.refusals.push(Refusal { hint: Some(risk.hint), ..Refusal::at("", risk.reason) });
        }
    }

    /// Whether an earlier step writes settings or data on the host.
    fn is_prepared(&self, host: &str) -> bool {
        self.planned_calls().any(|call| call.host.as_deref() == Some(host) && call.effects().affects_next_start())
    }

    /// Refuses the plan if this condition does not hold or cannot be evaluated, although no runbook names it.
    fn check_implicit_condition(&mut self, path: &str, name: &str, with: Value) {
        let named = Invocation { name: name.to_owned(), with };
        let Ok(condition) = build_condition(&named) else {
            return;
        };

        let context = self.context(None, path);
        let verdict = self.observations.try_evaluate(|observations| condition.evaluate(&context, observations, None));
        let (saw, hint) = match verdict {
            None | Some(Ok(_)) => return,
            Some(Err(Unmet::Failed { detail, hint })) => (detail, hint),
            Some(Err(Unmet::Unknown(reason))) => (format_not_checked(&reason), Some(connection_test_hint())),
        };
        let may_accept = condition.can_override(&context, self.observations);
        let found = CheckedCondition { text: condition.describe(&context), condition: named, saw, accepted: false };

        // The runbook's own `requires`, or an earlier step, may have found the same problem.
        let is_refused = self.refusals.iter().any(|refusal| refusal.reason.contains(&found.saw));
        let is_accepted = self.requires.iter().any(|check| check.accepted && check.saw.contains(&found.saw));
        if !is_refused && !is_accepted {
            self.report_unmet(path, found, hint, may_accept);
        }
    }

    /// Refuses to start a removed member. It is either fenced, or would exit as soon as a peer reports the removal.
    pub(super) fn check_removed(&mut self, planned: &PlannedStep) {
        // Without a quorum the member list may be outdated.
        if !self.observed.quorum_verified {
            return;
        }
        let Some(cluster_id) = self.observed.cluster_id else { return };

        let starts = planned.calls.iter().filter(|call| starts_without_unfencing(call));
        for host in starts.filter_map(|call| call.host.as_deref()) {
            let Some(reason) = self.explain_start_without_member(host, cluster_id) else { continue };
            if !self.refusals.iter().any(|refusal| refusal.reason == reason) {
                let hint = Hint::when(format!("to make {host} a member again"), etcdops("add-member").arg(host));
                self.refusals.push(Refusal { hint: Some(hint), ..Refusal::at(&planned.path, reason) });
            }
        }
    }

    /// Returns a reason if the host has no member, and is fenced or may have the data of a removed one.
    fn explain_start_without_member(&self, host: &str, cluster_id: Id) -> Option<String> {
        let service = self.inspected_service(host)?;
        if self.model.on_host(host).is_some() || self.is_prepared(host) {
            return None;
        }
        if service.changes.fenced {
            return Some(format!("{host} is not a member of the cluster, and etcd is fenced there"));
        }

        let has_data = service.storage.data_dir_exists && !service.storage.data_dir_empty;
        if !has_data {
            return None;
        }
        let data_dir = match self.observations.query_host(host, op::ReadDataDir) {
            Ok(data_dir) => data_dir,
            Err(error) => return Some(format!("{host} has data but is not a member, and etcdops failed to {error}")),
        };

        let is_unlisted = data_dir.member.is_some_and(|member| self.observed.by_id(member).is_none());
        if data_dir.cluster == Some(cluster_id) && is_unlisted {
            return Some(format!("the member on {host} was removed from the cluster, so etcd would exit at once"));
        }
        None
    }
}

fn starts_without_unfencing(call: &PlannedCall) -> bool {
    matches!(call.effects().service, Some(ServiceEffect::Starts { unfence: false, .. } | ServiceEffect::Restarts))
}

/// Whether an action finds the data directory by itself, or has a parameter with a path in the data or WAL directory.
fn touches_data(call: &PlannedCall, service: &ServiceState) -> bool {
    if call.effects().finds_data_dir() {
        return true;
    }

    let Some(parameters) = call.action.with.as_object() else {
        return false;
    };
    parameters.values().filter_map(Value::as_str).any(|path| is_data_path(path, service))
}

/// Whether the path is the data or WAL directory, is inside it, or is a sibling that etcdops names after it.
fn is_data_path(path: &str, service: &ServiceState) -> bool {
    let directories = service.storage.data_dir.iter().chain(&service.storage.wal_dir);
    let mut suffixes = directories.filter_map(|directory| path.strip_prefix(directory.as_str()));
    suffixes.any(|suffix| suffix.is_empty() || suffix.starts_with('/') || suffix.starts_with(".etcdops-"))
}
