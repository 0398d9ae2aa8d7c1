//! `recover --full` in states that the game day does not draw, and recoveries of several runs at a terminal.

use std::collections::BTreeSet;

use crate::lab::harness::output::ends;
use crate::support::lab::Lab;
use crate::support::runs::{kill_run, run_id, run_with_answers, spawn_until_step};
use crate::support::terminal::{MENU, PROCEED, TYPE_NAME};
use crate::support::wait_until;

const DATA: &str = "/var/lib/etcd/default";
pub const THREE: [&str; 3] = ["etcd-1", "etcd-2", "etcd-3"];
/// The names of the same hosts in a lab with a layout.
const ADDRESSES: [&str; 3] = ["10.77.0.11", "10.77.0.12", "10.77.0.13"];
pub const FULL: [&str; 3] = ["recover", "--full", "--yes"];

/// A lab with ten keys, which `health` has seen.
pub fn with_keys(options: &[&str]) -> (Lab, BTreeSet<String>) {
    let lab = Lab::up(options);
    let keys: BTreeSet<String> = (0..10).map(|number| format!("key-{number}")).collect();
    for key in &keys {
        lab.etcdctl(&["put", key, &"value ".repeat(200)]);
    }
    lab.etcdops(&["health", "--timeout", "30s"]).expect_success();
    (lab, keys)
}

pub fn wait_for_lost_quorum(lab: &Lab) {
    wait_until("quorum is lost", || lab.etcdops(&["health"]).code == Some(11));
}

