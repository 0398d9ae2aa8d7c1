//! Data for tests.

use crate::cluster::member::{Id, Member};

/// The member with this ID, named after its host `etcd-ID`.
pub(crate) fn member(id: u64) -> Member {
    Member {
        id: Id(id),
        name: format!("etcd-{id}"),
        peer_urls: vec![format!("http://etcd-{id}:2380")],
        client_urls: vec![format!("http://etcd-{id}:2379")],
        learner: false,
    }
}

#[track_caller]
pub(crate) fn assert_contains(text: &str, part: &str) {
    assert!(text.contains(part), "no `{part}` in {text}");
}
