//! Drafts the inventory entry of a lost cluster from one of its backups.
//!
//! Anyone who can write to a bucket can forge a backup. So only the keys that this module names are copied, none of
//! them is a command or a path on this machine, and each value is checked.

mod backups;
mod hosts;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use serde_json::{Map, Value, json};

pub(crate) use self::backups::{BackupKeys, is_same_key};
use super::draft::ClusterDraft;
use crate::base::printable::is_hidden;
use crate::cluster::description::{ClusterDescription, Preferences};
use crate::cluster::host::{ClusterConfig, Route, ServiceKind, Shell};
use crate::cluster::inventory::address::{check_host_name, check_name, check_server_name, parse_address};
use crate::cluster::inventory::{DEFAULT_CALL_TIMEOUT, DEFAULT_KEEP_RUNS};
use crate::cluster::member::Member;
use crate::cluster::problem_code::Code;
use crate::cluster::url_policy::UrlPolicy;

/// The keys of a mapping, in the order in which they are written.
type Keys = Map<String, Value>;

/// The inputs of the draft.
pub(crate) struct Rebuild<'a> {
    pub(crate) description: &'a ClusterDescription,
    /// The members in the backup's data.
    pub(crate) members: &'a [Member],
    pub(crate) spares: &'a [String],
    pub(crate) backups: &'a BackupKeys,
}

/// The keys that the cluster had, and that the draft lacks.
#[derive(Default)]
struct Omissions {
    left_out: BTreeSet<&'static str>,
    invalid: BTreeSet<&'static str>,
}

impl Omissions {
    /// The value, unless it is invalid.
    fn check(&mut self, key: &'static str, value: Option<&String>, is_valid: fn(&str) -> bool) -> Option<String> {
        let value = value?;
        if !is_valid(value) {
            self.invalid.insert(key);
            return None;
        }
        Some(value.clone())
    }

    fn describe(&self) -> Vec<String> {
        let join = |keys: &BTreeSet<&str>| keys.iter().copied().collect::<Vec<_>>().join(", ");
        let mut comments = Vec::new();
        if !self.left_out.is_empty() {
            comments.push(format!("Not taken from the backup, so add them if needed: {}", join(&self.left_out)));
        }
        if !self.invalid.is_empty() {
            comments.push(format!("Invalid in the backup, and left out: {}", join(&self.invalid)));
        }
        comments
    }
}

impl Rebuild<'_> {
    /// Completes a draft that has the name, the local files, and whatever else the operator has given.
    pub(crate) fn complete(&self, draft: &mut ClusterDraft) {
        let old = &self.description.inventory;
        let mut omissions = Omissions { left_out: list_unsafe_keys(old), ..Omissions::default() };

        take_connection(old, draft, &mut omissions);
        hosts::add_hosts(self, draft, &mut omissions);
        let backups = self.backups.format_section(&old.backups, &mut omissions);
        insert_mapping(&mut draft.more_keys, "backups", backups);
        take_preferences(&self.description.preferences, &mut draft.more_keys, &mut omissions);

        draft.comments.extend(omissions.describe());
    }
}

/// What the members show of a cluster whose backup has no description.
pub(crate) fn describe_from_members(members: &[Member]) -> ClusterDescription {
    let mut inventory = ClusterConfig { call_timeout: DEFAULT_CALL_TIMEOUT, ..ClusterConfig::default() };
    inventory.endpoints = members.iter().flat_map(|member| member.client_urls.clone()).collect();

    let policy = UrlPolicy::of(&inventory);
    let urls = members.iter().filter_map(|member| policy.pick_client_url(&member.client_urls));
    inventory.endpoints = urls.map(str::to_owned).collect();
    if policy.expects_tls() {
        inventory.tls.ca = Some("ca.crt".into());
    }
    ClusterDescription { inventory, ..ClusterDescription::default() }
}

/// Whether kubelet ran the members. The inventory rarely names the kind, but the settings name their file.
pub(crate) fn has_static_pods(description: &ClusterDescription) -> bool {
    let is_configured = description.inventory.hosts.iter().any(|host| host.service.kind == ServiceKind::StaticPod);
    let settings = description.hosts.values().filter_map(|host| host.settings.as_ref());
    let mut files = settings.flat_map(|values| values.values()).filter_map(|value| value.file.as_deref());
    is_configured || files.any(|file| file.contains("/kubernetes/manifests/"))
}

