//! `etcdops recover`: examines everything that is left, shows each way to recover and what it would lose, and carries out the chosen one.

mod cold;
mod disable_auth;
mod file;
mod from_copy;
mod guided;
mod logical;
mod off_site;
mod recent_failures;
mod rewind;
mod salvage;
mod survivor_then_restore;
mod upgrade_backup;

use std::path::Path;

use jiff::Timestamp;
use serde_json::json;

use self::guided::guided;
use super::backups::shelf_of;
use crate::base::duration::Span;
use crate::cluster::host::ClusterConfig;
use crate::etcd_files::Shelf;
use crate::op::LibraryOp;
use crate::procedures::backup::store::PreviewTransport;
use crate::procedures::recovery::assess::{Assessment, History};
use crate::procedures::recovery::menu::Findings;
use crate::session::act::{act, act_on, given};
use crate::session::act_options::{ActOptions, Parameters};
use crate::session::calls::library;
use crate::session::remembered::{last_record, lineage};
use crate::session::{Context, Exit, Failure};
use crate::transport::Transport;

/// The time limit for reading and verifying a backup.
const ADDING: Span = Span::seconds(3600);

#[derive(Clone, Debug, Default, clap::Args)]
pub struct RecoverArgs {
    /// Start the stopped members (no data loss)
    #[arg(long, conflicts_with = "from_survivor")]
    #[arg(help_heading = "Recovery methods")]
    pub start: bool,
    /// Restore all members from a backup or snapshot file (default: the newest verified backup, local or off-site)
    #[arg(long, value_name = "NAME|FILE", num_args = 0..=1, default_missing_value = "", conflicts_with_all = ["start", "from_survivor"])]
    #[arg(help_heading = "Recovery methods")]
    pub from_backup: Option<String>,
    /// Restore the keys as of this revision, and raise the revision (default backup: the newest that has it)
    #[arg(long, value_name = "REVISION", requires = "from_backup", value_parser = super::backups::revision::parser())]
    #[arg(conflicts_with_all = ["start", "from_survivor", "from_copy", "salvage", "put_back"])]
    #[arg(help_heading = "Flags for --from-backup")]
    pub revision: Option<u64>,
    /// Copy the keys into a new database, so that an older etcd can restore them. Drops key history
    #[arg(long, requires = "from_backup")]
    #[arg(help_heading = "Flags for --from-backup")]
    pub logical: bool,
    /// Restore only these hosts (comma-separated)
    #[arg(long, value_name = "HOST", value_delimiter = ',', num_args = 1.., requires = "from_backup")]
    #[arg(help_heading = "Flags for --from-backup")]
    pub members: Vec<String>,
    /// Restore on host NEW instead of OLD (repeatable)
    #[arg(long, value_name = "OLD=NEW", requires = "from_backup", conflicts_with = "members")]
    #[arg(help_heading = "Flags for --from-backup")]
    pub host_map: Vec<String>,
    /// Move the old data to another host first, to free disk space. etcd is stopped before the restore starts
    #[arg(long, value_name = "HOST:PATH", requires = "from_backup")]
    #[arg(help_heading = "Flags for --from-backup")]
    pub old_data_to: Option<String>,
    /// Raise the revision so that watchers such as Kubernetes resync (default: 1000000000, or twice the highest known
    /// revision if greater). Automatic with keys under /registry/, and with --then-restore
    #[arg(long, visible_alias = "bump", value_name = "N", num_args = 0..=1, default_missing_value = "0")]
    #[arg(help_heading = "Flags for --from-backup")]
    pub bump_revision: Option<u64>,
    /// Do not raise the revision of Kubernetes data. Every kube-apiserver must then be restarted. Also for
    /// --from-survivor and --put-back
    #[arg(long, conflicts_with_all = ["bump_revision", "start"])]
    #[arg(help_heading = "Flags for --from-backup")]
    pub no_bump_revision: bool,
    /// Rebuild from the surviving member on HOST, then rejoin the others (default: the member with the newest data)
    #[arg(long, visible_alias = "force-new-cluster", value_name = "HOST", num_args = 0..=1, default_missing_value = "")]
    #[arg(help_heading = "Recovery methods")]
    pub from_survivor: Option<String>,
    /// Restore all members from the database on HOST (default: the newest). Use this if addresses changed or only the
    /// WAL is corrupt
    #[arg(long, value_name = "HOST", num_args = 0..=1, default_missing_value = "", conflicts_with_all = ["start", "from_survivor", "from_backup"])]
    #[arg(help_heading = "Recovery methods")]
    pub from_copy: Option<String>,
    /// Restore with authentication disabled, if the root password is lost (with --from-copy or --from-backup)
    #[arg(long)]
    #[arg(help_heading = "Flags for --from-backup")]
    pub disable_auth: bool,
    /// Restore the readable parts of corrupt data, as a last resort (comma-separated; default: all hosts with data)
    #[arg(long, value_name = "HOST", value_delimiter = ',', num_args = 0.., conflicts_with_all = ["start", "from_survivor", "from_backup", "from_copy"])]
    #[arg(help_heading = "Recovery methods")]
    pub salvage: Option<Vec<String>>,
    /// Move back data directories that an earlier run set aside (comma-separated; default: all that are intact)
    #[arg(long, value_name = "HOST", value_delimiter = ',', num_args = 0.., conflicts_with_all = ["start", "from_survivor", "from_backup", "from_copy", "salvage"])]
    #[arg(help_heading = "Recovery methods")]
    pub put_back: Option<Vec<String>>,
    /// Back up the rebuilt survivor, then restore all members from that backup with a new cluster ID
    #[arg(long, requires = "from_survivor")]
    #[arg(help_heading = "Flags for --from-survivor")]
    pub then_restore: bool,
    /// Revoke all leases before clients connect, which deletes their keys (default: only those of leader keys and locks)
    #[arg(long, conflicts_with_all = ["keep_leases", "start"])]
    #[arg(help_heading = "Leases")]
    pub revoke_leases: bool,
    /// Revoke no leases. Old leader keys and locks are then held again
    #[arg(long, conflicts_with = "start")]
    #[arg(help_heading = "Leases")]
    pub keep_leases: bool,
    #[command(flatten)]
    pub act: ActOptions,
}

