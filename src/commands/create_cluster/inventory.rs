//! Writes the first inventory, for the hosts of a new cluster.

use std::path::Path;

use super::CreateClusterArgs;
use crate::base::files::{create_private_dir, write_private};
use crate::base::hint::{Hint, etcdops, same_command};
use crate::base::yaml::SourceFile;
use crate::cluster::host::TlsFiles;
use crate::cluster::inventory::Inventory;
use crate::cluster::inventory::address::{Address, check_host_name};
use crate::cluster::observed::Observed;
use crate::procedures::discovery::draft::{ClusterDraft, HostLine, common_name};
use crate::procedures::discovery::stored::{self, HostData};
use crate::procedures::discovery::{agents, hosts};
use crate::session::bastion::dirs;
use crate::session::connection::connect::Secrets;
use crate::session::failure::NoCluster;
use crate::session::input::confirm::confirm_yes_no;
use crate::session::settings::{LoadedInventory, Settings, resolve_with_inventory};
use crate::session::{Context, Exit, Failure};

const CLIENT_PORT: u16 = 2379;
const PEER_PORT: u16 = 2380;

/// The settings of the configured cluster. If there is none, offers an inventory for the hosts in `args`.
pub(super) async fn load_or_create(context: &Context, args: &CreateClusterArgs) -> Result<Settings, Failure> {
    match context.settings().await {
        Err(failure) if failure.no_cluster == Some(NoCluster::NoneConfigured) => {}
        configured => return configured,
    }

    let directory = dirs::config();
    let mut draft = draft_inventory(args, &directory)?;
    let settings = resolve_draft(context, &draft).await?;
    let secrets = context.load_secrets(&settings).await?;
    Box::pin(inspect_hosts(context, &mut draft, &secrets, &args.hosts)).await?;

    let file = directory.join("etcdops.yaml");
    let text = format!("clusters:\n{}", draft.text());
    context.ui.info(&format!("No inventory was found. The new cluster gets this one:\n\n{text}"));
    if args.act.is_dry_run() && args.act.plan_out.is_none() {
        return resolve_draft(context, &draft).await;
    }

    let question = format!("Write the inventory to {}?", file.display());
    let detail = vec!["Each host must reach the others under these names.".to_owned()];
    confirm_yes_no(context, question, detail, args.act.yes, "nothing was changed").await?;
    if file.exists() {
        return Err(Failure::refused(format!("cannot write {}: the file already exists", file.display())));
    }

    let written = create_private_dir(&directory).and_then(|()| write_private(&file, text.as_bytes()));
    written.map_err(|error| Failure::from_error(Exit::Refused, &error))?;
    context.ui.info(&format!("Wrote {}\n", file.display()));
    context.settings().await
}

/// The hosts with etcd's default ports. `directory` is that of the inventory.
fn draft_inventory(args: &CreateClusterArgs, directory: &Path) -> Result<ClusterDraft, Failure> {
    if args.hosts.is_empty() {
        return Err(Failure::usage("cannot create a cluster: no hosts are given, and no inventory was found")
            .hint(Hint::when("name the hosts", etcdops("create-cluster").placeholder("HOST..."))));
    }

    let name = common_name(&args.hosts).filter(|name| name != "etcd" && name.starts_with(char::is_alphabetic));
    let mut draft = ClusterDraft { name: name.unwrap_or_else(|| "main".to_owned()), ..ClusterDraft::default() };
    for host in &args.hosts {
        check_host_name(host).map_err(|error| Failure::usage(error.message).maybe_hint(error.hint))?;
        if draft.hosts.iter().any(|known| known.name == *host) {
            return Err(Failure::usage(format!("cannot create a cluster: {host} is given twice")));
        }

        let url = |port| Address { is_https: args.tls, host: host.clone(), port }.url();
        let keys = vec![("peer_url", url(PEER_PORT)), ("client_url", url(CLIENT_PORT))];
        draft.endpoints.push(url(CLIENT_PORT));
        draft.hosts.push(HostLine { name: host.clone(), keys, ..HostLine::default() });
    }

    if args.tls {
        let path = |file: &str| Some(directory.join("pki").join(&draft.name).join(file));
        draft.tls =
            TlsFiles { ca: path("ca.crt"), cert: path("client.crt"), key: path("client.key"), ..TlsFiles::default() };
    }
    Ok(draft)
}

async fn resolve_draft(context: &Context, draft: &ClusterDraft) -> Result<Settings, Failure> {
    let source = SourceFile::new("inventory", format!("clusters:\n{}", draft.text()));
    let inventory = Inventory::load(&source).map_err(|problems| {
        let failure = Failure::usage("cannot create an inventory for these hosts");
        problems.into_iter().fold(failure, |failure, problem| failure.cause(problem.message))
    })?;
    let loaded = LoadedInventory { inventory, ..LoadedInventory::default() };
    resolve_with_inventory(&context.global, &context.process_env(), &loaded).await
}

/// Adds the hosts' services to the draft. Refuses hosts that cannot bootstrap, so that no wrong inventory is written.
async fn inspect_hosts(
    context: &Context,
    draft: &mut ClusterDraft,
    secrets: &Secrets,
    names: &[String],
) -> Result<(), Failure> {
    context.ui.set_status(Some("Checking hosts"));
    // The TLS files do not exist yet.
    let mut plain = ClusterDraft { tls: TlsFiles::default(), ..draft.clone() };
    let found = hosts::find(&mut plain, secrets, &Observed::default(), names).await?;
    let read = stored::read_data_of(&plain, secrets, found.iter()).await?;
    context.ui.set_status(None);

    for one in &found {
        if let Some(error) = one.ssh.as_ref().err().or(one.no_sudo.as_ref()) {
            return Err(error.clone().into());
        }
        if !one.service.as_ref().is_some_and(|service| service.unit.exists) {
            return Err(Failure::refused(format!("cannot find etcd on {}", one.name))
                .hint(Hint::repair("install etcd there").and_run(same_command())));
        }
    }

    for HostData { host, data } in read {
        let data = data?;
        if data.revision > 1 || data.v2_data || data.members.len() > 1 {
            return Err(Failure::refused(format!(
                "cannot create a cluster: {host} has the data of an existing cluster"
            ))
            .cause("nothing was changed")
            .hint(Hint::when("to manage that cluster", etcdops("init").arg(host))));
        }
    }

    for host in &mut draft.hosts {
        host.unit = plain.units.get(&host.name).cloned();
    }
    draft.freezes = agents::suggest_freezes(&found);
    Ok(())
}
