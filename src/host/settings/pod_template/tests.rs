use serde_json::json;

use super::*;

fn build_object(container: &Value) -> Value {
    let secret = json!({"secretName": "kv-tls", "items": [{"key": "tls.key", "path": "k.pem"}, {"key": "ca", "path": "ca.crt"}]});
    let sources = json!([
        {"secret": {"name": "one"}},
        {"configMap": {"name": "two"}},
        {"secret": {"name": "three", "items": [{"key": "tls.crt", "path": "server/cert.pem"}]}},
    ]);
    let volumes = json!([
        {"name": "tls", "secret": secret},
        {"name": "all", "projected": {"sources": sources}},
        {"name": "conf", "configMap": {"name": "settings"}},
        {"name": "scratch", "emptyDir": {}},
        {"name": "node", "hostPath": {"path": "/srv"}},
    ]);
    let pod = json!({"containers": [{"name": "sidecar", "image": "proxy"}, container], "volumes": volumes});
    json!({"spec": {
        "replicas": 2, "serviceName": "kv-headless", "ordinals": {"start": 1}, "template": {"spec": pod},
        "updateStrategy": {"type": "RollingUpdate"},
        "volumeClaimTemplates": [{"metadata": {"name": "data"}}, {"metadata": {"name": "wal"}}],
    }})
}

fn try_parse(container: &Value) -> Result<PodTemplate, String> {
    let set = StatefulSet { namespace: "apps".into(), name: "kv".into(), ..StatefulSet::default() };
    let data = json!({"LISTEN_CLIENT_URLS": "https://0.0.0.0:8", "etcd.yaml": "listen-client-urls: https://0.0.0.0:9"});
    PodTemplate::new(&set, build_object(container), &ConfigMaps::from([("settings".into(), json!({"data": data}))]))
}

fn parse(container: &Value) -> PodTemplate {
    try_parse(container).unwrap()
}

#[test]
fn each_pod_gets_the_url_that_works_through_a_forward() {
    let pod = json!({"name": "POD", "valueFrom": {"fieldRef": {"fieldPath": "metadata.name"}}});
    let shared_first = json!({"name": "ETCD_ADVERTISE_CLIENT_URLS", "value": "http://kv.apps:2379,http://$(POD).kv-headless.apps:2379"});
    let script = "exec etcd --name ${HOSTNAME} --advertise-client-urls http://${HOSTNAME}.kv:4001";
    let by_address = ["--advertise-client-urls=https://$(POD_IP):4001", "--listen-client-urls", "https://0.0.0.0:4001"];
    let plain_on_loopback = [
        "--advertise-client-urls=https://$(POD).kv:2379",
        "--listen-client-urls=https://$(POD_IP):2379,http://127.0.0.1:2379",
    ];
    let from_map = json!([{"prefix": "ETCD_", "configMapRef": {"name": "settings"}}]);
    let mounts = json!([{"name": "conf", "mountPath": "/conf"}]);
    let default_name = "kv-2.kv-headless.apps.svc.cluster.local";

    for (container, expected) in [
        (json!({"name": "etcd", "env": [pod, shared_first]}), "http://kv-2.kv-headless.apps:2379"),
        (json!({"name": "etcd", "command": ["sh", "-c", script]}), "http://kv-2.kv:4001"),
        (json!({"name": "db", "image": "a/etcd:3", "args": by_address}), "https://NAME:4001"),
        (json!({"name": "etcd", "ports": [{"name": "client", "containerPort": 7}]}), "http://NAME:7"),
        (json!({"name": "etcd", "env": [pod], "args": plain_on_loopback}), "http://kv-2.kv:2379"),
        (json!({"name": "etcd", "envFrom": from_map}), "https://NAME:8"),
        (json!({"name": "etcd", "args": ["--config-file=/conf/etcd.yaml"], "volumeMounts": mounts}), "https://NAME:9"),
    ] {
        let pods = parse(&container).list_pods(false);
        assert_eq!((pods.len(), pods[1].client_url.clone()), (2, Some(expected.replace("NAME", default_name))));
    }
    assert!(try_parse(&json!({"name": "app"})).err().unwrap().ends_with("sidecar, app"));
}

#[test]
fn variables_are_expanded_once_and_in_order() {
    for (written, expected) in [
        ("$(A)$(A)", "aa"),
        ("$$(A) $$$(A)", "$(A) $a"),
        ("$(ESCAPED)", "$(A)"),
        ("$(LATER) $(SECRET) $()", "$(LATER) $(SECRET) $()"),
        ("$A $ $(A", "$A $ $(A"),
        ("$(A) $($$", "a $($"),
    ] {
        let env = json!([
            {"name": "A", "value": "a"},
            {"name": "ESCAPED", "value": "$$(A)"},
            {"name": "SECRET", "value": "replaced"},
            {"name": "SECRET", "valueFrom": {"secretKeyRef": {"name": "s", "key": "k"}}},
            {"name": "RESULT", "value": written},
            {"name": "LATER", "value": "later"},
        ]);
        assert_eq!(parse(&json!({"name": "etcd", "env": env})).variable("RESULT"), Some(expected));
    }
}

