//! Checks the `requires` and guards of a runbook. All failures are reported together.

use serde_json::Value;

use crate::engine::plan::bind::Scope;
use crate::engine::plan::types::CheckedCondition;
use crate::engine::registry::{build_condition, host_fields, is_acceptable};
use crate::engine::runbook::embedded::is_part;
use crate::engine::runbook::types::SingleKeyMap;
use crate::op::{Observations, Query};
use crate::step::Invocation;
use crate::step::actions::messages;
use crate::step::checks::clock;
use crate::step::condition::Unmet;

use super::Builder;
use crate::engine::plan::request::{FailedCheck, Refusal, RefusalDetail};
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

impl Builder<'_> {
    /// Evaluates the expressions in a single-entry map of the form `{name: {parameters}}`.
    pub(super) fn eval_entry(&self, keyed: &SingleKeyMap, scope: &Scope) -> Result<Invocation, String> {
        let mut entries = keyed.iter();
        let (Some((name, with)), None) = (entries.next(), entries.next()) else {
            return Err("exactly one name is expected here".to_owned());
        };
        let with = if with.is_null() { Value::Object(serde_json::Map::new()) } else { with.clone() };
        let mut with = scope.eval_value(&with)?;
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
            Value::Array(items) => items.iter_mut().for_each(|item| self.replace_members_with_hosts(item)),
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
    pub(super) fn report_unmet(&mut self, at: &str, found: CheckedCondition, hint: Option<String>, may_accept: bool) {
        let name = found.condition.name.clone();
        let may_accept = may_accept && is_acceptable(&name);
        if may_accept && self.request.accept.contains(&name) {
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

    /// Evaluates a failed condition for each of its hosts alone.
    fn find_unfit_hosts(&self, at: &str, failed: &Invocation) -> Vec<HostFault> {
        let Some((_, field)) = HOST_CONDITIONS.iter().find(|(name, _)| *name == failed.name) else { return Vec::new() };
        let named = &failed.with[field];
        let judge = |host: &Value| {
            let mut alone = failed.clone();
            alone.with[field] = if named.is_array() { Value::Array(vec![host.clone()]) } else { host.clone() };
            // The result of an inspection names its host.
            let host = host.get("host").unwrap_or(host).as_str()?;
            let alone = build_condition(&alone).ok()?;
            match self
                .observations
                .try_evaluate(|observations| alone.evaluate(&self.context(None, at), observations, None))?
            {
                Err(Unmet::Failed { detail, hint }) => {
                    Some(HostFault::new(host, Basis::Guard, detail, hint.unwrap_or_default()))
                }
                _ => None,
            }
        };
        named.as_array().map_or(std::slice::from_ref(named), Vec::as_slice).iter().filter_map(judge).collect()
    }

    /// Checks a runbook's `requires`. `include_path` is empty for the top-level runbook.
    pub(super) fn check_requires(&mut self, include_path: &str, wanted: &[SingleKeyMap], scope: &Scope) {
        for keyed in wanted {
            let at = keyed.keys().next().map_or(include_path.to_owned(), |name| {
                if include_path.is_empty() {
                    format!("requires {name}")
                } else {
                    format!("{include_path}: requires {name}")
                }
            });
            let checked = match keyed.iter().next().filter(|(name, _)| is_part(name)) {
                Some((name, with)) => {
                    let with = with.as_object().into_iter().flatten();
                    self.with_included(name, with, scope, |builder, part, inner| {
                        builder.check_requires(include_path, &part.requires, inner);
                    })
                }
                None => self.check_required_condition(&at, keyed, scope),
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
        // The clock of this machine must not prolong an outage. This also applies to the runbooks that a recovery includes.
        if named.name == clock::KIND.name && self.is_recovery {
            named.with["relative"] = Value::Bool(true);
        }
        let condition = build_condition(&named)?;
        let host = scope.root("host").and_then(|host| host.get("name")?.as_str());
        let context = self.context(host, at);
        let text = self.replace_member_ids(&condition.describe(&context));
        let untouched = self.steps.iter().all(|step| step.model_before.is_none());
        let mut unresponsive = Vec::new();
        let mut may_accept = true;
        let verdict = match condition.evaluate_on_model(&context, &self.model) {
            Some(verdict) if !untouched => verdict,
            _ => {
                let judge = |observations: &Observations| condition.evaluate(&context, observations, None);
                let Some(verdict) = self.observations.try_evaluate(judge) else {
                    return Ok(());
                };
                if matches!(verdict, Err(Unmet::Unknown(_))) {
                    unresponsive = self.find_unresponsive_hosts(&Observations::required_queries(judge));
                }
                may_accept = condition.can_override(&context, self.observations);
                verdict
            }
        };
        let (saw, hint) = match verdict {
            Ok(saw) => {
                if let Some(warning) = condition.warning(&context, self.observations) {
                    self.warn_once(warning);
                }
                let found =
                    CheckedCondition { condition: named, text, saw: self.replace_member_ids(&saw), accepted: false };
                // A requirement that an include repeats is shown once.
                if !self.requires.contains(&found) {
                    self.requires.push(found);
                }
                return Ok(());
            }
            Err(Unmet::Failed { detail, hint }) => (detail, hint),
            Err(Unmet::Unknown(reason)) => (format_not_checked(&reason), self.unreachable_hint(&unresponsive)),
        };
        let found = CheckedCondition { condition: named, text, saw, accepted: false };
        let missing_peer_url = condition.missing_peer_url(&context);
        let refused_before = self.refusals.len();
        let causes_others = condition.causes_other_refusals(&context, self.observations);
        self.report_unmet(at, found, hint, may_accept);
        if let Some(refusal) = self.refusals.get_mut(refused_before) {
            refusal.detail.causes_others = causes_others;
            refusal.detail.unresponsive_hosts = unresponsive;
            self.without_peer_url = self.without_peer_url.take().or(missing_peer_url);
        }
        Ok(())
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
        let repeated = self.refusals.iter().find(|refusal| is_repeated(refusal) && self.supports_dead_hosts());
        if let Some(Refusal { hint, detail, .. }) = repeated.cloned() {
            for index in detail.unresponsive_hosts.iter().filter_map(|host| inaccessible.get(host)) {
                self.refusals[*index].hint.clone_from(&hint);
            }
        }
        self.refusals.retain(|refusal| !is_repeated(refusal));
    }

    fn unreachable_hint(&self, hosts: &[String]) -> Option<String> {
        let hosts: Vec<&str> = hosts.iter().map(String::as_str).collect();
        hosts.first()?;
        if let Some(dead) = hosts.iter().copied().find(|host| self.request.is_dead(host)) {
            return Some(format!("{dead} is declared dead, so leave it out of the arguments"));
        }
        if self.supports_dead_hosts() {
            return Some(self.suggest_dead_flags(&hosts));
        }
        Some("test the connection: etcdops config check".to_owned())
    }
}

pub(super) fn format_not_checked(reason: &str) -> String {
    format!("not checked: {reason}")
}

/// Whether the condition applies to no host, so that there is nothing to check.
fn has_empty_host_lists(named: &Invocation) -> bool {
    let fields = host_fields(&named.name);
    let none = |field: &String| matches!(named.with.get(field), Some(Value::Array(hosts)) if hosts.is_empty());
    !fields.is_empty() && fields.iter().all(none)
}
