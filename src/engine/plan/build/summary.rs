//! Collects what a runbook declares for the operator: its `phase` markers and its `plan.*` actions.

use serde_json::Value;

use super::Builder;
use crate::engine::plan::bind::Scope;
use crate::engine::plan::phases::{PhaseStart, PhaseTexts};
use crate::engine::plan::summary::NextStep;
use crate::engine::runbook::types::{SingleKeyMap, Step};
use crate::step::actions::declarations::Declaration;

impl<'a> Builder<'a> {
    /// Plans a step with `work`, and starts a phase at its first planned step if it has a marker.
    pub(super) fn in_phase(
        &mut self,
        step: &Step,
        hosts: &[String],
        scope: &mut Scope<'a>,
        work: impl FnOnce(&mut Self, &mut Scope<'a>) -> Result<(), String>,
    ) -> Result<(), String> {
        let Some(marker) = step.phase.as_ref().filter(|_| !self.in_marked_step) else {
            return work(self, scope);
        };

        // Render the texts before the step changes the model. Errors are ignored if the step turns out to be empty.
        let here = self.single_host_scope(scope, hosts);
        let [title, running, done] = marker.texts().map(|text| self.phase_text(text, &here));

        let start = self.steps.len();
        self.in_marked_step = true;
        let planned = work(self, scope);
        self.in_marked_step = false;
        planned?;

        if self.steps.len() > start {
            let texts = PhaseTexts { title: title?, running: running?, done: done? };
            self.markers.push(PhaseStart { texts, start, id: step.id.clone(), in_loop: self.outer_loop.clone() });
        }
        Ok(())
    }

    fn phase_text(&self, template: &str, scope: &Scope<'_>) -> Result<String, String> {
        let is_null = scope.eval_value(&Value::from(template))?.is_null();
        let text = self.normalize_text(&scope.eval_text(template)?).filter(|_| !is_null);
        text.ok_or_else(|| format!("the phase title `{template}` is empty"))
    }

    /// Adds a `plan.*` action to the summary, once for each of the hosts.
    pub(super) fn declare(&mut self, action: &SingleKeyMap, hosts: &[String], scope: &Scope<'_>) -> Result<(), String> {
        let mut scopes: Vec<Scope<'_>> = hosts.iter().map(|host| self.host_scope(scope, host)).collect();
        if scopes.is_empty() {
            scopes.push(scope.clone());
        }

        for here in &scopes {
            let declaration = Declaration::parse(&self.eval_entry(action, here)?)?;
            self.add_to_summary(declaration);
        }
        Ok(())
    }

    pub(super) fn add_to_summary(&mut self, declaration: Declaration) {
        let is_top_level_runbook = self.include_stack.len() == 1;
        match declaration {
            Declaration::Warn(warn) => {
                for text in warn.text.into_vec() {
                    if let Some(text) = self.normalize_text(&text) {
                        if warn.incomplete && is_top_level_runbook {
                            self.summary.left_out.push(text.clone());
                        }
                        self.warn_once(text);
                    }
                }
            }
            Declaration::Diff(diff) => self.summary.diff.extend(diff.lines),
            Declaration::Impact(impact) => {
                let downtime = self.normalize_text(&impact.downtime);
                let data_loss = self.normalize_text(&impact.data_loss);
                append_clause(&mut self.summary.downtime, downtime);
                append_clause(&mut self.summary.data_loss, data_loss);
                self.summary.enforce |= impact.enforce;
            }
            Declaration::Result(result) => {
                if is_top_level_runbook && let Some(text) = self.normalize_text(&result.text) {
                    self.summary.result = Some(text);
                }
            }
            Declaration::NextStep(next) => {
                let Some(text) = self.normalize_text(&next.text) else { return };
                // Member IDs in a command stay as they are.
                let command = Some(next.command.trim().to_owned()).filter(|command| !command.is_empty());
                let next = NextStep { text, command };
                if !self.summary.next_steps.contains(&next) {
                    self.summary.next_steps.push(next);
                }
            }
        }
    }

    /// Collapses whitespace and replaces member IDs with names. Returns `None` for an empty text.
    fn normalize_text(&self, text: &str) -> Option<String> {
        let words: Vec<&str> = text.split_whitespace().collect();
        (!words.is_empty()).then(|| self.replace_member_ids(&words.join(" ")))
    }
}

/// Adds a clause to a row of the summary, unless the row has it already.
fn append_clause(row: &mut Option<String>, clause: Option<String>) {
    match (row.as_mut(), clause) {
        (Some(text), Some(clause)) if !text.contains(&clause) => *text = format!("{text}; {clause}"),
        (None, clause) => *row = clause,
        _ => {}
    }
}
