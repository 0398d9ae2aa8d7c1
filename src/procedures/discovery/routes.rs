//! Gives each member a URL and a route that work from this machine.

use std::collections::BTreeSet;

use super::Seed;
use super::access::{Access, Addresses, Prober, urls_in};
use super::borrow::{Borrowed, HostFiles};
use super::draft::{ClusterDraft, HostLine};
use super::hosts::{self, FoundHost};
use super::tls_search::Search;
use super::{Connect, DiscoveryError, is_down};
use crate::base::join::join_all;
use crate::cluster::inventory::address::{Address, parse_url};
use crate::cluster::member::Member;
use crate::cluster::observed::{Cause, CauseKind, MemberHealth, MemberState, Observed, Symptom};
use crate::cluster::url_policy::UrlPolicy;
use crate::op;
use crate::op::query::HOST_QUERY_TIMEOUT;
use crate::transport::host::SshAliases;
use crate::transport::query_host;

fn addresses(urls: &[String]) -> Vec<Address> {
    urls.iter().filter_map(|url| parse_url(url)).collect()
}

fn members(observed: &Observed) -> impl Iterator<Item = &Member> {
    observed.members.iter().filter_map(|state| state.member.as_ref())
}

/// Whether the member responded at the URL that it advertises, and that URL can be written to the inventory.
pub(crate) fn works_as_advertised(
    draft: &ClusterDraft,
    observed: &Observed,
    state: &MemberState,
    policy: &UrlPolicy,
) -> bool {
    let picked = state.member.as_ref().and_then(|member| parse_url(policy.pick_client_url(&member.client_urls)?));
    let Some(picked) = picked else { return true };
    let is_ambiguous = draft.through_ssh && picked.is_local() && members(observed).count() > 1;
    let responded =
        state.raft_term.is_some() || state.cause.as_ref().is_some_and(|cause| cause.kind == CauseKind::Auth);
    responded && !is_ambiguous && parse_url(&state.endpoint) == Some(picked)
}

/// Records the host that was named as an SSH name of the members that run there.
pub(super) fn name_seed(draft: &mut ClusterDraft, observed: &Observed, seed: &Seed) {
    let own = urls_in(&seed.service, "initial-advertise-peer-urls");
    let is_own = |member: &Member| {
        let peers = addresses(&member.peer_urls);
        // Members that reach each other over loopback share a host.
        peers.iter().all(Address::is_local)
            || peers.iter().any(|peer| own.contains(peer))
            || own.is_empty() && seed.service.setting("name") == Some(member.name.as_str())
            || members(observed).count() == 1
    };
    for member in members(observed).filter(|member| is_own(member)) {
        draft.other_names.insert(member.id, seed.host.clone());
    }
}

/// Has the host that was named resolve the names that this machine does not know. Returns whether it found any address.
pub(super) async fn resolve_on_seed(
    draft: &mut ClusterDraft,
    connector: &dyn Connect,
    found: &[FoundHost],
    seed: &Seed,
    aliases: &SshAliases,
) -> Result<bool, DiscoveryError> {
    let unknown = found.iter().filter(|one| one.lacks_ssh_name());
    let unknown: Vec<&Member> = unknown.filter_map(|one| one.member.as_ref()).collect();
    if unknown.is_empty() {
        return Ok(false);
    }

    let transport = connector.connect(&hosts::with_hosts(draft, std::slice::from_ref(&seed.host))?)?;
    let peer_urls = unknown.iter().flat_map(|member| member.peer_urls.clone()).collect();
    let query = op::InspectWithLinks { peer_urls, ..Default::default() };
    let links = query_host(&seed.host, query, &*transport, HOST_QUERY_TIMEOUT)
        .await
        .map_or_default(|service| service.network.peer_links);

    let mut has_new = false;
    for member in unknown {
        let own = links.iter().filter(|link| member.peer_urls.contains(&link.url));
        if let Some(address) = own.filter_map(|link| link.address).find(|address| !address.is_loopback()) {
            let address = address.to_string();
            let alias = aliases.find(std::slice::from_ref(&address), Some(&seed.host)).await;
            let is_known = addresses(&member.peer_urls).iter().any(|peer| peer.host == address);
            if alias.is_some() || !is_known {
                draft.other_names.insert(member.id, alias.unwrap_or(address));
                has_new = true;
            }
        }
    }
    Ok(has_new)
}

