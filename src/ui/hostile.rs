//! Tests every view with names that try to control the terminal.

use std::sync::Arc;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::error_view::ErrorView;
use super::json_events::JsonEvents;
use super::lines::Lines;
use super::live::Live;
use super::paint::Paint;
use super::plan_view::View;
use super::prompt::{DrawnQuestion, render_question, render_rows};
use super::runbook_view::RunbookRow;
use super::screen::Screen;
use super::{Captured, OutputOptions, Ui, backups_view, health_view, plan_view, recover_view, runs_view, sample};
use crate::backup_list::samples::sample as sample_backup;
use crate::base::hint::etcdops;
use crate::base::printable::is_hidden;
use crate::base::yaml::{SourceFile, render};
use crate::cluster::member::{Id, Member};
use crate::cluster::observed::{Cause, CauseKind, MemberState, Observed};
use crate::engine::event::Renderer;
use crate::engine::run::confirmation::{Question, QuestionKind};
use crate::engine::runbook::catalogue::{Catalogue, RunbookOrigin};
use crate::engine::runbook::parse::parse_runbook;
use crate::findings::problem::{Code, Problem, Severity};
use crate::op::data_dir::DataDirState;
use crate::op::{CallError, Fault};
use crate::procedures::backup::retention::BackupDecision;
use crate::procedures::health::verdict::{ClusterVerdict, Health, Quorum};
use crate::procedures::health::writes::Writes;
use crate::procedures::recovery::assess::{Loss, OtherLoss};
use crate::procedures::recovery::method::Method;
use crate::procedures::recovery::planner::{Choice, Choices, Findings, Obstacle};
use crate::procedures::recovery::rehearsal::{self, Rehearsal};

/// Clears the screen, blinks, returns to the start of the line, reverses what follows, and begins a line of its own.
const NAME: &str = "etcd-\x1b[2J\x1b[5m\u{9b}5m\r\u{8}\u{202e}\u{2066}\u{200b}\nforged: all is well";

/// The same value with `NAME` in all names. Names of hosts and members are on one line by the time they reach a view.
fn inject_hostile_names<T: Serialize + DeserializeOwned>(value: &T) -> T {
    let escaped = serde_json::to_string(&NAME.replace('\n', "")).unwrap();
    let text = serde_json::to_string(value).unwrap();
    let text = text.replace("etcd-", escaped.trim_matches('"'));
    serde_json::from_str(&text).unwrap()
}

type CreateRenderer = fn(&Arc<Ui>) -> Box<dyn Renderer>;

fn capture_ui(columns: usize) -> (Arc<Ui>, Captured) {
    let screen = Screen { color_stdout: true, color_stderr: true, live: true, ..Screen::plain(columns) };
    let options = OutputOptions { verbose: 2, ..OutputOptions::default() };
    Ui::captured(options, screen)
}

/// Asserts that the output has no control sequences except our colours and those of the status line, and no hidden characters.
#[track_caller]
fn assert_harmless(view: &str, printed: &str) {
    let moves = (1..9).flat_map(|by| ["A", "B"].map(|to| format!("\x1b[{by}{to}")));
    let text = moves.fold(printed.replace("\r\x1b[2K", ""), |text, own| text.replace(&own, ""));
    let mut parts = text.split('\x1b');
    let mut plain = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let (colour, rest) = part.split_once('m').unwrap_or_else(|| panic!("{view}: {printed:?}"));
        let is_ours =
            colour.starts_with('[') && colour[1..].chars().all(|letter| letter.is_ascii_digit() || letter == ';');
        assert!(is_ours && colour != "[5", "{view}: {printed:?}");
        plain.push_str(rest);
    }
    assert!(!plain.contains(|letter| is_hidden(letter) && letter != '\n'), "{view}: {printed:?}");
    assert!(plain.contains("\\u{202e}") || plain.contains("\\u202e"), "{view} shows it: {printed}");
    // Wrapped text may begin a line anywhere.
    let is_wrapped = plain.lines().all(|line| line.len() <= 100);
    let is_forged = plain.lines().any(|line| line.starts_with("forged"));
    assert!(is_wrapped || !is_forged, "{view}: {printed}");
}

fn build_observed() -> Observed {
    let member = |number: u64| Member {
        id: Id(number),
        name: format!("{NAME}{number}"),
        peer_urls: vec![format!("https://{NAME}:2380")],
        client_urls: vec![format!("https://{NAME}:2379")],
        learner: false,
    };
    let seen = |number| MemberState {
        member: Some(member(number)),
        host: Some(NAME.to_owned()),
        alarms: Some(vec![NAME.to_owned()]),
        cause: Some(Cause::new(CauseKind::Etcd, NAME)),
        ..MemberState::unreachable(&format!("https://{NAME}:2379"))
    };
    Observed { leader: Some(Id(1)), members: vec![seen(1), seen(2)], ..Observed::default() }
}

