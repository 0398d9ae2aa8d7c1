use serde_json::{Value as Json, json};

use super::super::handling::OnChange;
use super::owners::State;
use super::*;
use crate::procedures::keys::role::describe;

/// An object whose UID is its name. `owners` are `Kind/name`.
fn object(key: &str, kind: &str, owners: &[&str], spec: &Json) -> (String, Vec<u8>) {
    let path: Vec<&str> = key.rsplit('/').collect();
    let owners: Vec<Json> = owners
        .iter()
        .filter_map(|owner| owner.split_once('/'))
        .map(|(kind, name)| json!({"kind": kind, "name": name, "uid": name}))
        .collect();
    let metadata = json!({"name": path[0], "namespace": path[1], "uid": path[0], "ownerReferences": owners});
    let value = json!({"apiVersion": "v1", "kind": kind, "metadata": metadata, "spec": spec});
    (key.to_owned(), value.to_string().into_bytes())
}

fn owned(key: &str, owners: &[&str]) -> (String, Vec<u8>) {
    object(key, "Any", owners, &Json::Null)
}

fn encrypted(key: &str) -> (String, Vec<u8>) {
    (key.to_owned(), b"k8s:enc:aescbc:v1:key1:x".to_vec())
}

fn volume(name: &str, policy: &str, claim: &str) -> (String, Vec<u8>) {
    let claim = json!({"namespace": "n", "name": claim, "uid": claim});
    let spec = json!({"persistentVolumeReclaimPolicy": policy, "claimRef": claim});
    object(&format!("persistentvolumes/{name}"), "PersistentVolume", &[], &spec)
}

/// The additions of these objects. An empty value stands for a deletion.
fn surveyed(objects: &[(String, Vec<u8>)]) -> (Survey, Vec<(Difference, Value)>) {
    let mut survey = Survey::default();
    let mut changes = Vec::new();
    for (key, value) in objects {
        let key = format!("{REGISTRY}{key}").into_bytes();
        let is_deleted = value.is_empty();
        let revision = (!is_deleted).then_some((1, 0));
        let difference =
            Difference { key, mod_revision: u64::from(is_deleted), value: revision, ..Difference::default() };
        let value = Value::parse(value);
        survey.add(&difference, &value);
        changes.push((difference, value));
    }
    for (difference, value) in &changes {
        survey.owners.add_new(&difference.key, value);
    }
    survey.owners.measure();
    (survey, changes)
}

fn writes(survey: &Survey, changes: Vec<(Difference, Value)>) -> Vec<Difference> {
    let mut order = build_order(survey, true);
    let depths = changes.iter().map(|(difference, value)| custom_depth(survey, difference, value));
    order.custom_depth = depths.max().unwrap();
    let placed = changes.into_iter().flat_map(|(difference, value)| order.place(difference, &value));
    let mut sorted: Vec<_> = placed.map(|(position, write)| (position.sort_key(&write.key), write)).collect();
    sorted.sort_by(|one, other| one.0.cmp(&other.0));
    for index in 1..sorted.len() {
        let (previous, stage) = (sorted[index - 1].0[0], sorted[index].0[0]);
        sorted[index].1.object.wait = (previous != stage).then(|| order.wait(previous, stage));
    }
    sorted.into_iter().map(|(_, write)| write).collect()
}

/// The names in the order of the writes. `|2|` is a wait, `+` joins a transaction, and `?` marks a reservation.
fn sequence(objects: &[(String, Vec<u8>)]) -> String {
    let (survey, changes) = surveyed(objects);
    let name = |write: Difference| {
        let key = String::from_utf8(write.key).unwrap();
        let wait = write.object.wait.map_or_default(|seconds| format!("|{seconds}| "));
        let (joined, reserved) = (usize::from(write.object.joined), usize::from(write.object.reserve));
        format!("{wait}{}{}{}", "+".repeat(joined), key.rsplit('/').next().unwrap(), "?".repeat(reserved))
    };
    writes(&survey, changes).into_iter().map(name).collect::<Vec<_>>().join(" ")
}

const WIDGETS: &str = "apiextensions.k8s.io/customresourcedefinitions/widgets.example.com";

#[test]
fn an_operators_objects_follow_their_owners_and_claims_are_reserved() {
    let objects = [
        owned(WIDGETS, &[]),
        owned("configmaps/n/conf", &[]),
        owned("example.com/widgets/n/pg", &[]),
        owned("namespaces/n", &[]),
        owned("persistentvolumeclaims/n/data", &["StatefulSet/sts"]),
        owned("pods/n/pod", &["StatefulSet/sts"]),
        encrypted("secrets/n/password"),
        owned("serviceaccounts/n/account", &[]),
        owned("statefulsets/n/sts", &["Widget/pg"]),
    ];
    assert_eq!(
        sequence(&objects),
        "n |0| widgets.example.com |2| account conf data? |0| pg +sts password |1| data pod"
    );
}

#[test]
fn a_volume_that_would_be_erased_never_precedes_its_claim() {
    let objects = [
        owned("persistentvolumeclaims/n/a", &[]),
        owned("persistentvolumeclaims/n/b", &[]),
        encrypted("persistentvolumeclaims/n/c"),
        volume("of-a", "Delete", "a"),
        volume("of-b", "Retain", "b"),
        volume("of-c", "Recycle", "c"),
        encrypted("persistentvolumes/unknown"),
    ];
    assert_eq!(sequence(&objects), "of-b |2| a +of-a b |0| c |0| of-c unknown");
}