/// Whether a connection did not get as far as the host. A host that is reachable refuses it while etcd is stopped.
fn is_filtered(cause: &Cause) -> bool {
    matches!(cause.kind, CauseKind::Dns | CauseKind::Connect | CauseKind::Timeout) && cause.symptom.is_none()
}

/// The members that are not reached at their advertised URLs.
#[derive(Default)]
pub(crate) struct Routes {
    /// By the host's name in the inventory.
    changed: Vec<(String, Access)>,
    /// URLs that are the only route to some member, and that may be load balancers.
    shared: BTreeSet<String>,
    /// The hosts of members that have no route of their own.
    unrouted: Vec<String>,
    /// Members whose port is closed, and whose host does not allow a tunnel.
    pub(crate) blocked: Vec<String>,
}

/// The members and their hosts.
pub(crate) struct Survey<'a> {
    pub(crate) connector: &'a dyn Connect,
    pub(crate) observed: &'a Observed,
    pub(crate) found: &'a [FoundHost],
}

/// The result for one member.
enum Outcome {
    Unchanged,
    Changed(Access),
    Blocked,
    /// The member responds only at a URL that may be a load balancer.
    Shared(String),
}

impl Survey<'_> {
    pub(crate) async fn routes(
        &self,
        draft: &mut ClusterDraft,
        borrowed: &mut Borrowed,
    ) -> Result<Routes, DiscoveryError> {
        let policy = UrlPolicy::of(&draft.cluster().map_err(DiscoveryError::Draft)?);
        let row = |one: &FoundHost| {
            let member = one.member.as_ref()?;
            self.observed.members.iter().find(|state| state.member.as_ref() == Some(member))
        };
        let lost = self.found.iter().filter_map(|one| Some((one, row(one)?)));
        let lost: Vec<_> =
            lost.filter(|(_, state)| !works_as_advertised(draft, self.observed, state, &policy)).collect();

        for (one, _) in &lost {
            if let (Ok(ssh), Some(service), true) = (&one.ssh, one.service.as_deref(), borrowed.has_ca(draft)) {
                let files = HostFiles::of(draft, self.connector, ssh)?;
                let read = async |path: &str, length: u64| files.read(path, length).await;
                if let Some(trust) = (Search { service, read }).trust().await {
                    borrowed.add_ca(draft, ssh, trust);
                }
            }
        }

        let draft = &*draft;
        let outcomes = join_all(lost.iter().map(|(one, state)| self.outcome(draft, one, state, &policy))).await;
        let mut routes = Routes::default();
        for ((one, _), outcome) in lost.iter().zip(outcomes) {
            let outcome = outcome?;
            if !matches!(outcome, Outcome::Changed(_)) {
                routes.unrouted.push(one.name.clone());
            }
            match outcome {
                Outcome::Shared(url) => drop(routes.shared.insert(url)),
                Outcome::Unchanged => {}
                Outcome::Changed(access) => routes.changed.push((one.name.clone(), access)),
                Outcome::Blocked => routes.blocked.push(one.name.clone()),
            }
        }
        Ok(routes)
    }

    async fn outcome(
        &self,
        draft: &ClusterDraft,
        one: &FoundHost,
        state: &MemberState,
        policy: &UrlPolicy,
    ) -> Result<Outcome, DiscoveryError> {
        let Some(member) = &one.member else { return Ok(Outcome::Unchanged) };
        let Some(picked) = policy.pick_client_url(&member.client_urls).and_then(parse_url) else {
            return Ok(Outcome::Unchanged);
        };

        let others = addresses(&member.client_urls).into_iter().filter(|at| at.is_https == picked.is_https);
        let known = Addresses {
            name: &one.name,
            ssh: one.ssh.as_deref().ok(),
            advertised: std::iter::once(picked.clone()).chain(others).collect(),
            peers: addresses(&member.peer_urls),
            service: one.service.as_deref(),
            has_others: members(self.observed).count() > 1,
        };
        let prober = Prober { draft, connector: self.connector, ssh: known.ssh, member: Some(member.id) };

        let is_stopped = known.service.is_some_and(|service| is_down(service, state.cause.as_ref()));
        if is_stopped && !self.observed.member_list_known && state.cause.as_ref().is_some_and(is_filtered) {
            return Ok(Outcome::Changed(Access { url: state.endpoint.clone(), through_ssh: true }));
        }

        // With several members, the URL that responded may be a load balancer's.
        let responded = state.raft_term.map(|_| Access { url: state.endpoint.clone(), through_ssh: draft.through_ssh });
        let mut access = responded.clone().filter(|_| !known.has_others);
        let mut is_blocked = false;
        if access.is_none() && !is_stopped && !draft.through_ssh {
            access = prober.first_direct(known.direct()).await;
        }
        if access.is_none() && !is_stopped {
            match prober.first_tunnel(known.tunneled()).await? {
                Ok(tunnel) => access = Some(tunnel),
                Err(error) => {
                    is_blocked = error.is_some_and(|error| error.symptom == Some(Symptom::ForwardingDisabled));
                }
            }
        }

        // With a URL for each member, as with port forwards, none of them is a load balancer.
        let has_url_for_each = self.observed.members.iter().all(|other| other.standing != MemberHealth::Unreachable);
        if access.is_none() && responded.is_some() && !has_url_for_each && !draft.through_ssh {
            return Ok(Outcome::Shared(state.endpoint.clone()));
        }

        // Several hosts cannot share a loopback URL, and on this machine it would lead to another etcd.
        let fallback = || Access { url: known.on_loopback(&picked).url(), through_ssh: true };
        let access =
            access.or(responded).or_else(|| (picked.is_local() && !self.is_on_this_machine(draft)).then(fallback));
        Ok(match access {
            Some(access) if access.url != picked.url() || access.through_ssh != draft.through_ssh => {
                Outcome::Changed(access)
            }
            None if is_blocked => Outcome::Blocked,
            _ => Outcome::Unchanged,
        })
    }

    fn is_on_this_machine(&self, draft: &ClusterDraft) -> bool {
        let is_local = |state: &MemberState| {
            state.raft_term.is_some() && parse_url(&state.endpoint).is_some_and(|at| at.is_local())
        };
        !draft.through_ssh && self.observed.members.iter().any(is_local)
    }
}

