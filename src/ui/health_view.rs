//! The output of health and the member list: for people, as JSON, as a monitoring plugin's line.

pub(super) mod changes;
mod checks;
mod document;
pub mod log_levels;
mod one_screen;
pub mod watch;

pub(super) use document::build_health_document;
pub use document::{print_health_json, print_members_json};

use super::paint::{Paint, Tone};
use super::table::{Cell, Column, Table};
use super::{SCREEN_LINES, Ui, text};
use crate::base::clock;
use crate::base::hint::Hint;
use crate::cluster::host::ClusterConfig;
use crate::cluster::metrics::format_milliseconds;
use crate::cluster::observed::{MemberHealth, MemberState, Observed, ProcessDown, Role};
use crate::findings::problem::{Code, Problem, Severity};
use crate::procedures::health::notes::Note;
use crate::procedures::health::problems::name;
use crate::procedures::health::verdict::{ClusterVerdict, Health};
use crate::procedures::health::{risk, summary, unchecked};

/// From this width on, the table shows all columns.
const WIDE: usize = 140;

fn build_status_cell(state: &MemberState) -> Cell {
    match state.standing {
        MemberHealth::Healthy => Cell::toned(state.status_label(), Tone::Good),
        MemberHealth::Unhealthy if state.raft_term.is_some() && state.leader.is_none() => {
            Cell::toned("no leader", Tone::Bad)
        }
        MemberHealth::Unreachable if state.is_out_of_reach || state.process_down == Some(ProcessDown::Starting) => {
            Cell::toned(state.status_label(), Tone::Warning)
        }
        MemberHealth::Unhealthy | MemberHealth::Unreachable => Cell::toned(state.status_label(), Tone::Bad),
    }
}

fn build_role_cell(state: &MemberState) -> Cell {
    state.role.map_or_else(|| "-".to_owned(), |role| role.to_string()).into()
}

/// In whole milliseconds, rounded up, so that a response never appears to take no time.
fn build_latency_cell(state: &MemberState) -> Cell {
    format_or_empty(state.latency_ms.map(|took| format!("{:.0} ms", took.ceil().max(1.0)))).into()
}

fn format_member_id(state: &MemberState) -> String {
    format_or_empty(state.member.as_ref().map(|member| member.id))
}

fn format_or_empty<T: ToString>(value: Option<T>) -> String {
    value.map_or_else(String::new, |value| value.to_string())
}

fn build_name_cell(state: &MemberState) -> Cell {
    let name = match &state.member {
        Some(member) if !member.has_started() => member.id.to_string(),
        _ => name(state),
    };
    if state.role == Some(Role::Leader) { Cell::toned(name, Tone::Strong) } else { Cell::new(name) }
}

/// A column of the table, with what it shows of a member.
struct MemberColumn {
    column: Column,
    cell: fn(&MemberState) -> Cell,
    visibility: Visibility,
}

#[derive(Clone, Copy)]
enum Visibility {
    Always,
    IfWide,
    IfVerbose,
}

fn list_member_columns() -> Vec<MemberColumn> {
    let column = |column, cell| MemberColumn { column, cell, visibility: Visibility::Always };
    let if_wide = |column| MemberColumn { visibility: Visibility::IfWide, ..column };
    let if_verbose = |column| MemberColumn { visibility: Visibility::IfVerbose, ..column };
    vec![
        column(Column::Name("MEMBER"), build_name_cell),
        if_wide(column(Column::Name("ID"), |state| format_member_id(state).into())),
        column(Column::Name("ROLE"), build_role_cell),
        column(Column::Name("STATUS"), build_status_cell),
        column(Column::Name("VERSION"), |state| format_or_empty(state.version).into()),
        column(Column::Number("DB SIZE"), |state| format_or_empty(state.db_size.map(text::format_bytes)).into()),
        if_wide(column(Column::Number("IN USE"), |state| {
            format_or_empty(state.db_size_in_use.map(text::format_bytes)).into()
        })),
        column(Column::Number("REVISION"), |state| format_or_empty(state.revision).into()),
        if_verbose(column(Column::Number("TERM"), |state| format_or_empty(state.raft_term).into())),
        if_verbose(column(Column::Number("INDEX"), |state| format_or_empty(state.raft_index).into())),
        column(Column::Number("FSYNC"), |state| format_or_empty(state.fsync_ms.map(format_milliseconds)).into()),
        column(Column::Number("LATENCY"), build_latency_cell),
        column(Column::Name("ALARMS"), |state| {
            Cell::toned(format_or_empty(state.alarms.as_ref().map(|alarms| alarms.join(","))), Tone::Bad)
        }),
        if_wide(column(Column::Name("ENDPOINT"), |state| state.endpoint.as_str().into())),
    ]
}

