//! `etcdops certs`: all certificates of a cluster; `enable`, `renew`, `replace-ca` and `retire-ca` run runbooks.

mod client;
mod enable;
mod issue;

use std::path::Path;

use jiff::SignedDuration;
use serde_json::json;

use crate::base::duration::Span;
use crate::base::files::{MAX_TEXT_FILE_SIZE, read_limited, read_private_bytes};
use crate::base::hint::etcdops;
use crate::base::join::join_all;
use crate::base::quote::quote;
use crate::cluster::certificate::{Certificate, CertificateAuthority, decode_pem};
use crate::cluster::host::{ClusterConfig, TlsFiles};
use crate::observe::execute_query;
use crate::op::host::{CertificateState, CertificatesState};
use crate::op::{self, Query};
use crate::procedures::certs::listing::{HERE, Overview};
use crate::session::act::{non_empty_parameters, plan_and_run};
use crate::session::fleet::Fleet;
use crate::session::input::act_options::{ActOptions, Parameters};
use crate::session::input::cert_args::{DEFAULT_VALIDITY, read_text_file, resolve_key_location};
use crate::session::input::hosts::select_hosts;
use crate::session::{Context, Exit, Failure};
use crate::ui::certs_view;

#[derive(Clone, Debug, clap::Args)]
#[command(args_conflicts_with_subcommands = true)]
pub struct CertsArgs {
    #[command(subcommand)]
    pub command: Option<CertsCommand>,
    #[command(flatten)]
    pub list: ListArgs,
}

#[derive(Clone, Debug, clap::Args)]
pub struct ListArgs {
    /// Hosts to check, in addition to this machine (default: all)
    #[arg(value_name = "HOST")]
    pub hosts: Vec<String>,
    /// Exit with code 10 if a certificate expires within DURATION
    #[arg(long, value_name = "DURATION", default_value = "30d")]
    pub within: Span,
    /// Check every cluster in the inventory
    #[arg(long, conflicts_with = "hosts")]
    pub all: bool,
}

#[derive(Clone, Debug, clap::Subcommand)]
pub enum CertsCommand {
    /// List certificates by expiry date (default)
    List(ListArgs),
    /// Add TLS to a running cluster, or close plain HTTP
    Enable(enable::EnableArgs),
    /// Issue a key and a certificate for a client
    Issue(issue::IssueArgs),
    /// Renew certificates one host at a time, without a restart
    Renew(RenewArgs),
    /// Trust a new CA and reissue all certificates from it
    ReplaceCa(ReplaceCaArgs),
    /// Stop trusting CAs that signed no certificate in use
    RetireCa {
        #[command(flatten)]
        act: ActOptions,
    },
}

#[derive(Clone, Debug, clap::Args)]
pub struct RenewArgs {
    /// Hosts whose certificates to renew (default: all)
    #[arg(value_name = "HOST")]
    pub hosts: Vec<String>,
    /// Renew this machine's client certificate instead
    #[arg(long, conflicts_with_all = ["hosts", "command", "ending_in", "plan_out", "manual", "dead", "accept"])]
    pub client: bool,
    /// Sign with this CA key, a local FILE or HOST:FILE (default: tls.ca_key, or the key that matches the CA)
    #[arg(long, value_name = "FILE", value_hint = clap::ValueHint::FilePath, conflicts_with = "command")]
    pub ca_key: Option<String>,
    /// Renew by running COMMAND as root on each host
    #[arg(long, value_name = "COMMAND")]
    pub command: Option<String>,
    /// Set the lifetime of the new certificates
    #[arg(long, value_name = "DURATION", default_value = DEFAULT_VALIDITY)]
    pub valid_for: Span,
    /// Renew only certificates that expire within DURATION
    #[arg(long = "within", value_name = "DURATION")]
    pub ending_in: Option<Span>,
    #[command(flatten)]
    pub act: ActOptions,
}

#[derive(Clone, Debug, clap::Args)]
pub struct ReplaceCaArgs {
    /// Trust this new CA certificate
    #[arg(long, value_name = "FILE")]
    pub ca: std::path::PathBuf,
    /// Sign with this CA key, a local FILE or HOST:FILE
    #[arg(long, value_name = "FILE", value_hint = clap::ValueHint::FilePath)]
    pub ca_key: String,
    /// Set the lifetime of the new certificates
    #[arg(long, value_name = "DURATION", default_value = DEFAULT_VALIDITY)]
    pub valid_for: Span,
    #[command(flatten)]
    pub act: ActOptions,
}

