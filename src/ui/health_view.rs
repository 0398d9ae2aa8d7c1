//! The output of health and the member list: for people, as JSON, as a monitoring plugin's line.

mod document;

pub(super) use document::health_document;
pub use document::{health_json, members_json};

use super::Ui;
use super::paint::{Paint, Tone};
use super::table::{Cell, Column, Table};
use super::text;
use crate::base::clock;
use crate::cluster::host::ClusterConfig;
use crate::cluster::observed::{MemberSeen, Observed, Role, Standing};
use crate::observe::problem::{Problem, Severity};
use crate::procedures::health::problems::name;
use crate::procedures::health::verdict::{ClusterVerdict, Health};

/// From this width on, the table shows all columns.
const WIDE: usize = 140;

fn status(seen: &MemberSeen) -> Cell {
    match seen.standing {
        Standing::Healthy => Cell::toned("healthy", Tone::Good),
        Standing::Unhealthy => Cell::toned("unhealthy", Tone::Bad),
        Standing::Unreachable => Cell::toned("unreachable", Tone::Bad),
    }
}

fn id(seen: &MemberSeen) -> String {
    shown(seen.member.as_ref().map(|member| member.id))
}

fn shown<T: ToString>(value: Option<T>) -> String {
    value.map_or_else(String::new, |value| value.to_string())
}

fn member_name(seen: &MemberSeen) -> Cell {
    let name = match &seen.member {
        Some(member) if !member.started() => member.id.to_string(),
        _ => name(seen),
    };
    if seen.role == Some(Role::Leader) { Cell::toned(name, Tone::Strong) } else { Cell::new(name) }
}

/// A column of the table, with what it shows of a member.
struct MemberColumn {
    column: Column,
    cell: fn(&MemberSeen) -> Cell,
    /// Shown only if there is room.
    wide: bool,
    /// Shown only with `-v`.
    detail: bool,
}

fn columns() -> Vec<MemberColumn> {
    let column = |column, cell| MemberColumn { column, cell, wide: false, detail: false };
    let wide = |shown| MemberColumn { wide: true, ..shown };
    let detail = |shown| MemberColumn { detail: true, ..shown };
    vec![
        column(Column::Name("MEMBER"), member_name),
        wide(column(Column::Name("ID"), |seen| id(seen).into())),
        column(Column::Name("ROLE"), |seen| shown(seen.role).into()),
        column(Column::Name("STATUS"), status),
        column(Column::Name("VERSION"), |seen| shown(seen.version).into()),
        column(Column::Number("DB SIZE"), |seen| shown(seen.db_size.map(text::bytes)).into()),
        wide(column(Column::Number("IN USE"), |seen| shown(seen.db_size_in_use.map(text::bytes)).into())),
        column(Column::Number("REVISION"), |seen| shown(seen.revision).into()),
        detail(column(Column::Number("TERM"), |seen| shown(seen.raft_term).into())),
        detail(column(Column::Number("INDEX"), |seen| shown(seen.raft_index).into())),
        column(Column::Number("LATENCY"), |seen| shown(seen.latency_ms.map(|took| format!("{took:.1} ms"))).into()),
        column(Column::Name("ALARMS"), |seen| {
            Cell::toned(shown(seen.alarms.as_ref().map(|alarms| alarms.join(","))), Tone::Bad)
        }),
        wide(column(Column::Name("ENDPOINT"), |seen| seen.endpoint.as_str().into())),
    ]
}

fn health_table(observed: &Observed, ui: &Ui) -> String {
    let (room, verbose) = (ui.screen.data_columns, ui.manner.verbose > 0);
    let is_wide = room.is_none_or(|room| room >= WIDE);
    let mut shown = columns();
    shown.retain(|one| (is_wide || !one.wide) && (verbose || !one.detail));
    let mut table = Table::new(shown.iter().map(|one| one.column).collect::<Vec<_>>());
    for seen in &observed.members {
        table.row(shown.iter().map(|one| (one.cell)(seen)));
    }
    table.render(ui.paint(), room)
}

fn headline(cluster: &ClusterConfig, observed: &Observed, health: &Health, paint: Paint) -> String {
    let (state, alerts) = (health.state(), health.alert.is_some());
    let state = match health.verdict {
        ClusterVerdict::Healthy if !alerts => paint.green(state),
        ClusterVerdict::Degraded if !alerts => paint.yellow(state),
        _ => paint.red(state),
    };
    let quorum = health.quorum;
    let is_silent = observed.members.iter().all(|seen| seen.standing == Standing::Unreachable);
    // A single endpoint does not show how many members its cluster has.
    if !observed.member_list_known && quorum.voters <= 1 && is_silent {
        return format!("{}: {state}: no member answered", cluster.name);
    }
    let mut parts = vec![format!("{} of {} voters healthy", quorum.healthy, quorum.voters)];
    parts.extend(match health.verdict {
        // An alert matters more than the number of failures that the cluster tolerates.
        _ if alerts => None,
        ClusterVerdict::Healthy | ClusterVerdict::Degraded => {
            Some(format!("{} needed, tolerates {}", quorum.needed, text::count(quorum.tolerates, "more failure")))
        }
        ClusterVerdict::NoQuorum | ClusterVerdict::Unknown => Some(format!("{} needed", quorum.needed)),
    });
    let leader = observed.leader.and_then(|id| observed.by_id(id));
    parts.push(
        leader.map_or_else(|| "no leader known".to_owned(), |seen| format!("leader {}", text::one_line(&name(seen)))),
    );
    let between = if alerts { "; " } else { ": " };
    format!("{}: {state}{between}{}", cluster.name, parts.join(", "))
}

