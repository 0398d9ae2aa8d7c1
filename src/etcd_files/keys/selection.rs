//! Selects keys: all, those below a prefix, or those of a Kubernetes namespace.

use serde::{Deserialize, Serialize};

use crate::base::key_pages::KeyRange;
use crate::base::printable::unescape_key;

/// Keys and prefixes are in the form of `escape_key`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Selection {
    pub prefix: Option<String>,
    /// A Kubernetes namespace. Its objects have no common prefix.
    pub namespace: Option<String>,
    /// Only this key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
}

impl Selection {
    pub fn contains(&self, key: &[u8]) -> bool {
        self.prefix.as_ref().is_none_or(|prefix| key.starts_with(&unescape_key(prefix)))
            && self.key.as_ref().is_none_or(|only| *key == *unescape_key(only))
            && self.namespace.as_ref().is_none_or(|name| {
                key.strip_prefix(NAMESPACES_PREFIX) == Some(name.as_bytes())
                    || parse_namespace(key) == Some(name.as_bytes())
            })
    }

    /// The range that contains all selected keys.
    pub fn range(&self) -> KeyRange {
        if let Some(key) = &self.key {
            return KeyRange::of_key(&unescape_key(key));
        }
        let prefix = match (&self.prefix, &self.namespace) {
            (Some(prefix), None) => prefix.as_str(),
            (Some(prefix), Some(_)) if prefix.starts_with(REGISTRY_PREFIX) => prefix,
            (_, Some(_)) => REGISTRY_PREFIX,
            (None, None) => "",
        };
        KeyRange::with_prefix(&unescape_key(prefix))
    }

    /// The range from a selected key to the end of the selected keys that directly follow it.
    pub fn range_from(&self, key: &[u8]) -> KeyRange {
        let whole = self.range();
        let own = match (&self.namespace, parse_kind_prefix(key)) {
            (None, _) => return KeyRange { from: key.to_vec(), ..whole },
            (Some(namespace), Some(kind)) => KeyRange::with_prefix(&[kind, namespace.as_bytes(), b"/"].concat()),
            (Some(_), None) => KeyRange::of_key(key),
        };
        KeyRange { from: key.to_vec(), below: own.below.min(whole.below) }
    }

    /// Where the next selected key can be at the earliest, if `key` is an object of another namespace.
    pub fn skip_from(&self, key: &[u8]) -> Option<Vec<u8>> {
        let namespace = self.namespace.as_ref()?.as_bytes();
        let kind = parse_kind_prefix(key)?;
        // `/registry/services/specs/NAME` would be a key of the namespace `specs`.
        if parse_namespace(&[kind, b"name"].concat()) == Some(namespace) {
            return None;
        }

        let own = [kind, namespace, b"/"].concat();
        if key.starts_with(&own) {
            return None;
        }
        Some(if key < own.as_slice() { own } else { KeyRange::with_prefix(kind).below })
    }
}

const REGISTRY_PREFIX: &str = "/registry/";
const NAMESPACES_PREFIX: &[u8] = b"/registry/namespaces/";

/// The namespace in the key of a Kubernetes object, `/registry/KIND/NAMESPACE/OBJECT`. KIND has two parts for services and for kinds with a group,
/// whose name has a dot.
pub fn parse_namespace(key: &[u8]) -> Option<&[u8]> {
    let rest = key.strip_prefix(REGISTRY_PREFIX.as_bytes())?;
    let parts: Vec<&[u8]> = rest.split(|byte| *byte == b'/').collect();
    match parts.as_slice() {
        [b"services", _, name, _] => Some(name),
        [group, _, name, _] if group.contains(&b'.') => Some(name),
        [kind, name, _] if !kind.contains(&b'.') => Some(name),
        _ => None,
    }
}

