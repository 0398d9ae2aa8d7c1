use super::super::writer::{WantedSettings, plan_edits};
use super::*;

/// As kubeadm 1.34 writes it, with two comments of an administrator.
pub(in crate::host::settings) const KUBEADM: &str = r"apiVersion: v1
kind: Pod
metadata:
  annotations:
    kubeadm.kubernetes.io/etcd.advertise-client-urls: https://10.0.0.11:2379
  labels:
    component: etcd
    tier: control-plane
  name: etcd
  namespace: kube-system
spec:
  containers:
  - command:
    - etcd
    - --advertise-client-urls=https://10.0.0.11:2379
    - --cert-file=/etc/kubernetes/pki/etcd/server.crt
    - --client-cert-auth=true
    - --data-dir=/var/lib/etcd
    # raised after the outage in May
    - --election-timeout=2500  # ms
    - --feature-gates=InitialCorruptCheck=true
    - --initial-advertise-peer-urls=https://10.0.0.11:2380
    - --initial-cluster=cp-1=https://10.0.0.11:2380
    - --key-file=/etc/kubernetes/pki/etcd/server.key
    - --listen-client-urls=https://127.0.0.1:2379,https://10.0.0.11:2379
    - --listen-metrics-urls=http://127.0.0.1:2381
    - --listen-peer-urls=https://10.0.0.11:2380
    - --name=cp-1
    - --snapshot-count=10000
    - --trusted-ca-file=/etc/kubernetes/pki/etcd/ca.crt
    - --watch-progress-notify-interval=5s
    image: registry.k8s.io/etcd:3.6.5-0
    imagePullPolicy: IfNotPresent
    livenessProbe:
      failureThreshold: 8
      httpGet:
        host: 127.0.0.1
        path: /livez
        port: probe-port
        scheme: HTTP
      initialDelaySeconds: 10
      periodSeconds: 10
      timeoutSeconds: 15
    name: etcd
    ports:
    - containerPort: 2381
      name: probe-port
      protocol: TCP
    resources:
      requests:
        cpu: 100m
        memory: 100Mi
    startupProbe:
      failureThreshold: 24
      httpGet:
        host: 127.0.0.1
        path: /readyz
        port: probe-port
        scheme: HTTP
      initialDelaySeconds: 10
      periodSeconds: 10
      timeoutSeconds: 15
    volumeMounts:
    - mountPath: /var/lib/etcd
      name: etcd-data
    - mountPath: /etc/kubernetes/pki/etcd
      name: etcd-certs
  hostNetwork: true
  priority: 2000001000
  priorityClassName: system-node-critical
  securityContext:
    seccompProfile:
      type: RuntimeDefault
  volumes:
  - hostPath:
      path: /etc/kubernetes/pki/etcd
      type: DirectoryOrCreate
    name: etcd-certs
  - hostPath:
      path: /var/lib/etcd
      type: DirectoryOrCreate
    name: etcd-data
status: {}
";

/// Mentions etcd, but does not run it.
const API_SERVER: &str = "apiVersion: v1
kind: Pod
spec:
  containers:
  - command:
    - kube-apiserver
    - --etcd-cafile=/etc/kubernetes/pki/etcd/ca.crt
    - --etcd-servers=https://127.0.0.1:2379
    name: kube-apiserver
";

fn read_config(text: &str) -> ConfigState {
    let path = "/etc/kubernetes/manifests/etcd.yaml";
    let manifest = ConfigText::new(path, ConfigKind::Manifest, Some(text.to_owned()));
    read(manifest, None, &|path, kind| ConfigText::new(path, kind, None))
}

fn wanted(set: &[(&str, &str)], without: &[&str]) -> WantedSettings {
    let set = set.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
    WantedSettings {
        set: set.collect(),
        without: without.iter().map(|key| (*key).to_owned()).collect(),
        ready_within: None,
    }
}

fn apply_edits(text: &str, wanted: &WantedSettings) -> String {
    let edits = plan_edits("etcd", &read_config(text), wanted).unwrap();
    let [edit] = edits.as_slice() else {
        panic!("one file changes: {edits:?}");
    };
    assert_eq!(super::super::writer::plan_edits("etcd", &read_config(&edit.after), wanted), Ok(Vec::new()));
    edit.after.clone()
}

#[test]
fn settings_are_read_from_the_command_of_a_manifest() {
    let config = read_config(KUBEADM);
    assert!(config.doubts.is_empty(), "{:?}", config.doubts);
    assert_eq!(config.value("name"), Some("cp-1"));
    assert_eq!(config.value("initial-cluster"), Some("cp-1=https://10.0.0.11:2380"));
    assert_eq!(config.value("feature-gates"), Some("InitialCorruptCheck=true"));
    let place = config.locate_setting("election-timeout").unwrap();
    assert_eq!(place.to_string(), "/etc/kubernetes/manifests/etcd.yaml line 20");
    assert_eq!(read_version(KUBEADM), Some(Version::new(3, 6, 5)));
    assert!(runs_etcd(KUBEADM) && !runs_etcd(API_SERVER) && !runs_etcd("not a manifest"));
}

