//! Opens the catalogue with the built-in, the team's and the personal runbooks.

use crate::cluster::host::ClusterConfig;
use crate::cluster::runs::summary::RunKind;
use crate::engine::runbook::Catalogue;
use crate::engine::runbook::types::Runbook;
use crate::session::bastion::dirs;
use crate::session::settings::{Settings, TeamDirectory, find_team_directory};
use crate::session::{Context, Failure};

/// Fails if the team's directory is missing or untrusted.
pub(crate) fn open_catalogue(team: Option<&TeamDirectory>) -> Result<Catalogue, Failure> {
    let team = team.map(TeamDirectory::verify).transpose()?;
    Ok(Catalogue::open_with_team(&dirs::runbooks(), team)?)
}

/// Like [`open_catalogue`], but continues without the team's runbooks if they cannot be used.
pub(crate) fn open_catalogue_or_warn(context: &Context, team: Option<&TeamDirectory>) -> Result<Catalogue, Failure> {
    open_catalogue(team).or_else(|failure| {
        let without_team = open_catalogue(None)?;
        warn_of_ignored_team(context, &failure);
        Ok(without_team)
    })
}

/// The catalogue for planning this runbook. Maintenance must not omit the team's steps, but a recovery cannot wait for
/// them, and a backup is better than none.
pub(crate) fn open_catalogue_for_plan(
    context: &Context,
    settings: &Settings,
    runbook: &str,
) -> Result<Catalogue, Failure> {
    let team = settings.team_runbooks.as_ref();
    let is_optional = runbook == "backup" || is_urgent(context, runbook);
    if is_optional { open_catalogue_or_warn(context, team) } else { open_catalogue(team) }
}

/// Whether the command must work even if the team's runbooks or hooks do not.
pub(in crate::session) fn is_urgent(context: &Context, runbook: &str) -> bool {
    matches!(context.global.command.as_str(), "recover" | "health")
        || runbook == "health"
        || RunKind::from_name(runbook).is_recovery
}

/// Loads a runbook for the planner. No runbook includes a hook, so it is checked here.
pub(in crate::session) fn load_included(
    catalogue: &Catalogue,
    name: &str,
    cluster: &ClusterConfig,
) -> Result<Runbook, String> {
    let points = cluster.hook_points(name);
    if !points.is_empty()
        && let Some(error) = catalogue.find_hook_error(name, &points)
    {
        return Err(error);
    }
    catalogue.load(name).map(|found| found.runbook.clone()).map_err(|error| error.to_string())
}

/// The catalogue for a command that also works without an inventory, or with an invalid one.
pub(crate) fn open_catalogue_for_browsing(context: &Context) -> Result<Catalogue, Failure> {
    match find_team_directory(&context.global, &context.process_env()) {
        Ok(team) => open_catalogue_or_warn(context, team.as_ref()),
        Err(failure) => {
            warn_of_ignored_team(context, &failure);
            open_catalogue(None)
        }
    }
}

/// A recovery opens the catalogue for each of its plans, and warns only once.
fn warn_of_ignored_team(context: &Context, failure: &Failure) {
    context.ui.warn_once(&format!("ignoring the team's runbooks: {}", failure.one_line()));
}
