//! The help screens, generated from the command tree: the overview, one page per command, and the topics.

use std::ffi::OsString;

use clap::{Arg, Command};
use indexmap::IndexMap;

use super::scan::Scan;
use super::{spellings, usage_errors};
use crate::engine::runbook::command::COMMANDS;
use crate::session::{Exit, Failure};
use crate::ui::paint::Paint;
use crate::ui::{Ui, text};

const MAINTENANCE: &str = "Maintenance";

/// The sections of the overview. Commands made from runbooks are under [`MAINTENANCE`] unless they are listed here.
const GROUPS: [(&str, &[&str]); 6] = [
    ("Inspect", &["health", "diagnose", "members", "logs", "debug-log", "alarms", "top"]),
    ("Membership", &["replace-member", "add-member", "remove-member", "promote-member", "update-member", "converge"]),
    ("Backup and recovery", &["backup", "backups", "recover", "history", "restore-keys", "rehearse"]),
    (MAINTENANCE, &["settings", "upgrade", "downgrade", "certs", "clean"]),
    ("Runbooks", &["run", "plan", "apply", "resume", "runs", "runbooks"]),
    ("Setup", &["init", "config", "create-cluster", "playground", "completions", "help"]),
];

/// Help pages that are not commands, with their summaries.
pub(super) const TOPICS: [(&str, &str); 2] =
    [("exit-codes", "Show the exit codes"), ("flags", "Show the flags that all commands accept")];

pub(super) const EXIT_CODES: &str = "\
Exit codes:
   0  Success, or the cluster is healthy
   1  A step failed after changes were made, or a backup is corrupt
   2  Invalid command line or configuration
   3  A safety check failed or a host is unreachable. Nothing was changed
   4  You declined the plan. Nothing was changed
   5  The run stopped after changes were made
   6  The outcome of a step is unknown. Check the cluster before you act
   7  'converge --plan' found that the cluster differs from the inventory
  10  The cluster is degraded, or 'certs' found an expiring or bad certificate
  11  The cluster has no quorum
  12  The state of the cluster could not be determined
  70  Internal error (a bug in etcdops)

If a run exits with 1, 5 or 6, continue it with 'etcdops resume'.
'health -o nagios' uses the Nagios plugin codes 0 to 3 instead.";

const VARIABLES: &str = "\
Environment:
  ETCDOPS_CONFIG, ETCDOPS_CLUSTER, ETCDOPS_TIMEOUT, ETCDOPS_PASSWORD_FILE and
  ETCDOPS_AGE_IDENTITY set the matching flags.

  The following variables take the prefix ETCDOPS_ or ETCDCTL_: ENDPOINTS,
  DISCOVERY_SRV, DISCOVERY_SRV_NAME, CACERT, CERT, KEY, USER and PASSWORD.

  Precedence, highest first: flags, ETCDOPS_*, ETCDCTL_*, the inventory.";

const OVERVIEW_FOOTER: &str = "\
Run 'etcdops help <command>' for details, 'etcdops help exit-codes' for exit
codes, and 'etcdops help flags' for connection flags.";
const COMMAND_FOOTER: &str = "Run 'etcdops help flags' for connection and output flags.";

/// A wider label gets a line of its own.
const WIDEST_LABEL: usize = 28;

#[derive(Clone, Debug, clap::Args)]
pub(super) struct HelpArgs {
    /// A command, a command and its subcommand, 'exit-codes' or 'flags'
    #[arg(value_name = "TOPIC")]
    topic: Vec<String>,
}

/// `etcdops help`. `root` must be built.
pub(super) fn run(ui: &Ui, args: &HelpArgs, root: &Command) -> Result<Exit, Failure> {
    let style = Style::of_stdout(ui);
    let text = match args.topic.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        ["exit-codes"] => style.preformatted(EXIT_CODES),
        ["flags"] => style.global_flags(root),
        ref words => {
            let line: Vec<OsString> = ["etcdops"].iter().chain(words).map(OsString::from).collect();
            let scan = Scan::new(root, &spellings::translate(root, &line)?);
            if let Some((_, unknown)) = scan.positionals.get(scan.path.len()) {
                let topics = TOPICS.map(|(name, _)| name);
                return Err(usage_errors::unknown_command(
                    &scan,
                    unknown,
                    if scan.path.is_empty() { &topics } else { &[] },
                ));
            }
            style.page(root, &scan)
        }
    };
    ui.data(&text);
    Ok(Exit::Done)
}

