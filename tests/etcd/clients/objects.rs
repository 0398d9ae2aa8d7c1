//! `restore-keys` under a real API server and controller manager.

use serde_json::json;

use crate::etcd::backups_boot::serving;
use crate::etcd::history::{json, undo};
use crate::etcd::restore_keys::{backup, cli_for, suggested};
use crate::support::cli::Cli;
use crate::support::etcd::{DEFAULT_VERSION, Etcds};
use crate::support::kubernetes::Kubernetes;
use crate::support::wait_until;

const SHOP: [&str; 6] = ["restore-keys", "--namespace", "shop", "--from", "before", "--yes"];

pub const DEFINITION: &str = "
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: widgets.example.com}
spec:
  group: example.com
  scope: Namespaced
  names: {plural: widgets, kind: Widget}
  versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object}}}]
";

const OBJECTS: &str = "
{apiVersion: v1, kind: Namespace, metadata: {name: shop}}
---
{apiVersion: v1, kind: Secret, metadata: {name: token, namespace: default}, stringData: {a: b}}
---
{apiVersion: v1, kind: ConfigMap, metadata: {name: parent, namespace: default}}
---
{apiVersion: v1, kind: ConfigMap, metadata: {name: conf, namespace: shop}}
---
{apiVersion: example.com/v1, kind: Widget, metadata: {name: pg, namespace: shop}}
---
{apiVersion: v1, kind: Service, metadata: {name: web, namespace: shop},
 spec: {type: NodePort, clusterIP: 10.96.0.77, selector: {app: web}, ports: [{port: 80, nodePort: 30080}]}}
---
{apiVersion: apps/v1, kind: Deployment, metadata: {name: web, namespace: shop}, spec: {replicas: 2,
 selector: {matchLabels: {app: web}},
 template: {metadata: {labels: {app: web}}, spec: {containers: [{name: web, image: web}]}}}}
";

/// Runs kubectl with these space-separated arguments.
#[track_caller]
pub fn kubectl(kubernetes: &Kubernetes, line: &str) -> String {
    kubernetes.kubectl(&line.split(' ').collect::<Vec<_>>())
}

fn owner(kubernetes: &Kubernetes, namespace: &str, object: &str) -> serde_json::Value {
    let found = kubectl(kubernetes, &format!("get -n {namespace} {object} -o json"));
    let found: serde_json::Value = serde_json::from_str(&found).unwrap();
    let (name, uid) = (&found["metadata"]["name"], &found["metadata"]["uid"]);
    json!([{"apiVersion": found["apiVersion"], "kind": found["kind"], "name": name, "uid": uid, "controller": true}])
}

/// A custom resource owns a StatefulSet, which owns its claims. The Secrets fill more than one transaction.
fn create_objects(kubernetes: &Kubernetes) {
    kubernetes.apply(DEFINITION);
    kubectl(kubernetes, "wait --for=condition=Established crd/widgets.example.com");
    kubernetes.apply(OBJECTS);
    let widget = owner(kubernetes, "shop", "widget/pg");
    let (modes, size, labels) = (json!(["ReadWriteOnce"]), json!({"storage": "1Gi"}), json!({"app": "pg"}));
    let mut items = vec![
        json!({"apiVersion": "apps/v1", "kind": "StatefulSet",
            "metadata": {"name": "pg", "namespace": "shop", "ownerReferences": widget},
            "spec": {"replicas": 2, "podManagementPolicy": "Parallel", "selector": {"matchLabels": labels},
                "persistentVolumeClaimRetentionPolicy": {"whenDeleted": "Delete"},
                "template": {"metadata": {"labels": labels}, "spec": {"containers": [{"name": "pg", "image": "pg"}]}},
                "volumeClaimTemplates": [{"metadata": {"name": "data"},
                    "spec": {"accessModes": modes, "resources": {"requests": size}}}]}}),
        json!({"apiVersion": "v1", "kind": "Secret",
            "metadata": {"name": "owned", "namespace": "shop", "ownerReferences": widget}}),
        json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "child", "namespace": "default",
            "ownerReferences": owner(kubernetes, "default", "configmap/parent")}}),
    ];
    for (number, policy) in ["Retain", "Delete"].into_iter().enumerate() {
        items.push(json!({"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": policy.to_lowercase()},
            "spec": {"accessModes": modes, "capacity": size, "persistentVolumeReclaimPolicy": policy,
                "claimRef": {"namespace": "shop", "name": format!("data-pg-{number}")},
                "csi": {"driver": "csi.example.com", "volumeHandle": policy}}}));
    }
    items.reverse();
    for number in 0..130 {
        let metadata = json!({"name": format!("secret-{number}"), "namespace": "shop"});
        items.push(json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata}));
    }
    kubernetes.apply(&json!({"apiVersion": "v1", "kind": "List", "items": items}).to_string());
    wait_until_bound(kubernetes);
}

