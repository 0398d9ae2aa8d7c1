//! Control planes that kubeadm created, without etcdutl on any machine. kubectl judges each recovery.

use std::time::Instant;

use serde_json::Value;

use crate::lab::harness::output::{ends, said};
use crate::lab::platforms::static_pods::nothing_is_left;
use crate::support::lab::{Finished, Lab};
use crate::support::membership::{assert_healthy_with, change, names};
use crate::support::runs::{kill_run, run_id, spawn_until_step};
use crate::support::wait_until;

const NODE: &str = "etcd-1";
const NODES: [&str; 3] = ["etcd-1", "etcd-2", "etcd-3"];
const MANIFESTS: &str = "etcd.yaml\nkube-apiserver.yaml\nkube-controller-manager.yaml\nkube-scheduler.yaml\n";
const UPGRADE_BACKUP: &str = "/etc/kubernetes/tmp/kubeadm-backup-etcd-2026-03-01-10-00-00";
/// A step of a restore. The control plane and etcd are stopped, and the old data is still in place.
const STOPPED: &str = "new/swap";

#[test]
fn one_node_is_restored_from_a_backup() {
    let lab = Lab::up(&["--kubeadm", "--members", "1"]);
    // A backup learns the CA from this ConfigMap, which appears a few seconds after `kubeadm init` ends.
    wait_until("the controller manager publishes the CA", || {
        lab.try_kubectl(NODE, &["get", "configmap", "kube-root-ca.crt", "--namespace", "kube-system"]).code == Some(0)
    });
    let backup = Backup::take(&lab, "one", || lab.etcdops(&["backup", "--yes"]));
    assert!(!ends(&lab, &["recover", "--from-backup", "--yes"], 0).contains("pki/ca.crt"));
    backup.assert_restored(&lab, &[NODE]);
    assert_healthy_with(&lab, &[NODE]);

    lab.exec(NODE, "cp /etc/kubernetes/pki/front-proxy-ca.crt /etc/kubernetes/pki/ca.crt");
    let plan = ends(&lab, &["recover", "--from-backup", "--plan"], 0);
    assert!(plan.contains("/etc/kubernetes/pki/ca.crt on etcd-1 is not the CA"), "{plan}");
}

#[test]
fn restart_waits_until_the_api_server_is_ready() {
    let lab = Lab::up(&["--kubeadm", "--members", "1"]);
    lab.wait_for_api_server(NODE);
    for command in [&["settings", "set", "quota-backend-bytes=4GiB"][..], &["restart", NODE, "--accept", "quorum"]] {
        let output = ends(&lab, &[command, &["--yes"]].concat(), 0);
        assert_eq!(lab.kubectl(NODE, &["get", "--raw", "/readyz"]), "ok", "{output}");
    }
    assert_control_plane_works(&lab, &[NODE], "after-restart");
}

#[test]
fn one_node_recovers_from_expired_certificates_a_crash_loop_and_an_interrupted_restore() {
    let lab = Lab::up(&["--kubeadm", "--members", "1"]);
    assert_eq!(lab.bastion().command("which", &["etcdutl"]).output().unwrap().status.code(), Some(1));
    lab.install_etcdops(NODE);
    init_needs_only_the_name_of_a_node(&lab);
    the_node_needs_no_inventory(&lab);
    // The API server restarts in the next recovery, which verifies its renewed certificate.
    expired_certificates_are_renewed(&lab);
    a_restore_ends_a_crash_loop(&lab);
    a_restore_survives_a_kill_and_a_reboot(&lab);
}

#[test]
fn three_nodes_are_restored_from_one_upload() {
    let lab = Lab::up(&["--kubeadm", "--members", "3"]);
    let backup = Backup::take(&lab, "once", || lab.etcdops(&["backup", "--yes"]));

    let output = ends(&lab, &["recover", "--from-backup", "--upload", "once", "--yes"], 0);
    assert!(output.contains("Added etcd-2, etcd-3"), "{output}");
    backup.assert_restored(&lab, &NODES);
    assert_healthy_with(&lab, &NODES);
}

