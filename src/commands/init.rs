//! `etcdops init`: from one address to an inventory that works.

mod ask;
mod control_plane;
mod defaults;
mod from_backup;
mod outage;
mod reach;
mod start;
mod statefulset;
mod write;

use std::path::PathBuf;

use self::ask::Questions;
use self::reach::Reach;
use crate::base::hint::Hint;
use crate::cluster::host::{ClusterConfig, ServiceKind};
use crate::cluster::inventory::address::{self, check_host_name};
use crate::cluster::observed::{Observed, Symptom};
use crate::cluster::statefulset::StatefulSet;
use crate::cluster::url_policy::UrlPolicy;
use crate::connect::RealTransport;
use crate::host::service::ServiceState;
use crate::op::ALLOW_FORWARDING_HINT;
use crate::procedures::discovery::borrow::Borrowed;
use crate::procedures::discovery::draft::{ClusterDraft, HostLine, common_name};
use crate::procedures::discovery::host_files::propose_host_files;
use crate::procedures::discovery::hosts::{self, FoundHost};
use crate::procedures::discovery::routes::{Routes, Survey};
use crate::procedures::discovery::{Connect, DiscoveryError, agents, problems};
use crate::session::bastion::dirs;
use crate::session::connection::connect::Secrets;
use crate::session::input::confirm::confirm_yes_no;
use crate::session::settings::GlobalOptions;
use crate::session::{Context, Exit, Failure};
use crate::transport::Transport;
use crate::ui::paint::Tone;
use crate::ui::table::{Cell, Column, Table};

/// The name of a cluster whose members have no common name.
const FALLBACK_NAME: &str = "etcd";

#[derive(Clone, Debug, Default, clap::Args)]
pub struct InitArgs {
    /// A client URL, or an SSH host that runs etcd (default: --endpoints or $ETCDCTL_ENDPOINTS, otherwise prompt)
    #[arg(value_name = "URL|HOST")]
    pub from: Option<String>,
    /// Describe a lost cluster from its newest backup: a store, one backup, or an s3:// URL
    #[arg(long, value_name = "PLACE", conflicts_with_all = ["from", "statefulset"])]
    pub from_backup: Option<PathBuf>,
    /// With --from-backup: issue certificates with this CA key
    #[arg(long, value_name = "FILE", requires = "from_backup")]
    pub ca_key: Option<String>,
    /// Add spare hosts, where etcd is installed but stopped (comma-separated)
    #[arg(long, value_name = "HOST", value_delimiter = ',')]
    pub spare: Vec<String>,
    /// Log in as this SSH user (default: from your SSH config)
    #[arg(long, value_name = "NAME")]
    pub ssh_user: Option<String>,
    /// Use this SSH config file instead of your own
    #[arg(long, value_name = "FILE")]
    pub ssh_config: Option<String>,
    /// Reach etcd in this StatefulSet through kubectl
    #[arg(long, value_name = "NAMESPACE/NAME", value_parser = statefulset::parse_name)]
    #[arg(conflicts_with_all = ["from", "spare", "ssh_user", "ssh_config"])]
    pub statefulset: Option<StatefulSet>,
    /// Pin this kubectl context (default: the current one)
    #[arg(long, value_name = "NAME", requires = "statefulset")]
    pub context: Option<String>,
    /// Skip confirmation (never overwrites a file)
    #[arg(long, short = 'y')]
    pub yes: bool,
}

impl Connect for Secrets {
    fn connect(&self, cluster: &ClusterConfig) -> Result<Box<dyn Transport>, DiscoveryError> {
        let credentials = self.credentials.clone();
        Ok(Box::new(RealTransport::of_cluster(cluster, credentials, &self.logins).map_err(DiscoveryError::Tls)?))
    }
}

impl From<DiscoveryError> for Failure {
    fn from(error: DiscoveryError) -> Self {
        match error {
            DiscoveryError::Draft(reason) => refused(reason),
            DiscoveryError::Tls(error) => Self::from_error(Exit::Usage, &error),
            DiscoveryError::Host(error) => error.into(),
            DiscoveryError::File(error) => Self::from_error(Exit::Refused, &error),
        }
    }
}

