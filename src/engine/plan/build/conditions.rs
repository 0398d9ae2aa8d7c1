//! Checks the `requires` and guards of a runbook. All failures are reported together.

use serde_json::Value;

use crate::engine::plan::bind::Scope;
use crate::engine::plan::types::Checked;
use crate::engine::registry::{condition, host_fields, is_acceptable};
use crate::engine::runbook::embedded::is_part;
use crate::engine::runbook::types::Keyed;
use crate::op::{Observations, Query};
use crate::step::Invocation;
use crate::step::actions::messages;
use crate::step::condition::Unmet;

use super::Builder;
use crate::engine::plan::request::{Detail, FailedCheck, Refusal};
use crate::procedures::recovery::assess::{Basis, HostFault};

/// The conditions that check whether a host can run etcd, each with the parameter that names the hosts.
const HOST_CONDITIONS: [(&str, &str); 11] = [
    ("certificates", "of"),
    ("clock", "of"),
    ("configurable", "of"),
    ("disk", "of"),
    ("listens", "on"),
    ("next_start", "on"),
    ("peers", "and"),
    ("quota", "of"),
    ("restorable", "on"),
    ("service", "on"),
    ("version", "of"),
];

impl Builder<'_> {
    /// Evaluates the expressions in a single-entry map of the form `{name: {parameters}}`.
    pub(super) fn named(&self, keyed: &Keyed, scope: &Scope) -> Result<Invocation, String> {
        let mut entries = keyed.iter();
        let (Some((name, with)), None) = (entries.next(), entries.next()) else {
            return Err("exactly one name is expected here".to_owned());
        };
        let with = if with.is_null() { Value::Object(serde_json::Map::new()) } else { with.clone() };
        let mut with = scope.value(&with)?;
        for field in host_fields(name) {
            if let Some(value) = with.get_mut(field) {
                self.name_hosts(value);
            }
        }
        let mut named = Invocation { name: name.clone(), with };
        crate::engine::registry::convert_sizes(&mut named)?;
        messages::flatten_sentences(&mut named);
        Ok(named)
    }

    /// Members without a known host are left unchanged.
    fn name_hosts(&self, value: &mut Value) {
        match value {
            Value::Array(items) => items.iter_mut().for_each(|item| self.name_hosts(item)),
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
    pub(super) fn guards(&mut self, path: &str, host: Option<&str>, guards: &[Invocation]) -> Result<(), String> {
        for named in guards {
            let condition = condition(named)?;
            let context = self.context(host, path);
            let Some(Err(Unmet::Failed { detail: saw, hint })) = condition.evaluate_on_model(&context, &self.model)
            else {
                continue;
            };
            let checked =
                Checked { condition: named.clone(), text: condition.describe(&context), saw, accepted: false };
            let may_accept = condition.can_override(&context, &Observations::default());
            self.unmet(path, checked, hint, may_accept);
        }
        Ok(())
    }

    /// Refuses the plan because of a condition that does not hold, unless `--accept` overrides it.
    pub(super) fn unmet(&mut self, at: &str, found: Checked, hint: Option<String>, may_accept: bool) {
        let name = found.condition.name.clone();
        let may_accept = may_accept && is_acceptable(&name);
        if may_accept && self.request.accept.contains(&name) {
            self.accepted.insert(name);
            self.requires.push(Checked { accepted: true, ..found });
            return;
        }
        let reason = self.in_names(&format!("needed: {}; found: {}", found.text, found.saw));
        let check = Some(FailedCheck { required: self.in_names(&found.text), found: self.in_names(&found.saw) });
        let detail =
            Box::new(Detail { check, unfit_hosts: self.find_unfit_hosts(at, &found.condition), ..Detail::default() });
        self.refusals.push(Refusal { hint, detail, accept: may_accept.then_some(name), ..Refusal::at(at, reason) });
    }

    /// Evaluates a failed condition for each of its hosts alone.
    fn find_unfit_hosts(&self, at: &str, failed: &Invocation) -> Vec<HostFault> {
        let Some((_, field)) = HOST_CONDITIONS.iter().find(|(name, _)| *name == failed.name) else { return Vec::new() };
        let named = &failed.with[field];
        let judge = |host: &Value| {
            let mut alone = failed.clone();
            alone.with[field] = if named.is_array() { Value::Array(vec![host.clone()]) } else { host.clone() };
            let (host, alone) = (host.as_str()?, condition(&alone).ok()?);
            match self.known.try_evaluate(|observations| alone.evaluate(&self.context(None, at), observations, None))? {
                Err(Unmet::Failed { detail: saw, hint }) => {
                    Some(HostFault::new(host, Basis::Guard, saw, hint.unwrap_or_default()))
                }
                _ => None,
            }
        };
        named.as_array().map_or(std::slice::from_ref(named), Vec::as_slice).iter().filter_map(judge).collect()
    }

    /// Checks a runbook's `requires`. `include_path` is empty for the top-level runbook.
    pub(super) fn requires(&mut self, place: &str, wanted: &[Keyed], scope: &Scope) {
        for keyed in wanted {
            let at = keyed.keys().next().map_or(place.to_owned(), |name| {
                if place.is_empty() { format!("requires {name}") } else { format!("{place}: requires {name}") }
            });
            let checked = match keyed.iter().next().filter(|(name, _)| is_part(name)) {
                Some((name, with)) => {
                    let with = with.as_object().into_iter().flatten();
                    self.inside(name, with, scope, |builder, part, inner| {
                        builder.requires(place, &part.requires, inner);
                    })
                }
                None => self.require(&at, keyed, scope),
            };
            if let Err(reason) = checked {
                self.refusals.push(Refusal::in_runbook(&at, reason));
            }
        }
    }

    fn require(&mut self, at: &str, keyed: &Keyed, scope: &Scope) -> Result<(), String> {
        let named = self.named(keyed, scope)?;
        if has_empty_host_lists(&named) {
            return Ok(());
        }
        let condition = condition(&named)?;
        let host = scope.root("host").and_then(|host| host.get("name")?.as_str());
        let context = self.context(host, at);
        let text = self.in_names(&condition.describe(&context));
        let untouched = self.steps.iter().all(|step| step.model_before.is_none());
        let (mut silent, mut may_accept) = (Vec::new(), true);
        let verdict = match condition.evaluate_on_model(&context, &self.model) {
            Some(verdict) if !untouched => verdict,
            _ => {
                let judge = |observations: &Observations| condition.evaluate(&context, observations, None);
                let Some(verdict) = self.known.try_evaluate(judge) else {
                    return Ok(());
                };
                if matches!(verdict, Err(Unmet::Unknown(_))) {
                    silent = self.silent_hosts(&Observations::required_queries(judge));
                }
                may_accept = condition.can_override(&context, self.known);
                verdict
            }
        };
        let (saw, hint) = match verdict {
            Ok(saw) => {
                let found = Checked { condition: named, text, saw: self.in_names(&saw), accepted: false };
                // A requirement that an include repeats is shown once.
                if !self.requires.contains(&found) {
                    self.requires.push(found);
                }
                return Ok(());
            }
            Err(Unmet::Failed { detail: saw, hint }) => (saw, hint),
            Err(Unmet::Unknown(reason)) => (not_checked(&reason), self.beyond_reach(&silent)),
        };
        let found = Checked { condition: named, text, saw, accepted: false };
        let (missing_peer_url, refused_before) = (condition.missing_peer_url(&context), self.refusals.len());
        let causes_others = condition.causes_other_refusals(&context, self.known);
        self.unmet(at, found, hint, may_accept);
        if let Some(refusal) = self.refusals.get_mut(refused_before) {
            refusal.detail.causes_others = causes_others;
            refusal.detail.silent_hosts = silent;
            self.without_peer_url = self.without_peer_url.take().or(missing_peer_url);
        }
        Ok(())
    }

    /// The hosts on which one of these queries failed.
    fn silent_hosts(&self, queries: &[Query]) -> Vec<String> {
        let mut hosts = Vec::new();
        for query in queries {
            if let Query::Host { host, .. } = query
                && self.known.has_failed(query)
                && !hosts.contains(host)
            {
                hosts.push(host.clone());
            }
        }
        hosts
    }

    /// Drops the conditions that were not checked only because a host that the plan changes cannot be accessed. That
    /// host has its own refusal, which no `--accept` overrides.
    pub(super) fn report_hosts_once(&mut self) {
        let inaccessible = std::mem::take(&mut self.inaccessible);
        let is_repeated = |refusal: &Refusal| {
            let hosts = &refusal.detail.silent_hosts;
            !hosts.is_empty() && hosts.iter().all(|host| inaccessible.contains_key(host))
        };
        // Keep the condition's hint, because it lists more recovery options than the host's.
        let repeated = self.refusals.iter().find(|refusal| is_repeated(refusal) && self.supports_dead_hosts());
        if let Some(Refusal { hint, detail, .. }) = repeated.cloned() {
            for index in detail.silent_hosts.iter().filter_map(|host| inaccessible.get(host)) {
                self.refusals[*index].hint.clone_from(&hint);
            }
        }
        self.refusals.retain(|refusal| !is_repeated(refusal));
    }

    fn beyond_reach(&self, hosts: &[String]) -> Option<String> {
        let hosts: Vec<&str> = hosts.iter().map(String::as_str).collect();
        hosts.first()?;
        if let Some(dead) = hosts.iter().copied().find(|host| self.request.is_dead(host)) {
            return Some(format!("{dead} is declared dead, so leave it out of the arguments"));
        }
        if self.supports_dead_hosts() {
            return Some(self.without(&hosts));
        }
        Some("test the connection: etcdops config check".to_owned())
    }
}

pub(super) fn not_checked(reason: &str) -> String {
    format!("not checked: {reason}")
}

/// Whether the condition applies to no host, so that there is nothing to check.
fn has_empty_host_lists(named: &Invocation) -> bool {
    let fields = host_fields(&named.name);
    let none = |field: &String| matches!(named.with.get(field), Some(Value::Array(hosts)) if hosts.is_empty());
    !fields.is_empty() && fields.iter().all(none)
}
