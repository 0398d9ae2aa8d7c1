//! etcd in static pods of a real kubelet, with kubeadm's certificates and manifests.

use crate::lab::harness::output::{ends, said};
use crate::support::lab::Lab;
use crate::support::membership::{
    assert_healthy_with, change, endpoint, members, print_workload_summary, wait_until_serving,
};
use crate::support::runs::{kill_at_record, run_id, spawn_until_step, while_paused};
use crate::support::writer::Writer;
use crate::support::{soak, wait_until};

const MANIFEST: &str = "/etc/kubernetes/manifests/etcd.yaml";
const ASIDE: &str = "/etc/kubernetes/manifests.etcdops/etcd.yaml";
const VERSION: &str = "3.6.16";
const HOSTS: [&str; 3] = ["etcd-1", "etcd-2", "etcd-3"];

/// The flags with which etcd runs there.
fn flags(lab: &Lab, host: &str) -> String {
    lab.exec(host, "tr '\\0' '\\n' </proc/$(pgrep -x etcd)/cmdline")
}

/// Moves the manifest away as a person would, and waits for the end of etcd.
fn taken_out(lab: &Lab, host: &str) {
    let away = format!(
        "mkdir -p {}; mv {MANIFEST} {ASIDE}; while pgrep -x etcd >/dev/null; do sleep 0.1; done",
        ASIDE.trim_end_matches("/etcd.yaml")
    );
    lab.exec(host, &away);
}

/// Where runs are killed: everywhere in `make soak`.
fn sample<'a>(all: &'a [usize], few: &'a [usize]) -> &'a [usize] {
    if soak() { all } else { few }
}

fn keys(lab: &Lab, name: &str) -> usize {
    let listed = lab.etcdctl(&["get", "--prefix", "--keys-only", name]);
    listed.lines().filter(|line| !line.is_empty()).count()
}

fn put(lab: &Lab, name: &str) {
    for number in 0..10 {
        lab.etcdctl(&["put", &format!("{name}{number}"), "x"]);
    }
}

/// Neither a marker nor a fence, a link, a changed manifest or a tool stays, and every member runs as its manifest says.
#[track_caller]
pub fn nothing_is_left(lab: &Lab, hosts: &[&str]) {
    let left = "ls /var/lib/etcdops/*.run /var/lib/etcdops/*.fenced /etc/kubernetes/manifests.etcdops/.*.later \
        /etc/systemd/system/etcdops-manifest.service 2>/dev/null; find /etc/kubernetes/manifests -type l; \
        find / -xdev -name etcdutl -type f 2>/dev/null; true";
    for host in hosts {
        assert_eq!(lab.exec(host, left), "", "{host}");
        let manifest = lab.exec(host, &format!("cat {MANIFEST}"));
        let written = manifest.lines().filter_map(|line| line.trim().strip_prefix("- --"));
        let runs = flags(lab, host);
        for flag in written {
            assert!(runs.lines().any(|run| run == format!("--{flag}")), "{host}: --{flag}\n{runs}");
        }
    }
}