#[test]
fn three_nodes_recover_from_a_replacement_a_restore_a_reset_and_the_loss_of_quorum() {
    let lab = Lab::up(&["--kubeadm", "--members", "3"]);
    let plan = ends(&lab, &["replace-member", "etcd-2", "--no-backup", "--plan"], 0);
    assert!(plan.contains("API server on etcd-2"), "{plan}");
    change(&lab, &["replace-member", "etcd-2"]);
    assert_healthy_with(&lab, &NODES);
    lab.wait_for_api_server("etcd-2");

    let backup = Backup::take(&lab, "three", || lab.etcdops(&["backup", "--yes"]));
    kill_run(spawn_until_step(lab.bastion(), &["recover", "--from-backup", "--yes"], STOPPED));
    timed("resumed restore of three nodes", || ends(&lab, &["resume", &run_id(lab.bastion()), "--yes"], 0));
    backup.assert_restored(&lab, &NODES);
    assert_healthy_with(&lab, &NODES);

    a_reset_node_is_removed(&lab);
    one_of_two_nodes_survives(&lab);

    // This is the second half of the advice for the reset node.
    lab.join("etcd-3");
    lab.wait_for_api_server("etcd-3");
    assert_eq!(config_maps(&lab, "etcd-3", "three"), AT_BACKUP);
    assert_eq!(names(&lab), ["etcd-1", "etcd-3"]);
}

#[test]
fn three_nodes_grow_back_from_a_survivor_and_are_restored() {
    let lab = Lab::up(&["--kubeadm", "--members", "3", "--spare", "2"]);
    lab.kubectl(NODE, &["create", "namespace", "before-loss"]);
    lab.etcdops(&["health", "--timeout", "30s"]);
    lab.kill("etcd-2");
    lab.kill("etcd-3");
    let recover = ["recover", "--full", "--dead", "etcd-2", "--dead", "etcd-3"];
    wait_until("quorum is lost", || lab.etcdops(&["health", "--timeout", "20s"]).code == Some(11));
    let output = timed("full recovery", || ends(&lab, &[&recover[..], &["--yes", "--write-inventory"]].concat(), 0));
    assert!(output.contains("kubectl delete node etcd-2 etcd-3") && output.contains("kubeadm join"), "{output}");
    lab.kubectl(NODE, &["delete", "node", "etcd-2", "etcd-3"]);
    for node in ["etcd-4", "etcd-5"] {
        lab.join(node);
        lab.wait_for_api_server(node);
    }
    let nodes = [NODE, "etcd-4", "etcd-5"];
    assert_eq!(names(&lab), nodes);

    let backup = Backup::take(&lab, "grown", || lab.etcdops(&["backup", "--yes"]));
    let restore = ["recover", "--from-backup", "--dead", "etcd-2", "--dead", "etcd-3", "--yes"];
    timed("restore of the new nodes", || ends(&lab, &restore, 0));
    backup.assert_restored(&lab, &nodes);
    lab.kubectl("etcd-5", &["get", "namespace", "before-loss"]);
}

/// The ConfigMaps of a namespace when its backup is taken.
const AT_BACKUP: &str = "deleted=before\nedited=before\n";

/// A backup, after which ConfigMaps in a namespace were created, edited and deleted.
struct Backup {
    namespace: &'static str,
    /// The revision after those changes.
    last_revision: u64,
}

