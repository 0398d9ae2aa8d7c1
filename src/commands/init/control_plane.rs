//! `init` on a control-plane node: the inventory comes from the node's own files, so etcd may be down.

use super::{InitArgs, Secrets, start};
use crate::base::duration::Span;
use crate::cluster::host::{ClusterConfig, Host};
use crate::cluster::inventory::address::{parse_address, parse_url};
use crate::cluster::inventory::{ClusterEntry, Inventory};
use crate::cluster::member::{Id, Member};
use crate::cluster::observed::{MemberState, Observed};
use crate::observe::{Depth, observe};
use crate::procedures::discovery::Connect;
use crate::procedures::discovery::defaults::Defaults;
use crate::procedures::discovery::draft::{ClusterDraft, LocalHost};
use crate::session::settings::{GlobalOptions, LoadedInventory, control_plane, resolve_with_inventory};
use crate::session::{Context, Failure};

/// The time limit for the members to present their certificates.
const TIMEOUT: Span = Span::seconds(3);

/// The draft, the secrets and the members. `None`: this is not a control-plane node, or another cluster is meant.
pub(super) async fn begin(
    context: &Context,
    args: &InitArgs,
    defaults: &Defaults,
) -> Result<Option<(ClusterDraft, Secrets, Observed)>, Failure> {
    let surroundings = context.process_env();
    let Some(entry) = meant(context, args)? else { return Ok(None) };

    let hosts = entry.config.hosts.clone();
    let local = hosts.first().map(|host| LocalHost { name: host.name.clone(), elevate: host.elevate });
    let endpoints = entry.config.endpoints.clone();

    // Flags and variables may still name other credentials.
    let loaded = LoadedInventory { inventory: Inventory::of_cluster(entry), ..LoadedInventory::default() };
    let global = GlobalOptions {
        cluster: Some(control_plane::NAME.to_owned()),
        endpoints: Vec::new(),
        ..context.global.clone()
    };
    let settings = resolve_with_inventory(&global, &surroundings, &loaded).await?;
    let secrets = context.load_secrets(&settings).await?;

    let name = context.global.cluster.clone().unwrap_or_else(|| control_plane::NAME.to_owned());
    let cluster = settings.cluster;
    let draft = ClusterDraft { name, endpoints, local, ..start::draft_of(cluster.clone(), args, defaults) };

    context.ui.set_status(Some("Listing members"));
    let live = observe(&cluster, &*secrets.connect(&cluster)?, TIMEOUT, Depth::Brief).await;
    let is_current = |host: &&Host| host.client_url.as_ref().is_some_and(|url| draft.endpoints.contains(url));
    let members = hosts.iter().filter(is_current).map(|host| row(host, &live)).collect();
    Ok(Some((draft, secrets, Observed { members, ..Observed::default() })))
}

/// The node's cluster, if the command line names none or one of its members.
fn meant(context: &Context, args: &InitArgs) -> Result<Option<ClusterEntry>, Failure> {
    let surroundings = context.process_env();
    let variable = |name: &str| surroundings.environment.get(name);
    let domain = variable("ETCDOPS_DISCOVERY_SRV").or(variable("ETCDCTL_DISCOVERY_SRV"));
    if context.global.discovery_srv.is_some() || domain.is_some() {
        return Ok(None);
    }
    let given = args.from.as_deref().or(context.global.endpoints.first().map(String::as_str));
    let given = given.or(variable("ETCDOPS_ENDPOINTS")).or(variable("ETCDCTL_ENDPOINTS"));
    let found = surroundings.find_control_plane();
    match given.and_then(|list| list.split(',').next()) {
        Some(given) => Ok(found.ok().flatten().filter(|entry| is_member(&entry.config, given.trim()))),
        None => found,
    }
}

/// Whether this host name or client URL leads to a member of the node's cluster.
fn is_member(cluster: &ClusterConfig, given: &str) -> bool {
    let url = parse_address(given, true).ok();
    let machine = url.as_ref().map_or(given, |url| url.host.as_str());
    cluster.hosts.iter().enumerate().any(|(place, host)| {
        let Some(own) = host.client_url.as_deref().and_then(parse_url) else { return false };
        let is_loopback = place == 0 && ["localhost", "127.0.0.1", "::1"].contains(&machine);
        let is_named = is_loopback || machine == host.name || machine == own.host;
        is_named && url.as_ref().is_none_or(|url| url.port == own.port)
    })
}

/// The member of a host, with the certificate that it presents if it runs.
fn row(host: &Host, live: &Observed) -> MemberState {
    let member = Member {
        id: Id(0),
        name: host.name.clone(),
        peer_urls: host.peer_url.iter().cloned().collect(),
        client_urls: host.client_url.iter().cloned().collect(),
        learner: false,
    };
    let running = live.members.iter().find(|state| host.client_url.as_ref() == Some(&state.endpoint));
    let certificate_not_after = running.and_then(|state| state.certificate_not_after);
    MemberState { member: Some(member), certificate_not_after, ..MemberState::default() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_node_is_meant_by_loopback_and_by_the_names_of_its_members() {
        let host = |name: &str, ip: &str| Host { client_url: Some(format!("https://{ip}:2379")), ..Host::named(name) };
        let hosts = vec![host("cp-1", "10.0.0.1"), host("cp-2", "10.0.0.2")];
        let cluster = ClusterConfig { hosts, ..ClusterConfig::default() };
        for given in ["localhost", "https://127.0.0.1:2379", "cp-1", "10.0.0.2", "cp-2:2379"] {
            assert!(is_member(&cluster, given), "{given}");
        }
        for given in ["https://127.0.0.1:2479", "other", "https://10.0.0.3:2379"] {
            assert!(!is_member(&cluster, given), "{given}");
        }
    }
}
