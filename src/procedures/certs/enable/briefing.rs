//! What the operator reads before and after TLS is enabled.

use std::collections::BTreeSet;
use std::net::IpAddr;

use super::files::sample_connections;
use super::member::TlsMember;
use super::{Conversion, Goal};
use crate::base::humanize::and_list;
use crate::cluster::host::ClusterConfig;
use crate::op::Observations;
use crate::procedures::certs::steps::tls_compare::TlsCompare;
use crate::step::StepContext;
use crate::step::briefing::Briefing;

pub(super) fn describe_conversion(
    request: &TlsCompare,
    members: &[TlsMember<'_>],
    context: &StepContext<'_>,
    observations: &Observations,
    conversion: &mut Conversion,
) {
    let goal = request.goal();
    let cluster = context.cluster;
    let restarts = !conversion.clients.is_empty() || !conversion.peers.is_empty();
    let mut briefing = Briefing { diff: list_names(conversion), ..Briefing::default() };

    if let Some(key) = conversion.ca_key.as_ref().filter(|_| request.is_new_ca) {
        briefing.warn(format!("A new CA is created on this machine, with the key {key}."));
        briefing.add_next_step(format!("Back up {key}, and keep it secret. It signs all certificates."), "");
    }
    if goal.closes_http() && !conversion.clients.is_empty() {
        warn_about_clients(goal, members, observations, &mut briefing);
    }
    if restarts {
        briefing.add_next_step("Make the same changes in your configuration management, or it reverts them.", "");
    }
    if !conversion.peers.is_empty() && cluster.hosts.len() > members.len() {
        briefing.add_next_step("If spare hosts have listen URLs configured, change them to https://.", "");
    }
    if restarts && cluster.discovery.is_some() {
        briefing.add_next_step("Publish the SRV records as _etcd-server-ssl and _etcd-client-ssl.", "");
    }
    if goal == Goal::Offered && members.iter().any(TlsMember::serves_plain_clients) {
        advise_moving_clients(cluster, request.port, &mut briefing);
    }

    let (state, result) = match goal {
        Goal::Offered => ("uses TLS", "Enabled TLS"),
        Goal::Required => ("requires TLS", "Closed plain HTTP"),
        Goal::ClientCertificates => ("requires client certificates", "Required client certificates"),
    };
    if conversion.hosts.is_empty() {
        conversion.says = format!("{} already {state}; nothing to do", cluster.name);
    } else if restarts {
        briefing.result = format!("{result} on {}", cluster.name);
    } else {
        briefing.result = format!("Updated the certificates of {}", cluster.name);
    }
    conversion.briefing = briefing;
}

fn list_names(conversion: &Conversion) -> Vec<String> {
    let mut lines = Vec::new();
    if !conversion.certificates.is_empty() {
        lines.push("Names in the certificates, besides localhost (add more with --name)".to_owned());
    }
    for (host, files) in &conversion.certificates {
        let names: Vec<&str> = files.names.iter().map(String::as_str).filter(|name| *name != "127.0.0.1").collect();
        let names = if names.is_empty() { "127.0.0.1".to_owned() } else { names.join(", ") };
        lines.push(format!("+ {host}: {names}"));
    }

    if !conversion.renewals.is_empty() {
        lines.push("Names that are added to the existing certificates".to_owned());
    }
    for (host, files) in &conversion.renewals {
        let names: Vec<&str> = files.iter().flat_map(|file| &file.names).map(String::as_str).collect();
        lines.push(format!("+ {host}: {}", names.join(", ")));
    }
    lines
}

fn advise_moving_clients(cluster: &ClusterConfig, port: Option<u16>, briefing: &mut Briefing) {
    let ca = cluster.tls.ca.as_ref().map_or_default(|path| format!(" {}", path.display()));
    let port = port.map_or_default(|port| format!(" with port {port}"));
    briefing.add_next_step(format!("Give every client the CA{ca}, and change its URLs to https://{port}."), "");
    briefing.add_next_step("Then close plain HTTP", super::command().arg("--require"));
}

/// Both schemes usually share a port, so a connection does not show whether its client has moved.
fn warn_about_clients(goal: Goal, members: &[TlsMember<'_>], observations: &Observations, briefing: &mut Briefing) {
    let mut clients = BTreeSet::new();
    let mut unknown = Vec::new();
    for member in members {
        for sample in sample_connections(member, observations) {
            match sample {
                Ok(sample) if sample.lists_connections => {
                    clients.extend(sample.clients.iter().map(|traffic| name_client(&traffic.remote, member, members)));
                }
                Ok(_) => unknown.push(format!("{} (ss is not installed)", member.host.name)),
                Err(error) => unknown.push(format!("{} ({})", member.host.name, error.message)),
            }
        }
    }

    briefing.warn(match goal {
        Goal::ClientCertificates => "Clients without https:// and a client certificate lose access.",
        Goal::Offered | Goal::Required => "Clients that still use http:// lose access.",
    });
    if !clients.is_empty() {
        let clients: Vec<String> = clients.into_iter().collect();
        briefing.warn(format!("Connected now with either scheme, etcdops included: {}", clients.join(", ")));
    } else if unknown.is_empty() {
        briefing.warn("No client is connected now. Some may connect only from time to time.");
    }
    if !unknown.is_empty() {
        unknown.dedup();
        briefing.warn(format!("The clients of {} are unknown.", and_list(&unknown)));
    }
}

/// The name of the member's host that has this address, or else the address.
fn name_client(remote: &str, served_by: &TlsMember<'_>, members: &[TlsMember<'_>]) -> String {
    let Ok(address) = remote.parse::<IpAddr>() else { return remote.to_owned() };
    if address.is_loopback() {
        return served_by.host.name.clone();
    }

    let has_address = |member: &&TlsMember<'_>| {
        member.service().start_environment.addresses.iter().flatten().any(|own| *own == address)
    };
    members.iter().find(has_address).map_or_else(|| remote.to_owned(), |member| member.host.name.clone())
}
