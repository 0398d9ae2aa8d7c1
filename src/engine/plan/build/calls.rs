//! Plans one step: its calls, its risk, and its effect on the model.

use serde_json::json;

use crate::base::hint::{Hint, etcdops};
use crate::engine::plan::bind::Scope;
use crate::engine::plan::quorum::{self, SimulatedCall, Simulation, SimulationError};
use crate::engine::plan::scope;
use crate::engine::plan::types::{CheckedCondition, PlannedCall, PlannedStep};
use crate::engine::registry::{build_action, build_condition, fill_host_parameter, missing_host_parameter};
use crate::engine::runbook::types::{Allow, SingleKeyMap, Step};
use crate::host::service::ServiceState;
use crate::procedures::backup::naming;
use crate::step::checks::quorum::unreachable_ports_hint;
use crate::step::effects::OpaqueEffect;
use crate::step::{Action, Infeasible, Invocation, Risk};

use super::Builder;
use super::facts::connection_test_hint;
use super::steps::runs_on_hosts;
use crate::engine::plan::request::Refusal;

/// The name for `--accept`.
const QUORUM: &str = "quorum";

/// An action with evaluated parameters, and where it runs.
#[derive(Clone, PartialEq)]
pub(super) struct BoundCall {
    /// `None`: the action runs once for the cluster.
    pub host: Option<String>,
    pub invocation: Invocation,
}

/// The implementation of a planned call.
struct BuiltAction {
    host: Option<String>,
    action: Box<dyn Action>,
}

