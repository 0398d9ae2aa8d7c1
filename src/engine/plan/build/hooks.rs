//! Plans the hooks of the inventory, once the steps of the runbook are known.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::Builder;
use crate::base::duration::Span;
use crate::base::hint::{Hint, etcdops};
use crate::cluster::hooks::HookPoint;
use crate::cluster::model::Model;
use crate::engine::plan::hooks::attach::{Attachment, find_attachments};
use crate::engine::plan::hooks::{HookOutcome, PlannedHook, check_hook_call, describe_hook, involves_outage};
use crate::engine::plan::request::Refusal;
use crate::engine::plan::summary::Summary;
use crate::engine::plan::targets::Target;
use crate::engine::plan::types::{CheckedCondition, PlannedCall, PlannedStep};
use crate::engine::runbook::check::hooks::{HOST_PARAMETER, OUTCOME_PARAMETER};
use crate::engine::runbook::types::Runbook;
use crate::procedures::membership::checks::peers;
use crate::step::actions::messages;
use crate::step::{Invocation, Risk};

/// How long a requirement may take to hold after the hook that is expected to meet it.
const REQUIREMENT_TIMEOUT: Span = Span::seconds(30);

/// A requirement that does not hold yet, and that the `before_member_join` hook of this host may meet.
pub(super) struct DeferredRequirement {
    host: String,
    check: CheckedCondition,
}

/// The result of planning a hook's runbook once.
struct Expansion {
    steps: Vec<PlannedStep>,
    summary: Summary,
}