#[test]
fn maintenance_and_membership_commands_work_while_a_client_writes() {
    let lab = Lab::up(&["--pods", "--members", "3", "--spare", "1"]);
    let writer = Writer::start(&lab, VERSION, &["etcd-1", "etcd-2", "etcd-3", "etcd-4"]);
    ends(&lab, &["restart", "etcd-1", "etcd-2", "etcd-3", "--yes"], 0);
    ends(&lab, &["stop", "etcd-2", "--yes"], 0);
    assert!(ends(&lab, &["logs", "etcd-2", "--since", "1h"], 0).contains("ready to serve client requests"));
    ends(&lab, &["start", "etcd-2", "--yes"], 0);
    ends(&lab, &["debug-log", "on", "etcd-3", "--for", "1h", "--yes"], 0);
    assert!(flags(&lab, "etcd-3").contains("--log-level=debug"));
    ends(&lab, &["debug-log", "off", "etcd-3", "--yes"], 0);
    crate::lab::settings::changes::changes_and_rolls_back(&lab);
    keys_and_certificates(&lab);
    a_copy_beside_the_manifest(&lab);
    nothing_is_left(&lab, &HOSTS);

    // A disk that was lost; a host that joins, and one that leaves.
    taken_out(&lab, "etcd-3");
    lab.exec("etcd-3", "rm -r /var/lib/etcd/member");
    change(&lab, &["replace-member", "etcd-3"]);
    a_new_host_is_prepared(&lab);
    change(&lab, &["add-member", "etcd-4"]);
    assert_healthy_with(&lab, &["etcd-1", "etcd-2", "etcd-3", "etcd-4"]);
    change(&lab, &["remove-member", "etcd-3"]);
    assert_eq!(lab.exec("etcd-3", "pgrep -x etcd; true"), "");
    change(&lab, &["replace-member", "etcd-4", "--host", "etcd-3"]);

    let url = "https://10.77.0.11:2390";
    change(&lab, &["update-member", "etcd-1", "--peer-url", url]);
    assert!(members(&lab).iter().any(|(name, _, urls)| name == "etcd-1" && urls.contains(url)));
    assert!(flags(&lab, "etcd-1").contains(&format!("--listen-peer-urls={url}\n")));
    assert_healthy_with(&lab, &HOSTS);
    nothing_is_left(&lab, &HOSTS);
    print_workload_summary("every everyday command on a control plane", writer.end(&lab));
}

/// A key comes back from a backup; certificates are renewed with the key that kubeadm left beside the authority, without a restart.
fn keys_and_certificates(lab: &Lab) {
    lab.etcdctl(&["put", "/registry/x", "kept"]);
    ends(lab, &["backup", "--yes"], 0);
    lab.etcdctl(&["del", "/registry/x"]);
    ends(lab, &["restore-keys", "/registry/x", "--from", &lab.newest_backup(), "--yes"], 0);
    assert_eq!(lab.etcdctl(&["get", "--print-value-only", "/registry/x"]), "kept\n");
    let state = || {
        let serial = "openssl x509 -noout -serial -in /etc/kubernetes/pki/etcd/server.crt; pgrep -x etcd";
        lab.exec("etcd-1", serial).lines().map(str::to_owned).collect::<Vec<_>>()
    };
    let before = state();
    ends(lab, &["certs", "renew", "--yes"], 0);
    let after = state();
    assert_ne!(before[0], after[0]);
    assert_eq!(before[1], after[1]);
}

/// Kubelet runs it as well, and moving the manifest would stop nothing.
fn a_copy_beside_the_manifest(lab: &Lab) {
    lab.exec("etcd-2", &format!("cp {MANIFEST} {MANIFEST}.bak"));
    // Kubelet starts etcd again by the copy, which takes it a quarter of a minute.
    for command in [&["restart", "etcd-2", "--yes"][..], &["health"]] {
        let message = said(&lab.etcdops(command));
        let remedy = "mv /etc/kubernetes/manifests/etcd.yaml.bak /root/";
        assert!(message.contains("etcd.yaml.bak defines etcd as well") && message.contains(remedy), "{message}");
    }
    lab.exec("etcd-2", &format!("mv {MANIFEST}.bak /root/"));
    wait_until("etcd is back from its own manifest", || lab.etcdops(&["health"]).code == Some(0));
}

/// What kubeadm has not done yet is told, and what is told does it.
fn a_new_host_is_prepared(lab: &Lab) {
    let refused = ends(lab, &["add-member", "etcd-4", "--no-backup", "--yes"], 3);
    let (_, commands) = refused.split_once("run on etcd-4: ").expect(&refused);
    let (commands, _) = commands.split_once(" --dry-run").expect(&refused);
    // The lab has no way out, by which kubeadm would find the host's address.
    let commands = format!("{commands} --dry-run").replace(" && ", " --config /root/kubeadm.yaml && ");
    lab.exec("etcd-4", &format!("{commands} --config /root/kubeadm.yaml"));
}

