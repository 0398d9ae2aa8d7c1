//! Follows the v2 requests in a WAL, to tell which paths of the v2 store may exist.
//!
//! The WAL has requests, but not their results. A path therefore counts as gone only after a deletion that cannot have
//! failed. Only the paths from which the API reaches all others are tracked.

use std::collections::BTreeMap;

use super::message::V2Request;

/// The directories of the v2 store that have client data. `/0` has the members.
pub(super) const KEYS: &[u8] = b"/1/";
pub(super) const USERS: &[u8] = b"/2/users/";
pub(super) const ROLES: &[u8] = b"/2/roles/";

/// Whether a path is a top-level name, a hidden name, a user or a role. Listings omit names that start with `_`.
pub(super) fn is_tracked(path: &[u8]) -> bool {
    let Some(name) = [KEYS, USERS, ROLES].iter().find_map(|directory| path.strip_prefix(*directory)) else {
        return false;
    };
    name.iter().rposition(|byte| *byte == b'/').map_or(!name.is_empty(), |at| name.get(at + 1) == Some(&b'_'))
}

/// The combined effect of the requests on one path.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[cfg_attr(not(etcdops_reader), derive(serde::Deserialize))]
pub struct V2Change {
    /// [`KEYS`] itself stands for the top-level keys whose names etcd generated.
    pub path: Vec<u8>,
    /// It was written, and is not known to be deleted since.
    pub is_written: bool,
    /// If the Raft snapshot has a key here, that key is gone.
    pub deletes_key: bool,
    /// The same for a directory.
    pub deletes_directory: bool,
}

/// The requests so far, by tracked path.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct V2Requests(BTreeMap<Vec<u8>, PathHistory>);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct PathHistory {
    is_written: bool,
    /// Only a recursive deletion is certain to remove it.
    may_be_directory: bool,
    /// The index of the entry that removed the last write.
    deleted_at: Option<u64>,
    /// The index of the first recursive deletion.
    cleared_at: Option<u64>,
}

impl V2Requests {
    pub(super) fn apply(&mut self, index: u64, data: &[u8]) {
        let wrapped = V2Request::decode_wrapped(data).ok().flatten();
        // A bare request can also be parsed as a wrapped one with an empty path.
        let Some(request) = wrapped.filter(|request| !request.path.is_empty()).or_else(|| V2Request::decode(data))
        else {
            return;
        };

        let path = request.path;
        match request.method {
            b"POST" if path == b"/1" => self.add_write(KEYS, true),
            b"PUT" | b"POST" => {
                let ends = (1..=path.len()).filter(|end| path.get(*end).is_none_or(|byte| *byte == b'/'));
                for end in ends.filter(|end| is_tracked(&path[..*end])) {
                    let is_directory = end < path.len() || request.directory || request.method == b"POST";
                    self.add_write(&path[..end], is_directory);
                }
            }
            b"DELETE" if !request.conditional && is_tracked(path) => {
                let known = self.0.entry(path.to_vec()).or_default();
                if request.recursive {
                    known.cleared_at.get_or_insert(index);
                }
                if request.recursive || !known.may_be_directory {
                    known.deleted_at.get_or_insert(index);
                }
            }
            _ => {}
        }
    }

    fn add_write(&mut self, path: &[u8], is_directory: bool) {
        let known = self.0.entry(path.to_vec()).or_default();
        known.may_be_directory |= is_directory;
        known.is_written = true;
        known.deleted_at = None;
    }

    /// Forgets the deletions from this index on, because a new leader has replaced their entries.
    pub(super) fn truncate(&mut self, index: u64) {
        for known in self.0.values_mut() {
            known.deleted_at = known.deleted_at.filter(|at| *at < index);
            known.cleared_at = known.cleared_at.filter(|at| *at < index);
        }
    }

    /// Deletions count only up to the `committed` index.
    pub(super) fn into_changes(mut self, committed: u64) -> Vec<V2Change> {
        self.truncate(committed.saturating_add(1));
        let changes = self.0.into_iter().map(|(path, known)| V2Change {
            path,
            is_written: known.is_written && known.deleted_at.is_none(),
            deletes_key: known.deleted_at.is_some(),
            deletes_directory: known.cleared_at.is_some(),
        });
        changes.collect()
    }
}

#[cfg(test)]
mod tests {
    use super::V2Requests;
    use crate::etcd_files::wal::V2OnDisk;
    use crate::etcd_files::wal::v2_names::scan_snapshot;

    const DIRECTORY: &[u8] = &[5 << 3, 1];
    const RECURSIVE: &[u8] = &[12 << 3, 1];
    const IF_VALUE: &[u8] = &[6 << 3 | 2, 1, b'x'];
    const IF_INDEX: &[u8] = &[7 << 3, 9];
    /// etcd writes these fields even if they are not set.
    const PLAIN: &[u8] = &[5 << 3, 0, 6 << 3 | 2, 0, 7 << 3, 0, 12 << 3, 0];