/// The part of a key before its namespace, if all keys with that prefix have their namespace in the same place.
fn parse_kind_prefix(key: &[u8]) -> Option<&[u8]> {
    let namespace = parse_namespace(key).filter(|_| !key.starts_with(NAMESPACES_PREFIX))?;
    let before_name = key.iter().rposition(|byte| *byte == b'/')?;
    let prefix = &key[..before_name - namespace.len()];
    (prefix != b"/registry/services/").then_some(prefix)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// All keys of up to four such parts, sorted.
    fn list_registry_keys() -> Vec<Vec<u8>> {
        let mut keys = vec!["/registry".to_owned()];
        for _ in 0..4 {
            let parts = ["a.b", "namespaces", "pods", "services", "shop", "shop-2", "specs"];
            keys.extend(keys.clone().iter().flat_map(|key| parts.map(|part| format!("{key}/{part}"))));
        }
        keys.sort();
        keys.dedup();
        keys.into_iter().map(String::into_bytes).collect()
    }

    #[test]
    fn skipping_other_namespaces_leaves_out_no_selected_key() {
        let keys = list_registry_keys();
        for namespace in ["shop", "specs", "namespaces"] {
            let selection = Selection { namespace: Some(namespace.to_owned()), ..Selection::default() };
            let selected: Vec<&Vec<u8>> = keys.iter().filter(|key| selection.contains(key)).collect();

            for key in &keys {
                let Some(next) = selection.skip_from(key) else { continue };
                assert!(
                    *key < next && !selected.iter().any(|own| *own >= key && **own < next),
                    "{}",
                    key.escape_ascii()
                );
            }
            for key in selected {
                let range = selection.range_from(key);
                assert!(range.from == *key && range.below > *key, "{}", key.escape_ascii());
            }
        }

        let shop = Selection { namespace: Some("shop".to_owned()), ..Selection::default() };
        assert_eq!(shop.skip_from(b"/registry/pods/a/web").unwrap(), b"/registry/pods/shop/");
        assert_eq!(shop.skip_from(b"/registry/services/specs/team/web").unwrap(), b"/registry/services/specs0");
        assert_eq!(shop.range_from(b"/registry/a.b/jobs/shop/web").below, b"/registry/a.b/jobs/shop0");
        assert_eq!(shop.range_from(b"/registry/namespaces/shop").below, b"/registry/namespaces/shop\0");
    }

    #[test]
    fn a_namespace_is_found_in_every_kind_of_object() {
        let shop = Selection { namespace: Some("shop".to_owned()), ..Selection::default() };
        for key in [
            "/registry/namespaces/shop",
            "/registry/pods/shop/web-1",
            "/registry/services/specs/shop/web",
            "/registry/services/endpoints/shop/web",
            "/registry/stable.example.com/crontabs/shop/nightly",
        ] {
            assert!(shop.contains(key.as_bytes()), "{key}");
        }
        for key in [
            "/registry/namespaces/shopping",
            "/registry/pods/other/shop",
            "/registry/clusterroles/shop",
            "/registry/stable.example.com/shop/nightly",
            "/registry/services/specs/other/shop",
            "/shop/pods/shop/web",
        ] {
            assert!(!shop.contains(key.as_bytes()), "{key}");
        }
    }

    #[test]
    fn a_key_that_is_not_utf8_is_named_as_it_is_shown() {
        let below = |prefix: &str| Selection { prefix: Some(prefix.to_owned()), ..Selection::default() };
        assert!(below("\\xff").contains(b"\xff\xff") && !below("\\xff").contains(b"\\xff"));
        assert_eq!(below("\\xff\\xff").range(), KeyRange { from: b"\xff\xff".to_vec(), below: Vec::new() });
        assert_eq!(below("a\\xff").range(), KeyRange { from: b"a\xff".to_vec(), below: b"b".to_vec() });
        let one = Selection { key: Some("a\\xfe".to_owned()), ..Selection::default() };
        assert!(one.contains(b"a\xfe") && !one.contains(b"a\\xfe"));
        assert_eq!(one.range(), KeyRange { from: b"a\xfe".to_vec(), below: b"a\xfe\0".to_vec() });
    }

    #[test]
    fn a_range_contains_all_selected_keys() {
        let range = |prefix: Option<&str>, namespace: Option<&str>, key: Option<&str>| {
            let selection = Selection {
                prefix: prefix.map(str::to_owned),
                namespace: namespace.map(str::to_owned),
                key: key.map(str::to_owned),
            };
            let KeyRange { from, below } = selection.range();
            (String::from_utf8(from).unwrap(), String::from_utf8(below).unwrap())
        };
        let pair = |begin: &str, end: &str| (begin.to_owned(), end.to_owned());
        assert_eq!(range(None, None, None), pair("", ""));
        assert_eq!(range(Some("/app/"), None, None), pair("/app/", "/app0"));
        assert_eq!(range(None, Some("shop"), None), pair("/registry/", "/registry0"));
        assert_eq!(range(Some("/registry/pods/"), Some("shop"), None), pair("/registry/pods/", "/registry/pods0"));
        assert_eq!(range(Some("/"), Some("shop"), None), pair("/registry/", "/registry0"));
        assert_eq!(range(None, None, Some("/a")), pair("/a", "/a\0"));
    }
}
