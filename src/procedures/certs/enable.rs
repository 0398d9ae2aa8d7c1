//! Decides what each member needs so that a running cluster uses TLS. Pure.
//!
//! Nothing is derived from earlier runs, so a cluster that is partly converted gets only the rest.

mod briefing;
mod files;
mod member;

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;
use serde_json::Value;

use self::files::FilePlanner;
pub use self::member::find_separate_port;
use self::member::{PeerMove, TlsMember};
use super::steps::certificates_make::NewKeyPair;
use super::steps::tls_compare::TlsCompare;
use crate::base::hint::{Command, Hint, etcdops};
use crate::cluster::host::ClusterConfig;
use crate::cluster::url_policy::UrlPolicy;
use crate::host::settings::catalog::{self, Structural};
use crate::op::host::{CaKey, Renewed};
use crate::op::{self, Observations};
use crate::procedures::settings::change::flag_name;
use crate::step::api_server::ApiServer;
use crate::step::briefing::Briefing;
use crate::step::{NotDone, StepContext, membership, observation};

pub const RUNBOOK: &str = "enable-tls";

pub fn command() -> Command {
    etcdops("certs enable")
}

/// What the client port must accept afterwards. A port that is stricter already stays so.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Goal {
    /// TLS, next to plain HTTP.
    Offered,
    Required,
    ClientCertificates,
}

impl Goal {
    fn closes_http(self) -> bool {
        self != Self::Offered
    }
}

/// The work of a run. Each map has only the hosts that need that change.
#[derive(Debug, Default, Serialize, schemars::JsonSchema)]
pub struct Conversion {
    /// The hosts that need any change.
    hosts: BTreeSet<String>,
    /// By host, the path of the CA file to write.
    bundles: BTreeMap<String, String>,
    /// By host, the `files` for `certificates.make`.
    certificates: BTreeMap<String, NewKeyPair>,
    /// By host, the `files` for `certificates.renew`.
    renewals: BTreeMap<String, Vec<Renewed>>,
    /// By host, the settings of the first pass, for `tls.apply`.
    clients: BTreeMap<String, Vec<String>>,
    /// By host, the member's `id`, its settings `set`, and its peer URLs `both` and `after`.
    #[schemars(with = "Value")]
    peers: BTreeMap<String, PeerMove>,
    /// The location of the CA key, if a certificate must be signed.
    ca_key: Option<String>,
    /// A summary for the operator.
    says: String,
    #[serde(flatten)]
    briefing: Briefing,
}

pub(super) fn plan_conversion(
    request: &TlsCompare,
    context: &StepContext<'_>,
    observations: &Observations,
) -> Result<Conversion, NotDone> {
    let goal = request.goal();
    let members = inspect_members(request, context, observations)?;
    if goal.closes_http() {
        check_closable(goal, &members, context, observations)?;
    }

    let mut conversion = Conversion::default();
    let moves_peers = members.iter().any(TlsMember::has_plain_peer_url);
    for member in &members {
        let host = &member.host.name;
        if let Some(set) = member.plan_client_pass(goal, moves_peers, request.port)? {
            conversion.clients.insert(host.clone(), set);
        }
        if let Some(peer_move) = member.plan_peer_pass()? {
            conversion.peers.insert(host.clone(), peer_move);
        }
    }

    // A cluster that needs nothing may have any CA.
    let restarts = !conversion.clients.is_empty() || !conversion.peers.is_empty();
    if restarts || !request.names.is_empty() {
        let planner = FilePlanner { request, context, observations, moves_peers };
        planner.plan_files(&members, &mut conversion)?;
        conversion.ca_key = find_ca_key(request, &conversion, observations)?;
    }

    conversion.hosts = conversion.list_changed_hosts();
    briefing::describe_conversion(request, &members, context, observations, &mut conversion);
    Ok(conversion)
}

impl Conversion {
    fn list_changed_hosts(&self) -> BTreeSet<String> {
        let with_files = self.bundles.keys().chain(self.certificates.keys()).chain(self.renewals.keys());
        with_files.chain(self.clients.keys()).chain(self.peers.keys()).cloned().collect()
    }
}