impl RecoverArgs {
    /// The flag about leases that was given, and the value of the parameter `leases` for it.
    fn lease_choice(&self) -> Option<(&'static str, &'static str)> {
        let all = self.revoke_leases.then_some(("--revoke-leases", "all"));
        all.or(self.keep_leases.then_some(("--keep-leases", "none")))
    }

    /// The flags that a command must repeat to continue a recovery of several runs.
    fn shared_flags(&self) -> Vec<String> {
        let mut words = Vec::new();
        match self.bump_revision {
            None => {}
            Some(0) => words.push("--bump-revision".to_owned()),
            Some(by) => words.extend(["--bump-revision".to_owned(), by.to_string()]),
        }
        words.extend(self.no_bump_revision.then(|| "--no-bump-revision".to_owned()));
        words.extend(self.lease_choice().map(|(flag, _)| flag.to_owned()));
        words.extend(self.disable_auth.then(|| "--disable-auth".to_owned()));
        for (flag, given) in [("--dead", &self.act.dead), ("--accept", &self.act.accept)] {
            words.extend(given.iter().flat_map(|word| [flag.to_owned(), word.clone()]));
        }
        words
    }
}

pub async fn run(context: &Context, args: &RecoverArgs) -> Result<Exit, Failure> {
    let restores =
        args.from_backup.is_some() || args.from_copy.is_some() || args.salvage.is_some() || args.then_restore;
    if args.bump_revision.is_some() && !restores {
        return Err(Failure::usage("--bump-revision needs --from-backup, --from-copy, --salvage or --then-restore"));
    }
    if args.disable_auth {
        let context = &context.without_password();
        return match (&args.from_copy, &args.from_backup) {
            (Some(host), _) => Box::pin(disable_auth::run(context, args, host)).await,
            (None, Some(backup)) => Box::pin(from_backup(context, args, backup)).await,
            (None, None) => Err(Failure::usage("--disable-auth needs --from-copy or --from-backup")
                .hint("to keep all data: etcdops recover --from-copy --disable-auth")),
        };
    }
    if let Some(host) = &args.from_copy {
        return from_copy::run(context, args, host).await;
    }
    if let Some(hosts) = &args.salvage {
        return salvage::run(context, args, hosts).await;
    }
    if let Some(hosts) = &args.put_back {
        let mut parameters = client_parameters(args);
        parameters.extend(parameter("hosts", &hosts.join(",")));
        return act(context, &args.act, "recover-put-back", parameters).await;
    }
    if args.start {
        return act(context, &args.act, "recover-start", Parameters::new()).await;
    }
    if let Some(backup) = &args.from_backup {
        return Box::pin(from_backup(context, args, backup)).await;
    }
    if let Some(host) = &args.from_survivor {
        if args.then_restore {
            return survivor_then_restore::run(context, args, host).await;
        }
        let mut parameters = client_parameters(args);
        parameters.extend(parameter("survivor", host));
        return act(context, &args.act, "recover-from-survivor", parameters).await;
    }
    if args.no_bump_revision {
        return Err(Failure::usage("--no-bump-revision needs a recovery method, such as --from-backup")
            .hint("list the methods with: etcdops recover --plan"));
    }
    if let Some((flag, _)) = args.lease_choice() {
        return Err(Failure::usage(format!("{flag} needs a recovery method, such as --from-backup"))
            .hint("list the methods with: etcdops recover --plan"));
    }
    Box::pin(guided(context, &args.act)).await
}