fn render_health_table(observed: &Observed, ui: &Ui) -> String {
    let max_width = ui.screen.stdout_columns;
    let mut columns = list_member_columns();
    columns.retain(|column| match column.visibility {
        Visibility::Always => true,
        Visibility::IfWide => max_width.is_none_or(|max_width| max_width >= WIDE),
        Visibility::IfVerbose => ui.options.verbose > 0,
    });

    let mut table = Table::new(columns.iter().map(|column| column.column).collect::<Vec<_>>());
    for state in &observed.members {
        table.row(columns.iter().map(|column| (column.cell)(state)));
    }
    table.drop_columns_to_fit(max_width, &["FSYNC"]).render(ui.paint(), max_width)
}

fn render_headline(cluster: &ClusterConfig, observed: &Observed, health: &Health, paint: Paint) -> String {
    let (state, counts) = summary::headline(health, observed);
    let tone = match health.verdict {
        _ if health.alert.is_some() => Tone::Bad,
        ClusterVerdict::Healthy if !risk::is_at_risk(health) && unchecked::failed_to_run(health).is_empty() => {
            Tone::Good
        }
        ClusterVerdict::Healthy | ClusterVerdict::Degraded => Tone::Warning,
        ClusterVerdict::NoQuorum | ClusterVerdict::Unknown => Tone::Bad,
    };
    format!("{} {}: {counts}", cluster.name, paint.tone(tone, &state))
}

/// One line for each phrase about checks that did not run, if there are any.
pub fn render_not_checked(ui: &Ui, phrases: &[String]) -> Option<String> {
    let line = |phrase: &String| {
        let text =
            format!("{} {}", ui.paint().yellow("not checked:"), text::escape_controls(phrase).replace('\n', " "));
        text::wrap_text(&text, ui.screen.prose_width().saturating_sub(2)).join("\n  ")
    };
    (!phrases.is_empty()).then(|| phrases.iter().map(line).collect::<Vec<_>>().join("\n"))
}

/// The first sentence behind `label`. Further sentences and the advice are indented below it.
fn render_finding(label: &str, body: &str, hint: &Hint, columns: usize) -> String {
    // A line feed in a foreign message must not start a line that looks like a problem.
    let body = text::escape_controls(body).replace('\n', " ");
    let (first, rest) = body.split_at(body.find(". ").map_or(body.len(), |end| end + 1));
    let mut wrapped = text::wrap_text(&format!("{label} {first}"), columns).into_iter();
    let mut lines: Vec<String> = wrapped.next().into_iter().collect();
    let rest = format!("{} {rest}", wrapped.collect::<Vec<_>>().join(" "));
    if !rest.trim().is_empty() {
        lines.push(text::wrap("  ", rest.trim(), columns));
    }
    for line in hint.lines() {
        let run = if line.first_step().is_some() { "Run: " } else { "" };
        lines.push(text::wrap("  ", &text::escape_controls(&format!("{run}{line}")), columns));
    }
    lines.join("\n")
}

/// One paragraph for each problem, with its advice.
pub fn render_problems(problems: &[Problem], paint: Paint, columns: usize) -> Vec<String> {
    problems
        .iter()
        .map(|problem| render_finding(&render_severity(problem, paint), &problem.text, &problem.hint, columns))
        .collect()
}

fn render_severity(problem: &Problem, paint: Paint) -> String {
    match problem.severity {
        Severity::Critical => paint.red("critical:"),
        Severity::Warning | Severity::Notice => paint.yellow("warning:"),
    }
}

