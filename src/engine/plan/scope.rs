//! The values that expressions see. Their names and types are in `runbook::scope`; a test compares this file with that
//! table.

use std::cell::RefCell;
use std::collections::BTreeMap;

use serde_json::{Value, json};

use crate::backup_list::Lineage;
use crate::backup_list::{BackupList, StoredBackup};
use crate::base::expr::{EngineValue, Expr};
use crate::base::id::RunId;
use crate::base::sort::StableSort;
use crate::cluster::host::{ClusterConfig, Host, Keep};
use crate::cluster::member::Member;
use crate::cluster::member_lookup::{find_observed_host, list_hosts_to_restore};
use crate::cluster::model::{Model, ModelMember};
use crate::cluster::observed::{LastKnownState, MemberState, Observed};
use crate::cluster::url_policy::UrlPolicy;
use crate::cluster::version::Version;
use crate::engine::runbook::scope::make_entity;
use crate::engine::runbook::types::ParameterType;
use crate::op::Observations;

/// The inputs of expressions that stay the same for the whole plan.
#[derive(Clone, Copy)]
pub struct ValueSources<'a> {
    pub config: &'a ClusterConfig,
    pub observed: &'a Observed,
    /// For the backup store, which is read only as far as the runbook needs it.
    pub observations: &'a Observations,
    pub run: &'a RunId,
    pub dead: &'a [String],
    /// The parameters that the operator has set.
    pub given: &'a BTreeMap<String, Value>,
    /// What was known when the cluster was last seen.
    pub remembered: &'a LastKnownState,
}

/// Stands in for a backup store that is unreadable.
static NO_BACKUPS: BackupList = BackupList { backups: Vec::new(), broken: Vec::new() };

impl ValueSources<'_> {
    /// Empty if it cannot be read.
    pub fn backup_list(&self) -> &BackupList {
        self.observations.backup_list().unwrap_or(&NO_BACKUPS)
    }
}

/// A value for expressions that is empty or zero if its query has failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SourcedFact {
    Members,
    Alarms,
    DatabaseSize,
    Backups,
}

impl SourcedFact {
    pub const ALL: [Self; 4] = [Self::Members, Self::Alarms, Self::DatabaseSize, Self::Backups];

    pub fn subject(self) -> &'static str {
        match self {
            Self::Members => "the member list",
            Self::Alarms => "the state of the alarms",
            Self::DatabaseSize => "the size of the database",
            Self::Backups => "the list of backups",
        }
    }

    fn from_reference(reference: &str) -> Option<Self> {
        let mut path = reference.split('.');
        match (path.next()?, path.next()) {
            ("cluster", Some("members" | "voters" | "learners" | "hosts" | "client_urls" | "peer_urls")) => {
                Some(Self::Members)
            }
            ("cluster", Some("alarms")) => Some(Self::Alarms),
            ("cluster", Some("db_size")) => Some(Self::DatabaseSize),
            ("backups", _) => Some(Self::Backups),
            _ => None,
        }
    }
}

/// The values that expressions read from one model. Each is computed on first use.
pub struct ExpressionCache<'a> {
    pub(super) sources: ValueSources<'a>,
    pub(super) model: Model,
    /// The oldest etcd on the hosts of the members that are up in `model`. It stands in for the version of a cluster
    /// that the plan starts.
    pub(super) installed_version: Option<Version>,
    /// The current state of the cluster, falling back to the last recorded state.
    known: LastKnownState,
    roots: RefCell<BTreeMap<String, Option<EngineValue>>>,
    hosts: RefCell<BTreeMap<String, EngineValue>>,
    read_facts: RefCell<Vec<SourcedFact>>,
}

impl<'a> ExpressionCache<'a> {
    pub fn new(sources: ValueSources<'a>, model: Model) -> Self {
        let known = sources.observed.merge_with_last_known(sources.remembered);
        Self {
            sources,
            model,
            installed_version: None,
            known,
            roots: RefCell::default(),
            hosts: RefCell::default(),
            read_facts: RefCell::default(),
        }
    }

    /// Records the facts that an expression has read, so that the planner can check their sources.
    pub fn note_evaluation(&self, expression: &Expr, value: &Value) {
        // A runbook may test whether there are members, and earlier steps may have created some.
        let lists_nobody = self.model.members.is_empty() && value.as_array().is_some_and(Vec::is_empty);

        for reference in expression.references() {
            if let Some(fact) = SourcedFact::from_reference(reference)
                && (fact != SourcedFact::Members || lists_nobody)
            {
                self.read_facts.borrow_mut().push(fact);
            }
        }
    }

    pub fn has_read(&self, fact: SourcedFact) -> bool {
        self.read_facts.borrow().contains(&fact)
    }