/// Waits until both claims are bound and owned by the StatefulSet, and all pods exist.
fn wait_until_bound(kubernetes: &Kubernetes) {
    let claims = "get -n shop pvc -o jsonpath={.items[*].status.phase},{.items[*].metadata.ownerReferences[*].name}";
    wait_until("the claims are bound", || kubectl(kubernetes, claims).trim() == "Bound Bound,pg pg");
    wait_until("the pods exist", || kubectl(kubernetes, "get -n shop pods -o name").lines().count() == 4);
}

/// The names and UIDs of the objects that must survive a restore.
fn identities(kubernetes: &Kubernetes) -> String {
    let resources = "widgets,statefulsets,deployments,replicasets,pvc,pv,secrets,configmaps,services,serviceaccounts";
    kubectl(kubernetes, &format!("get -n shop {resources} -o custom-columns=:.kind,:.metadata.name,:.metadata.uid"))
}

pub fn is_gone(kubernetes: &Kubernetes, objects: &str) -> bool {
    kubectl(kubernetes, &format!("get {objects} --ignore-not-found -o name")).trim().is_empty()
}

/// Deletes the namespace, the CRD and one volume. A restore is refused while the namespace terminates.
fn delete_shop(kubernetes: &Kubernetes, cli: &Cli) {
    kubectl(kubernetes, "delete -n shop deployment/web widget/pg");
    wait_until("the garbage collector deletes the dependents", || is_gone(kubernetes, "-n shop pods,pvc,replicasets"));
    kubectl(
        kubernetes,
        r#"patch -n shop configmap/conf --type merge -p {"metadata":{"finalizers":["example.com/hold"]}}"#,
    );
    kubectl(kubernetes, "delete namespace/shop --wait=false");
    let _ = cli
        .run(SHOP.iter().chain(&["-v"]))
        .code(3)
        .stderr_contains(&["namespace/shop is still terminating", "--accept terminating"]);
    kubectl(kubernetes, r#"patch -n shop configmap/conf --type merge -p {"metadata":{"finalizers":null}}"#);
    kubectl(kubernetes, "delete pv/delete crd/widgets.example.com");
    wait_until("the namespace is deleted", || is_gone(kubernetes, "namespace/shop"));
}

fn refuse_taken_addresses(kubernetes: &Kubernetes, cli: &Cli) {
    kubectl(kubernetes, "create service nodeport port-user --tcp=80 --node-port=30080");
    kubectl(kubernetes, "create service clusterip ip-user --tcp=80 --clusterip=10.96.0.77");
    let expected = ["node port 30080", "port-user", "cluster IP 10.96.0.77", "ip-user", "--accept service_address"];
    let _ = cli.run(SHOP.iter().chain(&["-v"])).code(3).stderr_contains(&expected);
    assert!(is_gone(kubernetes, "namespace/shop"));
    kubectl(kubernetes, "delete service port-user ip-user");
}

fn follow_the_remedy_for_a_missing_owner(kubernetes: &Kubernetes, cli: &Cli) {
    kubectl(kubernetes, "delete configmap/parent");
    wait_until("the garbage collector deletes the child", || is_gone(kubernetes, "configmap/child"));
    let failed = cli.run(["restore-keys", "/registry/configmaps/default/child", "--from", "before", "--yes"]);
    let failed = failed.code(1).stderr_contains(&["Kubernetes deleted 1 restored object again"]);
    for step in ["restore the owner", "restore the objects again"] {
        let _ = cli.run(suggested(&failed, step)).code(0);
    }
    kubectl(kubernetes, "get configmap/parent configmap/child");
}

fn refuse_a_removed_encryption_key(kubernetes: &mut Kubernetes, cli: &Cli) {
    kubectl(kubernetes, "delete secrets --all --all-namespaces");
    kubernetes.restart_api_server(&["key2"]);
    kubectl(kubernetes, "create secret generic current");
    let words = ["restore-keys", "/registry/secrets/default/token", "--from", "before", "--yes"];
    let _ =
        cli.run(words.iter().chain(&["-v"])).code(3).stderr_contains(&["aescbc key key1", "--accept encryption_key"]);
    kubectl(kubernetes, "get secrets --all-namespaces");

    let forced = cli.run(words.iter().chain(&["--accept", "encryption_key"])).code(0);
    assert_ne!(kubernetes.try_kubectl(&["get", "secret/token"]).code, Some(0));
    let _ = cli.run(suggested(&forced, "To undo")).code(0);
    wait_until("Secrets can be listed", || kubernetes.try_kubectl(&["get", "secrets", "-A"]).code == Some(0));
    assert!(is_gone(kubernetes, "secret/token"));
}

/// Deletes a namespace for which no backup exists, and follows the advice of `history` after a compaction.
fn undo_a_deleted_namespace(kubernetes: &Kubernetes, etcds: &Etcds, cli: &Cli) {
    // A live Secret shows that the API server still has the encryption key.
    kubectl(kubernetes, "create secret generic witness");
    for line in ["namespace blog", "-n blog secret generic token", "-n blog deployment web --image=web --replicas=2"] {
        kubectl(kubernetes, &format!("create {line}"));
    }
    wait_until("the pods exist", || kubectl(kubernetes, "get -n blog pods -o name").lines().count() == 2);
    let objects = "get -n blog deployments,replicasets,secrets,serviceaccounts -o custom-columns=:.kind,:.metadata.uid";
    let before = kubectl(kubernetes, objects);
    kubectl(kubernetes, "delete namespace/blog --wait=false");
    wait_until("the namespace is deleted", || is_gone(kubernetes, "namespace/blog"));

    let history = json(cli, &["history"]);
    let change = &history["changes"][0];
    assert!(change["namespace"] == "blog" && change["approximate_time"].is_string(), "{history}");
    etcds.control(0, &["compact", &history["revision"].to_string()]);
    let restored = cli.run(undo(change)).code(0);
    assert_eq!(kubectl(kubernetes, objects), before, "{}", restored.stderr);
    assert_eq!(kubectl(kubernetes, "get namespace/blog -o jsonpath={.status.phase}").trim(), "Active");
}

#[test]
fn restored_objects_stay_restored_and_can_be_undone() {
    let etcds = serving(DEFAULT_VERSION, &[]);
    let cli = cli_for(&etcds);
    let mut kubernetes = Kubernetes::start(&etcds, &["key1"]);
    undo_a_deleted_namespace(&kubernetes, &etcds, &cli);
    create_objects(&kubernetes);
    // The garbage collector would discover the CRD only after 30 seconds.
    kubernetes.restart_controllers();
    let before = identities(&kubernetes);
    backup(&etcds, &cli, "before");

    delete_shop(&kubernetes, &cli);
    refuse_taken_addresses(&kubernetes, &cli);
    let restored = cli.run(SHOP).code(0).stderr_contains(&["crd/widgets.example.com", "pv/delete"]);
    wait_until_bound(&kubernetes);
    assert_eq!(identities(&kubernetes), before, "{}", restored.stderr);

    let undone = cli.run(suggested(&restored, "To undo")).code(0);
    assert!(is_gone(&kubernetes, "namespace/shop crd/widgets.example.com pv/delete"), "{}", undone.stderr);
    let contents = "-n shop deployments,statefulsets,replicasets,pods,pvc,secrets,configmaps,services,serviceaccounts";
    wait_until("the namespace is empty", || is_gone(&kubernetes, contents));
    kubectl(&kubernetes, "get pv/retain");

    follow_the_remedy_for_a_missing_owner(&kubernetes, &cli);
    refuse_a_removed_encryption_key(&mut kubernetes, &cli);
}