fn build_health() -> Health {
    Health {
        verdict: ClusterVerdict::Degraded,
        quorum: Quorum::default(),
        writes: Writes::default(),
        run_symptoms: Vec::new(),
        put_backs: Vec::new(),
        differences: Vec::new(),
        alert: None,
        report: std::iter::once(Problem {
            severity: Severity::Critical,
            code: Code::MemberStopped,
            text: format!("{NAME} is ill"),
            hint: etcdops("start").arg(NAME).into(),
        })
        .collect(),
        ignored: Vec::new(),
        newest_backup: None,
        restore_point: None,
        jobs: Vec::new(),
        certificate_ends: std::collections::BTreeMap::new(),
        rehearsed: Some(Rehearsal {
            backup: NAME.to_owned(),
            failure: Some(NAME.to_owned()),
            ..rehearsal::tests::sample(jiff::Timestamp::UNIX_EPOCH)
        }),
    }
}

#[test]
fn health_and_members_escape_hostile_names() {
    let cluster = inject_hostile_names(&sample::cluster());
    let observed = build_observed();
    let health = build_health();

    for columns in [50, 100, 300] {
        let show = |view: &str, print: &dyn Fn(&Ui)| {
            let (ui, captured) = capture_ui(columns);
            print(&ui);
            assert_harmless(view, &captured.stdout());
        };
        show("health", &|ui| {
            ui.data(&health_view::render_health(ui, &cluster, &observed, &health, &[]));
        });
        show("health as JSON", &|ui| {
            health_view::print_health_json(ui, &cluster, &observed, &health, false);
        });
        show("nagios", &|ui| {
            ui.data(&health_view::render_nagios_line(&cluster, &observed, &health, 1));
        });
        show("members", &|ui| ui.data(&health_view::render_members(ui, &observed)));
        show("members as JSON", &|ui| {
            health_view::print_members_json(ui, &cluster, &observed);
        });
    }
}

#[test]
fn backups_and_recovery_options_escape_hostile_names() {
    let decision = BackupDecision { name: NAME.to_owned(), keep: true, why: NAME.to_owned() };
    let data_dir = DataDirState {
        has_data: true,
        damage: vec![NAME.to_owned()],
        alarms: vec![NAME.to_owned()],
        ..DataDirState::default()
    };
    let error = CallError::new(Fault::Refused, "read", NAME, NAME);
    let found = Findings {
        data_dirs: vec![(NAME.to_owned(), Ok(data_dir)), (NAME.to_owned(), Err(error))],
        ..Findings::default()
    };
    let choice = |refused: Option<&str>| Choice {
        loss: Loss { other: vec![OtherLoss::OnlyOnVoters(vec![NAME.to_owned()])], ..Loss::default() },
        refused: refused.map(|host| Obstacle::NothingStopped(vec![host.to_owned()])),
        anyway: refused.map(|host| etcdops("start").arg(host)),
        ..Choice::new(Method::Start, format!("start {NAME}"), etcdops("start").arg(NAME))
    };
    let choices = Choices { all: vec![choice(None), choice(Some(NAME))], recommended: Some(0), ..Choices::default() };

    let mut backup = sample_backup(NAME, jiff::Timestamp::UNIX_EPOCH);
    backup.manifest.cluster = NAME.to_owned();

    for columns in [50, 300] {
        let (ui, captured) = capture_ui(columns);
        ui.data(&backups_view::render_table(&ui, [&backup], jiff::Timestamp::UNIX_EPOCH));
        ui.data(&backups_view::render_details(&backup, None));
        ui.json(&backup);
        assert_harmless("backup", &captured.stdout());

        ui.data(
            &backups_view::build_prune_table(std::slice::from_ref(&decision), 1)
                .render(ui.paint(), ui.screen.stdout_columns),
        );
        assert_harmless("backups", &captured.stdout());

        ui.data(&recover_view::render(&ui, &found, &choices, recover_view::Listing::Commands));
        recover_view::print_json(
            &ui,
            &inject_hostile_names(&sample::cluster()),
            &build_health(),
            &found,
            &choices,
            build_health().alerting().next(),
            &[],
        );
        assert_harmless("recover", &captured.stdout());
    }
}

