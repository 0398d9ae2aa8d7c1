//! The hosts of the members: how ssh reaches them, and what runs etcd there.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::path::PathBuf;

use jiff::Timestamp;

use super::draft::{ClusterDraft, HostLine};
use super::service::{self, Choice};
use super::{Connect, DiscoveryError, Seed, routes};
use crate::base::join::join_all;
use crate::base::sort::CollectMap;
use crate::cluster::host::{ClusterConfig, Service, Shell};
use crate::cluster::inventory::address::{check_host_name, parse_url};
use crate::cluster::member::Member;
use crate::cluster::observed::Observed;
use crate::cluster::url_policy::UrlPolicy;
use crate::host::service::ServiceState;
use crate::host::service::identity::ServiceName;
use crate::observe::execute_query;
use crate::op::query::HOST_QUERY_TIMEOUT;
use crate::op::{CallError, Fault, Query};
use crate::transport::Transport;
use crate::transport::host::SshAliases;

/// The host of a member, or one for a later member.
pub(crate) struct FoundHost {
    /// `None`: it has none yet.
    pub(crate) member: Option<Member>,
    /// Its name in the inventory.
    pub(crate) name: String,
    /// The name under which ssh reaches it, or why it does not.
    pub(crate) ssh: Result<String, CallError>,
    pub(crate) service: Option<Box<ServiceState>>,
    /// ssh reaches it, and sudo refuses.
    pub(crate) no_sudo: Option<CallError>,
    pub(crate) certificate: Option<Timestamp>,
    /// Its member runs in no service that etcdops can manage.
    pub(crate) is_unmanaged: bool,
}

impl FoundHost {
    /// Whether SSH failed because it does not know the host's name.
    pub(crate) fn lacks_ssh_name(&self) -> bool {
        self.ssh.as_ref().is_err_and(|error| error.fault == Fault::Dns)
    }
}

/// What runs etcd on a host, or why that is not known.
type ServiceResponse = Result<Box<ServiceState>, CallError>;

/// Names under which ssh may know a member's host, the best first. `is_unique`: no other member has this name.
fn names_of(member: &Member, is_unique: bool) -> Vec<String> {
    let urls = member.client_urls.iter().chain(&member.peer_urls);
    let machines = urls.filter_map(|url| parse_url(url)).filter(|at| !at.is_local());
    let mut names: Vec<String> = machines.map(|at| at.host).collect();
    let place = if names.first().is_some_and(|host| host.parse::<IpAddr>().is_ok()) { 0 } else { names.len() };
    if is_unique {
        names.insert(place, member.name.clone());
    }
    // Members name themselves, and etcd accepts every text: a name must not become an option of ssh.
    names.retain(|word| word.starts_with(|c: char| c.is_ascii_alphanumeric()) && check_host_name(word).is_ok());
    let mut seen = BTreeSet::new();
    names.retain(|name| seen.insert(name.clone()));
    names
}

/// A host to look for.
struct WantedHost {
    member: Option<Member>,
    /// Names under which ssh may know it.
    names: Vec<String>,
    certificate: Option<Timestamp>,
}

impl WantedHost {
    /// The member's URLs are better evidence than the other name, and the member's own name is worse.
    fn add_other_name(&mut self, draft: &ClusterDraft) {
        let Some(member) = &self.member else { return };
        let Some(name) = draft.other_names.get(&member.id).filter(|name| !self.names.contains(*name)) else { return };
        let place = if names_of(member, false).is_empty() { 0 } else { self.names.len() };
        self.names.insert(place, name.clone());
    }
}

fn wanted(observed: &Observed, spares: &[String]) -> Vec<WantedHost> {
    let members = || observed.members.iter().filter_map(|state| Some((state.member.as_ref()?, state)));
    let is_unique = |name: &str| members().filter(|(member, _)| member.name == name).count() == 1;
    let of_members = members().map(|(member, state)| WantedHost {
        member: Some(member.clone()),
        names: names_of(member, is_unique(&member.name)),
        certificate: state.certificate_not_after,
    });
    let later = spares.iter().map(|host| WantedHost { member: None, names: vec![host.clone()], certificate: None });
    of_members.chain(later).collect()
}

