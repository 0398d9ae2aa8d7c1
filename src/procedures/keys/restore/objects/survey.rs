//! Collects what the objects of a list need from the cluster.

use std::collections::{BTreeMap, BTreeSet};

use super::super::list::Difference;
use super::owners::{MAX_TRACKED, Owners};
use crate::etcd_files::kubernetes::{Encryption, KeyPath, Object, REGISTRY, Value};
use crate::procedures::keys::role::{Role, built_in, containers_of, definition_of, kubectl_name};

#[derive(Debug, Default)]
pub(super) struct Survey {
    /// The list has a readable or an encrypted object.
    pub(super) has_objects: bool,
    pub(super) owners: Owners,
    /// The keys of the volumes of restored claims, each with the key and the UID of its claim.
    pub(super) volumes: BTreeMap<Vec<u8>, (Vec<u8>, String)>,
    /// The keys of the CRDs of restored custom resources.
    pub(super) definitions: BTreeSet<Vec<u8>>,
    /// The keys of the CRDs and volumes in the list.
    pub(super) listed: BTreeSet<Vec<u8>>,
    /// The keys of the CRDs that the restore adds.
    pub(super) added_definitions: BTreeSet<Vec<u8>>,
    /// The keys of the namespaces and CRDs that are restored or contain restored objects.
    pub(super) containers: BTreeSet<Vec<u8>>,
    /// The namespaces and CRDs that are terminating in the backup.
    pub(super) terminating: Vec<String>,
    /// The encryption keys of restored values, each with the prefix of a resource that uses it.
    pub(super) encryptions: BTreeMap<Encryption, String>,
    pub(super) has_plain_secrets: bool,
    pub(super) has_encrypted_services: bool,
    pub(super) adds_node_ports: bool,
    /// The cluster IPs and node ports of restored services, each with the key of its service.
    pub(super) addresses: BTreeMap<String, Vec<u8>>,
    /// The keys of the services that are overwritten or deleted, which frees their addresses.
    pub(super) services: BTreeSet<Vec<u8>>,
    /// The keys of the deleted namespaces, CRDs, volumes and claims.
    pub(super) deleted: BTreeSet<Vec<u8>>,
}

impl Survey {
    /// `value` is the value to write. It is `Other` for a deletion.
    pub(super) fn add(&mut self, difference: &Difference, value: &Value) {
        let key = difference.key.as_slice();
        let role = Role::of(key);

        self.has_objects |= *value != Value::Other || !difference.object.is_default();
        if role == Role::Service && difference.is_in_cluster() {
            self.services.insert(key.to_vec());
        }
        if matches!(role, Role::Definition | Role::Volume) {
            self.listed.insert(key.to_vec());
        }
        let is_container = matches!(role, Role::Namespace | Role::Definition);
        if difference.value.is_none() && (is_container || matches!(role, Role::Volume | Role::Claim)) {
            self.deleted.insert(key.to_vec());
        }

        match value {
            Value::Other => return,
            Value::Object(object) => self.add_object(difference, object),
            Value::Encrypted { provider, key_name } => {
                let encryption = Encryption { provider: provider.clone(), key_name: key_name.clone() };
                let resource = KeyPath::parse(key).map(|path| KeyPath { namespace: None, name: "", ..path }.key());
                self.encryptions.entry(encryption).or_insert_with(|| resource.unwrap_or_else(|| REGISTRY.into()));
                self.has_encrypted_services |= role == Role::Service;
            }
        }

        self.containers.extend(containers_of(key).into_iter().map(String::into_bytes));
        if is_container {
            self.containers.insert(key.to_vec());
        }
        self.definitions.extend(definition_of(key).map(String::into_bytes));
        if role == Role::Definition && !difference.is_in_cluster() {
            self.added_definitions.insert(key.to_vec());
        }
    }

    fn add_object(&mut self, difference: &Difference, object: &Object) {
        let key = difference.key.as_slice();
        self.owners.add_dependent(key, object);
        self.has_plain_secrets |= built_in(key) == "secrets";
        if matches!(Role::of(key), Role::Namespace | Role::Definition) && object.metadata.deletion_time.is_some() {
            self.terminating.push(kubectl_name(key));
        }
        if let Some(name) = object.volume_name() {
            self.owners.overflow |= self.volumes.len() == MAX_TRACKED;
            if self.volumes.len() < MAX_TRACKED {
                let volume = format!("/registry/persistentvolumes/{name}").into_bytes();
                self.volumes.insert(volume, (key.to_vec(), object.metadata.uid.clone()));
            }
        }
        self.adds_node_ports |= !difference.is_in_cluster() && !object.node_ports().is_empty();
        for address in addresses_of(object) {
            self.addresses.insert(address, key.to_vec());
        }
    }
}

/// The addresses of a service that must be unique in the cluster: `cluster IP 10.96.0.7`, `node port 30080`.
pub(super) fn addresses_of(object: &Object) -> Vec<String> {
    let ips = object.cluster_ips().into_iter().map(|ip| format!("cluster IP {}", ip.escape_debug()));
    let ports = object.node_ports().into_iter().chain(object.health_check_node_port());
    ips.chain(ports.map(|port| format!("node port {port}"))).collect()
}