impl Builder<'_> {
    /// Defers the test of the peer ports if a hook may open them. Returns whether it did.
    pub(super) fn defer_to_hook(&mut self, check: &CheckedCondition) -> bool {
        let has_join_hook = self.request.cluster.hooks.contains_key(&HookPoint::BeforeMemberJoin);
        let name = &check.condition.name;
        if !self.may_defer || !has_join_hook || name != peers::KIND.name || self.request.accepts(name) {
            return false;
        }
        let Some(host) = check.condition.with["and"].as_str() else { return false };

        self.deferred.push(DeferredRequirement { host: host.to_owned(), check: check.clone() });
        true
    }

    pub(super) fn plan_hooks(&mut self) {
        if !self.refusals.is_empty() || !self.has_hooks() {
            return;
        }

        for attachment in find_attachments(&self.steps) {
            for name in self.request.cluster.hooks.get(&attachment.point).into_iter().flatten() {
                if let Err(refusals) = self.plan_hook(name, &attachment) {
                    self.report_invalid_hook(name, &attachment, refusals);
                }
            }
        }

        for requirement in std::mem::take(&mut self.deferred) {
            self.check_after_hook(requirement);
        }
    }

    /// A backup or a query gets no hooks, and nor does a hook that the operator runs by its name.
    fn has_hooks(&self) -> bool {
        let mut names = self.request.cluster.hooks.values().flatten().peekable();
        names.peek().is_some()
            && names.all(|name| name != self.request.name)
            && self.changing_calls().any(|call| !call.effects().is_confined_to_backup_store())
    }

    fn are_hooks_optional(&self) -> bool {
        self.is_recovery || self.request.is_urgent || involves_outage(&self.observed.model(), &self.steps)
    }

    fn plan_hook(&mut self, name: &str, attachment: &Attachment) -> Result<(), Vec<Refusal>> {
        let runbook = (self.request.includes)(name).map_err(|reason| vec![Refusal::usage(reason)])?;
        if attachment.host.is_none() && attachment.point.has_host() && runbook.requires_parameter(HOST_PARAMETER) {
            self.warn_once(format!("The hook {name} is skipped for a member that has no host in the inventory."));
            return Ok(());
        }

        let place = attachment.host.as_ref().map_or_default(|host| format!("[{host}]"));
        let path = format!("hooks/{}-{}{place}", self.hooks.len() + 1, name.replace(['/', '@', '#'], "-"));
        let usual = attachment.point.is_after().then_some(HookOutcome::Succeeded);
        let Expansion { steps, summary } = self.expand_hook(name, &runbook, &path, attachment, usual)?;

        let mut steps_by_outcome = BTreeMap::new();
        if attachment.point.is_after() && runbook.parameters.contains_key(OUTCOME_PARAMETER) {
            for outcome in HookOutcome::ALL {
                let other = self.expand_hook(name, &runbook, &path, attachment, Some(outcome))?.steps;
                if other != steps {
                    steps_by_outcome.insert(outcome, other);
                }
            }
        }

        if !attachment.only_reverts {
            self.add_hook_summary(summary);
        }
        if steps.is_empty() && steps_by_outcome.is_empty() {
            return Ok(());
        }

        self.hooks.push(PlannedHook {
            path,
            point: attachment.point,
            runbook: name.to_owned(),
            host: attachment.host.clone(),
            around: attachment.around.clone(),
            only_reverts: attachment.only_reverts,
            is_optional: self.are_hooks_optional(),
            steps,
            steps_by_outcome,
            is_untrusted: false,
        });
        Ok(())
    }

    /// Plans the runbook with a builder of its own, so that it cannot affect the steps of the plan.
    fn expand_hook(
        &self,
        name: &str,
        runbook: &Runbook,
        path: &str,
        attachment: &Attachment,
        outcome: Option<HookOutcome>,
    ) -> Result<Expansion, Vec<Refusal>> {
        let mut builder = Builder {
            model: self.model_at(attachment.position()),
            include_stack: vec![self.request.name.to_owned(), name.to_owned()],
            is_hook: true,
            may_defer: false,
            ..Builder::new(self.request, self.observations, self.observed)
        };

        let offered =
            [(HOST_PARAMETER, attachment.host.as_deref()), (OUTCOME_PARAMETER, outcome.map(HookOutcome::name))];
        let mut parameters = BTreeMap::new();
        for (parameter, value) in offered {
            if let Some(value) = value.filter(|_| runbook.parameters.contains_key(parameter)) {
                parameters.insert(parameter.to_owned(), Value::from(value));
            }
        }

        if let Some(mut scope) = builder.create_scope(runbook, &parameters) {
            builder.plan_runbook(runbook, path, &mut scope);
        }
        builder.dedup_host_refusals();
        if !builder.refusals.is_empty() {
            return Err(builder.refusals);
        }

        // A hook does not depend on the state of the cluster, which is unknown after a failure.
        for step in &mut builder.steps {
            step.model_before = None;
            step.model_after = None;
        }
        Ok(Expansion { steps: builder.steps, summary: builder.summary })
    }

    /// The model before the step with this index.
    fn model_at(&self, position: usize) -> Model {
        let planned = self.steps[..position].iter().rev().find_map(|step| step.model_after.clone());
        planned.unwrap_or_else(|| self.observed.model())
    }

    /// Fails if this builder plans a hook, and a hook may not make the call.
    pub(super) fn check_allowed_in_hook(&self, call: &PlannedCall) -> Result<(), String> {
        if !self.is_hook {
            return Ok(());
        }
        let service = call.host.as_deref().and_then(|host| self.inspected_service(host));
        check_hook_call(call, service.map(Target::from_service).as_ref())
    }

    /// A hook can warn and leave work to the operator. It cannot declare downtime, data loss or a result.
    fn add_hook_summary(&mut self, summary: Summary) {
        for warning in summary.warnings {
            self.warn_once(warning);
        }
        for script in summary.fact_scripts {
            if !self.summary.fact_scripts.contains(&script) {
                self.summary.fact_scripts.push(script);
            }
        }
        for next in summary.next_steps {
            if !self.summary.next_steps.contains(&next) {
                self.summary.next_steps.push(next);
            }
        }
    }

    fn report_invalid_hook(&mut self, name: &str, attachment: &Attachment, refusals: Vec<Refusal>) {
        let Some(first) = refusals.into_iter().next() else { return };
        let found = first.detail.check.as_ref().map_or(&first.reason, |check| &check.found);
        let cause = found.lines().next().unwrap_or_default().trim_end_matches('.');

        // An error in the runbook is the same for each host, and is reported once.
        let host = attachment.host.as_deref().filter(|_| !first.is_usage_error);
        let hook = describe_hook(name, host);
        if self.are_hooks_optional() {
            self.warn_once(format!("The {hook} is skipped: {cause}."));
            return;
        }

        // One cause fills a screen. `runbooks check` lists them all.
        if !self.refusals.is_empty() {
            return;
        }

        let check = if first.is_usage_error { etcdops("runbooks check").into() } else { Hint::default() };
        let hint = check.line("to skip all hooks, add: --no-hooks");
        let reason = format!("the {hook} cannot run\n{}: {cause}", attachment.point.name());
        self.refusals.push(Refusal { hint: Some(hint), ..Refusal::at("hooks", reason) });
    }

    /// Makes the requirement the last step of its host's last join hook. Without such a hook, it stays deferred.
    fn check_after_hook(&mut self, requirement: DeferredRequirement) {
        let DeferredRequirement { host, check } = &requirement;
        let is_join_hook =
            |hook: &&mut PlannedHook| hook.point == HookPoint::BeforeMemberJoin && hook.host.as_ref() == Some(host);
        let Some(hook) = self.hooks.iter_mut().rfind(is_join_hook) else {
            self.deferred.push(requirement);
            return;
        };

        let path = format!("{}/requires-{}", hook.path, hook.steps.len());
        hook.steps.push(wait_for_condition(path, &check.condition));

        let warning = format!(
            "The members and {host} cannot reach each other's peer ports yet. This is tested again after the hook {}.",
            hook.runbook
        );
        self.warn_once(warning);
    }
}

fn wait_for_condition(path: String, condition: &Invocation) -> PlannedStep {
    let call = PlannedCall {
        host: None,
        action: Invocation { name: messages::WAIT.name.to_owned(), with: json!({}) }.into(),
        describe: messages::WAIT.name.to_owned(),
        takes_member_down: false,
        loses: None,
        guard: Vec::new(),
        done_when: Vec::new(),
        expect: vec![condition.clone()],
    };

    PlannedStep {
        path,
        title: None,
        risk: Risk::ReadOnly,
        calls: vec![call],
        at_once: None,
        within: Some(REQUIREMENT_TIMEOUT),
        timeout: None,
        hold: None,
        allow: Vec::new(),
        outage: None,
        if_stuck: None,
        model_before: None,
        model_after: None,
    }
}
