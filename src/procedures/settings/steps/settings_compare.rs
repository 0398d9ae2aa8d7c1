//! The action `settings.compare`.

use std::collections::BTreeSet;
use std::hash::Hash;

use indexmap::IndexMap;
use serde::{Deserialize, Serialize};

use crate::base::humanize::and_list;
use crate::base::size::format_bytes;
use crate::cluster::host::ServiceKind;
use crate::host::settings::writer::Edit;
use crate::host::settings::{Setting, SettingFrom, catalog, quota};
use crate::op::Observations;
use crate::procedures::settings::change::Change;
use crate::procedures::settings::effective::HIDDEN;
use crate::procedures::settings::member::{MODE, MemberChange, RETENTION};
use crate::step::briefing::Briefing;
use crate::step::{ActionKind, Fact, NotDone, StepContext};

/// Compares the settings of the members with the requested ones. Invalid requests change no host, and are reported
/// by `settings_valid`. Read-only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SettingsCompare {
    /// The hosts of all members.
    #[schemars(extend("x-host" = true))]
    pub hosts: Vec<String>,
    /// The settings to set, as `NAME=VALUE`.
    #[serde(default)]
    pub set: Vec<String>,
    /// The names of the settings to remove.
    #[serde(default)]
    pub unset: Vec<String>,
}

pub const KIND: ActionKind = ActionKind::fact::<SettingsCompare>("settings.compare");

#[derive(Debug, Default, Serialize, schemars::JsonSchema)]
pub struct Comparison {
    /// The hosts that must be changed or restarted.
    hosts: Vec<String>,
    /// The quota of a member grows.
    raises_quota: bool,
    #[serde(flatten)]
    briefing: Briefing,
}

impl Comparison {
    /// Adds the result, and names the tool that would revert the change.
    fn describe_outcome(&mut self, settings: &str, has_static_pods: bool) {
        if self.hosts.is_empty() {
            return;
        }

        let advice = if has_static_pods {
            "Make the same change in etcd.local.extraArgs of kubeadm, or 'kubeadm upgrade' reverts it."
        } else {
            "Make the same change in your configuration management and on spare hosts."
        };
        self.briefing.add_next_step(advice, "");
        self.briefing.result = format!("Changed {settings}");
    }
}

/// The largest quota that etcd recommends.
const RECOMMENDED_QUOTA: u64 = 8 << 30;

impl Fact for SettingsCompare {
    type Output = Comparison;

    fn describe_query(&self, _context: &StepContext<'_>) -> String {
        "compare the settings of the members".to_owned()
    }

    fn evaluate(&self, context: &StepContext<'_>, observations: &Observations) -> Result<Comparison, NotDone> {
        let change = Change::parse(&self.set, &self.unset).unwrap_or_default();
        let members: Vec<_> =
            self.hosts.iter().map(|host| MemberChange::of(context, host, &change, observations)).collect();
        let with_edits = members.iter().flatten().filter_map(|member| Some((member, member.edits().ok()?)));
        let changed: Vec<_> = with_edits.filter(|(member, edits)| !edits.is_empty() || member.is_outdated()).collect();
        let diffs = grouped(changed.iter().map(|(member, edits)| (member.host, diff(member, edits))));
        let diff = diffs.into_iter().flat_map(|((files, lines), hosts)| {
            std::iter::once(format!("{files} on {}", and_list(&hosts))).chain(lines)
        });
        let each =
            changed.iter().flat_map(|(member, _)| warnings(member).into_iter().map(move |text| (member.host, text)));
        let warnings = grouped(each).into_iter().map(|(text, hosts)| text.replace(HOSTS, &and_list(&hosts)));

        let mut comparison = Comparison {
            hosts: changed.iter().map(|(member, _)| member.host.to_owned()).collect(),
            raises_quota: changed.iter().any(|(member, _)| raises_quota(member)),
            briefing: Briefing { diff: diff.collect(), warnings: warnings.collect(), ..Briefing::default() },
        };
        let has_static_pods = changed.iter().any(|(member, _)| member.service.kind == ServiceKind::StaticPod);
        comparison.describe_outcome(&and_list(&change.names()), has_static_pods);
        Ok(comparison)
    }
}

/// Collects the hosts that have equal values, in the order of their first appearance.
fn grouped<'h, T: Hash + Eq>(each: impl Iterator<Item = (&'h str, T)>) -> IndexMap<T, Vec<&'h str>> {
    let mut groups: IndexMap<T, Vec<&str>> = IndexMap::new();
    for (host, value) in each {
        groups.entry(value).or_default().push(host);
    }
    groups
}