fn inspect_members<'a>(
    request: &TlsCompare,
    context: &StepContext<'a>,
    observations: &'a Observations,
) -> Result<Vec<TlsMember<'a>>, NotDone> {
    let observed = membership::require_member_list(observations)?;

    let mut members = Vec::new();
    for state in &observed.members {
        let Some(member) = &state.member else { continue };
        let Some(host) = state.host.as_deref().and_then(|name| context.cluster.host(name)) else {
            let reason = format!("the inventory has no host for the member {}", observation::describe_member(state));
            return Err(refusal(reason, Hint::repair("add its host under `hosts:` in the inventory")));
        };
        // Errors wait, so that all hosts are queried in one round.
        members.push(TlsMember::inspect(context, host, member, request.directory.as_deref(), observations));
    }
    members.into_iter().collect()
}

/// Refuses to close plain HTTP while a client is known to depend on it.
fn check_closable(
    goal: Goal,
    members: &[TlsMember<'_>],
    context: &StepContext<'_>,
    observations: &Observations,
) -> Result<(), NotDone> {
    if let Some(member) = members.iter().find(|member| !member.serves_tls_clients()) {
        let reason = format!("{} does not offer TLS yet, so its clients cannot have moved", member.host.name);
        return Err(refusal(reason, command()));
    }

    let cluster = context.cluster;
    let of_members = members.iter().filter_map(|member| member.host.client_url.as_ref());
    if let Some(url) = cluster.endpoints.iter().chain(of_members).find(|url| is_plain(url)) {
        return Err(refusal(
            format!("etcdops itself would lose access, because it connects to {url}"),
            Hint::when("to update the inventory", command().arg("--write-inventory")),
        ));
    }

    let lacks_certificate = members.iter().any(|member| cluster.tls_for(member.host).cert.is_none());
    if goal == Goal::ClientCertificates && lacks_certificate {
        return Err(refusal(
            "etcdops itself would lose access, because it has no client certificate",
            Hint::when(
                "issue one, and set `tls.cert` and `tls.key` in the inventory",
                etcdops("certs issue").arg("etcdops"),
            ),
        ));
    }

    check_api_servers(context, observations)
}

/// A control-plane node need not have a member. If one cannot be inspected, the plan still lists it as a client.
fn check_api_servers(context: &StepContext<'_>, observations: &Observations) -> Result<(), NotDone> {
    let hosts = context.cluster.hosts.iter().map(|host| &host.name).filter(|host| !context.dead_hosts.contains(host));
    for (host, service) in observations.query_hosts(hosts, &op::InspectService) {
        let Ok(service) = service else { continue };
        let Some(url) = service.kubernetes.api_server_endpoints.iter().find(|url| is_plain(url)) else { continue };

        if ApiServer::find_on_host(context.cluster, host, observations).is_some() {
            return Err(refusal(
                format!("the API server on {host} would lose access, because it connects to {url}"),
                Hint::repair("give it https:// URLs in --etcd-servers, and the CA in --etcd-cafile"),
            ));
        }
    }
    Ok(())
}

/// The location of the key, if a certificate must be signed.
fn find_ca_key(
    request: &TlsCompare,
    conversion: &Conversion,
    observations: &Observations,
) -> Result<Option<String>, NotDone> {
    let Some(host) = conversion.certificates.keys().chain(conversion.renewals.keys()).next() else { return Ok(None) };
    if request.is_new_ca {
        return Ok(request.ca_key.clone());
    }

    let wanted = CaKey { key: request.ca_key.clone(), certificate: Some(request.ca.clone()) };
    match observations.query_host(host, op::FindCa(wanted)) {
        Ok(found) => Ok(Some(found.key.clone())),
        Err(error) => Err(refusal(
            format!("cannot issue a certificate for {host}: {}", error.message),
            "name the CA's key with --ca-key FILE or --ca-key HOST:FILE",
        )),
    }
}

/// Whether `NAME=VALUE` is an attempt to turn TLS on by hand in a cluster without it.
pub fn is_enabling_tls(assignment: &str, cluster: &ClusterConfig) -> bool {
    let Some((name, value)) = assignment.split_once('=') else { return false };
    let is_about_tls = match catalog::find_structural(&flag_name(name)) {
        Some(Structural::Certificates) => true,
        Some(Structural::ClientUrls | Structural::PeerUrls) => value.contains("https://"),
        _ => false,
    };
    is_about_tls && !UrlPolicy::of(cluster).expects_tls()
}

fn is_plain(url: &str) -> bool {
    url.starts_with("http://")
}

fn refusal(reason: impl Into<String>, hint: impl Into<Hint>) -> NotDone {
    NotDone::Refused { reason: reason.into(), hint: hint.into() }
}
