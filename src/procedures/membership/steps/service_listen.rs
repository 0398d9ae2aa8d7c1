//! The action `service.listen`.

use std::net::IpAddr;

use serde::{Deserialize, Serialize};

use crate::base::hint::etcdops;
use crate::cluster::inventory::address::{Address, parse_url};
use crate::host::service::ServiceState;
use crate::host::settings::called::{LISTEN_PEER_URLS, accepts_connections_to, matches_host};
use crate::host::settings::next_start::{LISTENERS, Listener, listeners_conflict};
use crate::op::Observations;
use crate::step::{ActionKind, Fact, NotDone, StepContext};

/// etcd's own default.
const DEFAULT: &str = "http://localhost:2380";

/// Computes `listen-peer-urls` for a change of the peer URL. Read-only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ServiceListen {
    /// The peer URL that the member will have.
    pub peer_url: String,
}

pub const KIND: ActionKind = ActionKind::fact_on_hosts::<ServiceListen>("service.listen");

#[derive(Debug, Serialize, schemars::JsonSchema)]
pub struct ListenUrls {
    /// `listen-peer-urls` must change.
    changes: bool,
    /// The value during the change, which covers the old and the new URL.
    both: String,
    /// The value after the change.
    after: String,
}

/// Returns the listen URLs for the time when both peer URLs must work, and those for afterwards. Returns `None` if the
/// current ones already serve the new peer URL.
///
/// `own` has the addresses of the host, if they are known. `others` has etcd's other listeners, each with its setting.
fn listen_urls(
    now: &str,
    peer_url: &str,
    own: Option<&[IpAddr]>,
    others: &[(&str, Address)],
) -> Result<Option<(String, String)>, String> {
    let wrong = |text: &str| format!("`{text}` is not a URL");
    let wanted = parse_url(peer_url).ok_or_else(|| wrong(peer_url))?;
    let mut places = Vec::new();
    for text in now.split(',').map(str::trim).filter(|text| !text.is_empty()) {
        let place = parse_url(text).ok_or_else(|| wrong(text))?;
        if place.is_https != wanted.is_https {
            return Err(format!("it listens for its peers at {text}, and the new URL {peer_url} has another scheme"));
        }
        places.push(place);
    }

    let mut after = places.first().cloned().ok_or_else(|| wrong(now))?;
    if places.iter().any(|place| accepts_connections_to(place, &wanted)) {
        return Ok(None);
    }

    after.port = wanted.port;
    // etcd listens on addresses, not on names. The present address stays if it can serve the new URL.
    if !matches_host(&after, &wanted) || others.iter().any(|(_, other)| listeners_conflict(other, &after)) {
        after.host = match wanted.host.parse::<IpAddr>() {
            Ok(address) if own.is_none_or(|own| own.contains(&address)) => wanted.host.clone(),
            // etcd does not start with an address that the host lacks. Connections may be forwarded to the current one.
            Ok(_) if !after.is_loopback() => after.host,
            _ => "0.0.0.0".to_owned(),
        };
    }
    if places.contains(&after) {
        return Ok(None);
    }

    // A name may lead to any address of the host, also to that of the other listener.
    let may_lead_there = wanted.host != after.host;
    let conflicts = |other: &Address| other.port == after.port && (may_lead_there || listeners_conflict(other, &after));
    if let Some((setting, other)) = others.iter().find(|(_, other)| conflicts(other)) {
        return Err(format!(
            "etcd itself has port {} for something else: {setting} has {}; its peers need another port",
            after.port,
            other.url()
        ));
    }

    // A listener on all addresses of a port excludes one on a single address.
    let all = after.host.parse::<IpAddr>().is_ok_and(|address| address.is_unspecified());
    let kept = places.iter().filter(|place| !(all && place.port == after.port));
    let both: Vec<String> = kept.chain([&after]).map(Address::url).collect();
    Ok(Some((both.join(","), after.url())))
}

/// Where etcd listens for others than peers, each place with its setting.
fn other_listeners(service: &ServiceState) -> Vec<(&'static str, Address)> {
    let others = LISTENERS.into_iter().filter(|listener| listener.key != LISTEN_PEER_URLS);
    let places = others.flat_map(|Listener { key: setting, default }| {
        let urls = service.setting(setting).unwrap_or(default).split(',');
        urls.filter_map(parse_url).map(move |place| (setting, place))
    });
    places.collect()
}

impl Fact for ServiceListen {
    type Output = ListenUrls;

    fn describe_query(&self, _context: &StepContext<'_>) -> String {
        format!("find out whether etcd listens for {}", self.peer_url)
    }

    fn evaluate(&self, context: &StepContext<'_>, observations: &Observations) -> Result<ListenUrls, NotDone> {
        let service = observations.service(context.host_name())?;
        if let Some(reason) = &service.process.read_error {
            return Err(NotDone::Unknown(reason.clone()));
        }
        let now = service.setting(LISTEN_PEER_URLS).unwrap_or(DEFAULT);
        if self.peer_url.starts_with("https://") && !now.contains("https://") {
            return Err(NotDone::Refused {
                reason: format!("{} serves its peers without TLS, and all members must switch", context.host_name()),
                hint: etcdops("certs enable").into(),
            });
        }

        let own = service.start_environment.addresses.as_deref();
        let others = other_listeners(service);
        Ok(match listen_urls(now, &self.peer_url, own, &others).map_err(NotDone::Conflict)? {
            Some((both, after)) => ListenUrls { changes: true, both, after },
            None => ListenUrls { changes: false, both: now.to_owned(), after: now.to_owned() },
        })
    }
}

