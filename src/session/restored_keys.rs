//! The result of a run that restored keys.

use super::{Exit, Failure};
use crate::base::counted::counted;
use crate::engine::plan::types::Plan;
use crate::procedures::backup::store::Library;
use crate::step::Named;

/// The step that writes, if this plan has one.
pub(crate) fn write_action(plan: &Plan) -> Option<&Named> {
    let mut actions = plan.steps.iter().flat_map(|step| &step.calls).map(|call| &call.action);
    actions.find(|action| action.name == "keys.restore")
}

/// After a run that is done: keys that another client has changed in the meantime are not as the operator wanted them. The list of the run is
/// removed.
pub(super) fn skipped_keys(plan: &Plan) -> Option<Failure> {
    let action = write_action(plan)?;
    let library = Library::of(&plan.cluster)?;
    let restored = library.restored(&plan.run);
    library.forget_list(&plan.run);
    if restored.changed_since == 0 {
        return None;
    }
    let text = format!(
        "skipped {} that other clients changed after the comparison",
        counted(restored.changed_since, "key", "keys")
    );
    let failure = Failure::new(Exit::Failed, text)
        .cause(format!("Skipped: {}", restored.names.join(", ")))
        .cause("All other keys were restored.");
    let backup = action.with["backup"].as_str().unwrap_or("BACKUP");
    Some(failure.hint(format!("to see what still differs: etcdops restore-keys --from {backup} …")))
}
