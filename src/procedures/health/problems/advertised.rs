//! Reachable members that advertise an unreachable client URL. Clients take their endpoints from the member list.

use super::groups::{ENDPOINT, Fault};
use crate::base::hint::{Hint, etcdops};
use crate::cluster::host::{ClusterConfig, Host, Route};
use crate::cluster::inventory::address::{Address, parse_url};
use crate::cluster::observed::MemberState;
use crate::findings::problem::{Code, Severity};
use crate::step::explain::HOST;

pub(super) fn advertised(cluster: &ClusterConfig, state: &MemberState) -> Option<Fault> {
    if let Some(other) = &state.listed_as {
        return Some(describe_impersonation(other));
    }

    // Only a response of the member itself shows how it can be reached.
    let member = state.member.as_ref().filter(|_| state.raft_term.is_some())?;
    let working_url = parse_url(&state.endpoint)?;
    let host = state.host.as_ref().and_then(|name| cluster.host(name));
    let urls: Vec<Address> = member.client_urls.iter().filter_map(|url| parse_url(url)).collect();

    // One port speaks either with TLS or without.
    let has_other_scheme = |url: &Address| {
        url.is_https != working_url.is_https && (&url.host, url.port) == (&working_url.host, working_url.port)
    };
    let through_ssh = host.map_or(cluster.route, |host| cluster.route_to(host)) != Route::Direct;
    let only_local = !through_ssh && !working_url.is_loopback() && urls.iter().all(Address::is_loopback);
    let reason = if urls.iter().any(has_other_scheme) {
        if working_url.is_https {
            "etcd advertises http:// to clients on a port that uses TLS"
        } else {
            "etcd advertises https:// to clients on a port without TLS"
        }
    } else if only_local && !urls.is_empty() {
        "etcd advertises only a loopback address to clients"
    } else {
        return None;
    };

    let right = if only_local { vec![own_url(host, state)] } else { corrected(&urls, &working_url, has_other_scheme) };
    // Members whose line differs only in their own URL share one problem.
    let right = match right.as_slice() {
        [one] if *one == state.endpoint => ENDPOINT.to_owned(),
        all => all.join(","),
    };

    Some(Fault {
        reason: None,
        severity: Severity::Warning,
        code: Code::ClientUrlWrong,
        state: "misconfigured",
        text: format!("{reason}. Clients that use the member list, such as `etcdctl --cluster`, cannot connect"),
        detail: None,
        hint: Hint::repair(format!("On {HOST}, set ETCD_ADVERTISE_CLIENT_URLS=\"{right}\" or the equivalent flag."))
            .line(Hint::after("Then run", etcdops("restart").arg(HOST))),
    })
}

fn describe_impersonation(other: &str) -> Fault {
    Fault {
        reason: None,
        severity: Severity::Warning,
        code: Code::ClientUrlWrong,
        state: "listed incorrectly",
        text: format!("the member list has the client URL of {other} for it"),
        detail: Some(format!("This happens if etcd starts on {other} with a copy of this member's data")),
        hint: Hint::after(
            "Once all members are healthy, publish its own name and URL again",
            etcdops("restart").arg(HOST),
        ),
    }
}

/// The URL at which this machine reaches the member: that of the inventory, since the one that responded may be a load
/// balancer's.
fn own_url(host: Option<&Host>, state: &MemberState) -> String {
    host.and_then(|host| host.client_url.clone()).unwrap_or_else(|| state.endpoint.clone())
}

/// The advertised URLs, with the right one in place of the wrong ones.
fn corrected(urls: &[Address], working_url: &Address, is_wrong: impl Fn(&Address) -> bool) -> Vec<String> {
    let mut right: Vec<String> = Vec::new();
    for url in urls {
        let url = if is_wrong(url) { working_url.url() } else { url.url() };
        if !right.contains(&url) {
            right.push(url);
        }
    }
    right
}
