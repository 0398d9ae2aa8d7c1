//! `history` under a real API server. kubectl judges the result of its first command.

use serde_json::{Value, json};

use super::objects::{DEFINITION, is_gone, kubectl};
use crate::etcd::backups_boot::serving;
use crate::etcd::history::{json, undo};
use crate::etcd::restore_keys::cli_for;
use crate::support::cli::Cli;
use crate::support::etcd::DEFAULT_VERSION;
use crate::support::kubernetes::Kubernetes;
use crate::support::wait_until;

const IMAGE: &str = "get -n shop deployment/web -o jsonpath={.spec.template.spec.containers[0].image}";

struct Cluster {
    kubernetes: Kubernetes,
    cli: Cli,
    edits: std::cell::Cell<u32>,
}

impl Cluster {
    #[track_caller]
    fn kubectl(&self, line: &str) -> String {
        kubectl(&self.kubernetes, line)
    }

    fn identities(&self) -> String {
        let resources = "deployments,replicasets,secrets,configmaps,services,serviceaccounts,widgets,namespaces,crds";
        self.kubectl(&format!("get -A {resources} -o custom-columns=:.kind,:.metadata.name,:.metadata.uid"))
    }

    /// Makes a later, unrelated edit, and runs the first command of `history`. Only that edit may be listed besides.
    #[track_caller]
    fn undo_first(&self, arguments: &[&str], description: &str) {
        let mode = self.edits.replace(self.edits.get() + 1).to_string();
        let edit = || self.kubectl(&format!(r#"patch -n shop configmap/conf -p {{"data":{{"mode":"{mode}"}}}}"#));
        // Among edits, the newest comes first.
        if description.starts_with("deleted") || !arguments.is_empty() {
            edit();
        }
        let history = json(&self.cli, &[&["history"], arguments].concat());
        edit();
        let rows: Vec<&str> =
            history["changes"].as_array().unwrap().iter().map(|row| row["description"].as_str().unwrap()).collect();
        assert_eq!(rows[0], description, "{history:#}");
        assert!(rows[1..].iter().all(|row| *row == "changed configmap shop/conf"), "{history:#}");
        let _ = self.cli.run(undo(&history["changes"][0])).code(0);
        assert_eq!(self.kubectl("get -n shop configmap/conf -o jsonpath={.data.mode}"), mode);
    }

    /// `gone` are the arguments of `kubectl get` that list nothing once the deletion is complete.
    #[track_caller]
    fn delete_and_undo(&self, objects: &str, gone: &str, description: &str) {
        let before = self.identities();
        self.kubectl(&format!("delete {objects} --wait=false"));
        wait_until("the deletion is complete", || is_gone(&self.kubernetes, gone));
        self.undo_first(&[], description);
        wait_until("the objects are served", || self.kubernetes.try_kubectl(&["get", "widgets"]).code == Some(0));
        assert_eq!(self.identities(), before, "{objects}");
    }

    fn wait_for_pods(&self, namespace: &str, images: &str) {
        let line = format!("get -n {namespace} pods -l app=web -o jsonpath={{.items[*].spec.containers[0].image}}");
        wait_until("the pods have their images", || {
            let found = self.kubectl(&line);
            let mut found: Vec<&str> = found.split_whitespace().collect();
            found.sort_unstable();
            found.join(" ") == images
        });
    }
}

fn create_objects(cluster: &Cluster) {
    cluster.kubernetes.apply(DEFINITION);
    cluster.kubectl("wait --for=condition=Established crd/widgets.example.com");
    let mut items: Vec<Value> = Vec::new();
    for namespace in ["shop", "blog"] {
        cluster.kubectl(&format!("create namespace {namespace}"));
        cluster.kubectl(&format!("create -n {namespace} deployment web --image=good --replicas=2"));
        // A rolling update would wait for pods that never become ready.
        let recreate = r#"{"spec":{"strategy":{"type":"Recreate","rollingUpdate":null}}}"#;
        cluster.kubectl(&format!("patch -n {namespace} deployment/web -p {recreate}"));
        let object = |version: &str, kind: &str, name: &str, tier: &str| {
            let metadata = json!({"name": name, "namespace": namespace, "labels": {"tier": tier}});
            json!({"apiVersion": version, "kind": kind, "metadata": metadata})
        };
        items.extend(["a", "b", "c"].map(|name| object("example.com/v1", "Widget", name, "none")));
        items.extend(
            [("conf", "base"), ("one", "cache"), ("two", "cache")]
                .map(|(name, tier)| object("v1", "ConfigMap", name, tier)),
        );
        items.extend([("token", "base"), ("cache", "cache")].map(|(name, tier)| object("v1", "Secret", name, tier)));
        let mut service = object("v1", "Service", "cache", "cache");
        service["spec"] = json!({"ports": [{"port": 80}]});
        items.push(service);
    }
    cluster.kubernetes.apply(&json!({"apiVersion": "v1", "kind": "List", "items": items}).to_string());
    for namespace in ["shop", "blog"] {
        cluster.wait_for_pods(namespace, "good good");
        wait_until("the defaults exist", || {
            let defaults = format!("get -n {namespace} sa/default cm/kube-root-ca.crt --ignore-not-found -o name");
            cluster.kubectl(&defaults).lines().count() == 2
        });
    }
}

fn undo_a_changed_image(cluster: &Cluster) {
    for arguments in [&[][..], &["deploy/web", "-n", "shop", "--rows", "1"]] {
        cluster.kubectl("set image -n shop deployment/web *=bad");
        cluster.wait_for_pods("shop", "bad bad");
        cluster.undo_first(arguments, "changed deployment shop/web");
        assert_eq!(cluster.kubectl(IMAGE), "good");
        cluster.wait_for_pods("shop", "good good");
    }
}

/// The namespace controller waits 5 seconds before it deletes the first object.
fn undo_a_namespace_from_a_snapshot_of_its_termination(cluster: &Cluster) {
    let before = cluster.identities();
    cluster.kubectl("delete namespace/blog --wait=false");
    let history = json(&cluster.cli, &["history"]);
    let row = &history["changes"][0];
    assert!(row["description"].as_str().unwrap().starts_with("deleted namespace blog and "), "{history:#}");
    wait_until("the namespace is deleted", || is_gone(&cluster.kubernetes, "namespace/blog"));
    let _ = cluster.cli.run(undo(row)).code(0);
    assert_eq!(cluster.identities(), before);
}

/// The operator has applied the manifest again, so only the rest of the namespace is missing.
fn skip_a_recreated_deployment(cluster: &Cluster) {
    cluster.kubectl("delete namespace/blog");
    cluster.kubectl("create namespace blog");
    cluster.kubectl("create -n blog deployment web --image=newer --replicas=2");
    let history = json(&cluster.cli, &["history", "ns/blog"]);
    let skipped = ["/registry/deployments/blog/web", "/registry/namespaces/blog"];
    let _ = cluster.cli.run(undo(&history["changes"][0])).code(0).stderr_contains(&skipped);
    cluster.kubectl("get -n blog secret/token widget/a");
    cluster.wait_for_pods("blog", "newer newer");
}

#[test]
fn the_first_command_reverts_one_action_of_a_user() {
    let etcds = serving(DEFAULT_VERSION, &[]);
    let cluster = Cluster { cli: cli_for(&etcds), kubernetes: Kubernetes::start(&etcds, &["key1"]), edits: 0.into() };
    create_objects(&cluster);
    // The harness has left a deleted ConfigMap in the history.
    etcds.control(0, &["compact", &json(&cluster.cli, &["history"])["revision"].to_string()]);

    let description = "deleted deployment shop/web and 3 dependents";
    cluster.delete_and_undo("-n shop deployment/web", "-n shop replicasets,pods", description);
    cluster.wait_for_pods("shop", "good good");
    cluster.delete_and_undo("-n shop secret/token", "-n shop secret/token", "deleted secret shop/token");
    let cache = "-n shop configmaps,secrets,services -l tier=cache";
    cluster.delete_and_undo(cache, cache, "deleted configmap shop/one and 3 other objects");
    let definition = "crd/widgets.example.com";
    cluster.delete_and_undo(definition, definition, "deleted crd widgets.example.com and 6 dependents");
    undo_a_changed_image(&cluster);

    undo_a_namespace_from_a_snapshot_of_its_termination(&cluster);
    skip_a_recreated_deployment(&cluster);
}
