//! Plans one step: its calls, its risk, and its effect on the model.

use serde_json::json;

use crate::base::hint::Hint;
use crate::engine::plan::bind::Scope;
use crate::engine::plan::quorum::{self, Simulation, SimulationError};
use crate::engine::plan::scope;
use crate::engine::plan::types::{CheckedCondition, PlannedCall, PlannedStep};
use crate::engine::registry::{build_action, build_condition, fill_host_parameter, missing_host_parameter};
use crate::engine::runbook::types::{Allow, SingleKeyMap, Step};
use crate::procedures::backup::naming;
use crate::step::checks::quorum::UNREACHABLE_HINT;
use crate::step::effects::OpaqueEffect;
use crate::step::{Action, Invocation, Risk};

use super::Builder;
use super::steps::runs_on_hosts;
use crate::engine::plan::request::Refusal;

/// The name for `--accept`.
const QUORUM: &str = "quorum";

impl Builder<'_> {
    pub(super) fn plan_action(
        &mut self,
        keyed: &SingleKeyMap,
        step: &Step,
        path: &str,
        hosts: &[String],
        scope: &Scope,
    ) -> Result<(), String> {
        if !runs_on_hosts(keyed) {
            let host_scope = self.single_host_scope(scope, hosts);
            let named = self.eval_entry(keyed, &host_scope)?;
            return self.plan_calls(step, path, vec![(None, named)], &host_scope);
        }
        if hosts.is_empty() {
            return Err("this action needs `hosts:`".to_owned());
        }
        let mut calls = Vec::new();
        for host in hosts {
            let host_scope = self.host_scope(scope, host);
            calls.push((Some(host.clone()), self.eval_entry(keyed, &host_scope)?));
        }
        self.plan_calls(step, path, calls, scope)
    }

    /// Adds a step with these calls to the plan, unless all of their hosts are declared dead.
    pub(super) fn plan_calls(
        &mut self,
        step: &Step,
        path: &str,
        calls: Vec<(Option<String>, Invocation)>,
        scope: &Scope,
    ) -> Result<(), String> {
        let mut planned = PlannedStep {
            path: path.to_owned(),
            title: step.title.as_ref().map(|title| scope.eval_text(title)).transpose()?,
            risk: step.risk.unwrap_or(Risk::ReadOnly),
            calls: Vec::new(),
            at_once: step.at_once,
            within: step.within,
            timeout: step.timeout,
            hold: None,
            allow: step.allow.clone(),
            outage: None,
            if_stuck: self.if_stuck.clone(),
            model_before: None,
            model_after: None,
        };
        let mut actions: Vec<(Box<dyn Action>, Option<String>)> = Vec::new();
        for (host, named) in calls {
            if !self.check_host_available(host.as_deref(), path) {
                continue;
            }
            let mut named = self.name_deletions(build_action(&named)?.as_ref(), named, path);
            let earlier = self.steps.iter().flat_map(|step| &step.calls).chain(&planned.calls);
            naming::assign_purpose(&mut named, host.as_deref(), earlier.map(|call| &*call.action));
            let action = build_action(&named)?;
            let is_idle = action.skip_reason(&self.context(host.as_deref(), path)).is_some();
            planned.risk = planned.risk.max(if is_idle { Risk::ReadOnly } else { action.risk() });
            let call = self.plan_call(step, path, host.as_deref(), named, (action.as_ref(), scope))?;
            self.check_guards(path, host.as_deref(), &call.guard)?;
            self.check_majority(action.as_ref(), host.as_deref(), path);
            self.note_required_members(action.as_ref());
            planned.calls.push(call);
            actions.push((action, host));
        }
        if planned.calls.is_empty() {
            return Ok(());
        }
        self.warn_of_undeclared_effect(&step.id, &planned);
        self.check_support(&planned);
        self.check_data_dirs(&planned);
        self.check_overrides_and_fences(&planned);
        self.check_units(&planned);
        self.check_starts(&planned);
        self.check_removed(&planned);
        for (action, host) in &actions {
            if let Some(remark) = action.plan_note(&self.model) {
                self.note_once(&remark);
            }
            if let Some(warning) = action.plan_warning(&self.context(host.as_deref(), path), self.observations) {
                self.warn_once(warning);
            }
        }
        self.simulate(&mut planned, &actions)?;
        self.steps.push(planned);
        Ok(())
    }

    /// The quorum model assumes that a script without `affects` leaves the member running.
    fn warn_of_undeclared_effect(&mut self, id: &str, planned: &PlannedStep) {
        let is_undeclared = |call: &&PlannedCall| {
            matches!(call.effects().opaque, Some(OpaqueEffect::Script { declares_downtime: false, .. }))
        };
        let members =
            planned.calls.iter().filter(is_undeclared).filter_map(|call| self.model.on_host(call.host.as_deref()?));
        let limit = planned.at_once.map_or(usize::MAX, |limit| limit as usize);
        let voters = members.filter(|member| member.up && !member.learner).take(limit).count();
        if voters == 0 || planned.risk == Risk::ReadOnly {
            return;
        }
        let parallel = if voters > 1 { format!(" It runs on {voters} voters at once.") } else { String::new() };
        self.warn_once(format!(
            "The effect of step `{id}` on quorum is not declared, so the plan assumes that etcd keeps running.{parallel} \
             Set `affects` to `member_down` or `none`."
        ));
    }

    fn plan_call(
        &self,
        step: &Step,
        path: &str,
        host: Option<&str>,
        named: Invocation,
        (action, scope): (&dyn Action, &Scope),
    ) -> Result<PlannedCall, String> {
        let host_scope = host.map_or_else(|| scope.clone(), |host| self.host_scope(scope, host));
        let bind = |list: &[SingleKeyMap]| -> Result<Vec<Invocation>, String> {
            list.iter()
                .map(|keyed| {
                    let mut named = self.eval_entry(keyed, &host_scope)?;
                    // A cluster-wide call has no host, so the condition needs an explicit one.
                    match (host, missing_host_parameter(&named.name, &named.with), host_scope.host()) {
                        (None, Some(_), Some(only)) => fill_host_parameter(&mut named, only),
                        (None, Some(parameter), None) => {
                            return Err(format!("`{}` needs a single host, so set `{parameter}: …`", named.name));
                        }
                        _ => {}
                    }
                    build_condition(&named).map(|_| named)
                })
                .collect()
        };
        let context = self.context(host, path);
        Ok(PlannedCall {
            host: host.map(str::to_owned),
            describe: self.replace_member_ids(&action.describe(&context)),
            takes_member_down: action.effects().takes_member_down(),
            loses: action.describe_loss(&context).map(|loses| self.replace_member_ids(&loses)),
            guard: bind(&step.guard)?,
            done_when: bind(&step.done_when)?,
            expect: bind(&step.expect)?,
            action: named.into(),
        })
    }

    /// Adds a refusal if the host is unreachable. Returns false, and adds a note, only if the host is declared dead.
    fn check_host_available(&mut self, host: Option<&str>, path: &str) -> bool {
        let Some(host) = host else { return true };
        if self.request.is_dead(host) {
            self.note_dead(host);
            return false;
        }
        if let Some(Err(error)) = self.service(host) {
            let reason = format!("failed to access {host}: {}", error.message);
            let hint = Some(match host {
                _ if self.is_alive(host) => "test the connection: etcdops config check".to_owned(),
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
        if let Some(from) = planned.calls.iter().find_map(|call| call.effects().former_leader()) {
            self.leader_moved_from = Some(from.to_owned());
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
        let (reason, loses_quorum) = match quorum::simulate_step(&self.model, &calls, planned.at_once, &allow) {
            Ok(simulated) => return self.apply_simulation(planned, simulated, allow),
            // This only follows from an earlier refusal, which is reported.
            Err(_) if self.is_model_invalid => return Ok(()),
            Err(SimulationError::Effect(reason)) => (reason, false),
            Err(SimulationError::Outage(outage)) => (outage.describe(&self.observed.model()), true),
        };
        let is_too_parallel = loses_quorum && quorum::simulate_step(&self.model, &calls, Some(1), &allow).is_ok();
        let accept = (loses_quorum && may_be_accepted && !is_too_parallel).then(|| QUORUM.to_owned());
        self.is_model_invalid = true;
        let one_is_down = self.observed.model().fault_tolerance().is_none_or(|count| count == 0);
        let hint = if is_too_parallel {
            Some(format!("to run on one host at a time, add `at_once: 1` to step `{}`", planned.path))
        } else {
            (Hint::parse(&reason).commands().next().is_none() && (one_is_down || accept.is_none()))
                .then(|| "etcdops health".to_owned())
        };
        let mut refusal = Refusal { hint, accept, ..Refusal::at(&planned.path, reason) };
        refusal.detail.loses_quorum = loses_quorum;
        self.refusals.push(refusal);
        Ok(())
    }

    /// Stores the simulation result in the step, and advances the model.
    fn apply_simulation(
        &mut self,
        planned: &mut PlannedStep,
        simulated: Simulation,
        allow: Vec<Allow>,
    ) -> Result<(), String> {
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
        if planned.allow.contains(&Allow::QuorumLoss) || self.is_model_invalid {
            return;
        }
        let no_list = self.model.members.is_empty();
        let without_host = self.model.voters().filter(|member| member.up && member.host.is_none());
        let without_host: Vec<String> = without_host.map(scope::member_label).collect();
        let has_unreachable_quorum = self.model.is_quorum_unreachable();
        if !no_list && !has_unreachable_quorum && (without_host.is_empty() || !self.model.has_quorum()) {
            return;
        }
        // This includes hosts whose member an earlier step of the plan removes.
        let has_member = |host: &&str| {
            let mut members = self.observed.members.iter().filter(|state| state.member.is_some());
            members.any(|state| state.host.as_deref() == Some(*host))
        };
        let runs = |host: &&str| matches!(self.service(host), Some(Ok(service)) if service.is_active());
        let votes = |host: &&str| self.model.on_host(host).is_some_and(|member| !member.learner);
        let stopping = planned.calls.iter().filter(|call| call.takes_member_down);
        let mut stopping = stopping.filter_map(|call| call.host.as_deref());
        let Some(host) =
            stopping.find(|host| runs(host) && (!has_member(host) || has_unreachable_quorum && votes(host)))
        else {
            return;
        };
        let condition = Invocation { name: QUORUM.to_owned(), with: json!({ "survives": "stop", "of": host }) };
        if self.accepted.contains(&condition.name) {
            return;
        }
        let (saw, hint) = if no_list {
            ("no member returned the member list".to_owned(), UNREACHABLE_HINT)
        } else if has_unreachable_quorum {
            let saw = format!(
                "only {} of {} voters are reachable from this machine",
                self.model.healthy_voters(),
                self.model.voter_count()
            );
            (saw, UNREACHABLE_HINT)
        } else {
            (
                format!("it could be any of the members without a known host: {}", without_host.join(", ")),
                "set `client_url` for each host in the inventory, as listed by: etcdops members",
            )
        };
        let found = CheckedCondition {
            text: format!("quorum survives the stop of {host}"),
            saw: format!("etcd runs on {host}, and {saw}"),
            accepted: false,
            condition,
        };
        self.report_unmet(&planned.path, found, Some(hint.to_owned()), true);
        self.is_model_invalid = !self.accepted.contains(QUORUM);
    }

    /// Refuses to stop or restart a voter without a `leader.move` before it.
    fn check_leader_moved(&self, planned: &PlannedStep, outage: bool) -> Result<(), String> {
        let stopping: Vec<&str> = planned
            .calls
            .iter()
            .filter(|call| call.takes_member_down)
            .filter_map(|call| call.host.as_deref())
            .collect();
        let [host] = stopping.as_slice() else { return Ok(()) };
        let Some(member) = self.model.on_host(host).filter(|member| !member.learner && member.up) else {
            return Ok(());
        };
        if outage || !self.model.has_quorum() {
            return Ok(());
        }
        let moved = self.leader_moved_from.as_deref();
        if moved.and_then(|name| self.model.find_preferring_host(name).ok()?) == Some(member) {
            return Ok(());
        }
        Err(format!("a step that stops {host} needs `leader.move: {{away_from: {host}}}` right before it"))
    }
}
