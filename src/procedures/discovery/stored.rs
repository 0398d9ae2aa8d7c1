//! Finds the members of a cluster that is down, from the data directories and the settings on its hosts.
//!
//! A member that responds is preferred, then the newest data directory, which has membership changes that initial-
//! cluster lacks, then initial-cluster or the SRV records.

use indexmap::IndexMap;

use super::access::urls_in;
use super::draft::ClusterDraft;
use super::hosts::{self, FoundHost};
use super::{Connect, DiscoveryError, Seed};
use crate::base::humanize::and_list;
use crate::base::join::join_all;
use crate::cluster::host::Discovery;
use crate::cluster::inventory::address::{Address, parse_url};
use crate::cluster::member::{Id, Member};
use crate::cluster::observed::{MemberState, Observed};
use crate::host::service::identity::ServiceName;
use crate::observe::execute_query;
use crate::op::query::HOST_QUERY_TIMEOUT;
use crate::op::{self, CallError, DataDirState, Query};
use crate::transport::query_host;

/// Newer data can name further hosts, whose data can be newer still.
const MAX_ROUNDS: usize = 5;

/// The newest member list that the hosts have.
pub(crate) struct StoredMembers {
    pub(crate) members: Vec<Member>,
    /// `None`: no data directory lists the members.
    pub(crate) cluster_id: Option<Id>,
    pub(crate) auth_enabled: bool,
    /// The origin of the list, such as `the data directory on etcd-1`.
    pub(crate) source: String,
    /// The reasons why the list may be wrong, as sentences.
    pub(crate) doubts: Vec<String>,
}

/// The data directory of one host.
pub(crate) struct HostData {
    /// The SSH destination.
    pub(crate) host: String,
    pub(crate) data: Result<DataDirState, CallError>,
}

/// Starts from the seed's data or settings, and follows the member list to newer data. `None`: the seed names no members.
pub(crate) async fn find_members(
    draft: &ClusterDraft,
    connector: &dyn Connect,
    seed: &Seed,
) -> Result<Option<StoredMembers>, DiscoveryError> {
    let mut read = vec![read_data(draft, connector, &seed.host, seed.unit.as_ref()).await?];
    let mut stored = match choose_newest(&read) {
        Some(stored) => stored,
        None => members_in_settings(draft, connector, seed).await?,
    };
    if stored.members.is_empty() {
        return Ok(None);
    }

    let mut found = Vec::new();
    for _ in 0..MAX_ROUNDS {
        let mut draft = draft.clone();
        let observed = with_members(&Observed::default(), &stored.members, &draft);
        found = hosts::locate(&mut draft, connector, &observed, Some(seed), &[]).await?;

        let unread = found.iter().filter(|one| read.iter().all(|known| one.ssh.as_ref().ok() != Some(&known.host)));
        let more = read_data_of(&draft, connector, unread).await?;
        read.extend(more);

        let Some(newest) = choose_newest(&read) else { break };
        let is_settled = newest.members == stored.members;
        stored = newest;
        if is_settled {
            break;
        }
    }

    stored.add_doubts(&found, &read);
    stored.fill_client_urls(&found, draft.endpoints.first().and_then(|url| parse_url(url)).as_ref());
    Ok(Some(stored))
}

/// Reads the data directories of the hosts that have an etcd service, in parallel.
pub(crate) async fn read_data_of<'a>(
    draft: &ClusterDraft,
    connector: &dyn Connect,
    found: impl Iterator<Item = &'a FoundHost>,
) -> Result<Vec<HostData>, DiscoveryError> {
    let installed = found.filter(|one| one.service.as_ref().is_some_and(|service| service.unit.exists));
    let reads = installed
        .filter_map(|one| Some(read_data(draft, connector, one.ssh.as_ref().ok()?, draft.units.get(&one.name))));
    join_all(reads).await.into_iter().collect()
}

async fn read_data(
    draft: &ClusterDraft,
    connector: &dyn Connect,
    host: &str,
    unit: Option<&ServiceName>,
) -> Result<HostData, DiscoveryError> {
    let cluster = hosts::with_host(draft, host, unit)?;
    let transport = connector.connect(&cluster)?;
    let query = Query::on_host(host, op::ReadCurrentData);
    let observation = execute_query(&query, &cluster, &*transport, HOST_QUERY_TIMEOUT).await;
    Ok(HostData { host: host.to_owned(), data: observation.read::<DataDirState>().cloned().map_err(Clone::clone) })
}

