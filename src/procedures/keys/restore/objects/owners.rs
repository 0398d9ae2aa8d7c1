//! The owners of the objects that a restore writes. Objects that own nothing take no memory.

use std::collections::HashMap;

use crate::etcd_files::kubernetes::{KeyPath, Object, Value};
use crate::procedures::keys::role::{Role, is_derived};

/// The limit on tracked owners and volumes.
pub(super) const MAX_TRACKED: usize = 100_000;
/// The depth at which a cycle of owners ends.
const MAX_DEPTH: u8 = 16;

#[derive(Clone, Debug, Default)]
pub(super) struct Owner {
    pub(super) uid: String,
    kind: String,
    /// The namespace of its dependents.
    namespace: Option<String>,
    /// `None`: it is not in the backup.
    pub(super) key: Option<Vec<u8>>,
    pub(super) state: State,
    /// The key of an object that has no other owner.
    pub(super) dependent: Option<Vec<u8>>,
    /// It has a dependent that Kubernetes cannot recreate.
    pub(super) is_vital: bool,
    /// It is new, and its metadata is unreadable.
    pub(super) is_encrypted: bool,
    /// The UIDs of its own owners, if it is new.
    parents: Vec<String>,
    pub(super) depth: u8,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum State {
    /// The cluster has it, or has not been queried.
    #[default]
    Live,
    /// The restore creates it.
    New,
    Missing,
}

#[derive(Debug, Default)]
pub(super) struct Owners {
    pub(super) all: Vec<Owner>,
    by_uid: HashMap<String, usize>,
    by_name: HashMap<String, Vec<usize>>,
    /// There are more owners than the limit.
    pub(super) overflow: bool,
}

impl Owners {
    /// Records the owners of an object. A claim counts as the owner of a volume that is erased without it.
    pub(super) fn add_dependent(&mut self, key: &[u8], object: &Object) {
        let references = &object.metadata.owner_references;
        for reference in references {
            let namespace = object.metadata.namespace.clone();
            let Some(owner) = self.track(&reference.uid, &reference.kind, &reference.name, namespace) else { continue };
            owner.is_vital |= !is_derived(key, true);
            if references.len() == 1 {
                owner.dependent.get_or_insert_with(|| key.to_vec());
            }
        }
        if let Some(claim) = object.find_claim_guarding_storage()
            && let Some(owner) = self.track(&claim.uid, "PersistentVolumeClaim", &claim.name, Some(claim.namespace))
        {
            owner.is_vital = true;
            owner.dependent = Some(key.to_vec());
        }
    }

    fn track(&mut self, uid: &str, kind: &str, name: &str, namespace: Option<String>) -> Option<&mut Owner> {
        if !self.by_uid.contains_key(uid) {
            if self.all.len() == MAX_TRACKED {
                self.overflow = true;
                return None;
            }
            self.by_uid.insert(uid.to_owned(), self.all.len());
            self.by_name.entry(name.to_owned()).or_default().push(self.all.len());
            self.all.push(Owner { uid: uid.to_owned(), kind: kind.to_owned(), namespace, ..Owner::default() });
        }
        self.all.get_mut(*self.by_uid.get(uid)?)
    }

    /// A quick test that needs no value.
    pub(super) fn may_include(&self, key: &[u8]) -> bool {
        KeyPath::parse(key).is_some_and(|path| self.by_name.contains_key(path.name))
    }

    /// The index of the owner that is stored under this key. An encrypted owner is recognized by kind and name.
    pub(super) fn identify(&self, key: &[u8], value: &Value) -> Option<usize> {
        match value {
            Value::Object(object) => self.by_uid.get(&object.metadata.uid).copied(),
            Value::Encrypted { .. } => {
                let path = KeyPath::parse(key)?;
                self.by_name.get(path.name)?.iter().copied().find(|index| {
                    let owner = &self.all[*index];
                    (path.namespace.is_none() || path.namespace == owner.namespace.as_deref())
                        && is_plural(path.resource, &owner.kind)
                })
            }
            Value::Other => None,
        }
    }

    /// Records that the restore creates this object.
    pub(super) fn add_new(&mut self, key: &[u8], value: &Value) {
        let Some(index) = self.identify(key, value) else { return };
        let owner = &mut self.all[index];
        owner.key = Some(key.to_vec());
        owner.state = State::New;
        match value {
            Value::Object(object) => owner.parents = parents_of(object),
            _ => owner.is_encrypted = true,
        }
    }

    /// Computes the depths, after all objects were added.
    pub(super) fn measure(&mut self) {
        for _ in 0..MAX_DEPTH {
            let depths: Vec<u8> = self.all.iter().map(|owner| self.depth_below(&owner.parents)).collect();
            if self.all.iter().zip(&depths).all(|(owner, depth)| owner.depth == *depth) {
                return;
            }
            for (owner, depth) in self.all.iter_mut().zip(depths) {
                owner.depth = depth;
            }
        }
    }

    /// 0 without owners, and otherwise one more than the deepest new owner. An untracked owner may be at any depth.
    pub(super) fn depth_below(&self, parents: &[String]) -> u8 {
        let depths = parents.iter().map(|uid| self.get(uid).map_or(MAX_DEPTH, |owner| owner.depth).min(MAX_DEPTH) + 1);
        depths.max().unwrap_or(0)
    }

    /// Whether this is an object that controllers create, and all its owners are missing or are such orphans too.
    pub(super) fn is_orphan(&self, key: &[u8], parents: &[String]) -> bool {
        let is_lost = |owner: &Owner| match (owner.state, &owner.key) {
            (State::Missing, _) => true,
            // A cycle of owners has the greatest depth.
            (State::New, Some(key)) if owner.depth < MAX_DEPTH => self.is_orphan(key, &owner.parents),
            _ => false,
        };
        is_derived(key, true) && !parents.is_empty() && parents.iter().all(|uid| self.get(uid).is_some_and(is_lost))
    }

    pub(super) fn get(&self, uid: &str) -> Option<&Owner> {
        self.all.get(*self.by_uid.get(uid)?)
    }

    /// The key of an owner in this state.
    pub(super) fn key_if(&self, uid: &str, state: State) -> Option<&[u8]> {
        self.get(uid).filter(|owner| owner.state == state)?.key.as_deref()
    }

    /// The keys of new custom resources that have both an owner and a dependent.
    pub(super) fn custom_in_between(&self) -> impl Iterator<Item = &[u8]> {
        let keys = self.all.iter().filter(|owner| owner.depth > 0).filter_map(|owner| owner.key.as_deref());
        keys.filter(|key| Role::of(key) == Role::Custom)
    }
}

/// The UIDs of an object's owners.
pub(super) fn parents_of(object: &Object) -> Vec<String> {
    object.metadata.owner_references.iter().map(|reference| reference.uid.clone()).collect()
}

/// Whether `resource` is the regular plural of `kind`.
fn is_plural(resource: &str, kind: &str) -> bool {
    let kind = kind.to_ascii_lowercase();
    let with_y = resource.strip_suffix("ies").is_some_and(|stem| kind.strip_suffix('y') == Some(stem));
    with_y || matches!(resource.strip_prefix(kind.as_str()), Some("" | "s" | "es"))
}
