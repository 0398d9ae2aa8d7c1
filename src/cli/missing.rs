//! Asks on a terminal for a missing subcommand or argument: chosen from a list, or typed. The rest of the command line stays as it is.

use std::ffi::OsString;

use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{Arg, Command};

use super::candidates::{CompletionSource, ValueKind};
use crate::base::printable::escape_line;
use crate::base::quote::join;
use crate::session::Exit;
use crate::ui::prompt::{NoTerminal, Prompt};
use crate::ui::{OutputOptions, Ui, can_prompt};

/// Options that forbid questions.
const UNASKED: [&str; 9] = ["--plan", "--manual", "--yes", "-y", "--plan-out", "-o", "--output", "--quiet", "-q"];

/// The command line with the missing word; `Err`: the operator chose nothing. `None`: no word is missing, or no question is possible.
pub(super) fn ask(argv: &[OsString], error: &clap::Error, command: &Command) -> Option<Result<Vec<OsString>, Exit>> {
    let plain: Vec<&str> = argv.iter().filter_map(|word| word.to_str()).collect();
    let is_unasked = |word: &&str| UNASKED.contains(&word.split('=').next().unwrap_or(word));
    if !can_prompt() || plain.len() != argv.len() || plain.iter().any(is_unasked) {
        return None;
    }

    let ui = Ui::new(OutputOptions::default());
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().ok()?;
    let prompt = Prompt::new(&ui);
    let added = match error.kind() {
        ErrorKind::MissingSubcommand | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand => {
            runtime.block_on(subcommand(&prompt, command))
        }
        ErrorKind::MissingRequiredArgument => {
            let argument = missing_argument(error, command)?;
            let known = CompletionSource::from_argv(argv);
            // Before `block_on`: these look-ups may start a runtime of their own.
            let found = choices(&known, &argument);
            runtime.block_on(value(&prompt, &argument, &found))
        }
        _ => return None,
    };

    let Some(added) = added.ok()? else {
        ui.info("declined; nothing was changed");
        return Some(Err(Exit::Declined));
    };

    let completed: Vec<OsString> = argv.iter().cloned().chain(added.into_iter().map(OsString::from)).collect();
    let shown = completed.iter().skip(1).map(|word| word.to_string_lossy().into_owned());
    ui.info(&format!("\n$ etcdops {}\n", escape_line(&join(shown))));
    Some(Ok(completed))
}

fn missing_argument(error: &clap::Error, command: &Command) -> Option<Arg> {
    let Some(ContextValue::Strings(missing)) = error.get(ContextKind::InvalidArg) else {
        return None;
    };
    let first = missing.first()?;
    command.get_arguments().find(|argument| argument.to_string() == *first).cloned()
}

async fn subcommand(prompt: &Prompt, command: &Command) -> Result<Option<Vec<String>>, NoTerminal> {
    let inner = command.get_subcommands().filter(|inner| !inner.is_hide_set());
    let shown: Vec<(String, String)> =
        inner.map(|inner| (inner.get_name().to_owned(), help(inner.get_about()))).collect();
    let chosen = prompt.choose(&help(command.get_about()), &shown).await?;
    Ok(chosen.map(|place| vec![shown[place].0.clone()]))
}

fn help(about: Option<&clap::builder::StyledStr>) -> String {
    about.map_or_default(ToString::to_string)
}

fn choices(known: &CompletionSource, argument: &Arg) -> Vec<(String, String)> {
    let found = ValueKind::of(argument).map_or_default(|wanted| known.candidates(wanted, ""));
    let possible = argument.get_possible_values();
    let possible = possible.iter().map(|value| (value.get_name().to_owned(), help(value.get_help())));
    let found = found.iter().filter(|candidate| !candidate.is_hide_set());
    let found = found.map(|one| (one.get_value().to_string_lossy().into_owned(), help(one.get_help())));
    found.chain(possible).collect()
}

async fn value(prompt: &Prompt, argument: &Arg, found: &[(String, String)]) -> Result<Option<Vec<String>>, NoTerminal> {
    let question = help(argument.get_help());
    let value = if found.is_empty() {
        let typed = prompt.ask_text(&format!("\n{question}\n{argument}: ")).await?;
        typed.map(|line| line.trim().to_owned()).filter(|line| !line.is_empty())
    } else {
        prompt.choose(&question, found).await?.map(|place| found[place].0.clone())
    };
    let flag = argument.get_long().map(|long| format!("--{long}"));
    Ok(value.map(|value| flag.into_iter().chain([value]).collect()))
}
