//! `etcdops settings` on real hosts, while clients write.

use serde_json::Value;

use crate::lab::harness::output::ends;
use crate::support::lab::Lab;
use crate::support::membership::{assert_healthy_with, print_workload_summary};
use crate::support::runs::run_id;
use crate::support::wait_until;
use crate::support::writer::Writer;

const HOSTS: [&str; 3] = ["etcd-1", "etcd-2", "etcd-3"];

/// Moves the settings of a host from its environment to a YAML file.
const TO_FILE: &str = r#"set -e
sed -n 's/^ETCD_\([A-Z_]*\)=\(.*\)/\1 \2/p' /etc/default/etcd | while read -r name value; do
  echo "$(echo "$name" | tr 'A-Z_' 'a-z-'): $value"
done >/etc/etcd.yaml
echo ETCD_CONFIG_FILE=/etc/etcd.yaml >/etc/default/etcd
systemctl restart etcd"#;

/// Makes the quota a flag, and adds a variable that only a wrapper script would use.
const TO_FLAG: &str = r"set -e
sed -i 's/^ETCD_QUOTA_BACKEND_BYTES=/DAEMON_ARGS=--quota-backend-bytes=/' /etc/default/etcd
echo ETCD_ROOT_PASSWORD=hunter2 >>/etc/default/etcd
systemctl restart etcd";

/// Writes 1,200 revisions of one key, with 1 KiB each.
const OVERWRITE: &str = r#"value=$(head -c 1024 /dev/zero | base64 -w0)
curl -sf --parallel -d "{\"key\": \"a2V5\", \"value\": \"$value\"}" 'http://localhost:2379/v3/kv/put?n=[1-1200]' >/dev/null"#;

fn on_all(lab: &Lab, script: &str) -> [String; 3] {
    HOSTS.map(|host| lab.exec(host, script))
}

/// Sets `snapshot-count`, and then tries a value with which etcd exits. Only the first change may remain.
pub fn changes_and_rolls_back(lab: &Lab) {
    ends(lab, &["settings", "set", "snapshot-count=4321", "--yes"], 0);
    let message = ends(lab, &["settings", "set", "snapshot-count=1234", "auth-token=jwt", "--yes"], 1);
    assert!(message.contains("previous configuration was restored, and etcd is running again"), "{message}");
    ends(lab, &["runs", "abandon", &run_id(lab.bastion()), "--yes"], 0);
    wait_until("all members are healthy", || lab.etcdops(&["health"]).code == Some(0));
    let process = "p=$(pgrep -x etcd); cat \"/proc/$p/cmdline\" \"/proc/$p/environ\" | tr '\\0' '\\n'";
    for runs in on_all(lab, process).map(|text| text.to_ascii_lowercase().replace('_', "-")) {
        assert!(runs.contains("snapshot-count=4321") && !runs.contains("auth-token"), "{runs}");
    }
}