#[test]
fn a_replacement_on_a_control_plane_survives_kills_and_a_power_cut() {
    let lab = Lab::up(&["--pods", "--members", "3"]);
    let writer = Writer::start(&lab, VERSION, &HOSTS);
    let replace = ["replace-member", "etcd-3", "--no-backup", "--yes"];
    for &at in sample(&[9, 15, 22, 26], &[15, 26]) {
        taken_out(&lab, "etcd-3");
        kill_at_record(lab.bastion(), &replace, at);
        ends(&lab, &["resume", &run_id(lab.bastion()), "--yes"], 0);
        assert_healthy_with(&lab, &HOSTS);
    }
    taken_out(&lab, "etcd-3");
    let mut run = spawn_until_step(lab.bastion(), &replace, "join/joined/start");
    while_paused(&run, || lab.kill("etcd-3"));
    assert!(matches!(run.wait().unwrap().code(), Some(1 | 6)));
    lab.etcdctl(&["--endpoints", &endpoint(&lab, "etcd-1"), "put", "still", "served"]);
    lab.start("etcd-3");
    ends(&lab, &["resume", &run_id(lab.bastion()), "--yes"], 0);
    assert_healthy_with(&lab, &HOSTS);
    nothing_is_left(&lab, &HOSTS);
    print_workload_summary("replacements on a control plane", writer.end(&lab));
}

#[test]
fn both_recoveries_of_a_control_plane_survive_kills_and_a_power_cut() {
    let lab = Lab::up(&["--pods", "--members", "3"]);
    put(&lab, "before");
    ends(&lab, &["backup", "--yes"], 0);
    put(&lab, "after");
    let backup = lab.newest_backup();
    let restore = ["recover", "--from-backup", &backup, "--bump-revision", "--accept", "backup", "--yes"];
    // `clients::kubeadm` always kills a restore of three nodes.
    for &at in sample(&[20, 35], &[]) {
        kill_at_record(lab.bastion(), &restore, at);
        ends(&lab, &["resume", &run_id(lab.bastion()), "--yes"], 0);
        assert_healthy_with(&lab, &HOSTS);
        assert_eq!((keys(&lab, "before"), keys(&lab, "after")), (10, 0), "killed at {at}");
        nothing_is_left(&lab, &HOSTS);
    }
    let survivor = ["recover", "--force-new-cluster", "etcd-1", "--yes"];
    let lose_two = || {
        for host in ["etcd-2", "etcd-3"] {
            taken_out(&lab, host);
            lab.exec(host, "rm -r /var/lib/etcd/member");
        }
        wait_until("the quorum is lost", || lab.etcdops(&["recover", "--force-new-cluster", "--plan"]).code == Some(0));
    };
    for &at in sample(&[14, 29, 44], &[29]) {
        lose_two();
        kill_at_record(lab.bastion(), &survivor, at);
        ends(&lab, &["resume", &run_id(lab.bastion()), "--yes"], 0);
        assert_healthy_with(&lab, &HOSTS);
        assert_eq!(keys(&lab, "before"), 10, "killed at {at}");
        nothing_is_left(&lab, &HOSTS);
    }
    // The survivor loses its power while it is alone.
    lose_two();
    let mut run = spawn_until_step(lab.bastion(), &survivor, "frozen/clients/alone/unforced/restart");
    while_paused(&run, || lab.kill("etcd-1"));
    assert!(matches!(run.wait().unwrap().code(), Some(1 | 6)));
    lab.start("etcd-1");
    ends(&lab, &["resume", &run_id(lab.bastion()), "--yes"], 0);
    assert_healthy_with(&lab, &HOSTS);
    assert_eq!(keys(&lab, "before"), 10);
    nothing_is_left(&lab, &HOSTS);
}

fn a_boot_puts_the_manifest_back_and_leaves_nothing_behind(lab: &Lab) {
    ends(lab, &["debug-log", "on", "etcd-3", "--for", "1h", "--yes"], 0);
    lab.exec("etcd-3", "test -e /etc/systemd/system/etcdops-manifest.service");
    lab.kill("etcd-3");
    lab.start("etcd-3");
    wait_until("all are healthy", || lab.etcdops(&["health"]).code == Some(0));
    assert!(!flags(lab, "etcd-3").contains("--log-level=debug"));
    nothing_is_left(lab, &HOSTS);
}

