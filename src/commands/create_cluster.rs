//! `create-cluster`: runs the runbook of that name. Before that it checks the DNS records from this machine, and makes a certificate authority
//! if there is none.

mod ca;
mod discovery;
mod inventory;

use serde_json::json;

use crate::base::duration::Span;
use crate::base::hint::{Hint, etcdops};
use crate::cluster::host::{Discovery, TlsFiles};
use crate::session::act::{non_empty_parameters, plan_and_run_on};
use crate::session::input::act_options::ActOptions;
use crate::session::{Context, Exit, Failure};

#[derive(Clone, Debug, clap::Args)]
pub struct CreateClusterArgs {
    /// Hosts with etcd installed (default: all hosts in the inventory)
    #[arg(value_name = "HOST")]
    pub hosts: Vec<String>,
    /// Issue TLS certificates, and create a CA on this machine if there is none
    #[arg(long)]
    pub tls: bool,
    /// Sign with this CA key, a local FILE or HOST:FILE (default: tls.ca_key, or the key that matches the CA)
    #[arg(long, value_name = "FILE", value_hint = clap::ValueHint::FilePath, requires = "tls")]
    pub ca_key: Option<String>,
    /// Set the lifetime of the certificates
    #[arg(long, value_name = "DURATION", default_value = crate::session::input::cert_args::DEFAULT_VALIDITY, requires = "tls")]
    pub valid_for: Span,
    #[command(flatten)]
    pub act: ActOptions,
}

pub async fn run(context: &Context, args: &CreateClusterArgs) -> Result<Exit, Failure> {
    let (mut settings, discovery) = Box::pin(discovery::load_and_check(context, args)).await?;
    let mut parameters = non_empty_parameters([("hosts", json!(args.hosts))]);
    if let Some(Discovery { domain, name }) = discovery {
        parameters.extend(non_empty_parameters([("domain", json!(domain)), ("domain_name", json!(name))]));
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
            .hint(etcdops("create-cluster").arg("--tls") + " creates a CA and certificates for the hosts"));
    }

    let transport = context.connect(&settings).await?;
    plan_and_run_on(context, &args.act, &settings, &transport, "create-cluster", &parameters).await?;

    if let Some(key) = &args.ca_key
        && settings.cluster.tls.ca_key.is_none()
    {
        context.ui.hint(Hint::repair(format!(
            "to issue certificates for later members, set `tls.ca_key: {key}` in the inventory"
        )));
    }
    Ok(Exit::Done)
}
