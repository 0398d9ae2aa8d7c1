//! Turns the steps, groups, includes and holds of a runbook into a flat list of steps.

use serde_json::Value;

use crate::base::humanize::format_thousands;
use crate::engine::plan::bind::{self, Scope};
use crate::engine::plan::types::{HoldRole, PlannedCall};
use crate::engine::registry;
use crate::engine::runbook::embedded::is_part;
use crate::engine::runbook::lint::ALL_HOSTS_HINT;
use crate::engine::runbook::scope::collapse_entities;
use crate::engine::runbook::types::{Allow, MAX_STEPS, Runbook, SingleKeyMap, SourceKind, Step, Unreachable};
use crate::step::Action;
use crate::step::effects::SettingsEffect;

use super::Builder;
use super::calls::BoundCall;
use crate::engine::plan::request::Refusal;

/// The maximum nesting of groups and includes.
const MAX_DEPTH: usize = 32;

impl<'a> Builder<'a> {
    pub(super) fn plan_steps(&mut self, steps: &[Step], parent: &str, hosts: &[String], scope: &mut Scope<'a>) {
        for step in steps {
            let path = if parent.is_empty() { step.id.clone() } else { format!("{parent}/{}", step.id) };
            if path.matches('/').count() > MAX_DEPTH {
                self.refusals.push(Refusal::in_runbook(&path, "steps are nested too deep"));
                return;
            }
            // The limit is reported once.
            if self.expanded_steps > MAX_STEPS {
                return;
            }

            let outer = self.if_stuck.clone();
            if let Err(reason) = self.plan_step(step, &path, hosts, scope) {
                self.refusals.push(Refusal::in_runbook(&path, reason));
            }
            self.if_stuck = outer;
        }
    }

    fn plan_step(
        &mut self,
        step: &Step,
        path: &str,
        inherited: &[String],
        scope: &mut Scope<'a>,
    ) -> Result<(), String> {
        self.expanded_steps += 1;
        if self.expanded_steps > MAX_STEPS {
            return Err(format!("the runbook expands to more than {} steps", format_thousands(MAX_STEPS as u64)));
        }

        scope.update_cache(self.expression_cache());
        if let Some(list) = &step.for_each {
            if step.marks_each_item() {
                return self.plan_loop(list, step, path, inherited, scope);
            }
            return self.in_phase(step, inherited, scope, |builder, scope| {
                builder.plan_loop(list, step, path, inherited, scope)
            });
        }

        if let Some(text) = &step.if_stuck {
            self.if_stuck = Some(scope.eval_text(text)?);
        }
        let hosts = match &step.hosts {
            Some(hosts) => self.eval_hosts(hosts, scope)?,
            None => inherited.to_vec(),
        };
        if let Some(when) = &step.when
            && !self.eval_when(when, &hosts, scope)?
        {
            return Ok(());
        }

        let hosts = match step.unreachable {
            Unreachable::Refuse => hosts,
            Unreachable::Skip => self.filter_reachable(hosts, step),
        };
        if hosts.is_empty() && step.hosts.is_some() {
            if step.unreachable == Unreachable::Refuse {
                self.note_without_hosts(step);
            }
            return Ok(());
        }

        self.in_phase(step, &hosts, scope, |builder, scope| builder.plan_with_holds(step, path, &hosts, scope))
    }

    /// Plans a step with `for_each`. The phase markers inside it record the outermost loop.
    fn plan_loop(
        &mut self,
        list: &str,
        step: &Step,
        path: &str,
        hosts: &[String],
        scope: &Scope<'a>,
    ) -> Result<(), String> {
        let outer = self.outer_loop.clone();
        self.outer_loop.get_or_insert_with(|| path.to_owned());
        let planned = self.plan_iterations(list, step, path, hosts, scope);
        self.outer_loop = outer;
        planned
    }

