//! The screens of `health`, `health --watch`, `members`, `alarms` and `debug-log status`.

use std::sync::Arc;
use std::time::Duration;

use etcdops::backup_list::BackupList;
use etcdops::base::duration::Span;
use etcdops::cluster::host::ClusterConfig;
use etcdops::observe::known_runs::KnownRuns;
use etcdops::observe::{Depth, Evidence};
use etcdops::procedures::health::events::Events;
use etcdops::procedures::health::examine::{Examined, Request, examine};
use etcdops::procedures::health::problems::of_alarms;
use etcdops::procedures::health::verdict::Health;
use etcdops::procedures::health::{log_levels, notes};
use etcdops::procedures::recovery::planner::{Goal, Planner, find_data};
use etcdops::transport::Transport;
use etcdops::ui::health_view::watch::{Check, Frame, Overdue, render};
use etcdops::ui::screen::Screen;
use etcdops::ui::{OutputOptions, Ui, fleet_view, health_view};

use crate::world::World;

const TIMEOUT: Span = Span::seconds(10);
/// Long enough for an election.
const SETTLE: Duration = Duration::from_secs(30);

struct Prod {
    world: World,
    cluster: ClusterConfig,
    ui: Arc<Ui>,
}

impl Prod {
    fn of(voters: usize) -> Self {
        let (world, cluster) = World::of("3.5.35".parse().unwrap(), voters).spare(usize::from(voters == 1)).build();
        let cluster = ClusterConfig { name: "prod".to_owned(), ..cluster };
        Self { world, cluster, ui: Ui::captured(OutputOptions::default(), Screen::plain(80)).0 }
    }

    fn power_off(&self, host: &str) {
        self.world.power_off(host);
        self.world.advance(SETTLE);
    }

    /// Latencies are measured in real time, so they are replaced. The command adds the fsync times.
    fn examine(&self) -> (Evidence, Health) {
        let examination = examine(&self.cluster, &self.world, Request::new(TIMEOUT, Depth::Thorough));
        let Examined { mut evidence, health, .. } = self.world.drive(examination).unwrap();
        for state in &mut evidence.observed.members {
            state.latency_ms = state.latency_ms.map(|_| 2.4);
            state.fsync_ms = state.latency_ms.map(|_| 1.2);
        }
        (evidence, health)
    }

    fn health(&self) -> String {
        let (evidence, mut health) = self.examine();
        if health.is_bad() {
            let findings = &self.world.drive(find_data(&self.cluster, &evidence, &self.world, TIMEOUT)).unwrap();
            let planner =
                Planner { cluster: &self.cluster, findings, backups: &[], record: None, goal: &Goal::default() };
            planner.choose_steps(&mut health.report);
        }
        health_view::render_health(&self.ui, &self.cluster, &evidence.observed, &health, &[])
    }

    fn check(&self, events: &mut Events, at: &str) -> Check {
        let (evidence, health) = self.examine();
        let at = format!("2026-11-20T{at}Z").parse().unwrap();
        events.record("prod", &evidence.observed, &health, at);
        Check { at, observed: evidence.observed, health, run: None }
    }

    fn frame(&self, check: &Check, overdue: Option<&Overdue>, events: &Events) -> String {
        let frame =
            render(&self.ui, &Frame { cluster: &self.cluster, check: Some(check), overdue, events: &events.list });
        assert!(frame.lines().count() < 24, "{frame}");
        frame
    }
}

#[track_caller]
fn screen(name: &str, text: &str) {
    assert!(text.lines().all(|line| line.chars().count() <= 80), "{text}");
    insta::assert_snapshot!(name, text);
}

#[test]
fn healthy() {
    let prod = Prod::of(3);
    screen("healthy", &prod.health());
    screen("members", &health_view::render_members(&prod.ui, &prod.examine().0.observed));
}