#[test]
fn a_full_database_gets_a_larger_quota_and_a_bad_setting_is_rolled_back() {
    let lab = Lab::up(&["--etcd", "3.5.35", "--set", "ETCD_QUOTA_BACKEND_BYTES=4194304"]);
    lab.exec("etcd-2", TO_FILE);
    lab.exec("etcd-3", TO_FLAG);
    lab.exec("etcd-1", OVERWRITE);
    let is_never_compacted = || lab.etcdops(&["health", "-o", "json"]).stdout.contains("never-compacted");
    wait_until("health reports the growing history", is_never_compacted);
    let writer = Writer::start(&lab, "3.5.35", &HOSTS);
    lab.exec(
        "etcd-1",
        "for n in $(seq 40); do head -c 500000 /dev/zero | tr '\\0' x | etcdctl put big/$n || break; done",
    );
    assert!(lab.etcdctl(&["alarm", "list"]).contains("NOSPACE"));

    let listed = ends(&lab, &["settings", "-o", "json"], 0);
    assert!(!listed.contains("hunter2"), "{listed}");
    let listed: Value = serde_json::from_str(&listed).unwrap();
    let quota = listed["settings"].as_array().unwrap().iter().find(|one| one["name"] == "quota-backend-bytes").unwrap();
    let sources: Vec<&Value> = quota["members"].as_array().unwrap().iter().map(|one| &one["source"]).collect();
    assert_eq!(sources, ["environment", "config-file", "flag"]);
    assert_eq!(quota["differs"], false);

    assert!(ends(&lab, &["settings", "set", "no-such-flag=1", "--yes"], 3).contains("unknown setting"));
    assert!(ends(&lab, &["settings", "set", "quota-backend-bytes=1MiB", "--yes"], 3).contains("block all writes"));
    let raise = [
        "settings",
        "set",
        "quota-backend-bytes=1GiB",
        "auto-compaction-retention=1",
        "grpc-keepalive-timeout=30s",
        "--yes",
    ];
    assert!(ends(&lab, &raise, 0).contains("etcdops alarms disarm"));
    ends(&lab, &["alarms", "disarm", "--yes"], 0);
    assert!(!is_never_compacted());
    for quota in on_all(&lab, "curl -s localhost:2379/metrics | grep '^etcd_server_quota_backend_bytes'") {
        assert_eq!(quota.trim(), "etcd_server_quota_backend_bytes 1.073741824e+09");
    }

    let (processes, files) =
        (on_all(&lab, "pgrep -x etcd"), on_all(&lab, "cat /etc/default/etcd /etc/etcd.yaml; true"));
    assert!(ends(&lab, &raise, 0).contains("nothing to do"));
    assert_eq!(on_all(&lab, "pgrep -x etcd"), processes);

    // The flag parser accepts this value, but etcd exits without a signing key.
    let message = ends(&lab, &["settings", "set", "auth-token=jwt", "--yes"], 1);
    assert!(message.contains("previous configuration was restored, and etcd is running again"), "{message}");
    assert_eq!(on_all(&lab, "cat /etc/default/etcd /etc/etcd.yaml; true"), files);
    let untouched = on_all(&lab, "pgrep -x etcd").into_iter().zip(processes).filter(|(now, before)| now == before);
    assert_eq!(untouched.count(), 2, "the run stops at the first member");
    assert_healthy_with(&lab, &HOSTS);
    print_workload_summary("a change of settings", writer.end(&lab));
}

/// Sets a quota of 2 MiB in a place that etcdops does not edit.
const FIXED_QUOTA: &str = r#"set -e
mkdir -p /etc/systemd/system/etcd.service.d
printf '[Service]\nExecStart=\nExecStart=/usr/bin/env ETCD_QUOTA_BACKEND_BYTES=2097152 /usr/bin/etcd\n' \
  >"/etc/systemd/system/etcd.service.d/quota.conf"
systemctl daemon-reload"#;

#[test]
fn a_new_member_gets_the_limits_of_the_cluster_while_a_client_writes() {
    let shared = ["--set", "ETCD_AUTO_COMPACTION_RETENTION=1h", "--set", "ETCD_MAX_REQUEST_BYTES=4194304"];
    let lab = Lab::up(&[&["--etcd", "3.6.16", "--spare", "1"][..], &shared].concat());
    lab.exec("etcd-1", "for n in $(seq 6); do head -c 500000 /dev/zero | tr '\\0' x | etcdctl put big/$n; done");
    let replace = ["replace-member", "etcd-3", "--host", "etcd-4", "--no-backup", "--yes"];
    let members = lab.etcdctl(&["member", "list"]);
    lab.exec("etcd-4", FIXED_QUOTA);
    let message = ends(&lab, &replace, 3);
    assert!(message.contains("quota of etcd-4 is 2 MiB"), "{message}");
    assert_eq!(lab.etcdctl(&["member", "list"]), members);

    lab.exec(
        "etcd-4",
        "rm /etc/systemd/system/etcd.service.d/quota.conf; systemctl daemon-reload; \
         sed -i '/RETENTION\\|MAX_REQUEST/d' /etc/default/etcd; echo ETCD_QUOTA_BACKEND_BYTES=2097152 >>/etc/default/etcd",
    );
    let writer = Writer::start(&lab, "3.6.16", &["etcd-1", "etcd-2", "etcd-3", "etcd-4"]);
    let message = ends(&lab, &replace, 0);
    for line in ["- quota-backend-bytes=2097152 (2 MiB)", "+ auto-compaction-retention=1h"] {
        assert!(message.contains(line), "{message}");
    }
    // This value exceeds the default request limit, and the host's former quota.
    lab.exec("etcd-4", "head -c 1900000 /dev/zero | tr '\\0' x | etcdctl --endpoints etcd-4:2379 put big/new");
    lab.exec("etcd-4", "grep -qzx ETCD_AUTO_COMPACTION_RETENTION=1h /proc/$(pgrep -x etcd)/environ");
    assert_healthy_with(&lab, &["etcd-1", "etcd-2", "etcd-4"]);
    assert!(!ends(&lab, &["health", "-o", "json"], 0).contains("settings-differ"));
    print_workload_summary("a replacement with other settings", writer.end(&lab));
}