    /// Plans a step once for each item of a list.
    fn plan_iterations(
        &mut self,
        list: &str,
        step: &Step,
        path: &str,
        hosts: &[String],
        scope: &Scope<'a>,
    ) -> Result<(), String> {
        let Value::Array(items) = scope.eval_expression(list)? else {
            return Err(format!("`{list}` is not a list"));
        };
        let name = step.item.as_deref().unwrap_or("item");
        let phase = step.phase.clone().filter(|_| step.marks_each_item());
        let once = Step { for_each: None, phase, ..step.clone() };

        for item in items {
            let key = match collapse_entities(item.clone()) {
                Value::String(key) => key,
                other => other.to_string(),
            };
            let mut inner = scope.clone();
            inner.set(name, item.into());
            self.plan_step(&once, &format!("{path}[{key}]"), hosts, &mut inner)?;
            if self.expanded_steps > MAX_STEPS {
                break;
            }
        }
        Ok(())
    }

    fn plan_with_holds(
        &mut self,
        step: &Step,
        path: &str,
        hosts: &[String],
        scope: &mut Scope<'a>,
    ) -> Result<(), String> {
        let inside = |builder: &mut Self, scope: &mut Scope<'a>| builder.plan_with_also_hold(step, path, hosts, scope);
        match &step.hold {
            Some(hold) => self.plan_hold(hold, &step.allow, path, hosts, scope, inside),
            None => inside(self, scope),
        }
    }

    /// Plans the work of a step inside its `also` hold. The paths of inner steps do not depend on that hold.
    fn plan_with_also_hold(
        &mut self,
        step: &Step,
        path: &str,
        hosts: &[String],
        scope: &mut Scope<'a>,
    ) -> Result<(), String> {
        let inside = |builder: &mut Self, scope: &mut Scope<'a>| builder.plan_body(step, path, hosts, scope);

        let Some(also) = &step.also else { return inside(self, scope) };
        let held = self.eval_hosts(&also.hosts, scope)?;
        if held.is_empty() {
            return inside(self, scope);
        }
        self.plan_hold(&also.hold, &[], &format!("{path}/also"), &held, scope, inside)
    }

    /// Plans the include, action or group of a step.
    fn plan_body(&mut self, step: &Step, path: &str, hosts: &[String], scope: &mut Scope<'a>) -> Result<(), String> {
        if let Some(name) = &step.include {
            return self.plan_include(name, step, path, hosts, scope);
        }
        let Some(action) = &step.action else {
            self.plan_steps(&step.steps, path, hosts, scope);
            return Ok(());
        };
        if step.is_declaration() {
            return self.declare(action, hosts, scope);
        }

        // An action on the whole cluster has one output, even in a group with hosts.
        let outputs = if runs_on_hosts(action) { hosts.to_vec() } else { Vec::new() };
        scope.earlier.add(&step.id, path, outputs);
        self.plan_action(action, step, path, hosts, scope)
    }

    pub(super) fn note_once(&mut self, note: &str) {
        if !self.notes.iter().any(|known| known == note) {
            self.notes.push(note.to_owned());
        }
    }

    /// Returns the reachable hosts, and adds a note for each skipped one.
    fn filter_reachable(&mut self, hosts: Vec<String>, step: &Step) -> Vec<String> {
        let (unreachable, reachable): (Vec<String>, Vec<String>) =
            hosts.into_iter().partition(|host| self.is_unreachable(host));
        if !step.is_declaration() {
            for host in &unreachable {
                self.note_unreachable(host, step);
            }
        }
        reachable
    }

    /// The expression can read `host` only if the step has exactly one host.
    fn eval_when(&self, when: &str, hosts: &[String], scope: &Scope) -> Result<bool, String> {
        let value = self.single_host_scope(scope, hosts).eval_expression(when)?;
        value.as_bool().ok_or_else(|| format!("`{when}` is neither true nor false"))
    }

