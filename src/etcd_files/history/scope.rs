//! Decides which keys are related, and how a command selects them.

use crate::base::printable::visible_bytes;
use crate::etcd_files::keys::{Selection, namespace_of};
use crate::etcd_files::kubernetes::REGISTRY;

/// The narrowest selection that has all keys of a burst. Bytes that are not UTF-8 are written as `\xff`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Scope {
    Key(String),
    Prefix(String),
    Namespace(String),
}

impl Scope {
    /// The prefix, without a partial character at its end.
    pub(super) fn prefix(bytes: &[u8]) -> Self {
        let partial = std::str::from_utf8(bytes).err().filter(|error| error.error_len().is_none());
        Self::Prefix(visible_bytes(&bytes[..partial.map_or(bytes.len(), |error| error.valid_up_to())]))
    }

    /// The keys of this scope that are also in `outer`, the selection of the search.
    pub fn within(&self, outer: &Selection) -> Selection {
        match self {
            Self::Key(key) => Selection { key: Some(key.clone()), ..Selection::default() },
            Self::Prefix(prefix) => Selection { prefix: Some(prefix.clone()), ..outer.clone() },
            Self::Namespace(name) => Selection { namespace: Some(name.clone()), ..outer.clone() },
        }
    }
}

/// Keys whose changes may belong to the same burst.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Group {
    Namespace(Vec<u8>),
    Prefix(Vec<u8>),
    /// The keys of the sweep at this revision.
    Sweep(u64),
}

impl Group {
    pub(super) fn of(key: &[u8]) -> Self {
        if let Some(name) = namespace_named(key).or_else(|| namespace_of(key)) {
            return Self::Namespace(name.to_vec());
        }
        if key.starts_with(REGISTRY.as_bytes()) {
            return Self::Prefix(directory(key).to_vec());
        }
        let mut slashes = (1..key.len()).filter(|at| key[*at] == b'/');
        let end = match (slashes.next(), slashes.next()) {
            // A second segment with a digit is probably an ID, as in `/users/17/name`.
            (Some(first), Some(second)) if !key[first..second].iter().any(u8::is_ascii_digit) => second + 1,
            (Some(first), _) => first + 1,
            // The first word of a key without a path.
            (None, _) => (1..key.len()).find(|at| !key[*at].is_ascii_alphabetic()).unwrap_or(key.len()),
        };
        Self::Prefix(key[..end].to_vec())
    }
}

/// The name of the Namespace object with this key.
pub(super) fn namespace_named(key: &[u8]) -> Option<&[u8]> {
    key.strip_prefix(b"/registry/namespaces/").filter(|name| !name.is_empty() && !name.contains(&b'/'))
}

/// The key up to its last slash.
pub(super) fn directory(key: &[u8]) -> &[u8] {
    &key[..key.iter().rposition(|byte| *byte == b'/').map_or(0, |at| at + 1)]
}

/// Shortens `prefix` to the part that `key` shares.
pub(super) fn keep_common(prefix: &mut Vec<u8>, key: &[u8]) {
    let common = prefix.iter().zip(key).take_while(|(one, other)| one == other).count();
    prefix.truncate(common);
}
