//! Chooses the settings that a blank host takes from the description in a backup. A value that the host has is kept.

use std::net::IpAddr;

use super::change::Change;
use super::effective::group_of;
use super::member::MemberChange;
use crate::base::humanize::and_list;
use crate::base::printable::escape_line;
use crate::cluster::description::SourcedValue;
use crate::cluster::inventory::address::parse_url;
use crate::host::settings::catalog;
use crate::op::{self, Observations};
use crate::step::described::{Described, Predecessor};

/// They require files or certificates, so `tls.inherit` sets them together with those.
const SET_WITH_TLS: [&str; 4] =
    ["client-cert-allowed-hostname", "client-cert-auth", "client-crl-file", "peer-client-cert-auth"];
/// etcd does not start if they do not fit each other.
const RAFT_TIMES: [&str; 2] = ["election-timeout", "heartbeat-interval"];
/// The log outputs that need no file.
const LOG_STREAMS: [&str; 4] = ["default", "stderr", "stdout", "systemd/journal"];

pub(super) struct ChosenSettings {
    pub(super) change: Change,
    pub(super) warnings: Vec<String>,
}

struct Chooser<'a> {
    member: &'a MemberChange<'a>,
    described: Described<'a>,
    predecessor: Predecessor<'a>,
    observations: &'a Observations,
}

pub(super) fn choose_settings(
    member: &MemberChange<'_>,
    described: Described<'_>,
    observations: &Observations,
) -> ChosenSettings {
    let predecessor = described.find_predecessor(member.host);
    let chooser = Chooser { member, described, predecessor, observations };

    let mut change = Change::default();
    let mut kept = Vec::new();
    let mut omitted = Vec::new();
    for (name, sourced) in predecessor.description.settings.iter().flatten() {
        if !chooser.is_missing(name, sourced) {
            continue;
        }

        let shown =
            escape_line(&sourced.value.as_ref().map_or_else(|| name.clone(), |value| format!("{name}={value}")));
        if chooser.has_own_value(name) {
            kept.push(shown);
        } else if let Some(part) = chooser.make_change(name, sourced) {
            change.0.extend(part.0);
        } else {
            omitted.push(shown);
        }
    }

    let host = member.host;
    let mut warnings = Vec::new();
    if !kept.is_empty() {
        warnings.push(format!("{host} keeps its own settings in place of the cluster's {}.", and_list(&kept)));
    }
    if !omitted.is_empty() {
        warnings
            .push(format!("{host} does not get the cluster's {}. Edit its configuration by hand.", and_list(&omitted)));
    }
    ChosenSettings { change, warnings }
}

impl Chooser<'_> {
    /// Whether the host lacks this value, and nothing else in the plan provides it.
    fn is_missing(&self, name: &str, sourced: &SourcedValue) -> bool {
        let gets_tls =
            self.member.configured("cert-file").is_none() && self.member.configured("peer-cert-file").is_none();
        if catalog::find_structural(name).is_some() || gets_tls && SET_WITH_TLS.contains(&name) {
            return false;
        }

        match (self.member.configured(name), &sourced.value) {
            (None, _) => true,
            (Some(own), Some(value)) => own != *value,
            (Some(_), None) => false,
        }
    }

    /// Half of a group from the host and half from the backup would be a combination that nobody has run.
    fn has_own_value(&self, name: &str) -> bool {
        let group = if RAFT_TIMES.contains(&name) { RAFT_TIMES.to_vec() } else { group_of(name) };
        group.into_iter().any(|name| {
            let own = self.member.configured(name);
            let default =
                catalog::find(name).zip(self.member.version()).map(|(known, version)| known.default_in(version));
            let theirs = self.predecessor.description.setting(name).or(default);
            own.is_some() && own.as_deref() != theirs
        })
    }

    /// `None`: the value is unknown or invalid, or etcd might not start with it on this host.
    fn make_change(&self, name: &str, sourced: &SourcedValue) -> Option<Change> {
        let value = sourced.value.as_deref()?;
        let known = catalog::find(name)?;

        let is_supported = self.member.version().is_none_or(|version| known.is_in(version));
        let is_ignored = self.member.config.uses_config_file() && catalog::NOT_IN_FILE.contains(&name);
        if !is_supported || is_ignored || !self.fits_host(name, value) {
            return None;
        }

        let change = Change::parse(&[format!("{name}={value}")], &[]).ok()?;
        self.member.with_change(&change).edits().is_ok().then_some(change)
    }

    /// Whether the host has the files and addresses that the value names.
    fn fits_host(&self, name: &str, value: &str) -> bool {
        match name {
            "auth-token" => self.predecessor.list_token_keys().into_iter().all(|path| self.will_have_file(path)),
            "listen-metrics-urls" => value.split(',').all(|url| self.can_listen_at(url)),
            "log-output" | "log-outputs" => value.split(',').all(|output| LOG_STREAMS.contains(&output)),
            "enable-log-rotation" | "log-rotation-config-json" => false,
            _ => !SET_WITH_TLS.contains(&name),
        }
    }

    fn will_have_file(&self, path: &str) -> bool {
        let own = self.observations.query_host(self.member.host, op::ReadCertificates { paths: vec![path.to_owned()] });
        let is_saved =
            || self.described.list_files().is_some_and(|files| files.find(self.predecessor.name, path).is_some());
        // After a failed query, the setting is named for the operator.
        own.is_ok_and(|own| own.get(path).is_some() || is_saved())
    }

    fn can_listen_at(&self, url: &str) -> bool {
        let Some(address) = parse_url(url) else { return false };
        let own = self.member.service.start_environment.addresses.as_deref().unwrap_or_default();
        address.is_local() || address.host.parse::<IpAddr>().is_ok_and(|address| own.contains(&address))
    }
}