/// Finds the hosts of the members and the spare hosts, under every name that SSH may have for them.
pub(crate) async fn locate(
    draft: &mut ClusterDraft,
    connector: &dyn Connect,
    observed: &Observed,
    seed: Option<&Seed>,
    spares: &[String],
) -> Result<Vec<FoundHost>, DiscoveryError> {
    if let Some(seed) = seed {
        routes::name_seed(draft, observed, seed);
    }

    let aliases = SshAliases::read(find_ssh_config(draft)?.as_deref());
    for member in observed.members.iter().filter_map(|state| state.member.as_ref()) {
        if draft.other_names.contains_key(&member.id) {
            continue;
        }
        let alias = aliases.find(&names_of(member, false), seed.map(|seed| seed.host.as_str())).await;
        if let Some(alias) = alias
            && check_host_name(&alias).is_ok()
        {
            draft.other_names.insert(member.id, alias);
        }
    }

    let found = find(draft, connector, observed, spares).await?;
    match seed {
        Some(seed) if routes::resolve_on_seed(draft, connector, &found, seed, &aliases).await? => {
            find(draft, connector, observed, spares).await
        }
        _ => Ok(found),
    }
}

/// The SSH configuration file from a flag or from the defaults.
fn find_ssh_config(draft: &ClusterDraft) -> Result<Option<PathBuf>, DiscoveryError> {
    let hosts = with_hosts(draft, &["any".to_owned()])?.hosts;
    Ok(hosts.into_iter().find_map(|host| match host.shell {
        Shell::Ssh { config, .. } => config,
        Shell::Local | Shell::Pod => None,
    }))
}

/// Finds all of them at once. `spares`: hosts for later members.
pub(crate) async fn find(
    draft: &mut ClusterDraft,
    connector: &dyn Connect,
    observed: &Observed,
    spares: &[String],
) -> Result<Vec<FoundHost>, DiscoveryError> {
    let mut wanted = wanted(observed, spares);
    for one in &mut wanted {
        one.add_other_name(draft);
    }

    let names: Vec<String> = wanted.iter().flat_map(|one| one.names.clone()).collect();
    let cluster = with_hosts(draft, &names)?;
    let transport = connector.connect(&cluster)?;
    let responses = join_all(wanted.iter().map(|one| try_names(&cluster, &*transport, &one.names))).await;

    let mut found: Vec<FoundHost> = Vec::new();
    for (one, responses) in wanted.into_iter().zip(responses) {
        let is_free = |name: &str| found.iter().all(|other| other.name != name);
        let next = from_responses(one, responses, &is_free);
        found.push(next);
    }

    if let Some(host) = names.first().and_then(|name| cluster.host(name)) {
        choose_services(draft, connector, &host.service, &mut found).await?;
    }
    Ok(found)
}

/// Tries the other names only if the first does not work, because each login may ask for a code.
async fn try_names(
    cluster: &ClusterConfig,
    transport: &dyn Transport,
    names: &[String],
) -> Vec<(String, ServiceResponse)> {
    let Some((first, others)) = names.split_first() else { return Vec::new() };

    let mut responses = vec![inspect_host(cluster, transport, first).await];
    if responses[0].is_err() {
        responses.extend(join_all(others.iter().map(|name| inspect_host(cluster, transport, name))).await);
    }
    names.iter().cloned().zip(responses).collect()
}

