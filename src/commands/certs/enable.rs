//! `certs enable`: runs `enable-tls`. A new CA is written only once the plan is confirmed, and before any host has a
//! certificate from it.

use std::path::{Path, PathBuf};

use serde_json::json;

use super::client::issue_new;
use super::require_key;
use crate::base::duration::Span;
use crate::base::hint::{Hint, etcdops};
use crate::base::join::join_all;
use crate::cluster::certificate::{Certificate, chains_to, decode_pem, encode_pem};
use crate::cluster::host::TlsFiles;
use crate::cluster::inventory::address::check_server_name;
use crate::cluster::observed::{MemberHealth, Observed};
use crate::engine::plan::types::Plan;
use crate::observe::{Depth, observe};
use crate::op;
use crate::op::host::CaKey;
use crate::procedures::certs::enable::{RUNBOOK, find_separate_port};
use crate::session::act::{confirm_plan, make_plan, non_empty_parameters, plan_and_run_on, run_plan, show_plan};
use crate::session::bastion::local_pki::{CLIENT_NAME, NewCa, NewFiles, PkiPaths, find_tls_files};
use crate::session::input::act_options::{ActOptions, Parameters};
use crate::session::input::cert_args::{DEFAULT_VALIDITY, read_text_file, resolve_key_location};
use crate::session::input::confirm::confirm_yes_no;
use crate::session::inventory_change::tls::{RequiredTls, require_tls_in_file};
use crate::session::runs::LockPolicy;
use crate::session::settings::Settings;
use crate::session::{Context, Exit, Failure, runs};
use crate::transport::{Transport, query_host};

#[derive(Clone, Debug, clap::Args)]
pub struct EnableArgs {
    /// Close plain HTTP, once all clients use TLS
    #[arg(long)]
    pub require: bool,
    /// Close plain HTTP, and require client certificates
    #[arg(long)]
    pub client_certs: bool,
    /// Add a DNS name or address to all certificates, such as a load balancer's (repeatable)
    #[arg(long = "name", value_name = "NAME", value_delimiter = ',', value_parser = parse_name)]
    pub names: Vec<String>,
    /// Use this CA certificate (default: tls.ca, or a new CA)
    #[arg(long, value_name = "FILE")]
    pub ca: Option<PathBuf>,
    /// Sign with this CA key, a local FILE or HOST:FILE (default: tls.ca_key, or the key that matches the CA)
    #[arg(long, value_name = "FILE", value_hint = clap::ValueHint::FilePath)]
    pub ca_key: Option<String>,
    /// Serve TLS clients on this port (default: the port of plain HTTP)
    #[arg(long, value_name = "PORT", value_parser = clap::value_parser!(u16).range(1..))]
    pub port: Option<u16>,
    /// Put the files in DIR on the hosts (default: /etc/etcd/pki)
    #[arg(long, value_name = "DIR", value_parser = parse_directory)]
    pub host_dir: Option<String>,
    /// Set the lifetime of the certificates
    #[arg(long, value_name = "DURATION", default_value = DEFAULT_VALIDITY)]
    pub valid_for: Span,
    /// Skip the initial backup
    #[arg(long)]
    pub no_backup: bool,
    /// Switch the inventory to TLS without asking
    #[arg(long)]
    pub write_inventory: bool,
    #[command(flatten)]
    pub act: ActOptions,
}

impl EnableArgs {
    fn closes_http(&self) -> bool {
        self.require || self.client_certs
    }
}

fn parse_name(name: &str) -> Result<String, String> {
    // Certificates list addresses in their canonical form.
    if let Ok(address) = name.parse::<std::net::IpAddr>() {
        return Ok(address.to_string());
    }
    match check_server_name(name.strip_prefix("*.").unwrap_or(name)) {
        Ok(()) => Ok(name.trim_end_matches('.').to_ascii_lowercase()),
        Err(_) => Err("expected a DNS name or an IP address, without a scheme or a port".to_owned()),
    }
}

fn parse_directory(path: &str) -> Result<String, String> {
    let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "/._-".contains(letter);
    if path.starts_with('/') && path.chars().all(is_plain) {
        Ok(path.to_owned())
    } else {
        Err("expected an absolute path of letters, digits, `.`, `_` and `-`".to_owned())
    }
}

/// The CA that issues the certificates.
struct ClusterCa {
    /// As PEM.
    certificate: String,
    key: Option<String>,
    source: CaSource,
}

enum CaSource {
    /// This machine has it in its place.
    Installed,
    /// `--ca` names it.
    Given,
    New(NewCa),
}

