use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::*;
use crate::base::printable::escape_key;
use crate::etcd_files::bolt::Writer;
use crate::etcd_files::key_value::{KeyValue, Revision};

const LIKELY: Listing = Listing { limit: 10, all: false, by_revision: false };
const ALL: Listing = Listing { limit: 100, all: true, by_revision: false };
const TIME: &str = "2026-12-27T14:32:05Z";

/// The entries of a database. The first revision is 2.
#[derive(Default)]
struct Store {
    entries: Vec<(Vec<u8>, Vec<u8>)>,
    versions: BTreeMap<String, u64>,
    revisions: u64,
    compacted: u64,
}

impl Store {
    /// One transaction. A key without a value is deleted, and keys that contain `lease-` have a lease.
    fn commit(&mut self, writes: &[(&str, Option<&str>)]) -> u64 {
        self.revisions += 1;
        let main = self.revisions + 1;
        for (sub, (key, value)) in (0..).zip(writes) {
            let mut revision = Revision { main, sub }.encode();
            let mut stored = KeyValue { key: key.as_bytes(), ..KeyValue::default() };
            if let Some(value) = value {
                let version = self.versions.entry((*key).to_owned()).or_default();
                *version += 1;
                (stored.version, stored.value) = (*version, value.as_bytes());
                stored.lease = u64::from(key.contains("lease-"));
            } else {
                self.versions.remove(*key);
                revision.push(b't');
            }
            self.entries.push((revision, stored.encode()));
        }
        main
    }

    fn put(&mut self, keys: &str, value: &str) {
        for key in keys.split(' ') {
            self.commit(&[(key, Some(value))]);
        }
    }

    fn delete(&mut self, keys: &str) -> u64 {
        self.commit(&keys.split(' ').map(|key| (key, None)).collect::<Vec<_>>())
    }

    /// Writes an object under `/registry/`. Its UID is its name, and `fields` are merged into it.
    fn apply(&mut self, path: &str, fields: &Value) -> u64 {
        let (resource, name) = (path.rsplit('/').nth(2).or(path.split('/').next()).unwrap(), path.rsplit('/').next());
        let kind = if path.starts_with("namespaces") { "Namespace" } else { resource.trim_end_matches('s') };
        let mut object = json!({"apiVersion": "v1", "kind": kind, "metadata": {"name": name, "uid": name}});
        for (field, value) in fields.as_object().into_iter().flatten() {
            let is_metadata = !["spec", "status"].contains(&field.as_str());
            *(if is_metadata { &mut object["metadata"][field] } else { &mut object[field] }) = value.clone();
        }
        self.commit(&[(&format!("/registry/{path}"), Some(&object.to_string()))])
    }

    /// Deletes objects one by one, and returns the first revision.
    fn remove(&mut self, paths: &str) -> u64 {
        paths.split(' ').map(|path| self.delete(&format!("/registry/{path}"))).collect::<Vec<_>>()[0]
    }

