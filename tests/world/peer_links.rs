//! New connections between peers, which a firewall can block while open ones keep working.

use etcdops::cluster::inventory::address::parse_url;
use etcdops::cluster::member::Id;
use etcdops::host::service::{LinkFault, PeerLinkState, PeerReply, ServiceState};
use etcdops::op::InspectWithLinks;
use etcdops::op::host::search_log::{RecentLine, RecentLog};

use super::World;
use super::state::State;

impl World {
    /// Drops new peer connections in one direction. Open connections keep working.
    pub fn block_new_connections(&self, from: &str, to: &str) {
        self.with_host(from, |state, source| {
            let destination = state.find(to).unwrap();
            state.blocked.insert((source, destination));
        });
    }

    /// Makes etcd's own connections fail in one direction, as a firewall rule for its user does.
    pub fn block_etcd_connections(&self, from: &str, to: &str) {
        self.with_host(from, |state, source| {
            let destination = state.find(to).unwrap();
            state.failing_dials.insert((source, destination));
        });
    }
}

impl State {
    /// Each running peer of the host's member, and whether the member has a stream to it.
    fn streams(&self, host: usize) -> impl Iterator<Item = (Id, bool)> {
        (0..self.hosts.len()).filter(move |other| *other != host).filter_map(move |other| {
            let own = self.hosts[host].process.as_ref()?;
            let peer = self.hosts[other].process.as_ref()?;
            Some((Id(peer.member), own.links.contains_key(&other) && !self.failing_dials.contains(&(host, other))))
        })
    }

    /// The state of each peer connection, and a byte counter that grows while it is open.
    pub(super) fn active_peers_metric(&self, host: usize, own: Id) -> String {
        let line = |(peer, is_open)| {
            let received = if is_open { self.now } else { 0 };
            format!(
                "etcd_network_active_peers{{Local=\"{own}\",Remote=\"{peer}\"}} {}\n\
                 etcd_network_peer_received_bytes_total{{From=\"{peer}\"}} {received}\n",
                u8::from(is_open)
            )
        };
        self.streams(host).chain(self.list_stopped_peers(host).map(|peer| (peer, false))).map(line).collect()
    }

    /// etcd keeps the series of a peer that no longer runs.
    fn list_stopped_peers(&self, host: usize) -> impl Iterator<Item = Id> {
        let own = self.hosts[host].process.iter();
        let members = own.flat_map(|process| self.data_dirs[process.data].applied.members.values());
        let is_running = |id: Id| self.hosts.iter().flat_map(|host| &host.process).any(|peer| peer.member == id.0);
        members.filter(|member| member.has_started()).map(|member| member.id).filter(move |id| !is_running(*id))
    }

    pub(super) fn stream_log(&self, host: usize) -> RecentLog {
        let line = |(peer, is_open)| {
            let event = if is_open { "established a" } else { "lost the" };
            RecentLine {
                age: 0,
                text: format!("{event} TCP streaming connection with peer {peer} (stream Message reader)"),
            }
        };
        RecentLog { lines: self.streams(host).map(line).collect() }
    }

    pub(super) fn can_connect(&self, from: usize, to: usize) -> bool {
        self.hosts_reach(from, to) && !self.blocked.contains(&(from, to))
    }

    /// Raft works over an open connection, or over a new one in either direction.
    pub(super) fn is_or_can_be_connected(&self, one: usize, other: usize) -> bool {
        let is_open = |here: usize, there: usize| {
            self.hosts[here].process.as_ref().is_some_and(|process| process.links.contains_key(&there))
        };
        if self.rejects_valid_certificates(one) || self.rejects_valid_certificates(other) {
            return false;
        }
        self.can_connect(one, other) || self.can_connect(other, one) || is_open(one, other) && is_open(other, one)
    }

    pub(super) fn inspect_with_links(&self, host: usize, op: &InspectWithLinks) -> ServiceState {
        let mut service = self.inspect(host);
        if !op.for_upgrade {
            service.start_environment.v2_before_upgrade = None;
        }
        service.changes.leftovers = op.leftovers.then(|| Ok(self.leftovers(host).into()));
        if service.process.main_pid.is_some() {
            let link =
                |url: &String| PeerLinkState { url: url.clone(), address: None, reply: self.peer_reply(host, url) };
            service.network.peer_links = op.peer_urls.iter().map(link).collect();
        }
        service
    }

    fn peer_reply(&self, from: usize, url: &str) -> PeerReply {
        let serves = |host: &usize| self.hosts[*host].process.as_ref().is_some_and(|process| process.serves_peers(url));
        // A host's fully qualified name also resolves.
        let named = parse_url(url).and_then(|address| self.find(address.host.split('.').next()?));
        let Some(to) = named.or_else(|| (0..self.hosts.len()).find(serves)) else {
            return PeerReply::Failed(LinkFault::Unresolved);
        };
        match &self.hosts[to].process {
            _ if !self.can_connect(from, to) => PeerReply::Failed(LinkFault::TimedOut),
            Some(process) if process.serves_peers(url) => PeerReply::Etcd(Id(process.cluster)),
            _ => PeerReply::Failed(LinkFault::Refused),
        }
    }
}
