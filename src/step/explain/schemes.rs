//! Detects an HTTP/HTTPS mismatch between a member's listeners and the URLs used to reach it.

use url::Url;

use super::{Explanation, Investigation, Reason, new_explanation};
use crate::base::hint::{Hint, etcdops};
use crate::cluster::observed::MemberHealth;
use crate::host::service::signs::then_restart;

/// A client endpoint mismatch takes precedence, because it hides the member's health.
pub(super) fn explain_mismatch(case: &Investigation<'_>) -> Option<Explanation> {
    let service = case
        .subject
        .service
        .filter(|service| service.process.main_pid.is_some() && service.process.read_error.is_none())?;

    let silent =
        case.subject.state.filter(|state| state.standing != MemberHealth::Healthy && state.raft_term.is_none());
    let client = silent
        .and_then(|state| find_scheme_mismatch(&[state.endpoint.as_str()], service.setting("listen-client-urls")?));

    // The inventory's peer URL may be outdated, so only a registered one counts.
    let registered = case.subject.member.map_or_default(|_| case.subject.peer_urls(case.cluster));
    let peer = service.setting("listen-peer-urls").and_then(|listeners| find_scheme_mismatch(&registered, listeners));
    let peer =
        peer.map(|(used, served)| format!("serves its peers over {served}, but its registered peer URL uses {used}"));

    let found = match (client, peer) {
        (Some((used, served)), peer) => {
            let peer = peer.map_or_default(|peer| format!(". It also {peer}"));
            new_explanation(
                Reason::EndpointWrong,
                format!("etcd is running and serves clients over {served}, but its endpoint uses {used}{peer}"),
                Hint::repair(format!("Use {served} in the inventory or in --endpoints")).and_run(etcdops("health")),
            )
        }
        (None, Some(peer)) => new_explanation(
            Reason::PeerUrlWrong,
            format!("etcd {peer}"),
            then_restart("Set listen-peer-urls on {host} to the scheme of the registered peer URL"),
        ),
        (None, None) => return None,
    };
    Some(Explanation { is_permanent: true, ..found })
}

/// Returns the schemes of the first URL and of the listener on its port. Returns `None` if any URL matches its
/// listener, or has no listener and so may be a proxy.
fn find_scheme_mismatch(urls: &[&str], listeners: &str) -> Option<(String, String)> {
    let listeners: Vec<Url> = listeners.split(',').filter_map(|url| Url::parse(url.trim()).ok()).collect();
    let mut first = None;
    for url in urls {
        let url = Url::parse(url).ok()?;
        let on_port = |listener: &&Url| listener.port() == url.port() && (is_loopback(&url) || !is_loopback(listener));
        let served: Vec<&str> = listeners.iter().filter(on_port).map(Url::scheme).collect();
        if served.contains(&url.scheme()) {
            return None;
        }
        first.get_or_insert((url.scheme().to_owned(), (*served.first()?).to_owned()));
    }
    first
}

fn is_loopback(url: &Url) -> bool {
    url.host_str().is_some_and(|host| host == "localhost" || host == "[::1]" || host.starts_with("127."))
}
