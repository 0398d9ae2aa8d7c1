//! Prompts for the parameters of a runbook that have no value and no default.

use serde_json::Value;

use super::act_options::{ActOptions, Parameters};
use super::choose::{self, Choice, declined_error};
use crate::base::id::RunId;
use crate::base::sort::StableSort;
use crate::cluster::observed::Observed;
use crate::engine::plan::parameters::suggest_value;
use crate::engine::runbook::types::{Parameter, ParameterType};
use crate::session::act::catalogue::open_catalogue_for_plan;
use crate::session::settings::Settings;
use crate::session::{Context, Failure};
use crate::transport::Transport;
use crate::ui::prompt::Prompt;

/// Does nothing with `--plan` or `--yes`, or without a terminal. The planner then names what is missing.
pub(crate) async fn ask_for_missing(
    context: &Context,
    options: &ActOptions,
    settings: &Settings,
    transport: &dyn Transport,
    runbook: &str,
    given: &mut Parameters,
) -> Result<(), Failure> {
    if options.is_dry_run() || options.yes || !crate::ui::can_prompt() {
        return Ok(());
    }

    let mut catalogue = open_catalogue_for_plan(context, settings, runbook)?;
    // The planner reports an invalid runbook with its location.
    let Ok(document) = catalogue.find(runbook)?.document() else { return Ok(()) };
    let declared = &document.runbook.parameters;

    // A secret has its own prompt, and a misspelled name gets its suggestion first.
    let is_missing = |(name, parameter): &(&String, &Parameter)| {
        !given.contains_key(*name) && parameter.default.is_none() && parameter.kind != ParameterType::Secret
    };
    let missing: Vec<(&String, &Parameter)> = declared.iter().filter(is_missing).collect();
    if missing.is_empty() || given.keys().any(|name| !declared.contains_key(name)) {
        return Ok(());
    }

    let observed = choose::observe_members(settings, transport).await;
    for (name, parameter) in missing {
        let suggested = suggest_value(parameter, &settings.cluster, &observed, &RunId::new(context.now()));
        let question = match parameter.help.trim().trim_end_matches('.') {
            "" => name.clone(),
            help => format!("{help} ({name})"),
        };
        let choices = list_choices(parameter, settings, &observed);
        match ask_for_value(context, &question, choices, suggested).await? {
            Answer::Value(value) => drop(given.insert(name.clone(), Value::from(value))),
            Answer::TerminalUnreadable => break,
        }
    }
    Ok(())
}

/// The values with their descriptions. It is empty if the value must be typed.
fn list_choices(parameter: &Parameter, settings: &Settings, observed: &Observed) -> Vec<Choice> {
    let plain = |value: &str| (value.to_owned(), String::new());
    match parameter.kind {
        _ if parameter.many => Vec::new(),
        ParameterType::Host => choose::list_host_choices(settings, observed),
        ParameterType::Member => {
            choose::list_member_choices(observed, |_| true).into_iter().map(|member| member.choice).collect()
        }
        ParameterType::Choice => parameter.values.iter().map(|value| plain(value)).collect(),
        ParameterType::Bool => vec![plain("no"), plain("yes")],
        _ => Vec::new(),
    }
}

enum Answer {
    Value(String),
    TerminalUnreadable,
}

async fn ask_for_value(
    context: &Context,
    question: &str,
    mut choices: Vec<Choice>,
    suggested: Option<String>,
) -> Result<Answer, Failure> {
    let prompt = Prompt::new(&context.ui);
    if !choices.is_empty() {
        choices.stable_sort_by_key(|(value, _)| Some(value) != suggested.as_ref());
        let Ok(chosen) = prompt.choose(question, &choices).await else { return Ok(Answer::TerminalUnreadable) };
        let (value, _) = choices.swap_remove(chosen.ok_or_else(declined_error)?);
        return Ok(Answer::Value(value));
    }

    let default = suggested.as_ref().map_or_default(|value| format!(" [{value}]"));
    let Ok(typed) = prompt.ask_text(&format!("{question}{default}: ")).await else {
        return Ok(Answer::TerminalUnreadable);
    };
    match typed.ok_or_else(declined_error)?.trim() {
        "" => suggested.map(Answer::Value).ok_or_else(declined_error),
        value => Ok(Answer::Value(value.to_owned())),
    }
}
