//! `create-cluster --discovery-srv`: checks the DNS records through which the members will find each other.

use std::time::Duration;

use super::{CreateClusterArgs, inventory};
use crate::base::duration::Span;
use crate::base::hint::{Hint, same_command};
use crate::cluster::discover::lookup_srv_targets;
use crate::cluster::host::Discovery;
use crate::procedures::membership::checks::dns::{differing, impossible_record, needed};
use crate::procedures::membership::steps::members_tell::record;
use crate::session::settings::Settings;
use crate::session::{Context, Failure};

/// The time limit for DNS.
const LONGEST: Duration = Duration::from_secs(5);

/// The settings of the cluster, and the checked SRV records if it bootstraps with them.
pub(super) async fn load_and_check(
    context: &Context,
    args: &CreateClusterArgs,
) -> Result<(Settings, Option<Discovery>), Failure> {
    let Some(domain) = &context.global.discovery_srv else {
        return Ok((Box::pin(inventory::load_or_create(context, args)).await?, None));
    };
    let discovery = Discovery { domain: domain.clone(), name: context.global.discovery_srv_name.clone() };

    // In all commands, the flag selects the inventory's cluster if its client records exist.
    if let Ok(settings) = context.settings().await
        && settings.knows_hosts
    {
        let Err(failure) = check_records(context, &settings, &args.hosts, &discovery).await else {
            return Ok((settings, Some(discovery)));
        };
        context
            .ui
            .warn(&format!("the members cannot bootstrap through DNS, so they get a static list: {}", failure.message));
        return Ok((settings, None));
    }

    let mut unselected = context.clone();
    unselected.global.discovery_srv = None;
    unselected.global.discovery_srv_name = None;
    context.ui.set_cluster_flags(unselected.global.cluster_flags());

    let settings = Box::pin(inventory::load_or_create(&unselected, args)).await?;
    check_records(context, &settings, &args.hosts, &discovery).await?;
    Ok((settings, Some(discovery)))
}

/// Prints the required DNS records, and looks them up from this machine. The plan looks them up from the hosts.
async fn check_records(
    context: &Context,
    settings: &Settings,
    hosts: &[String],
    discovery: &Discovery,
) -> Result<(), Failure> {
    let members = settings.cluster.hosts.iter();
    let members = members.filter(|host| hosts.is_empty() || hosts.contains(&host.name));
    let peer_urls: Vec<String> = members.clone().filter_map(|host| host.peer_url.clone()).collect();
    if let Some(reason) = impossible_record(discovery, &peer_urls) {
        return Err(
            Failure::usage(reason).hint(Hint::repair("use DNS names instead of addresses in the hosts' `peer_url`"))
        );
    }

    let lines = needed(discovery, &peer_urls);
    context.ui.info(&format!("Required DNS records:\n  {}", lines.join("\n  ")));
    let clients: Vec<String> =
        members.filter_map(|host| record(discovery, "client", host.client_url.as_ref()?)).collect();
    if !clients.is_empty() {
        context.ui.info(&format!("Clients that use --discovery-srv also need:\n  {}", clients.join("\n  ")));
    }

    let records = discovery.record_name("server", peer_urls.iter().any(|url| url.starts_with("https:")));
    let resolver = context.process_env().resolver()?;
    let found = tokio::time::timeout(LONGEST, lookup_srv_targets(&records, resolver, LONGEST)).await;
    let reason = match found {
        Ok(Ok(found)) => differing(&records, &found, &peer_urls),
        Ok(Err(error)) => Some(error),
        Err(_) => Some(format!("the DNS lookup of {records} timed out after {}", Span(LONGEST))),
    };

    match reason {
        None => Ok(()),
        Some(reason) => Err(Failure::refused(reason)
            .cause("looked up from this machine; nothing was changed")
            .hint(Hint::repair("create the records above").and_run(same_command()))),
    }
}
