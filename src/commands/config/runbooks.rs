//! Checks the team's runbooks, the overrides and the hooks, and finds the internal names in all custom runbooks.

use super::findings::{CheckVerdict, Finding, finding};
use crate::cluster::hooks::HookPoint;
use crate::engine::runbook::Catalogue;
use crate::engine::runbook::catalogue::CatalogueEntry;
use crate::engine::runbook::lint::{advise_on_internal_names, find_internal_uses};
use crate::session::act::catalogue::open_catalogue;
use crate::session::settings::{Settings, TeamDirectory};
use crate::ui::text;

pub(super) fn findings(settings: &Settings) -> Vec<Finding> {
    let team = settings.team_runbooks.as_ref();
    if let Some(Err(failure)) = team.map(TeamDirectory::verify) {
        return vec![runbook_finding(CheckVerdict::Wrong, failure.one_line())];
    }
    let catalogue = match open_catalogue(team) {
        Ok(catalogue) => catalogue,
        Err(failure) => return vec![runbook_finding(CheckVerdict::Warning, failure.one_line())],
    };

    let mut found = Vec::new();
    if let Some(team) = team {
        let shared = catalogue.entries().filter(|entry| entry.is_from_team() || entry.hidden_team_file.is_some());
        let summary = format!("{} in {}", text::count(shared.count(), "team runbook"), team.path.display());
        found.push(runbook_finding(CheckVerdict::Ok, summary));
    }
    found.extend(check_files(&catalogue));
    found.extend(check_internal_names(&catalogue));
    found.extend(check_hooks(settings, &catalogue));
    found
}

/// Reports each override, and each invalid file of the team.
fn check_files(catalogue: &Catalogue) -> Vec<Finding> {
    let warning = |text: String| runbook_finding(CheckVerdict::Warning, text);

    let mut found = Vec::new();
    for entry in catalogue.entries().filter(|entry| entry.is_from_team() || entry.override_note().is_some()) {
        match (entry.override_note(), catalogue.first_error(entry)) {
            (Some(note), Some(error)) => found.push(warning(format!("{note}, but is invalid ({error})"))),
            (Some(note), None) => {
                found.push(runbook_finding(CheckVerdict::Ok, note));
                found.extend(catalogue.describe_ignored_override(entry).map(warning));
            }
            (None, Some(error)) => found.push(warning(format!("{} is invalid ({error})", entry.origin))),
            (None, None) => {}
        }
    }
    found
}

/// Reports each use of an internal name. Only the last finding has the advice, so that it is printed once.
fn check_internal_names(catalogue: &Catalogue) -> Vec<Finding> {
    let mut found = Vec::new();
    for document in catalogue.entries().filter_map(CatalogueEntry::custom_document) {
        for warning in find_internal_uses(document, catalogue) {
            found.push(runbook_finding(CheckVerdict::Warning, warning.to_string()));
        }
    }

    if let Some(last) = found.last_mut() {
        last.repair = Some(advise_on_internal_names().to_string());
    }
    found
}

fn check_hooks(settings: &Settings, catalogue: &Catalogue) -> Vec<Finding> {
    let mut found = Vec::new();
    for problem in &settings.hook_problems {
        found.push(finding("here", "hook", CheckVerdict::Wrong, problem.to_string()));
    }

    for (point, names) in &settings.cluster.hooks {
        for name in names {
            let (verdict, text) = match locate_hook(name, *point, catalogue) {
                Ok(origin) => (CheckVerdict::Ok, origin),
                Err(problem) => (CheckVerdict::Wrong, problem),
            };
            found.push(finding("here", "hook", verdict, format!("{}: {text}", point.name())));
        }
    }
    found
}

/// Returns the file of a usable hook, or else the problem.
fn locate_hook(name: &str, point: HookPoint, catalogue: &Catalogue) -> Result<String, String> {
    let entry = catalogue.entry(name).map_err(|error| error.to_string())?;
    match catalogue.find_hook_error(name, &[point]) {
        Some(error) => Err(error),
        None => Ok(format!("{name} ({})", entry.origin)),
    }
}

fn runbook_finding(verdict: CheckVerdict, text: String) -> Finding {
    finding("here", "runbook", verdict, text)
}