pub fn flat(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[test]
fn one_of_two_sites_continues_and_the_other_rejoins_after_the_repair() {
    let (lab, keys) = with_keys(&["--members", "4", "--etcd", "3.6"]);
    let (near, far) = (["etcd-1", "etcd-2"], ["etcd-3", "etcd-4"]);
    for (one, other) in near.iter().flat_map(|one| far.map(|other| (one, other))) {
        lab.cut(one, &["--from", other]);
    }
    wait_for_lost_quorum(&lab);
    let output = flat(&ends(&lab, &FULL, 0));
    assert!(output.contains("Only 2 of 4 voters serve afterwards"), "{output}");
    let context = if output.contains("etcd-3 and etcd-4 are cut off") { near } else { far };
    assert_eq!(lab.keys_of_voters(&context), keys);

    for host in near {
        lab.heal(host);
    }
    ends(&lab, &FULL, 0);
    assert_eq!(lab.keys_of_voters(&[near, far].concat()), keys);
}

#[test]
fn a_survivor_with_a_full_disk_keeps_its_data() {
    let (lab, keys) = with_keys(&["--spare", "2", "--disk-mb", "450"]);
    lab.kill("etcd-2");
    lab.kill("etcd-3");
    // The lab's disks are tmpfs, where the holes in the database take space as soon as a restarted etcd maps them.
    lab.exec("etcd-1", &format!("cd {DATA}/member/snap && fallocate --length $(stat -c %s db) db"));
    lab.fill_except("etcd-1", 8000);
    wait_for_lost_quorum(&lab);
    let output = ends(&lab, &[&FULL[..], &["--dead", "etcd-2", "--dead", "etcd-3"]].concat(), 0);
    assert!(output.contains("Free disk space on etcd-1 (other files use"), "{output}");
    assert!(output.contains("MiB), then run: etcdops recover --full"), "{output}");
    assert_eq!(lab.keys_of_voters(&["etcd-4", "etcd-5"]), keys);
    lab.unfill("etcd-1");
    ends(&lab, &FULL, 0);
    assert_eq!(lab.keys_of_voters(&["etcd-1", "etcd-4", "etcd-5"]), keys);
}

#[test]
fn a_voter_that_an_installer_registered_by_address_joins() {
    let (lab, keys) = with_keys(&["--layout", "pigsty"]);
    for command in [&FULL[..], &["add-member", "10.77.0.13", "--yes"]] {
        ends(&lab, &["remove-member", "etcd-3", "--no-backup", "--yes"], 0);
        let url = "--peer-urls=https://10.77.0.13:2380";
        wait_until("etcd accepts the voter", || lab.try_etcdctl(&["member", "add", "etcd-3", url]).code == Some(0));
        ends(&lab, command, 0);
        assert_eq!(lab.keys_of_voters(&ADDRESSES), keys);
    }
}

#[test]
fn a_corrupt_survivor_is_found_where_the_reader_cannot_run() {
    let (lab, keys) = with_keys(&["--condition", "noexec-var"]);
    lab.etcdops(&["backup", "--yes"]).expect_success();
    for host in THREE {
        lab.exec(host, "systemctl stop etcd");
    }
    lab.exec("etcd-2", &format!("rm -r {DATA}/member"));
    lab.exec("etcd-3", &format!("rm -r {DATA}/member"));
    let database = format!("{DATA}/member/snap/db");
    let pages = format!("grep -abo key-5 {database} | cut -d: -f1");
    let zero = format!("dd if=/dev/zero of={database} bs=4096 count=1 seek=$((at / 4096)) conv=notrunc status=none");
    lab.exec("etcd-1", &format!("for at in $({pages}); do {zero}; done"));

    let refusal = ends(&lab, &["recover", "--force-new-cluster", "10.77.0.11", "--yes"], 3);
    assert!(refusal.contains("corrupt"), "{refusal}");
    ends(&lab, &FULL, 0);
    assert_eq!(lab.keys_of_voters(&ADDRESSES), keys);
}

#[test]
fn recover_start_restarts_hung_members() {
    let (lab, keys) = with_keys(&["--etcd", "3.4"]);
    lab.freeze("etcd-1");
    lab.freeze("etcd-2");
    lab.exec("etcd-3", "systemctl kill -s KILL etcd; systemctl stop etcd; systemctl start --no-block etcd");
    assert!(flat(&ends(&lab, &["health"], 11)).contains("etcd runs on etcd-1 and etcd-2, but does not respond"));
    ends(&lab, &["recover", "--start", "--yes"], 0);
    assert_eq!(lab.keys_of_voters(&THREE), keys);
}

#[test]
fn an_interrupted_full_recovery_is_resumed() {
    let (lab, keys) = with_keys(&[]);
    lab.freeze("etcd-1");
    lab.exec("etcd-2", "systemctl stop etcd");
    lab.exec("etcd-3", &format!("systemctl stop etcd; rm -r {DATA}/member"));
    kill_run(spawn_until_step(lab.bastion(), &FULL, "joined/add"));
    let run = run_id(lab.bastion());
    assert!(
        flat(&ends(&lab, &["recover", "--full", "--plan"], 0)).contains(&format!("replaces the unfinished run {run}"))
    );
    ends(&lab, &["resume", &run, "--yes"], 0);
    assert_eq!(lab.keys_of_voters(&THREE), keys);
}

#[test]
fn the_guided_recovery_asks_for_a_host_and_updates_the_inventory() {
    let (lab, written) = with_keys(&["--members", "2", "--spare", "1", "--inventory", "smallest"]);
    lab.kill("etcd-2");
    wait_for_lost_quorum(&lab);
    let inventory = lab.dir().join("etcdops.yaml");
    let text = std::fs::read_to_string(&inventory).unwrap();
    std::fs::write(&inventory, text.split("    hosts:").next().unwrap()).unwrap();
    let responses = [
        (MENU, ""),
        ("Name of a new host", "etcd-3"),
        ("with peer URL http://etcd-3:2380?", ""),
        (TYPE_NAME, "lab"),
        ("[Y/n]", ""),
    ];
    run_with_answers(lab.bastion(), "recover", &responses, 0);
    assert_eq!(lab.keys_of_voters(&["etcd-1", "etcd-3"]), written);
    let mut problems = lab.problem_codes();
    problems.retain(|code| code != "even-voter-count");
    assert_eq!(problems, ["dead-host-unfenced"]);

    lab.start("etcd-2");
    assert!(flat(&ends(&lab, &["health"], 0)).contains("is back, but not fenced"));
    ends(&lab, &["remove-member", "etcd-2", "--yes"], 0);
    assert_eq!(lab.problem_codes(), ["even-voter-count"]);
}

#[test]
fn restore_from_a_data_directory_prompts_once_and_uses_the_named_hosts() {
    let (lab, keys) = with_keys(&[]);
    for host in THREE {
        lab.exec(host, "systemctl stop etcd");
    }
    let command = ["recover", "--from-copy", "etcd-1", "--hosts", "etcd-1,etcd-2"];
    assert!(ends(&lab, &[&command[..], &["--plan"]].concat(), 0).contains("Restore lab from"));
    assert!(!ends(&lab, &["backups", "list", "-o", "json"], 0).contains("etcd-1"), "--plan has stored a backup");
    run_with_answers(lab.bastion(), &command.join(" "), &[(PROCEED, "y")], 0);
    assert_eq!(lab.keys_of_voters(&["etcd-1", "etcd-2"]), keys);
}