#[test]
fn expansion_beyond_the_size_limit_is_refused() {
    let doubling = |number: i32, other: i32| json!({"name": format!("V{number}"), "value": format!("x$(V{other})$(V{other})${{V{other}}}${{V{other}}}")});

    // kubelet leaves references to later variables alone, and a shell does not expand a value again.
    let forward: Vec<Value> = (10..80).rev().map(|number| doubling(number, number - 1)).collect();
    let command = ["sh", "-c", "etcd --name=${V79}"];
    let template = parse(&json!({"name": "etcd", "env": forward, "command": command}));
    assert_eq!(template.setting("name"), Some("x$(V78)$(V78)${V78}${V78}"));

    let backward: Vec<Value> = (10..80).map(|number| doubling(number, number - 1)).collect();
    let large = json!([{"name": "A", "value": "x".repeat(100_000)}]);
    for container in [
        json!({"name": "etcd", "env": backward}),
        json!({"name": "etcd", "env": large, "args": ["-".to_owned() + &"$(A)".repeat(100_000)]}),
        json!({"name": "etcd", "env": large, "command": ["sh", "-c", "etcd ".to_owned() + &"$A ".repeat(100_000)]}),
    ] {
        assert_eq!(try_parse(&container).err().unwrap(), "the variables of a pod expand to more than 8 MiB");
    }
}

#[test]
fn mounted_files_become_references_to_objects() {
    let mounts = json!([
        {"name": "tls", "mountPath": "/tls/"},
        {"name": "tls", "mountPath": "/tls/root", "subPath": "ca.crt"},
        {"name": "all", "mountPath": "/all"},
    ]);
    let template = parse(&json!({"name": "etcd", "volumeMounts": mounts}));

    for (path, expected) in [
        ("/tls/k.pem", &["secret:kv-tls/tls.key"][..]),
        ("/tls/root", &["secret:kv-tls/ca"]),
        ("/tls/unlisted", &[]),
        ("/all/password", &["secret:one/password", "configmap:two/password"]),
        ("/all/server/cert.pem", &["secret:three/tls.crt"]),
        ("/elsewhere", &[]),
    ] {
        let found: Vec<String> = template.find_mounted_keys(path).iter().map(ToString::to_string).collect();
        assert_eq!(found, expected, "{path}");
    }
}

#[test]
fn only_a_claim_of_the_pod_counts_as_its_storage() {
    let mounts: Vec<Value> =
        ["data", "wal", "scratch", "node"].map(|name| json!({"name": name, "mountPath": format!("/{name}")})).into();
    let claims = |names: &[&str]| Storage::Claims(names.iter().map(ToString::to_string).collect());

    for (args, expected) in [
        (&["--data-dir=/data/etcd", "--wal-dir=/data/wal"][..], claims(&["data"])),
        (&["--data-dir=/data", "--wal-dir=/wal"], claims(&["data", "wal"])),
        (&["--data-dir=/data", "--wal-dir=/node"], Storage::Other),
        (&["--data-dir=/scratch"], Storage::Ephemeral),
        (&["--data-dir=/node/a"], Storage::Other),
        (&["--name=two-claims"], Storage::Other),
    ] {
        assert_eq!(
            parse(&json!({"name": "etcd", "args": args, "volumeMounts": mounts})).storage(),
            expected,
            "{args:?}"
        );
    }
}

#[test]
fn a_patch_changes_a_setting_where_it_is_defined() {
    let variable = json!({"name": "ETCD_INITIAL_CLUSTER_STATE", "value": "existing"});
    let script = |state: &str| format!("exec etcd --initial-cluster-state {state} \\\n --initial-cluster a=b");

    for (container, path, value) in [
        (json!({"args": ["--initial-cluster-state=new"]}), "args/0", json!("--initial-cluster-state=existing")),
        (json!({"command": ["etcd", "--initial-cluster-state", "new"]}), "command/2", json!("existing")),
        (json!({"command": ["sh", "-c", script("new")]}), "command/2", json!(script("existing"))),
        (json!({"env": [{"name": "ETCD_INITIAL_CLUSTER_STATE", "value": "new"}]}), "env/0", variable.clone()),
        (json!({"env": [{"name": "OTHER"}]}), "env/1", variable.clone()),
        (json!({}), "env", json!([variable])),
    ] {
        let mut container = container;
        container["name"] = "etcd".into();
        let mut patch = parse(&container).start_patch().unwrap();
        patch.set("initial-cluster-state", "existing");

        let operations: Vec<Value> = serde_json::from_str(&patch.to_apply()).unwrap();
        let last = operations.last().unwrap();
        assert_eq!(last["path"], format!("/spec/template/spec/containers/1/{path}"));
        assert_eq!(last["value"], value);
    }
    assert!(parse(&json!({"name": "etcd", "args": ["--config-file=/a"]})).start_patch().is_none());
}