#[test]
fn encrypted_objects_are_ordered_by_name_and_resource() {
    let objects = [
        owned("configmaps/n/copy", &["Secret/source"]),
        encrypted("deployments/n/web"),
        encrypted("example.com/widgets/n/pg"),
        encrypted("pods/n/pod"),
        encrypted("replicasets/n/set"),
        encrypted("secrets/n/other"),
        encrypted("secrets/n/source"),
    ];
    assert_eq!(sequence(&objects), "pg source +copy web set other |1| pod");
}

#[test]
fn a_chain_of_custom_resources_waits_for_the_discovery_of_a_new_crd() {
    let objects = [
        owned("example.com/widgets/n/a", &["Widget/b"]),
        owned("example.com/widgets/n/b", &["Widget/c"]),
        owned("example.com/widgets/n/c", &[]),
        encrypted("secrets/n/secret"),
        owned(WIDGETS, &[]),
    ];
    assert_eq!(sequence(&objects), "widgets.example.com |35| c +b |1| a |1| secret");
    assert_eq!(sequence(&objects[..4]), "c +b |1| a |1| secret");
}

#[test]
fn an_owned_namespace_follows_its_owner_and_a_cycle_ends() {
    let tenant = [owned("namespaces/n", &["Tenant/t"]), owned("z.example.com/tenants/t", &[])];
    assert_eq!(sequence(&tenant), "t +n");
    assert_eq!(sequence(&[owned("roles/n/a", &["Role/b"]), owned("roles/n/b", &["Role/a"])]), "a b");
}

#[test]
fn a_dependent_waits_if_its_owner_has_a_live_owner() {
    let objects = [owned("pods/n/pod", &["ReplicaSet/set"]), owned("replicasets/n/set", &["Deployment/live"])];
    assert_eq!(sequence(&objects), "set |1| pod");
}

#[test]
fn deletions_start_with_the_namespace_and_end_with_the_crd() {
    let keys = [
        WIDGETS,
        "deployments/n/web",
        "example.com/widgets/n/pg",
        "namespaces/n",
        "persistentvolumeclaims/n/claim",
        "persistentvolumes/volume",
    ];
    let objects = keys.map(|key| (key.to_owned(), Vec::new()));
    assert_eq!(sequence(&objects), "n |1| volume pg web claim widgets.example.com");
}

#[test]
fn the_reaction_to_a_conflict_depends_on_the_object() {
    for (key, owners, on_change, verify) in [
        ("namespaces/n", &[][..], OnChange::Stop, true),
        ("serviceaccounts/n/default", &[][..], OnChange::Overwrite, true),
        ("persistentvolumeclaims/n/data", &[][..], OnChange::Stop, true),
        ("statefulsets/n/sts", &[][..], OnChange::Stop, true),
        ("deployments/n/web", &[][..], OnChange::Skip, true),
        ("pods/n/bare", &[][..], OnChange::Skip, true),
        ("pods/n/pod", &["StatefulSet/sts"][..], OnChange::Accept, false),
        ("replicasets/n/set", &["Deployment/web"][..], OnChange::Accept, true),
    ] {
        let (survey, changes) = surveyed(&[owned(key, owners), owned("configmaps/n/conf", &["StatefulSet/sts"])]);
        let write = writes(&survey, changes).into_iter().find(|write| write.key.ends_with(key.as_bytes())).unwrap();
        assert_eq!((write.object.on_change, write.object.verify), (on_change, verify), "{key}");
    }
}

#[test]
fn an_object_whose_owner_is_missing_names_that_owner() {
    let (mut survey, changes) = surveyed(&[owned("pods/n/pod", &["ReplicaSet/set"])]);
    let owner = &mut survey.owners.all[0];
    (owner.key, owner.state) = (Some(b"/registry/replicasets/n/set".to_vec()), State::Missing);
    let write = writes(&survey, changes).remove(0);
    assert!(write.object.verify);
    assert_eq!(write.object.missing_owner.as_deref(), Some("/registry/replicasets/n/set"));
}

#[test]
fn the_needs_of_objects_are_collected() {
    let ports = json!([{"nodePort": 30080}]);
    let spec = json!({"clusterIPs": ["10.0.0.7", "fd00::7"], "ports": ports, "healthCheckNodePort": 30081});
    let (survey, _) = surveyed(&[
        object("services/specs/n/web", "Service", &[], &spec),
        object("services/specs/n/headless", "Service", &[], &json!({"clusterIP": "None"})),
        object("persistentvolumeclaims/n/data", "PersistentVolumeClaim", &[], &json!({"volumeName": "disk"})),
        encrypted("example.com/widgets/m/pg"),
    ]);
    let addresses: Vec<&str> = survey.addresses.keys().map(String::as_str).collect();
    assert_eq!(addresses, ["cluster IP 10.0.0.7", "cluster IP fd00::7", "node port 30080", "node port 30081"]);
    let needed = survey.containers.iter().chain(survey.volumes.keys());
    let needed: Vec<String> = needed.map(|key| describe(key)).collect();
    assert_eq!(needed, ["crd/widgets.example.com", "namespace/m", "namespace/n", "pv/disk"]);
    assert_eq!(survey.encryptions.values().next().unwrap(), "/registry/example.com/widgets/");
    assert!(!surveyed(&[("pods/n/web".to_owned(), b"not an object".to_vec())]).0.has_objects);
}

#[test]
fn the_number_of_tracked_owners_is_limited() {
    let Value::Object(mut pod) = Value::parse(&owned("pods/n/pod", &["Job/job"]).1) else { panic!() };
    let mut survey = Survey::default();
    for number in 0..=MAX_TRACKED {
        pod.metadata.owner_references[0].uid = number.to_string();
        survey.owners.add_dependent(b"/registry/pods/n/pod", &pod);
    }
    assert!(survey.owners.overflow && survey.owners.all.len() == MAX_TRACKED);
    assert!(survey.owners.depth_below(&parents_of(&pod)) > 1);
}
