//! Mistakes in manual maintenance. The advice of `health` repairs each of them, and no key is lost.

use crate::lab::harness::data::{DATA, in_data, keys, put};
use crate::support::hints::Advice;
use crate::support::lab::Lab;
use crate::support::wait_until;

const HOSTS: [&str; 3] = ["etcd-1", "etcd-2", "etcd-3"];

/// A cluster with ten keys, which `health` has seen.
fn start_lab(options: &[&str]) -> Lab {
    let lab = Lab::up(options);
    put(&lab, 0..10);
    wait_until("`health` has seen the healthy cluster", || lab.advice().is_none());
    lab
}

fn await_advice(lab: &Lab, part: &str) -> Advice {
    let mut found = None;
    wait_until(&format!("`health` says `{part}`"), || {
        found = lab.advice();
        println!("{found:?}");
        found.as_ref().is_some_and(|advice| advice.text.contains(part) || advice.hint.contains(part))
    });
    found.unwrap()
}

#[test]
fn data_that_was_moved_as_root_gets_its_owner_back() {
    let lab = start_lab(&["--inventory", "smallest"]);
    lab.exec(
        "etcd-3",
        &format!(
            "systemctl stop etcd; cp -r {DATA} /srv/etcd; rm -r {DATA}
             echo ETCD_DATA_DIR=/srv/etcd >>/etc/default/etcd; systemctl start etcd || true"
        ),
    );

    let advice = await_advice(&lab, "chown");
    let repair = advice.hint.lines().find_map(|line| line.strip_prefix("On etcd-3: ")).unwrap();
    assert!(repair.ends_with(" /srv/etcd"), "{advice:#?}");
    lab.exec("etcd-3", repair);
    lab.run_step(&advice.steps[0]);

    assert_eq!(lab.keys_of_voters(&HOSTS), keys(0..10));
}

#[test]
fn all_settings_that_are_given_twice_are_named_once() {
    let lab = start_lab(&["--config", "args"]);
    let variables = ["ETCD_INITIAL_CLUSTER_STATE", "ETCD_LISTEN_CLIENT_URLS", "ETCD_LISTEN_PEER_URLS"];
    for variable in variables {
        lab.exec("etcd-3", &format!("sed -i '1i {variable}=old' /etc/default/etcd"));
    }
    lab.exec("etcd-3", "systemctl restart etcd || true");

    let advice = await_advice(&lab, "/etc/default/etcd lines 1, 2 and 3");
    let screen = lab.etcdops(&["health", "--timeout", "20s"]).assert_output(10, &["also given as flags (/"]);
    for variable in variables {
        assert_eq!(screen.matches(variable).count(), 1, "{screen}");
    }

    lab.exec("etcd-3", "sed -i 1,3d /etc/default/etcd");
    let screen = lab.etcdops(&["health", "--timeout", "20s"]).stdout;
    assert!(!screen.contains("Remove"), "{screen}");
    lab.run_step(&advice.steps[0]);
    assert_eq!(lab.keys_of_voters(&HOSTS), keys(0..10));
}

#[test]
fn a_learner_that_never_started_does_not_block_the_repair_of_a_voter() {
    let lab = start_lab(&[]);
    let add = ["member", "add", "etcd-9", "--learner", "--peer-urls=http://127.0.0.9:2380"];
    wait_until("etcd accepts the learner", || lab.try_etcdctl(&add).code == Some(0));
    in_data(&lab, "etcd-3", "systemctl stop etcd; rm -r member");

    // Only the first step is printed, and the operator runs it without a second thought.
    for _ in 0..3 {
        let screen = lab.etcdops(&["health", "--timeout", "20s"]);
        let screen = format!("{}{}", screen.stdout, screen.stderr);
        println!("{screen}");
        assert!(!screen.contains("not checked"), "{screen}");

        let Some((_, step)) = screen.rsplit_once("etcdops ").filter(|_| lab.advice().is_some()) else { break };
        let step: Vec<&str> = step.lines().next().unwrap().split(' ').chain(["--yes"]).collect();
        lab.etcdops(&step).expect_success();
    }
    assert_eq!(lab.keys_of_voters(&HOSTS), keys(0..10));
}

#[test]
fn a_restored_database_that_was_copied_over_all_live_ones_loses_nothing() {
    // Without a Raft snapshot, etcd would replay the whole WAL by itself.
    let lab = start_lab(&["--set", "ETCD_SNAPSHOT_COUNT=10"]);
    lab.exec("etcd-1", "ETCDCTL_API=3 etcdctl snapshot save /root/snapshot");
    put(&lab, 10..20);
    lab.exec("etcd-1", "etcdutl snapshot restore /root/snapshot --data-dir /root/restored");
    let restored = lab.exec("etcd-1", "gzip </root/restored/member/snap/db | base64 -w0");

    for host in HOSTS {
        in_data(
            &lab,
            host,
            &format!("systemctl stop etcd; echo {} | base64 -d | gunzip >member/snap/db", restored.trim()),
        );
    }
    for host in HOSTS {
        lab.exec(host, "systemctl start --no-block etcd");
    }

    wait_until("`health` reports the accident", || lab.advice().is_some());
    lab.follow_hints();
    assert_eq!(lab.keys_of_voters(&HOSTS), keys(0..20));
}
