use proptest::prelude::*;
use serde_json::json;

use super::object::MAGIC;
use super::*;

fn varint(mut number: u64) -> Vec<u8> {
    let mut encoded = Vec::new();
    while number > 0x7f {
        encoded.push(number.to_le_bytes()[0] | 0x80);
        number >>= 7;
    }
    encoded.push(number.to_le_bytes()[0]);
    encoded
}

fn number(field: u64, value: u64) -> Vec<u8> {
    [varint(field << 3), varint(value)].concat()
}

fn bytes(field: u64, value: impl AsRef<[u8]>) -> Vec<u8> {
    let value = value.as_ref();
    [varint((field << 3) | 2), varint(value.len() as u64), value.to_vec()].concat()
}

fn nested(field: u64, fields: &[Vec<u8>]) -> Vec<u8> {
    bytes(field, fields.concat())
}

/// An object in kube-apiserver's envelope.
fn stored(api_version: &str, kind: &str, fields: &[Vec<u8>]) -> Vec<u8> {
    [MAGIC.to_vec(), nested(1, &[bytes(1, api_version), bytes(2, kind)]), nested(2, fields)].concat()
}

fn with_spec(kind: &str, spec: &[Vec<u8>]) -> Object {
    Object::parse(&stored("v1", kind, &[nested(1, &[bytes(1, "a")]), nested(2, spec)])).unwrap()
}

fn full_metadata() -> Vec<u8> {
    let owner = [bytes(1, "ReplicaSet"), bytes(3, "web"), bytes(4, "u-1"), bytes(5, "apps/v1"), number(6, 1)];
    let fields = [
        bytes(1, "web-1"),
        bytes(3, "shop"),
        bytes(5, "u-2"),
        nested(8, &[number(1, 60)]),
        nested(9, &[number(1, 120)]),
        nested(11, &[bytes(1, "app"), bytes(2, "web")]),
        nested(12, &[bytes(1, "note"), bytes(2, "")]),
        nested(13, &owner),
        bytes(14, "example.com/hold"),
    ];
    nested(1, &fields)
}

#[test]
fn metadata_is_the_same_in_both_encodings() {
    let protobuf = Object::parse(&stored("v1", "Pod", &[full_metadata()])).unwrap();
    let json = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {
        "name": "web-1", "namespace": "shop", "uid": "u-2", "labels": {"app": "web"}, "annotations": {"note": ""},
        "creationTimestamp": "1970-01-01T00:01:00Z", "deletionTimestamp": "1970-01-01T00:02:00Z",
        "ownerReferences": [
            {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "web", "uid": "u-1", "controller": true}
        ],
        "finalizers": ["example.com/hold"],
    }});
    assert_eq!(Object::parse(json.to_string().as_bytes()).unwrap().metadata, protobuf.metadata);
    let metadata = &protobuf.metadata;
    assert!(protobuf.is("", "Pod"));
    assert_eq!((metadata.name.as_str(), metadata.namespace.as_deref()), ("web-1", Some("shop")));
    assert_eq!((metadata.uid.as_str(), metadata.owner_references[0].uid.as_str()), ("u-2", "u-1"));
    assert_eq!(metadata.labels["app"], "web");
    assert_eq!(metadata.finalizers, ["example.com/hold"]);
    assert_eq!(metadata.deletion_time.unwrap().as_second(), 120);
}

#[test]
fn a_service_has_its_addresses_and_ports() {
    let port = |node_port| nested(1, &[number(3, 80), number(5, node_port)]);
    let spec = [port(30080), port(0), port(30080), bytes(18, "10.96.0.7"), bytes(18, "fd00::7"), number(12, 31000)];
    let service = with_spec("Service", &spec);
    assert_eq!(service.cluster_ips(), ["10.96.0.7", "fd00::7"]);
    assert_eq!((service.node_ports(), service.health_check_node_port()), (vec![30080], Some(31000)));
    assert_eq!(with_spec("Service", &[bytes(3, "10.96.0.8")]).cluster_ips(), ["10.96.0.8"]);
    assert!(with_spec("Service", &[bytes(3, "None"), bytes(18, "None")]).cluster_ips().is_empty());
    assert!(with_spec("Pod", &spec).node_ports().is_empty());
}

#[test]
fn volumes_claims_and_definitions_name_their_counterparts() {
    assert_eq!(with_spec("PersistentVolumeClaim", &[bytes(3, "pv-1")]).volume_name().as_deref(), Some("pv-1"));
    assert_eq!(with_spec("PersistentVolumeClaim", &[bytes(3, "")]).volume_name(), None);
    let volume = with_spec("PersistentVolume", &[nested(4, &[bytes(2, "shop"), bytes(3, "data"), bytes(4, "u")])]);
    let claim = ClaimReference { namespace: "shop".into(), name: "data".into(), uid: "u".into() };
    assert_eq!(volume.claim_reference(), Some(claim));
    let definition = json!({
        "apiVersion": "apiextensions.k8s.io/v1beta1", "kind": "CustomResourceDefinition", "metadata": {"name": "a"},
        "spec": {"group": "example.com", "names": {"plural": "widgets", "kind": "Widget"}},
    });
    let defined = CustomResource { group: "example.com".into(), plural: "widgets".into(), kind: "Widget".into() };
    assert_eq!(Object::parse(definition.to_string().as_bytes()).unwrap().custom_resource(), Some(defined));
}

