//! Checks the `requires` and guards of a runbook. All failures are reported together.

use serde_json::{Value, json};

use crate::base::hint::Hint;
use crate::engine::plan::bind::Scope;
use crate::engine::plan::types::CheckedCondition;
use crate::engine::registry::{add_supplied_parameters, build_condition, host_fields, is_acceptable};
use crate::engine::runbook::embedded::is_part;
use crate::engine::runbook::types::SingleKeyMap;
use crate::op::{Observations, Query};
use crate::step::actions::messages;
use crate::step::checks::clock;
use crate::step::condition::{Condition, Unmet, Verdict};
use crate::step::{Invocation, StepContext};

use super::Builder;
use super::facts::connection_test_hint;
use crate::engine::plan::request::{FailedCheck, Refusal, RefusalDetail};
use crate::procedures::membership::checks::peers;
use crate::procedures::recovery::assess::{Basis, HostFault};

/// The conditions that check whether a host can run etcd, each with the parameter that names the hosts.
const HOST_CONDITIONS: &[(&str, &str)] = &[
    ("certificates", "of"),
    ("clock", "of"),
    ("configurable", "of"),
    ("disk", "of"),
    ("listens", "on"),
    ("members_listen", "found"),
    ("next_start", "on"),
    ("peers", "and"),
    ("quota", "of"),
    ("restorable", "on"),
    ("service", "on"),
    ("tls_available", "of"),
    ("version", "of"),
];

/// The result of one entry of `requires`.
struct Evaluation {
    verdict: Verdict,
    may_accept: bool,
    /// The hosts whose failed queries left the verdict unknown.
    unresponsive_hosts: Vec<String>,
}