/// The problems, each with the command to type.
pub fn problem_lines(problems: &[Problem], paint: Paint, columns: usize) -> Vec<String> {
    let mut lines = Vec::new();
    for problem in problems {
        let head = match problem.severity {
            Severity::Critical => paint.red("critical:"),
            Severity::Warning | Severity::Notice => paint.yellow("warning:"),
        };
        lines.push(text::wrap(&format!("{head} "), &text::harmless(&problem.text), columns));
        if !problem.hint.is_empty() {
            let head = format!("      {} ", paint.cyan("->"));
            lines.push(text::wrap(&head, &text::harmless(&problem.hint.to_string()), columns));
        }
    }
    lines
}

/// Health for people, without a line feed at its end.
pub fn health_text(ui: &Ui, cluster: &ClusterConfig, observed: &Observed, health: &Health) -> String {
    let paint = ui.paint();
    let prose = ui.screen.prose_width();
    let mut parts = vec![text::wrap("", &headline(cluster, observed, health, paint), ui.screen.headline_width())];
    if !observed.members.is_empty() {
        parts.push(String::new());
        parts.push(health_table(observed, ui));
    }
    if !health.problems.is_empty() {
        parts.push(String::new());
        parts.extend(problem_lines(&health.problems, paint, prose));
    }
    let now = clock::now();
    if let Some(rehearsed) = health.rehearsed.as_ref().filter(|last| last.problems(now).is_empty()) {
        parts.push(String::new());
        parts.push(text::wrap("", &rehearsed.words(now), prose));
    }
    parts.join("\n")
}

/// The member list for people.
pub fn members_text(ui: &Ui, observed: &Observed) -> String {
    let mut table = Table::new([
        Column::Name("NAME"),
        Column::Name("ID"),
        Column::Name("HOST"),
        Column::Name("ROLE"),
        Column::Name("STATUS"),
        Column::Name("VERSION"),
        Column::Name("PEER URLS"),
        Column::Name("CLIENT URLS"),
    ]);
    for seen in &observed.members {
        let urls = |urls: &[String]| urls.join(",");
        let member = seen.member.as_ref();
        let host = seen.host.clone();
        let host = host.filter(|host| member.is_none_or(|member| member.name != *host));
        table.row([
            member_name(seen),
            id(seen).into(),
            host.unwrap_or_default().into(),
            shown(seen.role).into(),
            status(seen),
            Cell::new(shown(seen.version)),
            member.map_or_else(String::new, |member| urls(&member.peer_urls)).into(),
            member.map_or_else(|| seen.endpoint.clone(), |member| urls(&member.client_urls)).into(),
        ]);
    }
    table.render(ui.paint(), ui.screen.data_columns)
}

/// A monitoring plugin's line: `ETCD OK - … | performance data`.
pub fn nagios_line(cluster: &ClusterConfig, observed: &Observed, health: &Health, code: u8) -> String {
    let word = ["OK", "WARNING", "CRITICAL", "UNKNOWN"][usize::from(code.min(3))];
    let first = health.problems.first().map_or_else(String::new, |problem| {
        let more = match health.problems.len() {
            1 => String::new(),
            several => format!(" (and {} more)", several - 1),
        };
        format!("; {}{more}", problem.text)
    });
    let quorum = health.quorum;
    // A bar or a line feed would end the text part.
    let text =
        format!("{}: {}, {} of {} voters healthy{first}", cluster.name, health.state(), quorum.healthy, quorum.voters)
            .replace(['|', '\n', '\r'], " ");
    let mut data = vec![
        format!("voters={};;;0", quorum.voters),
        format!("healthy={};{}:;{}:;0;{}", quorum.healthy, quorum.voters, quorum.needed, quorum.voters),
        format!("problems={};;;0", health.problems.len()),
    ];
    let latencies = observed.members.iter().filter_map(|seen| seen.latency_ms);
    if let Some(took) = latencies.reduce(f64::max) {
        data.push(format!("latency={took:.3}ms;;;0"));
    }
    if let Some(size) = observed.members.iter().filter_map(|seen| seen.db_size).max() {
        data.push(format!("db_size={size}B;;;0"));
    }
    format!("ETCD {word} - {} | {}", text::harmless(&text), data.join(" "))
}