/// Restores from a backup: a name, or a file, which is added to the library first unless the plan is only shown.
async fn from_backup(context: &Context, args: &RecoverArgs, backup: &str) -> Result<Exit, Failure> {
    let (settings, transport) = context.connected().await?;
    let cluster = &settings.cluster;
    let fetched = Box::pin(upgrade_backup::fetch(context, cluster, &transport, backup)).await?;
    let with_revision = args.revision.filter(|_| backup.is_empty());
    let with_revision = with_revision.map(|revision| rewind::default_backup(&settings, revision)).transpose()?;
    let backup = fetched.as_deref().or(with_revision.as_deref()).unwrap_or(backup);
    let file = Path::new(backup);
    // `Err`: a backup that the library does not have, because the plan is only shown.
    let found = match off_site::fetch(context, (&settings, &transport), backup, &args.act).await? {
        Some(found) => found,
        None if backup.contains('/') || file.is_file() => {
            if args.act.only_shows() {
                file::preview(context, cluster, &args.act, file)?
            } else {
                Ok(file::add_to_library(context, &transport, file).await?)
            }
        }
        None => Ok(backup.to_owned()),
    };
    let chosen = match (found, args.revision) {
        (found, Some(revision)) => {
            Some(Ok(rewind::make_copy(context, (&settings, &transport), found, revision).await?))
        }
        (Err(kept), None) => Some(Err(kept)),
        (Ok(name), None) => {
            let extracted = cold::extract_if_needed(context, cluster, &name, &transport).await?;
            extracted.or(Some(name).filter(|name| !name.is_empty())).map(Ok)
        }
    };
    let mut found = shelf_of(cluster)?;
    let (mut named, mut shown) = match chosen {
        Some(Err(kept)) => (Some(kept.manifest.name.clone()), Some(kept)),
        known => (known.and_then(Result::ok), None),
    };
    found.backups.splice(..0, shown.clone());
    if args.logical {
        named = Some(logical::rewrite(context, (&settings, &transport), &found, named.as_deref()).await?);
        found = shelf_of(cluster)?;
    }
    let (runbook, mut parameters) = if needs_v2_restore(cluster, &found, named.as_deref(), context.now())? {
        ("recover-from-v2-backup", v2_parameters(args)?)
    } else {
        ("recover-from-backup", snapshot_parameters(cluster, args)?)
    };
    let own = &lineage(&found, cluster);
    let chosen = named.as_deref().map_or_else(|| found.newest_verified(own, context.now()), |name| found.find(name));
    if !args.act.only_shows() {
        context.ensure_key(&settings, &transport, chosen).await?;
    }
    if let Some(kept) = chosen.filter(|kept| args.disable_auth && kept.manifest.is_good()) {
        // A saved or printed plan needs the file.
        let needs_file = !args.act.plan || args.act.manual || args.act.plan_out.is_some();
        if let Some(copy) = disable_auth::preview_copy(&found, kept).filter(|_| !needs_file) {
            named = Some(copy.manifest.name.clone());
            shown = Some(copy);
        } else {
            named = Some(disable_auth::make_copy(context, (&settings, &transport), &found, kept).await?);
        }
    }
    parameters.extend(given([("backup", json!(named))]));
    let preview = shown.map(|kept| PreviewTransport::new(&transport, kept));
    let transport: &dyn Transport = match &preview {
        Some(preview) => preview,
        None => &transport,
    };
    act_on(context, &args.act, &settings, transport, (runbook, &parameters)).await?;
    Ok(Exit::Done)
}