/// The names of the commands in each section of the overview.
fn groups() -> Vec<(&'static str, Vec<&'static str>)> {
    let is_listed = |name: &&str| GROUPS.iter().any(|(_, names)| names.contains(name));
    let mut others: Vec<&str> = COMMANDS.iter().map(|command| command.split_name().0).collect();
    others.retain(|name| !is_listed(name));
    others.dedup();
    let all =
        |title: &str, names: &[&'static str]| [if title == MAINTENANCE { &others[..] } else { &[] }, names].concat();
    GROUPS.iter().map(|(title, names)| (*title, all(title, names))).collect()
}

/// A label and its description.
type Row = (String, String);
/// A title and its rows.
type Section<'a> = (&'a str, Vec<Row>);

/// How much of a command's help is shown.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Length {
    Short,
    Long,
}

impl Length {
    /// `-h` is short only for a command that hides some of its flags there.
    fn of(scan: &Scan<'_>) -> Self {
        let asks_for_short = scan.flags.iter().any(|flag| flag.name == "-h");
        let has_short = scan.command.get_arguments().any(Arg::is_hide_short_help_set);
        if asks_for_short && has_short { Self::Short } else { Self::Long }
    }
}

/// The width and the colors of a help screen.
#[derive(Clone, Copy)]
pub(super) struct Style {
    columns: usize,
    paint: Paint,
}

impl Style {
    pub(super) fn of_stdout(ui: &Ui) -> Self {
        Self { columns: ui.screen.stdout_columns.map_or(80, |_| ui.screen.prose_width()), paint: ui.paint() }
    }

    pub(super) fn of_stderr(ui: &Ui) -> Self {
        Self { paint: ui.paint_stderr(), ..Self::of_stdout(ui) }
    }

    /// The help of the scanned command.
    pub(super) fn page(self, root: &Command, scan: &Scan<'_>) -> String {
        let command = scan.command;
        let length = Length::of(scan);
        let about = command.get_long_about().filter(|_| length == Length::Long).or(command.get_about());
        let about = about.map_or_default(ToString::to_string);
        let mut blocks = vec![self.prose(&about), format!("{} {}", self.paint.bold("Usage:"), usage(scan))];

        if scan.path.is_empty() {
            let rows = |names: Vec<&str>| -> Vec<Row> {
                names.into_iter().filter_map(|name| root.find_subcommand(name)).map(command_row).collect()
            };
            let sections: Vec<Section<'_>> = groups().into_iter().map(|(title, names)| (title, rows(names))).collect();
            blocks.extend(self.sections(&sections));
            blocks.push(OVERVIEW_FOOTER.to_owned());
            return blocks.join("\n\n");
        }

        let commands = command.get_subcommands().filter(|inner| !inner.is_hide_set()).map(command_row).collect();
        blocks.extend(self.sections(&[("Commands", commands)]));
        blocks.extend(self.sections(&argument_sections(command, length, |arg| !arg.is_global_set())));
        if let Some(examples) = examples(root, scan) {
            blocks.push(self.preformatted(&examples));
        }
        blocks.push(match length {
            Length::Short => format!("Run 'etcdops {} --help' for all other flags.", scan.path.join(" ")),
            Length::Long => self.prose(COMMAND_FOOTER),
        });
        blocks.join("\n\n")
    }

    fn global_flags(self, root: &Command) -> String {
        let mut blocks = vec![self.prose("All commands accept these flags, before or after the command's name.")];
        blocks.extend(self.sections(&argument_sections(root, Length::Long, Arg::is_global_set)));
        blocks.push(self.preformatted(VARIABLES));
        blocks.join("\n\n")
    }

    fn prose(self, body: &str) -> String {
        text::wrap("", body, self.columns)
    }

    /// A text whose first line is a title.
    fn preformatted(self, text: &str) -> String {
        let (title, body) = text.split_once('\n').unwrap_or((text, ""));
        format!("{}\n{body}", self.paint.bold(title))
    }

    /// The sections that have rows, with all descriptions in one column.
    fn sections(self, sections: &[Section<'_>]) -> Vec<String> {
        let widths = sections.iter().flat_map(|(_, rows)| rows).map(|(label, _)| text::width(label));
        let width = widths.filter(|width| *width <= WIDEST_LABEL).max().unwrap_or(WIDEST_LABEL);
        let row = |(label, description): &Row| {
            let fits = text::width(label) <= width;
            let head = format!("  {}  ", text::pad(if fits { label } else { "" }, width));
            let own_line = if fits { String::new() } else { format!("\n  {label}") };
            format!("{own_line}\n{}", text::wrap(&head, description, self.columns))
        };
        let section = |(title, rows): &Section<'_>| {
            self.paint.bold(&format!("{title}:")) + &rows.iter().map(row).collect::<String>()
        };
        sections.iter().filter(|(_, rows)| !rows.is_empty()).map(section).collect()
    }
}