/// Adds the services to the draft that differ from `listed`, and inspects those instead.
async fn choose_services(
    draft: &mut ClusterDraft,
    connector: &dyn Connect,
    listed: &Service,
    found: &mut [FoundHost],
) -> Result<(), DiscoveryError> {
    let mut others = Vec::new();
    let choices = service::of_all(listed, found);
    for (one, choice) in found.iter_mut().zip(choices) {
        match choice {
            Choice::Keep => {}
            Choice::Unmanaged => {
                one.service = None;
                one.is_unmanaged = true;
            }
            Choice::Use(service) => {
                let keys = one.ssh.iter().map(|ssh| ("ssh", ssh.clone())).collect();
                others.push(HostLine { name: one.name.clone(), keys, unit: Some(service), unsure: None });
            }
        }
    }
    if others.is_empty() {
        return Ok(());
    }

    let units = others.iter().filter_map(|host| Some((host.name.clone(), host.unit.clone()?))).collect_map();
    // Spare hosts alone do not decide for the cluster.
    let has_members = found.iter().any(|one| one.member.is_some());
    draft.take_units(units, if has_members { found.len() } else { usize::MAX });

    let is_changed = |one: &&mut FoundHost| one.service.is_some() && others.iter().any(|host| host.name == one.name);
    let changed: Vec<&mut FoundHost> = found.iter_mut().filter(is_changed).collect();
    let names: Vec<String> = changed.iter().map(|one| one.name.clone()).collect();
    let cluster = ClusterDraft { hosts: others, ..draft.clone() }.cluster().map_err(DiscoveryError::Draft)?;
    for (one, response) in changed.into_iter().zip(inspect(&cluster, connector, &names).await?) {
        one.service = response.ok();
    }
    Ok(())
}

/// `is_free`: no other host of the inventory has this name.
fn from_responses(
    wanted: WantedHost,
    responses: Vec<(String, ServiceResponse)>,
    is_free: &dyn Fn(&str) -> bool,
) -> FoundHost {
    let WantedHost { member, names, certificate } = wanted;
    // etcd has several members with one name, and a machine may have several members.
    let id = member.as_ref().map(|member| member.id.to_string());
    let name = names.iter().chain(&id).find(|name| is_free(name)).or(names.first()).cloned().unwrap_or_default();
    let reason = "the member has no usable host name";
    let mut found = FoundHost {
        member,
        ssh: Err(CallError::new(Fault::Dns, "use the shell", &name, reason)),
        name,
        service: None,
        no_sudo: None,
        certificate,
        is_unmanaged: false,
    };

    for (place, (ssh, response)) in responses.into_iter().enumerate() {
        match response {
            Ok(service) => {
                found.ssh = Ok(ssh);
                found.service = Some(service);
                found.no_sudo = None;
                break;
            }
            Err(error) if error.fault == Fault::Sudo && found.no_sudo.is_none() => {
                found.ssh = Ok(ssh);
                found.no_sudo = Some(error);
            }
            Err(error) if place == 0 => found.ssh = Err(error),
            // An unknown name says little if another name or an address failed for a reason of its own.
            Err(error) => {
                if let Some(first) = found.ssh.as_mut().err().filter(|first| first.fault == Fault::Dns)
                    && error.fault != Fault::Dns
                {
                    first.message = format!("{}\nAs {ssh}: {}", first.message, error.message);
                }
            }
        }
    }
    found
}

/// The cluster with these hosts, as ssh names them.
pub(crate) fn with_hosts(draft: &ClusterDraft, names: &[String]) -> Result<ClusterConfig, DiscoveryError> {
    let mut draft = draft.clone();
    draft.hosts = Vec::new();
    for name in names {
        if !draft.hosts.iter().any(|host| host.name == *name) {
            let unit = draft.units.get(name).cloned();
            draft.hosts.push(HostLine { name: name.clone(), keys: vec![("ssh", name.clone())], unit, unsure: None });
        }
    }
    draft.cluster().map_err(DiscoveryError::Draft)
}

/// The cluster with only this host. `unit`: its service, if that is not the default.
pub(super) fn with_host(
    draft: &ClusterDraft,
    host: &str,
    unit: Option<&ServiceName>,
) -> Result<ClusterConfig, DiscoveryError> {
    let units = unit.map(|unit| (host.to_owned(), unit.clone())).into_iter().collect_map();
    with_hosts(&ClusterDraft { units, ..draft.clone() }, &[host.to_owned()])
}

