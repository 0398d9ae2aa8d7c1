//! Decides which keys are related, and describes a set of keys.

use crate::base::printable::escape_invalid_utf8;
use crate::etcd_files::keys::parse_namespace;
use crate::etcd_files::kubernetes::REGISTRY;

/// The narrowest description that covers all keys of a row. It may cover other keys too.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Scope {
    Key(Vec<u8>),
    Prefix(Vec<u8>),
    Namespace(String),
}

/// What the keys of a row have in common.
pub(super) struct Extent {
    prefix: Vec<u8>,
    /// `None`: the keys are in several groups.
    group: Option<Group>,
}

impl Extent {
    pub(super) fn of(key: &[u8]) -> Self {
        Self { prefix: key.to_vec(), group: Some(Group::of(key)) }
    }

    pub(super) fn add(&mut self, key: &[u8]) {
        keep_common(&mut self.prefix, key);
        self.group = self.group.take().filter(|group| *group == Group::of(key));
    }

    pub(super) fn scope(&self, keys: u64) -> Scope {
        let is_of_one_resource = parse_namespace(&[self.prefix.as_slice(), b"x"].concat()).is_some();
        match &self.group {
            _ if keys == 1 => Scope::Key(self.prefix.clone()),
            Some(Group::Namespace(name)) if !is_of_one_resource => Scope::Namespace(escape_invalid_utf8(name)),
            _ => {
                // The prefix may end within a character.
                let partial = std::str::from_utf8(&self.prefix).err().filter(|error| error.error_len().is_none());
                Scope::Prefix(self.prefix[..partial.map_or(self.prefix.len(), |error| error.valid_up_to())].to_vec())
            }
        }
    }
}

/// Keys whose changes may belong to the same burst.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) enum Group {
    Namespace(Vec<u8>),
    Prefix(Vec<u8>),
}

impl Group {
    pub(super) fn of(key: &[u8]) -> Self {
        if let Some(name) = namespace_named(key).or_else(|| parse_namespace(key)) {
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
