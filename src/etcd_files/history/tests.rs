use serde_json::json;

use super::*;
use crate::etcd_files::bolt::Writer;
use crate::etcd_files::key_value::{KeyValue, Revision};
use crate::etcd_files::source::FileSource;

/// The entries of a database. The first revision is 2.
#[derive(Default)]
struct Store {
    entries: Vec<(Vec<u8>, Vec<u8>)>,
    versions: std::collections::BTreeMap<String, u64>,
    revisions: u64,
}

impl Store {
    /// One transaction. A key without a value is deleted, and keys that contain `lease` have one.
    fn commit(&mut self, writes: &[(&str, Option<&str>)]) -> u64 {
        self.revisions += 1;
        let main = self.revisions + 1;
        for (sub, (key, value)) in (0..).zip(writes) {
            let mut revision = Revision { main, sub }.written();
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
            self.entries.push((revision, stored.written()));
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

    fn search(&self, selection: &Selection, oldest: u64, limit: usize) -> History {
        let mut writer = Writer::new(tempfile::tempfile().unwrap()).unwrap();
        for (key, value) in &self.entries {
            writer.put(key, value).unwrap();
        }
        writer.end_bucket(b"key").unwrap();
        let source = FileSource::new(writer.finish().unwrap()).unwrap();
        search(&source, &Query { selection, revisions: oldest..=self.revisions + 1, taken: None, limit }).unwrap()
    }

    fn rows(&self) -> Vec<String> {
        rows(&self.search(&Selection::default(), 1, 10))
    }
}

fn rows(history: &History) -> Vec<String> {
    let row = |burst: &Burst| {
        let scope = match &burst.scope {
            Scope::Key(key) => key.clone(),
            Scope::Prefix(prefix) => format!("{prefix}*"),
            Scope::Namespace(name) => format!("namespace {name}"),
        };
        format!("{}-{} {:?} {} {scope}", burst.first, burst.last, burst.kind, burst.keys)
    };
    history.bursts.iter().map(row).collect()
}

#[test]
fn a_deletion_of_everything_is_one_row_and_is_not_joined_with_an_earlier_one() {
    let mut store = Store::default();
    store.put("/a/1 /a/2 /b/1 /a/old other", "v");
    store.delete("/a/old");
    store.put("/a/3", "v");
    store.delete("/a/1 /a/2 /a/3 /b/1");
    assert_eq!(store.rows(), ["9-9 Deleted 4 /*", "7-7 Deleted 1 /a/old"]);
}

#[test]
fn a_transaction_is_not_undone_by_a_prefix_that_has_other_keys() {
    let mut store = Store::default();
    store.put("/a/1 /b/1 /c/1", "v");
    store.delete("/a/1 /b/1");
    assert_eq!(store.rows(), ["5-5 Deleted 1 /a/1", "5-5 Deleted 1 /b/1"]);
}

#[test]
fn a_loop_is_one_row_until_it_deletes_a_value_that_the_undo_would_miss() {
    let mut store = Store::default();
    store.put("/users/1/name /users/2/name /users/3/name", "v");
    store.delete("/users/1/name");
    store.put("/users/4/name", "v");
    for key in ["/users/2/name", "/users/3/name", "/users/4/name"] {
        store.delete(key);
    }
    assert_eq!(store.rows(), ["5-8 Deleted 3 /users/*", "9-9 Deleted 1 /users/4/name"]);
}

#[test]
fn routine_changes_do_not_hide_a_deletion() {
    let mut store = Store::default();
    store.put("/lease-1 /lease-2 /lease-3 /app/a /app/b /flag /same /same", "v");
    for round in 0..5 {
        store.put("/app/a /app/b /lease-1 /registry/leases/system/node", &round.to_string());
    }
    store.delete("/lease-1 /lease-2 /lease-3");
    store.delete("/flag");
    assert_eq!(store.rows(), ["26-27 Overwritten 2 /app/*", "31-31 Deleted 1 /flag", "30-30 Deleted 3 /lease-*"]);
    assert_eq!(rows(&store.search(&Selection::default(), 1, 1)).len(), 2, "the newest deletion is always listed");
    let key = Selection { key: Some("/app/a".to_owned()), ..Selection::default() };
    assert_eq!(rows(&store.search(&key, 18, 10)), ["26-26 Overwritten 1 /app/a", "22-22 Overwritten 1 /app/a"]);
}

fn object(kind: &str, deleted: Option<&str>) -> String {
    json!({"apiVersion": "v1", "kind": kind, "metadata": {"name": "n", "deletionTimestamp": deleted}}).to_string()
}

#[test]
fn a_namespace_is_undone_from_before_it_began_to_terminate() {
    const TIME: &str = "2026-12-27T14:32:05Z";
    let encrypted = |text: &str| format!("k8s:enc:aescbc:v1:key1:{text}");
    let plain = (object("Namespace", None), object("Namespace", Some(TIME)), TIME.parse().ok());
    for (active, terminating, time) in [plain, (encrypted("a"), encrypted("b"), None)] {
        let mut store = Store::default();
        store.put("/registry/namespaces/shop", &active);
        store.put("/registry/pods/shop/old /registry/pods/shop/web /registry/secrets/shop/a", &object("Pod", None));
        store.delete("/registry/pods/shop/old");
        store.put("/registry/namespaces/shop", &terminating);
        for number in 0..150 {
            store.put(&format!("/registry/pods/other/{number}"), "v");
        }
        store.put("/registry/secrets/shop/a", "changed");
        store.put("/registry/pods/shop/web", &object("Pod", Some("2026-12-27T14:32:35Z")));
        for key in ["/registry/secrets/shop/a", "/registry/pods/shop/web", "/registry/namespaces/shop"] {
            store.delete(key);
        }
        assert_eq!(store.rows(), ["7-162 Deleted 3 namespace shop", "6-6 Deleted 1 /registry/pods/shop/old"]);
        let burst = store.search(&Selection::default(), 1, 1).bursts.remove(0);
        assert_eq!((burst.undo_revision(), burst.time, burst.partial), (6, time, false));
        if time.is_some() {
            let late = store.search(&Selection::default(), 100, 1).bursts.remove(0);
            assert_eq!((late.undo_revision(), late.partial), (100, true));
        }
    }
}

#[test]
fn a_time_is_known_only_between_two_close_renewals() {
    let lease = |time: &str| {
        let spec = json!({"renewTime": format!("2026-12-27T{time}.000000Z")});
        json!({"apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": {"name": "n"}, "spec": spec})
    };
    let mut store = Store::default();
    store.put("/registry/leases/system/node a b c", "v");
    for (time, key) in [("14:00:00", "a"), ("14:00:10", "b"), ("15:00:00", "c")] {
        store.put("/registry/leases/system/node", &lease(time).to_string());
        store.delete(key);
    }
    let bursts = store.search(&Selection::default(), 1, 10).bursts;
    let times: Vec<_> = bursts.iter().map(|burst| burst.time).collect();
    assert_eq!(times, [None, None, "2026-12-27T14:00:05Z".parse().ok()]);
}