pub(super) async fn run(context: &Context, args: &EnableArgs) -> Result<Exit, Failure> {
    let mut settings = context.settings().await?;
    let paths = PkiPaths::of(&settings.cluster);
    let ca = choose_ca(context, args, &settings, &paths)?;

    let had_certificate = settings.cluster.tls.cert.is_some();
    settings.cluster.tls = find_tls_files(&settings.cluster);
    if args.ca_key.is_some() {
        settings.cluster.tls.ca_key.clone_from(&ca.key);
    }
    if matches!(ca.source, CaSource::Given) {
        settings.cluster.tls.ca.clone_from(&args.ca);
    }
    if args.client_certs {
        check_own_certificate(&settings.cluster.tls, &ca)?;
    }

    let mut args = args.clone();
    let has_plain_urls = settings.cluster != settings.cluster.with_https(None);
    if has_plain_urls && !matches!(ca.source, CaSource::New(_)) {
        args.port = Box::pin(find_port_in_use(context, &settings)).await?.or(args.port);
        settings = Box::pin(prefer_https(context, &args, settings)).await?;
    }

    let options = ActOptions { write_inventory: args.write_inventory, ..args.act.clone() };
    // If TLS does not work yet, the plan is refused with that reason.
    let uses_tls = settings.cluster == settings.cluster.with_https(None);
    if args.closes_http() && uses_tls {
        let lacks_certificate = args.client_certs && !had_certificate && settings.cluster.tls.cert.is_some();
        require_tls_in_file(context, &settings, &options, &RequiredTls { port: args.port, lacks_certificate })?;
    }

    let command = Enabling { context, args: &args, options, ca, paths };
    if matches!(command.ca.source, CaSource::Installed) {
        let transport = context.connect(&settings).await?;
        plan_and_run_on(context, &command.options, &settings, &transport, RUNBOOK, &command.list_parameters()).await?;
    } else {
        Box::pin(command.install_ca_and_run(&settings)).await?;
    }
    Ok(Exit::Done)
}

fn choose_ca(
    context: &Context,
    args: &EnableArgs,
    settings: &Settings,
    paths: &PkiPaths,
) -> Result<ClusterCa, Failure> {
    let given_key = args.ca_key.as_deref().map(resolve_key_location).transpose()?;
    let given = args.ca.as_deref().map(read_ca).transpose()?;

    if paths.ca.exists() {
        let installed = encode_pem(&decode_pem(&read_text_file(&paths.ca)?));
        let is_installed = |pem: &String| decode_pem(pem).iter().all(|ca| decode_pem(&installed).contains(ca));
        if !given.as_ref().is_none_or(is_installed) {
            return Err(Failure::refused(format!("cannot use --ca: {} contains another CA", paths.ca.display()))
                .cause("nothing was changed")
                .hint("to continue with the existing CA, omit --ca and --ca-key"));
        }
        return Ok(ClusterCa { certificate: given.unwrap_or(installed), key: given_key, source: CaSource::Installed });
    }

    let key = given_key.or_else(|| settings.cluster.tls.ca_key.clone());
    if let Some((file, certificate)) = args.ca.as_ref().zip(given) {
        let Some(key) = key else {
            return Err(Failure::usage("cannot use --ca without the CA's key").hint("add --ca-key FILE or HOST:FILE"));
        };
        require_key(&key, &certificate, file)?;
        return Ok(ClusterCa { certificate, key: Some(key), source: CaSource::Given });
    }

    if key.is_some_and(|key| args.ca_key.is_some() || Path::new(&key) != paths.ca_key) {
        return Err(Failure::usage("cannot use the CA key without its certificate").hint("add --ca FILE"));
    }
    let new = NewCa::generate(context, &settings.cluster.name, paths, args.valid_for)?;
    let key = std::path::absolute(&paths.ca_key).unwrap_or_else(|_| paths.ca_key.clone());
    Ok(ClusterCa {
        certificate: new.certificate.clone(),
        key: Some(key.display().to_string()),
        source: CaSource::New(new),
    })
}

/// Only the certificates of the file. A key in it must not reach the plan or the hosts.
fn read_ca(file: &Path) -> Result<String, Failure> {
    let text = read_text_file(file)?;
    if !Certificate::all_from_pem(&text).iter().any(|certificate| certificate.is_ca) {
        return Err(Failure::usage(format!("cannot use {}: it contains no CA certificate", file.display())));
    }
    Ok(encode_pem(&decode_pem(&text)))
}

/// Refuses to require certificates that this machine would fail to present.
fn check_own_certificate(tls: &TlsFiles, ca: &ClusterCa) -> Result<(), Failure> {
    let Some(path) = &tls.cert else { return Ok(()) };
    let own = read_text_file(path)?;
    if decode_pem(&ca.certificate).iter().any(|ca| chains_to(&own, ca, &[])) {
        return Ok(());
    }
    Err(Failure::refused(format!("cannot require client certificates: another CA issued {}", path.display()))
        .cause("etcdops itself would lose access. Nothing was changed.")
        .hint(Hint::when(
            "issue one, and set `tls.cert` and `tls.key` in the inventory",
            etcdops("certs issue").arg("etcdops"),
        )))
}

/// The separate TLS port that an earlier run has opened. The plan reports the hosts that cannot be inspected.
async fn find_port_in_use(context: &Context, settings: &Settings) -> Result<Option<u16>, Failure> {
    let transport = context.connect(settings).await?;
    let ports = settings.cluster.hosts.iter().map(async |host| {
        let service = query_host(&host.name, op::InspectService, &transport, settings.query_timeout()).await.ok()?;
        find_separate_port(host, &service)
    });
    Ok(join_all(ports).await.into_iter().flatten().next())
}