fn refused(reason: String) -> Failure {
    Failure::refused("cannot create the inventory").cause(reason)
}

/// Writes the inventory. Returns a context that selects the new cluster, unless that cluster has yet to be restored.
pub async fn run(context: &Context, args: &InitArgs) -> Result<Option<Context>, Failure> {
    if let Some(place) = &args.from_backup {
        Box::pin(from_backup::run(context, args, &place.to_string_lossy())).await?;
        return Ok(None);
    }
    Box::pin(discover(context, args)).await.map(Some)
}

async fn discover(context: &Context, args: &InitArgs) -> Result<Context, Failure> {
    let place = write::InventoryFile::of(context, args.yes)?;
    let inherited = place.defaults();
    if let Some(set) = &args.statefulset {
        let name = context.global.cluster.clone().unwrap_or_else(|| place.free_name(set.name.clone()));
        let mut draft = Box::pin(statefulset::create_draft(context, args, set, name, &inherited)).await?;
        place.refuse_known(&draft)?;
        Box::pin(statefulset::add_credentials(context, args, &mut draft)).await?;
        return confirm_and_write(context, args, &place, &draft, &Borrowed::default()).await;
    }

    let questions = Questions::new(context, args);
    let mut borrowed = Borrowed::default();
    let mut seed = None;
    let node = Box::pin(control_plane::begin(context, args, &inherited)).await?;
    let (mut draft, secrets, observed) = if let Some(node) = node {
        node
    } else {
        let (mut draft, secrets, named) = Box::pin(start::begin(context, args, &inherited)).await?;
        let secrets = defaults::inherit_login(context, &draft, secrets).await?;
        seed = named;
        let has_inventory = place.has_others();
        let mut reach =
            Reach { context, args, secrets: &secrets, has_inventory, seed: &mut seed, borrowed: &mut borrowed };
        let observed = Box::pin(reach.members(&mut draft)).await?;
        (draft, secrets, observed)
    };

    let policy = UrlPolicy::of(&draft.cluster().map_err(refused)?);
    draft.take_advertised_endpoints(&observed, &policy);
    set_name(context, &mut draft, &observed, &place);
    place.refuse_known(&draft)?;
    if context.global.cluster.is_none()
        && let Some(name) = ask_for_name(&questions, &draft.name, &place).await?
    {
        draft.name = name;
    }

    context.ui.set_status(Some("Checking hosts"));
    let mut found = hosts::locate(&mut draft, &secrets, &observed, seed.as_ref(), &args.spare).await?;
    if let Some(user) = ask_for_user(&questions, args, &found).await? {
        draft.ssh_user = Some(user);
        found = hosts::find(&mut draft, &secrets, &observed, &args.spare).await?;
    }

    // A control-plane node's files and DNS records name the endpoints themselves.
    let routes = if draft.local.is_none() && draft.discovery.is_none() {
        let survey = Survey { connector: &secrets, observed: &observed, found: &found };
        Box::pin(survey.routes(&mut draft, &mut borrowed)).await?
    } else {
        Routes::default()
    };
    context.ui.set_status(None);

    if args.spare.is_empty()
        && let Some(spares) = ask_for_spares(&questions).await?
    {
        found.extend(hosts::find(&mut draft, &secrets, &Observed::default(), &spares).await?);
    }

    draft.hosts = hosts::lines(&found, &draft.units, &policy);
    routes.apply(&mut draft, &found, &policy);
    place.refuse_known(&draft)?;
    let local = draft.local.as_ref().map(|local| local.name.clone());
    if let Some(name) = local.clone().filter(|name| draft.hosts.iter().all(|host| host.name != *name)) {
        draft.hosts.insert(0, HostLine { name, ..HostLine::default() });
    }

    draft.freezes = agents::suggest_freezes(&found);
    if let Some(proposal) = propose_host_files(&draft, &found) {
        draft.comments.push(proposal);
    }
    draft.remove_wrong_defaults(&found);
    Box::pin(defaults::remove_unused_login(context, &mut draft)).await?;
    borrowed.settle(&mut draft, &dirs::config().join("pki"));

    show(context, &found, &draft.cluster().map_err(refused)?, local.as_deref());
    warn_of_obstacles(context, &draft, &routes);
    confirm_and_write(context, args, &place, &draft, &borrowed).await
}

