//! `backups get` on the values of a real API server.

use serde_json::{Value, json};

use crate::etcd::backup_keys::{add, on_terminal};
use crate::etcd::backups_boot::{cli_with, serving};
use crate::support::etcd::DEFAULT_VERSION;
use crate::support::kubernetes::Kubernetes;

/// Strings that kubectl misreads unless they are quoted or escaped.
const STRINGS: [&str; 22] = [
    "yes",
    "on",
    "N",
    "~",
    "null",
    "010",
    "0o17",
    "1e3",
    "1_000",
    "1:30",
    ".inf",
    "2026-01-02",
    "",
    " padded ",
    "a: b # c",
    "one\n---\n  two\n",
    "one\ntwo",
    "one\n\n",
    "one\r\n\ttwo \n",
    "\u{1b}[2J\u{0}\u{85}\u{2028}\u{feff}\u{e0001}",
    "é 東京 🦀",
    "\"\\",
];

fn create(kubernetes: &Kubernetes, api_version: &str, kind: &str, name: &str, mut fields: Value) {
    fields["apiVersion"] = json!(api_version);
    fields["kind"] = json!(kind);
    fields["metadata"]["name"] = json!(name);
    fields["metadata"]["namespace"] = json!("shop");
    kubernetes.apply(&fields.to_string());
}

fn live(kubernetes: &Kubernetes, object: &str) -> Value {
    serde_json::from_str(&kubernetes.kubectl(&["get", "-n", "shop", object, "-o", "json"])).unwrap()
}

fn create_objects(kubernetes: &Kubernetes) {
    kubernetes.kubectl(&["create", "namespace", "shop"]);
    let schema = json!({"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": true}});
    let definition = json!({"spec": {
        "group": "example.com", "scope": "Namespaced", "names": {"plural": "widgets", "kind": "Widget"},
        "versions": [{"name": "v1", "served": true, "storage": true, "schema": schema}],
    }});
    create(kubernetes, "apiextensions.k8s.io/v1", "CustomResourceDefinition", "widgets.example.com", definition);
    kubernetes.kubectl(&["wait", "--for=condition=Established", "crd/widgets.example.com"]);
    let spec = json!({"strings": STRINGS, "<<": {"on": [1, 0.5, 1e21, -7, true, [], {}]}, "k".repeat(1100): 1});
    create(kubernetes, "example.com/v1", "Widget", "pg", json!({"spec": spec, "status": {"ready": true}}));
    let uid = live(kubernetes, "widget/pg")["metadata"]["uid"].clone();
    let metadata = json!({
        "labels": {"on": "010"}, "annotations": {"note": "1e3"},
        "ownerReferences": [{"apiVersion": "example.com/v1", "kind": "Widget", "name": "pg", "uid": uid}],
    });
    let data: Value = STRINGS.iter().enumerate().map(|(number, text)| (format!("0{number}"), *text)).collect();
    let fields = json!({"metadata": metadata, "data": data, "binaryData": {"logo": "AP/+gA=="}, "immutable": true});
    create(kubernetes, "v1", "ConfigMap", "conf", fields);
    let fields =
        json!({"type": "example.com/key", "data": {"key": "AP/+gA==", "n": "1234", "e": ""}, "immutable": true});
    create(kubernetes, "v1", "Secret", "token", fields);
    let spec = json!({
        "type": "LoadBalancer", "clusterIP": "10.96.0.77", "ports": [{"port": 80, "nodePort": 30080}],
        "externalTrafficPolicy": "Local", "healthCheckNodePort": 30081,
    });
    create(kubernetes, "v1", "Service", "front", json!({ "spec": spec }));
    let (modes, size) = (json!(["ReadWriteOnce"]), json!({"storage": "1Gi"}));
    let spec = json!({"accessModes": modes, "resources": {"requests": size}, "volumeName": "disk"});
    create(kubernetes, "v1", "PersistentVolumeClaim", "data", json!({ "spec": spec }));
    let claim = json!({"namespace": "shop", "name": "data"});
    let spec = json!({"accessModes": modes, "capacity": size, "hostPath": {"path": "/srv"}, "claimRef": claim});
    create(kubernetes, "v1", "PersistentVolume", "disk", json!({ "spec": spec }));
}

#[test]
fn objects_are_readable_and_kubectl_applies_their_yaml() {
    let etcds = serving(DEFAULT_VERSION, &[]);
    let kubernetes = Kubernetes::start(&etcds, &[]);
    let cli = cli_with(DEFAULT_VERSION);
    create_objects(&kubernetes);
    add(&cli, &etcds, "full");

    let objects = ["configmap/conf", "secret/token", "widget/pg"];
    let originals = objects.map(|object| live(&kubernetes, object));
    assert_eq!(originals[2]["spec"]["strings"], json!(STRINGS));
    kubernetes.kubectl(&[&["delete", "-n", "shop"][..], &objects[..]].concat());
    for (object, original) in objects.into_iter().zip(originals) {
        let yaml = cli.run(["backups", "get", object, "--namespace", "shop", "-o", "yaml"]).code(0).stdout;
        for field in ["uid", "resourceVersion", "managedFields", "status", "ownerReferences", "last-applied"] {
            assert!(!yaml.contains(field), "{yaml}");
        }
        kubernetes.apply(&yaml);
        let applied = live(&kubernetes, object);
        assert_ne!(applied["metadata"]["uid"], original["metadata"]["uid"]);
        for field in
            ["/data", "/binaryData", "/spec", "/type", "/immutable", "/metadata/labels", "/metadata/annotations/note"]
        {
            assert_eq!(applied.pointer(field), original.pointer(field), "{field} of {yaml}");
        }
    }

    for (object, expected) in [
        ("cm/conf", "kind ConfigMap (v1) name conf namespace shop UID"),
        ("cm/conf", "owner Widget pg label on=010"),
        ("secret/token", "data key (4 B)"),
        ("svc/front", "cluster IP 10.96.0.77 node port 30080 node port 30081"),
        ("pvc/data", "volume disk"),
        ("pv/disk", "claim shop/data"),
        ("crd/widgets.example.com", "kind CustomResourceDefinition"),
    ] {
        let shown = on_terminal(&cli, &format!("backups get {object} -n shop"));
        assert!(shown.contains(expected), "{shown}");
    }
    let _ = cli
        .run(["backups", "get", "svc/front", "-n", "shop", "-o", "yaml"])
        .code(3)
        .stdout("")
        .stderr_contains(&["auger decode"]);
    let _ = cli.run(["backups", "get", "svc/front", "-n", "shop"]).code(0).stdout_contains(&["k8s\0"]);
}
