//! The health of many clusters: a line for each, the worst first.

mod metrics;

use serde_json::json;

pub use self::metrics::render_prometheus;
use super::Ui;
use super::backups_view::format_age;
use super::health_view::{build_health_document, render_not_checked};
use super::paint::Tone;
use super::table::{Cell, Column, Table};
use super::text::{self, escape_line};
use crate::base::hint::etcdops;
use crate::base::sort::StableSort;
use crate::cluster::observed::Observed;
use crate::findings::problem::Severity;
use crate::procedures::health::unchecked;
use crate::procedures::health::verdict::{ClusterVerdict, Health};

/// A cluster and its state.
pub struct ClusterRow {
    pub cluster: String,
    pub observed: Observed,
    pub health: Health,
}

/// How urgently a cluster needs attention, the worst first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Urgency {
    NoQuorum,
    Critical,
    Unknown,
    Degraded,
    /// Healthy, but with a warning or a check that could not be run.
    Warning,
    Healthy,
}

/// The output of a monitoring plugin.
pub struct NagiosResult {
    pub line: String,
    pub exit_code: u8,
}

impl ClusterRow {
    fn urgency(&self) -> Urgency {
        let is_critical = |severity| severity == Severity::Critical;
        let mut severities = self.health.alerting().map(|problem| problem.severity);
        match self.health.verdict {
            ClusterVerdict::NoQuorum => Urgency::NoQuorum,
            ClusterVerdict::Unknown => Urgency::Unknown,
            _ if self.health.alert.is_some() || severities.clone().any(is_critical) => Urgency::Critical,
            ClusterVerdict::Degraded => Urgency::Degraded,
            ClusterVerdict::Healthy if severities.any(|severity| severity != Severity::Notice) => Urgency::Warning,
            ClusterVerdict::Healthy if !unchecked::failed_to_run(&self.health).is_empty() => Urgency::Warning,
            ClusterVerdict::Healthy => Urgency::Healthy,
        }
    }
}

/// Equally urgent clusters are sorted by name.
pub fn sort_by_urgency(rows: &mut [ClusterRow]) {
    rows.stable_sort_by(|one, other| (one.urgency(), &one.cluster).cmp(&(other.urgency(), &other.cluster)));
}

/// For people: never more than one line for a cluster.
pub fn render(ui: &Ui, rows: &[ClusterRow], now: jiff::Timestamp) -> String {
    let paint = ui.paint();
    let mut table = Table::new([
        Column::Name("CLUSTER"),
        Column::Name("STATUS"),
        Column::Name("HEALTHY"),
        Column::Name("VERSION"),
        Column::Name("BACKUP"),
        Column::Name("PROBLEM"),
    ]);
    for row in rows {
        table.row(build_cells(row, now));
    }
    let table = table.render(paint, None);

    let fit = |line: &str| match ui.screen.stdout_columns {
        Some(columns) => text::cut(line, columns),
        None => line.to_owned(),
    };
    let mut lines = vec![text::wrap("", &render_headline(rows), ui.screen.headline_width()), String::new()];
    lines.extend(table.lines().map(fit));
    lines.push(String::new());

    lines.extend(render_not_checked(ui, &["hosts and peer connections (--all)".to_owned()]));
    if let Some(worst) = rows.first().filter(|row| row.urgency() != Urgency::Healthy) {
        let command = ui.cluster_flags().of_cluster(&worst.cluster).adapt(&etcdops("health").into());
        lines.push(text::wrap("", &format!("For details: {command}"), ui.screen.prose_width()));
    }
    lines.join("\n")
}

fn build_cells(row: &ClusterRow, now: jiff::Timestamp) -> Vec<Cell> {
    let health = &row.health;
    let tone = match row.urgency() {
        Urgency::NoQuorum | Urgency::Critical | Urgency::Unknown => Tone::Bad,
        Urgency::Degraded => Tone::Warning,
        Urgency::Warning | Urgency::Healthy => Tone::Good,
    };
    let quorum = health.quorum;
    let versions = row.observed.members.iter().filter_map(|state| state.version);
    let version = versions.min().map_or_else(String::new, |version| version.to_string());
    vec![
        Cell::toned(&row.cluster, Tone::Strong),
        Cell::toned(describe_status(health), tone),
        format!("{}/{}", quorum.healthy, quorum.voters).into(),
        version.into(),
        health.newest_backup.map_or_else(|| "-".to_owned(), |taken| format_age(taken, now)).into(),
        describe_first_problem(row).into(),
    ]
}

