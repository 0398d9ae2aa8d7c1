//! Disks that old data fills, and hosts with different versions of etcd.

use etcdops::cluster::version::Version;

use super::{Simulation, play};
use crate::support::sequence::Change::{Start, Stop, Wipe};
use crate::support::sequence::Event::{On, Write};
use crate::support::sequence::{Runner, Setup, Testbed, Writes};

const V35: Version = Version::new(3, 5, 35);
const V36: Version = Version::new(3, 6, 16);
const ON_V35: Setup = Setup { minor: 5, ..Setup::THREE };

/// A join needs 128 MiB, and a data directory takes 21 MiB.
fn set_free_space(cluster: &Runner<Simulation>, host: &str, mebibytes: u64) {
    cluster.testbed.world.add_disk(host, "/var/lib/etcd/", mebibytes << 20);
}

/// Runs a command without the judge, which expects every `recover --full` to succeed. Returns the output on one line.
#[track_caller]
fn run_unjudged(cluster: &mut Runner<Simulation>, line: &str, code: i32) -> String {
    let outcome = cluster.testbed.run(0, &line.split(' ').collect::<Vec<_>>());
    assert_eq!(outcome.code, Some(code), "{}", outcome.output);
    outcome.output.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[track_caller]
fn assert_moved_to_store(cluster: &mut Runner<Simulation>, host: &str) {
    assert!(!cluster.testbed.world.has_old_data(host));
    let list = run_unjudged(cluster, "backups list", 0);
    assert!(list.contains(&format!("-old-data-{host}")), "{list}");
}

#[test]
fn a_join_suggests_old_data_to_only_if_that_frees_enough() {
    play(Setup::THREE, &["replace-member etcd-3"], |cluster, line| {
        cluster.given(&[Write(2), On(vec![3], Stop)]);

        set_free_space(cluster, "etcd-3", 100);
        let refusal = run_unjudged(cluster, &format!("{line} --yes"), 3);
        assert!(refusal.contains("has only 100 MiB free") && !refusal.contains("--old-data-to"), "{refusal}");

        set_free_space(cluster, "etcd-3", 120);
        let moving = format!("{line} --old-data-to backups");
        cluster.expect(0, line, 3, &moving);
        cluster.expect(0, &moving, 0, "copied to the backup store");
        assert_moved_to_store(cluster, "etcd-3");
        cluster.assert_serves_all_but(3, &Writes::new());
    });
}

#[test]
fn the_joins_of_a_recovery_move_old_data() {
    play(Setup::THREE, &["recover --full", "recover --force-new-cluster etcd-1"], |cluster, line| {
        cluster.given(&[Write(2), On(vec![2, 3], Stop)]);
        for host in ["etcd-2", "etcd-3"] {
            cluster.testbed.world.damage_wal(host);
            set_free_space(cluster, host, 120);
        }

        let moving = format!("{line} --old-data-to backups");
        let refusal = run_unjudged(cluster, &format!("{line} --yes"), 3);
        assert!(refusal.contains("etcdops recover --full --old-data-to backups"), "{refusal}");
        cluster.expect(0, &moving, 0, "");
        assert_moved_to_store(cluster, "etcd-2");
        assert_moved_to_store(cluster, "etcd-3");
        cluster.assert_serves_all_but(3, &Writes::new());
    });
}

#[test]
fn clean_moves_what_it_would_keep() {
    play(Setup::THREE, &[()], |cluster, ()| {
        cluster.given(&[Write(2), On(vec![3], Stop)]);
        cluster.testbed.world.damage_wal("etcd-3");
        cluster.expect(0, "remove-member etcd-3", 0, "");

        let moving = "clean etcd-3 --old-data-to backups";
        set_free_space(cluster, "etcd-3", 120);
        cluster.expect(0, "add-member etcd-3", 3, "has only 120 MiB free");
        cluster.expect(0, "clean etcd-3", 0, moving);

        cluster.testbed.world.set_backup_store_free_space(1 << 20);
        cluster.expect(0, moving, 3, "the backup store has only 1 MiB free");
        assert!(cluster.testbed.world.has_old_data("etcd-3"));

        cluster.testbed.world.set_backup_store_free_space(1 << 40);
        cluster.expect(0, moving, 0, "Deleted 1 old copy");
        assert_moved_to_store(cluster, "etcd-3");
        cluster.expect(0, "add-member etcd-3", 0, "");
        cluster.assert_serves_all_but(3, &Writes::new());
    });
}

#[test]
fn a_recovery_names_the_version_that_joining_hosts_need() {
    play(ON_V35, &["recover --full", "recover --force-new-cluster etcd-1"], |cluster, line| {
        cluster.given(&[On(vec![1], Stop)]);
        cluster.testbed.world.install_version("etcd-1", V36);
        cluster.given(&[On(vec![1], Start)]);
        cluster.given(&[Write(2), On(vec![2, 3], Wipe)]);

        let changes = cluster.testbed.world.change_count();
        let refusal = run_unjudged(cluster, &format!("{line} --yes"), 3);
        assert!(
            refusal.contains("install etcd 3.6.16 on etcd-2") && refusal.contains("etcd-3 has etcd 3.5.35"),
            "{refusal}"
        );
        let menu = cluster.testbed.run(0, &["recover", "--plan"]).output;
        assert!(menu.contains("3.6.16") && !menu.contains("(recommended)"), "{menu}");
        assert_eq!(cluster.testbed.world.change_count(), changes);

        for host in ["etcd-2", "etcd-3"] {
            cluster.testbed.world.install_version(host, V36);
        }
        cluster.expect(0, line, 0, "The cluster version rises from 3.5 to 3.6");
        cluster.assert_serves_all_but(3, &Writes::new());
    });
}

#[test]
fn newer_hosts_do_not_prolong_an_outage() {
    play(ON_V35, &[V36, Version::new(3, 5, 16)], |cluster, version| {
        cluster.given(&[Write(2), On(vec![2, 3], Wipe)]);
        cluster.testbed.world.install_version("etcd-2", version);
        cluster.expect(0, "recover --full", 0, "");
        cluster.assert_serves_all_but(3, &Writes::new());
    });
}

#[test]
fn the_last_member_of_an_older_version_cannot_join_again() {
    play(ON_V35, &[()], |cluster, ()| {
        for number in [1, 2] {
            cluster.given(&[On(vec![number], Stop)]);
            cluster.testbed.world.install_version(&format!("etcd-{number}"), V36);
            cluster.given(&[On(vec![number], Start)]);
        }
        cluster.expect(0, "replace-member etcd-3", 3, &format!("etcd-3 has etcd {V35}, which cannot join"));
        cluster.assert_serves_all_but(3, &Writes::new());
    });
}

#[test]
fn a_repaired_host_is_not_abandoned() {
    play(ON_V35, &[()], |cluster, ()| {
        cluster.given(&[On(vec![1], Stop)]);
        cluster.testbed.world.install_version("etcd-1", V36);
        cluster.given(&[On(vec![1], Start)]);
        cluster.given(&[Write(2), On(vec![2, 3], Wipe)]);
        run_unjudged(cluster, "recover --full --accept version --yes", 1);

        for host in ["etcd-2", "etcd-3"] {
            cluster.testbed.world.install_version(host, V36);
        }
        let menu = cluster.testbed.run(0, &["recover", "--plan"]).output;
        assert!(!menu.contains("--without"), "{menu}");
        cluster.expect(0, "recover --full", 0, "");
        cluster.assert_serves_all_but(3, &Writes::new());
    });
}

#[test]
fn every_recovery_accepts_both_destinations() {
    let lines = ["recover --full", "recover --force-new-cluster etcd-1", "recover --from-backup"];
    let variants = ["backups", "etcd-4:/var/tmp"].map(|place| lines.map(|line| (line, place))).concat();
    play(Setup::THREE, &variants, |cluster, (line, place)| {
        cluster.expect(0, "backup", 0, "");
        cluster.given(&[On(vec![1, 2, 3], Stop)]);
        for host in ["etcd-2", "etcd-3"] {
            cluster.testbed.world.damage_wal(host);
        }

        cluster.expect(0, &format!("{line} --old-data-to {place}"), 0, "");
        assert!(!cluster.testbed.world.has_old_data("etcd-2") && !cluster.testbed.world.has_old_data("etcd-3"));
        cluster.assert_serves_all_but(3, &Writes::new());
    });
}

#[test]
fn a_full_disk_gets_a_member_if_its_damaged_data_leaves() {
    play(Setup::THREE, &[()], |cluster, ()| {
        cluster.given(&[Write(2), On(vec![3], Stop)]);
        cluster.testbed.world.damage_wal("etcd-3");
        set_free_space(cluster, "etcd-3", 40);

        // The simulated data is too small to free enough.
        cluster.expect(0, "recover --full --old-data-to backups --accept disk", 0, "Add etcd-3");
        assert_moved_to_store(cluster, "etcd-3");
    });
}