fn warn_of_obstacles(context: &Context, draft: &ClusterDraft, routes: &Routes) {
    let ui = &context.ui;
    if !routes.blocked.is_empty() {
        let hosts = routes.blocked.join(", ");
        ui.warn(&format!("cannot reach etcd on {hosts}: the port is closed and sshd does not allow forwarding"));
        ui.hint(ALLOW_FORWARDING_HINT);
    }
    for freeze in &draft.freezes {
        ui.warn(&freeze.finding);
        ui.hint(Hint::repair("enable the `freeze` entry that the inventory suggests"));
    }
}

async fn confirm_and_write(
    context: &Context,
    args: &InitArgs,
    place: &write::InventoryFile,
    draft: &ClusterDraft,
    borrowed: &Borrowed,
) -> Result<Context, Failure> {
    let text = place.text(draft)?;
    context.ui.data(&format!("\n{text}"));
    if let Some(files) = borrowed.summary() {
        context.ui.info(&files);
    }
    confirm_yes_no(context, place.question(draft), Vec::new(), args.yes, "nothing was written").await?;
    borrowed.write()?;
    place.write(draft)?;
    context.ui.info(&format!("Wrote {}\n", place.file.display()));
    Ok(select_new_cluster(context, place, draft))
}

/// Names the cluster after its members, unless `--cluster` is given.
fn set_name(context: &Context, draft: &mut ClusterDraft, observed: &Observed, place: &write::InventoryFile) {
    let members = observed.members.iter().filter_map(|state| state.member.as_ref());
    if context.global.cluster.is_none() {
        let names: Vec<String> = members.map(|member| member.name.clone()).collect();
        let found = draft.discovery.as_ref().and_then(|found| found.name.clone());
        // The backups that were taken on this node without an inventory stay with their cluster.
        let found = found.or_else(|| draft.local.as_ref().map(|_| draft.name.clone()));
        let name = found.or_else(|| common_name(&names)).unwrap_or_else(|| FALLBACK_NAME.to_owned());
        draft.name = place.free_name(name);
    }
}

async fn ask_for_name(
    questions: &Questions<'_>,
    derived: &str,
    place: &write::InventoryFile,
) -> Result<Option<String>, Failure> {
    // A cluster named `etcd` makes sentences such as "Add etcd-3 to etcd" hard to read.
    let default = if derived == FALLBACK_NAME { place.free_name("main".to_owned()) } else { derived.to_owned() };
    let read = |name: &str| {
        address::check_name("cluster name", name).map_err(|error| error.message)?;
        let is_free = place.free_name(name.to_owned()) == name;
        if is_free { Ok(name.to_owned()) } else { Err(format!("the name {name} is already in use")) }
    };
    questions.valid("Cluster name", Some(&default), read).await
}

/// Asks for another ssh user if every host denied access.
async fn ask_for_user(
    questions: &Questions<'_>,
    args: &InitArgs,
    found: &[FoundHost],
) -> Result<Option<String>, Failure> {
    let denied = |found: &FoundHost| found.ssh.as_ref().is_err_and(|error| error.symptom == Some(Symptom::SshDenied));
    if args.ssh_user.is_some() || !found.iter().all(denied) {
        return Ok(None);
    }
    questions.explain("All hosts denied the SSH login.");
    let read =
        |user: &str| address::check_name("SSH user", user).map(|()| user.to_owned()).map_err(|error| error.message);
    questions.valid("SSH user (Enter: skip)", None, read).await
}

