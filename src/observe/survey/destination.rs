//! Maps each survey query to its target and operation.

use super::Survey;
use crate::cluster::host::Host;
use crate::cluster::member::{Id, Member};
use crate::etcd_files::wal::{V2Kind, V2Name};
use crate::observe::responses::EndpointQuery;
use crate::op::v2;
use crate::op::{self, CallTarget, EtcdOp, HttpRequest};

impl<'a> Survey<'a> {
    pub(super) fn destination(&self, endpoint: usize, query: EndpointQuery) -> Option<CallTarget> {
        let url = &self.responses.endpoints[endpoint].url;
        let etcd = |op| Some(CallTarget::Etcd { endpoint: url.clone(), op });
        let client = |path: &str| Some(CallTarget::Http(HttpRequest::get(url, path)));
        let peer = |path: &str| Some(CallTarget::Http(HttpRequest::get(&self.peer_url(endpoint)?, path)));

        match query {
            EndpointQuery::Status => etcd(EtcdOp::Status),
            EndpointQuery::Members => etcd(EtcdOp::MemberList),
            EndpointQuery::Read => etcd(EtcdOp::LinearizableRead),
            EndpointQuery::Version => client("/version"),
            EndpointQuery::Live => client("/livez"),
            EndpointQuery::Ready => client("/health?exclude=NOSPACE&exclude=CORRUPT"),
            EndpointQuery::Keys => etcd(EtcdOp::CountKeys { revision: 0 }),
            EndpointQuery::Leases => etcd(EtcdOp::CountLeasedKeys),
            EndpointQuery::V2Keys => Some(CallTarget::Http(v2::build_request(url, &V2Name::new(V2Kind::Key, "")))),
            EndpointQuery::Quota => {
                let member = self.responses.endpoints[endpoint].status_ok().map(|status| Id(status.member_id));
                Some(CallTarget::Http(HttpRequest::metrics(url, member)))
            }
            EndpointQuery::PeerVersion => peer("/version"),
            EndpointQuery::PeerMembers => peer("/members"),
            EndpointQuery::Metrics => {
                let request = HttpRequest::get(&self.metrics_url(endpoint)?, "/metrics");
                Some(CallTarget::Http(HttpRequest { method: "HEAD".to_owned(), ..request }))
            }
            EndpointQuery::Log => Some(CallTarget::Host {
                host: self.host(endpoint)?.name.clone(),
                op: self.log_search()?.into(),
                tag: None,
            }),
            EndpointQuery::Service => Some(CallTarget::Host {
                host: self.host(endpoint)?.name.clone(),
                op: if self.cluster.statefulset.is_some() { op::InspectPod.into() } else { op::InspectService.into() },
                tag: None,
            }),
        }
    }

    /// The member at this endpoint, by ID or client URL.
    pub(super) fn member(&self, endpoint: usize) -> Option<&Member> {
        let endpoint = &self.responses.endpoints[endpoint];
        let id = endpoint.status_ok().map(|status| status.member_id);
        self.known_members.iter().find(|member| {
            Some(member.id.0) == id
                || Some(member.id) == endpoint.expected_member
                || member.client_urls.iter().any(|url| url.trim_end_matches('/') == endpoint.url.trim_end_matches('/'))
        })
    }

    pub(super) fn host(&self, endpoint: usize) -> Option<&'a Host> {
        let url = &self.responses.endpoints[endpoint].url;
        self.cluster.host_of_url(url).or_else(|| self.cluster.host_of_member(self.member(endpoint)?))
    }

    /// The probable peer URL of this endpoint's member.
    fn peer_url(&self, endpoint: usize) -> Option<String> {
        let from_list = self.member(endpoint).and_then(|member| member.peer_urls.first());
        let from_inventory = self.host(endpoint).and_then(|host| host.peer_url.as_ref());
        // The inventory comes first: the member list may still have a former address.
        from_inventory.or(from_list).cloned().or_else(|| {
            let url = &self.responses.endpoints[endpoint].url;
            url.trim_end_matches('/').strip_suffix(":2379").map(|base| format!("{base}:2380"))
        })
    }

    /// The metrics URL in etcd's settings, if it can be reached from here.
    fn metrics_url(&self, endpoint: usize) -> Option<String> {
        let service = self.responses.services.get(&self.host(endpoint)?.name)?.as_ref().ok()?;
        let listed = service.setting("listen-metrics-urls")?;
        let own = url::Url::parse(&self.responses.endpoints[endpoint].url).ok()?;
        listed.split(',').find_map(|text| external_url(text.trim(), own.host_str()?))
    }
}

