//! Adds a spare host to the inventory, if the operator confirms it at a terminal.

use std::path::Path;

use super::confirm_edit;
use crate::base::hint::{Hint, etcdops};
use crate::cluster::host::Host;
use crate::cluster::inventory::edit;
use crate::cluster::member::Member;
use crate::session::input::act_options::ActOptions;
use crate::session::settings::Settings;
use crate::session::{Context, Exit, Failure};
use crate::ui::can_prompt;
use crate::ui::prompt::Prompt;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NewHost {
    Added,
    NotAdded,
}

pub(crate) fn can_offer(settings: &Settings, options: &ActOptions) -> bool {
    settings.file.as_ref().is_some_and(|file| crate::base::files::can_replace(Path::new(file)))
        && !options.yes
        && !options.is_dry_run()
        && can_prompt()
}

/// Asks for the name of a host, and offers to add it.
pub(crate) async fn prompt_for_host(
    context: &Context,
    settings: &Settings,
    members: &[Member],
) -> Result<NewHost, Failure> {
    let answer = Prompt::new(&context.ui).ask_text("Name of a new host (Enter to continue without): ").await;
    match answer.ok().flatten().as_deref().map(str::trim) {
        None => Err(crate::session::input::choose::declined_error()),
        Some("") => Ok(NewHost::NotAdded),
        Some(name) if settings.cluster.host(name).is_some() => {
            context.ui.warn(&format!("{name} is in the inventory already, but cannot take a member"));
            context.ui.hint(Hint::when("to see why", etcdops("add-member").arg(name).arg("--plan")));
            Ok(NewHost::NotAdded)
        }
        Some(name) => offer_to_add(context, settings, name, members).await,
    }
}

/// Offers to add a host whose peer URL has the scheme and port of the members'.
pub(crate) async fn offer_to_add(
    context: &Context,
    settings: &Settings,
    name: &str,
    members: &[Member],
) -> Result<NewHost, Failure> {
    let template = members.iter().flat_map(|member| &member.peer_urls).next();
    let (Some(file), Some(template)) = (&settings.file, template) else { return Ok(NewHost::NotAdded) };
    let to_failure =
        |reason: String| Failure::usage(format!("cannot add {name} to {file}: {reason}")).cause("nothing was changed");
    let peer_url =
        replace_url_host(template, name).ok_or_else(|| to_failure("it is not a valid host name".to_owned()))?;
    if !confirm_edit(context, &format!("Add {name} to {file}, with peer URL {peer_url}?")).await {
        return Ok(NewHost::NotAdded);
    }
    let inventory = std::fs::read_to_string(file).map_err(|error| to_failure(error.to_string()))?;
    let host = Host { peer_url: Some(peer_url), ..Host::named(name) };
    let edited = edit::with_hosts(&inventory, &settings.cluster.name, &[host]).map_err(to_failure)?;
    crate::base::files::replace(Path::new(file), edited.as_bytes())
        .map_err(|error| Failure::from_error(Exit::Usage, &error))?;
    Ok(NewHost::Added)
}

/// Returns `None` if `host` is not a valid host name or the URL is malformed.
fn replace_url_host(url: &str, host: &str) -> Option<String> {
    let scheme = url.split_once("://")?.0;
    let port = url.trim_end_matches('/').rsplit_once(':')?.1;
    let is_name = host.chars().all(|c| c.is_ascii_alphanumeric() || "-._".contains(c)) && !host.starts_with('-');
    is_name.then(|| format!("{scheme}://{host}:{port}"))
}
