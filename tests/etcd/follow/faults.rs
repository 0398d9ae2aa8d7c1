//! Lost members, gaps, other histories, full disks and damaged files.

use std::path::Path;

use etcdops::backup_list::chain::ChangeFile;
use etcdops::etcd_files::changes::{Change, Event, HEADER};
use etcdops::etcd_files::key_value::KeyValue;

use super::*;
use crate::support::small_disk::SmallDisk;

#[test]
fn the_chain_survives_the_loss_of_each_member() {
    let mut world = World::new(3);
    let _follower = Follower::start(&world.cli);
    let base = wait_until_stored(&world.store());

    for lost in 0..3 {
        let put = |etcds: &Etcds, key: String| {
            wait_until("the others serve", || etcds.etcdctl((lost + 1) % 3, &["put", &key, "v"]).status.success());
        };
        world.etcds.freeze(lost);
        put(&world.etcds, format!("frozen-{lost}"));
        wait_until_stored(&world.store());

        world.etcds.kill(lost);
        put(&world.etcds, format!("killed-{lost}"));
        world.etcds.start_again(lost);
        wait_until("the member is back", || world.etcds.etcdctl(lost, &["get", "first"]).status.success());
    }

    let end = wait_until_stored(&world.store());
    assert_eq!((&end.manifest.name, world.count_backups()), (&base.manifest.name, 1));
    let keys = json(&world.cli, &["backups", "keys", "--revision", &end.last_revision().to_string()]);
    assert_eq!(keys["keys"].as_array().unwrap().len(), 7, "{keys}");
}

#[test]
fn a_compaction_during_an_absence_starts_a_new_base() {
    let world = World::new(1);
    let follower = Follower::start(&world.cli);
    let old = world.put_and_wait("a", "1");
    drop(follower);

    world.etcds.control(0, &["del", "a"]);
    world.etcds.control(0, &["compact", "4"]);
    let follower = Follower::start(&world.cli);
    assert!(follower.output().contains("because the history has been compacted"));

    let new = world.put_and_wait("b", "2");
    assert_ne!(new.manifest.name, old.manifest.name);
    let _ = world.cli.run(["backups", "keys", "--revision", "5"]).code(0).stdout("b\nfirst\n");
}

#[test]
fn a_long_absence_starts_a_new_base() {
    let world = World::with(Etcds::start(DEFAULT_VERSION, 1, false, &["--unsafe-no-fsync"]));
    drop(Follower::start(&world.cli));

    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let client = etcd_client::Client::connect([world.etcds.url(0)], None).await.unwrap();
        let writers = (0..32).map(async |_| {
            for _ in 0..630 {
                client.kv_client().put("counter", "v", None).await.unwrap();
            }
        });
        futures_util::future::join_all(writers).await;
    });
    assert!(Follower::start(&world.cli).output().contains("because the follower is 20,160 revisions behind"));
}

fn copy_directory(cli: &Cli, from: &Path, to: &Path) {
    assert!(cli.command_at(Path::new("cp")).arg("-aT").args([from, to]).status().unwrap().success());
}

/// Puts a copy of the data directory of the stopped member in its place.
pub(super) fn roll_back(world: &World, image: &Path) {
    let data = world.etcds.nodes[0].dir.join("data");
    fs::remove_dir_all(&data).unwrap();
    copy_directory(&world.cli, image, &data);
}

pub(super) fn save_image(world: &World, image: &Path) {
    copy_directory(&world.cli, &world.etcds.nodes[0].dir.join("data"), image);
}

