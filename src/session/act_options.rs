//! The flags and runbook parameters of commands that change something.

use std::collections::BTreeMap;
use std::path::PathBuf;

use serde_json::Value;

/// Flags of every command that acts.
#[derive(Clone, Debug, Default, clap::Args)]
pub struct ActOptions {
    /// Print the plan and stop
    #[arg(long)]
    pub plan: bool,
    /// Write the plan to a file, for `etcdops apply`, and stop
    #[arg(long, value_name = "FILE")]
    pub plan_out: Option<PathBuf>,
    /// Print the plan as shell commands to type by hand, and stop
    #[arg(long)]
    pub manual: bool,
    /// Agree to everything that the plan shows, typed names included; overrides no refusal
    #[arg(long, short = 'y')]
    pub yes: bool,
    /// Treat HOST as permanently lost, after checking that nothing on it answers (repeatable)
    #[arg(long, value_name = "HOST")]
    pub dead: Vec<String>,
    /// Override a failed check by name, after a typed confirmation (repeatable)
    #[arg(long, value_name = "GUARD")]
    pub accept: Vec<String>,
}

impl ActOptions {
    /// The plan is shown or saved, not carried out.
    pub fn only_shows(&self) -> bool {
        self.plan || self.manual || self.plan_out.is_some()
    }
}

/// Parameters of a runbook, from a command or from `--set`.
pub type Parameters = BTreeMap<String, Value>;