#[test]
fn a_manifest_keeps_the_data_and_drops_what_the_server_assigned() {
    let entry = |field, key: &str, value: &[u8]| nested(field, &[bytes(1, key), bytes(2, value)]);
    let manifest = |kind, fields: &[Vec<u8>]| {
        Object::parse(&stored("v1", kind, &[full_metadata(), fields.concat()])).unwrap().to_manifest()
    };
    let metadata = json!({"name": "web-1", "namespace": "shop", "labels": {"app": "web"}, "annotations": {"note": ""}});
    let secret = json!({
        "apiVersion": "v1", "kind": "Secret", "metadata": metadata, "type": "Opaque", "data": {"a": "/w=="},
    });
    assert_eq!(manifest("Secret", &[entry(2, "a", b"\xff"), bytes(3, "Opaque")]), Some(secret));
    let config_map = json!({
        "apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata,
        "immutable": true, "data": {"a": "yes"}, "binaryData": {"b": "/w==", "c": "AA=="},
    });
    let fields = [entry(2, "a", b"yes"), entry(2, "b", b"\xff"), entry(3, "c", b"\0"), number(4, 1)];
    assert_eq!(manifest("ConfigMap", &fields), Some(config_map));
    assert_eq!(manifest("Pod", &[]), None);
}

#[test]
fn an_encrypted_value_names_its_key() {
    for (prefix, provider, key_name) in [
        ("aescbc:v1:key1", "aescbc", "key1"),
        ("kms:v2:vault", "kmsv2", "vault"),
        ("aescbc:v1:aescbckey-2026-01-02T03:04:05Z", "aescbc", "aescbckey-2026-01-02T03:04:05Z"),
        ("aescbc:v1:aescbckey-2026-01-02T03:04:05+01:00", "aescbc", "aescbckey-2026-01-02T03:04:05+01:00"),
    ] {
        let value = [format!("k8s:enc:{prefix}:").into_bytes(), b"\xff:12:\0".to_vec()].concat();
        assert_eq!(Value::parse(&value), Value::Encrypted { provider: provider.into(), key_name: key_name.into() });
    }
}

#[test]
fn other_and_truncated_values_are_not_objects() {
    let pod = stored("v1", "Pod", &[full_metadata()]);
    for value in [&b""[..], b"k8s\0", b"k8s:enc:aescbc", b"{}", br#"{"kind":"a"}"#, &pod[..pod.len() - 1]] {
        assert_eq!(Value::parse(value), Value::Other, "{value:?}");
    }
}

#[test]
fn a_key_is_split_and_joined() {
    for (key, resource, namespace) in [
        ("/registry/pods/shop/a", "pods", Some("shop")),
        ("/registry/namespaces/a", "namespaces", None),
        ("/registry/minions/a", "nodes", None),
        ("/registry/ingressclasses/a", "ingressclasses", None),
        ("/registry/services/specs/shop/a", "services", Some("shop")),
        ("/registry/services/endpoints/shop/a", "endpoints", Some("shop")),
        ("/registry/example.com/widgets/shop/a", "widgets.example.com", Some("shop")),
        ("/registry/example.com/nodes/a", "nodes.example.com", None),
    ] {
        let path = KeyPath::parse(key.as_bytes()).unwrap();
        assert_eq!((path.qualified_resource().as_str(), path.namespace, path.name), (resource, namespace, "a"));
        assert_eq!(path.key(), key);
    }
    for key in ["/app/pods/a", "/registry/health", "/registry/pods/shop/", "/registry/a.b/c", "/registry/a/b/c/d"] {
        assert_eq!(KeyPath::parse(key.as_bytes()), None, "{key}");
    }
}

fn read_everything(value: &[u8]) {
    if let Value::Object(object) = Value::parse(value) {
        let _service = (object.cluster_ips(), object.node_ports(), object.health_check_node_port());
        let _references = (object.volume_name(), object.claim_reference(), object.custom_resource());
        let _content = (object.data_sizes(), object.to_manifest().map(|manifest| to_yaml(&manifest)));
    }
}

proptest! {
    #[test]
    fn no_bytes_cause_a_panic(
        noise in prop::collection::vec(any::<u8>(), 0..64),
        at in any::<prop::sample::Index>(),
        byte in any::<u8>(),
        kind in prop::sample::select(vec!["Service", "Secret", "ConfigMap", "PersistentVolume"]),
    ) {
        for prefix in [&b""[..], MAGIC, b"k8s:enc:aescbc:v1:", b"{"] {
            read_everything(&[prefix, noise.as_slice()].concat());
        }
        let mut value = stored("v1", kind, &[full_metadata(), bytes(2, &noise)]);
        read_everything(&value);
        let at = at.index(value.len());
        value[at] = byte;
        read_everything(&value);
    }
}
