//! etcd in static pods, k3s and rke2. A script stands in for kubelet, and only starts and stops etcd.

use std::fs;
use std::path::Path;

use etcdops::base::files::write_private;

use crate::support::etcd::{DEFAULT_VERSION, binary_dir};
use crate::support::lab::{Finished, Lab};
use crate::support::wait_until;

const MANIFEST: &str = "/etc/kubernetes/manifests/etcd.yaml";

/// The unit's settings as flags in a manifest, and kubelet in the place of the unit.
const TO_POD: &str = r#"set -e
mkdir -p /etc/kubernetes/manifests
systemctl disable -q --now etcd
{ printf 'apiVersion: v1\nkind: Pod\nmetadata:\n  name: etcd\n  namespace: kube-system\nspec:\n  containers:\n  - command:\n    - etcd\n    # as it was\n'
  sed -n 's/^ETCD_\([A-Z_]*\)=\(.*\)/\1 \2/p' /etc/default/etcd | while read -r k v; do
    echo "    - --$(echo "$k" | tr 'A-Z_' 'a-z-')=$v"
  done
  printf '    image: registry.k8s.io/etcd:%s-0\n    name: etcd\n' "$(etcd --version | sed -n 's/^etcd Version: //p')"
  printf '    volumeMounts: [{name: data, mountPath: /var/lib/etcd}]\n  hostNetwork: true\n'
  printf '  volumes: [{name: data, hostPath: {path: /var/lib/etcd}}]\n'
} >/root/etcd.yaml
chmod 600 /root/etcd.yaml
mv /root/etcd.yaml /etc/kubernetes/manifests/
systemd-run -q --unit=kubelet /usr/local/bin/kubelet"#;