/// The URL of a listener for use from another machine. `None`: it listens on a loopback address.
fn external_url(listener: &str, machine: &str) -> Option<String> {
    let mut url = url::Url::parse(listener).ok()?;
    let (is_wildcard, is_loopback) = match url.host()? {
        url::Host::Ipv4(address) => (address.is_unspecified(), address.is_loopback()),
        url::Host::Ipv6(address) => (address.is_unspecified(), address.is_loopback()),
        url::Host::Domain(name) => (false, name == "localhost"),
    };
    if is_wildcard {
        url.set_host(Some(machine)).ok()?;
    }
    (!is_loopback).then(|| url.as_str().trim_end_matches('/').to_owned())
}

/// Guesses a member's direct client URLs from its peer URLs, if it advertises only shared URLs such as a load
/// balancer's.
pub(super) fn guess_direct_urls(member: &Member, all: &[Member]) -> Vec<String> {
    let others = all.iter().filter(|other| other.id != member.id);
    let others: Vec<&String> = others.flat_map(|other| &other.client_urls).collect();
    let is_shared = |url: &String| others.contains(&url);
    if !member.client_urls.iter().all(is_shared) {
        return Vec::new();
    }
    let with_peer_host = |peer: &String, shared: &String| {
        let peer = url::Url::parse(peer).ok()?;
        let mut url = url::Url::parse(shared).ok()?;
        url.set_host(peer.host_str()).ok()?;
        Some(url.as_str().trim_end_matches('/').to_owned())
    };
    let on_peer_host = |peer| member.client_urls.iter().filter_map(move |shared| with_peer_host(peer, shared));
    member.peer_urls.iter().flat_map(on_peer_host).collect()
}

#[cfg(test)]
mod tests {
    use super::{external_url, guess_direct_urls};
    use crate::cluster::member::{Id, Member};

    #[test]
    fn members_behind_a_load_balancer_are_asked_at_their_peer_addresses() {
        let member = |number: u64, client: &str| Member {
            id: Id(number),
            name: format!("etcd-{number}"),
            peer_urls: vec![format!("https://etcd-{number}:2380")],
            client_urls: vec![client.to_owned()],
            learner: false,
        };
        let balanced = [1, 2, 3].map(|number| member(number, "https://etcd.example:2379"));
        assert_eq!(guess_direct_urls(&balanced[1], &balanced), ["https://etcd-2:2379"]);
        let apart = [member(1, "https://10.0.0.1:2379"), member(2, "https://10.0.0.2:2379")];
        assert_eq!(guess_direct_urls(&apart[0], &apart), Vec::<String>::new());
    }

    #[test]
    fn listener_url_is_converted_for_remote_access() {
        let resolve = |listener| external_url(listener, "etcd-1");
        assert_eq!(resolve("http://0.0.0.0:2381").as_deref(), Some("http://etcd-1:2381"));
        assert_eq!(resolve("https://[::]:2381").as_deref(), Some("https://etcd-1:2381"));
        assert_eq!(resolve("http://10.0.0.1:2381/").as_deref(), Some("http://10.0.0.1:2381"));
        assert_eq!(resolve("http://127.0.0.1:2381"), None);
        assert_eq!(resolve("http://localhost:2381"), None);
        assert_eq!(resolve("no url"), None);
    }
}
