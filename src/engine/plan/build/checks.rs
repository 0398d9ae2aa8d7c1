//! Checks that apply to every plan: each host must support its steps, and every etcd that is started must keep its
//! data.

use serde_json::{Value, json};

use crate::base::quote::quote;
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
use crate::engine::plan::request::Refusal;

impl Builder<'_> {
    /// Refuses actions that the host's kind of service does not support, and hosts on which something prevents changes.
    pub(super) fn check_support(&mut self, planned: &PlannedStep) {
        if planned.risk == Risk::ReadOnly {
            return;
        }
        for call in &planned.calls {
            let Some(host) = call.host.as_deref() else { continue };
            let Some(Ok(service)) = self.service(host) else {
                continue;
            };
            let kind = service::manager_for_kind(service.kind);
            let lacks = kind.unsupported_reason(&call.action.name, service).map(|reason| (reason, None));
            let blocked = service.config.blocked.as_ref();
            let blocked = blocked.map(|blocked| (blocked.message.clone(), Some(&blocked.remedy)));
            let Some((reason, remedy)) = blocked.or(lacks) else {
                continue;
            };
            // If the reason is the same on several hosts, one refusal names them all.
            let next = self.refusals.len();
            let (index, hosts) = self.unsupported.entry(reason.clone()).or_insert((next, Vec::new()));
            if hosts.iter().any(|known| known == host) {
                continue;
            }
            hosts.push(host.to_owned());
            let index = *index;
            let hosts = hosts.join(", ");
            let refusal = Refusal {
                hint: remedy.map(|remedy| format!("on {hosts}: {remedy}\nthen run the command again")),
                ..Refusal::at(&planned.path, format!("{hosts}: {reason}"))
            };
            match self.refusals.get_mut(index) {
                Some(known) => *known = refusal,
                None => self.refusals.push(refusal),
            }
        }
    }

    /// Refuses a step that touches a data directory which may not be the one that etcd uses.
    pub(super) fn check_data_dirs(&mut self, planned: &PlannedStep) {
        for call in planned.calls.iter().filter(|_| planned.risk > Risk::ReadOnly) {
            // A salvage runs on this machine, and reads several hosts.
            let sources = match &call.effects().backups {
                Some(BackupEffect::Salvages { from }) => from.as_slice(),
                _ => &[],
            };
            for host in call.host.iter().chain(sources) {
                let service = self.service(host).and_then(Result::ok).filter(|service| touches_data(call, service));
                let Some(doubt) = service.and_then(ServiceState::data_dir_doubt) else { continue };
                if !self
                    .refusals
                    .iter()
                    .any(|known| known.reason.contains(host) && known.reason.contains(&doubt.message))
                {
                    let hint = Some(format!("on {host}: {}\nthen run the command again", doubt.remedy));
                    self.refusals
                        .push(Refusal { hint, ..Refusal::at(&planned.path, format!("{host}: {}", doubt.message)) });
                }
            }
        }
    }

    /// Refuses to start or stop etcd on an explicitly named host without an etcd unit, unless an earlier step may
    /// install the unit. Hosts that run etcd as a plain process are exempt.
    pub(super) fn check_units(&mut self, planned: &PlannedStep) {
        let needs_unit = |call: &&PlannedCall| call.effects().is_plain_start() || call.effects().stops_etcd();
        for call in planned.calls.iter().filter(needs_unit) {
            let Some(host) = call.host.as_deref() else { continue };
            if matches!(call.effects().service, Some(ServiceEffect::Stops { fence, keep_stopped, .. }) if fence || keep_stopped)
                && self.service(host).and_then(Result::ok).is_some_and(|service| service.masked.is_some())
            {
                continue;
            }
            let kind = self.request.cluster.host(host).map(|host| host.service.kind);
            let is_named = self.request.parameter_values().any(|word| word == host);
            let has_unit = kind != Some(ServiceKind::Process);
            if is_named && has_unit && !self.is_prepared(host) && !self.inaccessible.contains_key(host) {
                self.check_implicit_condition(&planned.path, "service", json!({ "on": host, "exists": true }));
            }
        }
    }

    /// Refuses to start an etcd that would not come up with its existing data.
    pub(super) fn check_starts(&mut self, planned: &PlannedStep) {
        let starts = planned.calls.iter().filter(|call| call.starts_member());
        for host in starts.filter_map(|call| call.host.as_deref()) {
            // `check_support` reports hosts on which all changes are blocked.
            let service = self.service(host).and_then(Result::ok);
            let Some(service) = service.filter(|service| service.config.blocked.is_none()) else {
                continue;
            };
            if uses_certificates(&service.config) {
                // With an expired certificate etcd starts, but cannot join its peers.
                self.check_implicit_condition(&planned.path, "certificates", json!({ "of": [host] }));
            }
            let prepared = self.is_prepared(host);
            self.check_implicit_condition(&planned.path, NEXT_START, json!({ "on": [host], "prepared": prepared }));
            // Some setups, such as a wrapper script, never reveal all settings, and must still be able to start.
            if let Some(doubt) = service.config.doubt_about_start().filter(|_| !prepared) {
                self.warn_once(not_checked_text(
                    &format!("{} of {host}", Check::Configuration.subject()),
                    &doubt.to_string(),
                ));
            }
        }
    }

    /// Refuses a change that could lose the majority's data. Each hint is reported only once per plan.
    pub(super) fn check_majority(&mut self, action: &dyn Action, host: Option<&str>, path: &str) {
        let context = self.context(host, path);
        let Some(Err(risk)) =
            self.observations.try_evaluate(|observations| action.check_majority(&context, &self.model, observations))
        else {
            return;
        };
        if !self.refusals.iter().any(|refusal| refusal.hint.as_ref() == Some(&risk.hint)) {
            self.refusals.push(Refusal { hint: Some(risk.hint), ..Refusal::at("", risk.reason) });
        }
    }

    /// Whether an earlier step writes settings or data on the host.
    fn is_prepared(&self, host: &str) -> bool {
        let mut earlier = self.steps.iter().flat_map(|step| &step.calls);
        earlier.any(|call| call.host.as_deref() == Some(host) && call.effects().affects_next_start())
    }

    /// Refuses the plan if this condition does not hold or cannot be evaluated, although no runbook names it.
    fn check_implicit_condition(&mut self, path: &str, name: &str, with: Value) {
        let named = Invocation { name: name.to_owned(), with };
        let Ok(condition) = build_condition(&named) else {
            return;
        };
        let context = self.context(None, path);
        let (saw, hint) =
            match self.observations.try_evaluate(|observations| condition.evaluate(&context, observations, None)) {
                None | Some(Ok(_)) => return,
                Some(Err(Unmet::Failed { detail, hint })) => (detail, hint),
                Some(Err(Unmet::Unknown(reason))) => {
                    (format_not_checked(&reason), Some("test the connection: etcdops config check".to_owned()))
                }
            };
        let may_accept = condition.can_override(&context, self.observations);
        let found = CheckedCondition { text: condition.describe(&context), condition: named, saw, accepted: false };
        let is_refused = self.refusals.iter().any(|refusal| refusal.reason.contains(&found.saw));
        let is_accepted = self.requires.iter().any(|check| check.accepted && check.saw.contains(&found.saw));
        if !is_refused && !is_accepted {
            self.report_unmet(path, found, hint, may_accept);
        }
    }

    /// Refuses to start a removed member. It is either fenced, or would exit as soon as a peer reports the removal.
    pub(super) fn check_removed(&mut self, planned: &PlannedStep) {
        let starts = |call: &&PlannedCall| {
            matches!(
                call.effects().service,
                Some(ServiceEffect::Starts { unfence: false, .. } | ServiceEffect::Restarts)
            )
        };
        let Some(cluster_id) = self.observed.cluster_id.filter(|_| self.observed.quorum_verified) else {
            return;
        };
        for host in planned.calls.iter().filter(starts).filter_map(|call| call.host.as_deref()) {
            let service = self.service(host).and_then(Result::ok);
            if self.model.on_host(host).is_some() || self.is_prepared(host) {
                continue;
            }
            let has_data = service.is_some_and(|service| service.data_dir_exists && !service.data_dir_empty);
            let reason = if service.is_some_and(|service| service.fenced) {
                format!("{host} is not a member of the cluster, and etcd is fenced there")
            } else if has_data && let Some(reason) = self.explain_removed_member(host, cluster_id) {
                reason
            } else {
                continue;
            };
            if !self.refusals.iter().any(|refusal| refusal.reason == reason) {
                let hint = format!("to make {host} a member again: etcdops add-member {}", quote(host));
                self.refusals.push(Refusal { hint: Some(hint), ..Refusal::at(&planned.path, reason) });
            }
        }
    }

    /// Returns a reason if a host without a member has the data of a removed one, or may have.
    fn explain_removed_member(&self, host: &str, cluster: Id) -> Option<String> {
        let data_dir = match self.observations.query_host(host, op::ReadDataDir) {
            Ok(data_dir) => data_dir,
            Err(error) => return Some(format!("{host} has data but is not a member, and etcdops failed to {error}")),
        };
        let is_removed = data_dir.member.is_some_and(|member| self.observed.by_id(member).is_none());
        (data_dir.cluster == Some(cluster) && is_removed)
            .then(|| format!("the member on {host} was removed from the cluster, so etcd would exit at once"))
    }
}

/// Whether an action finds the data directory by itself, or has a parameter with a path in the data or WAL directory.
fn touches_data(call: &PlannedCall, service: &ServiceState) -> bool {
    let is_data = |path: &str| {
        let mut rests =
            service.data_dir.iter().chain(&service.wal_dir).filter_map(|own| path.strip_prefix(own.as_str()));
        rests.any(|rest| rest.is_empty() || rest.starts_with('/') || rest.starts_with(".etcdops-"))
    };
    call.effects().finds_data_dir()
        || call.action.with.as_object().is_some_and(|with| with.values().filter_map(Value::as_str).any(is_data))
}
