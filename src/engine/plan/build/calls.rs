//! Plans one step: its calls, its risk, and its effect on the model.

use serde_json::{Value, json};

use crate::engine::plan::bind::Scope;
use crate::engine::plan::quorum::{self, Impossible, Simulated};
use crate::engine::plan::scope;
use crate::engine::plan::types::{Checked, PlannedCall, PlannedStep};
use crate::engine::registry::{action, asks_steps_host, condition, name_steps_host};
use crate::engine::runbook::types::{Allow, Keyed, Step};
use crate::step::checks::quorum::UNREACHABLE_HINT;
use crate::step::{Action, Invocation, Risk};

use super::Builder;
use super::steps::runs_on_hosts;
use crate::engine::plan::request::Refusal;

/// The name for `--accept`.
const QUORUM: &str = "quorum";

impl Builder<'_> {
    pub(super) fn action(
        &mut self,
        keyed: &Keyed,
        step: &Step,
        path: &str,
        hosts: &[String],
        scope: &Scope,
    ) -> Result<(), String> {
        if !runs_on_hosts(keyed) {
            let here = self.on_only_host(scope, hosts);
            let named = self.named(keyed, &here)?;
            return self.planned(step, path, vec![(None, named)], &here);
        }
        if hosts.is_empty() {
            return Err("this action needs `hosts:`".to_owned());
        }
        let mut calls = Vec::new();
        for host in hosts {
            let here = self.on_host(scope, host);
            calls.push((Some(host.clone()), self.named(keyed, &here)?));
        }
        self.planned(step, path, calls, scope)
    }

    /// Adds a step with these calls to the plan, unless all of their hosts are declared dead.
    pub(super) fn planned(
        &mut self,
        step: &Step,
        path: &str,
        calls: Vec<(Option<String>, Invocation)>,
        scope: &Scope,
    ) -> Result<(), String> {
        let mut planned = PlannedStep {
            path: path.to_owned(),
            title: step.title.as_ref().map(|title| scope.text(title)).transpose()?,
            risk: step.risk.unwrap_or(Risk::ReadOnly),
            calls: Vec::new(),
            at_once: step.at_once,
            within: step.within,
            timeout: step.timeout,
            hold: None,
            allow: step.allow.clone(),
            outage: None,
            if_stuck: self.stuck.clone(),
            model_before: None,
            model_after: None,
        };
        let mut actions: Vec<(Box<dyn Action>, Option<String>)> = Vec::new();
        for (host, named) in calls {
            if !self.takes_part(host.as_deref(), path) {
                continue;
            }
            let named = self.name_deletions(action(&named)?.as_ref(), named, path);
            let named = self.name_backup(named, host.as_deref(), &planned.calls);
            let action = action(&named)?;
            let is_idle = action.skip_reason(&self.context(host.as_deref(), path)).is_some();
            planned.risk = planned.risk.max(if is_idle { Risk::ReadOnly } else { action.risk() });
            let call = self.call(step, path, host.as_deref(), named, (action.as_ref(), scope))?;
            self.guards(path, host.as_deref(), &call.guard)?;
            self.check_majority(action.as_ref(), host.as_deref(), path);
            planned.calls.push(call);
            actions.push((action, host));
        }
        if planned.calls.is_empty() {
            return Ok(());
        }
        self.check_support(&planned);
        self.check_data_dirs(&planned);
        self.check_changeable(&planned);
        self.check_units(&planned);
        self.check_starts(&planned);
        self.check_removed(&planned);
        for (action, _) in &actions {
            if let Some(remark) = action.plan_note(&self.model) {
                self.note_once(&remark);
            }
        }
        self.simulate(&mut planned, &actions)?;
        self.steps.push(planned);
        Ok(())
    }

    fn call(
        &self,
        step: &Step,
        path: &str,
        host: Option<&str>,
        named: Invocation,
        (action, scope): (&dyn Action, &Scope),
    ) -> Result<PlannedCall, String> {
        let here = host.map_or_else(|| scope.clone(), |host| self.on_host(scope, host));
        let bind = |list: &[Keyed]| -> Result<Vec<Invocation>, String> {
            list.iter()
                .map(|keyed| {
                    let mut named = self.named(keyed, &here)?;
                    // A cluster-wide call has no host, so the condition needs an explicit one.
                    match (host, asks_steps_host(&named.name, &named.with), here.host()) {
                        (None, Some(_), Some(only)) => name_steps_host(&mut named, only),
                        (None, Some(parameter), None) => {
                            return Err(format!("`{}` needs a single host, so set `{parameter}: …`", named.name));
                        }
                        _ => {}
                    }
                    condition(&named).map(|_| named)
                })
                .collect()
        };
        let context = self.context(host, path);
        Ok(PlannedCall {
            host: host.map(str::to_owned),
            describe: self.in_names(&action.describe(&context)),
            takes_member_down: action.takes_member_down(),
            loses: action.describe_loss(&context).map(|loses| self.in_names(&loses)),
            guard: bind(&step.guard)?,
            done_when: bind(&step.done_when)?,
            expect: bind(&step.expect)?,
            action: named,
        })
    }

    /// Adds a refusal if the host is unreachable. Returns false, and adds a note, only if the host is declared dead.
    fn takes_part(&mut self, host: Option<&str>, path: &str) -> bool {
        let Some(host) = host else { return true };
        if self.request.is_dead(host) {
            self.note_dead(host);
            return false;
        }
        if let Some(Err(error)) = self.service(host) {
            let reason = format!("failed to access {host}: {}", error.message);
            let hint = Some(match host {
                _ if self.responds(host) => "test the connection: etcdops config check".to_owned(),
                // The command targets this host, so `--dead` would not help.
                _ if self.request.parameter_values().any(|name| name == host) && self.model.on_host(host).is_some() => {
                    format!(
                        "test the connection: etcdops config check\nif {host} is powered off, start it\nif it is gone for good: etcdops replace-member {host}"
                    )
                }
                _ => {
                    format!("test the connection: etcdops config check\nif {host} is gone for good, add: --dead {host}")
                }
            });
            if !self.inaccessible.contains_key(host) {
                self.inaccessible.insert(host.to_owned(), self.refusals.len());
                self.refusals.push(Refusal { hint, ..Refusal::at(path, reason) });
            }
        }
        true
    }

    /// Applies the step to the model, and refuses it if it is impossible or costs the quorum.
    fn simulate(
        &mut self,
        planned: &mut PlannedStep,
        actions: &[(Box<dyn Action>, Option<String>)],
    ) -> Result<(), String> {
        if planned.risk == Risk::ReadOnly {
            return Ok(());
        }
        if planned.calls.iter().any(|call| call.action.name == "leader.move") {
            let from = planned.calls.first().and_then(|call| call.action.with.get("away_from"));
            self.moved_from = from.and_then(Value::as_str).map(str::to_owned);
        }
        self.check_unknown_voters(planned);
        let calls: Vec<_> = actions
            .iter()
            .map(|(action, host)| (action.as_ref(), self.context(host.as_deref(), &planned.path)))
            .collect();
        // Only stops and restarts may cost the quorum on purpose. Other changes that would cost it are refused by etcd itself.
        let may_be_accepted = planned.calls.iter().any(|call| call.takes_member_down);
        let accepts = may_be_accepted && self.request.accept.iter().any(|name| name == QUORUM);
        let mut allow = planned.allow.clone();
        allow.extend(accepts.then_some(Allow::QuorumLoss));
        let (reason, loses_quorum) = match quorum::simulate(&self.model, &calls, planned.at_once, &allow) {
            Ok(simulated) => return self.simulated(planned, simulated, allow),
            // This only follows from an earlier refusal, which is reported.
            Err(_) if self.impossible => return Ok(()),
            Err(Impossible::Effect(reason)) => (reason, false),
            Err(Impossible::Outage(reason)) => (reason, true),
        };
        let accept = (loses_quorum && may_be_accepted).then(|| QUORUM.to_owned());
        self.impossible = true;
        let one_is_down = self.observed.model().tolerates().is_none_or(|count| count == 0);
        let hint =
            (!reason.contains("etcdops ") && (one_is_down || accept.is_none())).then(|| "etcdops health".to_owned());
        let mut refusal = Refusal { hint, accept, ..Refusal::at(&planned.path, reason) };
        refusal.detail.loses_quorum = loses_quorum;
        self.refusals.push(refusal);
        Ok(())
    }

    /// Stores the simulation result in the step, and advances the model.
    fn simulated(&mut self, planned: &mut PlannedStep, simulated: Simulated, allow: Vec<Allow>) -> Result<(), String> {
        if simulated.outage.is_some() && allow != planned.allow && self.model.voter_count() > 1 {
            planned.allow = allow;
            self.accepted.insert(QUORUM.to_owned());
        }
        self.check_leader_moved(planned, simulated.outage.is_some())?;
        planned.outage = simulated.outage;
        planned.model_before = Some(self.model.clone());
        planned.model_after = Some(simulated.after.clone());
        self.model = simulated.after;
        Ok(())
    }

    /// Refuses a stop whose effect on quorum cannot be predicted. That is the case if the member list is unknown, if
    /// this machine reaches too few voters of a serving cluster, or if it is unclear which member runs on the host.
    fn check_unknown_voters(&mut self, planned: &PlannedStep) {
        if planned.allow.contains(&Allow::QuorumLoss) || self.impossible {
            return;
        }
        let no_list = self.model.members.is_empty();
        let homeless = self.model.voters().filter(|member| member.up && member.host.is_none());
        let homeless: Vec<String> = homeless.map(scope::member_label).collect();
        let out_of_sight = self.model.is_out_of_sight();
        if !no_list && !out_of_sight && (homeless.is_empty() || !self.model.has_quorum()) {
            return;
        }
        // This includes hosts whose member an earlier step of the plan removes.
        let carries_member = |host: &&str| {
            let mut members = self.observed.members.iter().filter(|state| state.member.is_some());
            members.any(|state| state.host.as_deref() == Some(*host))
        };
        let runs = |host: &&str| matches!(self.service(host), Some(Ok(service)) if service.is_active());
        let votes = |host: &&str| self.model.on_host(host).is_some_and(|member| !member.learner);
        let going = planned.calls.iter().filter(|call| call.takes_member_down);
        let mut going = going.filter_map(|call| call.host.as_deref());
        let Some(host) = going.find(|host| runs(host) && (!carries_member(host) || out_of_sight && votes(host))) else {
            return;
        };
        let condition = Invocation { name: QUORUM.to_owned(), with: json!({ "survives": "stop", "of": host }) };
        if self.accepted.contains(&condition.name) {
            return;
        }
        let (saw, hint) = if no_list {
            ("no member returned the member list".to_owned(), UNREACHABLE_HINT)
        } else if out_of_sight {
            let saw = format!(
                "only {} of {} voters are reachable from this machine",
                self.model.healthy_voters(),
                self.model.voter_count()
            );
            (saw, UNREACHABLE_HINT)
        } else {
            (
                format!("it could be any of the members without a known host: {}", homeless.join(", ")),
                "set `client_url` for each host in the inventory, as listed by: etcdops members",
            )
        };
        let found = Checked {
            text: format!("quorum survives the stop of {host}"),
            saw: format!("etcd runs on {host}, and {saw}"),
            accepted: false,
            condition,
        };
        self.unmet(&planned.path, found, Some(hint.to_owned()), true);
        self.impossible = !self.accepted.contains(QUORUM);
    }

    /// Refuses to stop or restart a voter without a `leader.move` before it.
    fn check_leader_moved(&self, planned: &PlannedStep, outage: bool) -> Result<(), String> {
        let going: Vec<&str> = planned
            .calls
            .iter()
            .filter(|call| call.takes_member_down)
            .filter_map(|call| call.host.as_deref())
            .collect();
        let [host] = going.as_slice() else { return Ok(()) };
        let Some(member) = self.model.on_host(host).filter(|member| !member.learner && member.up) else {
            return Ok(());
        };
        if outage || !self.model.has_quorum() {
            return Ok(());
        }
        let moved = self.moved_from.as_deref();
        if moved.and_then(|name| self.model.find_at(name).ok()?) == Some(member) {
            return Ok(());
        }
        Err(format!("a step that stops {host} needs `leader.move: {{away_from: {host}}}` right before it"))
    }
}