impl Routes {
    /// Writes the routes into the draft's hosts and endpoints.
    pub(crate) fn apply(&self, draft: &mut ClusterDraft, found: &[FoundHost], policy: &UrlPolicy) {
        if self.changed.is_empty() && self.shared.is_empty() {
            return;
        }

        let mut endpoints: Vec<String> = self.shared.iter().cloned().collect();
        for (one, member) in found.iter().filter_map(|one| Some((one, one.member.as_ref()?))) {
            if !self.shared.is_empty() && self.unrouted.contains(&one.name) {
                let keys = &mut find_or_add_host(draft, &one.name).keys;
                keys.retain(|(key, _)| !matches!(*key, "client_url" | "peer_url"));
                keys.extend(member.peer_urls.first().map(|url| ("peer_url", url.clone())));
                continue;
            }
            let Some((_, access)) = self.changed.iter().find(|(name, _)| *name == one.name) else {
                endpoints.extend(
                    policy.pick_client_url(&member.client_urls).map(|url| url.trim_end_matches('/').to_owned()),
                );
                continue;
            };

            endpoints.push(access.url.clone());
            let needs_tunnel = access.through_ssh != draft.through_ssh;
            let keys = &mut find_or_add_host(draft, &one.name).keys;
            keys.retain(|(key, _)| *key != "client_url");
            keys.push(("client_url", access.url.clone()));
            if one.name != member.name {
                // The client URL no longer links the host to its member.
                keys.extend(member.peer_urls.first().map(|url| ("peer_url", url.clone())));
            }
            if needs_tunnel {
                keys.push(("api", "ssh".to_owned()));
            }
        }

        draft.endpoints = endpoints;
    }
}

fn find_or_add_host<'d>(draft: &'d mut ClusterDraft, name: &str) -> &'d mut HostLine {
    let index = draft.hosts.iter().position(|line| line.name == name).unwrap_or_else(|| {
        draft.hosts.push(HostLine { name: name.to_owned(), ..HostLine::default() });
        draft.hosts.len() - 1
    });
    &mut draft.hosts[index]
}
