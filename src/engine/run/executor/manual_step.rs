//! Executes a `pause`. Its guards must hold before the instruction is shown, and again after the acknowledgment.

use serde_json::json;

use super::CallExecutor;
use super::guards::to_guard_failure;
use crate::engine::event::{CallEnd, EventKind};
use crate::engine::run::driver::Halt;
use crate::step::SUMMARY_KEY;

impl CallExecutor<'_, '_, '_> {
    pub(super) async fn run_manual_step(&mut self, instruction: &str) -> Result<CallEnd, Halt> {
        let path = &self.step.path;
        let was_shown = self.driver.recorder.with_state(|state| state.is_paused_at(path));
        if !was_shown && self.is_already_done().await? {
            return Ok(CallEnd::Done { output: json!({}), already: true });
        }

        if self.should_stop() {
            return Err(Halt::Interrupted);
        }
        if let Some(refusal) = self.wait_for_guards(None).await? {
            return Ok(to_guard_failure(refusal));
        }

        // Nobody can have followed an instruction that was never shown.
        let is_acknowledged = was_shown && self.driver.acknowledged.as_ref() == Some(path);
        if !is_acknowledged {
            let paused = EventKind::Paused { step: path.clone(), instruction: instruction.to_owned() };
            self.driver.recorder.record(paused)?;
            return Err(Halt::Paused);
        }

        let output = json!({ SUMMARY_KEY: format!("acknowledged by {}", self.driver.operator.who) });
        self.wait_for_expectations(output, false).await
    }
}