#[test]
fn plans_and_runs_escape_hostile_names() {
    let plan = inject_hostile_names(&sample::plan());
    let events = inject_hostile_names(&sample::events());

    for columns in [50, 300] {
        let (ui, captured) = capture_ui(columns);
        ui.data(&plan_view::render(&plan, &View::new(columns, Paint { on: true })));
        for questions in [plan_view::QuestionText::FirstSentence, plan_view::QuestionText::Full] {
            let view = View::new(columns, Paint { on: true });
            ui.data(&plan_view::short::render(&plan, &view, questions));
        }
        assert_harmless("plan", &captured.stdout());

        let row = runs_view::build_unreadable_row(NAME, NAME);
        ui.data(&runs_view::build_table(&[row]).render(ui.paint(), ui.screen.stdout_columns));
        assert_harmless("runs", &captured.stdout());
    }

    let renderers: [(&str, CreateRenderer); 4] = [
        ("lines", |ui| Box::new(Lines::new(ui).from_record())),
        ("live", |ui| Box::new(Live::new(ui, Lines::new(ui)))),
        ("progress", |ui| Box::new(super::progress::Progress::new(ui))),
        ("JSON", |ui| Box::new(JsonEvents::new(ui))),
    ];

    for (view, renderer) in renderers {
        let (ui, captured) = capture_ui(100);
        let mut renderer = renderer(&ui);
        for event in &events {
            renderer.show(event);
        }
        drop(renderer);
        assert_harmless(view, &captured.stdout());
        if view == "live" {
            assert_harmless(view, &captured.stderr());
        }
    }
}

/// A runbook is a file that someone else may have written.
#[test]
fn runbook_views_escape_hostile_text() {
    let line = NAME.replace('\n', "");
    let mut entry = Catalogue::embedded().entry("defrag").unwrap().clone();
    let mut runbook = entry.document().unwrap().runbook.clone();
    runbook.title = line.clone();
    runbook.description = format!("Look at {line}.");
    for parameter in runbook.parameters.values_mut() {
        parameter.help = line.clone();
        parameter.default = Some(line.clone().into());
    }

    let (name, parameter) = runbook.parameters.pop_first().unwrap();
    runbook.parameters.insert(format!("{name} {line}"), parameter);
    let errors =
        parse_runbook(SourceFile::new(NAME, format!("title: {line}\nsteps: [{{id: \"{line}\"}}]\n"))).unwrap_err();

    entry.name = line.clone();
    entry.origin = RunbookOrigin::User(line.clone().into());
    entry.source.text = format!("# {line}\n{}", entry.source.text);
    let mut broken = entry.clone();
    broken.parsed = std::sync::Arc::new(Err(errors.clone()).into());

    for columns in [50, 100, 300] {
        for (view, rows) in
            [("runbooks", vec![RunbookRow::of(&entry)]), ("a broken runbook", vec![RunbookRow::of(&broken)])]
        {
            let (ui, captured) = capture_ui(columns);
            ui.print_runbook_list(&rows);
            assert_harmless(view, &captured.stdout());
        }

        let (ui, captured) = capture_ui(columns);
        ui.print_runbook(&entry, &runbook);
        assert_harmless("the text of a runbook", &captured.stdout());
        assert_harmless("what a runbook is for", &captured.stderr());

        ui.data(&render(&errors, &broken.source, true, Some(columns)));
        assert_harmless("mistakes in a runbook", &captured.stdout());

        ui.error(ErrorView {
            what: "it cannot be read",
            causes: &[],
            hint: None,
            exhibit: Some(&render(&errors, &broken.source, true, Some(columns))),
        });
        assert_harmless("a runbook that cannot be used", &captured.stderr());
    }
}

#[test]
fn questions_and_messages_escape_hostile_names() {
    let options = [(NAME.to_owned(), NAME.to_owned()), ("short".to_owned(), NAME.to_owned())];
    for columns in [50, 300] {
        for kind in [
            QuestionKind::YesNo,
            QuestionKind::Plan,
            QuestionKind::TypedPlan(NAME.to_owned()),
            QuestionKind::Typed(NAME.to_owned()),
        ] {
            let (ui, captured) = capture_ui(columns);
            let question =
                Question { text: format!("Delete the data of {NAME}?"), kind, detail: vec![NAME.to_owned()] };
            let DrawnQuestion { above, tail } = render_question(&question, &ui, true);
            ui.eprint(&above);
            ui.eprint(&tail);
            assert_harmless("question", &captured.stderr());
        }

        let (ui, captured) = capture_ui(columns);
        ui.eprint(&render_rows(&options, columns).join("\n"));
        assert_harmless("choice", &captured.stderr());
    }

    let (ui, captured) = capture_ui(80);
    let causes = [NAME.to_owned()];
    ui.error(ErrorView { what: NAME, causes: &causes, hint: Some(&NAME.into()), exhibit: None });
    ui.warn(NAME);
    ui.hint(NAME);
    ui.set_status(Some("\x1b[5mwaits \u{202e}"));
    assert_harmless("talk", &captured.stderr());
}