    fn read<T>(&self, selection: &Selection, read: impl FnOnce(&DatabasePart, &HistoryQuery<'_>) -> T) -> T {
        let file = tempfile::NamedTempFile::new().unwrap();
        let mut writer = Writer::new(file.reopen().unwrap()).unwrap();
        for (key, value) in &self.entries {
            writer.put(key, value).unwrap();
        }
        writer.end_bucket(b"key").unwrap();
        writer.finish().unwrap();
        let query = HistoryQuery { selection, revisions: self.compacted.max(1)..=self.revisions + 1 };
        read(&DatabasePart::open(file.path()).unwrap(), &query)
    }

    fn search(&self, selection: &Selection, listing: Listing) -> Vec<Row> {
        self.read(selection, |source, query| search(source, query, listing, None).unwrap().rows)
    }

    fn rows(&self) -> Vec<String> {
        self.search(&Selection::default(), LIKELY).iter().map(text).collect()
    }

    /// The keys of the row at a revision, each with the revision of the value to restore.
    fn members(&self, selection: &Selection, revision: u64) -> Vec<String> {
        let (_, mut members) =
            self.read(selection, |source, query| find_row(source, query, revision).unwrap().unwrap());
        let named =
            |change: Change| format!("{}@{}", escape_key(&change.key), change.restored.unwrap_or_default().main);
        std::iter::from_fn(|| members.next_change().unwrap()).map(named).collect()
    }
}

fn text(row: &Row) -> String {
    let name = match (&row.subject, &row.scope) {
        (Some(Subject { name, others, dependents }), _) => format!("{name} +{others} +{dependents}"),
        (None, Scope::Key(key)) => escape_key(key),
        (None, Scope::Prefix(prefix)) => format!("{}*", escape_key(prefix)),
        (None, Scope::Namespace(name)) => format!("in {name}"),
    };
    let state = if row.state == State::Open { String::new() } else { format!(" {:?}", row.state) };
    format!("{:?} {} {name}{state}", row.kind(), row.keys())
}

fn owned_by(owner: &str) -> Value {
    json!({"ownerReferences": [{"uid": owner, "controller": true}]})
}

fn only(key: &str) -> Selection {
    Selection { key: Some(key.to_owned()), ..Selection::default() }
}

#[test]
fn a_transaction_is_one_row_with_exactly_its_keys() {
    let mut store = Store::default();
    store.put("/a/1 /a/2 /b/1 /b/2", "v");
    let accident = store.commit(&[("/a/1", None), ("/b/1", Some("w")), ("/c/1", Some("v"))]);
    store.delete("/a/2");
    assert_eq!(store.rows(), ["Deleted 3 /*", "Deleted 1 /a/2"]);
    assert_eq!(store.members(&Selection::default(), accident), ["/a/1@2", "/b/1@4", "/c/1@0"]);
    assert_eq!(store.members(&only("/b/1"), accident), ["/b/1@4"]);
    assert!(store.read(&Selection::default(), |source, query| find_row(source, query, 2).unwrap().is_none()));
}

#[test]
fn a_loop_is_one_row_until_it_deletes_a_key_that_is_newer_than_the_loop() {
    let mut store = Store::default();
    store.put("/users/1/name /users/2/name /users/3/name", "v");
    let first = store.delete("/users/1/name");
    store.put("/users/4/name /users/3/name", "w");
    for key in ["/users/2/name", "/users/3/name", "/users/4/name"] {
        store.delete(key);
    }
    assert_eq!(store.rows()[..2], ["Deleted 3 /users/*", "Deleted 1 /users/4/name"]);
    for revision in [first, first + 3] {
        let members = store.members(&Selection::default(), revision);
        assert_eq!(members, ["/users/1/name@2", "/users/2/name@3", "/users/3/name@7"]);
    }
}

#[test]
fn deletions_come_first_and_routine_traffic_only_on_request() {
    let mut store = Store::default();
    store.put("/lease-1 /lease-2 /app/a /app/b /conf/a /conf/b /flag /same /same", "v");
    store.delete("/flag");
    for round in 0..6 {
        store.put(&format!("/app/a /app/b /lease-1 /registry/leases/system/node /jobs/{round}"), &round.to_string());
        store.delete(&format!("/jobs/{round}"));
    }
    store.put("/conf/a /conf/b", "w");
    store.delete("/lease-1 /lease-2");
    assert_eq!(store.rows(), ["Deleted 1 /flag", "Overwritten 2 /conf/*"]);
    let all = store.search(&Selection::default(), ALL);
    assert!(all[2..].iter().all(|row| row.is_routine) && all.iter().any(|row| row.leased), "{all:#?}");
    let newest_first = store.search(&only("/app/a"), Listing { by_revision: true, ..ALL });
    let written_since: Vec<bool> = newest_first.iter().map(|row| row.is_written_since).collect();
    assert_eq!(written_since, [false, true, true, true, true, true]);

    let backlog: Vec<String> = (10..14).map(|number| format!("/jobs/{number}")).collect();
    store.put(&backlog.join(" "), "v");
    for key in &backlog {
        store.delete(key);
    }
    assert_eq!(store.rows()[0], "Deleted 4 /jobs/1*", "far more than usual");
}

#[test]
fn an_undone_change_and_its_undo_are_listed_only_on_request() {
    let mut store = Store::default();
    store.put("/a/1 /a/2 /b/1", "v");
    store.delete("/a/1 /a/2");
    store.put("/b/1 /a/2", "w");
    assert_eq!(store.rows(), ["Deleted 2 /a/*", "Overwritten 1 /b/1"]);
    store.put("/a/1 /b/1", "v");
    assert_eq!(store.rows(), [""; 0]);
    let all: Vec<String> = store.search(&Selection::default(), ALL).iter().map(text).collect();
    assert_eq!(all, ["Deleted 2 /a/* Undone", "Overwritten 1 /b/1 Undone", "Overwritten 1 /b/1 Undo"]);
    store.put("/b/1", "w");
    assert_eq!(store.rows(), ["Overwritten 1 /b/1"]);
}

#[test]
fn a_namespace_is_undone_from_before_it_began_to_terminate() {
    let encrypted = |text: &str| format!("k8s:enc:aescbc:v1:key1:{text}");
    for is_encrypted in [false, true] {
        let mut store = Store::default();
        let write = |store: &mut Store, fields: Value| {
            if is_encrypted {
                store.commit(&[("/registry/namespaces/shop", Some(&encrypted(&fields.to_string())))])
            } else {
                store.apply("namespaces/shop", &fields)
            }
        };
        write(&mut store, json!({}));
        for path in ["pods/shop/old", "jobs/shop/web", "secrets/shop/a"] {
            store.apply(path, &json!({}));
        }
        store.remove("pods/shop/old");
        let accident = write(&mut store, json!({"deletionTimestamp": TIME}));
        for number in 0..150 {
            store.put(&format!("/registry/pods/other/{number}"), "v");
        }
        store.apply("jobs/shop/web", &json!({"status": "failed"}));
        store.apply("jobs/shop/web", &json!({"deletionTimestamp": TIME}));
        store.remove("secrets/shop/a jobs/shop/web namespaces/shop");
        assert_eq!(store.rows(), ["Deleted 3 namespace shop +0 +2", "Deleted 1 pod shop/old +0 +0"]);
        let restored = ["/registry/jobs/shop/web@4", "/registry/namespaces/shop@2", "/registry/secrets/shop/a@5"];
        assert_eq!(store.members(&only("/registry/namespaces/shop"), accident), restored);
        let row = store.search(&Selection::default(), LIKELY).remove(0);
        assert_eq!((row.first, row.scope, row.partial), (accident, Scope::Namespace("shop".to_owned()), false));
        assert_eq!(row.time, TIME.parse().ok().filter(|_| !is_encrypted));
        store.compacted = 100;
        assert!(store.search(&Selection::default(), LIKELY)[0].partial);
    }
}

#[test]
fn a_namespace_that_is_still_terminating_includes_the_objects_that_are_left() {
    let mut store = Store::default();
    for path in ["namespaces/shop", "secrets/shop/gone", "secrets/shop/left", "roles/shop/left", "secrets/blog/a"] {
        store.apply(path, &json!({}));
    }
    let accident = store.apply("namespaces/shop", &json!({"deletionTimestamp": TIME}));
    store.remove("secrets/shop/gone");
    assert_eq!(store.rows(), ["Deleted 4 namespace shop +0 +3"]);
    let members = store.members(&Selection::default(), accident).join(" ").replace("/registry/", "");
    assert_eq!(members, "namespaces/shop@2 roles/shop/left@5 secrets/shop/gone@3 secrets/shop/left@4");
    let one = only("/registry/secrets/shop/left");
    assert_eq!(store.members(&one, store.search(&one, ALL)[0].first), ["/registry/secrets/shop/left@4"]);
}

#[test]
fn dependents_belong_to_the_deletion_of_their_owner_until_it_is_back() {
    let mut store = Store::default();
    let create = |store: &mut Store| {
        store.apply("deployments/shop/web", &json!({}));
        store.apply("replicasets/shop/web-1", &owned_by("web"));
        store.apply("pods/shop/web-1-a", &owned_by("web-1"));
    };
    create(&mut store);
    store.apply("pods/shop/other", &owned_by("another"));
    store.apply("configmaps/shop/conf", &json!({}));
    let accident = store.remove("deployments/shop/web pods/shop/other replicasets/shop/web-1");
    store.apply("configmaps/shop/conf", &json!({"spec": "later"}));
    store.remove("pods/shop/web-1-a");
    assert_eq!(store.rows(), ["Deleted 3 deployment shop/web +0 +2", "Overwritten 1 configmap shop/conf +0 +0"]);
    create(&mut store);
    store.remove("pods/shop/web-1-a");
    assert_eq!(store.rows(), ["Overwritten 1 configmap shop/conf +0 +0"]);
    assert!(store.members(&Selection::default(), accident).contains(&"/registry/pods/shop/web-1-a@4".to_owned()));
    assert_eq!(store.search(&only("/registry/pods/shop/web-1-a"), ALL).len(), 2);
}

#[test]
fn objects_are_one_row_if_one_command_can_have_deleted_them() {
    let mut store = Store::default();
    let app = |name: &str| json!({"labels": {"app": name}});
    let by_label = "configmaps/shop/z secrets/blog/a secrets/shop/a";
    by_label.split(' ').for_each(|path| _ = store.apply(path, &app("web")));
    for (path, name) in [("secrets/shop/b", "db"), ("roles/shop/a", "one"), ("roles/shop/b", "two")] {
        store.apply(path, &app(name));
    }
    store.remove(&format!("{by_label} secrets/shop/b roles/shop/a roles/shop/b"));
    let rows = ["Deleted 3 configmap shop/z +2 +0", "Deleted 2 role shop/a +1 +0", "Deleted 1 secret shop/b +0 +0"];
    assert_eq!(store.rows(), rows);
}

#[test]
fn updates_by_controllers_are_folded_into_the_edit() {
    let mut store = Store::default();
    let fields = |spec: &str, status: u8, user: u8, controller: u8| {
        let managers = [("kubectl", user, ""), ("kube-controller-manager", controller, ""), ("x", status, "status")];
        let managers = managers.map(|(name, time, part)| json!({"manager": name, "time": time, "subresource": part}));
        json!({"spec": spec, "status": status, "managedFields": managers})
    };
    store.apply("deployments/shop/web", &fields("good", 0, 0, 0));
    store.compacted = store.apply("deployments/shop/web", &fields("good", 1, 0, 0));
    store.apply("deployments/shop/web", &fields("good", 2, 0, 0));
    let before = store.apply("deployments/shop/web", &fields("good, scaled", 2, 0, 1));
    assert_eq!(store.rows(), [""; 0]);
    let edit = store.apply("deployments/shop/web", &fields("bad", 2, 1, 1));
    store.apply("deployments/shop/web", &fields("bad", 3, 1, 1));
    store.apply("deployments/shop/web", &fields("bad, scaled", 4, 1, 2));
    assert_eq!(store.rows(), ["Overwritten 1 deployment shop/web +0 +0"]);
    assert_eq!(store.members(&Selection::default(), edit), [format!("/registry/deployments/shop/web@{before}")]);
}

#[test]
fn lease_renewals_give_times_and_separate_commands() {
    let lease = |time: &str| {
        let spec = json!({"renewTime": format!("2026-12-27T{time}.000000Z")});
        json!({"apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": {"name": "n"}, "spec": spec})
    };
    let mut store = Store::default();
    let paths = ["secrets/shop/a", "secrets/shop/b", "secrets/shop/c"];
    for path in paths {
        store.apply(path, &json!({}));
    }
    store.put("/registry/leases/system/node", "v");
    for (times, path) in ["14:00:00", "14:00:10 14:00:20", "15:00:00 15:00:10"].iter().zip(paths) {
        times.split(' ').for_each(|time| store.put("/registry/leases/system/node", &lease(time).to_string()));
        store.remove(path);
    }
    let times: Vec<_> = store.search(&Selection::default(), LIKELY).iter().map(|row| row.time).collect();
    assert_eq!(times, [None, None, "2026-12-27T14:00:05Z".parse().ok()]);
}
