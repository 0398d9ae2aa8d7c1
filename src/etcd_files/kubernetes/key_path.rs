//! The parts of the key under which kube-apiserver stores an object.

/// The prefix of all keys of kube-apiserver.
pub const REGISTRY: &str = "/registry/";

/// The resources that are not stored under their own name, each with its path.
const IRREGULAR: [(&str, &str); 6] = [
    ("services", "services/specs"),
    ("endpoints", "services/endpoints"),
    ("nodes", "minions"),
    ("replicationcontrollers", "controllers"),
    ("ingresses", "ingress"),
    ("podsecuritypolicies", "podsecuritypolicy"),
];

/// `/registry/[GROUP/]RESOURCE/[NAMESPACE/]NAME`
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct KeyPath<'k> {
    /// The API group of a custom resource, CRD or APIService. The keys of other resources have none.
    pub group: Option<&'k str>,
    /// The plural that kubectl uses, such as `nodes` for `/registry/minions/`.
    pub resource: &'k str,
    pub namespace: Option<&'k str>,
    pub name: &'k str,
}

impl<'k> KeyPath<'k> {
    pub fn parse(key: &'k [u8]) -> Option<Self> {
        let path = std::str::from_utf8(key).ok()?.strip_prefix(REGISTRY)?;
        if path.split('/').any(str::is_empty) {
            return None;
        }
        let irregular = IRREGULAR
            .iter()
            .find_map(|(resource, stored)| Some((*resource, path.strip_prefix(*stored)?.strip_prefix('/')?)));
        let (group, (resource, rest)) = match (irregular, path.split_once('/')?) {
            (None, (group, rest)) if group.contains('.') => (Some(group), rest.split_once('/')?),
            (Some(found), _) | (None, found) => (None, found),
        };
        let (namespace, name) = rest.split_once('/').map_or((None, rest), |(namespace, name)| (Some(namespace), name));
        (!name.contains('/')).then_some(Self { group, resource, namespace, name })
    }

    /// The key of this object.
    pub fn key(&self) -> String {
        let irregular = IRREGULAR.iter().find(|(resource, _)| self.group.is_none() && *resource == self.resource);
        let resource = irregular.map_or(self.resource, |(_, stored)| *stored);
        let parts: Vec<&str> =
            [self.group, Some(resource), self.namespace, Some(self.name)].into_iter().flatten().collect();
        format!("{REGISTRY}{}", parts.join("/"))
    }

    /// The resource as kubectl takes it: `secrets`, `widgets.example.com`.
    pub fn qualified_resource(&self) -> String {
        match self.group {
            Some(group) => format!("{}.{group}", self.resource),
            None => self.resource.to_owned(),
        }
    }
}
