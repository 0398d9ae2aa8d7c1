//! The flag `--old-data-to` of the commands that replace a member's data.

use serde_json::json;

use super::Parameters;
use crate::op::host::old_data_dirs::TO_BACKUPS;
use crate::session::Failure;

#[derive(Clone, Debug, Default, clap::Args)]
pub struct OldDataOptions {
    /// Move the host's old data to `backups` (the store) or HOST:PATH first, to free disk space
    #[arg(long, value_name = "PLACE")]
    pub old_data_to: Option<String>,
}

impl OldDataOptions {
    pub(crate) fn parameters(&self) -> Result<Parameters, Failure> {
        let Some(place) = &self.old_data_to else { return Ok(Parameters::new()) };
        check_old_data_destination(place)?;
        Ok([("old_data_to".to_owned(), json!(place))].into())
    }
}

/// Refuses an invalid value of the flag.
pub(crate) fn check_old_data_destination(place: &str) -> Result<(), Failure> {
    let is_on_host = place.split_once(':').is_some_and(|(host, path)| !host.is_empty() && path.starts_with('/'));
    if place == TO_BACKUPS || is_on_host {
        return Ok(());
    }
    Err(Failure::usage(format!(
        "invalid --old-data-to {place}: expected HOST:PATH, with an inventory host and an absolute path, or `{TO_BACKUPS}`"
    )))
}
