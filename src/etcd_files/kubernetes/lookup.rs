//! Finds the key of an object that is named as in kubectl, or by a wrong key.

use super::key_path::KeyPath;

/// kubectl's short names of common resources.
const SHORT_NAMES: [(&str, &str); 19] = [
    ("cj", "cronjobs"),
    ("cm", "configmaps"),
    ("crd", "customresourcedefinitions"),
    ("deploy", "deployments"),
    ("ds", "daemonsets"),
    ("ep", "endpoints"),
    ("hpa", "horizontalpodautoscalers"),
    ("ing", "ingresses"),
    ("netpol", "networkpolicies"),
    ("no", "nodes"),
    ("ns", "namespaces"),
    ("pdb", "poddisruptionbudgets"),
    ("po", "pods"),
    ("pv", "persistentvolumes"),
    ("pvc", "persistentvolumeclaims"),
    ("rs", "replicasets"),
    ("sa", "serviceaccounts"),
    ("sts", "statefulsets"),
    ("svc", "services"),
];
/// The most edits that still count as a typo in a name.
const MAX_TYPOS: usize = 2;

/// How well a key fits, best first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Likeness {
    /// The object that was named.
    Same,
    /// The same, but a custom resource. Like kubectl, etcdops prefers a built-in resource of that name.
    SameCustom,
    OtherNamespace,
    OtherResource,
    /// The name differs by this number of edits.
    Typo(usize),
}

/// An object as the operator named it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ObjectName<'n> {
    /// In lower case: a kind, a plural or a short name.
    resource: String,
    group: Option<&'n str>,
    namespace: &'n str,
    name: &'n str,
}

impl<'n> ObjectName<'n> {
    /// Reads `TYPE[.GROUP]/NAME`. The namespace is `default` unless one is given.
    pub fn parse(text: &'n str, namespace: Option<&'n str>) -> Option<Self> {
        let (resource, name) = text.split_once('/')?;
        let (resource, group) = resource.split_once('.').map_or((resource, None), |(first, rest)| (first, Some(rest)));
        let is_valid = !resource.is_empty() && !name.is_empty() && !name.contains('/');
        is_valid.then(|| Self::of(KeyPath { group, resource, namespace, name }))
    }

    /// The object that this key seems to stand for.
    pub fn of(path: KeyPath<'n>) -> Self {
        let namespace = path.namespace.unwrap_or("default");
        Self { resource: path.resource.to_lowercase(), group: path.group, namespace, name: path.name }
    }

    /// `None`: the key is not worth suggesting.
    pub fn rate_likeness(&self, path: KeyPath<'_>) -> Option<Likeness> {
        let same_namespace = path.namespace.is_none_or(|namespace| namespace == self.namespace);
        match (path.name == self.name, self.is_resource_of(path), same_namespace) {
            (true, true, true) if path.group.is_none() => Some(Likeness::Same),
            (true, true, true) => Some(Likeness::SameCustom),
            (true, true, false) => Some(Likeness::OtherNamespace),
            (true, false, true) => Some(Likeness::OtherResource),
            (false, true, true) if path.name.len().abs_diff(self.name.len()) <= MAX_TYPOS => {
                let edits = strsim::osa_distance(path.name, self.name);
                (edits <= MAX_TYPOS.min(self.name.len() / 3)).then_some(Likeness::Typo(edits))
            }
            _ => None,
        }
    }

    fn is_resource_of(&self, path: KeyPath<'_>) -> bool {
        let same_group = match (self.group, path.group) {
            (None, _) => true,
            (Some(given), Some(stored)) => given == stored,
            // The keys of built-in resources omit their group, such as `apps` or `networking.k8s.io`.
            (Some(given), None) => !given.contains('.') || given.ends_with(".k8s.io"),
        };
        let given = self.resource.as_str();
        same_group
            && (matches!(path.resource.strip_prefix(given), Some("" | "s" | "es"))
                || given.strip_suffix('y').is_some_and(|stem| path.resource.strip_prefix(stem) == Some("ies"))
                || SHORT_NAMES.iter().any(|(short, plural)| *short == given && *plural == path.resource))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn path(key: &str) -> KeyPath<'_> {
        KeyPath::parse(key.as_bytes()).unwrap()
    }

    #[test]
    fn a_name_as_in_kubectl_is_compared_with_keys() {
        for (text, key, expected) in [
            ("configmap/conf", "configmaps/shop/conf", Some(Likeness::Same)),
            ("ConfigMap/conf", "configmaps/shop/conf", Some(Likeness::Same)),
            ("svc/web", "services/specs/shop/web", Some(Likeness::Same)),
            ("ingress/web", "ingress/shop/web", Some(Likeness::Same)),
            ("networkpolicy/web", "networkpolicies/shop/web", Some(Likeness::Same)),
            ("deployment.apps/web", "deployments/shop/web", Some(Likeness::Same)),
            ("node/a", "minions/a", Some(Likeness::Same)),
            ("widget/pg", "example.com/widgets/shop/pg", Some(Likeness::SameCustom)),
            ("widgets.example.com/pg", "example.com/widgets/shop/pg", Some(Likeness::SameCustom)),
            ("widgets.example.org/pg", "example.com/widgets/shop/pg", Some(Likeness::OtherResource)),
            ("service.serving.example.com/web", "services/specs/shop/web", Some(Likeness::OtherResource)),
            ("pod/web", "podtemplates/shop/web", Some(Likeness::OtherResource)),
            ("cm/conf", "configmaps/other/conf", Some(Likeness::OtherNamespace)),
            ("cm/cnof", "configmaps/shop/conf", Some(Likeness::Typo(1))),
            ("cm/a", "configmaps/shop/b", None),
            ("cm/conf", "secrets/other/conf", None),
        ] {
            let name = ObjectName::parse(text, Some("shop")).unwrap();
            assert_eq!(name.rate_likeness(path(&format!("/registry/{key}"))), expected, "{text}");
        }
        for text in ["conf", "/conf", "cm/", "cm/shop/conf"] {
            assert_eq!(ObjectName::parse(text, None), None, "{text}");
        }
    }

    #[test]
    fn a_guessed_key_names_the_same_object() {
        for (guess, key) in [("services/shop/a", "services/specs/shop/a"), ("nodes/a", "minions/a")] {
            let (guess, key) = (format!("/registry/{guess}"), format!("/registry/{key}"));
            assert_eq!(ObjectName::of(path(&guess)).rate_likeness(path(&key)), Some(Likeness::Same));
        }
    }
}