/// What runs etcd on a host, before the members are known. A running etcd leads to its unit or container.
pub(crate) async fn inspect_seed(
    draft: &ClusterDraft,
    connector: &dyn Connect,
    host: &str,
) -> Result<Result<Seed, CallError>, DiscoveryError> {
    let cluster = with_host(draft, host, None)?;
    let mut response = inspect_host(&cluster, &*connector.connect(&cluster)?, host).await;

    let mut unit = None;
    if let (Some(listed), Ok(service)) = (cluster.host(host), &response)
        && let Choice::Use(other) = service::of_first(&listed.service, service, &draft.endpoints)
    {
        let cluster = with_host(draft, host, Some(&other))?;
        response = inspect_host(&cluster, &*connector.connect(&cluster)?, host).await;
        unit = Some(other);
    }
    Ok(response.map(|service| Seed { host: host.to_owned(), service, unit }))
}

async fn inspect_host(cluster: &ClusterConfig, transport: &dyn Transport, host: &str) -> ServiceResponse {
    let observation = execute_query(&Query::service(host), cluster, transport, HOST_QUERY_TIMEOUT).await;
    observation.read::<ServiceState>().cloned().map(Box::new).map_err(Clone::clone)
}

async fn inspect(
    cluster: &ClusterConfig,
    connector: &dyn Connect,
    names: &[String],
) -> Result<Vec<ServiceResponse>, DiscoveryError> {
    let transport = connector.connect(cluster)?;
    Ok(join_all(names.iter().map(|name| inspect_host(cluster, &*transport, name))).await)
}

/// The inventory's lines for hosts that their endpoints do not describe completely.
pub(crate) fn lines(found: &[FoundHost], units: &BTreeMap<String, ServiceName>, policy: &UrlPolicy) -> Vec<HostLine> {
    let peer = found.iter().find_map(|one| one.member.as_ref()?.peer_urls.first());
    found.iter().filter_map(|one| line(one, peer.map(String::as_str), units, policy)).collect()
}

fn line(
    found: &FoundHost,
    peer: Option<&str>,
    units: &BTreeMap<String, ServiceName>,
    policy: &UrlPolicy,
) -> Option<HostLine> {
    let mut keys = Vec::new();
    let mut lacks_tls = false;
    if let Ok(ssh) = &found.ssh
        && *ssh != found.name
    {
        keys.push(("ssh", ssh.clone()));
    }
    match &found.member {
        Some(member) => match policy.pick_client_url(&member.client_urls) {
            Some(url) if parse_url(url).is_some_and(|at| at.host != found.name) => {
                keys.push(("client_url", url.to_owned()));
            }
            None if member.client_urls.iter().any(|url| parse_url(url).is_some()) => {
                // The peer URL still links the host to its member.
                keys.extend(member.peer_urls.first().map(|url| ("peer_url", url.clone())));
                lacks_tls = true;
            }
            _ => {}
        },
        None => {
            let mut at = parse_url(peer?)?;
            at.host.clone_from(&found.name);
            keys.push(("peer_url", at.url()));
        }
    }

    let unsure = match &found.service {
        _ if found.is_unmanaged => Some("etcd runs in no unit or container of its own".to_owned()),
        Some(service) if !service.unit.exists => Some("no etcd unit found".to_owned()),
        _ if found.lacks_ssh_name() => Some("add `ssh: NAME` with its name in your SSH config".to_owned()),
        _ if lacks_tls => Some("advertises no https:// client URL; set client_url to allow http://".to_owned()),
        _ => None,
    };

    let unit = units.get(&found.name).cloned();
    if keys.is_empty() && unit.is_none() && unsure.is_none() {
        return None;
    }
    Some(HostLine { name: found.name.clone(), keys, unit, unsure })
}

#[cfg(test)]
mod tests;