pub async fn run(context: &Context, args: &CertsArgs) -> Result<Exit, Failure> {
    match &args.command {
        None => list_selected(context, &args.list).await,
        Some(CertsCommand::List(args)) => list_selected(context, args).await,
        Some(CertsCommand::Enable(args)) => Box::pin(enable::run(context, args)).await,
        Some(CertsCommand::Issue(args)) => issue::run(context, args).await,
        Some(CertsCommand::Renew(args)) if args.client => client::renew(context, args).await,
        Some(CertsCommand::Renew(args)) => {
            plan_and_run(context, &args.act, "renew-certificates", renewal_parameters(args)?).await
        }
        Some(CertsCommand::ReplaceCa(args)) => replace(context, args).await,
        Some(CertsCommand::RetireCa { act: options }) => retire(context, options).await,
    }
}

fn renewal_parameters(args: &RenewArgs) -> Result<Parameters, Failure> {
    let ca_key = args.ca_key.as_deref().map(resolve_key_location).transpose()?;
    Ok(non_empty_parameters([
        ("hosts", json!(args.hosts)),
        ("ca_key", json!(ca_key)),
        ("command", json!(args.command)),
        ("ending_in", json!(args.ending_in)),
        ("valid_for", json!(args.valid_for)),
    ]))
}

async fn list_selected(context: &Context, args: &ListArgs) -> Result<Exit, Failure> {
    if !args.all {
        return list(context, args).await;
    }

    let args = args.clone();
    Fleet::load(context)?.run(async move |context| list(context, &args).await).await
}

async fn list(context: &Context, args: &ListArgs) -> Result<Exit, Failure> {
    let settings = context.settings().await?;
    let hosts = select_hosts(&settings, &args.hosts)?;
    let transport = context.connect(&settings).await?;

    context.ui.set_status(Some("Reading certificates"));
    let queries = hosts.iter().map(async |host| {
        let query = Query::on_host(&host.name, op::Certificates);
        let observation = execute_query(&query, &settings.cluster, &transport, settings.query_timeout()).await;
        (host.name.clone(), observation.read::<CertificatesState>().cloned().map_err(Clone::clone))
    });
    let mut states = join_all(queries).await;
    context.ui.set_status(None);

    let is_no_host_read = states.iter().all(|(_, state)| state.is_err());
    states.push((HERE.to_owned(), Ok(client_certificates(&settings.cluster.tls))));
    let overview = Overview::of(&states);
    let now = context.now();
    let within = SignedDuration::try_from(args.within.0).unwrap_or(SignedDuration::MAX);

    let ui = &context.ui;
    if ui.is_json() {
        ui.json(&certs_view::build_document(&settings.cluster.name, &overview, now));
    } else if overview.found.is_empty() {
        if overview.faults.is_empty() {
            ui.info(&format!("{} uses no certificates.", settings.cluster.name));
        }
    } else {
        let soon = now.saturating_add(within).unwrap_or(jiff::Timestamp::MAX);
        let table = certs_view::build_table(&overview, now, soon, context.global.verbose > 0);
        ui.data(&table.render(ui.paint(), ui.screen.stdout_columns));
        if overview.is_of_kubeadm() {
            ui.info("For the other Kubernetes certificates, run: kubeadm certs check-expiration");
        }
    }

    for fault in &overview.faults {
        ui.warn(fault);
    }
    for odd in &overview.odd {
        ui.warn(&odd.text);
        ui.suggest_next_step(&odd.hint);
    }
    let due = overview.due(now, within);
    for due in &due {
        ui.warn(&due.text);
        if settings.cluster.statefulset.is_none() {
            ui.hint(&due.hint);
        }
    }

    if is_no_host_read {
        return Err(
            Failure::new(Exit::Unknown, "cannot read the certificates of any host").hint(etcdops("config check"))
        );
    }
    Ok(if overview.needs_care(now, within) { Exit::Degraded } else { Exit::Done })
}

/// The certificates that this machine uses as a client.
fn client_certificates(tls: &TlsFiles) -> CertificatesState {
    let files = [("cert", &tls.cert), ("ca", &tls.ca)];
    let files = files.into_iter().filter_map(|(setting, path)| {
        let path = path.as_ref()?;
        let text = read_limited(path, MAX_TEXT_FILE_SIZE).map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
        Some(CertificateState {
            setting: setting.to_owned(),
            path: path.display().to_string(),
            fault: text.as_ref().err().map(ToString::to_string),
            pem: text.unwrap_or_default(),
            ..CertificateState::default()
        })
    });
    CertificatesState { files: files.collect(), ..CertificatesState::default() }
}