fn usage(scan: &Scan<'_>) -> String {
    let command = scan.command;
    let mut words = vec![[&["etcdops"][..], &scan.path].concat().join(" ")];
    if command.has_subcommands() {
        let is_required = command.is_subcommand_required_set() || scan.path.is_empty();
        words.push(if is_required { "<command>" } else { "[command]" }.to_owned());
    }
    words.extend(command.get_positionals().map(ToString::to_string));
    words.extend(command.get_opts().filter(|arg| arg.is_required_set()).map(ToString::to_string));
    words.join(" ") + " [flags]"
}

fn command_row(command: &Command) -> Row {
    (command.get_name().to_owned(), command.get_about().map_or_default(ToString::to_string))
}

/// The selected arguments under their headings, positional ones first.
fn argument_sections(command: &Command, length: Length, select: fn(&Arg) -> bool) -> Vec<Section<'_>> {
    let mut sections = IndexMap::from([("Arguments", Vec::new())]);
    let is_built_in = |arg: &Arg| matches!(arg.get_long(), Some("help" | "version"));
    for arg in command.get_arguments().filter(|arg| select(arg) && !arg.is_hide_set() && !is_built_in(arg)) {
        if length == Length::Short && arg.is_hide_short_help_set() {
            continue;
        }

        let title = arg.get_help_heading().unwrap_or(if arg.is_positional() { "Arguments" } else { "Flags" });
        sections.entry(title).or_default().push(argument_row(arg, length));
    }
    sections.into_iter().collect()
}

fn argument_row(arg: &Arg, length: Length) -> Row {
    let label = arg.to_string();
    let label = label.strip_suffix("...").filter(|_| !arg.get_action().takes_values()).unwrap_or(&label);
    let label = arg.get_short().map_or_else(|| label.to_owned(), |short| format!("-{short}, {label}"));

    let mut help = arg.get_help().map_or_default(ToString::to_string);
    if length == Length::Long
        && let Some(long) = arg.get_long_help()
    {
        help = long.to_string().replace("\n\n", ". ").trim_end_matches('.').to_owned();
    }
    if arg.get_action().takes_values() {
        let values: Vec<String> = arg.get_possible_values().iter().map(|value| value.get_name().to_owned()).collect();
        if !values.is_empty() && !arg.is_hide_possible_values_set() {
            help += &format!("\nValues: {}", values.join(", "));
        }
        if let Some(default) = arg.get_default_values().first() {
            help += &format!(" (default: {})", default.to_string_lossy());
        }
    }

    let own = arg.get_visible_aliases().unwrap_or_default();
    let mut aliases: Vec<String> = own.into_iter().map(|alias| format!("--{alias}")).collect();
    if arg.is_global_set()
        && let Some(long) = arg.get_long()
    {
        aliases.extend(spellings::aliases(&format!("--{long}")).into_iter().map(str::to_owned));
    }
    if !aliases.is_empty() {
        help += &format!("\nAlias: {}", aliases.join(", "));
    }
    (label, help)
}

/// The command's own examples, or those of its parent that use it.
fn examples(root: &Command, scan: &Scan<'_>) -> Option<String> {
    if let Some(own) = scan.command.get_after_help() {
        return Some(own.to_string());
    }
    let inherited = root.find_subcommand(scan.path.first()?)?.get_after_help()?.to_string();
    let uses_command =
        |line: &&str| line.split_whitespace().skip(1).take(scan.path.len()).eq(scan.path.iter().copied());
    let lines: Vec<&str> = inherited.lines().filter(uses_command).collect();
    (!lines.is_empty()).then(|| format!("Examples:\n{}", lines.join("\n")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_command_is_in_exactly_one_group() {
        let root = crate::cli::command();
        let visible = root.get_subcommands().filter(|command| !command.is_hide_set());
        let mut commands: Vec<&str> = visible.map(Command::get_name).collect();
        let mut grouped: Vec<&str> = groups().into_iter().flat_map(|(_, names)| names).collect();
        commands.sort_unstable();
        grouped.sort_unstable();
        assert_eq!(grouped, commands);
    }
}