    /// The built-in variable `name`, as far as this expression reads it.
    ///
    /// # Errors
    /// Fails if a query is missing. An empty value in its place could become the argument of another query.
    pub fn root(&self, name: &str, reader: &Expr) -> Result<Option<EngineValue>, String> {
        if name == "backups" {
            if self.sources.observations.try_backup_list().is_none() {
                return Err("the backups are not listed yet".to_owned());
            }

            // A store may have years of backups, and few runbooks list them.
            if !reads_all_backups(reader) {
                return Ok(get_or_compute(&self.roots, "backups.newest", || Some(self.newest_backups_value().into())));
            }
        }
        Ok(get_or_compute(&self.roots, name, || self.root_value(name).map(EngineValue::from)))
    }

    pub fn host(&self, host: &Host) -> EngineValue {
        get_or_compute(&self.hosts, &host.name, || self.host_value(host).into())
    }
}

fn reads_all_backups(expression: &Expr) -> bool {
    expression.references().iter().any(|reference| {
        let mut path = reference.split('.');
        path.next() == Some("backups") && path.next().is_none_or(|field| field == "all")
    })
}

fn get_or_compute<T: Clone>(known: &RefCell<BTreeMap<String, T>>, name: &str, compute: impl FnOnce() -> T) -> T {
    if let Some(value) = known.borrow().get(name) {
        return value.clone();
    }
    let value = compute();
    known.borrow_mut().insert(name.to_owned(), value.clone());
    value
}

/// The name of a member in prompts and messages: its host if the inventory has it, otherwise its name or its ID.
pub fn member_label(member: &ModelMember) -> String {
    if let Some(host) = &member.host {
        return host.clone();
    }
    if member.name.is_empty() {
        return member.id.map_or_default(|id| id.to_string());
    }
    member.name.clone()
}