/// The edited files, and the changed settings. The lines of the files are not shown, because they can hold secrets.
pub(super) fn diff(member: &MemberChange<'_>, edits: &[Edit]) -> (String, Vec<String>) {
    let wanted = member.wanted();
    let mut lines = Vec::new();
    let names: BTreeSet<&str> = wanted.set.keys().map(String::as_str).chain(member.change.names()).collect();
    for name in names {
        let key = member.config.key_for(name);
        let present = if edits.is_empty() { &member.service.settings } else { &member.config.settings };
        let old = present.get(&key).map(|setting| &setting.value);
        let new = wanted.set.get(name);
        if old != new {
            lines.extend(old.map(|value| format!("- {name}={}", shown(member, name, value))));
            lines.extend(new.map(|value| format!("+ {name}={}", shown(member, name, value))));
        }
    }
    let files: Vec<&str> = edits.iter().map(|edit| edit.path.as_str()).collect();
    (if files.is_empty() { "Already configured, but not yet in effect".to_owned() } else { and_list(&files) }, lines)
}

/// A value as it is written, followed by a readable form if it is a number with an implied unit.
fn shown(member: &MemberChange<'_>, name: &str, value: &str) -> String {
    if !catalog::is_public(name, value) {
        return HIDDEN.to_owned();
    }
    let kind = catalog::kind_of(name);
    let file = member.config.value("config-file");
    let from = file.map_or(SettingFrom::Flag, |path| SettingFrom::ConfigFile(path.to_owned()));
    let readable = kind.display(&kind.normalize(&Setting { value: value.to_owned(), from }));
    if readable == value || value.parse::<u64>().is_err() { value.to_owned() } else { format!("{value} ({readable})") }
}

fn raises_quota(member: &MemberChange<'_>) -> bool {
    let reported = member.status.and_then(|status| status.db_quota).filter(|reported| *reported > 0);
    let present = reported.unwrap_or_else(|| quota::parse_effective_quota(member.service.setting(quota::SETTING)));
    member.change.has(quota::SETTING) && quota::parse_effective_quota(member.next(quota::SETTING).as_deref()) > present
}

/// Stands for the hosts that a warning applies to.
const HOSTS: &str = "{hosts}";

fn warnings(member: &MemberChange<'_>) -> Vec<String> {
    let changes = |name: &str| member.change.has(name) && member.next(name) != member.configured(name);
    let mut found = Vec::new();

    let pending =
        member.service.at_next_start.keys().filter(|key| !member.change.has(key) && catalog::find(key).is_some());
    let pending: Vec<&String> = pending.collect();
    if !pending.is_empty() {
        found.push(format!("The restart of {HOSTS} also applies earlier edits of {}.", and_list(&pending)));
    }

    if raises_quota(member) {
        let quota = quota::parse_effective_quota(member.next(quota::SETTING).as_deref());
        if quota > RECOMMENDED_QUOTA {
            found.push(format!("etcd recommends a quota of at most {}.", format_bytes(RECOMMENDED_QUOTA)));
        }
        let growth = quota.saturating_sub(member.status.and_then(|status| status.db_size).unwrap_or(0));
        if member.service.storage.data_disk.as_ref().is_some_and(|disk| disk.free < growth) {
            found.push(format!("The disk of {HOSTS} has no space for a database of {}.", format_bytes(quota)));
        }
    }

    if let Some(retention) = member.next(RETENTION).filter(|retention| changes(RETENTION) && retention != "0") {
        let unit = match member.next(MODE).as_deref() {
            Some("revision") => " revisions",
            _ if retention.parse::<u64>().is_ok() => "h",
            _ => "",
        };
        found.push(format!("etcd will discard key history that is older than {retention}{unit}."));
    }

    if changes("client-cert-auth") && member.next("client-cert-auth").as_deref() == Some("true") {
        found.push("Clients without a certificate will be rejected.".to_owned());
    }
    if changes("auth-token") {
        found.push("Clients must authenticate again.".to_owned());
    }

    found
}

#[cfg(test)]
mod tests {
    use super::*;

    fn describe(hosts: Vec<&str>, has_static_pods: bool) -> Briefing {
        let hosts = hosts.into_iter().map(str::to_owned).collect();
        let mut comparison = Comparison { hosts, ..Comparison::default() };
        comparison.describe_outcome("log-level", has_static_pods);
        comparison.briefing
    }

    #[test]
    fn the_next_step_names_the_tool_that_would_revert_the_change() {
        assert!(describe(vec!["a"], true).next_steps[0].text.contains("kubeadm"));
        assert!(describe(vec!["a"], false).next_steps[0].text.contains("configuration management"));
        assert_eq!(describe(vec!["a"], false).result, "Changed log-level");
    }

    #[test]
    fn there_is_no_outcome_without_a_change() {
        assert_eq!(describe(Vec::new(), false), Briefing::default());
    }
}
