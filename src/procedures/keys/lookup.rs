//! Finds the key that an operator means by a key or by `TYPE/NAME`.

use crate::base::printable::unescape_key;
use crate::etcd_files::Damage;
use crate::etcd_files::keys::{DatabaseEntry, DatabasePart, Keys, Selection, for_each_entry};
use crate::etcd_files::kubernetes::{KeyPath, Likeness, ObjectName, REGISTRY};

/// The most keys that are suggested.
const SUGGESTIONS: usize = 3;

/// The keys among which to search.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Among {
    /// The keys that exist at the last revision.
    Present,
    /// Deleted keys too.
    History,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Found {
    Key(Vec<u8>),
    /// The first few of several objects with that type and name.
    Ambiguous(Vec<Vec<u8>>),
    /// The most similar keys, if there are any.
    Missing(Vec<Vec<u8>>),
}

/// A key that exists is taken literally, unless a namespace is given. A wrong key is never replaced with a similar one.
pub fn find(source: &DatabasePart, text: &str, namespace: Option<&str>, among: Among) -> Result<Found, Damage> {
    let literal = unescape_key(text);
    if namespace.is_none() && exists(source, &literal, among)? {
        return Ok(Found::Key(literal.into_owned()));
    }
    let named = ObjectName::parse(text, namespace);
    let Some(meant) = named.clone().or_else(|| KeyPath::parse(text.as_bytes()).map(ObjectName::of)) else {
        return Ok(Found::Missing(Vec::new()));
    };
    Ok(match closest(source, &meant, among)? {
        Some((Likeness::Same | Likeness::SameCustom, mut keys)) if named.is_some() => {
            if keys.len() == 1 {
                Found::Key(keys.remove(0))
            } else {
                Found::Ambiguous(keys)
            }
        }
        other => Found::Missing(other.map_or_default(|(_, keys)| keys)),
    })
}

fn exists(source: &DatabasePart, key: &[u8], among: Among) -> Result<bool, Damage> {
    let mut found = false;
    for_each_entry(source, |DatabaseEntry { deleted, stored, .. }| {
        if stored.key == key {
            found = !deleted || among == Among::History;
        }
        Ok(())
    })?;
    Ok(found)
}

/// The first few of the keys that fit best, and how well they fit.
type Closest = (Likeness, Vec<Vec<u8>>);

fn closest(source: &DatabasePart, meant: &ObjectName<'_>, among: Among) -> Result<Option<Closest>, Damage> {
    let mut closest: Option<Closest> = None;
    for known in Keys::read(source, &Selection { prefix: Some(REGISTRY.to_owned()), ..Selection::default() })? {
        let known = known?;
        let path = KeyPath::parse(&known.key).filter(|_| known.latest.is_some() || among == Among::History);
        let Some(likeness) = path.and_then(|path| meant.rate_likeness(path)) else { continue };
        match &mut closest {
            Some((best, found)) if likeness == *best && found.len() < SUGGESTIONS => found.push(known.key),
            Some((best, _)) if likeness >= *best => {}
            _ => closest = Some((likeness, vec![known.key])),
        }
    }
    Ok(closest)
}