/// Kubelet kills a member that finds no quorum, again and again. Here it waits half a minute, not four.
#[test]
fn member_that_kubelet_restarts_without_quorum_rejoins_the_others() {
    let lab = Lab::up(&["--pods", "--members", "3"]);
    a_boot_puts_the_manifest_back_and_leaves_nothing_behind(&lab);
    put(&lab, "entry");
    for host in HOSTS {
        taken_out(&lab, host);
        lab.exec(host, &format!("sed -i 's/failureThreshold: 24/failureThreshold: 2/' {ASIDE}"));
    }
    lab.exec("etcd-1", &format!("mv {ASIDE} {MANIFEST}"));
    let process = || lab.exec("etcd-1", "pgrep -x etcd; true");
    wait_until("etcd-1 runs alone", || !process().is_empty());
    let first = process();
    wait_until("kubelet has started it again", || {
        let now = process();
        !now.is_empty() && now != first
    });
    ends(&lab, &["start", "etcd-2", "etcd-3", "--yes"], 0);
    wait_until("all are healthy", || lab.etcdops(&["health"]).code == Some(0));
    assert_healthy_with(&lab, &HOSTS);
    assert_eq!(keys(&lab, "entry"), 10);
    wait_until_serving(&lab);
}

/// A restore by hand often leaves a node like this, with outdated data at the usual path.
#[test]
fn a_restore_follows_the_host_path_and_is_refused_without_one() {
    let lab = Lab::up(&["--pods", "--members", "1"]);
    let restart_after = |script: &str| {
        taken_out(&lab, "etcd-1");
        lab.exec("etcd-1", &format!("set -e; {script} {ASIDE}; mv {ASIDE} {MANIFEST}"));
        wait_until("etcd responds", || lab.try_etcdctl(&["get", "any"]).code == Some(0));
    };
    lab.etcdctl(&["put", "before", "x"]);
    ends(&lab, &["backup", "--yes"], 0);
    let backup = lab.newest_backup();
    let restore = ["recover", "--from-backup", &backup, "--yes"];
    restart_after(
        "cp -a /var/lib/etcd /srv/moved; cp -a /etc/kubernetes/pki/etcd /srv/tls; rm /etc/kubernetes/pki/etcd/peer.*; \
         sed -i 's| path: /var/lib/etcd$| path: /srv/moved|; s| path: /etc/kubernetes/pki/etcd$| path: /srv/tls|'",
    );
    lab.etcdctl(&["put", "after", "x"]);
    let unused = || lab.exec("etcd-1", "ls -d /var/lib/etcd.*; cksum /var/lib/etcd/member/snap/db");
    let untouched = unused();
    ends(&lab, &restore, 0);
    assert_eq!((keys(&lab, "before"), keys(&lab, "after")), (1, 0));
    assert_eq!(unused(), untouched);
    let checked = ends(&lab, &["config", "check"], 0);
    assert!(checked.contains("/srv/moved"), "{checked}");
    let health = ends(&lab, &["health", "--timeout", "60s"], 0);
    assert!(!health.to_lowercase().contains("not checked") && !health.contains("unsafe"), "{health}");

    restart_after(
        r"sed -i 's| path: /srv/moved$| path: /srv|; s|^      name: etcd-data$|&\n      subPathExpr: moved|'",
    );
    lab.etcdctl(&["put", "after", "x"]);
    let process = lab.exec("etcd-1", "pgrep -x etcd");
    for (command, code) in [(&restore[..], 3), (&["config", "check"], 0), (&["health", "--timeout", "60s"], 0)] {
        let message = ends(&lab, command, code);
        assert!(message.contains("has no fixed path on the host"), "{message}");
    }
    assert_eq!((lab.exec("etcd-1", "pgrep -x etcd"), unused()), (process, untouched));
    assert_eq!((keys(&lab, "before"), keys(&lab, "after")), (1, 1));
}
