//! The user's runbooks that override built-in ones.

use super::findings::{CheckVerdict, Finding, finding};
use crate::session::catalogue::open_catalogue;

pub(super) fn findings() -> Vec<Finding> {
    let warning = |text: String| finding("here", "runbook", CheckVerdict::Warning, text);
    let catalogue = match open_catalogue(None) {
        Ok(catalogue) => catalogue,
        Err(failure) => return vec![warning(failure.one_line())],
    };
    let mut found = Vec::new();
    for entry in catalogue.entries() {
        let Some(note) = entry.override_note() else { continue };
        if let Some(error) = catalogue.first_error(entry) {
            found.push(warning(format!("{note}, but is invalid ({error})")));
        } else {
            found.push(finding("here", "runbook", CheckVerdict::Ok, note));
            found.extend(catalogue.describe_ignored_override(entry).map(warning));
        }
    }
    found
}