    /// Plans `inside` between the steps that acquire and release this hold.
    fn plan_hold(
        &mut self,
        hold: &SingleKeyMap,
        allow: &[Allow],
        path: &str,
        hosts: &[String],
        scope: &mut Scope<'a>,
        inside: impl FnOnce(&mut Self, &mut Scope<'a>) -> Result<(), String>,
    ) -> Result<(), String> {
        let targets = self.select_hold_targets(hold, path, hosts, scope)?;
        let acquire_index = self.steps.len();
        if !targets.is_empty() {
            let acquire = Step { id: "hold".to_owned(), allow: allow.to_vec(), ..Step::default() };
            let target_hosts: Vec<String> = targets.into_iter().flatten().collect();
            let hosts = if target_hosts.is_empty() { hosts } else { &target_hosts };
            self.plan_action(hold, &acquire, &format!("{path}/hold"), hosts, scope)?;
        }
        let Some(acquired) = self.steps.get_mut(acquire_index) else {
            // Nothing is held, but the steps inside are still needed.
            return inside(self, scope);
        };

        // The first call decides when the whole hold is released.
        let mut release_when = None;
        let mut release_calls = Vec::new();
        for call in &acquired.calls {
            let action = registry::build_action(&call.action)?;
            let (when, invocation) =
                action.release_action().ok_or_else(|| format!("`{}` cannot be held", call.action.name))?;
            release_when.get_or_insert(when);
            release_calls.push(BoundCall { host: call.host.clone(), invocation });
        }
        let Some(release_when) = release_when else {
            return Ok(());
        };
        acquired.hold = Some(HoldRole::Acquire { hold: path.to_owned(), release_when });

        let outer_releases = self.pending_releases.len();
        self.pending_releases.extend(release_calls.iter().cloned());
        let planned = inside(self, scope);
        self.pending_releases.truncate(outer_releases);
        planned?;

        let release_index = self.steps.len();
        scope.update_cache(self.expression_cache());
        self.plan_calls(&Step::default(), &format!("{path}/give-back"), release_calls, scope)?;
        if let Some(step) = self.steps.get_mut(release_index) {
            step.hold = Some(HoldRole::Release { hold: path.to_owned(), release_when });
        }
        Ok(())
    }

    /// The hosts on which the hold must be acquired. `None` stands for the whole cluster.
    fn select_hold_targets(
        &mut self,
        hold: &SingleKeyMap,
        path: &str,
        hosts: &[String],
        scope: &Scope<'_>,
    ) -> Result<Vec<Option<String>>, String> {
        let candidates: Vec<Option<String>> =
            if runs_on_hosts(hold) { hosts.iter().cloned().map(Some).collect() } else { vec![None] };

        let mut targets = Vec::new();
        let mut skip_reasons = Vec::new();
        for target in candidates {
            let here = self.single_host_scope(scope, target.as_slice());
            let action = registry::build_action(&self.eval_entry(hold, &here)?)?;

            // In both of these cases, the release would revert a change that this hold does not own.
            if self.is_held_by_outer_step(action.as_ref(), target.as_deref()) {
                continue;
            }
            if let Some(host) = &target
                && let Some(note) = self.describe_existing_hold(action.as_ref(), host)
            {
                self.note_once(&note);
                continue;
            }

            skip_reasons.extend(action.skip_reason(&self.context(target.as_deref(), path)));
            targets.push(target);
        }

        // A hold that would change nothing on any target is dropped. Other no-op steps stay in the plan, because their
        // output may be used.
        if let Some(reason) = skip_reasons.last()
            && skip_reasons.len() == targets.len()
        {
            self.note_once(reason);
            return Ok(Vec::new());
        }
        Ok(targets)
    }

    /// Whether an enclosing hold is released by the same call.
    fn is_held_by_outer_step(&self, hold: &dyn Action, host: Option<&str>) -> bool {
        let Some((_, invocation)) = hold.release_action() else {
            return false;
        };
        self.pending_releases.contains(&BoundCall { host: host.map(str::to_owned), invocation })
    }

    /// Returns a note if the host was already in the held state before this plan.
    fn describe_existing_hold(&self, hold: &dyn Action, host: &str) -> Option<String> {
        // The observed state no longer applies after an earlier step has changed the service.
        if self.planned_calls().any(|call| call.host.as_deref() == Some(host) && changes_service(call)) {
            return None;
        }

        let what = hold.hold_skip_reason(self.inspected_service(host)?)?;
        Some(format!("{host}: {what}"))
    }

    fn plan_include(
        &mut self,
        name: &str,
        step: &Step,
        path: &str,
        hosts: &[String],
        scope: &Scope<'_>,
    ) -> Result<(), String> {
        let outer = self.single_host_scope(scope, hosts);
        self.with_included(name, &step.with, &outer, |builder, runbook, inner| {
            // A part is a piece of the runbook that includes it, so it can read the output of that runbook's steps.
            if is_part(name) {
                inner.earlier = outer.earlier.clone();
            }
            builder.check_requires(path, &runbook.requires, inner);
            builder.plan_runbook(runbook, path, inner);
        })
    }

    /// Calls `work` with an included runbook and its scope. Skips the call if a parameter or fact is refused or still
    /// needs a query.
    pub(super) fn with_included<'w>(
        &mut self,
        name: &str,
        with: impl IntoIterator<Item = (&'w String, &'w Value)>,
        outer: &Scope<'_>,
        work: impl FnOnce(&mut Self, &Runbook, &mut Scope<'a>),
    ) -> Result<(), String> {
        if self.include_stack.iter().any(|known| known == name) {
            return Err(format!("includes form a cycle: {} → {name}", self.include_stack.join(" → ")));
        }
        let runbook = (self.request.includes)(name)?;

        if runbook.source.kind != SourceKind::BuiltIn {
            let file = runbook.source.file.clone().unwrap_or_else(|| name.to_owned());
            if !self.origin.includes.contains(&file) {
                self.origin.includes.push(file);
            }
        }

        let mut given = std::collections::BTreeMap::new();
        for (parameter, value) in with {
            given.insert(parameter.clone(), outer.eval_value(value)?);
        }

        self.include_stack.push(name.to_owned());
        let refusal_count = self.refusals.len();
        match self.create_scope(&runbook, &given) {
            Some(mut inner) => work(self, &runbook, &mut inner),
            None if self.refusals.len() == refusal_count => self.is_model_incomplete = true,
            // A part that has only requirements does not change the model.
            None if runbook.steps.is_empty() => {}
            None => {
                self.is_model_invalid = true;
                for refusal in &mut self.refusals[refusal_count..] {
                    refusal.detail.skips_runbook = true;
                }
            }
        }
        self.include_stack.pop();
        Ok(())
    }

    /// The scope of one host, see [`Scope::on_host`].
    pub(super) fn host_scope<'s>(&self, scope: &Scope<'s>, name: &str) -> Scope<'s> {
        scope.on_host(name, self.request.cluster.host(name))
    }

    /// Narrows the scope to the host if there is exactly one.
    pub(super) fn single_host_scope<'s>(&self, scope: &Scope<'s>, hosts: &[String]) -> Scope<'s> {
        match hosts {
            [only] => self.host_scope(scope, only),
            _ => scope.clone(),
        }
    }

    /// Evaluates a `hosts` value into host names, without duplicates.
    fn eval_hosts(&self, value: &Value, scope: &Scope<'_>) -> Result<Vec<String>, String> {
        let mut hosts = Vec::new();
        for name in bind::parse_names(scope.eval_value(value)?)? {
            let host = self.resolve_host(&name)?;
            if !hosts.contains(&host) {
                hosts.push(host);
            }
        }
        Ok(hosts)
    }

    /// Accepts the name of a host, or else a member on a known host.
    fn resolve_host(&self, name: &str) -> Result<String, String> {
        if let Some(host) = self.request.cluster.host(name) {
            return Ok(host.name.clone());
        }

        let member = self.model.find(name).map_err(|ambiguity| ambiguity.to_string())?;
        if let Some(host) = member.and_then(|member| member.host.clone()) {
            return Ok(host);
        }

        let advice = if name == "all" { format!("\n{ALL_HOSTS_HINT}") } else { String::new() };
        Err(format!("`{name}` is not a host in the inventory{advice}"))
    }
}

/// Whether the call can put etcd into a held state, or take it out of one.
fn changes_service(call: &PlannedCall) -> bool {
    let effects = call.effects();
    effects.service.is_some() || matches!(effects.settings, Some(SettingsEffect::Overrides(_)))
}

/// Whether the action runs once per host rather than once for the cluster.
pub(super) fn runs_on_hosts(keyed: &SingleKeyMap) -> bool {
    let name = keyed.keys().next();
    name.and_then(|name| registry::action_kind(name)).is_some_and(|kind| kind.on_hosts)
}
