//! Follows the requests of the v2 API in a WAL, to tell whether they may have left keys.
//!
//! The WAL has requests, but not their results. Only top-level names are followed, and a name counts as gone only after a deletion that
//! cannot have failed.

use std::collections::BTreeMap;

use super::message::OldRequest;

/// The top-level names that requests have written.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct V2Names(BTreeMap<Vec<u8>, V2Name>);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct V2Name {
    /// Only a recursive deletion is certain to remove it.
    may_be_directory: bool,
    /// The index of the entry that removed it.
    deleted_at: Option<u64>,
}

impl V2Names {
    /// Applies an entry, if it changes a client's key (`/1/…`) and not an internal one (`/0/…`).
    pub(super) fn apply(&mut self, index: u64, data: &[u8]) {
        let wrapped = OldRequest::within(data).ok().flatten();
        // A bare request can also be parsed as a wrapped one with an empty path.
        let Some(request) = wrapped.filter(|request| !request.path.is_empty()).or_else(|| OldRequest::read(data))
        else {
            return;
        };
        let mut parts = request.path.split(|byte| *byte == b'/').filter(|part| !part.is_empty());
        if parts.next() != Some(b"1".as_slice()) {
            return;
        }
        let (name, is_nested) = (parts.next().unwrap_or_default(), parts.next().is_some());
        match request.method {
            b"PUT" | b"POST" => {
                let known = self.0.entry(name.to_vec()).or_default();
                known.may_be_directory |= is_nested || request.directory || request.method == b"POST";
                known.deleted_at = None;
            }
            b"DELETE" if !is_nested && !request.conditional && !name.is_empty() => {
                if let Some(known) = self.0.get_mut(name).filter(|known| request.recursive || !known.may_be_directory) {
                    known.deleted_at = known.deleted_at.or(Some(index));
                }
            }
            _ => {}
        }
    }

    /// Forgets the deletions from this index on, because a new leader has replaced their entries.
    pub(super) fn truncate(&mut self, index: u64) {
        for name in self.0.values_mut() {
            name.deleted_at = name.deleted_at.filter(|at| *at < index);
        }
    }

    /// Whether a key may be left. Deletions count only up to the `committed` index.
    pub(super) fn any_left(&self, committed: u64) -> bool {
        self.0.values().any(|name| name.deleted_at.is_none_or(|at| at > committed))
    }
}

#[cfg(test)]
mod tests {
    use super::V2Names;

    const DIRECTORY: &[u8] = &[5 << 3, 1];
    const RECURSIVE: &[u8] = &[12 << 3, 1];
    const IF_VALUE: &[u8] = &[6 << 3 | 2, 1, b'x'];
    const IF_INDEX: &[u8] = &[7 << 3, 9];
    /// etcd writes these fields even if they are not set.
    const PLAIN: &[u8] = &[5 << 3, 0, 6 << 3 | 2, 0, 7 << 3, 0, 12 << 3, 0];

    type Request = (&'static str, &'static str, &'static [u8]);

    fn after(requests: &[Request]) -> V2Names {
        let mut names = V2Names::default();
        for (index, (method, path, flags)) in (1..).zip(requests) {
            let field = |number: u8, text: &str| {
                [&[number << 3 | 2, u8::try_from(text.len()).unwrap()][..], text.as_bytes()].concat()
            };
            names.apply(index, &[field(2, method), field(3, path), flags.to_vec()].concat());
        }
        names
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
            assert_eq!(after(requests).any_left(9), left, "{requests:?}");
        }
    }

    #[test]
    fn a_deletion_that_was_not_committed_does_not_count() {
        let mut names = after(&[("PUT", "/1/a", PLAIN), ("DELETE", "/1/a", PLAIN)]);
        assert!(names.any_left(1));
        names.truncate(3);
        assert!(!names.any_left(9));
        names.truncate(2);
        assert!(names.any_left(9));
    }
}
