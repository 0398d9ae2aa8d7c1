//! Recoveries and other changes under a real kube-apiserver that keeps running, as with an external etcd.

mod patroni;

use std::sync::atomic::{AtomicBool, Ordering};

use serde_json::Value;

use super::revision_bump::Cluster;
use crate::support::kubernetes::Kubernetes;
use crate::support::wait_until;

/// The names of the ConfigMaps in a list, except those of Kubernetes and of the writer. `None`: the request failed.
fn listed(kubernetes: &Kubernetes, arguments: &[&str]) -> Option<Vec<String>> {
    let list: Value = serde_json::from_str(&kubernetes.try_kubectl(arguments).stdout).ok()?;
    let names = list["items"].as_array()?.iter().filter_map(|item| item["metadata"]["name"].as_str());
    Some(names.filter(|name| !name.contains('-')).map(str::to_owned).collect())
}

/// Waits until the API server's cache and kubectl both list exactly these ConfigMaps.
fn lists(kubernetes: &Kubernetes, names: &[&str]) {
    let cached = ["get", "--raw", "/api/v1/namespaces/default/configmaps?resourceVersion=0"];
    for arguments in [&cached[..], &["get", "configmaps", "-o", "json"]] {
        wait_until(&format!("{arguments:?} lists {names:?}"), || {
            listed(kubernetes, arguments).is_some_and(|found| found == names)
        });
    }
}

/// Creates and deletes a ConfigMap, and waits until the cache has both changes.
fn change(kubernetes: &Kubernetes, created: &str, deleted: &str, result: &[&str]) {
    kubernetes.kubectl(&["create", "configmap", created]);
    kubernetes.kubectl(&["delete", "configmap", deleted]);
    lists(kubernetes, result);
}

/// Ends the writer, also if the test panics.
struct StopOnDrop<'a>(&'a AtomicBool);

impl Drop for StopOnDrop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// Creates ConfigMaps for as long as `work` runs, and returns those that the API server acknowledged.
fn written_during(kubernetes: &Kubernetes, work: impl FnOnce()) -> Vec<String> {
    let done = AtomicBool::new(false);
    let is_created =
        |name: &String| kubernetes.try_kubectl(&["create", "configmap", name, "--request-timeout=2s"]).code == Some(0);
    std::thread::scope(|scope| {
        let writer = scope.spawn(|| {
            let names = (0..u32::MAX).map(|number| format!("write-{number}"));
            names.take_while(|_| !done.load(Ordering::Relaxed)).filter(is_created).collect::<Vec<_>>()
        });
        let stop = StopOnDrop(&done);
        work();
        drop(stop);
        writer.join().unwrap()
    })
}

#[test]
fn an_api_server_that_keeps_running_serves_the_recovered_data() {
    let cluster = Cluster::up("3.6.16");
    let kubernetes = Kubernetes::start_with(vec![format!("--etcd-servers={}", cluster.urls.join(","))], &["key1"]);
    kubernetes.kubectl(&["create", "secret", "generic", "token", "--from-literal=a=b"]);
    for name in ["gone", "kept"] {
        kubernetes.kubectl(&["create", "configmap", name]);
    }
    let backup = cluster.back_up_without_summary();

    // A restore without flags, and a second one from the same backup.
    for created in ["first", "second"] {
        let mut both = [created, "kept"];
        both.sort_unstable();
        change(&kubernetes, created, "gone", &both);
        let message = cluster.run(&format!("recover --from-backup {backup} --yes"));
        assert!(message.contains("needs aescbc key key1") && message.contains("kube-controller-manager"), "{message}");
        assert!(!message.contains("none known") && !message.contains("Restart clients"), "{message}");
        lists(&kubernetes, &["gone", "kept"]);
    }

    // A survivor that lacks the last changes.
    cluster.run("stop etcd-1 --yes");
    change(&kubernetes, "new", "gone", &["kept", "new"]);
    cluster.lose(&[2, 3]);
    let acknowledged = written_during(&kubernetes, || {
        cluster.run("recover --force-new-cluster etcd-1 --yes");
        lists(&kubernetes, &["gone", "kept"]);
        kubernetes.kubectl(&["create", "configmap", "third"]);
    });
    lists(&kubernetes, &["gone", "kept", "third"]);
    let all = kubernetes.kubectl(&["get", "configmaps", "-o", "name"]);
    let lost = acknowledged.iter().find(|name| !all.lines().any(|line| line == format!("configmap/{name}")));
    assert_eq!(lost, None);
    assert_eq!(kubernetes.kubectl(&["get", "secret", "token", "-o", "jsonpath={.data.a}"]), "Yg==");
    cluster.run("health");
}

#[test]
fn an_api_server_keeps_writing_while_tls_is_enabled_and_required() {
    let cluster = Cluster::up("3.6.16");
    let mut kubernetes = Kubernetes::start_with(vec![format!("--etcd-servers={}", cluster.urls.join(","))], &[]);
    let mut written = written_during(&kubernetes, || drop(cluster.run("certs enable --yes --write-inventory")));
    kubernetes.kubectl(&["create", "configmap", "plain"]);

    let directory = tempfile::tempdir().unwrap();
    let pki = directory.path().display();
    let ca = cluster.play.cli.dir("config").join("etcdops/pki/playground/ca.crt");
    cluster.run(&format!("certs issue kube-apiserver --dir {pki}"));
    kubernetes.set_etcd_flags(vec![
        format!("--etcd-servers={}", cluster.urls.join(",").replace("http:", "https:")),
        format!("--etcd-cafile={}", ca.display()),
        format!("--etcd-certfile={pki}/kube-apiserver.crt"),
        format!("--etcd-keyfile={pki}/kube-apiserver.key"),
    ]);
    kubernetes.restart_api_server(&[]);
    cluster.run("certs enable --client-certs --yes");

    kubernetes.kubectl(&["create", "configmap", "secure"]);
    lists(&kubernetes, &["plain", "secure"]);
    let stored = kubernetes.kubectl(&["get", "configmaps", "-o", "name"]);
    assert!(!written.is_empty());
    written.retain(|name| !stored.lines().any(|line| line == format!("configmap/{name}")));
    assert_eq!(written, [""; 0], "acknowledged writes are lost");
}