    type Request = (&'static str, &'static str, &'static [u8]);

    fn apply_requests(requests: &[Request]) -> V2Requests {
        let mut names = V2Requests::default();
        for (index, (method, path, flags)) in (1..).zip(requests) {
            let field = |number: u8, text: &str| {
                [&[number << 3 | 2, u8::try_from(text.len()).unwrap()][..], text.as_bytes()].concat()
            };
            names.apply(index, &[field(2, method), field(3, path), flags.to_vec()].concat());
        }
        names
    }

    fn any_left(requests: &V2Requests, committed: u64) -> bool {
        !V2OnDisk::new(None, &requests.clone().into_changes(committed)).names.is_empty()
    }

    #[test]
    fn requests_are_applied_to_the_names_in_the_snapshot() {
        let snapshot = scan_snapshot(
            br#"{"Root":{"Path":"/","Children":{"1":{"Path":"/1","Children":{
                "d":{"Path":"/1/d","Children":{"_h":{"Path":"/1/d/_h","Children":null}}},
                "k&":{"Path":"/1/k\u0026","Value":"{\"Path\":\"/1/value\",\"Children\":{}}","Children":null}}},
                "2":{"Path":"/2","Children":{"enabled":{"Path":"/2/enabled","Children":null},
                "users":{"Path":"/2/users","Children":{"u":{"Path":"/2/users/u","Children":null}}}}}}}}"#,
        );
        let cases: [(&[Request], &str); 6] = [
            (&[("PUT", "/2/roles/", DIRECTORY), ("PUT", "/0/version", PLAIN)], "/d, /k&, user u, /d/_h"),
            (&[("DELETE", "/1/d", PLAIN), ("DELETE", "/1/k&", PLAIN)], "/d, user u, /d/_h"),
            (&[("PUT", "/1/d", PLAIN), ("DELETE", "/1/d", PLAIN)], "/d, /k&, user u, /d/_h"),
            (&[("DELETE", "/1/d", RECURSIVE), ("DELETE", "/2/users/u", PLAIN)], "/k&"),
            (&[("DELETE", "/1/d/_h", PLAIN), ("PUT", "/2/roles/r", PLAIN)], "/d, /k&, user u, role r"),
            (&[("PUT", "/1/_a/b/_c/d", PLAIN)], "/_a, /d, /k&, user u, /_a, /_a/b/_c, /d/_h"),
        ];
        for (requests, expected) in cases {
            let found = V2OnDisk::new(Some(&snapshot), &apply_requests(requests).into_changes(9));
            let names: Vec<String> = found.names.iter().chain(&found.hidden).map(ToString::to_string).collect();
            assert_eq!(names.join(", "), expected, "{requests:?}");
        }
    }

    #[test]
    fn only_a_deletion_that_cannot_fail_removes_a_key() {
        let cases: [(&[Request], bool); 11] = [
            (&[("PUT", "/1/a", PLAIN), ("DELETE", "/1/a", PLAIN)], false),
            (&[("DELETE", "/1/a", PLAIN)], false),
            (&[("PUT", "/1/a/b", PLAIN), ("DELETE", "/1/a", RECURSIVE)], false),
            (&[("PUT", "/1/a", PLAIN), ("DELETE", "/1/a", PLAIN), ("PUT", "/1/a", PLAIN)], true),
            (&[("PUT", "/1/a", PLAIN), ("PUT", "/1/b", PLAIN), ("DELETE", "/1/a", PLAIN)], true),
            (&[("PUT", "/1/a/b", PLAIN), ("DELETE", "/1/a/b", PLAIN)], true),
            (&[("PUT", "/1/a", DIRECTORY), ("DELETE", "/1/a", PLAIN)], true),
            (&[("POST", "/1/a", PLAIN), ("DELETE", "/1/a", PLAIN)], true),
            (&[("POST", "/1", PLAIN), ("DELETE", "/1", RECURSIVE)], true),
            (&[("PUT", "/1/a", PLAIN), ("DELETE", "/1/a", IF_VALUE)], true),
            (&[("PUT", "/1/a", PLAIN), ("DELETE", "/1/a", IF_INDEX)], true),
        ];
        for (requests, left) in cases {
            assert_eq!(any_left(&apply_requests(requests), 9), left, "{requests:?}");
        }
    }

    #[test]
    fn a_deletion_that_was_not_committed_does_not_count() {
        let mut names = apply_requests(&[("PUT", "/1/a", PLAIN), ("DELETE", "/1/a", PLAIN)]);
        assert!(any_left(&names, 1));
        names.truncate(3);
        assert!(!any_left(&names, 9));
        names.truncate(2);
        assert!(any_left(&names, 9));
    }
}
