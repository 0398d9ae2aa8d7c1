//! The settings for etcd's next start, from the step's parameters and the host's present settings.

use std::collections::BTreeMap;
use std::net::IpAddr;

use super::{ClusterState, EtcdConfigure};
use crate::cluster::inventory::address::{Address, parse_url, resolve_host_loopback};
use crate::cluster::upgrade;
use crate::cluster::version::InvalidVersion;
use crate::host::settings::called::AdvertisedUrl;
use crate::host::settings::writer::WantedSettings;
use crate::host::settings::{ConfigState, env_var_name, renamed};
use crate::step::StepContext;

/// The setting with which etcd finds the members of a new cluster through DNS.
pub(super) const DISCOVERY_SRV: &str = "discovery-srv";

pub(super) fn compute_settings(
    action: &EtcdConfigure,
    context: &StepContext<'_>,
    config: &ConfigState,
) -> Result<WantedSettings, String> {
    let without = action.unset.iter().map(|name| config.key_for(name)).collect();
    let mut wanted =
        WantedSettings { set: action.explicit_settings(context), without, ready_within: action.ready_within };

    if let Some(version) = &action.for_version {
        let version: upgrade::WantedVersion = version.parse().map_err(|error: InvalidVersion| error.to_string())?;
        let own = renamed::plan_for_version(config, version.version())?;
        wanted.set.extend(own.set);
        wanted.without.extend(own.without);
    }

    let Some(members) = &action.initial_cluster else {
        return Ok(wanted);
    };
    let members = members.known().ok_or("the members are not known yet")?;
    let own = wanted.set.get("name").map_or("", String::as_str);
    let members = &fill_missing_name(members, own);

    // etcd refuses an initial cluster together with any kind of discovery.
    let by_dns = wanted.set.contains_key(DISCOVERY_SRV);
    if !by_dns {
        wanted.set.insert("initial-cluster".to_owned(), members.clone());
    }
    let conflicting = config.settings.keys().filter(|key| {
        let finds_members = key.split('-').next() == Some("discovery") || by_dns && *key == "initial-cluster";
        finds_members && !wanted.set.contains_key(*key) && !wanted.without.contains(key)
    });
    let conflicting: Vec<String> = conflicting.cloned().collect();
    wanted.without.extend(conflicting);

    add_urls(action, &mut wanted.set, members, context, config)?;
    add_directories(&mut wanted.set, context, config);
    Ok(wanted)
}

/// Makes etcd use the directories that the plan has prepared. It knows nothing of the inventory, and its default data
/// directory changes with its name.
fn add_directories(set: &mut BTreeMap<String, String>, context: &StepContext<'_>, config: &ConfigState) {
    // The inventory has paths on the host.
    if config.mounts().is_some() {
        return;
    }

    let old_name = config.value("name").filter(|name| !name.is_empty()).unwrap_or("default");
    let is_renamed = set.get("name").is_some_and(|name| name != old_name);
    let data_dir = context.host.and_then(|host| host.data_dir.clone());
    let data_dir = data_dir.or_else(|| is_renamed.then(|| format!("{old_name}.etcd")));
    let wal_dir = context.host.and_then(|host| host.wal_dir.clone());

    for (key, path) in [("data-dir", data_dir), ("wal-dir", wal_dir)] {
        if let Some(path) = path.filter(|_| config.value(key).is_none_or(str::is_empty)) {
            set.entry(key.to_owned()).or_insert(path);
        }
    }
}

