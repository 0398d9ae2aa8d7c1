//! Checks the whole plan against the findings of `health`, before its first change.

use std::collections::BTreeSet;

use serde_json::json;

use super::Builder;
use crate::cluster::model::Model;
use crate::engine::plan::guarded::{Concern, GuardedCall};
use crate::engine::plan::request::Refusal;
use crate::engine::plan::types::CheckedCondition;
use crate::findings::{Change, Effect, Override, Report};
use crate::op::Query;
use crate::procedures::backup::steps::backup_take;
use crate::step::Invocation;

impl<'a> Builder<'a> {
    pub(super) fn check_findings(&mut self) {
        // Skip the examination if the plan is refused regardless of `--accept`. Its model may also be wrong.
        if self.is_model_invalid || self.refusals.iter().any(|refusal| refusal.accept.is_none()) {
            return;
        }
        let Some((report, mut concerns)) = self.collect_concerns() else { return };
        if report.problems().any(|problem| matches!(problem.code.effect(), Effect::DisputesData(_))) {
            let calls = self.steps.iter_mut().flat_map(|step| &mut step.calls);
            for call in calls.filter(|call| call.effects().takes_snapshot()) {
                call.action = backup_take::mark_suspect(&call.action).into();
            }
        }
        // The checks of a start have reported the same cause already.
        let is_reported = |name: Override| {
            let refused = self.refusals.iter().any(|refusal| refusal.accept.as_deref() == Some(name.name()));
            matches!(name, Override::NextStart | Override::Certificates)
                && (refused || self.accepted.contains(name.name()))
        };
        concerns.retain(|(_, concern)| !concern.required_override.is_some_and(is_reported));
        // A finding that forbids one change is not repeated as a warning for another.
        concerns.sort_by_key(|(_, concern)| concern.required_override.is_none());
        let mut shown = BTreeSet::new();
        for (path, concern) in concerns {
            if shown.insert(concern.text.clone()) {
                self.report_concern(&path, concern);
            }
        }
        // A member that runs on deleted files also fails the `bootstrap` check. Keep only the finding, which has the
        // fix.
        if self.refusals.iter().any(|refusal| refusal.accept.as_deref() == Some(Override::DataFiles.name())) {
            self.refusals.retain(|refusal| refusal.accept.as_deref() != Some("bootstrap"));
        }
    }

    /// The report, and the concerns of all guarded calls with the paths of their steps. `None`: no call is guarded, or
    /// the cluster has not been examined yet.
    fn collect_concerns(&self) -> Option<(&'a Report, Vec<(String, Concern)>)> {
        let guarded = GuardedCall::all(&self.steps).filter_map(|guarded| {
            let model = guarded.step.model_before.as_ref().filter(|model| self.has_target(&guarded, model))?;
            Some((guarded, model, guarded.hosts(model)?))
        });
        let guarded: Vec<_> = guarded.collect();
        if guarded.is_empty() {
            return None;
        }
        let hosts: BTreeSet<&String> = guarded.iter().flat_map(|(_, _, hosts)| hosts).collect();
        let hosts = hosts.into_iter().filter(|host| !self.request.is_dead(host)).cloned().collect();
        // The query does not fail: the report has a gap for each check that could not run.
        let report: &'a Report = self.observations.read(&Query::Health { hosts }).ok()?;
        let now = self.observed.model();
        let concerns = guarded.iter().flat_map(|(guarded, model, _)| {
            let concerns = guarded.concerns(report, &guarded.expected_links(report, &now, model), model);
            concerns.into_iter().map(move |concern| (guarded.step.path.clone(), concern))
        });
        Some((report, concerns.collect()))
    }

    /// Whether the change could harm a running member. This avoids the slow examination of a cluster that is down.
    fn has_target(&self, guarded: &GuardedCall<'_>, model: &Model) -> bool {
        let Some(host) = guarded.call.host.as_deref().filter(|_| guarded.change == Change::Stop) else {
            return self.observed.member_list_known;
        };
        guarded.is_reboot()
            || model.on_host(host).is_some_and(|member| member.up)
            || matches!(self.service(host), Some(Ok(service)) if service.is_active())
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
        let name = guard.name().to_owned();
        if self.request.accept.contains(&name) {
            let condition = Invocation { name: name.clone(), with: json!({}) };
            self.requires.push(CheckedCondition {
                condition,
                text: guard.requirement().to_owned(),
                saw: text,
                accepted: true,
            });
            self.accepted.insert(name);
            return;
        }
        let hint = (!hint.is_empty()).then(|| hint.to_string());
        self.refusals.push(Refusal { hint, accept: Some(name), ..Refusal::at(path, text) });
    }
}