/// The member list of the most advanced database. The first host decides which cluster is meant, or else the majority.
fn choose_newest(read: &[HostData]) -> Option<StoredMembers> {
    let readable = || read.iter().filter_map(|one| Some((&one.host, one.data.as_ref().ok()?)));
    let named = read.first().and_then(|one| one.data.as_ref().ok()?.cluster);
    let (host, data) = readable().filter(|(_, data)| !data.members.is_empty()).rev().max_by_key(|(_, data)| {
        let copies = readable().filter(|(_, other)| other.cluster == data.cluster).count();
        (named.is_some() && data.cluster == named, copies, data.consistent_index)
    })?;

    let mut doubts = Vec::new();
    if data.voters.iter().any(|id| data.members.iter().all(|member| member.id != *id)) {
        doubts.push(format!("The WAL on {host} adds a member that its database does not list yet."));
    }
    Some(StoredMembers {
        members: data.members.clone(),
        cluster_id: data.cluster,
        auth_enabled: data.auth_enabled,
        source: format!("the data directory on {host}"),
        doubts,
    })
}

/// The members with which the seed would bootstrap.
async fn members_in_settings(
    draft: &ClusterDraft,
    connector: &dyn Connect,
    seed: &Seed,
) -> Result<StoredMembers, DiscoveryError> {
    let setting = |key: &str| seed.service.setting(key).filter(|value| !value.is_empty());
    let (list, source) = match setting("discovery-srv") {
        Some(domain) => {
            let name = setting("discovery-srv-name").map(str::to_owned);
            let is_https = urls_in(&seed.service, "initial-advertise-peer-urls").iter().any(|at| at.is_https);
            let records = Discovery { domain: domain.to_owned(), name }.record_name("server", is_https);

            let transport = connector.connect(&hosts::with_host(draft, &seed.host, None)?)?;
            let query = op::ServiceRecords { name: records.clone() };
            let targets = query_host(&seed.host, query, &*transport, HOST_QUERY_TIMEOUT).await.unwrap_or_default();
            (format_targets(&targets, is_https), format!("the SRV records {records}"))
        }
        None => {
            (setting("initial-cluster").unwrap_or_default().to_owned(), format!("initial-cluster on {}", seed.host))
        }
    };

    Ok(StoredMembers {
        members: parse_initial_cluster(&list),
        cluster_id: None,
        auth_enabled: false,
        source,
        doubts: vec!["No data directory confirms this list, so it may be outdated.".to_owned()],
    })
}

/// Writes the `host:port` targets of SRV records in the form of `initial-cluster`.
fn format_targets(targets: &[String], is_https: bool) -> String {
    let scheme = if is_https { "https" } else { "http" };
    let peers = targets.iter().filter_map(|target| parse_url(&format!("{scheme}://{target}")));
    peers.map(|at| format!("{}={}", at.host, at.url())).collect::<Vec<_>>().join(",")
}

/// The IDs are placeholders that only tell the members apart.
fn parse_initial_cluster(list: &str) -> Vec<Member> {
    let mut members: IndexMap<&str, Member> = IndexMap::new();
    for (entry, id) in list.split(',').zip(1..) {
        let Some((name, url)) = entry.trim().split_once('=') else { continue };
        let Some(url) = parse_url(url).map(|at| at.url()) else { continue };

        let member = members.entry(name).or_insert_with(|| Member {
            id: Id(id),
            name: name.to_owned(),
            peer_urls: Vec::new(),
            client_urls: Vec::new(),
            learner: false,
        });
        member.peer_urls.push(url);
    }
    members.into_values().collect()
}