/// Assesses what was found on the hosts, together with the last look and the backup store. An unreadable store counts as empty.
fn assess<'a>(context: &Context, cluster: &'a ClusterConfig, found: &'a Findings) -> Assessment<'a> {
    let known = found.known(last_record(&cluster.name).as_ref());
    let store = shelf_of(cluster).unwrap_or_default();
    found.assess(cluster, History::with_store(cluster, &known, &store, context.now()))
}

/// Makes a backup that a restore can use from another one in the library. `doing`: shown meanwhile.
async fn make_backup(context: &Context, transport: &dyn Transport, op: LibraryOp, doing: &str) -> Result<(), Failure> {
    context.ui.status(Some(doing));
    let ended = library(transport, op, ADDING).await;
    context.ui.status(None);
    ended.map(drop).map_err(|error| {
        Failure::of(Exit::Refused, &error).hint("no host was changed; list the backups with: etcdops backups list")
    })
}

/// All members at once, from a snapshot.
fn snapshot_parameters(cluster: &ClusterConfig, args: &RecoverArgs) -> Result<Parameters, Failure> {
    let mut parameters = client_parameters(args);
    let dead = &args.act.dead;
    if let Some(host) = args.members.iter().find(|host| dead.contains(host)) {
        return Err(Failure::usage(format!("{host} cannot be in both --members and --dead")));
    }
    let members = match args.host_map.as_slice() {
        [] => args.members.clone(),
        moves => {
            let mut hosts = mapped_hosts(cluster, moves)?;
            hosts.retain(|host| !dead.contains(host));
            hosts
        }
    };
    if !members.is_empty() {
        parameters.insert("members".to_owned(), json!(members.join(",")));
    }
    if let Some(text) = &args.old_data_to {
        let place = text.split_once(':').filter(|(host, path)| !host.is_empty() && path.starts_with('/'));
        let (host, path) = place.ok_or_else(|| {
            Failure::usage(format!(
                "invalid --old-data-to {text}: expected HOST:PATH, with an inventory host and an absolute path"
            ))
        })?;
        parameters.insert("old_data_on".to_owned(), json!(host));
        parameters.insert("old_data_path".to_owned(), json!(path));
    }
    Ok(parameters)
}