async fn replace(context: &Context, args: &ReplaceCaArgs) -> Result<Exit, Failure> {
    let settings = context.settings().await?;
    let name = args.ca.display();
    let text = read_text_file(&args.ca)?;
    let found = Certificate::all_from_pem(&text);
    let [new] = found.as_slice() else {
        return Err(Failure::usage(format!("cannot use {name}: it contains {} certificates, expected 1", found.len())));
    };
    if !new.is_ca {
        return Err(Failure::usage(format!("cannot use {name}: {} is not a CA", new.subject)));
    }
    let ca_key = resolve_key_location(&args.ca_key)?;
    require_key(&ca_key, &text, &args.ca)?;
    require_trust(&settings.cluster.tls, &text, &args.ca)?;
    let parameters = non_empty_parameters([
        ("ca", json!(crate::cluster::certificate::encode_pem(&decode_pem(&text)))),
        ("ca_key", json!(ca_key)),
        ("valid_for", json!(args.valid_for)),
    ]);
    plan_and_run(context, &args.act, "replace-ca", parameters).await
}

/// Refuses the key of another CA. One on a host is read when the plan is made.
fn require_key(key: &str, new: &str, file: &Path) -> Result<(), Failure> {
    if !key.starts_with('/') {
        return Ok(());
    }
    let read = read_private_bytes(Path::new(key))
        .map_err(|error| Failure::usage(format!("cannot use the CA key: {error}")))?;
    let found = CertificateAuthority::from_key(read.expose(), &decode_pem(new));
    found.map(drop).map_err(|reason| {
        Failure::refused(format!("{key} cannot sign for {}: {reason}", file.display())).cause("nothing was changed")
    })
}

/// Refuses a CA that this machine does not trust: it could not talk to the first host with a new certificate.
fn require_trust(tls: &TlsFiles, new: &str, file: &Path) -> Result<(), Failure> {
    let Some(own) = &tls.ca else { return Ok(()) };
    let trusted = read_text_file(own)?;
    if decode_pem(new).iter().all(|new| decode_pem(&trusted).contains(new)) {
        return Ok(());
    }
    let own = own.display().to_string();
    let file = file.display().to_string();
    Err(Failure::refused(format!("cannot replace the CA: {own} does not contain the new CA"))
        .cause("This machine and all other clients must trust both CAs first. Nothing was changed.")
        .hint(format!("cat {} >>{}", quote(&file), quote(&own))))
}

async fn retire(context: &Context, options: &ActOptions) -> Result<Exit, Failure> {
    let settings = context.settings().await?;
    let parameters = Parameters::from([("clients".to_owned(), json!(own_chains(&settings.cluster)))]);
    plan_and_run(context, options, "retire-ca", parameters).await
}

/// Every client certificate of this machine with its intermediates. A key in the same file is left out: runs record these.
fn own_chains(cluster: &ClusterConfig) -> Vec<String> {
    let sets = std::iter::once(&cluster.tls).chain(cluster.hosts.iter().filter_map(|host| host.tls.as_ref()));
    let files = sets.flat_map(|tls| client_certificates(tls).files).filter(|file| file.setting == "cert");
    let mut chains: Vec<String> =
        files.map(|file| crate::cluster::certificate::encode_pem(&decode_pem(&file.pem))).collect();
    chains.sort();
    chains.dedup();
    chains
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::clock::now;
    use crate::base::files::write_private;
    use crate::cluster::certificate::generate_ca;

    #[test]
    fn the_key_of_another_ca_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        let [old, new] = ["old", "new"].map(|name| generate_ca(name, now()).unwrap());
        let judged = |key: &str| {
            let place = dir.path().join("ca.key");
            write_private(&place, key.as_bytes()).unwrap();
            require_key(&place.display().to_string(), &new.certificate, Path::new("new.crt"))
        };
        assert_eq!(judged(&new.key), Ok(()));
        let refused = judged(&old.key).unwrap_err();
        assert_eq!(refused.exit, Exit::Refused);
        assert!(refused.message.ends_with("ca.key cannot sign for new.crt: it is not the key of new"), "{refused:?}");
    }

    #[test]
    fn retiring_a_ca_counts_every_client_certificate_and_records_no_key() {
        let dir = tempfile::tempdir().unwrap();
        let [(general, first), (special, second)] = ["general", "special"].map(|name| {
            let (path, made) = (dir.path().join(name), generate_ca(name, now()).unwrap());
            write_private(&path, format!("{}{}", made.certificate, made.key).as_bytes()).unwrap();
            (TlsFiles { cert: Some(path), ..TlsFiles::default() }, made.certificate)
        });
        let host = crate::cluster::host::Host { tls: Some(special), ..crate::cluster::host::Host::named("a") };
        let chains =
            own_chains(&ClusterConfig { tls: general, hosts: vec![host], ..ClusterConfig::default() }).concat();
        assert!(!chains.contains("PRIVATE KEY"));
        assert!(decode_pem(&(first + &second)).iter().all(|certificate| decode_pem(&chains).contains(certificate)));
    }
}