#[test]
fn not_checked() {
    let mut prod = Prod::of(3);
    prod.world.allow_sudo("etcd-3", false);
    screen("not_checked", &prod.health());
    prod.ui = Ui::captured(OutputOptions { verbose: 1, ..OutputOptions::default() }, Screen::plain(80)).0;
    screen("every_check", &prod.health());
}

#[test]
fn one_member_down() {
    let prod = Prod::of(3);
    prod.world.stop_etcd("etcd-3");
    prod.world.advance(SETTLE);
    screen("member_stopped", &prod.health());
    prod.power_off("etcd-3");
    screen("host_off", &prod.health());
}

#[test]
fn no_quorum() {
    let prod = Prod::of(3);
    prod.power_off("etcd-2");
    prod.power_off("etcd-3");
    screen("no_quorum", &prod.health());
    let row = |name: &str, prod: &Prod| {
        let (evidence, health) = prod.examine();
        fleet_view::ClusterRow { cluster: name.to_owned(), observed: evidence.observed, health }
    };
    screen(
        "all",
        &fleet_view::render(&prod.ui, &[row("prod", &prod), row("staging", &Prod::of(3))], jiff::Timestamp::UNIX_EPOCH),
    );
    prod.power_off("etcd-1");
    screen("unknown", &prod.health());
}

#[test]
fn nospace() {
    let prod = Prod::of(3);
    prod.world.grow_history(2 << 30);
    prod.world.raise_alarm("etcd-2", "NOSPACE");
    screen("nospace", &prod.health());
    screen("alarms", &health_view::render_alarms(&prod.ui, false, &of_alarms(&prod.examine().0)));
}

#[test]
fn a_single_member_without_a_backup_has_notes_and_no_problems() {
    let prod = Prod::of(1);
    let (evidence, health) = prod.examine();
    assert_eq!(health.problems(), []);
    let single = |dead: &[String]| notes::single_member(&prod.cluster, &evidence.observed, &health, dead);
    assert_eq!(single(&["etcd-2".to_owned()]), None, "a dead host is not a spare");
    let notes = [
        single(&[]).unwrap(),
        notes::no_backup(&prod.cluster, &health, &BackupList::default(), &KnownRuns::default()).unwrap(),
    ];
    screen("notes", &health_view::render_health(&prod.ui, &prod.cluster, &evidence.observed, &health, &notes));
}

#[test]
fn watch() {
    let (prod, mut events) = (Prod::of(3), Events::default());
    prod.world.make_leader("etcd-3");
    prod.world.advance(SETTLE);
    let healthy = prod.check(&mut events, "16:08:50");
    let overdue = Overdue { waited: Duration::from_secs(2), silent: vec!["etcd-3".to_owned()] };
    screen("watch_overdue", &prod.frame(&healthy, Some(&overdue), &events));
    prod.power_off("etcd-3");
    let degraded = prod.check(&mut events, "16:09:02");
    let during = Check { run: Some("Replace etcd-3 with a new member on etcd-4".to_owned()), ..degraded };
    screen("watch_run", &prod.frame(&during, None, &events));
    prod.power_off("etcd-2");
    let mut lost = prod.check(&mut events, "16:11:40");
    screen("watch_no_quorum", &prod.frame(&lost, None, &events));
    lost.health.report.results = vec![lost.health.report.results[0].clone(); 5];
    let crowded = prod.frame(&lost, None, &events);
    assert!(crowded.contains("4 more problems") && crowded.ends_with("prod has no quorum"), "{crowded}");
}

#[test]
fn debug_log_status() {
    let prod = Prod::of(3);
    prod.world.enable_debug_log("etcd-2", Duration::from_mins(30));
    prod.power_off("etcd-3");
    let asked = log_levels::ask(&["etcd-3", "etcd-1", "etcd-2"], &prod.world, TIMEOUT);
    let found = prod.world.drive(asked).unwrap();
    screen("debug_log_status", &health_view::log_levels::render(&prod.ui, &found, prod.world.now()));
}