/// Uses https:// URLs if they reach as many members as those of the inventory, which may be out of date.
async fn prefer_https(context: &Context, args: &EnableArgs, settings: Settings) -> Result<Settings, Failure> {
    let secure = Settings { cluster: settings.cluster.with_https(args.port), ..settings.clone() };
    let (with_tls, without_tls) = (survey(context, &secure).await?, survey(context, &settings).await?);
    let reached = count_reachable(&with_tls);
    if reached > 0 && reached >= count_reachable(&without_tls) {
        return Ok(secure);
    }

    let failed = with_tls.members.iter().find_map(|state| Some((&state.endpoint, state.cause.as_ref()?)));
    if let Some((endpoint, cause)) = failed.filter(|_| args.closes_http()) {
        context.ui.warn(&format!("cannot connect to {endpoint}: {}", cause.message));
    }
    Ok(settings)
}

async fn survey(context: &Context, settings: &Settings) -> Result<Observed, Failure> {
    let transport = context.connect(settings).await?;
    Ok(observe(&settings.cluster, &transport, settings.cluster.call_timeout, Depth::Brief).await)
}

fn count_reachable(observed: &Observed) -> usize {
    observed.members.iter().filter(|state| state.standing != MemberHealth::Unreachable).count()
}

struct Enabling<'a> {
    context: &'a Context,
    args: &'a EnableArgs,
    options: ActOptions,
    ca: ClusterCa,
    paths: PkiPaths,
}

impl Enabling<'_> {
    fn list_parameters(&self) -> Parameters {
        let args = self.args;
        non_empty_parameters([
            ("ca", json!(self.ca.certificate)),
            ("ca_key", json!(self.ca.key)),
            ("is_new_ca", json!(matches!(self.ca.source, CaSource::New(_)))),
            ("names", json!(args.names)),
            ("port", json!(args.port)),
            ("directory", json!(args.host_dir)),
            ("require", json!(args.require)),
            ("client_certs", json!(args.client_certs)),
            ("valid_for", json!(args.valid_for)),
            ("take_backup", json!(!args.no_backup)),
        ])
    }

    /// `present` names only files that exist.
    async fn install_ca_and_run(&self, present: &Settings) -> Result<(), Failure> {
        let Self { context, options, paths, .. } = self;
        let mut planned = present.clone();
        planned.cluster.tls.ca = Some(paths.ca.clone());
        planned.cluster.tls.cert = Some(paths.cert.clone());
        planned.cluster.tls.key = Some(paths.key.clone());

        let transport = context.connect(present).await?;
        context.ui.set_status(Some("Checking the cluster and planning"));
        let plan = make_plan(context, options, &planned, &transport, RUNBOOK, &self.list_parameters()).await?;
        context.ui.set_status(None);

        // A cluster that uses TLS already has its own CA.
        let needs_files = plan.changes_anything() || matches!(self.ca.source, CaSource::Given);
        if needs_files {
            self.review_and_write(present, &transport, &plan).await?;
        } else {
            show_plan(context, options, &plan, &transport).await?;
        }
        if options.is_dry_run() {
            return Ok(());
        }

        let settings = if needs_files { &planned } else { present };
        let transport = context.connect(settings).await?;
        run_plan(context, &options.confirmed(), settings, &transport, &plan).await
    }

    async fn review_and_write(
        &self,
        present: &Settings,
        transport: &dyn Transport,
        plan: &Plan,
    ) -> Result<(), Failure> {
        let Self { context, options, .. } = self;
        if let CaSource::New(new) = &self.ca.source {
            new.check_paths()?;
        }

        // A saved plan needs the files when it is applied.
        if options.plan_out.is_some() {
            let question = format!("Create {} for this plan?", self.paths.ca.display());
            confirm_yes_no(context, question, Vec::new(), options.yes, "nothing was changed").await?;
            self.write_files(present, transport).await?;
        }
        if options.is_dry_run() {
            return show_plan(context, options, plan, transport).await;
        }

        runs::check_lock(context, plan, LockPolicy::Strict, transport).await?;
        show_plan(context, options, plan, transport).await?;
        confirm_plan(context, options.yes, plan).await?;
        self.write_files(present, transport).await
    }

    async fn write_files(&self, present: &Settings, transport: &dyn Transport) -> Result<(), Failure> {
        if let CaSource::New(new) = &self.ca.source {
            return new.files.write();
        }

        let mut files = NewFiles::default();
        if present.cluster.tls.cert.is_none() {
            let ca = CaKey { key: self.ca.key.clone(), certificate: Some(self.ca.certificate.clone()) };
            let issued = issue_new(present, transport, Some(CLIENT_NAME), ca, self.args.valid_for).await?;
            files.add_pair(&self.paths.cert, &self.paths.key, issued);
        }
        files.add_certificate(&self.paths.ca, self.ca.certificate.clone());
        files.write()
    }
}
