//! `restore-keys --undo`, and the checks of Kubernetes objects that need no API server.

use std::process::Stdio;

use serde_json::json;

use crate::etcd::restore_keys::{backed_up, suggested, value};
use crate::support::etcd::DEFAULT_VERSION;
use crate::support::keys::key;
use crate::support::wait_until;

#[test]
fn a_run_without_a_backup_is_undone_and_later_changes_are_kept() {
    let (etcds, cli) = backed_up("3.3.25", &[("/app/added", "1"), ("/app/changed", "1"), ("/app/edited", "1")]);
    let to = key(&cli.work().join("key"));
    let inventory = std::fs::read_to_string(cli.work().join("etcdops.yaml")).unwrap();
    cli.write(
        "etcdops.yaml",
        &inventory.replace("library}", &format!("library, encrypt: {{to: [{to}], identity: key}}}}")),
    );
    etcds.control(0, &["del", "--prefix", "/app/"]);
    etcds.control(0, &["put", "/app/changed", "SECRET-previous"]);
    etcds.control(0, &["put", "/app/extra", "2"]);
    let values = || ["added", "changed", "edited", "extra"].map(|name| value(&etcds, &format!("/app/{name}")));

    let words = ["restore-keys", "--prefix", "/app/", "--from", "before", "--delete-extra", "--no-backup", "--yes"];
    let undo = suggested(&cli.run(words).code(0), "To undo");
    assert_eq!(values(), ["1", "1", "1", ""]);
    let found = cli.command_at("grep".as_ref()).args(["-r", "SECRET", "library"]).output().unwrap();
    assert_eq!(found.status.code(), Some(1), "the undo record must be encrypted");

    etcds.control(0, &["put", "/app/edited", "later"]);
    let undone = cli.run(&undo).code(0).stderr_contains(&["skips 1 key", "/app/edited"]);
    assert_eq!(values(), ["", "SECRET-previous", "later", "2"]);
    let short = undo[2].rsplit('-').next().unwrap();
    let _ = cli.run(["restore-keys", "--undo", short, "--yes"]).code(0).stdout_contains(&["Nothing to undo"]);

    let _ = cli.run(suggested(&undone, "To revert this undo")).code(0);
    assert_eq!(values(), ["1", "1", "later", ""]);
    let _ = cli.run(["restore-keys", "--undo", "../before", "--yes"]).code(3).stderr_contains(&["no undo record"]);
    assert!(!cli.run(["backups", "list"]).code(0).stdout.contains("restore-keys.undo"));
}

fn object(kind: &str, name: &str, owner: Option<&str>) -> String {
    let owners: Vec<_> = owner.iter().map(|name| json!({"kind": "Any", "name": name, "uid": name})).collect();
    let metadata = json!({"name": name, "uid": name, "ownerReferences": owners});
    json!({"apiVersion": "v1", "kind": kind, "metadata": metadata}).to_string()
}

#[test]
fn a_killed_run_resumes_reports_deleted_objects_and_is_undone() {
    let objects = [
        ("/registry/namespaces/shop", object("Namespace", "shop", None)),
        ("/registry/example.com/widgets/shop/top", object("Widget", "top", None)),
        ("/registry/statefulsets/shop/set", object("StatefulSet", "set", Some("top"))),
        ("/registry/persistentvolumeclaims/shop/data", object("PersistentVolumeClaim", "data", Some("set"))),
    ];
    let [namespace, widget, set, claim] = objects.each_ref().map(|(key, _)| *key);
    let (etcds, cli) = backed_up(DEFAULT_VERSION, &objects.each_ref().map(|(key, value)| (*key, value.as_str())));
    etcds.control(0, &["del", "--prefix", "/registry/"]);

    let words = ["restore-keys", "--namespace", "shop", "--from", "before", "--yes"];
    let mut run = cli.command().args(words).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
    wait_until("the StatefulSet is written", || !value(&etcds, set).is_empty());
    run.kill().unwrap();
    run.wait().unwrap();
    etcds.control(0, &["del", widget]);
    let resumed = cli.run(["resume", "--yes", "-v"]).code(1);
    let resumed =
        resumed.stderr_contains(&["Kubernetes deleted 1 restored object again", widget, "kube-controller-manager"]);
    assert_eq!(value(&etcds, claim), objects[3].1);
    assert_eq!(suggested(&resumed, "restore the objects again"), words);

    // The namespace stays, because it has a new object.
    etcds.control(0, &["put", "/registry/configmaps/shop/new", &object("ConfigMap", "new", None)]);
    let _ = cli.run(suggested(&resumed, "to undo")).code(0).stderr_contains(&["namespace/shop is kept"]);
    let keys = etcds.control(0, &["get", "--prefix", "/registry/", "--keys-only"]);
    assert_eq!(keys.split_whitespace().collect::<Vec<_>>(), ["/registry/configmaps/shop/new", namespace]);
}

#[test]
fn nothing_is_written_if_the_namespace_changed_after_the_plan() {
    let (namespace, pod) = ("/registry/namespaces/shop", "/registry/pods/shop/web");
    let (etcds, cli) = backed_up(
        DEFAULT_VERSION,
        &[(namespace, &object("Namespace", "shop", None)), (pod, &object("Pod", "web", None))],
    );
    etcds.control(0, &["del", "--prefix", "/registry/"]);
    let _ = cli.run(["restore-keys", "--namespace", "shop", "--from", "before", "--plan-out", "plan"]).code(0);
    etcds.control(0, &["put", namespace, &object("Namespace", "other", None)]);
    let _ = cli.run(["apply", "plan", "--yes"]).code(1).stderr_contains(&["stopped at /registry/namespaces/shop"]);
    assert_eq!(value(&etcds, pod), "");
}