impl ExpressionCache<'_> {
    /// Computes a built-in variable.
    fn root_value(&self, name: &str) -> Option<Value> {
        Some(match name {
            "cluster" => self.cluster_value(),
            "inventory" => self.inventory_value(),
            "backups" => self.backups_value(),
            "run" => json!({
                "id": self.sources.run.as_str(),
                "dead": self.sources.dead,
                "given": self.sources.given.keys().collect::<Vec<_>>(),
                "dead_quorum": self.has_dead_quorum(&self.known.members),
            }),
            _ => return None,
        })
    }

    fn cluster_value(&self) -> Value {
        let known = &self.known.members;
        let version = self.model.lowest_version();
        let leader = self.model.members.iter().find(|member| self.is_leader(member));
        let tolerates = self.model.fault_tolerance().map_or(-1, |count| i64::try_from(count).unwrap_or(i64::MAX));

        json!({
            "name": self.sources.config.name,
            "id": self.model.cluster_id,
            "known": self.known,
            "known_id": self.known.cluster_id,
            "known_members": known,
            "known_peer_urls": known.iter().flat_map(|member| &member.peer_urls).collect::<Vec<_>>(),
            "known_member_ids": known.iter().map(|member| member.id.to_string()).collect::<Vec<_>>(),
            "login": self.sources.config.auth.user,
            "endpoints": self.sources.config.endpoints,
            "members": self.members(|_| true),
            "voters": self.members(|member| !member.learner),
            "learners": self.members(|member| member.learner),
            "hosts": self.hosts(|host| self.model.on_host(&host.name).is_some()),
            "leader": leader.map(|member| self.member_value(member)),
            "version": version,
            "has_learners": version.or(self.installed_version).is_none_or(Version::has_learners),
            "has_quorum": self.model.has_quorum(),
            "size": self.model.voter_count(),
            "tolerates": tolerates,
            "client_urls": self.member_urls(|member| &member.client_urls),
            "peer_urls": self.member_urls(|member| &member.peer_urls),
            "named_peers": self.named_peers(),
            "revision": self.known.revision,
            "alarms": self.alarms(),
            "db_size": self.sources.observed.members.iter().filter_map(|state| state.db_size).max().unwrap_or(0),
        })
    }

    /// All members as `name=url`, for the settings of a joining member.
    fn named_peers(&self) -> Vec<String> {
        let mut peers = Vec::new();
        for member in &self.model.members {
            let name = self.unique_peer_name(member);
            for url in &member.peer_urls {
                peers.push(format!("{name}={url}"));
            }
        }
        peers
    }

    /// The member's name. An empty or duplicate name is replaced by the host name, or else by the ID.
    fn unique_peer_name(&self, member: &ModelMember) -> String {
        let is_duplicate = self.model.members.iter().filter(|other| other.name == member.name).count() > 1;
        if !member.name.is_empty() && !is_duplicate {
            return member.name.clone();
        }

        match &member.host {
            Some(host) => host.clone(),
            None => member.id.map_or_default(|id| id.to_string()),
        }
    }

    fn alarms(&self) -> std::collections::BTreeSet<&String> {
        let members = self.sources.observed.members.iter();
        members.filter_map(|state| state.alarms.as_ref()).flatten().collect()
    }

    /// Whether the members on dead hosts make a quorum of their own.
    fn has_dead_quorum<'m>(&self, members: impl IntoIterator<Item = &'m Member>) -> bool {
        let voters = members.into_iter().filter(|member| !member.learner);
        self.sources.config.has_quorum_on(voters, self.sources.dead)
    }

    /// The URLs of all members before the first step.
    fn member_urls(&self, urls: fn(&Member) -> &Vec<String>) -> Vec<&String> {
        let members = self.sources.observed.members.iter().filter_map(|state| state.member.as_ref());
        let mut found: Vec<&String> = members.flat_map(urls).collect();
        found.sort();
        found
    }

    fn inventory_value(&self) -> Value {
        let member_hosts = self.member_hosts();
        let is_alive = |host: &&Value| {
            host["name"].as_str().is_some_and(|name| !self.sources.dead.iter().any(|dead| dead == name))
        };

        json!({
            "alive_members": member_hosts.iter().filter(is_alive).collect::<Vec<_>>(),
            "hosts": self.hosts(|_| true),
            "alive": self.hosts(|host| self.is_alive(host)),
            "spare_hosts": self.hosts(|host| self.model.on_host(&host.name).is_none()),
            "member_hosts": member_hosts,
            "is_statefulset": self.sources.config.statefulset.is_some(),
            "has_retention": self.sources.config.backups.keep != Keep::default(),
            "has_copies": !self.sources.config.backups.copies.is_empty(),
            "has_clients": self.sources.config.clients.is_some(),
        })
    }

    fn is_alive(&self, host: &Host) -> bool {
        !self.sources.dead.contains(&host.name)
    }

    /// The host's peer URL from the inventory, or else from the member list.
    fn peer_url(&self, host: &Host) -> Option<String> {
        let listed = || self.model.on_host(&host.name)?.peer_urls.first().cloned();
        host.peer_url.clone().or_else(listed)
    }

    /// The hosts of known members; if these are unknown, the hosts in `endpoints`, or else all.
    fn member_hosts(&self) -> Vec<Value> {
        let config = self.sources.config;
        // The member list is used only if the host of every member is known.
        let host_names: Option<Vec<&str>> =
            self.known.members.iter().map(|member| find_observed_host(config, member, self.sources.observed)).collect();
        let host_names = host_names.unwrap_or_default();
        let with_member = self.hosts(|host| host_names.contains(&host.name.as_str()));
        if !with_member.is_empty() {
            return with_member;
        }

        let with_endpoint =
            self.hosts(|host| host.client_url.as_ref().is_some_and(|url| config.endpoints.contains(url)));
        if !with_endpoint.is_empty() {
            return with_endpoint;
        }

        self.hosts(|_| true)
    }

    fn host_value(&self, host: &Host) -> Value {
        let member = self.model.on_host(&host.name);
        let advertised =
            member.and_then(|member| UrlPolicy::of(self.sources.config).pick_client_url(&member.client_urls));
        let version = member.and_then(|member| member.version);

        let fields = json!({
            "name": host.name,
            "peer_url": self.peer_url(host),
            "client_url": host.client_url.as_deref().or(advertised),
            "as_member": format!("{}={}", host.name, self.peer_url(host).unwrap_or_default()),
            "data_dir": host.data_dir,
            "wal_dir": host.wal_dir,
            "unit": host.service.unit,
            "service_kind": host.service.kind.name(),
            "has_freeze": host.freeze.is_some(),
            "is_member": member.is_some(),
            "member": member.map(|member| self.member_value(member)),
            "member_id": member.and_then(|member| member.id).map_or_default(|id| id.to_string()),
            "voter": member.is_some_and(|member| !member.learner),
            "up": member.is_some_and(|member| member.up),
            "leads": member.is_some_and(|member| self.is_leader(member)),
            "version": version.map_or_default(|version| version.to_string()),
            "log_level_needs_restart": version.is_none_or(Version::log_level_needs_restart),
        });
        to_entity(&host.name, fields)
    }

    fn member_value(&self, member: &ModelMember) -> Value {
        let state = member.id.and_then(|id| self.sources.observed.by_id(id));
        let fields = json!({
            "is_member": true,
            "id": member.id,
            "name": member.name,
            "host": member.host,
            "peer_urls": member.peer_urls,
            "client_urls": member.client_urls,
            "learner": member.learner,
            "up": member.up,
            "down": self.model.is_down(member),
            "leads": self.is_leader(member),
            "version": member.version,
            "endpoint": state.map(|state| &state.endpoint),
            "db_free_percent": state.and_then(MemberState::free_percent).unwrap_or(100),
        });
        let stands_for = member.id.map_or_else(|| member_label(member), |id| id.to_string());
        to_entity(&stands_for, fields)
    }

    /// A member that etcd no longer lists.
    fn removed_member_value(&self, name: &str) -> Value {
        let host = self.sources.config.host(name).map(|host| host.name.clone());
        let mut gone = self.member_value(&ModelMember { name: name.to_owned(), host, ..ModelMember::default() });
        gone["is_member"] = Value::Bool(false);
        gone
    }

    fn backups_value(&self) -> Value {
        let mut value = self.newest_backups_value();
        value["all"] = self.sources.backup_list().backups.iter().map(|stored| self.backup_value(stored)).collect();
        value
    }

    fn newest_backups_value(&self) -> Value {
        let backups = self.sources.backup_list();
        let lineage = Lineage::of(backups, self.sources.config, &self.known);
        let now = self.sources.run.reference_time();
        let verified = backups.newest_verified(&lineage, now);
        let v2 = backups.newest_v2(&lineage, now);

        json!({
            "newest": backups.last_taken().map(|stored| self.backup_value(stored)),
            "newest_verified": verified.map(|stored| self.backup_value(stored)),
            "newest_v2": v2.map(|stored| self.backup_value(stored)),
        })
    }

    fn members(&self, wanted: impl Fn(&ModelMember) -> bool) -> Vec<Value> {
        let mut members: Vec<&ModelMember> = self.model.members.iter().filter(|member| wanted(member)).collect();
        members.stable_sort_by(|one, other| one.name.cmp(&other.name));
        members.into_iter().map(|member| self.member_value(member)).collect()
    }

    fn hosts(&self, wanted: impl Fn(&Host) -> bool) -> Vec<Value> {
        self.sources.config.hosts.iter().filter(|host| wanted(host)).map(|host| self.host_value(host)).collect()
    }

    fn is_leader(&self, member: &ModelMember) -> bool {
        self.sources.observed.leader.is_some() && member.id == self.sources.observed.leader
    }

    /// Expands the name of a host, member or backup into an object with its fields.
    pub fn parameter_value(&self, kind: ParameterType, value: &Value) -> Value {
        match (kind, value) {
            (_, Value::Array(items)) => {
                Value::Array(items.iter().map(|item| self.parameter_value(kind, item)).collect())
            }
            (ParameterType::Host, Value::String(name)) => {
                self.sources.config.host(name).map_or_else(|| value.clone(), |host| self.host_value(host))
            }
            (ParameterType::Member, Value::String(name)) => match self.model.find(name) {
                Ok(Some(member)) => self.member_value(member),
                Ok(None) => self.removed_member_value(name),
                Err(_) => value.clone(),
            },
            (ParameterType::Backup, Value::String(name)) => {
                let found = self.sources.observations.look_up_backup(name);
                found.map_or_else(|| value.clone(), |stored| self.backup_value(stored))
            }
            _ => value.clone(),
        }
    }

    fn backup_value(&self, stored: &StoredBackup) -> Value {
        let manifest = &stored.manifest;
        let forced = manifest.forced_ids();
        let fields = json!({
            "name": manifest.name,
            "form": manifest.form,
            "path": stored.path,
            "size": manifest.size,
            "sha256": manifest.sha256,
            "revision": manifest.content.revision,
            "store_revision": manifest.content.store_revision(),
            "keys": manifest.content.readable_keys(),
            "cluster_id": manifest.source.cluster_id,
            "version": manifest.source.version,
            "storage_version": manifest.content.storage_version,
            "taken": crate::base::clock::rfc3339(manifest.taken),
            "age": manifest.format_age(self.sources.run.reference_time()),
            "verified": manifest.is_good(),
            "peer_urls": manifest.content.peer_urls().collect::<Vec<_>>(),
            "member_hosts": list_hosts_to_restore(self.sources.config, &self.known.members, &manifest.content.members),
            "alarms": manifest.content.alarms,
            "auth": manifest.content.auth,
            "v2_data": manifest.v2_data,
            "suspect": manifest.describe_suspicion().unwrap_or_default(),
            "lacks": manifest.describe_shortcomings().unwrap_or_default(),
            "dead_quorum": self.has_dead_quorum(&manifest.content.members),
            "forced_member": forced.map_or_default(|forced| forced.member_id.to_string()),
            "forced_cluster": forced.map_or_default(|forced| forced.cluster_id.to_string()),
        });
        to_entity(&manifest.name, fields)
    }
}

fn to_entity(name: &str, fields: Value) -> Value {
    match fields {
        Value::Object(fields) => make_entity(name, fields),
        other => other,
    }
}

#[cfg(test)]
mod tests;