/// Why the model cannot predict the effect of a stop on quorum.
struct QuorumDoubt {
    cause: String,
    hint: Hint,
}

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
            let invocation = self.eval_entry(keyed, &host_scope)?;
            return self.plan_calls(step, path, vec![BoundCall { host: None, invocation }], &host_scope);
        }
        if hosts.is_empty() {
            return Err("this action needs `hosts:`".to_owned());
        }

        let mut calls = Vec::new();
        for host in hosts {
            let host_scope = self.host_scope(scope, host);
            calls.push(BoundCall { host: Some(host.clone()), invocation: self.eval_entry(keyed, &host_scope)? });
        }
        self.plan_calls(step, path, calls, scope)
    }

    /// Adds a step with these calls to the plan, unless all of their hosts are declared dead.
    pub(super) fn plan_calls(
        &mut self,
        step: &Step,
        path: &str,
        calls: Vec<BoundCall>,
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

        let mut actions = Vec::new();
        for BoundCall { host, invocation } in calls {
            if let Some(host) = &host {
                if self.request.is_dead(host) {
                    self.note_dead(host);
                    continue;
                }
                self.check_host_available(host, path);
            }

            let action = self.add_call(&mut planned, step, host.as_deref(), invocation, scope)?;
            actions.push(BuiltAction { host, action });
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

        for BuiltAction { host, action } in &actions {
            if let Some(note) = action.plan_note(&self.model) {
                self.note_once(&note);
            }
            if let Some(warning) = action.plan_warning(&self.context(host.as_deref(), path), self.observations) {
                self.warn_once(warning);
            }
        }

        self.simulate(&mut planned, &actions)?;
        self.steps.push(planned);
        Ok(())
    }

    /// Completes and checks one call, adds it to `planned`, and returns its action.
    fn add_call(
        &mut self,
        planned: &mut PlannedStep,
        step: &Step,
        host: Option<&str>,
        invocation: Invocation,
        scope: &Scope,
    ) -> Result<Box<dyn Action>, String> {
        let path = planned.path.as_str();
        let mut invocation = self.name_deletions(build_action(&invocation)?.as_ref(), invocation, path);
        let earlier = self.planned_calls().chain(&planned.calls);
        naming::assign_purpose(&mut invocation, host, earlier.map(|call| &*call.action));

        let action = build_action(&invocation)?;
        // A call that will be skipped changes nothing.
        if action.skip_reason(&self.context(host, path)).is_none() {
            planned.risk = planned.risk.max(action.risk());
        }

        let call = self.plan_call(step, path, host, invocation, action.as_ref(), scope)?;
        self.check_allowed_in_hook(&call)?;
        self.check_guards(path, host, &call.guard)?;
        self.check_majority(action.as_ref(), host, path);
        self.note_required_members(action.as_ref());

        planned.calls.push(call);
        Ok(action)
    }

    /// The quorum model assumes that a script without `affects` leaves the member running.
    fn warn_of_undeclared_effect(&mut self, id: &str, planned: &PlannedStep) {
        // The author of a hook has agreed not to stop etcd.
        if planned.risk == Risk::ReadOnly || self.is_hook {
            return;
        }

        let scripts = planned.calls.iter().filter(|call| is_undeclared_script(call));
        let members = scripts.filter_map(|call| self.model.on_host(call.host.as_deref()?));
        let limit = planned.at_once.map_or(usize::MAX, |limit| limit as usize);
        let voters = members.filter(|member| member.up && !member.learner).take(limit).count();
        if voters == 0 {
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
        invocation: Invocation,
        action: &dyn Action,
        scope: &Scope,
    ) -> Result<PlannedCall, String> {
        let host_scope = host.map_or_else(|| scope.clone(), |host| self.host_scope(scope, host));
        let context = self.context(host, path);
        Ok(PlannedCall {
            host: host.map(str::to_owned),
            describe: self.replace_member_ids(&action.describe(&context)),
            takes_member_down: action.effects().takes_member_down(),
            loses: action.describe_loss(&context).map(|loses| self.replace_member_ids(&loses)),
            guard: self.bind_conditions(&step.guard, host, &host_scope)?,
            done_when: self.bind_conditions(&step.done_when, host, &host_scope)?,
            expect: self.bind_conditions(&step.expect, host, &host_scope)?,
            action: invocation.into(),
        })
    }

    /// Evaluates and validates the conditions of a call on `host`.
    fn bind_conditions(
        &self,
        entries: &[SingleKeyMap],
        host: Option<&str>,
        scope: &Scope,
    ) -> Result<Vec<Invocation>, String> {
        let mut conditions = Vec::new();
        for entry in entries {
            let mut named = self.eval_entry(entry, scope)?;

            // A cluster-wide call has no host, so the condition needs an explicit one.
            if host.is_none()
                && let Some(parameter) = missing_host_parameter(&named.name, &named.with)
            {
                let Some(only_host) = scope.host() else {
                    return Err(format!("`{}` needs a single host, so set `{parameter}: …`", named.name));
                };
                fill_host_parameter(&mut named, only_host);
            }

            build_condition(&named)?;
            conditions.push(named);
        }
        Ok(conditions)
    }

    /// Refuses the plan if the host cannot be inspected. Each host is reported once.
    fn check_host_available(&mut self, host: &str, path: &str) {
        let Some(Err(error)) = self.service(host) else {
            return;
        };
        if self.inaccessible.contains_key(host) {
            return;
        }

        let reason = format!("failed to access {host}: {}", error.message);
        let hint = Some(self.suggest_access_fix(host));
        self.inaccessible.insert(host.to_owned(), self.refusals.len());
        self.refusals.push(Refusal { hint, ..Refusal::at(path, reason) });
    }

    fn suggest_access_fix(&self, host: &str) -> Hint {
        let check = connection_test_hint();
        if self.is_alive(host) {
            return check;
        }
        // The command targets this host, so `--dead` would not help.
        if self.request.names_host(host) && self.model.on_host(host).is_some() {
            let replace = Hint::when("if it is gone for good", etcdops("replace-member").arg(host));
            return check.line(format!("if {host} is powered off, start it")).otherwise(replace);
        }
        check.line(format!("if {host} is gone for good, add: --dead {host}"))
    }

    /// Applies the step to the model, and refuses it if it is impossible or costs the quorum.
    fn simulate(&mut self, planned: &mut PlannedStep, actions: &[BuiltAction]) -> Result<(), String> {
        if planned.risk == Risk::ReadOnly {
            return Ok(());
        }

        if let Some(from) = planned.calls.iter().find_map(|call| call.effects().former_leader()) {
            self.leader_moved_from = Some(from.to_owned());
        }
        self.check_unknown_voters(planned);

        let mut allow = planned.allow.clone();
        if may_accept_quorum_loss(planned) && self.request.accepts(QUORUM) {
            allow.push(Allow::QuorumLoss);
        }

        let calls: Vec<_> = actions
            .iter()
            .map(|built| SimulatedCall {
                action: built.action.as_ref(),
                context: self.context(built.host.as_deref(), &planned.path),
            })
            .collect();
        match quorum::simulate_step(&self.model, &calls, planned.at_once, &allow) {
            Ok(simulated) => self.apply_simulation(planned, simulated, allow),
            // This only follows from an earlier refusal, which is reported.
            Err(_) if self.is_model_invalid => Ok(()),
            Err(error) => {
                let refusal = self.explain_simulation_error(error, planned, &calls, &allow);
                self.refusals.push(refusal);
                self.is_model_invalid = true;
                Ok(())
            }
        }
    }

    fn explain_simulation_error(
        &self,
        error: SimulationError,
        planned: &PlannedStep,
        calls: &[SimulatedCall<'_>],
        allow: &[Allow],
    ) -> Refusal {
        let observed = self.observed.model();
        let loses_quorum = matches!(error, SimulationError::Outage(_));
        let Infeasible { reason, hint } = match error {
            SimulationError::Effect(infeasible) => infeasible,
            SimulationError::Outage(outage) => outage.describe(&observed).into(),
        };
        let mut refusal = Refusal { hint, ..Refusal::at(&planned.path, reason) };
        refusal.detail.loses_quorum = loses_quorum;

        // `--accept` is not offered for an outage that the runbook can avoid.
        let is_too_parallel = loses_quorum && quorum::simulate_step(&self.model, calls, Some(1), allow).is_ok();
        if is_too_parallel {
            let hint = format!("to run on one host at a time, add `at_once: 1` to step `{}`", planned.path);
            refusal.hint = Some(hint.into());
            return refusal;
        }

        if loses_quorum && may_accept_quorum_loss(planned) {
            refusal.accept = Some(QUORUM.to_owned());
        }

        let tolerates_no_failure = observed.fault_tolerance().is_none_or(|count| count == 0);
        if refusal.hint.is_none() && (tolerates_no_failure || refusal.accept.is_none()) {
            refusal.hint = Some(etcdops("health").into());
        }
        refusal
    }

    /// Stores the simulation result in the step, and advances the model.
    fn apply_simulation(
        &mut self,
        planned: &mut PlannedStep,
        simulated: Simulation,
        allow: Vec<Allow>,
    ) -> Result<(), String> {
        let has_outage = simulated.outage.is_some();
        // The outage of a single voter is allowed without `--accept`.
        let is_accepted_outage = has_outage && allow != planned.allow && self.model.voter_count() > 1;
        if is_accepted_outage {
            planned.allow = allow;
            self.accepted.insert(QUORUM.to_owned());
        }
        if !has_outage {
            self.check_leader_moved(planned)?;
        }

        planned.outage = simulated.outage;
        planned.model_before = Some(self.model.clone());
        planned.model_after = Some(simulated.after.clone());
        self.model = simulated.after;
        Ok(())
    }

    /// Refuses a stop whose effect on quorum cannot be predicted.
    fn check_unknown_voters(&mut self, planned: &PlannedStep) {
        if planned.allow.contains(&Allow::QuorumLoss) || self.is_model_invalid {
            return;
        }
        let Some(QuorumDoubt { cause, hint }) = self.find_quorum_doubt() else {
            return;
        };
        let Some(host) = hosts_going_down(planned).find(|host| self.may_run_uncounted_voter(host)) else {
            return;
        };
        if self.accepted.contains(QUORUM) {
            return;
        }

        let found = CheckedCondition {
            condition: Invocation { name: QUORUM.to_owned(), with: json!({ "survives": "stop", "of": host }) },
            text: format!("quorum survives the stop of {host}"),
            saw: format!("etcd runs on {host}, and {cause}"),
            accepted: false,
        };
        self.report_unmet(&planned.path, found, Some(hint), true);
        self.is_model_invalid = !self.accepted.contains(QUORUM);
    }

    fn find_quorum_doubt(&self) -> Option<QuorumDoubt> {
        if self.model.members.is_empty() {
            let cause = "no member returned the member list".to_owned();
            return Some(QuorumDoubt { cause, hint: unreachable_ports_hint() });
        }

        // The cluster serves, but the model has no quorum that the simulation could protect.
        if self.model.is_quorum_unreachable() {
            let cause = format!(
                "only {} of {} voters are reachable from this machine",
                self.model.healthy_voters(),
                self.model.voter_count()
            );
            return Some(QuorumDoubt { cause, hint: unreachable_ports_hint() });
        }

        let without_host = self.model.voters().filter(|member| member.up && member.host.is_none());
        let without_host: Vec<String> = without_host.map(scope::member_label).collect();
        if without_host.is_empty() || !self.model.has_quorum() {
            return None;
        }
        Some(QuorumDoubt {
            cause: format!("it could be any of the members without a known host: {}", without_host.join(", ")),
            hint: Hint::when("set `client_url` for each host in the inventory, as listed by", etcdops("members")),
        })
    }

    /// Whether etcd runs on the host, and may be a voter whose stop the simulation would not count.
    fn may_run_uncounted_voter(&self, host: &str) -> bool {
        if !self.inspected_service(host).is_some_and(ServiceState::is_active) {
            return false;
        }

        // Unlike the model, this includes a member that an earlier step of the plan removes.
        let has_known_member =
            self.observed.members.iter().any(|state| state.member.is_some() && state.host.as_deref() == Some(host));
        if !has_known_member {
            return true;
        }

        let is_voter = self.model.on_host(host).is_some_and(|member| !member.learner);
        is_voter && self.model.is_quorum_unreachable()
    }

    /// Refuses to stop or restart a single healthy voter without a `leader.move` before it.
    fn check_leader_moved(&self, planned: &PlannedStep) -> Result<(), String> {
        let going_down: Vec<&str> = hosts_going_down(planned).collect();
        let [host] = going_down.as_slice() else { return Ok(()) };
        let Some(member) = self.model.on_host(host).filter(|member| !member.learner && member.up) else {
            return Ok(());
        };
        // Without quorum there is no leader to move.
        if !self.model.has_quorum() {
            return Ok(());
        }

        let former_leader =
            self.leader_moved_from.as_deref().and_then(|name| self.model.find_preferring_host(name).ok()?);
        if former_leader == Some(member) {
            return Ok(());
        }
        Err(format!("a step that stops {host} needs `leader.move: {{away_from: {host}}}` right before it"))
    }
}

fn is_undeclared_script(call: &PlannedCall) -> bool {
    matches!(call.effects().opaque, Some(OpaqueEffect::Script { declares_downtime: false, .. }))
}

/// Only stops and restarts may cost the quorum on purpose. etcd itself refuses other changes that would cost it.
fn may_accept_quorum_loss(step: &PlannedStep) -> bool {
    step.calls.iter().any(|call| call.takes_member_down)
}

/// The hosts whose member is down during the step.
fn hosts_going_down(step: &PlannedStep) -> impl Iterator<Item = &str> {
    step.calls.iter().filter(|call| call.takes_member_down).filter_map(|call| call.host.as_deref())
}