fn describe_status(health: &Health) -> &'static str {
    match health.verdict {
        _ if health.alert.is_some() => "critical",
        ClusterVerdict::Healthy if !unchecked::failed_to_run(health).is_empty() => "unverified",
        verdict => describe_verdict(verdict),
    }
}

fn describe_verdict(verdict: ClusterVerdict) -> &'static str {
    if verdict == ClusterVerdict::NoQuorum { "no quorum" } else { verdict.word() }
}

fn describe_first_problem(row: &ClusterRow) -> String {
    let health = &row.health;
    let Some(first) = health.alerting().next() else {
        let gaps = unchecked::failure_phrases(health, &row.observed);
        return gaps.first().map_or_default(|gap| format!("not checked: {gap}"));
    };
    // The end of the line may be cut.
    match health.problems().len() {
        1 => first.text.clone(),
        count => format!("({count}) {}", first.text),
    }
}

/// `100 clusters: 1 no quorum, 2 degraded, 97 healthy`.
fn render_headline(rows: &[ClusterRow]) -> String {
    let order = [ClusterVerdict::NoQuorum, ClusterVerdict::Unknown, ClusterVerdict::Degraded, ClusterVerdict::Healthy];
    let counts = order.iter().filter_map(|verdict| {
        let count = rows.iter().filter(|row| row.health.verdict == *verdict).count();
        (count > 0).then(|| format!("{count} {}", describe_verdict(*verdict)))
    });
    let counts: Vec<String> = counts.collect();
    format!("{}: {}", text::count(rows.len(), "cluster"), counts.join(", "))
}

/// One document that contains the document of `health` for each cluster.
pub fn print_json(ui: &Ui, rows: &[ClusterRow]) {
    let documents = rows.iter().map(|row| build_health_document(&row.cluster, &row.observed, &row.health));
    ui.json(&json!({ "schema": "etcdops/fleet/v1", "clusters": documents.collect::<Vec<_>>() }));
}

/// One result for all clusters.
pub fn summarize_for_nagios(rows: &[ClusterRow], row_exit_codes: &[u8]) -> NagiosResult {
    // A cluster that is known to be broken counts more than one that could not be queried.
    let exit_code = [2, 3, 1].into_iter().find(|code| row_exit_codes.contains(code)).unwrap_or(0);

    let mut states = Vec::new();
    for (row, _) in rows.iter().zip(row_exit_codes).filter(|(_, code)| **code != 0) {
        let health = &row.health;
        let problem = describe_first_problem(row);
        let is_unrelated_to_members =
            health.verdict == ClusterVerdict::Healthy && health.alert.is_none() && !problem.is_empty();
        states.push(format!("{}: {}", row.cluster, if is_unrelated_to_members { problem } else { health.state() }));
    }
    let states = states.join("; ");
    let states = if states.is_empty() { "all healthy" } else { &states };
    let states = escape_line(states).replace('|', " ");

    let count = |code: u8| rows.iter().zip(row_exit_codes).filter(|(_, of_row)| **of_row == code).count();
    let word = ["OK", "WARNING", "CRITICAL", "UNKNOWN"][usize::from(exit_code)];
    let line = format!(
        "ETCD {word} - {}: {states} | clusters={};;;0 critical={};;;0 unknown={};;;0 warning={};;;0",
        text::count(rows.len(), "cluster"),
        rows.len(),
        count(2),
        count(3),
        count(1)
    );
    NagiosResult { line, exit_code }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::findings::problem::{Code, warning};
    use crate::procedures::health::verdict::Quorum;
    use crate::procedures::health::writes::Writes;

    #[test]
    fn a_warning_about_a_healthy_cluster_names_its_reason() {
        let problem = warning(Code::BackupOld, "no backup for 3 days", etcdops("backup"));
        let health = Health {
            verdict: ClusterVerdict::Healthy,
            quorum: Quorum::default(),
            writes: Writes::default(),
            alert: None,
            report: std::iter::once(problem).collect(),
            ..Health::default()
        };
        let rows = [ClusterRow { cluster: "a".to_owned(), observed: Observed::default(), health }];
        let NagiosResult { line, exit_code } = summarize_for_nagios(&rows, &[1]);
        assert!(line.starts_with("ETCD WARNING - 1 cluster: a: no backup for 3 days |") && exit_code == 1, "{line}");
    }
}