async fn ask_for_spares(questions: &Questions<'_>) -> Result<Option<Vec<String>>, Failure> {
    let read = |answer: &str| -> Result<Vec<String>, String> {
        let names = answer.split([' ', ',']).filter(|name| !name.is_empty());
        names.map(|name| check_host_name(name).map(|()| name.to_owned()).map_err(|error| error.message)).collect()
    };
    questions.valid("Spare hosts for future members (Enter: none)", None, read).await
}

/// Prints the hosts that were found, and the SSH and sudo problems.
fn show(context: &Context, found: &[FoundHost], cluster: &ClusterConfig, local: Option<&str>) {
    let mut table = Table::new([
        Column::Name("HOST"),
        Column::Name("MEMBER"),
        Column::Name("SSH"),
        Column::Name("UNIT"),
        Column::Name("DATA DIRECTORY"),
        Column::Name("VERSION"),
        Column::Name("CERT EXPIRES"),
    ]);
    for one in found {
        let service = one.service.as_deref();
        let unit =
            service.filter(|service| service.unit.exists).map(|service| describe_unit(cluster, &one.name, service));
        let member = one.member.as_ref().map_or("(spare)", |member| member.name.as_str());
        let version = service.and_then(|service| service.software.version);
        table.row([
            Cell::new(&one.name),
            Cell::new(member),
            match &one.ssh {
                Ok(_) if local == Some(one.name.as_str()) => Cell::toned("local", Tone::Good),
                Ok(_) => Cell::toned("yes", Tone::Good),
                Err(_) => Cell::toned("no", Tone::Bad),
            },
            unit.map_or_else(|| Cell::toned("?", Tone::Warning), Cell::new),
            Cell::new(service.and_then(|service| service.storage.data_dir.clone()).unwrap_or_default()),
            Cell::new(version.map_or_else(String::new, |version| version.to_string())),
            Cell::new(one.certificate.map_or_else(String::new, |until| until.strftime("%Y-%m-%d").to_string())),
        ]);
    }

    let ui = &context.ui;
    ui.info(&format!("\n{}", table.render(ui.paint_stderr(), ui.screen.stderr_columns)));
    for failure in problems::of_sudo(found).into_iter().chain(problems::of_ssh(found)) {
        ui.warn(&failure.text());
        if let Some(hint) = failure.error.remedy() {
            ui.hint(hint);
        }
    }

    let unnamed = found.iter().filter(|one| one.member.is_some() && one.lacks_ssh_name());
    let lines: String = unnamed.map(|one| format!("\n  {}: {{ssh: NAME, ...}}", one.name)).collect();
    if !lines.is_empty() {
        ui.hint(Hint::repair(format!(
            "add the name that SSH has for each host under `hosts` in the inventory:{lines}"
        )));
    }
}

/// What runs etcd on a host, for the `UNIT` column.
fn describe_unit(cluster: &ClusterConfig, host: &str, service: &ServiceState) -> String {
    match service.kind {
        ServiceKind::StaticPod => "static pod".to_owned(),
        ServiceKind::StandaloneContainer => match cluster.host(host).and_then(|host| host.service.container()) {
            Some(name) => format!("container {name}"),
            None => "container".to_owned(),
        },
        // The file of an instance is its template.
        _ if service.identity.aliases.iter().any(|name| name.contains('@')) => service.identity.aliases.join(" "),
        _ => {
            let Some(file) = service.unit.file.as_deref() else { return "yes".to_owned() };
            let name = file.rsplit('/').next().unwrap_or(file);
            name.trim_end_matches(".service").to_owned()
        }
    }
}

fn select_new_cluster(context: &Context, place: &write::InventoryFile, draft: &ClusterDraft) -> Context {
    let global = GlobalOptions {
        config: place.is_named.then(|| place.file.clone()),
        cluster: place.has_others().then(|| draft.name.clone()),
        output: context.global.output,
        color: context.global.color,
        quiet: context.global.quiet,
        verbose: context.global.verbose,
        ..GlobalOptions::default()
    };
    context.ui.set_cluster_flags(global.cluster_flags());
    Context { global, ..context.clone() }
}