/// Whether the backup is restored in the way of v2 data. If none is named and there is one with v2 data, the operator must choose.
fn needs_v2_restore(
    cluster: &ClusterConfig,
    shelf: &Shelf,
    named: Option<&str>,
    now: Timestamp,
) -> Result<bool, Failure> {
    if let Some(name) = named {
        return Ok(shelf.find(name).is_some_and(|kept| kept.manifest.is_v2_backup()));
    }
    let own = &lineage(shelf, cluster);
    let Some(v2) = shelf.newest_v2(own, now) else {
        return Ok(false);
    };
    let snapshot = shelf.newest_verified(own, now).map_or_else(|| "NAME".to_owned(), |kept| kept.manifest.name.clone());
    Err(Failure::usage("cannot choose a backup: the cluster had data of the v2 API, which snapshots do not contain")
        .cause(format!("with v2 data: etcdops recover --from-backup {}", v2.manifest.name))
        .cause(format!("without: etcdops recover --from-backup {snapshot}"))
        .cause("nothing was changed"))
}

/// Only one host is restored, and the others join it: options about several hosts do not apply.
fn v2_parameters(args: &RecoverArgs) -> Result<Parameters, Failure> {
    if args.disable_auth {
        return Err(Failure::usage("cannot disable authentication in a backup with v2 data")
            .hint("to restore only the v3 data: etcdops backups extract NAME, then name the new backup"));
    }
    if args.bump_revision.is_some() || !args.host_map.is_empty() || args.members.len() > 1 || args.old_data_to.is_some()
    {
        return Err(Failure::usage(
            "unsupported flag: a backup with v2 data is restored on one host, and the others join it",
        )
        .hint("omit --host-map, --bump-revision and --old-data-to, and name at most one host with --members"));
    }
    let mut parameters = lease_parameters(args);
    parameters.extend(given([("host", json!(args.members.first()))]));
    Ok(parameters)
}

/// The hosts to restore: those of the inventory, with NEW instead of each OLD.
fn mapped_hosts(cluster: &ClusterConfig, moves: &[String]) -> Result<Vec<String>, Failure> {
    let mut pairs = Vec::new();
    for text in moves {
        let pair = text.split_once('=').filter(|(old, new)| !old.is_empty() && !new.is_empty());
        let (old, new) = pair.ok_or_else(|| Failure::usage(format!("invalid --host-map {text}: expected OLD=NEW")))?;
        for host in [old, new] {
            if cluster.host(host).is_none() {
                return Err(Failure::usage(format!("--host-map {text}: the inventory has no host {host}"))
                    .hint("etcdops config show"));
            }
        }
        pairs.push((old, new));
    }
    let is_new = |name: &str| pairs.iter().any(|(_, new)| *new == name);
    let names = cluster.hosts.iter().map(|host| host.name.as_str()).filter(|name| !is_new(name));
    Ok(names
        .map(|name| {
            let mapped = pairs.iter().find(|(old, _)| *old == name);
            mapped.map_or(name, |(_, new)| new).to_owned()
        })
        .collect())
}

/// The parameters that decide what clients find after a recovery.
fn client_parameters(args: &RecoverArgs) -> Parameters {
    let mut parameters = bump_parameters(args);
    parameters.extend(lease_parameters(args));
    parameters
}

fn lease_parameters(args: &RecoverArgs) -> Parameters {
    given([("leases", json!(args.lease_choice().map(|(_, value)| value)))])
}

/// The parameter that raises the revision, or keeps it. Without one the runbook decides.
fn bump_parameters(args: &RecoverArgs) -> Parameters {
    match args.bump_revision {
        None if args.no_bump_revision => given([("raise", json!(false))]),
        None => Parameters::new(),
        Some(0) => given([("raise", json!(true))]),
        Some(by) => given([("bump", json!(by))]),
    }
}

/// One parameter; none if it is empty, for the default of the runbook.
fn parameter(name: &str, value: &str) -> Parameters {
    given([(name, json!((!value.is_empty()).then_some(value)))])
}
