//! The names of members, in texts and in commands.

use crate::base::humanize::and_list;
use crate::cluster::observed::MemberState;
use crate::observe::Evidence;
use crate::observe::member_lists::member_label;

/// The names with the form of the verb that agrees with them: `a is`, `a and b are`.
pub fn subject(names: &[impl AsRef<str>], singular: &str, plural: &str) -> String {
    format!("{} {}", and_list(names), if names.len() == 1 { singular } else { plural })
}

/// The name of a member in texts.
pub fn name(state: &MemberState) -> String {
    match (&state.member, &state.host) {
        // etcd's default name identifies nothing.
        (Some(member), Some(host)) if member.name == "default" => format!("default on {host}"),
        (Some(member), _) => member_label(member),
        (None, Some(host)) => host.clone(),
        (None, None) => state.endpoint.clone(),
    }
}

/// The name of a member in commands: its name, its ID if it has none, its host or URL if it is not a member.
pub(super) fn command_name(state: &MemberState) -> String {
    match (&state.member, &state.host) {
        (Some(member), _) if member.has_started() => member.name.clone(),
        (Some(member), _) => member.id.to_string(),
        (None, Some(host)) => host.clone(),
        (None, None) => state.endpoint.clone(),
    }
}

/// The same, for commands about one member: its host or ID if other members have the same name.
pub(super) fn unique_name(evidence: &Evidence, state: &MemberState) -> String {
    let own = |state: &MemberState| state.member.as_ref().map(|member| member.name.clone());
    let same = evidence.observed.members.iter().filter(|other| own(other) == own(state));
    match (&state.member, &state.host) {
        (Some(member), host) if same.count() > 1 => host.clone().unwrap_or_else(|| member.id.to_string()),
        _ => command_name(state),
    }
}

/// The member's host in commands, or its name if no host is known.
pub(super) fn host_or_name(state: &MemberState) -> String {
    state.host.clone().unwrap_or_else(|| command_name(state))
}
