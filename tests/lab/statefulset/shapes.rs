//! `init` on minimal definitions with the variables, flags and volumes of published charts and operators.
//!
//! Each runs etcd's own binary in one pod on the node's network. No chart's image, script or operator runs.

use std::fs;

use super::run_shell;
use crate::support::etcd::{DEFAULT_VERSION, binary_dir};
use crate::support::lab::StatefulSet;
use crate::support::runs::run_with_answers;
use crate::support::wait_until;

const DEFINITIONS: &str = include_str!("shapes.yaml");

/// How the test enables authentication. The user root has a password and a certificate.
#[derive(Clone, Copy, PartialEq)]
enum Login {
    None,
    OverHttp,
    OverHttps,
}

/// Creates the StatefulSet with this name, and returns once it serves.
fn start(set: &StatefulSet, name: &str, login: Login) {
    let definition = DEFINITIONS.split("\n---\n").find(|part| part.contains(&format!("\nname: {name}\n"))).unwrap();
    let file = set.lab.bastion().home().join("shape.yaml");
    let image = set.kubectl("get statefulset db -o 'jsonpath={..image}'");
    fs::write(&file, complete(serde_yaml::from_str(definition).unwrap(), &image)).unwrap();
    set.lab.put(&file, "etcd-1", "/root/shape.yaml", "600");
    set.kubectl("apply -f /root/shape.yaml");

    let log = || set.lab.try_exec("etcd-1", &format!("kubectl -n store logs {name}-0 -c etcd")).stdout;
    wait_until(&format!("{name} serves"), || log().contains("ready to serve client requests"));

    let pki = set.lab.dir().join("pki").display().to_string();
    let connection = match login {
        Login::None => return,
        Login::OverHttp => "--endpoints http://etcd-1:3379".to_owned(),
        Login::OverHttps => {
            format!(
                "--endpoints https://etcd-1:3379 --cacert {pki}/ca.crt --cert {pki}/client.crt --key {pki}/client.key"
            )
        }
    };
    for command in ["user add root:pod-root-password", "user grant-role root root", "auth enable"] {
        run_shell(set, &format!("{}/etcdctl {connection} {command}", binary_dir(DEFAULT_VERSION).display()))
            .expect_success();
    }
}

/// Adds what all definitions share.
fn complete(mut shape: serde_json::Value, image: &str) -> String {
    let name = shape["name"].take();
    let mut container = shape["container"].take();
    container["name"] = "etcd".into();
    container["image"] = image.into();

    let field =
        |name: &str, path: &str| serde_json::json!({"name": name, "valueFrom": {"fieldRef": {"fieldPath": path}}});
    let mut env = vec![field("POD", "metadata.name"), field("POD_IP", "status.podIP")];
    let peer = "http://127.0.0.1:3380";
    let variables =
        [("ETCD_LISTEN_PEER_URLS", peer), ("ETCD_INITIAL_ADVERTISE_PEER_URLS", peer), ("ETCD_NAME", "$(POD)")];
    env.extend(variables.map(|(name, value)| serde_json::json!({"name": name, "value": value})));
    env.extend(container["env"].as_array().into_iter().flatten().cloned());
    container["env"] = env.into();

    let pod = serde_json::json!({
        "hostNetwork": true, "automountServiceAccountToken": false, "terminationGracePeriodSeconds": 1,
        "containers": [container], "volumes": shape["volumes"],
    });
    let labels = serde_json::json!({"app": name});
    let spec = serde_json::json!({
        "serviceName": "peers", "selector": {"matchLabels": labels},
        "template": {"metadata": {"labels": labels}, "spec": pod},
    });
    serde_json::json!({"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": name}, "spec": spec})
        .to_string()
}

/// Requires that the new inventory has these parts and works, and then deletes it with its cluster.
fn verify_and_delete(set: &StatefulSet, name: &str, parts: &[&str]) {
    let file = set.lab.bastion().home().join("db.yaml");
    let inventory = fs::read_to_string(&file).unwrap();
    assert!(parts.iter().all(|part| inventory.contains(part)), "{inventory}");

    set.etcdops(&format!("--cluster {name} backup --yes")).expect_success();
    set.etcdops(&format!("--cluster {name} defrag --min-gain 0 --yes")).expect_success();
    fs::remove_file(file).unwrap();
    set.kubectl(&format!("delete statefulset {name} --cascade=foreground"));
}

/// A node with the objects that the definitions refer to. The operator may read them, but not list them.
fn prepare() -> StatefulSet {
    let set = StatefulSet::up("http");
    set.kubectl("scale statefulset db --replicas=0");
    set.lab.put(
        concat!(env!("CARGO_MANIFEST_DIR"), "/tests/lab/statefulset/shapes.sh").as_ref(),
        "etcd-1",
        "/root/shapes.sh",
        "755",
    );
    set.lab.exec("etcd-1", "/root/shapes.sh");
    set
}

