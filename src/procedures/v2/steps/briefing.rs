//! The text of a migration's plan.

use std::cmp::Reverse;

use crate::base::hint::etcdops;
use crate::base::humanize::format_thousands;
use crate::base::sort::StableSort;
use crate::op::v2::{NameSample, V2Report};
use crate::procedures::backup::naming::name_offline_backup;
use crate::step::StepContext;
use crate::step::briefing::NextStep;

const MAX_ROWS: usize = 20;

pub(super) fn format_keys(count: u64) -> String {
    format!("{} {}", format_thousands(count), if count == 1 { "key" } else { "keys" })
}

/// One line per top-level name, the largest first. Empty if the store is empty. `extra`: what only other members have.
pub(super) fn list_content(report: &V2Report, extra: Option<&str>) -> Vec<String> {
    let mut lines = Vec::new();
    let mut rows: Vec<_> = report.by_top_level.iter().collect();
    rows.stable_sort_by_key(|(_, counts)| Reverse(counts.keys));
    for (name, counts) in rows.iter().take(MAX_ROWS) {
        let details =
            [(counts.hidden, "hidden"), (counts.expiring, "expiring")].into_iter().filter(|(count, _)| *count > 0);
        let details: String = details.map(|(count, label)| format!(", {} {label}", format_thousands(count))).collect();
        lines.push(format!("{name}: {}{details}", format_keys(counts.keys)));
    }
    let rest = rows.iter().skip(MAX_ROWS);
    if rest.len() > 0 {
        let names = format_thousands(rest.len() as u64);
        lines.push(format!("{names} more: {}", format_keys(rest.map(|(_, counts)| counts.keys).sum())));
    }
    if !report.mark.accounts.is_empty() {
        lines.push(format!("Authentication: {}", report.mark.accounts.iter().collect::<NameSample>()));
    }
    lines.extend(extra.map(|extra| format!("Other members: {extra}")));
    if !lines.is_empty() {
        lines.insert(0, "v2 content".to_owned());
    }
    lines
}

pub(super) fn describe_copies(report: &V2Report) -> String {
    format!("v3 has an equal copy of {}.", format_keys(report.equal))
}

pub(super) fn describe_loss(report: &V2Report, extra: Option<&str>) -> String {
    let keys = format_keys(report.by_top_level.values().map(|counts| counts.keys).sum());
    let mut text = format!("{keys} in v2 ({} without a v3 copy", format_thousands(report.missing.count));
    if report.conflicts.count > 0 {
        text.push_str(&format!(", {} different in v3", format_thousands(report.conflicts.count)));
    }
    text.push_str(if report.mark.accounts.is_empty() { ")" } else { "), and the v2 users and roles" });
    text.extend(extra.map(|extra| format!(", and {extra}")));
    text
}

pub(super) fn list_warnings(report: &V2Report, is_drop: bool) -> Vec<String> {
    let samples = if is_drop {
        [("No v3 copy", &report.missing), ("Different in v3", &report.conflicts)]
    } else {
        [
            ("Skipped because v3 has another value", &report.conflicts),
            ("Empty directories cannot be copied", &report.empty_directories),
        ]
    };
    let not_utf8 = ("Bytes that are not UTF-8 cannot be copied, and become U+FFFD", &report.not_utf8);
    let found = samples.into_iter().chain([not_utf8]).filter(|(_, keys)| keys.count > 0);
    let mut warnings: Vec<String> = found.map(|(text, keys)| format!("{text}: {keys}.")).collect();

    if !report.mark.accounts.is_empty() {
        let text = if is_drop {
            "v2 authentication is turned off. Any client can use the v2 API until `upgrade` disables it."
        } else {
            "v2 users and roles cannot be copied, and do not protect the copies. Set up v3 authentication separately."
        };
        warnings.push(text.to_owned());
    }

    for (scope, _) in report.patroni.iter().filter(|(_, is_paused)| !**is_paused) {
        warnings.push(format!(
            "The Patroni cluster in {scope} is not paused. If it still uses v2, pause it and stop Patroni first."
        ));
    }

    if is_drop && report.by_top_level.values().any(|counts| counts.expiring > 0) {
        warnings.push("Some keys have a TTL, so a client may still be using the v2 API.".to_owned());
    } else if !is_drop && report.missing.count > 0 {
        warnings.push("Stop all v2 writers first. The run fails if a selected key is written.".to_owned());
    }

    warnings
}

pub(super) fn list_steps_after_drop(host: &str, context: &StepContext<'_>) -> Vec<NextStep> {
    let restore = etcdops("recover").args(["--from-backup", &name_offline_backup(context, host)]);
    vec![
        NextStep::new("Upgrade the cluster", etcdops("upgrade").args(["--to", "3.6"])),
        NextStep::new("To get the v2 data back instead, and lose all later writes", restore),
    ]
}

pub(super) fn list_steps_after_copy(report: &V2Report) -> Vec<NextStep> {
    let mut steps = Vec::new();
    if !report.patroni.is_empty() {
        steps.push(NextStep::new(
            "On each Patroni node, rename `etcd:` to `etcd3:` and start Patroni, the primary last.",
            "",
        ));
        steps.push(NextStep::new("Once `patronictl list` shows the leader", "patronictl resume --wait"));
    }
    if report.by_top_level.keys().any(|top| top.name == b"coreos.com") {
        steps.push(NextStep::new(
            "Replace flannel with a release that uses the v3 API, before its subnet leases expire.",
            "",
        ));
    }
    steps.push(NextStep::new(
        "Switch all v2 clients to the v3 API. Keys keep their names, but v2 indexes are not valid as revisions.",
        "",
    ));
    steps.push(NextStep::new("Delete the v2 data", etcdops("migrate-v2").arg("--drop")));
    steps
}
