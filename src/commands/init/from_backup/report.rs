//! What `init --from-backup` prints about the backup, and the command that follows it.

use std::path::Path;

use jiff::SignedDuration;

use super::choose::Choice;
use crate::base::hint::{Hint, etcdops};
use crate::base::humanize::abbreviate_inline;
use crate::base::printable::escape_line;
use crate::cluster::description::ClusterDescription;
use crate::cluster::host::ClusterConfig;
use crate::commands::init::InitArgs;
use crate::procedures::discovery::draft::ClusterDraft;
use crate::procedures::discovery::rebuild::has_static_pods;
use crate::session::Context;

/// Hosts that were described within this time before the backup count as current.
const CURRENT: SignedDuration = SignedDuration::from_hours(1);

pub(super) fn show_backup(context: &Context, choice: &Choice) {
    let ui = &context.ui;
    let manifest = &choice.backup.manifest;
    let members: Vec<String> = manifest.content.members.iter().map(|member| escape_line(&member.name)).collect();
    let host_files = if manifest.attachments.files.is_some() { "yes" } else { "none" };

    ui.info(&format!("Backup:      {}, taken {} ago", manifest.name, manifest.format_age(context.now())));
    ui.info(&format!("Members:     {}", abbreviate_inline(&members)));
    if let Some(described) = choice.description.as_ref().and_then(ClusterDescription::find_oldest_date)
        && manifest.taken.duration_since(described) > CURRENT
    {
        ui.info(&format!("Settings:    as of {}", described.strftime("%Y-%m-%d %H:%M UTC")));
    }
    ui.info(&format!("Host files:  {host_files}"));

    if !choice.passed_over.is_empty() {
        let names = abbreviate_inline(&choice.passed_over);
        ui.warn(&format!("skipped newer backups that are damaged, suspect or without a description: {names}"));
    }
    if let Some(warning) = manifest.describe_suspicion() {
        ui.warn(&escape_line(&warning));
    }
    if choice.description.is_none() {
        ui.warn("the backup has no description of its cluster, so the hosts are derived from its members");
    }
}

pub(super) fn describe_unknown_user(choice: &Choice, draft: &ClusterDraft) -> Option<String> {
    let is_unknown = choice.description.is_none() && choice.backup.manifest.content.auth && draft.auth.user.is_none();
    is_unknown.then(|| "Authentication is enabled. Set `auth`, unless a client certificate names the user.".to_owned())
}

pub(super) fn show_next_step(context: &Context, args: &InitArgs, choice: &Choice, cluster: &ClusterConfig) {
    if let Some(warning) = describe_missing_files(cluster) {
        context.ui.warn(&warning);
    }

    let source = name_source(choice);
    let mut recover = etcdops("recover").arg("--from-backup").args(source.as_deref());
    if !args.spare.is_empty() {
        recover = recover.arg("--host-map").placeholder("OLD=NEW").arg("--dead").placeholder("OLD");
    }
    if !choice.description.as_ref().is_some_and(has_static_pods) {
        context.ui.hint(recover);
        return;
    }

    let install = if choice.backup.manifest.attachments.files.is_some() {
        let extract = etcdops("backups extract").args(source.as_deref()).arg("--files").placeholder("DIR");
        Hint::from(extract)
            .line("copy the node's /etc/kubernetes/pki from DIR to the node, and run `kubeadm init` there")
    } else {
        Hint::text("install the control plane with `kubeadm init`")
    };
    context.ui.hint(install.then(recover));
}

/// The argument with which later commands get this backup. `None`: they choose the newest.
fn name_source(choice: &Choice) -> Option<String> {
    if choice.find_root().is_some() {
        return choice.directory.backup.clone();
    }
    Path::new(&choice.backup.path).parent().map(|directory| directory.display().to_string())
}

fn describe_missing_files(cluster: &ClusterConfig) -> Option<String> {
    const NEW_CA: &str = "Without it, `recover --from-backup --new-ca` creates a new CA.";
    let tls = &cluster.tls;

    if let Some(ca) = tls.ca.as_ref().filter(|path| !path.exists()) {
        return Some(format!("The backup has no CA certificate. Copy it to {}. {NEW_CA}", ca.display()));
    }
    let cert = tls.cert.as_ref().filter(|path| !path.exists())?;
    Some(format!(
        "The client certificate {} is missing. To issue it, the CA key is needed (--ca-key, or `tls.ca_key`). {NEW_CA}",
        cert.display()
    ))
}
