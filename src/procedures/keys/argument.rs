//! Interprets the keys and prefixes that an operator gives.
//!
//! `\x09` is either four characters, as in JSON output, or a tab, as in text output. Scripts pass back both forms.

use std::borrow::Cow;

use super::lookup::Among;
use crate::base::printable::{escape_key, unescape_key, unescape_non_ascii};
use crate::etcd_files::Damage;
use crate::etcd_files::keys::{DatabasePart, Keys, Selection};

/// The keys that the arguments mean.
#[derive(Clone, Debug)]
pub struct Resolved {
    pub selection: Selection,
    /// Set if the other reading also matches a key.
    pub warning: Option<String>,
}

/// Uses the literal reading if it matches a key in one of the sources, and otherwise the escapes. `escaped` rules out
/// the literal reading. The sources are read only if the readings differ.
pub fn resolve(given: &Selection, escaped: bool, sources: &[&DatabasePart], among: Among) -> Result<Resolved, Damage> {
    let literal = read_as(given, unescape_non_ascii);
    let decoded = read_as(given, unescape_key);
    if escaped || literal == decoded || !matches_key(&literal, sources, among)? {
        return Ok(Resolved { selection: decoded, warning: None });
    }
    let text = given.key.as_deref().or(given.prefix.as_deref()).unwrap_or_default();
    let warning = matches_key(&decoded, sources, among)?
        .then(|| format!("{text} is read literally. With --escaped, it selects other keys."));
    Ok(Resolved { selection: literal, warning })
}

fn read_as(given: &Selection, decode: fn(&str) -> Cow<'_, [u8]>) -> Selection {
    let read = |text: &str| escape_key(&decode(text));
    Selection {
        prefix: given.prefix.as_deref().map(read),
        namespace: given.namespace.clone(),
        key: given.key.as_deref().map(read),
    }
}

fn matches_key(selection: &Selection, sources: &[&DatabasePart], among: Among) -> Result<bool, Damage> {
    for source in sources {
        for known in Keys::read(*source, selection)? {
            if known?.latest.is_some() || among == Among::History {
                return Ok(true);
            }
        }
    }
    Ok(false)
}