/// The keys that choose a command or a local file, and that have no replacement on this machine.
fn list_unsafe_keys(old: &ClusterConfig) -> BTreeSet<&'static str> {
    let mut keys = vec![
        ("clients", old.clients.is_some()),
        ("hooks", !old.hooks.is_empty()),
        ("install", old.install.is_some()),
        ("tools", old.tools.is_some()),
    ];
    for host in &old.hosts {
        keys.extend([
            ("freeze", host.freeze.is_some()),
            ("hosts.*.tls", host.tls.is_some()),
            ("ssh.local", host.shell == Shell::Local),
        ]);
    }
    keys.into_iter().filter(|(_, is_set)| *is_set).map(|(key, _)| key).collect()
}

fn take_connection(old: &ClusterConfig, draft: &mut ClusterDraft, omissions: &mut Omissions) {
    for url in &old.endpoints {
        if let Some(url) = omissions.check("endpoints", Some(url), is_url)
            && !draft.endpoints.contains(&url)
        {
            draft.endpoints.push(url);
        }
    }
    if let Some(discovery) = &old.discovery {
        if is_host_name(&discovery.domain) && discovery.name.as_deref().is_none_or(is_host_name) {
            draft.discovery = Some(discovery.clone());
        } else {
            omissions.invalid.insert("discovery_srv");
        }
    }

    if format_route(old.route) != draft.defaults.get("api").as_str().unwrap_or("direct") {
        insert(&mut draft.more_keys, "api", Some(format_route(old.route)));
    }
    if old.call_timeout != DEFAULT_CALL_TIMEOUT && !old.call_timeout.0.is_zero() {
        insert(&mut draft.more_keys, "timeout", Some(old.call_timeout.to_string()));
    }

    if draft.tls.server_name.is_none() {
        let is_valid = |name: &str| check_server_name(name).is_ok();
        draft.tls.server_name = omissions.check("tls.server_name", old.tls.server_name.as_ref(), is_valid);
    }
    if draft.ca_key.is_none() && old.tls.ca_key.is_some() {
        omissions.left_out.insert("tls.ca_key");
    }
    if draft.auth.user.is_none() {
        let is_valid = |user: &str| is_printable(user) && !user.contains(':');
        draft.auth.user = omissions.check("auth.user", old.auth.user.as_ref(), is_valid);
    }
    if draft.auth.password_file.is_none() && old.auth.password_file.is_some() {
        omissions.left_out.insert("auth.password_file");
    }

    // The backup chooses the endpoints, which must not get the credentials of other clusters.
    draft.defaults.remove("tls");
    draft.defaults.remove("auth");
}

fn take_preferences(preferences: &Preferences, keys: &mut Keys, omissions: &mut Omissions) {
    let mut want = Keys::new();
    insert(&mut want, "members", preferences.want_members);
    insert(&mut want, "version", preferences.want_version.map(|version| version.to_string()));
    insert_mapping(keys, "want", want);

    let is_code = |code: &str| code.parse::<Code>().is_ok();
    let ignored = preferences.ignored.iter().filter_map(|code| omissions.check("health.ignore", Some(code), is_code));
    let ignored: Vec<String> = ignored.collect();
    if !ignored.is_empty() {
        insert(keys, "health", Some(json!({ "ignore": ignored })));
    }

    if let Some(keep) = preferences.keep_runs.filter(|keep| *keep != DEFAULT_KEEP_RUNS) {
        insert(keys, "runs", Some(json!({ "keep": keep })));
    }
}

fn format_route(route: Route) -> &'static str {
    match route {
        Route::Direct => "direct",
        Route::Ssh => "ssh",
        Route::Auto => "auto",
    }
}

fn insert(keys: &mut Keys, key: &str, value: Option<impl Into<Value>>) {
    if let Some(value) = value {
        keys.insert(key.to_owned(), value.into());
    }
}

fn insert_mapping(keys: &mut Keys, key: &str, mapping: Keys) {
    if !mapping.is_empty() {
        keys.insert(key.to_owned(), Value::Object(mapping));
    }
}

/// Whether the operator sees all of it, on one line.
fn is_printable(text: &str) -> bool {
    let is_unseen = |letter: char| is_hidden(letter) || letter.is_control() || letter.is_whitespace() && letter != ' ';
    !text.is_empty() && !text.contains(is_unseen)
}

/// Whether this can be the name of a cluster, a host, a user or a service.
pub(crate) fn is_name(text: &str) -> bool {
    is_printable(text) && check_name("name", text).is_ok()
}

fn is_host_name(text: &str) -> bool {
    check_host_name(text).is_ok()
}

fn is_url(text: &str) -> bool {
    text.contains("://") && parse_address(text, false).is_ok()
}

fn is_host_path(text: &str) -> bool {
    let has_dots = text.split('/').any(|part| matches!(part, "." | ".."));
    is_printable(text) && text.starts_with('/') && !text.trim_matches('/').is_empty() && !has_dots
}
