//! The flags and runbook parameters of commands that change something.

pub mod old_data_to;

use std::collections::BTreeMap;
use std::path::PathBuf;

use serde_json::Value;

use crate::procedures::recovery::assess::LossLimit;
use crate::ui::plan_view::chain::Sequel;

/// Flags of every command that acts.
#[derive(Clone, Debug, Default, clap::Args)]
pub struct ActOptions {
    /// Show the plan and exit (-v shows every step)
    #[arg(long)]
    pub plan: bool,
    /// Save the plan for 'etcdops apply' and exit
    #[arg(long, value_name = "FILE")]
    pub plan_out: Option<PathBuf>,
    /// Print the plan as shell commands and exit
    #[arg(long)]
    pub manual: bool,
    /// Skip confirmation (safety checks still apply)
    #[arg(long, short = 'y')]
    pub yes: bool,
    /// Declare an unreachable host dead (repeatable)
    #[arg(long, value_name = "HOST")]
    pub dead: Vec<String>,
    /// Override a failed safety check (repeatable)
    #[arg(long, value_name = "CHECK")]
    pub accept: Vec<String>,
    /// Set by the commands that have `--write-inventory`.
    #[arg(skip)]
    pub write_inventory: bool,
    /// The operator has confirmed an earlier plan of the same command, which announced this one.
    #[arg(skip)]
    pub is_confirmed: bool,
    /// The data loss that an earlier confirmation or an automatic choice assumed. The plan must not lose more.
    #[arg(skip)]
    pub agreed_loss: Option<LossLimit>,
    /// A preview of this plan has been shown.
    #[arg(skip)]
    pub is_previewed: bool,
    /// The command has another run after this one, so the member list is not final.
    #[arg(skip)]
    pub is_followed: bool,
    /// The later runs, which the short plan of this one lists.
    #[arg(skip)]
    pub sequel: Option<Box<Sequel>>,
    /// The run takes the place of recoveries that have failed or were interrupted.
    #[arg(skip)]
    pub takes_over: bool,
    /// The operator has named the runbook, so an override that cannot be used is an error.
    #[arg(skip)]
    pub is_named: bool,
}

impl ActOptions {
    #[must_use]
    pub fn confirmed(&self) -> Self {
        Self { is_confirmed: true, ..self.clone() }
    }

    /// Whether the plan is only shown or saved.
    pub fn is_dry_run(&self) -> bool {
        self.plan || self.manual || self.plan_out.is_some()
    }

    /// Whether the command may write the files that its plan needs on this machine. A saved plan runs later without it.
    pub fn may_write_local_files(&self) -> bool {
        !self.is_dry_run() || self.plan_out.is_some()
    }
}

/// Parameters of a runbook, from a command or from `--set`.
pub type Parameters = BTreeMap<String, Value>;
