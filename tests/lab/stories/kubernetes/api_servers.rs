//! Running API servers keep their access to etcd when members are removed.

use crate::lab::harness::output::ends;
use crate::support::lab::Lab;
use crate::support::membership::{change, names};
use crate::support::wait_until;

const MANIFEST: &str = "/etc/kubernetes/manifests/kube-apiserver.yaml";
const STALE: &str = "api-server-endpoints-stale";

/// Edits the manifest, and waits until the API server is ready with the new flag.
fn set_flag(lab: &Lab, node: &str, flag: &str) {
    lab.exec(node, &format!("sed 's|--etcd-servers=.*|{flag}|' {MANIFEST} >/tmp/new && mv /tmp/new {MANIFEST}"));
    wait_until("the API server has restarted", || {
        let has_flag = format!("tr '\\0' '\\n' </proc/$(pgrep -x kube-apiserver)/cmdline | grep -qx -e '{flag}'");
        lab.try_exec(node, &has_flag).code == Some(0)
    });
    lab.wait_for_api_server(node);
}

fn is_stale(lab: &Lab) -> bool {
    lab.etcdops(&["health", "--timeout", "30s", "-o", "json"]).stdout.contains(STALE)
}

#[test]
fn removal_of_the_last_member_in_etcd_servers_needs_the_printed_flag() {
    let lab = Lab::up(&["--kubeadm", "--members", "2"]);
    assert!(!is_stale(&lab), "kubeadm's own flags are current");

    // One former member has no name any more, and the other has no listener.
    let address = lab.exec("etcd-1", "getent ahostsv4 etcd-2 | awk 'NR == 1 { printf $1 }'");
    let former = format!("https://former.invalid:2379,https://{address}:12379");
    set_flag(&lab, "etcd-1", &format!("--etcd-servers={former},https://{address}:2379"));
    let health = ends(&lab, &["health", "--timeout", "30s"], 0);
    assert!(health.contains(&former.replace(',', " and ")) && health.contains(MANIFEST), "{health}");

    let refusal = ends(&lab, &["remove-member", "etcd-2", "--yes"], 3);
    assert!(refusal.contains("API servers on etcd-1 and etcd-2"), "{refusal}");
    assert_eq!(names(&lab), ["etcd-1", "etcd-2"]);

    let flag = refusal.split(' ').find(|word| word.starts_with("--etcd-servers=")).unwrap();
    for node in ["etcd-1", "etcd-2"] {
        set_flag(&lab, node, flag);
    }
    change(&lab, &["remove-member", "etcd-2"]);

    assert_eq!(names(&lab), ["etcd-1"]);
    lab.kubectl("etcd-2", &["create", "namespace", "after-removal"]);
    lab.kubectl("etcd-1", &["get", "namespace", "after-removal"]);
    assert!(!is_stale(&lab));
}
