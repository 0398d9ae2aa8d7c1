//! Decides when each object is written. Two races with kube-controller-manager determine the order.
//!
//! The garbage collector watches each resource separately, so it may see a dependent before its owner. It then checks that owner, and
//! deletes it if the owner's own owner is in its cache of deleted UIDs. The cache outlasts a restore. A dependent therefore waits if its
//! owner has an owner.
//!
//! A controller that sees an owner creates the missing dependents, such as an empty claim. Direct dependents therefore share the
//! transaction of their owner. Objects with data that must wait are first written without owner references, to reserve their names.

use super::super::handling::OnChange;
use super::super::list::Difference;
use super::owners::{Owners, State, parents_of};
use crate::base::printable::escape_key;
use crate::etcd_files::kubernetes::{Object, Value};
use crate::procedures::keys::role::{Role, built_in, is_default, is_derived};

// The stages. Each starts a new transaction.
const NAMESPACES: u8 = 0;
/// Controllers cannot create objects in a deleted namespace.
const DELETED_NAMESPACES: u8 = 1;
const DELETIONS: u8 = 2;
/// CRDs, and volumes that are safe without their claims.
const DEFINITIONS: u8 = 3;
/// Objects on which no controller acts.
const DATA: u8 = 4;
/// Owners with their direct dependents. Each further level of dependents is one stage later.
const OWNERS: u8 = 5;
const LAST: u8 = u8::MAX;

/// The seconds in which the controllers see a write.
const WATCH_SECONDS: u64 = 1;
/// The seconds in which every API server serves a new CRD.
const SERVE_SECONDS: u64 = 2;
/// The garbage collector discovers new resources every 30 seconds.
const DISCOVERY_SECONDS: u64 = 35;

/// The place of a write in the list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Position {
    stage: u8,
    /// The order within the stage.
    rank: u8,
    /// The key of the object that the write follows directly.
    after: Option<Vec<u8>>,
}

impl Position {
    fn at(stage: u8, rank: u8) -> Self {
        Self { stage, rank, after: None }
    }

    /// The bytes by which writes are sorted. The first byte is the stage.
    pub(super) fn sort_key(&self, key: &[u8]) -> Vec<u8> {
        let (first, second) = self.after.as_deref().map_or((key, &[][..]), |after| (after, key));
        [&[self.stage, self.rank][..], first, b"\0", second, b"\0"].concat()
    }
}

pub(super) struct Order<'a> {
    pub(super) owners: &'a Owners,
    /// The depth of the deepest custom resource. It may own any encrypted object.
    pub(super) custom_depth: u8,
    /// The garbage collector must discover a new CRD before its objects are written.
    pub(super) needs_discovery: bool,
    pub(super) is_undo: bool,
}

