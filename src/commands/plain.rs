//! The commands that only run a runbook, such as `restart` and `defrag`. They are made from the `command:` headers of the built-in runbooks.

mod debug_log_status;
mod defrag_job;

use clap::error::ErrorKind;
use clap::{Arg, ArgAction, ArgMatches, Args, Command, FromArgMatches, Subcommand};
use serde_json::{Value, json};

use self::defrag_job::DefragJobArgs;
use crate::engine::runbook::command::{COMMANDS, CommandArgument, RunbookCommand};
use crate::engine::runbook::types::{DefaultValue, Parameter, ParameterType};
use crate::session::act::{non_empty_parameters, plan_and_run};
use crate::session::input::act_options::{ActOptions, Parameters};
use crate::session::input::choose;
use crate::session::{Context, Exit, Failure};
use crate::ui::Format;

/// One of these commands, as it was typed.
#[derive(Debug)]
pub struct PlainCommand {
    command: &'static RunbookCommand,
    parameters: Parameters,
    act: ActOptions,
    /// Set if `defrag` is or manages a scheduled job.
    defrag_job: Option<DefragJobArgs>,
}

pub async fn run(context: &Context, typed: &PlainCommand) -> Result<Exit, Failure> {
    let PlainCommand { command, act: options, .. } = typed;
    if let Some(args) = &typed.defrag_job {
        return Box::pin(defrag_job::run(context, args, &typed.parameters, options)).await;
    }
    if command.runbook == debug_log_status::RUNBOOK {
        let hosts = typed.parameters.get("hosts").and_then(Value::as_array).into_iter().flatten();
        let hosts: Vec<String> = hosts.filter_map(Value::as_str).map(str::to_owned).collect();
        if context.ui.options.format == Format::Table {
            return debug_log_status::run(context, &hosts).await;
        }
        debug_log_status::require_services(context, &hosts).await?;
    }
    let mut parameters = typed.parameters.clone();
    for (name, parameter) in &command.parameters {
        if needs_hosts(parameter) && !parameters.contains_key(name) {
            parameters.insert(name.clone(), json!(choose::select_hosts(context, options, &command.header.name).await?));
        }
    }
    plan_and_run(context, &ActOptions { is_named: true, ..options.clone() }, command.runbook, parameters).await
}

/// The operator chooses them from a list if the command line has none.
fn needs_hosts(parameter: &Parameter) -> bool {
    parameter.kind == ParameterType::Host && parameter.many && parameter.default.is_none()
}

/// The summaries of commands that only group others.
const GROUPS: [(&str, &str); 1] = [("debug-log", "Turn debug logging on or off")];

/// The examples of these commands, for the help.
fn examples<'a>(commands: impl IntoIterator<Item = &'a RunbookCommand>) -> String {
    let lines = commands.into_iter().flat_map(|command| &command.header.examples);
    lines.fold("Examples:".to_owned(), |text, line| format!("{text}\n  {line}"))
}

fn described(name: &'static str, command: &'static RunbookCommand) -> Command {
    let header = &command.header;
    let arguments = header.arguments.iter().map(|one| argument(one, &command.parameters));
    let mut own = Command::new(name).args(arguments);
    if command.runbook == defrag_job::RUNBOOK {
        own = DefragJobArgs::augment_args(own);
    }

    // After the flags, which bring a description of their own.
    if header.read_only { own } else { ActOptions::augment_args(own) }.about(&header.about).long_about(None)
}

fn argument(argument: &'static CommandArgument, declared: &std::collections::BTreeMap<String, Parameter>) -> Arg {
    let parameter = &declared[&argument.parameter];
    let mut arg = Arg::new(argument.parameter.as_str()).help(&argument.help);
    if let Some(flag) = &argument.flag {
        arg = arg.long(flag.as_str());
    }
    if let Some(value) = &argument.value {
        arg = arg.value_name(value.as_str());
    }

    if parameter.kind == ParameterType::Bool {
        return arg.action(ArgAction::SetTrue);
    }
    if parameter.kind == ParameterType::Number {
        arg = arg.value_parser(clap::value_parser!(i64).range(0..=argument.max.unwrap_or(i64::MAX)));
    }
    if parameter.many {
        return arg.action(ArgAction::Append).num_args(1..).value_delimiter(',');
    }

    match parameter.default_value(declared) {
        Some(DefaultValue::Value(Value::String(text))) => arg.default_value(text),
        Some(DefaultValue::Value(other)) => arg.default_value(other.to_string()),
        Some(DefaultValue::Expression(_)) => arg,
        None => arg.required(true),
    }
}

