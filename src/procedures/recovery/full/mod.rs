//! `recover --full`: plans the way from any state of the members to a cluster at full strength.
//!
//! `situation` reduces the findings to the values in `states`. `sequence` maps those to the work of the runbook
//! `recover-full`, and is a pure function. The included runbooks apply their own guards to the result.

mod histories;
mod sequence;
mod situation;
mod states;
#[cfg(test)]
mod tests;
mod text;

use serde_json::{Value, json};

pub use self::sequence::{Gap, Impasse, Quorum, Sequence};
pub use self::situation::Goal;
pub use self::states::Situation;
pub use self::text::command;

/// The runbook that runs a [`Sequence`].
pub const RUNBOOK: &str = "recover-full";

impl Sequence {
    /// The parameters of [`RUNBOOK`]. The caller adds the backup, because it may have to fetch or take it first.
    pub fn parameters(&self, dead: &[String]) -> Vec<(&'static str, Value)> {
        let (quorum, source) = match &self.quorum {
            Quorum::Kept => ("kept", None),
            Quorum::Start { newest } => ("start", Some(newest)),
            Quorum::Survivor(host) => ("survivor", Some(host)),
            Quorum::Database(_) | Quorum::Backup(_) => ("backup", None),
        };
        let (advice, command) = self.gaps.first().map(|gap| gap.advice(self.size, dead)).unzip();
        vec![
            ("quorum", json!(quorum)),
            ("source", json!(source)),
            ("voters", json!(self.voters)),
            ("save", json!(self.save)),
            ("overrule", json!(self.overrule)),
            ("restart", json!(self.restart)),
            ("start", json!(self.start)),
            ("remove", json!(self.remove)),
            ("promote", json!(self.promote)),
            ("join", json!(self.join)),
            ("replace", json!(self.replace)),
            ("departed", json!(self.departed)),
            ("spares", json!(self.spares)),
            ("warnings", json!(self.warnings())),
            ("advice", json!(advice)),
            ("advice_command", json!(command)),
        ]
    }
}