impl Order<'_> {
    /// The seconds to wait between the last write of one stage and the first write of a later stage.
    pub(super) fn wait(&self, previous: u8, next: u8) -> u64 {
        match previous {
            DELETED_NAMESPACES if self.is_undo => WATCH_SECONDS,
            DEFINITIONS if self.needs_discovery => DISCOVERY_SECONDS,
            DEFINITIONS => SERVE_SECONDS,
            OWNERS.. if next != LAST => WATCH_SECONDS,
            _ => 0,
        }
    }

    /// The writes for one difference. `value` is the value to write.
    pub(super) fn place(&self, mut difference: Difference, value: &Value) -> Vec<(Position, Difference)> {
        let role = Role::of(&difference.key);
        if difference.value.is_none() {
            // A volume that outlasts its claim may be erased.
            if role == Role::Volume {
                difference.object.on_change = OnChange::Stop;
            }
            return vec![(deletion(role), difference)];
        }
        difference.object.on_change = self.on_change(&difference, value);
        let position = match value {
            Value::Object(object) => return self.place_object(difference, object),
            _ if role == Role::Namespace => Position::at(NAMESPACES, 0),
            Value::Other => Position::at(DATA, 1),
            Value::Encrypted { .. } => {
                difference.object.verify = !is_derived(&difference.key, true);
                self.encrypted(role, self.owners.identify(&difference.key, value).is_some())
            }
        };
        vec![(position, difference)]
    }

    fn on_change(&self, difference: &Difference, value: &Value) -> OnChange {
        let key = difference.key.as_slice();
        let is_owned = !matches!(value, Value::Object(object) if object.metadata.owner_references.is_empty());
        let is_vital = self.owners.identify(key, value).is_some_and(|index| self.owners.all[index].is_vital);
        match Role::of(key) {
            Role::Namespace => OnChange::Stop,
            _ if !is_new(difference, value) => OnChange::Skip,
            _ if is_default(key) && !difference.is_in_cluster() => OnChange::Overwrite,
            _ if is_derived(key, is_owned) => OnChange::Accept,
            Role::Claim => OnChange::Stop,
            _ if is_vital => OnChange::Stop,
            _ => OnChange::Skip,
        }
    }

    fn place_object(&self, mut difference: Difference, object: &Object) -> Vec<(Position, Difference)> {
        let role = Role::of(&difference.key);
        let parents = parents_of(object);
        let depth = self.owners.depth_below(&parents);
        let parent = parents.iter().filter_map(|uid| self.owners.key_if(uid, State::New)).max();
        let position = match parent {
            _ if depth > 1 => Position::at(OWNERS + depth - 1, 0),
            Some(parent) => Position { after: Some(parent.to_vec()), ..Position::at(OWNERS, 0) },
            None => self.independent(role, object),
        };

        let is_stable =
            !is_derived(&difference.key, depth > 0) || (built_in(&difference.key), depth) == ("replicasets", 1);

        let holds_data = (role == Role::Claim && parent.is_some()) || (role == Role::Data && depth > 1);
        let mut writes = Vec::new();
        if holds_data && difference.object.uid.as_ref() != Some(&object.metadata.uid) {
            let mut early = difference.clone();
            early.object.reserve = true;
            writes.push((Position::at(DATA, 1), early));
            difference.object.uid = Some(object.metadata.uid.clone());
            difference.object.follow = true;
            difference.object.edition = None;
        }

        let needed = object.find_claim_guarding_storage().map(|claim| claim.uid);
        let missing = parents.iter().chain(&needed).find_map(|uid| self.owners.key_if(uid, State::Missing));
        difference.object.missing_owner = missing.map(escape_key);
        difference.object.verify = (is_stable || missing.is_some()) && object.metadata.deletion_time.is_none();
        difference.object.joined = position.after.is_some();
        writes.push((position, difference));
        writes
    }

    /// The position of an object that has no new owner.
    fn independent(&self, role: Role, object: &Object) -> Position {
        match role {
            Role::Namespace => Position::at(NAMESPACES, 0),
            Role::Definition => Position::at(DEFINITIONS, 0),
            Role::Volume => match object.find_claim_guarding_storage() {
                None => Position::at(DEFINITIONS, 0),
                // Kubernetes erases the storage if it sees the volume without its claim.
                Some(claim) => match self.owners.get(&claim.uid).filter(|claim| claim.state == State::New) {
                    Some(claim) if !claim.is_encrypted => {
                        Position { after: claim.key.clone(), ..Position::at(DATA, 1) }
                    }
                    _ => Position::at(LAST, 0),
                },
            },
            // The token controller deletes the Secrets of a missing account.
            Role::Account => Position::at(DATA, 0),
            Role::Claim => Position::at(DATA, 1),
            Role::Custom | Role::Workload | Role::Intermediate | Role::Pod => Position::at(OWNERS, 0),
            _ if self.owners.get(&object.metadata.uid).is_some() => Position::at(OWNERS, 0),
            _ => Position::at(DATA, 1),
        }
    }

    /// The owners of an encrypted object are unknown. It follows the resources that usually own such objects.
    fn encrypted(&self, role: Role, is_owner: bool) -> Position {
        match role {
            Role::Definition => Position::at(DEFINITIONS, 0),
            Role::Volume => Position::at(LAST, 0),
            Role::Claim => Position::at(OWNERS + self.custom_depth, 3),
            Role::Custom => Position::at(OWNERS, 0),
            _ if is_owner => Position::at(OWNERS, 0),
            Role::Workload | Role::Service | Role::Account => Position::at(OWNERS + self.custom_depth, 1),
            Role::Intermediate => Position::at(OWNERS + self.custom_depth, 2),
            Role::Pod => Position::at(OWNERS + self.custom_depth + 1, 3),
            _ => Position::at(OWNERS + self.custom_depth, 3),
        }
    }
}

/// Owners are deleted first, so that their controllers recreate nothing.
fn deletion(role: Role) -> Position {
    let rank = match role {
        Role::Namespace => return Position::at(DELETED_NAMESPACES, 0),
        Role::Volume => 0,
        Role::Custom => 1,
        Role::Workload | Role::Service => 2,
        Role::Intermediate => 3,
        Role::Definition => 5,
        _ => 4,
    };
    Position::at(DELETIONS, rank)
}

/// Whether the write creates an object that the cluster does not have.
pub(super) fn is_new(difference: &Difference, value: &Value) -> bool {
    match value {
        Value::Object(object) => difference.object.uid.as_ref() != Some(&object.metadata.uid),
        _ => !difference.is_in_cluster(),
    }
}