/// Fills in missing or unusable listen and advertise URLs from the initial cluster and the inventory.
fn add_urls(
    action: &EtcdConfigure,
    set: &mut BTreeMap<String, String>,
    members: &str,
    context: &StepContext<'_>,
    config: &ConfigState,
) -> Result<(), String> {
    let name = set.get("name").cloned().unwrap_or_default();
    let own: Vec<&str> = members
        .split(',')
        .filter_map(|part| part.split_once('='))
        .filter(|(member, _)| *member == name)
        .map(|(_, url)| url)
        .collect();
    if own.is_empty() {
        return Err(format!("the initial cluster {members} has no member {name}"));
    }

    let mut default_to = |key: &str, value: String| {
        set.entry(key.to_owned()).or_insert(value);
    };

    // A container's internal ports may differ from its published ports.
    let exact = action.urls_of_inventory && config.container.is_none();
    if !config.value("initial-advertise-peer-urls").is_some_and(|urls| has_same_urls(urls, &own)) {
        default_to("initial-advertise-peer-urls", own.join(","));
    }
    let serves_peers = |urls: &str| own.iter().all(|at| AdvertisedUrl::by_peers(at).is_served_by(Some(urls)));
    if config.value("listen-peer-urls").is_none_or(|urls| lacks_tls(urls, own[0]) || exact && !serves_peers(urls)) {
        let same_addresses = config.value("listen-peer-urls").map(with_tls).filter(|urls| exact && serves_peers(urls));
        let listens = match same_addresses {
            Some(urls) => urls,
            None => listen_urls(&own)?,
        };
        default_to("listen-peer-urls", listens);
    }

    let client = context.host.and_then(|host| host.client_url.as_deref()).map(resolve_host_loopback);
    let Some(client) = client.as_deref().map(|url| url.trim_end_matches('/')) else {
        return Ok(());
    };
    let serves_clients = |urls: &str| AdvertisedUrl::by_clients(client, false).is_served_by(Some(urls));
    let kept = config.value("listen-client-urls");
    let kept = kept.filter(|urls| !lacks_tls(urls, client) && (!exact || serves_clients(urls)));
    let same_addresses = config.value("listen-client-urls").map(with_tls).filter(|urls| exact && serves_clients(urls));
    let listens = match kept.map(str::to_owned).or(same_addresses) {
        Some(urls) => urls,
        None => listen_urls(&[client])?,
    };
    if kept.is_none() {
        default_to("listen-client-urls", listens.clone());
    }

    let is_useless = |urls: &str| {
        // Others cannot use a loopback address, which the sample config of a package advertises.
        is_loopback_only(urls) && !is_loopback_only(client)
            || advertises_unserved_http(urls, &listens, client)
            || action.urls_of_inventory && !urls.split(',').any(|url| url.trim().trim_end_matches('/') == client)
    };
    if config.value("advertise-client-urls").is_none_or(is_useless) {
        default_to("advertise-client-urls", client.to_owned());
    }
    Ok(())
}

impl EtcdConfigure {
    /// The settings in the step's own parameters.
    fn explicit_settings(&self, context: &StepContext<'_>) -> BTreeMap<String, String> {
        let mut set = self.settings.clone();
        let name = self.name.as_deref();
        let name = name.or_else(|| self.initial_cluster.as_ref().map(|_| context.host_name()));
        let state = self.state.map(|state| match state {
            ClusterState::New => "new",
            ClusterState::Existing => "existing",
        });
        for (key, value) in
            [("name", name), ("initial-cluster-state", state), ("initial-cluster-token", self.token.as_deref())]
        {
            if let Some(value) = value {
                set.insert(key.to_owned(), value.to_owned());
            }
        }
        set
    }

    /// The settings that the step asks for, whatever the host has now.
    pub(super) fn requested_settings(&self, context: &StepContext<'_>) -> BTreeMap<String, String> {
        let mut set = self.explicit_settings(context);
        if let Some(members) = self.initial_cluster.as_ref().filter(|_| !set.contains_key(DISCOVERY_SRV)) {
            set.insert("initial-cluster".to_owned(), members.to_string());
        }
        set
    }

    /// The settings as lines of an environment file, for a person to write.
    pub(super) fn env_file_lines(&self, context: &StepContext<'_>) -> Vec<String> {
        let set = self.requested_settings(context);
        let mut lines: Vec<String> =
            set.iter().map(|(key, value)| format!("{}=\"{value}\"", env_var_name(key))).collect();
        if set.contains_key("initial-cluster") {
            lines.push("no ETCD_DISCOVERY…".to_owned());
        }
        lines
    }
}

/// Adds the member's own name where it is missing: records of earlier versions lack it if the inventory had no peer URL for the host.
fn fill_missing_name(members: &str, own: &str) -> String {
    let named = members.split(',').map(|member| match member.strip_prefix('=') {
        Some(url) => format!("{own}={url}"),
        None => member.to_owned(),
    });
    let mut named: Vec<String> = named.collect();
    named.sort();
    named.join(",")
}

/// The URL uses TLS, but etcd is set to listen without it.
fn lacks_tls(listens: &str, url: &str) -> bool {
    url.starts_with("https:") && !listens.contains("https:")
}

/// The same listen addresses with TLS. Adding TLS must not expose etcd on more interfaces.
fn with_tls(listens: &str) -> String {
    listens.replace("http://", "https://")
}

