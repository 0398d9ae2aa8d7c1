//! Rules for argument values that hold for every command.

use std::path::PathBuf;

use clap::builder::{PathBufValueParser, StringValueParser, TypedValueParser, ValueParser};
use clap::{Arg, ArgAction, Command};

/// Lets all lists of hosts take commas, and expands `~/` in all local paths. Shells do not expand it in `--flag=~/file`.
pub(super) fn apply(command: Command) -> Command {
    command.mut_args(argument).mut_subcommands(apply)
}

fn argument(arg: Arg) -> Arg {
    let value_name = arg.get_value_names().and_then(<[_]>::first).map_or_default(ToString::to_string);
    let parsed_type = arg.get_value_parser().type_id();
    if parsed_type == ValueParser::path_buf().type_id() {
        arg.value_parser(PathBufValueParser::new().map(expand_home))
    } else if parsed_type == ValueParser::string().type_id() && value_name.split('|').any(|name| name == "FILE") {
        arg.value_parser(StringValueParser::new().map(|text| expand_home(text.into()).to_string_lossy().into_owned()))
    } else if matches!(value_name.as_str(), "HOST" | "MEMBER") && matches!(arg.get_action(), ArgAction::Append) {
        arg.value_delimiter(',')
    } else {
        arg
    }
}

fn expand_home(path: PathBuf) -> PathBuf {
    let rest = path.to_str().and_then(|text| text.strip_prefix("~/"));
    let expanded = rest.and_then(|rest| Some(std::env::home_dir()?.join(rest.trim_start_matches('/'))));
    expanded.unwrap_or(path)
}