impl StoredMembers {
    fn add_doubts(&mut self, found: &[FoundHost], read: &[HostData]) {
        let data_of = |one: &FoundHost| {
            let known = read.iter().find(|known| one.ssh.as_ref().ok() == Some(&known.host))?;
            known.data.as_ref().ok().filter(|data| !data.members.is_empty())
        };
        let unread: Vec<&str> =
            found.iter().filter(|one| data_of(one).is_none()).map(|one| one.name.as_str()).collect();
        if self.cluster_id.is_some() && !unread.is_empty() {
            let hosts = and_list(&unread);
            self.doubts.push(format!("No member list could be read on {hosts}, so a later change may be missing."));
        }

        for HostData { host, data } in read {
            let Ok(DataDirState { cluster: Some(cluster), member: Some(id), .. }) = data else { continue };
            let Some(own) = self.cluster_id else { continue };
            if *cluster != own {
                self.doubts.push(format!("The data on {host} belongs to cluster {cluster}, not {own}."));
            } else if self.members.iter().all(|member| member.id != *id) {
                self.doubts.push(format!("The data on {host} belongs to member {id}, which is not in this list."));
            }
        }
    }

    /// Gives members without client URLs those in their host's settings, or else the scheme and port of `usual`.
    fn fill_client_urls(&mut self, found: &[FoundHost], usual: Option<&Address>) {
        for member in self.members.iter_mut().filter(|member| member.client_urls.is_empty()) {
            let host = found.iter().find(|one| one.member.as_ref().is_some_and(|known| known.id == member.id));
            if let Some(service) = host.and_then(|host| host.service.as_deref()) {
                member.client_urls = urls_in(service, "advertise-client-urls").iter().map(Address::url).collect();
            }

            let peer = member.peer_urls.first().and_then(|url| parse_url(url));
            if let (true, Some(peer), Some(usual)) = (member.client_urls.is_empty(), peer, usual) {
                let url = Address { host: peer.host, ..*usual }.url();
                self.doubts.push(format!("The client URL {url} is a guess."));
                member.client_urls.push(url);
            }
        }
    }
}

/// One row for each member, with the reason why `queried` got no response at the member's URL.
pub(crate) fn with_members(queried: &Observed, members: &[Member], draft: &ClusterDraft) -> Observed {
    let row = |member: &Member| {
        let is_own = |url: &String| member.client_urls.iter().any(|own| parse_url(own) == parse_url(url));
        let endpoint = draft.endpoints.iter().find(|url| is_own(url)).cloned().unwrap_or_default();
        let cause =
            queried.members.iter().find(|state| state.endpoint == endpoint).and_then(|state| state.cause.clone());
        MemberState { member: Some(member.clone()), endpoint, cause, ..MemberState::default() }
    };
    Observed { members: members.iter().map(row).collect(), ..Observed::default() }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn data(host: &str, cluster: u64, consistent_index: u64, members: &str) -> HostData {
        let members = parse_initial_cluster(members);
        let data = DataDirState { cluster: Some(Id(cluster)), consistent_index, members, ..DataDirState::default() };
        HostData { host: host.to_owned(), data: Ok(data) }
    }

    #[test]
    fn the_newest_data_of_the_named_cluster_lists_the_members() {
        let source = |read: &[HostData]| choose_newest(read).map(|stored| stored.source);
        let on = |host: &str| Some(format!("the data directory on {host}"));
        let empty = || HostData { host: "empty".to_owned(), data: Ok(DataDirState::default()) };
        let old = || data("old", 1, 10, "a=http://a:2380");
        let new = || data("new", 1, 20, "a=http://a:2380,b=http://b:2380");
        let foreign = || data("foreign", 2, 900, "x=http://x:2380");

        assert_eq!(source(&[old(), foreign(), new()]), on("new"));
        assert_eq!(source(&[foreign(), old(), new()]), on("foreign"));
        assert_eq!(source(&[empty(), foreign(), old(), new()]), on("new"));
        assert_eq!(source(&[empty()]), None);
    }

    #[test]
    fn a_member_of_the_initial_cluster_may_have_several_urls() {
        let members = parse_initial_cluster("a=http://a:2380, b=http://b:2380,a=http://a:7001,broken,c=");
        let counts: Vec<_> = members.iter().map(|member| (member.name.as_str(), member.peer_urls.len())).collect();
        assert_eq!(counts, [("a", 2), ("b", 1)]);
        assert_eq!(format_targets(&["a.test:2380".to_owned()], true), "a.test=https://a.test:2380");
    }
}
