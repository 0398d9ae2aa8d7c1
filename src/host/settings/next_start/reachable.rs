//! Finds changed listen URLs that would cut a running member off from its peers or its clients.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use super::listen::{LISTENERS, Listener, listeners_conflict};
use super::{Start, StartFault, name_in_source};
use crate::cluster::inventory::address::{Address, parse_url};
use crate::host::settings::ConfigKind;

pub(super) fn find_faults(start: &Start<'_>) -> Vec<StartFault> {
    // An override of etcdops may hide a member from its clients on purpose.
    if start.running.is_none() || start.overridden {
        return Vec::new();
    }
    let [peers, clients, _] = LISTENERS;
    let mut found = Vec::new();
    let listed = &start.cluster.peer_urls;
    if would_cut_off(start, peers, listed) {
        let consequence = format!("the other members connect to {}", listed.join(", "));
        found.push(report_cut_off(start, peers, &consequence, "To change a peer URL, use `etcdops update-member`"));
    }
    let endpoint = start.cluster.endpoint.as_slice();
    if would_cut_off(start, clients, endpoint) {
        let consequence = format!("clients connect to {}", endpoint.concat());
        let if_intended = "If the change is intended, listen on both URLs until all clients use the new one";
        found.push(report_cut_off(start, clients, &consequence, if_intended));
    }
    found.extend(LISTENERS.into_iter().filter_map(|listener| find_taken_port(start, listener)));
    found
}

fn parse_addresses(urls: &str) -> Vec<Address> {
    urls.split(',').filter_map(parse_url).collect()
}

fn parse_ip(address: &Address) -> Option<IpAddr> {
    if address.host == "localhost" { Some(Ipv4Addr::LOCALHOST.into()) } else { address.host.parse().ok() }
}

fn is_wildcard(address: &Address) -> bool {
    parse_ip(address).is_some_and(|ip| ip.is_unspecified())
}

/// Whether a connection to `url` may arrive at the listener. A name may resolve to any address but loopback.
fn serves(listener: &Address, url: &Address) -> bool {
    let same_address = match parse_ip(url) {
        _ if is_wildcard(listener) => true,
        Some(wanted) => parse_ip(listener) == Some(wanted),
        None => !listener.is_loopback(),
    };
    listener.is_https == url.is_https && listener.port == url.port && same_address
}

/// Whether these URLs are served now, and would not be after a restart.
fn would_cut_off(start: &Start<'_>, Listener { key, default }: Listener, urls: &[String]) -> bool {
    if start.running_settings().is_some_and(|running| running.get(key) == start.config.settings.get(key)) {
        return false;
    }

    let urls: Vec<Address> = urls.iter().filter_map(|url| parse_url(url)).collect();
    let set = start.config.value(key).unwrap_or(default);
    let next = parse_addresses(set);
    if urls.is_empty() || next.is_empty() || set.contains('$') || start.config.find_doubt_about(key).is_some() {
        return false;
    }

    let is_serving = |listener: &Address| urls.iter().any(|url| serves(listener, url));
    let Some(running) = start.running_settings() else {
        // The config file no longer says what etcd started with, but its sockets do.
        let has_scheme = |listener: &Address| urls.iter().any(|url| url.is_https == listener.is_https);
        let stays = |listener: &Address| has_scheme(listener) && !is_known_closed(start, listener);
        return !next.iter().any(|listener| is_serving(listener) || stays(listener));
    };

    let now = parse_addresses(running.get(key).map_or(default, |set| set.value.as_str()));
    let is_kept = |old: &Address| {
        let same_port = |new: &&Address| (new.is_https, new.port) == (old.is_https, old.port);
        next.iter().filter(same_port).any(|new| is_wildcard(new) || parse_ip(new) == parse_ip(old))
    };
    let serving: Vec<&Address> = now.iter().filter(|listener| is_serving(listener)).collect();
    if serving.is_empty() {
        // A proxy or a port mapping is in between, so only the present listeners are known to work.
        return !next.iter().any(is_serving) && !now.is_empty() && !now.iter().any(is_kept);
    }

    // Behind a name is the address that etcd listens on now, unless the host has lost that address.
    let is_present = |old: &&Address| {
        start.environment.addresses.as_ref().is_some_and(|own| parse_ip(old).is_some_and(|ip| own.contains(&ip)))
    };
    let moves = serving.iter().all(is_present) && !serving.iter().copied().any(is_kept);
    let by_name = urls.iter().all(|url| parse_ip(url).is_none());
    !next.iter().any(is_serving) || by_name && moves
}

fn report_cut_off(
    start: &Start<'_>,
    Listener { key, default }: Listener,
    consequence: &str,
    if_intended: &str,
) -> StartFault {
    let config = start.config;
    let name = name_in_source(config, key);
    let lost_file = config.files.iter().find(|file| file.kind == ConfigKind::EnvFile && !file.exists);
    let before = start.running_settings().and_then(|running| running.get(key));
    let restore =
        before.map_or_else(|| "restore the previous URLs".to_owned(), |set| format!("set {name}={} again", set.value));

    let (message, remedy) = match (config.value(key), lost_file) {
        (Some(urls), _) => (format!("{name}={urls}, but {consequence}"), format!("{restore}. {if_intended}")),
        (None, Some(file)) => (
            format!("{} is missing, so etcd would listen on {default}, but {consequence}", file.path),
            format!("restore {}", file.path),
        ),
        (None, None) => (format!("{key} is not set, so etcd would listen on {default}, but {consequence}"), restore),
    };
    StartFault::fatal(config.locate_setting(key), message, remedy)
}

fn overlaps(socket: &SocketAddr, listener: &Address) -> bool {
    listeners_conflict(&Address { is_https: false, host: socket.ip().to_string(), port: socket.port() }, listener)
}

/// Whether etcd's sockets are known, and this listener is not among them.
fn is_known_closed(start: &Start<'_>, listener: &Address) -> bool {
    // Go opens a wildcard listener for both IP versions.
    let is_same = |socket: &SocketAddr| {
        let same_address =
            parse_ip(listener) == Some(socket.ip()) || is_wildcard(listener) && socket.ip().is_unspecified();
        socket.port() == listener.port && same_address
    };
    start.environment.needs.sockets.as_ref().is_some_and(|sockets| !sockets.own.iter().any(is_same))
}

/// A new listener whose port another process holds.
fn find_taken_port(start: &Start<'_>, Listener { key, default }: Listener) -> Option<StartFault> {
    let config = start.config;
    let sockets = start.environment.needs.sockets.as_ref().filter(|_| config.value("socket-reuse-port").is_none())?;
    let is_taken = |listener: &&Address| {
        is_known_closed(start, listener) && sockets.foreign.iter().any(|socket| overlaps(socket, listener))
    };
    let urls = config.value(key).unwrap_or(default);
    let port = parse_addresses(urls).iter().find(is_taken)?.port;
    let message = format!("{}={urls}, but another process listens on port {port}", name_in_source(config, key));
    let remedy = format!("choose another port, or stop the process that `ss -ltnp sport = :{port}` shows");
    Some(StartFault::fatal(config.locate_setting(key), message, remedy))
}
