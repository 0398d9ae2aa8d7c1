//! The first screen of `recover`, from the simulated world.

use etcdops::backup_list::BackupList;
use etcdops::base::duration::Span;
use etcdops::cluster::host::ClusterConfig;
use etcdops::procedures::health::summary::predicate;
use etcdops::procedures::health::verdict::{Circumstances, ClusterVerdict, verdict};
use etcdops::procedures::recovery::planner::{self, BackupFound, Goal, Planner};
use etcdops::ui::recover_view::{self, Listing};
use etcdops::ui::screen::Screen;
use etcdops::ui::{OutputOptions, Ui};
use jiff::{SignedDuration, Timestamp};

use crate::world::World;

const COLUMNS: usize = 80;
const HOSTS: [&str; 3] = ["etcd-1", "etcd-2", "etcd-3"];

/// Three members, two spare hosts, a backup, and three writes after it.
fn backed_up() -> (World, ClusterConfig) {
    let (world, cluster) = World::of("3.5.35".parse().unwrap(), 3).spare(2).build();
    world.take_backup("2026-11-20-0200-k3f9-snapshot");
    for _ in 0..3 {
        assert!(world.write());
    }
    world.allow_quorum_loss();
    (world, cluster)
}

/// What `recover` prints until it waits for a choice, 14 hours after the backup.
fn screen(world: &World, cluster: &ClusterConfig, listing: Listing) -> String {
    let found = world.drive(planner::find(cluster, world, Span::seconds(10))).unwrap();
    let taken: Timestamp = "2026-11-20T02:00:00Z".parse().unwrap();
    let now = taken + SignedDuration::from_hours(14);
    let state = verdict(&found.evidence, cluster, Circumstances { now, inventory: true, voters: Some(3) }).verdict;
    let mut lines = vec![recover_view::describe_check_start(&cluster.name)];
    if state == ClusterVerdict::Healthy {
        lines.push(recover_view::describe_nothing_to_recover(&cluster.name, state));
        return lines.join("\n");
    }
    let mut store = BackupList::default();
    world.change_backups(|all| store.backups = all.clone());
    store.backups[0].manifest.taken = taken;
    let backups = BackupFound::of(&store, cluster, &found.known(None), now);
    let choices =
        Planner { cluster, findings: &found, backups: &backups, record: None, goal: &Goal::default() }.list_choices();
    let (ui, _) = Ui::captured(OutputOptions::default(), Screen::plain(COLUMNS));
    lines.push(format!("{} {}.\n", cluster.name, predicate(state)));
    lines.push(recover_view::render(&ui, &found, &choices, listing));
    if listing == Listing::Menu {
        lines.push(format!("? {}", recover_view::choose_question(&choices)));
        let rows = recover_view::list_menu_rows(&choices);
        let widest = rows.iter().map(|(label, _)| label.len()).max().unwrap();
        lines.extend(rows.iter().map(|(label, loss)| format!("  {label:widest$}  {loss}")));
    }
    let screen = lines.join("\n");
    // A list of commands may scroll, but a menu must fit.
    assert!(screen.lines().count() <= if listing == Listing::Menu { 24 } else { 30 }, "{screen}");
    assert!(screen.lines().all(|line| line.len() <= COLUMNS || line.contains("etcdops ")), "{screen}");
    screen
}

#[test]
fn quorum_loss() {
    let (world, cluster) = backed_up();
    for host in &HOSTS[1..] {
        world.power_off(host);
    }
    insta::assert_snapshot!("quorum-loss", screen(&world, &cluster, Listing::Menu));
    insta::assert_snapshot!("quorum-loss-plan", screen(&world, &cluster, Listing::Commands));
}

#[test]
fn total_loss() {
    let (world, cluster) = backed_up();
    for host in HOSTS {
        world.stop_etcd(host);
        world.wipe_data(host);
    }
    insta::assert_snapshot!("total-loss", screen(&world, &cluster, Listing::Menu));
}

#[test]
fn healthy() {
    let (world, cluster) = backed_up();
    insta::assert_snapshot!("healthy", screen(&world, &cluster, Listing::Menu));
}
