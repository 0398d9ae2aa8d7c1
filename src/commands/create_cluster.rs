//! `create-cluster`: runs the runbook of that name. Before that it checks the DNS records from this machine, and makes a certificate authority
//! if there is none.

mod ca;
mod inventory;

use std::time::Duration;

use serde_json::json;

use crate::base::duration::Span;
use crate::cluster::discover::service_records;
use crate::cluster::host::{Discovery, TlsFiles};
use crate::procedures::membership::checks::dns::{differing, impossible_record, needed};
use crate::procedures::membership::steps::members_tell::record;
use crate::session::act::{non_empty_parameters, plan_and_run_on};
use crate::session::act_options::ActOptions;
use crate::session::settings::Settings;
use crate::session::{Context, Exit, Failure};

#[derive(Clone, Debug, clap::Args)]
pub struct CreateClusterArgs {
    /// Hosts with etcd installed (default: all hosts in the inventory)
    #[arg(value_name = "HOST")]
    pub hosts: Vec<String>,
    /// Issue TLS certificates, and create a CA on this machine if there is none
    #[arg(long)]
    pub tls: bool,
    /// Sign with this CA key, a local FILE or HOST:FILE (default: tls.ca_key, or the key next to tls.ca)
    #[arg(long, value_name = "FILE", value_hint = clap::ValueHint::FilePath, requires = "tls")]
    pub ca_key: Option<String>,
    /// Set the lifetime of the certificates
    #[arg(long, value_name = "DURATION", default_value = crate::session::cert_args::DEFAULT_VALIDITY, requires = "tls")]
    pub valid_for: Span,
    /// Bootstrap with DNS discovery, after checking the SRV records of DOMAIN
    #[arg(long, value_name = "DOMAIN")]
    pub srv: Option<String>,
    /// Use this suffix in the SRV service name
    #[arg(long, value_name = "NAME", requires = "srv")]
    pub srv_name: Option<String>,
    #[command(flatten)]
    pub act: ActOptions,
}

/// The time limit for DNS.
const LONGEST: Duration = Duration::from_secs(5);

pub async fn run(context: &Context, args: &CreateClusterArgs) -> Result<Exit, Failure> {
    let mut settings = Box::pin(inventory::load_or_create(context, args)).await?;
    let mut parameters = non_empty_parameters([
        ("hosts", json!(args.hosts)),
        ("domain", json!(args.srv)),
        ("domain_name", json!(args.srv_name)),
    ]);
    if let Some(domain) = &args.srv {
        let discovery = Discovery { domain: domain.clone(), name: args.srv_name.clone() };
        check_records(context, &settings, &args.hosts, &discovery).await?;
    }
    if args.tls {
        let ca = ca::prepare(context, &settings, args).await?;
        if !ca.written {
            // There is nothing yet that these files could reach.
            settings.cluster.tls = TlsFiles::default();
            settings.cluster.hosts.iter_mut().for_each(|host| host.tls = None);
        }
        parameters.insert("ca".to_owned(), json!(ca.certificate));
        parameters.insert("ca_key".to_owned(), json!(ca.key));
        parameters.insert("valid_for".to_owned(), json!(args.valid_for));
    }
    if let Some(ca) = settings.cluster.tls.ca.as_ref().filter(|ca| !ca.exists()) {
        return Err(Failure::usage(format!("{} does not exist", ca.display()))
            .hint("etcdops create-cluster --tls creates a CA and certificates for the hosts"));
    }
    let transport = context.connect(&settings).await?;
    plan_and_run_on(context, &args.act, &settings, &transport, ("create-cluster", &parameters)).await?;

    if let Some(key) = args.ca_key.as_ref().filter(|_| settings.cluster.tls.ca_key.is_none()) {
        context.ui.hint(&format!("to issue certificates for later members, set `tls.ca_key: {key}` in the inventory"));
    }
    Ok(Exit::Done)
}

/// Shows the records, and asks for them from this machine. The plan asks from the hosts.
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
        return Err(Failure::usage(reason).hint("use DNS names instead of addresses in the hosts' `peer_url`"));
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
    let found = tokio::time::timeout(LONGEST, service_records(&records, resolver, LONGEST)).await;
    let reason = match found {
        Ok(Ok(found)) => differing(&records, &found, &peer_urls),
        Ok(Err(error)) => Some(error),
        Err(_) => Some(format!("the DNS lookup of {records} timed out after {}", Span(LONGEST))),
    };
    match reason {
        None => Ok(()),
        Some(reason) => Err(Failure::refused(reason)
            .cause("looked up from this machine; nothing was changed")
            .hint("create the records above, then run the same command again")),
    }
}
