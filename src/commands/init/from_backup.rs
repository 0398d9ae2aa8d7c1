//! `init --from-backup`: the inventory of a cluster that no longer exists. It connects to neither etcd nor hosts.

mod choose;
mod identity;
mod report;

use std::path::{Path, PathBuf};

use self::choose::Choice;
use self::identity::Identity;
use super::write::InventoryFile;
use super::{InitArgs, refused, select_new_cluster, start};
use crate::base::hint::{Hint, etcdops};
use crate::cluster::description::ClusterDescription;
use crate::cluster::host::{ClusterConfig, is_host_location};
use crate::cluster::inventory::address::check_host_name;
use crate::etcd_files::host_files::{HostFiles, LocalFile};
use crate::procedures::discovery::draft::ClusterDraft;
use crate::procedures::discovery::rebuild::{Rebuild, describe_from_members};
use crate::session::bastion::client_files::{SavedCluster, restore_client_files};
use crate::session::bastion::local_pki::PkiPaths;
use crate::session::input::confirm::confirm_yes_no;
use crate::session::{Context, Failure};

pub(super) async fn run(context: &Context, args: &InitArgs, place: &str) -> Result<(), Failure> {
    for spare in &args.spare {
        check_host_name(spare).map_err(|error| Failure::usage("invalid value for --spare").cause(error.message))?;
    }
    let file = InventoryFile::of(context, args.yes)?;

    context.ui.set_status(Some("Reading the backups"));
    let choice = Box::pin(choose::choose_backup(context, place)).await?;
    context.ui.set_status(None);
    let members = &choice.backup.manifest.content.members;
    let description = choice.description.clone().unwrap_or_else(|| describe_from_members(members));
    refuse_statefulset(&description)?;

    let identity = Identity::load(context)?;
    let recipients = identity::choose_recipients(identity.as_ref(), &choice, &description)?;
    report::show_backup(context, &choice);
    let files = Box::pin(read_host_files(context, &choice)).await;
    let saved = SavedCluster { backup: choice.backup.clone(), description, files };

    let mut draft = ClusterDraft { name: choice.cluster.clone(), ..start::of_args(args, &file.defaults()) };
    set_credentials(context, args, &saved, &mut draft);
    Rebuild { description: &saved.description, members, spares: &args.spare, backups: &recipients.keys }
        .complete(&mut draft);
    for warning in recipients.describe_others().into_iter().chain(report::describe_unknown_user(&choice, &draft)) {
        context.ui.warn(&warning);
        draft.comments.push(warning);
    }

    let cluster = draft.cluster().map_err(refused)?;
    file.refuse_known(&draft)?;
    let client_files = restore_client_files(context, &cluster, &saved)?;

    context.ui.data(&format!("\n{}", file.text(&draft)?));
    for path in client_files.list_paths() {
        context.ui.info(&format!("Also writes {}", path.display()));
    }
    confirm_yes_no(context, file.question(&draft), Vec::new(), args.yes, "nothing was written").await?;
    client_files.write()?;
    file.write(&draft)?;
    context.ui.info(&format!("Wrote {}\n", file.file.display()));

    let context = select_new_cluster(context, &file, &draft);
    report::show_next_step(&context, args, &choice, &cluster);
    Ok(())
}

fn refuse_statefulset(description: &ClusterDescription) -> Result<(), Failure> {
    if description.inventory.statefulset.is_none() {
        return Ok(());
    }
    let command = etcdops("init").arg("--statefulset").placeholder("NAMESPACE/NAME");
    Err(refused("the backup is of a StatefulSet, which has no hosts".to_owned())
        .hint(Hint::when("once the StatefulSet is deployed again", command)))
}

/// The data can be restored without the host files, so an error is only a warning.
async fn read_host_files(context: &Context, choice: &Choice) -> Option<HostFiles> {
    choice.backup.manifest.attachments.files.as_ref()?;

    let store = choice.directory.open_store(context.given_identity());
    match store.read_host_files(&choice.backup).await {
        Ok(files) => Some(files),
        Err(error) => {
            context.ui.warn(&format!("cannot read the host files: {}", error.message));
            None
        }
    }
}

/// The backup says only which files the cluster needs. Their paths come from flags, or are the usual ones.
fn set_credentials(context: &Context, args: &InitArgs, saved: &SavedCluster, draft: &mut ClusterDraft) {
    let global = &context.global;
    let old = &saved.description.inventory;
    let usual = PkiPaths::of(&ClusterConfig { name: draft.name.clone(), ..ClusterConfig::default() });
    let choose =
        |given: Option<&Path>, is_needed: bool, usual: &Path| given.or(is_needed.then_some(usual)).map(make_absolute);

    let has_certificate = old.tls.cert.is_some() || global.cert.is_some() || global.key.is_some();
    draft.tls.ca = choose(global.cacert.as_deref(), old.tls.ca.is_some(), &usual.ca);
    draft.tls.cert = choose(global.cert.as_deref(), has_certificate, &usual.cert);
    draft.tls.key = choose(global.key.as_deref(), has_certificate, &usual.key);
    draft.tls.server_name = global.tls_server_name.clone();
    draft.ca_key = args.ca_key.as_deref().map(locate_ca_key);

    // `--user` may include a password.
    draft.auth.user = global.user.as_deref().and_then(|user| user.split(':').next()).map(str::to_owned);
    let is_same_user = draft.auth.user.is_none() || draft.auth.user == old.auth.user;
    let has_password = saved.files.as_ref().is_some_and(|files| files.read_local(LocalFile::Password).is_some());
    let password_file = usual.ca.with_file_name("password");
    draft.auth.password_file = choose(global.password_file.as_deref(), has_password && is_same_user, &password_file);
}

fn locate_ca_key(given: &str) -> String {
    if is_host_location(given) { given.to_owned() } else { make_absolute(Path::new(given)).display().to_string() }
}

/// In the inventory, a relative path would start at the inventory's directory.
fn make_absolute(path: &Path) -> PathBuf {
    std::path::absolute(path).unwrap_or_else(|_| path.to_owned())
}