#[test]
fn a_setting_is_changed_in_place_and_other_lines_are_preserved() {
    let members = "cp-1=https://10.0.0.11:2380,cp-2=https://10.0.0.12:2380";
    let joins = wanted(
        &[("initial-cluster", members), ("initial-cluster-state", "existing"), ("election-timeout", "1000")],
        &["snapshot-count"],
    );
    let expected = KUBEADM
        .replace("cluster=cp-1=https://10.0.0.11:2380", &format!("cluster={members}"))
        .replace("=2500  # ms", "=1000  # ms")
        .replace("    - --snapshot-count", "    # - --snapshot-count")
        .replace("notify-interval=5s\n", "notify-interval=5s\n    - --initial-cluster-state=existing\n");
    assert_eq!(apply_edits(KUBEADM, &joins), expected);
}

#[test]
fn flags_in_two_words_and_variables_are_changed_where_they_are() {
    let text = "kind: Pod
spec:
  containers:
  - name: sidecar
    command: [sleep, infinity]
  - name: etcd
    command: [/usr/local/bin/etcd]
    args:
    - --name
    - a
    - '--data-dir=/var/lib/etcd'
    env:
    - name: ETCD_SNAPSHOT_COUNT
      value: \"5000\"
    - {name: ETCD_QUOTA_BACKEND_BYTES, valueFrom: {configMapKeyRef: {name: x, key: y}}}
";
    let settings = wanted(&[("name", "b"), ("snapshot-count", "100"), ("log-level", "warn")], &[]);
    let expected = text
        .replace("    - a\n", "    - 'b'\n")
        .replace("5000", "100")
        .replace("lib/etcd'\n", "lib/etcd'\n    - '--log-level=warn'\n");
    assert_eq!(apply_edits(text, &settings), expected);
    let quota = wanted(&[("quota-backend-bytes", "1")], &[]);
    let refused = plan_edits("etcd", &read_config(text), &quota).unwrap_err();
    assert!(refused.reason.contains("gets its value from elsewhere"), "{refused:?}");
}

#[test]
fn paths_are_translated_through_the_volumes() {
    let moved = KUBEADM
        .replace(" path: /var/lib/etcd\n", " path: /srv/etcd/\n")
        .replace(" path: /etc/kubernetes/pki/etcd\n", " path: /srv/tls\n");
    let read = read_config(&moved);
    assert_eq!((read.value("data-dir"), read.value("key-file")), (Some("/srv/etcd"), Some("/srv/tls/server.key")));
    assert_eq!((read.describe_doubts(), &read.unmapped_data), (None, &None));
    assert_eq!(
        apply_edits(&moved, &wanted(&[("key-file", "/srv/tls/new.key")], &[])),
        moved.replace("server.key", "new.key")
    );
    assert!(plan_edits("etcd", &read, &wanted(&[("key-file", "/root/new.key")], &[])).is_err());
    let below = moved.replace("      name: etcd-data\n", "      name: etcd-data\n      subPath: main\n");
    assert_eq!(read_config(&below).value("data-dir"), Some("/srv/etcd/main"));
}

#[test]
fn the_encryption_configuration_is_found_through_the_volumes() {
    let manifest = "
spec:
  containers:
  - command: [kube-apiserver, --encryption-provider-config=/enc/config.yaml]
    volumeMounts: [{name: enc, mountPath: /enc}]
  volumes: [{name: enc, hostPath: {path: /srv/keys}}]
";
    assert_eq!(super::find_encryption_config(manifest).as_deref(), Some("/srv/keys/config.yaml"));
    assert_eq!(super::find_encryption_config(KUBEADM), None);
}

#[test]
fn data_without_a_single_host_directory_is_reported() {
    for (old, new, is_lost_with_pod) in [
        ("hostPath:\n      path: /var/lib/etcd\n      type: DirectoryOrCreate", "emptyDir: {}", true),
        ("--data-dir=/var/lib/etcd", "--data-dir=/var/lib/etcd-from-backup", true),
        ("--snapshot-count=10000", "--wal-dir=/wal", true),
        ("hostPath:\n      path: /var/lib/etcd", "nfs:\n      path: /var/lib/etcd", false),
        ("      name: etcd-data", "      name: etcd-data\n      subPathExpr: $(NODE)", false),
        ("--data-dir=/var/lib/etcd", "--data-dir=/var/lib/etcd/$(NODE)", false),
        ("mountPath: /etc/kubernetes/pki/etcd", "mountPath: /var/lib/etcd/member/wal", false),
        ("--snapshot-count=10000", "--config-file=/etcd.yaml", false),
    ] {
        let read = read_config(&KUBEADM.replace(old, new));
        assert_eq!((read.unmapped_data.is_some(), read.blocked.is_some()), (true, is_lost_with_pod), "{new}");
    }
}

#[test]
fn a_manifest_on_one_line_is_not_changed() {
    let on_one_line = "spec: {containers: [{command: [etcd, --name=a]}]}";
    let refused = plan_edits("etcd", &read_config(on_one_line), &wanted(&[], &["name"])).unwrap_err();
    assert!(refused.reason.contains("cannot be edited safely"), "{refused:?}");
}

#[test]
fn the_startup_limit_of_kubelet_can_be_changed() {
    let one_hour = WantedSettings { ready_within: Some(3595), ..WantedSettings::default() };
    let changed = apply_edits(KUBEADM, &one_hour);
    assert_eq!(changed, KUBEADM.replace("failureThreshold: 24", "failureThreshold: 360"));
    assert_eq!((read_start_limit_seconds(KUBEADM), read_start_limit_seconds(&changed)), (Some(240), Some(3600)));
}
