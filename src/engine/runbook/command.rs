//! The `command:` header of a built-in runbook, which defines a CLI command with its help, arguments, completion and
//! hints.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::embedded::EMBEDDED;
use super::types::Parameter;
use crate::base::sort::StableSort;

/// The command that runs a built-in runbook. It has no effect in other runbooks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct CommandHeader {
    /// One word, or that of a group and one below it: `debug-log on`.
    pub name: String,
    /// Its line in the help.
    pub about: String,
    /// Its place in the help, among the commands that are made from runbooks (default: after the others).
    #[serde(default)]
    pub position: Option<usize>,
    /// Example command lines for its help. A group shows the examples of all its commands.
    #[serde(default)]
    pub examples: Vec<String>,
    #[serde(default)]
    pub arguments: Vec<CommandArgument>,
    /// It changes nothing, and has none of the flags of a plan, such as `--yes`.
    #[serde(rename = "only_looks", default)]
    pub read_only: bool,
}

/// A parameter on the command line.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct CommandArgument {
    pub parameter: String,
    /// The name of its flag, without dashes (default: it is a positional argument).
    #[serde(default)]
    pub flag: Option<String>,
    /// The name of its value in the help. `HOST`, `MEMBER` and `BACKUP` are completed. A `bool` has none.
    #[serde(default)]
    pub value: Option<String>,
    pub help: String,
    /// The largest value of a `number`.
    #[serde(rename = "most", default)]
    pub max: Option<i64>,
}

/// A CLI command with the parameters of its runbook.
#[derive(Debug, Deserialize)]
pub struct RunbookCommand {
    #[serde(skip)]
    pub runbook: &'static str,
    #[serde(rename = "command")]
    pub header: CommandHeader,
    #[serde(default)]
    pub parameters: BTreeMap<String, Parameter>,
}

impl RunbookCommand {
    /// Splits a name such as `debug-log on` into command and subcommand.
    pub fn split_name(&self) -> (&str, Option<&str>) {
        let name = self.header.name.as_str();
        name.split_once(' ').map_or((name, None), |(group, own)| (group, Some(own)))
    }
}

/// All commands that runbooks define, in help order.
pub static COMMANDS: LazyLock<Vec<RunbookCommand>> = LazyLock::new(|| {
    let with_header = EMBEDDED.iter().filter(|(_, text)| text.contains("\ncommand:\n"));
    let mut commands: Vec<RunbookCommand> = with_header
        .map(|(runbook, text)| RunbookCommand {
            runbook,
            ..serde_yaml::from_str(text).expect("a built-in runbook is valid")
        })
        .collect();
    commands.stable_sort_by_key(|command| command.header.position.unwrap_or(usize::MAX));
    commands
});

/// The text of a runbook without its header, for a copy that a user edits.
pub fn strip_header(text: &str) -> String {
    let mut inside = false;
    let kept = text.split_inclusive('\n').filter(|line| {
        inside = line.trim_end() == "command:" || inside && line.starts_with(' ');
        !inside
    });
    kept.collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::runbook::types::Runbook;

    #[test]
    fn strip_header_removes_only_the_header() {
        for (name, text) in EMBEDDED {
            let read = |text: &str| serde_yaml::from_str::<Runbook>(text).unwrap();
            let original = read(text);
            assert_eq!(original.command.is_some(), COMMANDS.iter().any(|command| command.runbook == *name), "{name}");
            assert_eq!(read(&strip_header(text)), Runbook { command: None, ..original }, "{name}");
        }
    }
}