fn said(done: &Finished) -> String {
    let text = format!("{}{}", done.stdout, done.stderr);
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[track_caller]
fn ends(lab: &Lab, command: &[&str], code: i32) -> String {
    let done = lab.etcdops(command);
    assert_eq!(done.code, Some(code), "{command:?}: {done:#?}");
    said(&done)
}

/// The end of a command on a host that loses its data.
const WIPED: &str = "; rm -r /var/lib/etcd/default";

const HOSTS: [&str; 3] = ["etcd-1", "etcd-2", "etcd-3"];

/// Three members in static pods.
fn pods() -> Lab {
    let lab = Lab::up(&["--members", "3", "--settled", "--inventory", "smallest"]);
    let kubelet = Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/lab/kubelet"));
    for host in HOSTS {
        lab.put(kubelet, host, "/usr/local/bin/kubelet", "755");
        lab.exec(host, TO_POD);
    }
    lab.exec(
        "etcd-1",
        "n=0; until [ \"$(etcdctl --endpoints=etcd-1:2379,etcd-2:2379,etcd-3:2379 endpoint health 2>&1 | grep -c 'is healthy')\" = 3 ]; do n=$((n + 1)); [ $n -lt 100 ]; sleep 0.2; done",
    );
    lab
}

#[test]
fn pods_are_controlled_by_their_manifests_and_k3s_and_rke2_refuse_restarts() {
    let lab = pods();
    let process = |host: &str| lab.exec(host, "pgrep -x etcd || true").trim().to_owned();
    let before = process("etcd-1");
    ends(&lab, &["restart", "etcd-1", "--yes"], 0);
    let after = process("etcd-1");
    assert!(!after.is_empty() && after != before, "{before} {after}");
    a_copy_beside_the_manifest(&lab);
    ends(&lab, &["stop", "etcd-1", "--yes"], 0);
    assert_eq!(process("etcd-1"), "");
    assert!(lab.try_exec("etcd-1", &format!("test -e {MANIFEST}")).code != Some(0));
    assert!(ends(&lab, &["logs", "etcd-1", "--since", "1h"], 0).contains("ready to serve client requests"));
    ends(&lab, &["start", "etcd-1", "--yes"], 0);
    // A member whose data is lost joins again, with the settings in its manifest.
    lab.exec(
        "etcd-1",
        &format!("mv {MANIFEST} /etc/kubernetes/manifests.etcdops/; while pgrep -x etcd; do sleep 0.1; done; rm -r /var/lib/etcd/default"),
    );
    ends(&lab, &["replace-member", "etcd-1", "--no-backup", "--yes"], 0);
    let text = lab.exec("etcd-1", &format!("cat {MANIFEST}"));
    assert!(text.contains("    # as it was\n") && text.contains("    - --initial-cluster-state=existing\n"), "{text}");
    assert_eq!(lab.exec("etcd-1", &format!("stat -c %a {MANIFEST}")).trim(), "600");
    a_part_of_another_service_is_only_looked_at(&lab, TO_K3S, "`k3s server --cluster-reset`");
    a_part_of_another_service_is_only_looked_at(&lab, TO_RKE2, "`rke2 server --cluster-reset`");
}

/// The same etcd with its settings and its data where k3s has them.
const TO_K3S: &str = r#"set -e
systemctl stop kubelet pod-etcd
data=/var/lib/rancher/k3s/server/db/etcd
mkdir -p $data
mv /var/lib/etcd/default/member $data/
sed -n 's/^    - --\([a-z-]*\)=\(.*\)/\1: "\2"/p' /etc/kubernetes/manifests/etcd.yaml | sed "s|^data-dir:.*|data-dir: $data|" >$data/config
rm -r /etc/kubernetes
printf '[Service]\nExecStart=/usr/bin/etcd --config-file=%s\n' $data/config >/etc/systemd/system/k3s.service
systemctl start k3s"#;

/// Then where rke2 has them: its etcd runs in a pod, which logs to a file.
const TO_RKE2: &str = r#"set -e
systemctl stop k3s
rm /etc/systemd/system/k3s.service
mv /var/lib/rancher/k3s /var/lib/rancher/rke2
config=/var/lib/rancher/rke2/server/db/etcd/config log=/var/log/pods/kube-system_etcd-$(uname -n)_0123abcd/etcd
sed -i 's|/k3s/|/rke2/|' $config
mkdir -p $log
cat >/usr/local/bin/rke2 <<END
#!/bin/sh
/usr/bin/etcd --config-file=$config 2>&1 | while IFS= read -r line; do echo "\$(date -u +%Y-%m-%dT%H:%M:%S.%NZ) stderr F \$line"; done >>$log/0.log
END
chmod 755 /usr/local/bin/rke2
printf '[Service]\nExecStart=/usr/local/bin/rke2 server\n' >/etc/systemd/system/rke2-server.service
systemctl daemon-reload
systemctl start rke2-server"#;

/// Their services undo what others change.
fn a_part_of_another_service_is_only_looked_at(lab: &Lab, script: &str, own_command: &str) {
    for host in HOSTS {
        lab.exec(host, script);
    }
    wait_until("all run again", || lab.etcdops(&["health"]).code == Some(0));
    assert!(ends(lab, &["members"], 0).contains("etcd-3"));
    ends(lab, &["backup", "--yes"], 0);
    ends(lab, &["defrag", "--yes"], 0);
    assert!(ends(lab, &["logs", "etcd-1", "--since", "1m"], 0).contains("ready to serve client requests"));
    for command in [["restart", "etcd-1"], ["replace-member", "etcd-1"]] {
        let refused = ends(lab, &[&command[..], &["--yes"]].concat(), 3);
        assert!(refused.contains(own_command), "{refused}");
    }
}

/// Kubernetes' hosts have none of etcd's tools besides the pod: this machine lends its own.
#[test]
fn debug_log_and_both_recoveries_work_without_etcd_tools_on_the_hosts() {
    let lab = pods();
    lends_its_tools(&lab);
    let command = |host: &str| lab.exec(host, "tr '\\0' ' ' </proc/$(pgrep -x etcd)/cmdline");
    ends(&lab, &["debug-log", "on", "etcd-1", "--for", "1h", "--yes"], 0);
    assert!(command("etcd-1").contains("--log-level=debug"));
    ends(&lab, &["debug-log", "off", "etcd-1", "--yes"], 0);
    assert!(!command("etcd-1").contains("--log-level=debug"));
    let at_boot = "test ! -L /etc/kubernetes/manifests/etcd.yaml -a ! -e /etc/systemd/system/etcdops-manifest.service";
    lab.exec("etcd-1", at_boot);

    let count = |key: &str| {
        lab.etcdctl(&["get", "--prefix", key, "--keys-only"]).lines().filter(|line| line.starts_with(key)).count()
    };
    (0..20).for_each(|number| drop(lab.etcdctl(&["put", &format!("before{number}"), "x"])));
    ends(&lab, &["backup", "--yes"], 0);
    lab.etcdctl(&["put", "after", "x"]);
    ends(&lab, &["recover", "--from-backup", "--yes"], 0);
    assert_eq!((count("before"), count("after")), (20, 0));
    for host in HOSTS {
        assert_eq!(lab.exec(host, "find / -xdev -name etcdutl -type f 2>/dev/null").trim(), "", "{host}");
    }

    for (host, loses) in [("etcd-1", ""), ("etcd-2", WIPED), ("etcd-3", WIPED)] {
        lab.exec(
            host,
            &format!(
                "mv {MANIFEST} /etc/kubernetes/manifests.etcdops/; while pgrep -x etcd; do sleep 0.1; done{loses}"
            ),
        );
    }
    ends(&lab, &["recover", "--force-new-cluster", "etcd-1", "--yes"], 0);
    assert_eq!(count("before"), 20);
    assert!(ends(&lab, &["health"], 0).contains("3 of 3 members up"));
    assert!(HOSTS.iter().all(|host| !command(host).contains("--force-new-cluster")));
    lab.exec("etcd-1", at_boot);
}

/// Takes etcdutl and etcdctl from the hosts, and names the folder with them in the inventory.
fn lends_its_tools(lab: &Lab) {
    let version = lab.exec("etcd-1", "readlink /usr/bin/etcdutl").trim().replace("/opt/etcd/", "");
    let cache = std::env::var("ETCDOPS_CACHE").unwrap_or_else(|_| "/var/cache/etcdops".to_owned());
    let dir = format!("{cache}/etcd/{}", version.trim_end_matches("/etcdutl"));
    for host in HOSTS {
        lab.exec(host, "rm /usr/bin/etcdutl /usr/bin/etcdctl");
    }
    let inventory = lab.dir().join("etcdops.yaml");
    let text = fs::read_to_string(&inventory).unwrap();
    write_private(&inventory, format!("{}\n    tools: {dir}\n", text.trim_end()).as_bytes()).unwrap();
}

/// Kubelet runs it as well: which of the two is left to chance.
fn a_copy_beside_the_manifest(lab: &Lab) {
    lab.exec("etcd-2", &format!("cp {MANIFEST} {MANIFEST}.bak"));
    // With a time limit of its own, `health` waits for hosts that are slow.
    for (command, code) in [(&["restart", "etcd-2", "--yes"][..], 3), (&["health", "--timeout", "30s"], 0)] {
        let message = ends(lab, command, code);
        assert!(
            message.contains("etcd.yaml.bak defines etcd as well")
                && message.contains("mv /etc/kubernetes/manifests/etcd.yaml.bak /root/"),
            "{message}"
        );
    }
    lab.exec("etcd-2", &format!("rm {MANIFEST}.bak"));
}

#[test]
fn local_etcd_binary_makes_the_wal_replay_of_a_pod_exact() {
    let lab = pods();
    let database = "/var/lib/etcd/default/member/snap/db";
    let aside = "/etc/kubernetes/manifests.etcdops/";
    let stop = format!("mkdir -p {aside}; mv {MANIFEST} {aside}; while pgrep -x etcd; do sleep 0.1; done");
    lab.etcdctl(&["put", "late", "yes"]);
    lab.exec("etcd-1", &format!("{stop}; rm {database}"));
    for host in ["etcd-2", "etcd-3"] {
        lab.exec(host, &format!("{stop}{WIPED}"));
    }
    let plan = || ends(&lab, &["recover", "--from-copy", "etcd-1", "--plan"], 0);

    let estimated = plan();
    assert!(estimated.contains("possibly writes that are only in the WAL"), "{estimated}");

    let bin = lab.bastion().home().join("bin");
    fs::create_dir_all(&bin).unwrap();
    std::os::unix::fs::symlink(binary_dir(DEFAULT_VERSION).join("etcd"), bin.join("etcd")).unwrap();
    let exact = plan();
    assert!(!exact.contains("possibly writes") && !exact.contains("estimates"), "{exact}");
}