#[test]
fn init_needs_no_flags_for_published_charts_and_operators() {
    let set = prepare();
    for (name, login, parts) in [
        ("apisix", Login::None, &[][..]),
        ("milvus", Login::None, &[]),
        ("bitnami-tls", Login::OverHttps, &["ca: secret:server/ca.crt", "secret:db-root/password"]),
        ("bitnami", Login::OverHttp, &["password_file: secret:db-root/password"]),
        ("bitnami-auto-tls", Login::None, &[]),
        ("guide", Login::None, &["cert: secret:client/tls.crt"]),
        ("etcd-operator", Login::None, &[]),
        ("vcluster", Login::None, &["key: secret:server/tls.key"]),
        ("karmada-operator", Login::None, &["ca: secret:server/ca.crt"]),
        ("karmadactl", Login::None, &[]),
        ("hypershift", Login::None, &["ca: configmap:authority/ca.crt"]),
        ("druid", Login::None, &["ca: secret:authority/bundle.crt", "cert: secret:client/tls.crt"]),
    ] {
        start(&set, name, login);
        let output = set.etcdops(&format!("init --statefulset store/{name} --yes")).assert_output(0, &["1 of 1"]);
        assert!(!output.contains("could not test"), "{output}");
        verify_and_delete(&set, name, parts);
    }
}

#[test]
fn without_a_mounted_root_certificate_the_hint_works() {
    let set = prepare();
    let file = set.lab.bastion().home().join("db.yaml");

    start(&set, "kamaji", Login::OverHttps);
    let init = "init --statefulset store/kamaji --yes";
    set.etcdops(init).assert_output(3, &["Cannot list the Secrets", "--cert secret:NAME/KEY", "nothing was written"]);
    set.kubectl("create role lister --verb=list --resource=secrets");
    set.kubectl("create rolebinding lister --role=lister --serviceaccount=store:operator");

    // Credentials from flags are the operator's choice, even if they can only monitor.
    let monitor = set.etcdops(&format!("{init} --cert secret:client/tls.crt --key secret:client/tls.key"));
    assert!(monitor.stderr.contains("cannot take a backup"));
    fs::remove_file(&file).unwrap();

    for name in ["kamaji", "kamaji-cert-manager"] {
        if name != "kamaji" {
            start(&set, name, Login::OverHttps);
        }
        let refusal =
            set.etcdops(&format!("init --statefulset store/{name} --yes")).assert_output(3, &["certificate of root"]);
        assert!(!file.exists() && !refusal.contains("secret:stranger"), "{refusal}");

        let hints = refusal.split("certificate of root: ").nth(1).unwrap().split(" (Add -v").next().unwrap();
        let hint = hints.split(" to use ").next().unwrap();
        run_shell(&set, &hint.replace(" \\ ", " ")).assert_output(0, &["1 of 1"]);
        verify_and_delete(&set, name, &["cert: secret:root-client/tls.crt"]);
    }
}

#[test]
fn defaults_are_inherited_only_if_they_work() {
    let set = prepare();
    let pki = set.lab.dir().join("pki").display().to_string();
    let defaults = format!(
        "defaults:\n  tls: {{ca: {pki}/ca.crt, cert: {pki}/client.crt, key: {pki}/client.key}}\n  \
         auth: {{user: root, password_file: 'secret:db-root/password'}}\n\
         clusters:\n  other: {{endpoints: ['https://etcd-1:1']}}\n"
    );

    for (name, login, entry) in [
        ("apisix", Login::None, "apisix\n    tls: null\n    auth: null\n"),
        ("guide", Login::None, "guide\n    auth: null\n"),
        ("bitnami-tls", Login::OverHttps, "bitnami-tls\n"),
    ] {
        start(&set, name, login);
        let file = set.lab.bastion().home().join("db.yaml");
        fs::write(&file, &defaults).unwrap();

        let command = format!("--config db.yaml init --statefulset store/{name}");
        run_with_answers(set.lab.bastion(), &command, &[("[y/N]", "y")], 0);
        let inventory = fs::read_to_string(&file).unwrap();
        assert!(inventory.ends_with(&format!("statefulset: {entry}")), "{inventory}");
        verify_and_delete(&set, name, &[]);
    }
}

#[test]
fn defaults_that_cannot_be_tested_are_kept() {
    let set = StatefulSet::up("https");
    set.kubectl("cordon etcd-1");
    set.kubectl("delete pod db-0 db-1 db-2");
    let pki = set.lab.dir().join("pki").display().to_string();
    let defaults = format!(
        "defaults:\n  tls: {{ca: {pki}/ca.crt, cert: {pki}/client.crt, key: {pki}/client.key}}\n  \
         auth: {{user: root, password_file: 'secret:db-root/password'}}\n\
         clusters:\n  other: {{endpoints: ['https://etcd-1:1']}}\n"
    );
    let file = set.lab.bastion().home().join("db.yaml");
    fs::write(&file, &defaults).unwrap();

    run_with_answers(set.lab.bastion(), "--config db.yaml init --statefulset store/db", &[("[y/N]", "y")], 11);

    let inventory = fs::read_to_string(&file).unwrap();
    assert!(inventory.ends_with("statefulset: db\n"), "{inventory}");
}