/// The value of an argument; null if it is absent, so that the runbook's default applies.
fn value(matches: &ArgMatches, name: &str, parameter: &Parameter) -> Value {
    fn all<T: serde::Serialize + Clone + Send + Sync + 'static>(matches: &ArgMatches, name: &str) -> Value {
        json!(matches.get_many::<T>(name).into_iter().flatten().collect::<Vec<_>>())
    }
    let values = match parameter.kind {
        ParameterType::Bool => return json!(matches.get_flag(name).then_some(true)),
        ParameterType::Number => all::<i64>(matches, name),
        _ => all::<String>(matches, name),
    };
    if parameter.many { values } else { values[0].clone() }
}

impl Subcommand for PlainCommand {
    fn augment_subcommands(mut root: Command) -> Command {
        for command in COMMANDS.iter() {
            root = match command.split_name() {
                (name, None) => root.subcommand(described(name, command).after_help(examples([command]))),
                (group, Some(name)) => {
                    if root.find_subcommand(group).is_none() {
                        let empty = Command::new(group).subcommand_required(true).arg_required_else_help(true);
                        let help = examples(COMMANDS.iter().filter(|other| other.split_name().0 == group));
                        let about = GROUPS
                            .iter()
                            .find(|(name, _)| *name == group)
                            .map_or(command.header.about.as_str(), |(_, about)| *about);
                        root = root.subcommand(empty.about(about).after_help(help));
                    }
                    root.mut_subcommand(group, |group| group.subcommand(described(name, command)))
                }
            };
        }
        root
    }

    fn augment_subcommands_for_update(root: Command) -> Command {
        Self::augment_subcommands(root)
    }

    fn has_subcommand(name: &str) -> bool {
        COMMANDS.iter().any(|command| command.split_name().0 == name)
    }
}

impl FromArgMatches for PlainCommand {
    fn from_arg_matches(root: &ArgMatches) -> Result<Self, clap::Error> {
        let unknown = || clap::Error::new(ErrorKind::MissingSubcommand);
        let (first, matches) = root.subcommand().ok_or_else(unknown)?;
        let command_path = (first, matches.subcommand_name());
        let matches = matches.subcommand().map_or(matches, |(_, inner)| inner);
        let command = COMMANDS.iter().find(|command| command.split_name() == command_path).ok_or_else(unknown)?;
        let names = command.header.arguments.iter().map(|argument| argument.parameter.as_str());

        let mut defrag_job = None;
        if command.runbook == defrag_job::RUNBOOK {
            defrag_job = Some(DefragJobArgs::from_arg_matches(matches)?).filter(DefragJobArgs::is_given);
        }

        Ok(Self {
            command,
            defrag_job,
            parameters: non_empty_parameters(names.map(|name| (name, value(matches, name, &command.parameters[name])))),
            act: if command.header.read_only { ActOptions::default() } else { ActOptions::from_arg_matches(matches)? },
        })
    }

    fn update_from_arg_matches(&mut self, root: &ArgMatches) -> Result<(), clap::Error> {
        Self::from_arg_matches(root).map(|typed| *self = typed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn typed(line: &str) -> Result<PlainCommand, clap::Error> {
        let root = PlainCommand::augment_subcommands(Command::new("etcdops").no_binary_name(true));
        PlainCommand::from_arg_matches(&root.try_get_matches_from(line.split(' '))?)
    }

    #[test]
    fn arguments_become_parameters_of_the_runbook() {
        for (line, runbook, parameters) in [
            ("stop a b", "stop", json!({ "hosts": ["a", "b"] })),
            ("restart a,b c", "restart", json!({ "hosts": ["a", "b", "c"] })),
            ("defrag", "defrag", json!({ "min_gain": 10 })),
            (
                "defrag a --compact --min-gain 30",
                "defrag",
                json!({ "members": ["a"], "compact": true, "min_gain": 30 }),
            ),
            ("move-leader", "move-leader", json!({})),
            ("move-leader a", "move-leader", json!({ "to": "a" })),
            ("debug-log on", "debug-log-on", json!({ "for": "30m" })),
            ("debug-log on a --for 5m", "debug-log-on", json!({ "hosts": ["a"], "for": "5m" })),
            ("debug-log status", "debug-log-status", json!({})),
        ] {
            let typed = typed(line).unwrap();
            assert_eq!((typed.command.runbook, json!(typed.parameters)), (runbook, parameters), "{line}");
        }
        assert!(typed("debug-log off --yes").unwrap().act.yes);
    }

    #[test]
    fn wrong_arguments_are_usage_errors() {
        for line in
            ["defrag --min-gain 101", "defrag --min-gain x", "move-leader a b", "debug-log", "debug-log status --yes"]
        {
            assert!(typed(line).is_err(), "{line}");
        }
    }
}