/// The cluster ID is the same, no revision is skipped, and even the last write is equal.
#[test]
fn another_history_with_the_same_revisions_starts_a_new_base() {
    let mut world = World::new(1);
    let image = world.etcds.path("image");
    let restart = |world: &mut World| {
        world.etcds.start_again(0);
        wait_until("etcd serves", || world.etcds.etcdctl(0, &["get", "first"]).status.success());
    };
    world.etcds.kill(0);
    save_image(&world, &image);
    restart(&mut world);

    let follower = Follower::start(&world.cli);
    world.put_and_wait("discarded", "1");
    let old = world.put_and_wait("last", "1");
    drop(follower);

    world.etcds.kill(0);
    roll_back(&world, &image);
    restart(&mut world);
    for key in ["real", "last", "later"] {
        world.etcds.control(0, &["put", key, "1"]);
    }

    let follower = Follower::start(&world.cli);
    assert!(follower.output().contains("because the cluster has another history up to revision 4"));
    world.put_and_wait("newest", "1");
    let _ = world.cli.run(["backups", "keys", "--revision", "6"]).code(0).stdout("first\nlast\nlater\nnewest\nreal\n");
    let beyond = world.cli.run(["backups", "keys", &old.manifest.name, "--revision", "5"]);
    let _ = beyond.code(3).stderr_contains(&["The last revision in backup", "is 4."]);
}

#[test]
fn a_full_disk_delays_the_chain_and_leaves_no_gap() {
    let world = World::new(1);
    world.cli.write("etcdops.yaml", &format!("clusters:\n  c:\n    endpoints: [{}]\n", world.etcds.url(0)));
    let disk = SmallDisk::mount(&world.cli, 64);
    let store = disk.path("etcdops/backups/c");
    let mut follower = Follower::spawn(&mut disk.command(&format!("exec etcdops {}", ARGUMENTS.join(" "))));
    follower.wait_for("Following ");

    disk.fill(0);
    world.etcds.control(0, &["put", "while-full", "1"]);
    follower.wait_for("No space left on device");
    world.etcds.control(0, &["put", "still-full", "2"]);
    disk.remove_ballast();

    assert_eq!(wait_until_stored(&store).chain.unwrap().base_revision, 2);
    let _ = disk.run("etcdops backups keys --revision 4").code(0).stdout("first\nstill-full\nwhile-full\n");
}

#[test]
fn a_lost_file_starts_a_new_base() {
    let world = World::new(1);
    let follower = Follower::start(&world.cli);
    let old = world.put_and_wait("a", "1");
    drop(follower);

    let dir = world.dir_of(&old);
    fs::remove_file(dir.join(&list_change_files(&dir)[0])).unwrap();
    let _ = world
        .cli
        .run(["backups", "verify"])
        .code(1)
        .stderr_contains(&["1 backup failed verification", "revision 3 is missing"]);

    let _follower = Follower::start(&world.cli);
    let new = world.put_and_wait("b", "2");
    assert_ne!(new.manifest.name, old.manifest.name);
    assert_eq!(world.read(&new, "a"), "1");
}

#[test]
fn a_chain_that_differs_from_the_next_base_is_a_problem_of_health() {
    let world = World::new(1);
    let follower = Follower::start(&world.cli);
    let old = world.put_and_wait("a", "right");
    assert_eq!(follower.stop(Signal::INT), Some(0));

    // An intact file with another value, as from a watch with a bug.
    let dir = world.dir_of(&old);
    let [name] = list_change_files(&dir).try_into().unwrap();
    fs::remove_file(dir.join(&name)).unwrap();
    let wrong = Event::put(&KeyValue { key: b"a", created: 3, modified: 3, version: 1, value: b"wrong", lease: 0 });
    let mut content = HEADER.to_vec();
    Change { revision: 3, events: vec![wrong], ..Change::default() }.append_to(&mut content);
    let stored = zstd::encode_all(content.as_slice(), 1).unwrap();
    let file = ChangeFile::new(3..=3, ChangeFile::parse(&name).unwrap().last_write, &stored, false);
    fs::write(dir.join(file.name()), stored).unwrap();

    let mut follower = Follower::start(&world.cli);
    let _ = world.cli.run(["backup", "--yes"]).code(0);
    follower.wait_for("differ in 1 key");

    let problem = world.find_problem("chain-mismatch").unwrap();
    let argv = |number: usize| {
        problem["commands"][number]["argv"].as_array().unwrap()[1..].iter().map(|word| word.as_str().unwrap())
    };
    let _ = world.cli.run(argv(0)).code(0).stdout("~ a\n").stderr_contains(&["may be wrong"]);
    wait_until("the old base is released", || world.cli.run(argv(1).chain(["--yes"])).code == 0);
    assert_eq!(world.find_problem("chain-mismatch"), None);
}
