//! Selects keys: all, those below a prefix, or those of a Kubernetes namespace.

use serde::{Deserialize, Serialize};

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

    /// The range that contains all selected keys: from the first on, below the second. If the second one is empty, the range has no end.
    pub fn range(&self) -> (Vec<u8>, Vec<u8>) {
        if let Some(key) = &self.key {
            let key = unescape_key(key).into_owned();
            let end = [key.as_slice(), b"\0"].concat();
            return (key, end);
        }
        let begin = match (&self.prefix, &self.namespace) {
            (Some(prefix), None) => prefix.as_str(),
            (Some(prefix), Some(_)) if prefix.starts_with(REGISTRY_PREFIX) => prefix,
            (_, Some(_)) => REGISTRY_PREFIX,
            (None, None) => "",
        };
        let begin = unescape_key(begin).into_owned();
        let mut end = begin.clone();
        // Nothing comes after 0xff, so the byte before it is raised.
        while end.last() == Some(&u8::MAX) {
            end.pop();
        }
        if let Some(last) = end.last_mut() {
            *last += 1;
        }
        (begin, end)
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

#[cfg(test)]
mod tests {
    use super::*;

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
        assert_eq!(below("\\xff\\xff").range(), (b"\xff\xff".to_vec(), Vec::new()));
        assert_eq!(below("a\\xff").range(), (b"a\xff".to_vec(), b"b".to_vec()));
        let one = Selection { key: Some("a\\xfe".to_owned()), ..Selection::default() };
        assert!(one.contains(b"a\xfe") && !one.contains(b"a\\xfe"));
        assert_eq!(one.range(), (b"a\xfe".to_vec(), b"a\xfe\0".to_vec()));
    }

    #[test]
    fn a_range_contains_all_selected_keys() {
        let range = |prefix: Option<&str>, namespace: Option<&str>, key: Option<&str>| {
            let selection = Selection {
                prefix: prefix.map(str::to_owned),
                namespace: namespace.map(str::to_owned),
                key: key.map(str::to_owned),
            };
            let (begin, end) = selection.range();
            (String::from_utf8(begin).unwrap(), String::from_utf8(end).unwrap())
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