/// Whether the host advertises an HTTP URL although etcd will serve remote clients only over TLS.
fn advertises_unserved_http(advertised: &str, listens: &str, client: &str) -> bool {
    let mut advertised = advertised.split(',').filter_map(parse_url);
    let mut listeners = listens.split(',').filter_map(parse_url);
    let is_open = |address: Address| !address.is_https && (!address.is_loopback() || is_loopback_only(client));
    client.starts_with("https:") && advertised.any(|address| !address.is_https) && !listeners.any(is_open)
}

pub(in crate::step) fn is_loopback_only(urls: &str) -> bool {
    urls.split(',').filter_map(parse_url).all(|address| address.is_loopback())
}

fn has_same_urls(urls: &str, own: &[&str]) -> bool {
    let mut there: Vec<&str> = urls.split(',').map(|url| url.trim().trim_end_matches('/')).collect();
    let mut own: Vec<&str> = own.iter().map(|url| url.trim_end_matches('/')).collect();
    there.sort_unstable();
    own.sort_unstable();
    there == own
}

/// The URLs to listen on. etcd needs addresses there: names are replaced by 0.0.0.0.
fn listen_urls(urls: &[&str]) -> Result<String, String> {
    let mut found = Vec::new();
    for text in urls {
        let mut address = parse_url(text).ok_or_else(|| format!("`{text}` is not a URL of etcd"))?;
        if address.host.parse::<IpAddr>().is_err() {
            "0.0.0.0".clone_into(&mut address.host);
        }
        let one = address.url();
        if !found.contains(&one) {
            found.push(one);
        }
    }
    Ok(found.join(","))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::cluster::host::Host;
    use crate::host::settings::{Setting, SettingFrom};
    use crate::step::Deferred;
    use crate::step::membership::tests::{with_context, with_host_context};

    /// The new URLs of a member that has this client URL in the inventory, and these settings.
    fn urls(client_url: &str, set: &[(&str, &str)], urls_of_inventory: bool) -> BTreeMap<String, String> {
        let setting = |value: &str| {
            let from = SettingFrom::EnvFile("/etc/default/etcd".to_owned());
            Setting { value: value.to_owned(), from }
        };
        let settings = set.iter().map(|(key, value)| ((*key).to_owned(), setting(value))).collect();
        let config = ConfigState { settings, ..ConfigState::default() };
        let host = Host { client_url: Some(client_url.to_owned()), ..Host::named("etcd-4") };
        let peer_url = client_url.replace("2379", "2380");
        let configure = EtcdConfigure {
            initial_cluster: Some(Deferred::Known(format!("etcd-4={peer_url}"))),
            state: Some(ClusterState::Existing),
            urls_of_inventory,
            ..EtcdConfigure::default()
        };
        let mut found = None;
        with_context(|context| {
            let there = StepContext { host: Some(&host), ..*context };
            found = Some(compute_settings(&configure, &there, &config).unwrap());
        });
        let set = found.unwrap().set;
        set.into_iter().filter(|(key, _)| key.ends_with("-urls")).collect()
    }

    #[test]
    fn joining_removes_unsupported_settings() {
        let step = json!({ "initial_cluster": "etcd-4=http://etcd-4:2380", "for_version": "3.6" });
        let configure: EtcdConfigure = serde_json::from_value(step).unwrap();
        let setting = Setting { value: "true".to_owned(), from: SettingFrom::Flag };
        let settings = ["enable-v2", "discovery"].map(|key| (key.to_owned(), setting.clone()));
        let config = ConfigState { settings: settings.into(), ..ConfigState::default() };
        with_host_context("etcd-4", |context| {
            assert_eq!(compute_settings(&configure, context, &config).unwrap().without, ["enable-v2", "discovery"]);
        });
    }

    #[test]
    fn a_member_without_a_data_directory_uses_the_one_that_was_prepared() {
        let data_dir = |in_inventory: Option<&str>, configured: &[(&str, &str)]| {
            let setting = |value: &str| Setting { value: value.to_owned(), from: SettingFrom::Flag };
            let settings = configured.iter().map(|(key, value)| ((*key).to_owned(), setting(value))).collect();
            let config = ConfigState { settings, ..ConfigState::default() };
            let host = Host { data_dir: in_inventory.map(str::to_owned), ..Host::named("etcd-4") };

            let mut set = BTreeMap::from([("name".to_owned(), "etcd-4".to_owned())]);
            with_context(|context| add_directories(&mut set, &StepContext { host: Some(&host), ..*context }, &config));
            set.remove("data-dir")
        };

        assert_eq!(data_dir(None, &[]).as_deref(), Some("default.etcd"));
        assert_eq!(data_dir(Some("/srv/etcd"), &[]).as_deref(), Some("/srv/etcd"));
        assert_eq!(data_dir(None, &[("name", "etcd-4")]), None);
        assert_eq!(data_dir(Some("/srv/etcd"), &[("data-dir", "/data")]), None);
    }

    /// The new advertised client URL of a joining member that has this client URL and setting.
    fn advertised(client_url: &str, set: &str) -> Option<String> {
        urls(client_url, &[("advertise-client-urls", set)], false).remove("advertise-client-urls")
    }

    #[test]
    fn missing_member_name_defaults_to_the_host() {
        let recorded = "=http://etcd-3:2380,etcd-1=http://etcd-1:2380";
        let complete = "etcd-1=http://etcd-1:2380,etcd-3=http://etcd-3:2380";
        assert_eq!(fill_missing_name(recorded, "etcd-3"), complete);
        assert_eq!(fill_missing_name(complete, "etcd-3"), complete);
    }

    #[test]
    fn a_loopback_address_is_not_advertised_for_a_host_with_another_name() {
        let url = "http://etcd-4:2379";
        assert_eq!(advertised(url, "http://localhost:2379").as_deref(), Some(url));
        assert_eq!(advertised(url, "http://10.0.0.4:2379"), None);
        assert_eq!(advertised(url, "http://127.0.0.1:2379,http://10.0.0.4:2379"), None);
        // All members of a playground are on this machine.
        assert_eq!(advertised("http://127.0.0.1:2379", "http://127.0.0.1:2379"), None);
    }

    #[test]
    fn a_url_without_tls_is_not_advertised_where_etcd_speaks_only_tls() {
        let url = "https://etcd-4:2379";
        // Also if the listen address changes in the same step, as it does for `http://0.0.0.0:2379`.
        for listens in ["http://0.0.0.0:2379", "https://0.0.0.0:2379", "https://10.0.0.4:2379,http://127.0.0.1:2379"] {
            for (there, new) in [
                ("http://etcd-4:2379", Some(url)),
                ("http://10.0.0.4:2379", Some(url)),
                ("https://10.0.0.4:2379", None),
                ("https://etcd-4:2379,http://etcd-4:2379", Some(url)),
            ] {
                let set = [("listen-client-urls", listens), ("advertise-client-urls", there)];
                let found = urls(url, &set, false);
                assert_eq!(found.get("advertise-client-urls").map(String::as_str), new, "{listens} {there}");
            }
        }
        // Clients without TLS are served beside the others.
        let both = [
            ("listen-client-urls", "https://0.0.0.0:2379,http://0.0.0.0:4001"),
            ("advertise-client-urls", "https://etcd-4:2379,http://etcd-4:4001"),
        ];
        assert!(!urls(url, &both, false).contains_key("advertise-client-urls"));
    }

    #[test]
    fn new_cluster_uses_inventory_urls() {
        let keys = ["listen-client-urls", "advertise-client-urls", "listen-peer-urls", "initial-advertise-peer-urls"];
        let changed = |client_url: &str, values: [&str; 4]| -> Vec<String> {
            let set: Vec<(&str, &str)> = keys.into_iter().zip(values).collect();
            let new = urls(client_url, &set, true);
            keys.iter().map(|key| new.get(*key).cloned().unwrap_or_default()).collect()
        };
        let plain = ["http://0.0.0.0:2379", "http://etcd-4:2379", "http://0.0.0.0:2380", "http://etcd-4:2380"];
        let secure = ["https://0.0.0.0:2379", "https://etcd-4:2379", "https://0.0.0.0:2380", "https://etcd-4:2380"];
        let sample =
            ["http://localhost:2379", "http://localhost:2379", "http://localhost:2380", "http://localhost:2380"];
        let copied = ["http://0.0.0.0:4001", "http://etcd-1:2379", "http://0.0.0.0:7001", "http://etcd-1:2380"];
        for other in [secure, sample, copied] {
            assert_eq!(changed("http://etcd-4:2379", other), plain);
        }
        for other in [plain, sample, copied] {
            assert_eq!(changed("https://etcd-4:2379", other), secure);
        }
        // Specific listen addresses are kept.
        let own = ["http://10.0.0.4:2379,http://127.0.0.1:2379", plain[1], "http://10.0.0.4:2380", plain[3]];
        assert_eq!(changed("http://etcd-4:2379", own), [""; 4]);
        let with_tls = ["https://10.0.0.4:2379,https://127.0.0.1:2379", secure[1], "https://10.0.0.4:2380", secure[3]];
        assert_eq!(changed("https://etcd-4:2379", own), with_tls);
    }
}
