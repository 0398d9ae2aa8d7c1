//! The output of health and the member list: for people, as JSON, as a monitoring plugin's line.

mod checks;
mod document;
pub mod log_levels;
mod one_screen;
pub mod watch;

pub(super) use document::health_document;
pub use document::{health_json, members_json};

use super::paint::{Paint, Tone};
use super::table::{Cell, Column, Table};
use super::{SCREEN_LINES, Ui, text};
use crate::base::clock;
use crate::base::hint::Hint;
use crate::cluster::host::ClusterConfig;
use crate::cluster::metrics::milliseconds;
use crate::cluster::observed::{MemberHealth, MemberState, Observed, ProcessDown, Role};
use crate::findings::problem::{Code, Problem, Severity};
use crate::procedures::health::notes::Note;
use crate::procedures::health::problems::name;
use crate::procedures::health::verdict::{ClusterVerdict, Health};
use crate::procedures::health::{risk, summary, unchecked};

/// From this width on, the table shows all columns.
const WIDE: usize = 140;

fn status(state: &MemberState) -> Cell {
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

fn role(state: &MemberState) -> Cell {
    state.role.map_or_else(|| "-".to_owned(), |role| role.to_string()).into()
}

/// In whole milliseconds, rounded up, so that a response never appears to take no time.
fn latency(state: &MemberState) -> Cell {
    shown(state.latency_ms.map(|took| format!("{:.0} ms", took.ceil().max(1.0)))).into()
}

fn id(state: &MemberState) -> String {
    shown(state.member.as_ref().map(|member| member.id))
}

fn shown<T: ToString>(value: Option<T>) -> String {
    value.map_or_else(String::new, |value| value.to_string())
}

fn member_name(state: &MemberState) -> Cell {
    let name = match &state.member {
        Some(member) if !member.started() => member.id.to_string(),
        _ => name(state),
    };
    if state.role == Some(Role::Leader) { Cell::toned(name, Tone::Strong) } else { Cell::new(name) }
}

/// A column of the table, with what it shows of a member.
struct MemberColumn {
    column: Column,
    cell: fn(&MemberState) -> Cell,
    /// Shown only if there is space.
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
        wide(column(Column::Name("ID"), |state| id(state).into())),
        column(Column::Name("ROLE"), role),
        column(Column::Name("STATUS"), status),
        column(Column::Name("VERSION"), |state| shown(state.version).into()),
        column(Column::Number("DB SIZE"), |state| shown(state.db_size.map(text::format_bytes)).into()),
        wide(column(Column::Number("IN USE"), |state| shown(state.db_size_in_use.map(text::format_bytes)).into())),
        column(Column::Number("REVISION"), |state| shown(state.revision).into()),
        detail(column(Column::Number("TERM"), |state| shown(state.raft_term).into())),
        detail(column(Column::Number("INDEX"), |state| shown(state.raft_index).into())),
        column(Column::Number("FSYNC"), |state| shown(state.fsync_ms.map(milliseconds)).into()),
        column(Column::Number("LATENCY"), latency),
        column(Column::Name("ALARMS"), |state| {
            Cell::toned(shown(state.alarms.as_ref().map(|alarms| alarms.join(","))), Tone::Bad)
        }),
        wide(column(Column::Name("ENDPOINT"), |state| state.endpoint.as_str().into())),
    ]
}

fn health_table(observed: &Observed, ui: &Ui) -> String {
    let max_width = ui.screen.data_columns;
    let verbose = ui.options.verbose > 0;
    let is_wide = max_width.is_none_or(|max_width| max_width >= WIDE);
    let mut shown = columns();
    shown.retain(|one| (is_wide || !one.wide) && (verbose || !one.detail));
    let mut table = Table::new(shown.iter().map(|one| one.column).collect::<Vec<_>>());
    for state in &observed.members {
        table.row(shown.iter().map(|one| (one.cell)(state)));
    }
    table.fitted(max_width, &["FSYNC"]).render(ui.paint(), max_width)
}

