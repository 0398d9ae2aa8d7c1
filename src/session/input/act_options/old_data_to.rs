//! The flag `--old-data-to` of the commands that replace a member's data.

use serde_json::json;

use super::Parameters;
use crate::cluster::old_data_place::OldDataPlace;

#[derive(Clone, Debug, Default, clap::Args)]
pub struct OldDataOptions {
    /// Move the host's old data to `backups` (the store) or HOST:PATH first, to free disk space
    #[arg(long, value_name = "PLACE")]
    pub old_data_to: Option<OldDataPlace>,
}

impl OldDataOptions {
    pub(crate) fn parameters(&self) -> Parameters {
        self.old_data_to.iter().map(|place| ("old_data_to".to_owned(), json!(place))).collect()
    }
}
