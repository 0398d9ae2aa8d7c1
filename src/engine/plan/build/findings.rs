//! Checks the whole plan against the findings of `health`, before its first change.

use std::collections::BTreeSet;

use super::Builder;
use crate::base::sort::StableSort;
use crate::cluster::model::Model;
use crate::engine::plan::guarded::{Concern, GuardedCall};
use crate::engine::plan::request::Refusal;
use crate::findings::{Change, Effect, Override, Report};
use crate::host::service::ServiceState;
use crate::op::Query;
use crate::procedures::backup::steps::backup_take;

/// A concern, with the path of the step that it affects.
struct StepConcern {
    path: String,
    concern: Concern,
}

/// A guarded call for which the cluster must be examined.
struct ExaminedCall<'p> {
    guarded: GuardedCall<'p>,
    /// The cluster right before the call.
    model: &'p Model,
}

impl<'a> Builder<'a> {
    pub(super) fn check_findings(&mut self) {
        // Skip the examination if the plan is refused regardless of `--accept`. Its model may also be wrong.
        if self.is_model_invalid || self.has_final_refusal() {
            return;
        }
        let Some((report, mut concerns)) = self.collect_concerns() else { return };

        if report.problems().any(|problem| matches!(problem.code.effect(), Effect::DisputesData(_))) {
            self.mark_snapshots_suspect();
        }

        concerns.retain(|found| !self.is_reported_by_start_check(&found.concern));
        // A finding that forbids one change is not repeated as a warning for another, so refusals come first.
        concerns.stable_sort_by_key(|found| found.concern.required_override.is_none());
        let mut shown = BTreeSet::new();
        for StepConcern { path, concern } in concerns {
            if shown.insert(concern.text.clone()) {
                self.report_concern(&path, concern);
            }
        }

        // A member that runs on deleted files also fails the `bootstrap` check. Keep only the finding, which has the
        // fix.
        if self.is_refused_for(Override::DataFiles) {
            self.refusals.retain(|refusal| refusal.accept.as_deref() != Some("bootstrap"));
        }
    }

    /// While it is not known which data is correct, a snapshot must not pass for a good backup.
    fn mark_snapshots_suspect(&mut self) {
        let calls = self.steps.iter_mut().flat_map(|step| &mut step.calls);
        for call in calls.filter(|call| call.effects().takes_snapshot()) {
            call.action = backup_take::mark_suspect(&call.action).into();
        }
    }

    /// Whether the checks of a start have reported the same cause already.
    fn is_reported_by_start_check(&self, concern: &Concern) -> bool {
        let Some(guard @ (Override::NextStart | Override::Certificates)) = concern.required_override else {
            return false;
        };
        self.is_refused_for(guard) || self.accepted.contains(guard.name())
    }

    fn is_refused_for(&self, guard: Override) -> bool {
        self.refusals.iter().any(|refusal| refusal.accept.as_deref() == Some(guard.name()))
    }

    /// The report, and the concerns of all guarded calls. `None`: no call is guarded, or the cluster has not been
    /// examined yet.
    fn collect_concerns(&self) -> Option<(&'a Report, Vec<StepConcern>)> {
        let mut calls = Vec::new();
        let mut hosts = BTreeSet::new();
        for guarded in GuardedCall::all(&self.steps) {
            if let Some(model) = &guarded.step.model_before
                && self.has_target(&guarded, model)
                && let Some(affected_hosts) = guarded.hosts(model)
            {
                calls.push(ExaminedCall { guarded, model });
                hosts.extend(affected_hosts);
            }
        }
        if calls.is_empty() {
            return None;
        }

        let hosts = hosts.into_iter().filter(|host| !self.request.is_dead(host)).collect();
        // The query does not fail: the report has a gap for each check that could not run.
        let report: &'a Report = self.observations.read(&Query::Health { hosts }).ok()?;

        let now = self.observed.model();
        let mut concerns = Vec::new();
        for ExaminedCall { guarded, model } in calls {
            let links = guarded.expected_links(report, &now, model);
            for concern in guarded.concerns(report, &links, model) {
                concerns.push(StepConcern { path: guarded.step.path.clone(), concern });
            }
        }
        Some((report, concerns))
    }

    /// Whether the change could harm a running member. This avoids the slow examination of a cluster that is down.
    fn has_target(&self, guarded: &GuardedCall<'_>, model: &Model) -> bool {
        let (Change::Stop, Some(host)) = (guarded.change, guarded.call.host.as_deref()) else {
            return self.observed.member_list_known;
        };
        guarded.is_reboot()
            || model.on_host(host).is_some_and(|member| member.up)
            || self.inspected_service(host).is_some_and(ServiceState::is_active)
    }

    pub(super) fn warn_once(&mut self, text: String) {
        if !self.summary.warnings.contains(&text) {
            self.summary.warnings.push(text);
        }
    }

    fn report_concern(&mut self, path: &str, concern: Concern) {
        let Concern { text, hint, required_override } = concern;
        let Some(guard) = required_override else {
            return self.warn_once(text);
        };
        if self.accept_guard(guard.name(), guard.requirement(), &text) {
            return;
        }

        let hint = (!hint.is_empty()).then_some(hint);
        self.refusals.push(Refusal { hint, accept: Some(guard.name().to_owned()), ..Refusal::at(path, text) });
    }
}