fn first_sentence(text: &str) -> &str {
    text.split_inclusive(". ").next().unwrap_or_default().trim_end()
}

/// The code and the first sentence of each ignored problem, if there are any.
fn render_ignored_problems(ui: &Ui, health: &Health) -> Option<String> {
    let line = |problem: &Problem| {
        let first = first_sentence(&problem.text);
        render_finding(
            &ui.paint().dim("ignored:"),
            &format!("{}: {first}", problem.code),
            &Hint::default(),
            ui.screen.prose_width(),
        )
    };
    health.ignored_problems().into_iter().map(line).reduce(|all, next| format!("{all}\n{next}"))
}

/// The headline and the table.
fn render_overview(ui: &Ui, cluster: &ClusterConfig, observed: &Observed, health: &Health) -> String {
    let headline = text::wrap("", &render_headline(cluster, observed, health, ui.paint()), ui.screen.headline_width());
    if observed.members.is_empty() { headline } else { format!("{headline}\n\n{}", render_health_table(observed, ui)) }
}

/// Health for people, without a line feed at its end.
pub fn render_health(ui: &Ui, cluster: &ClusterConfig, observed: &Observed, health: &Health, notes: &[Note]) -> String {
    let overview = render_overview(ui, cluster, observed, health);
    let gaps = render_not_checked(ui, &unchecked::phrases(health, observed));

    let complete = render_complete(ui, &overview, health, gaps.as_deref(), notes);
    let has_next_step = health.is_bad() || health.alerting().any(|problem| problem.code == Code::RunUnfinished);
    let is_short_enough = !has_next_step && complete.lines().count() <= SCREEN_LINES;
    if ui.shows_alternatives() || is_short_enough {
        return complete;
    }

    let footers: Vec<String> = render_ignored_problems(ui, health).into_iter().chain(gaps).collect();
    one_screen::render(ui, &overview, health, &footers, notes)
}

/// Every problem and note with all its advice.
fn render_complete(ui: &Ui, overview: &str, health: &Health, gaps: Option<&str>, notes: &[Note]) -> String {
    let width = ui.screen.prose_width();
    let mut parts = vec![overview.to_owned()];
    if ui.options.verbose > 0 {
        parts.push(checks::render_table(ui, &health.report));
    }
    parts.extend(render_problems(&health.problems(), ui.paint(), width));
    parts.extend(changes::render(ui, &health.differences, changes::MAX_LINES));
    parts.extend(render_ignored_problems(ui, health));
    parts.extend(gaps.map(str::to_owned));

    let now = clock::now();
    if let Some(point) = health.restore_point {
        parts.push(format!("Restorable up to {} (revision {}).", clock::format_utc(point.time), point.revision));
    }
    if let Some(rehearsed) = health.rehearsed.as_ref().filter(|last| last.problems(now).is_empty()) {
        parts.push(text::wrap("", &rehearsed.describe(now), width));
    }
    for note in notes {
        parts.push(render_finding(&ui.paint().cyan("note:"), &note.text, &ui.cluster_flags().adapt(&note.hint), width));
    }
    parts.join("\n\n")
}

/// What is known while hosts have not responded yet. It has no advice, because that may still change.
pub fn render_preview(ui: &Ui, cluster: &ClusterConfig, observed: &Observed, health: &Health, waiting: &str) -> String {
    let width = ui.screen.prose_width();
    let mut parts = vec![render_overview(ui, cluster, observed, health)];
    for problem in health.alerting().filter(|problem| !health.run_symptoms.contains(&problem.text)) {
        parts.push(render_finding(&render_severity(problem, ui.paint()), &problem.text, &Hint::default(), width));
    }
    parts.push(ui.paint().dim(&text::cut(&text::escape_line(waiting), width)));
    parts.join("\n\n")
}

/// The result of `alarms`.
pub fn render_alarms(ui: &Ui, members_report_no_alarms: bool, problems: &[Problem]) -> String {
    let mut parts = Vec::new();
    if members_report_no_alarms {
        parts.push("No active alarms.".to_owned());
    }
    parts.extend(render_problems(problems, ui.paint(), ui.screen.prose_width()));
    parts.join("\n\n")
}