impl Builder<'_> {
    /// Evaluates the expressions in a single-entry map of the form `{name: {parameters}}`.
    pub(super) fn eval_entry(&self, keyed: &SingleKeyMap, scope: &Scope) -> Result<Invocation, String> {
        let mut entries = keyed.iter();
        let (Some((name, with)), None) = (entries.next(), entries.next()) else {
            return Err("exactly one name is expected here".to_owned());
        };

        let with = if with.is_null() { Value::Object(serde_json::Map::new()) } else { with.clone() };
        let mut with = scope.eval_value(&add_supplied_parameters(name, &with))?;
        for field in host_fields(name) {
            if let Some(value) = with.get_mut(field) {
                self.replace_members_with_hosts(value);
            }
        }

        let mut named = Invocation { name: name.clone(), with };
        crate::engine::registry::convert_sizes(&mut named)?;
        messages::flatten_sentences(&mut named);
        Ok(named)
    }

    /// Members without a known host are left unchanged.
    fn replace_members_with_hosts(&self, value: &mut Value) {
        match value {
            Value::Array(items) => {
                for item in items {
                    self.replace_members_with_hosts(item);
                }
            }
            Value::String(name) if self.request.cluster.host(name).is_none() => {
                if let Ok(Some(member)) = self.model.find(name)
                    && let Some(host) = member.host.clone()
                {
                    *name = host;
                }
            }
            _ => {}
        }
    }

    /// Refuses a step if the model already shows that one of its guards will not hold.
    pub(super) fn check_guards(&mut self, path: &str, host: Option<&str>, guards: &[Invocation]) -> Result<(), String> {
        for named in guards {
            let condition = build_condition(named)?;
            let context = self.context(host, path);
            let Some(Err(Unmet::Failed { detail, hint })) = condition.evaluate_on_model(&context, &self.model) else {
                continue;
            };

            let checked = CheckedCondition {
                condition: named.clone(),
                text: condition.describe(&context),
                saw: detail,
                accepted: false,
            };
            let may_accept = condition.can_override(&context, &Observations::default());
            self.report_unmet(path, checked, hint, may_accept);
        }
        Ok(())
    }

    /// Refuses the plan because of a condition that does not hold, unless `--accept` overrides it.
    pub(super) fn report_unmet(&mut self, at: &str, found: CheckedCondition, hint: Option<Hint>, may_accept: bool) {
        let name = found.condition.name.clone();
        let may_accept = may_accept && is_acceptable(&name);
        if may_accept && self.request.accepts(&name) {
            self.accepted.insert(name);
            self.requires.push(CheckedCondition { accepted: true, ..found });
            return;
        }

        let reason = self.replace_member_ids(&format!("needed: {}; found: {}", found.text, found.saw));
        let check = Some(FailedCheck {
            name: name.clone(),
            required: self.replace_member_ids(&found.text),
            found: self.replace_member_ids(&found.saw),
        });
        let detail = Box::new(RefusalDetail {
            check,
            unfit_hosts: self.find_unfit_hosts(at, &found.condition),
            ..RefusalDetail::default()
        });
        self.refusals.push(Refusal { hint, detail, accept: may_accept.then_some(name), ..Refusal::at(at, reason) });
    }

    /// Returns whether `--accept` overrides the guard `name`. If so, the plan records what was required and found.
    pub(super) fn accept_guard(&mut self, name: &str, required: &str, found: &str) -> bool {
        if !self.request.accepts(name) {
            return false;
        }

        self.requires.push(CheckedCondition {
            condition: Invocation { name: name.to_owned(), with: json!({}) },
            text: required.to_owned(),
            saw: found.to_owned(),
            accepted: true,
        });
        self.accepted.insert(name.to_owned());
        true
    }

    /// Evaluates a failed condition for each of its hosts alone.
    fn find_unfit_hosts(&self, at: &str, failed: &Invocation) -> Vec<HostFault> {
        let Some((_, field)) = HOST_CONDITIONS.iter().find(|(name, _)| *name == failed.name) else { return Vec::new() };
        let hosts = &failed.with[field];

        let mut faults = Vec::new();
        for host in hosts.as_array().map_or(std::slice::from_ref(hosts), Vec::as_slice) {
            let mut on_one_host = failed.clone();
            on_one_host.with[field] = if hosts.is_array() { Value::Array(vec![host.clone()]) } else { host.clone() };

            // The result of an inspection names its host.
            if let Some(name) = host.get("host").unwrap_or(host).as_str() {
                faults.extend(self.find_host_fault(at, name, &on_one_host));
            }
        }
        faults
    }

    /// The fault of `host`, if this condition about it alone fails.
    fn find_host_fault(&self, at: &str, host: &str, named: &Invocation) -> Option<HostFault> {
        let condition = build_condition(named).ok()?;
        let context = self.context(None, at);
        match self.observations.try_evaluate(|observations| condition.evaluate(&context, observations, None))? {
            Err(Unmet::Failed { detail, hint }) => {
                Some(HostFault::new(host, Basis::Guard, detail, hint.unwrap_or_default()))
            }
            _ => None,
        }
    }

    /// Checks a runbook's `requires`. `include_path` is empty for the top-level runbook.
    pub(super) fn check_requires(&mut self, include_path: &str, wanted: &[SingleKeyMap], scope: &Scope) {
        for keyed in wanted {
            let at = match keyed.keys().next() {
                None => include_path.to_owned(),
                Some(name) if include_path.is_empty() => format!("requires {name}"),
                Some(name) => format!("{include_path}: requires {name}"),
            };

            let checked = match keyed.iter().next() {
                Some((name, with)) if is_part(name) => {
                    let with = with.as_object().into_iter().flatten();
                    self.with_included(name, with, scope, |builder, part, inner| {
                        builder.check_requires(include_path, &part.requires, inner);
                    })
                }
                _ => self.check_required_condition(&at, keyed, scope),
            };
            if let Err(reason) = checked {
                self.refusals.push(Refusal::in_runbook(&at, reason));
            }
        }
    }

    fn check_required_condition(&mut self, at: &str, keyed: &SingleKeyMap, scope: &Scope) -> Result<(), String> {
        let mut named = self.eval_entry(keyed, scope)?;
        if has_empty_host_lists(&named) {
            return Ok(());
        }
        // The members of earlier joins are not known yet. A second test of the same port would have to wait until the
        // first one's listener has ended.
        if named.name == peers::KIND.name && self.is_model_incomplete {
            return Ok(());
        }
        // The clock of this machine must not prolong an outage. This also applies to the runbooks that a recovery
        // includes.
        if named.name == clock::KIND.name && self.is_recovery {
            named.with["relative"] = Value::Bool(true);
        }

        let condition = build_condition(&named)?;
        let host = scope.root("host").and_then(|host| host.get("name")?.as_str());
        let context = self.context(host, at);
        let text = self.replace_member_ids(&condition.describe(&context));
        let Some(evaluation) = self.evaluate_requirement(condition.as_ref(), &context) else {
            return Ok(());
        };

        let (saw, hint) = match evaluation.verdict {
            Ok(saw) => {
                if let Some(warning) = condition.warning(&context, self.observations) {
                    self.warn_once(warning);
                }
                self.record_met_requirement(named, text, &saw);
                return Ok(());
            }
            Err(Unmet::Failed { detail, hint }) => (detail, hint),
            Err(Unmet::Unknown(reason)) => {
                (format_not_checked(&reason), self.unreachable_hint(&evaluation.unresponsive_hosts))
            }
        };

        let missing_peer_url = condition.missing_peer_url(&context);
        let causes_others = condition.causes_other_refusals(&context, self.observations);
        let refusal_index = self.refusals.len();
        let found = CheckedCondition { condition: named, text, saw, accepted: false };
        if evaluation.unresponsive_hosts.is_empty() && missing_peer_url.is_none() && self.defer_to_hook(&found) {
            return Ok(());
        }
        self.report_unmet(at, found, hint, evaluation.may_accept);

        // There is no new refusal if `--accept` overrides the condition.
        if let Some(refusal) = self.refusals.get_mut(refusal_index) {
            refusal.detail.causes_others = causes_others;
            refusal.detail.unresponsive_hosts = evaluation.unresponsive_hosts;
            if self.without_peer_url.is_none() {
                self.without_peer_url = missing_peer_url;
            }
        }
        Ok(())
    }

    /// Returns `None` if a query is missing.
    fn evaluate_requirement(&self, condition: &dyn Condition, context: &StepContext<'_>) -> Option<Evaluation> {
        // The observations show the cluster before the plan. Only the model shows what earlier steps change.
        let follows_change = self.steps.iter().any(|step| step.model_before.is_some());
        if follows_change && let Some(verdict) = condition.evaluate_on_model(context, &self.model) {
            return Some(Evaluation { verdict, may_accept: true, unresponsive_hosts: Vec::new() });
        }

        let evaluate = |observations: &Observations| condition.evaluate(context, observations, None);
        let verdict = self.observations.try_evaluate(evaluate)?;
        let unresponsive_hosts = match verdict {
            Err(Unmet::Unknown(_)) => self.find_unresponsive_hosts(&Observations::required_queries(evaluate)),
            _ => Vec::new(),
        };
        let may_accept = condition.can_override(context, self.observations);
        Some(Evaluation { verdict, may_accept, unresponsive_hosts })
    }

    /// A requirement that an include repeats is shown once.
    fn record_met_requirement(&mut self, condition: Invocation, text: String, saw: &str) {
        let met = CheckedCondition { condition, text, saw: self.replace_member_ids(saw), accepted: false };
        if !self.requires.contains(&met) {
            self.requires.push(met);
        }
    }

    /// The hosts on which one of these queries failed.
    fn find_unresponsive_hosts(&self, queries: &[Query]) -> Vec<String> {
        let mut hosts = Vec::new();
        for query in queries {
            if let Query::Host { host, .. } = query
                && self.observations.has_failed(query)
                && !hosts.contains(host)
            {
                hosts.push(host.clone());
            }
        }
        hosts
    }

    /// Drops the conditions that were not checked only because a host that the plan changes cannot be accessed. That
    /// host has its own refusal, which no `--accept` overrides.
    pub(super) fn dedup_host_refusals(&mut self) {
        let inaccessible = std::mem::take(&mut self.inaccessible);
        let is_repeated = |refusal: &Refusal| {
            let hosts = &refusal.detail.unresponsive_hosts;
            !hosts.is_empty() && hosts.iter().all(|host| inaccessible.contains_key(host))
        };

        // Keep the condition's hint, because it lists more recovery options than the host's.
        let first_repeated = self.refusals.iter().find(|refusal| is_repeated(refusal)).cloned();
        if let Some(Refusal { hint, detail, .. }) = first_repeated
            && self.supports_dead_hosts()
        {
            for index in detail.unresponsive_hosts.iter().filter_map(|host| inaccessible.get(host)) {
                self.refusals[*index].hint.clone_from(&hint);
            }
        }

        self.refusals.retain(|refusal| !is_repeated(refusal));
    }

    fn unreachable_hint(&self, hosts: &[String]) -> Option<Hint> {
        if hosts.is_empty() {
            return None;
        }
        if let Some(dead) = hosts.iter().find(|host| self.request.is_dead(host)) {
            return Some(format!("{dead} is declared dead, so leave it out of the arguments").into());
        }
        if self.supports_dead_hosts() {
            let hosts: Vec<&str> = hosts.iter().map(String::as_str).collect();
            return Some(self.suggest_dead_flags(&hosts));
        }
        Some(connection_test_hint())
    }
}

pub(super) fn format_not_checked(reason: &str) -> String {
    format!("not checked: {reason}")
}

/// Whether the condition applies to no host, so that there is nothing to check.
fn has_empty_host_lists(named: &Invocation) -> bool {
    let fields = host_fields(&named.name);
    let is_empty_list = |field: &String| matches!(named.with.get(field), Some(Value::Array(hosts)) if hosts.is_empty());
    !fields.is_empty() && fields.iter().all(is_empty_list)
}
