//! The effective settings of a cluster, for people and as JSON.

use std::hash::Hash;

use indexmap::IndexMap;
use serde_json::{Value, json};

use super::paint::Tone;
use super::table::{Cell, Column, Table};
use crate::base::humanize::and_list;
use crate::host::settings::catalog;
use crate::procedures::settings::effective::{Effective, OnMember, Source};

/// One row for each group of members that have the same value from the same source.
pub fn build_table(settings: &[Effective]) -> Table {
    let columns = [Column::Name("SETTING"), Column::Prose("VALUE"), Column::Prose("MEMBERS"), Column::Prose("SOURCE")];
    let mut table = Table::new(columns);
    for setting in settings {
        let tone = if setting.differs { Tone::Warning } else { Tone::Plain };
        let groups = group_hosts_by(setting, |member| {
            Some((format_value(setting, member.value.as_deref()), describe_source(member)))
        });
        for (number, ((value, source), hosts)) in groups.iter().enumerate() {
            let name = if number == 0 { setting.name.as_str() } else { "" };
            let hosts = if groups.len() == 1 { "all".to_owned() } else { hosts.join(", ") };
            table.row([Cell::toned(name, tone), Cell::toned(value, tone), Cell::new(hosts), Cell::new(source)]);
        }
    }
    table
}

/// The differences between members, and the edits that are not in effect yet.
pub fn list_warnings(settings: &[Effective]) -> Vec<String> {
    let differing: Vec<&str> = settings.iter().filter(|one| one.differs).map(|one| one.name.as_str()).collect();
    let mut found = Vec::new();
    if !differing.is_empty() {
        found.push(format!("The members differ in {}.", and_list(&differing)));
    }
    for setting in settings {
        for (next, hosts) in group_hosts_by(setting, |member| member.pending.clone()) {
            let next = if next.is_empty() { "its default".to_owned() } else { format_value(setting, Some(&next)) };
            found.push(format!("{} changes to {next} at the next restart of {}.", setting.name, and_list(&hosts)));
        }
    }
    found
}

/// `not_checked` has the hosts that could not be read completely, each with the reason.
pub fn build_document(cluster: &str, settings: &[Effective], not_checked: &[(String, String)]) -> Value {
    let not_checked = not_checked.iter().map(|(host, reason)| json!({ "host": host, "reason": reason }));
    json!({
        "schema": "etcdops/settings/v1",
        "cluster": cluster,
        "settings": settings,
        "not_checked": not_checked.collect::<Vec<_>>(),
    })
}

/// Leaves out the members for which `key` returns `None`.
fn group_hosts_by<T: Hash + Eq>(setting: &Effective, key: impl Fn(&OnMember) -> Option<T>) -> IndexMap<T, Vec<&str>> {
    let mut groups: IndexMap<T, Vec<&str>> = IndexMap::new();
    for member in &setting.members {
        let Some(key) = key(member) else { continue };
        groups.entry(key).or_default().push(&member.host);
    }
    groups
}

fn format_value(setting: &Effective, value: Option<&str>) -> String {
    let value = value.filter(|value| !value.is_empty());
    value.map_or_else(|| "-".to_owned(), |value| catalog::kind_of(&setting.name).display(value))
}

fn describe_source(member: &OnMember) -> String {
    let kind = match member.source {
        Source::Flag => "flag",
        Source::Environment => "environment",
        Source::ConfigFile => "configuration file",
        Source::Process => "running process",
        Source::Default => "default",
    };
    member.file.clone().unwrap_or_else(|| kind.to_owned())
}
