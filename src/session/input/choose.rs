//! Prompts for missing arguments. Never prompts with `--plan` or `--yes`, or without a terminal.

use super::act_options::ActOptions;
use crate::base::hint::{SUBCOMMANDS, etcdops};
use crate::base::sort::StableSort;
use crate::cluster::member::Id;
use crate::cluster::member_lookup;
use crate::cluster::observed::{MemberHealth, MemberState, Observed, Role};
use crate::observe::{Depth, observe};
use crate::session::act::catalogue::open_catalogue_for_browsing;
use crate::session::settings::Settings;
use crate::session::{Context, Exit, Failure};
use crate::transport::Transport;
use crate::ui::prompt::Prompt;
use crate::ui::runbook_view::replace_expressions;

/// A name and its description.
pub(crate) type Choice = (String, String);

pub(in crate::session) struct MemberChoice {
    id: Id,
    pub(in crate::session) choice: Choice,
}

pub(crate) fn declined_error() -> Failure {
    Failure::new(Exit::Declined, "declined; nothing was changed")
}

pub(crate) fn no_member_list_error() -> Failure {
    Failure::refused("cannot list the members; nothing was changed").hint(etcdops("health"))
}

/// Prompts for one of the choices, and returns its index. Fails with `missing` if prompting is not possible.
pub(crate) async fn select_one(
    context: &Context,
    options: &ActOptions,
    question: &str,
    choices: &[Choice],
    missing: Failure,
) -> Result<usize, Failure> {
    if options.is_dry_run() || options.yes {
        return Err(missing);
    }
    match Prompt::new(&context.ui).choose(question, choices).await {
        Ok(Some(index)) => Ok(index),
        Ok(None) => Err(declined_error()),
        Err(_) => Err(missing),
    }
}

pub(crate) async fn observe_members(settings: &Settings, transport: &dyn Transport) -> Observed {
    observe(&settings.cluster, transport, settings.cluster.call_timeout, Depth::Brief).await
}

/// Prompts for a member that matches `wanted`, listing unhealthy members first. A single match is selected without a
/// prompt.
pub(crate) async fn select_member(
    context: &Context,
    options: &ActOptions,
    observed: &Observed,
    question: &str,
    wanted: impl Fn(&MemberState) -> bool,
) -> Result<String, Failure> {
    if !observed.member_list_known {
        return Err(no_member_list_error());
    }

    let members = list_member_choices(observed, wanted);
    match members.as_slice() {
        [] => return Err(Failure::usage("no matching member found").hint(etcdops("members"))),
        [only] => return Ok(only.id.to_string()),
        _ => {}
    }

    let choices: Vec<Choice> = members.iter().map(|member| member.choice.clone()).collect();
    let names: Vec<&str> = choices.iter().map(|(name, _)| name.as_str()).collect();
    let missing = Failure::usage("missing argument: MEMBER")
        .cause(format!("Members: {}", names.join(", ")))
        .hint(etcdops("members"));

    // By ID: another member may have the same name.
    let index = select_one(context, options, question, &choices, missing).await?;
    Ok(members[index].id.to_string())
}

/// Asks for one host of the inventory, or all of them.
pub(crate) async fn select_hosts(context: &Context, options: &ActOptions, verb: &str) -> Result<Vec<String>, Failure> {
    let settings = context.settings().await?;
    let names: Vec<String> = settings.cluster.hosts.iter().map(|host| host.name.clone()).collect();
    let command = SUBCOMMANDS.into_iter().find(|name| *name == verb).map(etcdops);
    let example = command.map(|command| match names.first() {
        Some(name) => command.arg(name),
        None => command.placeholder("HOST"),
    });
    let missing = Failure::usage(format!("missing argument: `{verb}` needs a HOST"))
        .cause(format!("Hosts of {}: {}", settings.cluster.name, names.join(", ")))
        .maybe_hint(example);
    if options.is_dry_run() || options.yes || !crate::ui::can_prompt() {
        return Err(missing);
    }

    let transport = context.connect(&settings).await?;
    let observed = observe_members(&settings, &transport).await;
    let mut choices = list_host_choices(&settings, &observed);

    // First the hosts on which the command has an effect.
    let is_healthy = |host: &str| observed.on_host(host).is_some_and(|state| state.standing == MemberHealth::Healthy);
    choices.stable_sort_by_key(|(host, _)| is_healthy(host) == (verb == "start"));
    if choices.len() > 1 {
        choices.push(("all".to_owned(), "one at a time".to_owned()));
    }

    let question = format!("Host to {verb}");
    let index = select_one(context, options, &question, &choices, missing).await?;
    Ok(if index == names.len() { names } else { vec![choices[index].0.clone()] })
}

/// Returns `given`, or prompts for a runbook.
pub(crate) async fn select_runbook(
    context: &Context,
    options: &ActOptions,
    given: Option<&str>,
) -> Result<String, Failure> {
    if let Some(given) = given {
        return Ok(given.to_owned());
    }
    let catalogue = open_catalogue_for_browsing(context)?;
    let title = |entry: &crate::engine::runbook::catalogue::CatalogueEntry| {
        let title = entry.document().map(|document| document.runbook.title.clone());
        title.map_or_else(|_| "invalid".to_owned(), |title| replace_expressions(&title))
    };
    let runnable = catalogue.entries().filter(|entry| entry.is_listed());
    let choices: Vec<Choice> = runnable.map(|entry| (entry.name.clone(), title(entry))).collect();
    let missing = Failure::usage("missing argument: RUNBOOK").hint(etcdops("runbooks list"));
    let index = select_one(context, options, "Runbook", &choices, missing).await?;
    Ok(choices[index].0.clone())
}

/// The name of each host, and the state of its member.
pub(in crate::session) fn list_host_choices(settings: &Settings, observed: &Observed) -> Vec<Choice> {
    let state = |name: &str| observed.on_host(name).map_or_else(|| "no member".to_owned(), describe_health);
    settings.cluster.hosts.iter().map(|host| (host.name.clone(), state(&host.name))).collect()
}

/// Unhealthy members come first, so that one of them is the default.
pub(in crate::session) fn list_member_choices(
    observed: &Observed,
    wanted: impl Fn(&MemberState) -> bool,
) -> Vec<MemberChoice> {
    let mut states: Vec<&MemberState> =
        observed.members.iter().filter(|state| state.member.is_some() && wanted(state)).collect();
    states.stable_sort_by_key(|state| state.standing == MemberHealth::Healthy);
    states.into_iter().filter_map(|state| build_member_choice(observed, state)).collect()
}

/// Names the member by its host or name, or by its ID if that would be ambiguous.
fn build_member_choice(observed: &Observed, state: &MemberState) -> Option<MemberChoice> {
    let member = state.member.as_ref()?;
    let name = state.host.as_ref().unwrap_or(&member.name);
    let is_unique = matches!(member_lookup::find(&observed.members, name), Ok(Some(_)));
    let label = if is_unique { name.clone() } else { member.id.to_string() };
    Some(MemberChoice { id: member.id, choice: (label, describe_health(state)) })
}

fn describe_health(member: &MemberState) -> String {
    let state = member.status_label_from_port();
    match member.role {
        Some(Role::Leader) => format!("{state}, leader"),
        Some(Role::Learner) => format!("{state}, learner"),
        Some(Role::Unstarted) => "never started".to_owned(),
        Some(Role::Follower) | None => state.to_owned(),
    }
}
