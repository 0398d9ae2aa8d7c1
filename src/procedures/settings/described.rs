//! Chooses the settings that a blank host takes from the description in a backup. A value that the host has is kept.

use std::net::IpAddr;

use super::change::Change;
use super::effective::group_of;
use super::member::MemberChange;
use crate::base::humanize::and_list;
use crate::base::printable::escape_line;
use crate::cluster::description::SourcedValue;
use crate::cluster::host::Host;
use crate::cluster::inventory::address::{Address, parse_address};
use crate::host::settings::called::{AdvertisedUrl, LISTEN_CLIENT_URLS, LISTEN_PEER_URLS};
use crate::host::settings::catalog;
use crate::op::{self, Observations};
use crate::step::described::{Described, Predecessor};

/// They require files or certificates, so `tls.inherit` sets them together with those.
const SET_WITH_TLS: [&str; 4] =
    ["client-cert-allowed-hostname", "client-cert-auth", "client-crl-file", "peer-client-cert-auth"];
/// Only the same host gets them. Without them, it serves just the URLs in the inventory.
const OWN_URLS: [&str; 3] = ["advertise-client-urls", LISTEN_CLIENT_URLS, LISTEN_PEER_URLS];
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
    host: Option<&'a Host>,
    described: Described<'a>,
    predecessor: Predecessor<'a>,
    observations: &'a Observations,
}

pub(super) fn choose_settings(
    member: &MemberChange<'_>,
    host: Option<&Host>,
    described: Described<'_>,
    observations: &Observations,
) -> ChosenSettings {
    let predecessor = described.find_predecessor(member.host);
    let chooser = Chooser { member, host, described, predecessor, observations };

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
    let mut warnings = chooser.describe_other_directories();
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
    fn is_same_host(&self) -> bool {
        self.predecessor.name == self.member.host
    }

    /// The URL that this one of `OWN_URLS` must serve.
    fn find_inventory_url(&self, name: &str) -> Option<&str> {
        let host = self.host?;
        if name == LISTEN_PEER_URLS { host.peer_url.as_deref() } else { host.client_url.as_deref() }
    }

    /// The restored data is built before the host gets any settings. The old directory may have had a disk of its own.
    fn describe_other_directories(&self) -> Vec<String> {
        let host = self.member.host;
        let storage = &self.member.service.storage;
        let data_dir = storage.data_dir_link.as_deref().or(storage.data_dir.as_deref());

        let mut warnings = Vec::new();
        for (name, own) in [("data-dir", data_dir), ("wal-dir", storage.wal_dir.as_deref())] {
            let old = self.predecessor.description.find_directory(name).filter(|_| self.is_same_host());
            if let Some((old, own)) = old.zip(own.or(data_dir)).filter(|(old, own)| old != own) {
                let old = escape_line(old);
                warnings.push(format!("{host} had {name}={old}, and now uses {own}. To keep it, set it there first."));
            }
        }
        warnings
    }

    /// Whether the host lacks this value, and nothing else in the plan provides it.
    fn is_missing(&self, name: &str, sourced: &SourcedValue) -> bool {
        if OWN_URLS.contains(&name) {
            let is_in_inventory = sourced.value.as_deref() == self.find_inventory_url(name);
            return self.is_same_host() && !is_in_inventory && self.member.configured(name).is_none();
        }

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
        let assignment = [format!("{name}={value}")];
        let change = if OWN_URLS.contains(&name) {
            Change::parse_structural(&assignment).ok().filter(|_| self.has_usable_urls(name, value))?
        } else {
            Change::parse(&assignment, &[]).ok().filter(|_| self.is_usable(name, value))?
        };
        self.member.with_change(&change).edits().is_ok().then_some(change)
    }

    fn is_usable(&self, name: &str, value: &str) -> bool {
        let Some(known) = catalog::find(name) else { return false };

        let is_supported = self.member.version().is_none_or(|version| known.is_in(version));
        let is_ignored = self.member.config.uses_config_file() && catalog::NOT_IN_FILE.contains(&name);
        is_supported && !is_ignored && self.fits_host(name, value)
    }

    /// Whether the host has these addresses, and would be reachable at its URLs in the inventory.
    fn has_usable_urls(&self, name: &str, urls: &str) -> bool {
        let own = self.find_inventory_url(name);
        let called = match name {
            LISTEN_CLIENT_URLS => own.map(|url| AdvertisedUrl::by_clients(url, false)),
            LISTEN_PEER_URLS => own.map(AdvertisedUrl::by_peers),
            _ => {
                let is_valid = urls.split(',').all(|url| parse_plain_url(url).is_some());
                return is_valid && own.is_none_or(|own| urls.split(',').any(|url| url == own));
            }
        };
        urls.split(',').all(|url| self.can_listen_at(url)) && called.is_none_or(|url| url.is_served_by(Some(urls)))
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
        let Some(address) = parse_plain_url(url) else { return false };
        let own = self.member.service.start_environment.addresses.as_deref().unwrap_or_default();
        address.is_local() || address.host.parse::<IpAddr>().is_ok_and(|address| own.contains(&address))
    }
}

/// Accepts only a scheme, a valid host and a port, because the backup may be forged.
fn parse_plain_url(url: &str) -> Option<Address> {
    parse_address(url, false).ok().filter(|_| url.contains("://"))
}