/// The member list for people.
pub fn render_members(ui: &Ui, observed: &Observed) -> String {
    let identity = ["MEMBER", "ID", "HOST", "ROLE", "STATUS", "VERSION"].map(Column::Name);
    let urls = ["PEER URLS", "CLIENT URLS"].map(Column::Name);
    let render = |columns: Vec<Column>, cells: &dyn Fn(&MemberState) -> Vec<Cell>, max_width: Option<usize>| {
        let mut table = Table::new(columns);
        for state in &observed.members {
            table.row(cells(state));
        }
        table.render(ui.paint(), max_width)
    };

    let single_table = render(
        [&identity[..], &urls[..]].concat(),
        &|state: &MemberState| [build_identity_cells(state), build_url_cells(state)].concat(),
        None,
    );
    let max_width = ui.screen.stdout_columns;
    if max_width.is_none_or(|max_width| single_table.lines().all(|line| text::width(line) <= max_width)) {
        return single_table;
    }

    let named_urls = |state: &MemberState| [vec![build_name_cell(state)], build_url_cells(state)].concat();
    let url_table = render([&identity[..1], &urls[..]].concat(), &named_urls, max_width);
    format!("{}\n\n{url_table}", render(identity.to_vec(), &build_identity_cells, max_width))
}

fn build_identity_cells(state: &MemberState) -> Vec<Cell> {
    let host = state.host.clone().filter(|host| state.member.as_ref().is_none_or(|member| member.name != *host));
    let version = format_or_empty(state.version);
    vec![
        build_name_cell(state),
        format_member_id(state).into(),
        host.unwrap_or_default().into(),
        build_role_cell(state),
        build_status_cell(state),
        version.into(),
    ]
}

fn build_url_cells(state: &MemberState) -> Vec<Cell> {
    match &state.member {
        Some(member) => vec![member.peer_urls.join(",").into(), member.client_urls.join(",").into()],
        None => vec![Cell::default(), state.endpoint.as_str().into()],
    }
}

/// A monitoring plugin's line: `ETCD OK - … | performance data`.
pub fn render_nagios_line(cluster: &ClusterConfig, observed: &Observed, health: &Health, exit_code: u8) -> String {
    let quorum = health.quorum;
    let mut text =
        format!("{}: {}, {} of {} voters healthy", cluster.name, health.state(), quorum.healthy, quorum.voters);
    if let Some((first, others)) = health.problems().split_first() {
        text.push_str(&format!("; {}", first.text));
        if !others.is_empty() {
            text.push_str(&format!(" (and {} more)", others.len()));
        }
    }

    let gaps = unchecked::failure_phrases(health, observed);
    if !gaps.is_empty() {
        text.push_str(&format!("; not checked: {}", gaps.join(", ")));
    }

    let mut ignored: Vec<String> = health.ignored_problems().iter().map(|problem| problem.code.to_string()).collect();
    ignored.dedup();
    if !ignored.is_empty() {
        text.push_str(&format!("; ignored: {}", ignored.join(", ")));
    }

    // A bar or a line feed would end the text part.
    let text = text.replace(['|', '\n', '\r'], " ");

    let mut data = vec![
        format!("voters={};;;0", quorum.voters),
        format!("healthy={};{}:;{}:;0;{}", quorum.healthy, quorum.voters, quorum.needed, quorum.voters),
        format!("problems={};;;0", health.problems().len()),
    ];
    let latencies = observed.members.iter().filter_map(|state| state.latency_ms);
    if let Some(took) = latencies.reduce(f64::max) {
        data.push(format!("latency={took:.3}ms;;;0"));
    }
    if let Some(size) = observed.members.iter().filter_map(|state| state.db_size).max() {
        data.push(format!("db_size={size}B;;;0"));
    }

    let word = ["OK", "WARNING", "CRITICAL", "UNKNOWN"][usize::from(exit_code.min(3))];
    format!("ETCD {word} - {} | {}", text::escape_controls(&text), data.join(" "))
}