impl Backup {
    fn take(lab: &Lab, namespace: &'static str, back_up: impl FnOnce() -> Finished) -> Self {
        let kubectl = |arguments: &[&str]| lab.kubectl(NODE, &[&["--namespace", namespace], arguments].concat());
        kubectl(&["create", "namespace", namespace]);
        for name in ["deleted", "edited"] {
            kubectl(&["create", "configmap", name, "--from-literal=value=before"]);
        }
        back_up().expect_success();
        kubectl(&["create", "configmap", "created", "--from-literal=value=after"]);
        kubectl(&["patch", "configmap", "edited", "--patch", r#"{"data": {"value": "after"}}"#]);
        kubectl(&["delete", "configmap", "deleted"]);
        assert_eq!(config_maps(lab, NODE, namespace), "created=after\nedited=after\n");
        Self { namespace, last_revision: revision(lab) }
    }

    #[track_caller]
    fn assert_restored(&self, lab: &Lab, nodes: &[&str]) {
        for node in nodes {
            assert_eq!(lab.kubectl(node, &["get", "--raw", "/readyz"]), "ok", "{node}");
            assert_eq!(config_maps(lab, node, self.namespace), AT_BACKUP, "{node}");
        }
        assert!(revision(lab) > self.last_revision + 900_000_000);
        assert_control_plane_works(lab, nodes, &format!("after-{}", self.namespace));
    }
}

/// The test's ConfigMaps as `NAME=VALUE` lines. The API server's cache and a consistent read must agree.
#[track_caller]
fn config_maps(lab: &Lab, node: &str, namespace: &str) -> String {
    let [cached, consistent] = ["?resourceVersion=0", ""].map(|query| {
        let list = lab.kubectl(node, &["get", "--raw", &format!("/api/v1/namespaces/{namespace}/configmaps{query}")]);
        let list: Value = serde_json::from_str(&list).unwrap();
        let line = |item: &Value| {
            Some(format!("{}={}\n", item["metadata"]["name"].as_str()?, item["data"]["value"].as_str()?))
        };
        list["items"].as_array().unwrap().iter().filter_map(line).collect::<String>()
    });
    assert_eq!(cached, consistent, "the cache of {node} is stale");
    cached
}

fn revision(lab: &Lab) -> u64 {
    let reply = lab.etcdctl(&["--endpoints", "https://etcd-1:2379", "get", "none", "--write-out=json"]);
    serde_json::from_str::<Value>(&reply).unwrap()["header"]["revision"].as_u64().unwrap()
}

/// All static pods are back, and the controller manager acts on a new namespace.
#[track_caller]
fn assert_control_plane_works(lab: &Lab, nodes: &[&str], namespace: &str) {
    nothing_is_left(lab, nodes);
    for node in nodes {
        assert_eq!(lab.exec(node, "ls -A /etc/kubernetes/manifests | grep -v kubelet-keep"), MANIFESTS, "{node}");
        let hold = "ls -d /var/lib/etcdops/control-plane* /etc/systemd/system/etcdops-control-plane.service \
            /etc/kubernetes/manifests.etcdops/control-plane 2>/dev/null; true";
        assert_eq!(lab.exec(node, hold), "", "{node}");
    }
    lab.kubectl(NODE, &["create", "namespace", namespace]);
    wait_until("the controller manager creates a service account", || {
        lab.try_kubectl(NODE, &["get", "serviceaccount", "default", "--namespace", namespace]).code == Some(0)
    });
}

fn timed<T>(what: &str, work: impl FnOnce() -> T) -> T {
    let began = Instant::now();
    let result = work();
    println!("{what}: {:.1} s", began.elapsed().as_secs_f64());
    result
}

/// Runs etcdops on the node as root, and asserts its exit code.
#[track_caller]
fn on_node(lab: &Lab, arguments: &str, code: i32) -> Finished {
    let done = lab.try_exec(NODE, &format!("etcdops {arguments}"));
    assert_eq!(done.code, Some(code), "{arguments}\n{}{}", done.stdout, done.stderr);
    done
}

fn has_problem(health: &Finished, code: &str) -> bool {
    let document: Value = serde_json::from_str(&health.stdout).unwrap();
    document["problems"].as_array().unwrap().iter().any(|problem| problem["code"] == code)
}

fn init_needs_only_the_name_of_a_node(lab: &Lab) {
    let bastion = lab.other_bastion("without-inventory");
    let ssh = lab.dir().join("ssh/config").display().to_string();
    for command in [&["init", NODE, "--ssh-config", &ssh, "--yes"][..], &["health"], &["backup", "--yes"]] {
        let words = [&["--unset=ETCDOPS_CONFIG", env!("CARGO_BIN_EXE_etcdops")], command].concat();
        Finished::from(bastion.command("env", &words).output().unwrap()).expect_success();
    }
}

fn the_node_needs_no_inventory(lab: &Lab) {
    let overview = said(&on_node(lab, "", 0));
    assert!(overview.contains("kubernetes is healthy"), "{overview}");
    let health: Value = serde_json::from_str(&on_node(lab, "health -o json", 0).stdout).unwrap();
    assert_eq!([&health["cluster"], &health["verdict"]], ["kubernetes", "healthy"]);
    on_node(lab, "--config /root/inventory.yaml init --yes", 0);
    on_node(lab, "--config /root/inventory.yaml health", 0);
    lab.exec(NODE, "grep 'local: true' /root/inventory.yaml");
}

/// Has kubeadm issue a certificate that is valid for one second, and waits until it has expired.
fn expire(lab: &Lab, name: &str, file: &str) {
    let config = r#"{"apiVersion": "kubeadm.k8s.io/v1beta4", "kind": "ClusterConfiguration",
        "kubernetesVersion": "$(kubeadm version -o short)", "certificateValidityPeriod": "1s"}"#;
    lab.exec(NODE, &format!("cat >/root/short.json <<END\n{config}\nEND\n"));
    lab.exec(NODE, &format!("kubeadm certs renew {name} --config /root/short.json"));
    // etcdops derives the host's time from the start time and age of etcd. Both are rounded down to seconds.
    wait_until("the certificate has expired", || !is_valid_in(lab, file, -4));
}

/// Whether a certificate in kubeadm's directory expires more than `seconds` from now.
fn is_valid_in(lab: &Lab, file: &str, seconds: i64) -> bool {
    let end = format!("openssl x509 -noout -enddate -in /etc/kubernetes/pki/{file} | cut -d= -f2");
    let left = lab.exec(NODE, &format!("echo $(( $(date +%s -d \"$({end})\") - $(date +%s) ))"));
    left.trim().parse::<i64>().unwrap() > seconds
}

fn expired_certificates_are_renewed(lab: &Lab) {
    let certificates = [
        ("apiserver-etcd-client", "apiserver-etcd-client.crt"),
        ("etcd-healthcheck-client", "etcd/healthcheck-client.crt"),
        ("etcd-peer", "etcd/peer.crt"),
        ("etcd-server", "etcd/server.crt"),
    ];
    // etcd itself is healthy while only the API server's certificate has expired.
    let (name, file) = certificates[0];
    expire(lab, name, file);
    let health = on_node(lab, "health -o json", 10);
    assert!(has_problem(&health, "client-certificate-expired"), "{health:#?}");
    let listed = said(&on_node(lab, "certs", 10));
    assert!(listed.contains(name) && listed.contains("kubeadm certs check-expiration"), "{listed}");

    for (name, file) in &certificates[1..] {
        expire(lab, name, file);
    }
    on_node(lab, "certs renew --yes", 0);
    for (_, file) in certificates {
        assert!(is_valid_in(lab, file, 300 * 24 * 3600), "{file}");
    }
    on_node(lab, "certs", 0);
    on_node(lab, "health", 0);
}

/// The messages in which kubelet delays a restart of etcd, from this time on.
fn back_offs(lab: &Lab, since: &str) -> String {
    let pattern = "back-off [0-9ms]* restarting failed container=etcd";
    lab.exec(NODE, &format!("journalctl --unit kubelet --since @{since} | grep -o '{pattern}'; true"))
}

fn a_restore_ends_a_crash_loop(lab: &Lab) {
    let backup = Backup::take(lab, "crash", || on_node(lab, "backup --yes", 0));
    // `kubeadm upgrade` copies the data directory in the same way.
    let copy = format!("mkdir -p {UPGRADE_BACKUP} && cp -r /var/lib/etcd {UPGRADE_BACKUP}/");
    lab.freeze(NODE);
    lab.exec(NODE, &format!("{copy} && dd if=/dev/zero of=/var/lib/etcd/member/snap/db bs=4096 count=64 conv=notrunc"));
    lab.exec(NODE, "kill -KILL $(pgrep -x etcd)");
    wait_until("etcd is in a crash loop", || !back_offs(lab, "0").is_empty());
    let health = said(&lab.try_exec(NODE, "etcdops health"));
    assert!(health.contains("etcdops recover") && !health.contains("replace-member"), "{health}");
    let options = lab.try_exec(NODE, "etcdops recover -o json").stdout;
    assert!(options.contains(UPGRADE_BACKUP), "{options}");
    wait_until("kubelet delays etcd by 40 s", || back_offs(lab, "0").contains("40s"));

    timed("restore in a crash loop", || on_node(lab, "recover --from-backup --yes", 0));
    backup.assert_restored(lab, &[NODE]);
    assert_eq!(back_offs(lab, "$(stat -c %Z /etc/kubernetes/manifests/etcd.yaml)"), "");
    on_node(lab, "health", 0);
}

fn a_restore_survives_a_kill_and_a_reboot(lab: &Lab) {
    let backup = Backup::take(lab, "reboot", || lab.etcdops(&["backup", "--yes"]));
    kill_run(spawn_until_step(lab.bastion(), &["recover", "--from-backup", "--yes"], STOPPED));
    assert_eq!(lab.exec(NODE, "pgrep -l '^(etcd$|kube-)'; true"), "");
    lab.kill(NODE);
    lab.start(NODE);
    wait_until("the control plane starts without etcdops", || {
        lab.try_exec(NODE, "pgrep -x kube-scheduler && test -e /etc/kubernetes/manifests/kube-apiserver.yaml").code
            == Some(0)
    });
    assert_eq!(lab.exec(NODE, "pgrep -x etcd; true"), "", "the old data stays fenced");

    timed("resumed restore of one node", || ends(lab, &["resume", &run_id(lab.bastion()), "--yes"], 0));
    backup.assert_restored(lab, &[NODE]);
    assert_healthy_with(lab, &[NODE]);
}

fn a_reset_node_is_removed(lab: &Lab) {
    // Without access to the API server, kubeadm cannot remove the member.
    lab.exec("etcd-3", "rm /etc/kubernetes/admin.conf && kubeadm reset --force");
    wait_until("etcd-1 serves", || lab.try_kubectl(NODE, &["get", "namespaces"]).code == Some(0));
    let health = lab.etcdops(&["health", "-o", "json"]);
    assert!(has_problem(&health, "member-not-installed"), "{health:#?}");
    for advice in [said(&health), ends(lab, &["replace-member", "etcd-3", "--yes"], 3)] {
        assert!(advice.contains("etcdops remove-member etcd-3"), "{advice}");
        assert!(advice.contains("kubeadm join --control-plane"), "{advice}");
    }
    change(lab, &["remove-member", "etcd-3"]);
    assert_eq!(names(lab), ["etcd-1", "etcd-2"]);
}

fn one_of_two_nodes_survives(lab: &Lab) {
    let before = revision(lab);
    lab.kill("etcd-2");
    let recover = ["recover", "--force-new-cluster", NODE, "--dead", "etcd-2"];
    wait_until("quorum is lost", || lab.etcdops(&[&recover[..], &["--plan"]].concat()).code == Some(0));
    let output = timed("recovery from the survivor", || ends(lab, &[&recover[..], &["--yes"]].concat(), 0));
    assert_eq!(lab.kubectl(NODE, &["get", "--raw", "/readyz"]), "ok");
    assert_eq!(config_maps(lab, NODE, "three"), AT_BACKUP);

    // A survivor of two voters has every acknowledged write, so the revision usually needs no raise.
    let after = revision(lab);
    assert!(after >= before, "{after} < {before}");
    assert_eq!(after > before + 900_000_000, output.contains("The revision is raised"), "{output}");
    assert_control_plane_works(lab, &[NODE], "after-survivor");
}

#[test]
fn the_directories_of_kubelet_come_from_its_configuration() {
    let lab = Lab::up(&["--kubeadm", "--members", "1"]);
    lab.exec(
        NODE,
        r#"set -e; systemctl stop kubelet; mkdir -p /etc/kubelet.d/more
        head='"apiVersion":"kubelet.config.k8s.io/v1beta1","kind":"KubeletConfiguration"'
        echo "{$head,\"podLogsDir\":\"/overridden\"}" >/etc/kubelet.d/10.conf
        echo "{$head,\"podLogsDir\":\"/var/lib/podlogs\"}" >/etc/kubelet.d/more/20.conf
        sed -i 's|="|="--config-dir /etc/kubelet.d |' /var/lib/kubelet/kubeadm-flags.env; rm -r /var/log/pods"#,
    );
    lab.kill(NODE);
    lab.start(NODE);
    lab.wait_for_api_server(NODE);
    assert!(lab.etcdops(&["logs", "--grep", "ready to serve"]).expect_success().contains("ready to serve client"));
    let backup = Backup::take(&lab, "one", || lab.etcdops(&["backup", "--yes"]));
    kill_run(spawn_until_step(lab.bastion(), &["recover", "--from-backup", "--yes"], STOPPED));
    assert_eq!(lab.try_exec(NODE, "pgrep -x kube-apiserver").code, Some(1));
    ends(&lab, &["resume", "--yes"], 0);
    backup.assert_restored(&lab, &[NODE]);
}