fn headline(cluster: &ClusterConfig, observed: &Observed, health: &Health, paint: Paint) -> String {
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

/// One line for each phrase about checks that did not run. `None`: there are no phrases.
pub fn not_checked_lines(ui: &Ui, phrases: &[String]) -> Option<String> {
    let line = |phrase: &String| {
        let text =
            format!("{} {}", ui.paint().yellow("not checked:"), text::escape_controls(phrase).replace('\n', " "));
        text::wrap_text(&text, ui.screen.prose_width().saturating_sub(2)).join("\n  ")
    };
    (!phrases.is_empty()).then(|| phrases.iter().map(line).collect::<Vec<_>>().join("\n"))
}

/// The first sentence behind `label`. Further sentences and the advice are indented below it.
fn entry(label: &str, body: &str, hint: &Hint, columns: usize) -> String {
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
pub fn problem_lines(problems: &[Problem], paint: Paint, columns: usize) -> Vec<String> {
    problems.iter().map(|problem| entry(&label(problem, paint), &problem.text, &problem.hint, columns)).collect()
}

fn label(problem: &Problem, paint: Paint) -> String {
    match problem.severity {
        Severity::Critical => paint.red("critical:"),
        Severity::Warning | Severity::Notice => paint.yellow("warning:"),
    }
}

fn first_sentence(text: &str) -> &str {
    text.split_inclusive(". ").next().unwrap_or_default().trim_end()
}

/// The code and the first sentence of each ignored problem. `None`: there is none.
fn ignored_lines(ui: &Ui, health: &Health) -> Option<String> {
    let line = |problem: &Problem| {
        let first = first_sentence(&problem.text);
        entry(
            &ui.paint().dim("ignored:"),
            &format!("{}: {first}", problem.code),
            &Hint::default(),
            ui.screen.prose_width(),
        )
    };
    health.ignored_problems().into_iter().map(line).reduce(|all, next| format!("{all}\n{next}"))
}

/// The headline and the table.
fn overview(ui: &Ui, cluster: &ClusterConfig, observed: &Observed, health: &Health) -> String {
    let headline = text::wrap("", &headline(cluster, observed, health, ui.paint()), ui.screen.headline_width());
    if observed.members.is_empty() { headline } else { format!("{headline}\n\n{}", health_table(observed, ui)) }
}

/// Health for people, without a line feed at its end.
pub fn health_text(ui: &Ui, cluster: &ClusterConfig, observed: &Observed, health: &Health, notes: &[Note]) -> String {
    let overview = overview(ui, cluster, observed, health);
    let gaps = not_checked_lines(ui, &unchecked::phrases(health, observed));

    let complete = complete_text(ui, &overview, health, gaps.as_deref(), notes);
    let has_next_step = health.is_bad() || health.alerting().any(|problem| problem.code == Code::RunUnfinished);
    let is_short_enough = !has_next_step && complete.lines().count() <= SCREEN_LINES;
    if ui.shows_alternatives() || is_short_enough {
        return complete;
    }

    let footers: Vec<String> = ignored_lines(ui, health).into_iter().chain(gaps).collect();
    one_screen::render(ui, &overview, health, &footers, notes)
}

/// Every problem and note with all its advice.
fn complete_text(ui: &Ui, overview: &str, health: &Health, gaps: Option<&str>, notes: &[Note]) -> String {
    let prose = ui.screen.prose_width();
    let mut parts = vec![overview.to_owned()];
    if ui.options.verbose > 0 {
        parts.push(checks::table(ui, &health.report));
    }
    parts.extend(problem_lines(&health.problems(), ui.paint(), prose));
    parts.extend(ignored_lines(ui, health));
    parts.extend(gaps.map(str::to_owned));

    let now = clock::now();
    if let Some(rehearsed) = health.rehearsed.as_ref().filter(|last| last.problems(now).is_empty()) {
        parts.push(text::wrap("", &rehearsed.describe(now), prose));
    }
    for note in notes {
        parts.push(entry(&ui.paint().cyan("note:"), &note.text, &ui.cluster_flags().adapt(&note.hint), prose));
    }
    parts.join("\n\n")
}

/// What is known while hosts have not responded yet. It has no advice, because that may still change.
pub fn preview_text(ui: &Ui, cluster: &ClusterConfig, observed: &Observed, health: &Health, waiting: &str) -> String {
    let prose = ui.screen.prose_width();
    let mut parts = vec![overview(ui, cluster, observed, health)];
    for problem in health.alerting().filter(|problem| !health.run_symptoms.contains(&problem.text)) {
        parts.push(entry(&label(problem, ui.paint()), &problem.text, &Hint::default(), prose));
    }
    parts.push(ui.paint().dim(&text::cut(&text::escape_line(waiting), prose)));
    parts.join("\n\n")
}

/// The result of `alarms`. `none_active`: the members report their alarms, and there are none.
pub fn alarms_text(ui: &Ui, none_active: bool, problems: &[Problem]) -> String {
    let mut parts: Vec<String> = none_active.then(|| "No active alarms.".to_owned()).into_iter().collect();
    parts.extend(problem_lines(problems, ui.paint(), ui.screen.prose_width()));
    parts.join("\n\n")
}

/// The member list for people.
pub fn members_text(ui: &Ui, observed: &Observed) -> String {
    let identity = ["MEMBER", "ID", "HOST", "ROLE", "STATUS", "VERSION"].map(Column::Name);
    let urls = ["PEER URLS", "CLIENT URLS"].map(Column::Name);
    let render = |columns: Vec<Column>, cells: &dyn Fn(&MemberState) -> Vec<Cell>, max_width: Option<usize>| {
        let mut table = Table::new(columns);
        for state in &observed.members {
            table.row(cells(state));
        }
        table.render(ui.paint(), max_width)
    };
    let whole = render(
        [&identity[..], &urls[..]].concat(),
        &|state: &MemberState| [identity_cells(state), url_cells(state)].concat(),
        None,
    );
    let max_width = ui.screen.data_columns;
    if max_width.is_none_or(|max_width| whole.lines().all(|line| text::width(line) <= max_width)) {
        return whole;
    }
    let named_urls = |state: &MemberState| [vec![member_name(state)], url_cells(state)].concat();
    let second = render([&identity[..1], &urls[..]].concat(), &named_urls, max_width);
    format!("{}\n\n{second}", render(identity.to_vec(), &identity_cells, max_width))
}

fn identity_cells(state: &MemberState) -> Vec<Cell> {
    let host = state.host.clone().filter(|host| state.member.as_ref().is_none_or(|member| member.name != *host));
    let version = shown(state.version);
    vec![
        member_name(state),
        id(state).into(),
        host.unwrap_or_default().into(),
        role(state),
        status(state),
        version.into(),
    ]
}

fn url_cells(state: &MemberState) -> Vec<Cell> {
    match &state.member {
        Some(member) => vec![member.peer_urls.join(",").into(), member.client_urls.join(",").into()],
        None => vec![Cell::default(), state.endpoint.as_str().into()],
    }
}

/// A monitoring plugin's line: `ETCD OK - … | performance data`.
pub fn nagios_line(cluster: &ClusterConfig, observed: &Observed, health: &Health, code: u8) -> String {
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

    let word = ["OK", "WARNING", "CRITICAL", "UNKNOWN"][usize::from(code.min(3))];
    format!("ETCD {word} - {} | {}", text::escape_controls(&text), data.join(" "))
}
