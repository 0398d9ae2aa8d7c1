//! Evaluates a runbook's facts before its steps are planned, with hints for hosts that do not respond.

use std::collections::BTreeMap;

use serde_json::{Map, Value};

use crate::base::hint::{Hint, etcdops};
use crate::base::quote::quote;
use crate::cluster::observed::{MemberHealth, Symptom};
use crate::engine::registry;
use crate::engine::runbook::embedded::is_part;
use crate::engine::runbook::types::{Fact, SingleKeyMap, Unreachable};
use crate::step::NotDone;
use crate::step::actions::service_inspect;

use super::super::bind::{self, Scope};
use super::Builder;
use crate::engine::plan::request::Refusal;

pub(super) fn connection_test_hint() -> Hint {
    Hint::when("test the connection", etcdops("config check"))
}

impl Builder<'_> {
    pub(super) fn eval_facts(&mut self, facts: &BTreeMap<String, Fact>, scope: &Scope) -> Option<Map<String, Value>> {
        let mut found = Map::new();
        for (name, fact) in facts {
            self.required_services.extend(required_services(fact, scope));
            match self.eval_fact(fact, scope) {
                Ok(Some(value)) => {
                    found.insert(name.clone(), value);
                    self.record_script(fact, scope);
                }
                // A query is missing. Continue, so that the queries of all facts are requested in one round.
                Ok(None) => {}
                Err(failure) => {
                    self.refuse_fact(name, fact, scope, failure);
                    return None;
                }
            }
        }

        // The steps need all facts.
        (found.len() == facts.len()).then_some(found)
    }

    fn refuse_fact(&mut self, name: &str, fact: &Fact, scope: &Scope, failure: NotDone) {
        let (reason, hint) = match failure {
            NotDone::Refused { reason, hint } => (reason, Some(hint)),
            NotDone::NotYet(reason)
            | NotDone::Conflict(reason)
            | NotDone::Interference(reason)
            | NotDone::Unknown(reason) => (reason, self.suggest_other_host(fact, scope)),
        };

        let mut refusal = Refusal { hint, ..Refusal::at(&format!("facts.{name}"), reason) };
        refusal.detail.is_on_host = fact.hosts.is_some();
        self.refusals.push(refusal);
    }

    fn record_script(&mut self, fact: &Fact, scope: &Scope) {
        let Ok(named) = self.eval_entry(&fact.action, scope) else { return };
        if let Some(text) = registry::action_effects(&named).script().map(str::to_owned)
            && !self.summary.fact_scripts.contains(&text)
        {
            self.summary.fact_scripts.push(text);
        }
    }

    /// If a host of the fact is unreachable, explains how to run the command without it or with another host.
    fn suggest_other_host(&self, fact: &Fact, scope: &Scope) -> Option<Hint> {
        let hosts = eval_hosts(fact, scope)?;
        let unreachable = hosts.iter().filter(|host| matches!(self.service(host), Some(Err(_))));
        let unreachable: Vec<&str> = unreachable.map(String::as_str).collect();
        let first = *unreachable.first()?;
        if self.supports_dead_hosts() {
            return Some(self.suggest_dead_flags(&unreachable));
        }

        let check = connection_test_hint();
        let others: Vec<&str> = hosts.iter().map(String::as_str).filter(|host| !unreachable.contains(host)).collect();
        if self.request.runbook.parameters.contains_key("hosts") && !others.is_empty() {
            let skip = format!("to skip {}, name only the other hosts: {}", unreachable.join(", "), others.join(" "));
            return Some(check.line(skip));
        }

        if !self.is_alive(first)
            && let Some(other) = self.suggest_spare_hosts(first)
        {
            return Some(check.line(format!("if {first} is gone for good, use another host: {other}")));
        }
        Some(check)
    }

    /// The arguments that select a spare host in place of `unreachable`, if the runbook lets the operator choose one.
    fn suggest_spare_hosts(&self, unreachable: &str) -> Option<String> {
        // A new or replacement member can use any spare host without losing data.
        let parameters = &self.request.runbook.parameters;
        let flag = match parameters.get("host")? {
            host if parameters.contains_key("member") && host.default.is_some() => "--host ",
            host if host.suggest.is_some() => "",
            _ => return None,
        };

        let names = self.request.cluster.hosts.iter().map(|host| host.name.as_str());
        let spare: Vec<&str> =
            names.filter(|name| *name != unreachable && self.model.on_host(name).is_none()).collect();
        if spare.is_empty() {
            return Some(format!("{flag}HOST (the inventory has no spare host)"));
        }
        Some(format!("{flag}{}", spare.join(&format!(" or {flag}"))))
    }

    /// Whether the runbook supports `--dead`, and verifies that those hosts are unreachable.
    pub(super) fn supports_dead_hosts(&self) -> bool {
        self.verifies_dead_hosts(&self.request.runbook.requires)
    }

    /// Whether one of these conditions, or one in a part among them, verifies that the hosts of `--dead` are unreachable.
    fn verifies_dead_hosts(&self, requires: &[SingleKeyMap]) -> bool {
        requires.iter().flat_map(SingleKeyMap::keys).any(|name| {
            if is_part(name) {
                return (self.request.includes)(name).is_ok_and(|part| self.verifies_dead_hosts(&part.requires));
            }
            name == "dead" || name == "newest"
        })
    }

    /// Whether a host that cannot be used is nevertheless alive: its sshd or its member responds, it refuses the
    /// connection, or its peers are connected to it.
    pub(super) fn is_alive(&self, host: &str) -> bool {
        if matches!(self.service(host), Some(Err(error)) if error.is_removable_obstacle()) {
            return true;
        }

        let Some(state) = self.observed.on_host(host) else {
            return false;
        };
        state.standing != MemberHealth::Unreachable
            || state.symptom() == Some(Symptom::ConnectionRefused)
            || state.has_connected_peers()
    }

    /// Explains how to continue without the unreachable hosts.
    pub(super) fn suggest_dead_flags(&self, unreachable: &[&str]) -> Hint {
        let unreachable: Vec<&str> = unreachable.iter().copied().filter(|host| !self.is_alive(host)).collect();
        if unreachable.is_empty() {
            return connection_test_hint();
        }

        let flags: Vec<String> = unreachable.iter().map(|host| format!("--dead {}", quote(host))).collect();
        let subject = if unreachable.len() == 1 { "the host is" } else { "the hosts are" };
        let hint = connection_test_hint().line(format!("if {subject} gone for good, add: {}", flags.join(" ")));

        let supports_host_map = self.request.runbook.parameters.contains_key("members");
        if !supports_host_map {
            return hint;
        }
        hint.line(format!("to use another host in its place, also add: --host-map {}=NEW", quote(unreachable[0])))
    }

    /// Returns the output of the fact's action, or `None` if a query is missing. With `hosts`, the field `all` lists
    /// each host's output. If there is only one, its fields are also available at the top level.
    fn eval_fact(&self, fact: &Fact, scope: &Scope) -> Result<Option<Value>, NotDone> {
        let Some(hosts) = &fact.hosts else {
            return self.eval_fact_on(fact, scope, None);
        };
        let hosts = bind::parse_names(scope.eval_value(hosts)?)?;

        let mut all = Vec::new();
        let mut skipped = 0;
        for host in &hosts {
            if fact.unreachable == Unreachable::Skip && self.is_unreachable(host) {
                skipped += 1;
            } else if let Some(Value::Object(mut output)) = self.eval_fact_on(fact, scope, Some(host))? {
                output.insert("host".to_owned(), Value::from(host.as_str()));
                all.push(Value::Object(output));
            }
        }
        let is_query_missing = all.len() + skipped < hosts.len();
        if is_query_missing {
            return Ok(None);
        }

        let mut found = match all.as_slice() {
            [Value::Object(only)] => only.clone(),
            _ => Map::new(),
        };
        found.insert("all".to_owned(), Value::Array(all));
        Ok(Some(Value::Object(found)))
    }

    fn eval_fact_on(&self, fact: &Fact, scope: &Scope, host: Option<&str>) -> Result<Option<Value>, NotDone> {
        let named = self.eval_entry(&fact.action, scope)?;
        let action = registry::build_action(&named)?;
        let context = self.context(host, "facts");
        let output = self.observations.try_evaluate(|observations| action.probe(&context, None, observations));

        // Which query has failed first says nothing if the whole host is inaccessible.
        if let Some(Err(NotDone::Unknown(_))) = &output
            && let Some(host) = host
            && let Some(Err(error)) = self.service(host)
        {
            return Err(NotDone::Unknown(format!("failed to access {host}: {}", error.message)));
        }
        output.transpose()
    }
}

/// The hosts of a `service.inspect` with `required`.
fn required_services(fact: &Fact, scope: &Scope) -> Vec<String> {
    if !service_inspect::requires_service(&fact.action) {
        return Vec::new();
    }
    eval_hosts(fact, scope).unwrap_or_default()
}

/// `None`: the fact has no `hosts`, or they are invalid.
fn eval_hosts(fact: &Fact, scope: &Scope) -> Option<Vec<String>> {
    let hosts = scope.eval_value(fact.hosts.as_ref()?).ok()?;
    bind::parse_names(hosts).ok()
}