#[cfg(test)]
mod tests {
    use std::net::IpAddr;

    use super::other_listeners;
    use crate::host::service::ServiceState;
    use crate::host::settings::{Setting, SettingFrom};

    fn listen_urls(now: &str, peer_url: &str) -> Result<Option<(String, String)>, String> {
        super::listen_urls(now, peer_url, None, &[])
    }

    /// The listen URL for a new peer URL, or the refusal. etcd listens for its peers on port 2380 of `now`.
    fn moved(now: &str, settings: &[(&str, &str)], peer_url: &str) -> Result<String, String> {
        let set = |(key, value): &(&str, &str)| {
            let setting = Setting { value: (*value).to_owned(), from: SettingFrom::Flag };
            ((*key).to_owned(), setting)
        };
        let service = ServiceState { settings: settings.iter().map(set).collect(), ..ServiceState::default() };
        let now = format!("http://{now}:2380");
        super::listen_urls(&now, peer_url, None, &other_listeners(&service)).map(|found| found.unwrap().1)
    }

    #[test]
    fn port_of_another_etcd_listener_is_refused() {
        let clients = ("listen-client-urls", "http://10.0.0.1:4001, http://127.0.0.1:4001");
        let set = [clients, ("listen-metrics-urls", "http://127.0.0.1:2381")];
        let refused = |now: &str, url: &str| moved(now, &set, url).unwrap_err();
        assert!(refused("0.0.0.0", "http://10.0.0.1:4001").contains("listen-client-urls has http://10.0.0.1:4001"));
        assert!(refused("0.0.0.0", "http://etcd-1:2381").contains("listen-metrics-urls has http://127.0.0.1:2381"));
        assert!(
            refused("10.0.0.2", "http://etcd-1:4001").contains("port 4001"),
            "the name may lead to the clients' port"
        );
        assert_eq!(moved("0.0.0.0", &set, "http://etcd-1:2379").as_deref(), Ok("http://0.0.0.0:2379"));
        assert!(moved("0.0.0.0", &[], "http://etcd-1:2379").is_err(), "etcd's own default");
    }

    #[test]
    fn two_addresses_of_a_host_may_have_the_same_port() {
        let set = [("listen-client-urls", "http://10.0.0.1:2379")];
        for now in ["10.0.0.1", "10.0.0.2", "0.0.0.0"] {
            assert_eq!(moved(now, &set, "http://10.0.0.2:2379").as_deref(), Ok("http://10.0.0.2:2379"), "{now}");
        }
        assert!(moved("0.0.0.0", &[("listen-client-urls", "http://0.0.0.0:2379")], "http://10.0.0.2:2379").is_err());
    }

    #[test]
    fn it_never_listens_at_an_address_that_the_host_lacks() {
        let own: [IpAddr; 2] = ["10.0.0.3", "10.0.0.7"].map(|address| address.parse().unwrap());
        let on = |now: &str, url: &str| super::listen_urls(now, url, Some(&own), &[]).unwrap().map(|(_, after)| after);
        assert_eq!(on("http://10.0.0.3:2380", "http://10.0.0.7:2380").as_deref(), Some("http://10.0.0.7:2380"));
        assert_eq!(on("http://10.0.0.3:2380", "http://10.0.0.2:2380"), None);
        assert_eq!(on("http://10.0.0.3:2380", "http://10.0.0.2:2390").as_deref(), Some("http://10.0.0.3:2390"));
        assert_eq!(on("http://127.0.0.1:2380", "http://10.0.0.2:2380").as_deref(), Some("http://0.0.0.0:2380"));
    }

    #[test]
    fn it_listens_on_both_first_and_only_where_it_must() {
        let found = listen_urls("https://0.0.0.0:2380", "https://etcd-3:2390").unwrap();
        assert_eq!(
            found,
            Some(("https://0.0.0.0:2380,https://0.0.0.0:2390".to_owned(), "https://0.0.0.0:2390".to_owned()))
        );
        assert_eq!(listen_urls("https://0.0.0.0:2380", "https://other-name:2380").unwrap(), None);
        assert!(listen_urls("http://0.0.0.0:2380", "https://etcd-3:2380").unwrap_err().contains("another scheme"));
        assert!(listen_urls("", "https://etcd-3:2380").is_err());
        let moved = listen_urls("http://10.0.0.3:2380", "http://10.0.0.7:2380").unwrap().unwrap();
        assert_eq!(moved.0, "http://10.0.0.3:2380,http://10.0.0.7:2380");
        let six = listen_urls("http://[::]:2380", "http://[2001:db8::1]:2381").unwrap().unwrap();
        assert_eq!(six.1, "http://[::]:2381");
        let usual = listen_urls("https://0.0.0.0:2380", "https://etcd-3:443").unwrap().unwrap();
        assert_eq!(usual.1, "https://0.0.0.0:443", "etcd wants every port said");
        assert_eq!(listen_urls("https://0.0.0.0:443", "https://etcd-3").unwrap(), None);
        let alone = listen_urls("http://localhost:2380", "http://etcd-1:2380").unwrap().unwrap();
        assert_eq!(alone, ("http://0.0.0.0:2380".to_owned(), "http://0.0.0.0:2380".to_owned()));
        let alone = listen_urls("http://127.0.0.1:2380", "http://etcd-1:2390").unwrap().unwrap();
        assert_eq!(alone.0, "http://127.0.0.1:2380,http://0.0.0.0:2390");
    }
}
