//! `etcdops backups extract --files`: unpacks the host files of a backup. It needs neither etcd nor the snapshot.

use std::path::Path;

use serde::Serialize;

use super::BackupCommands;
use crate::backup_list::{BackupList, StoredBackup};
use crate::base::encryption::is_key;
use crate::base::hint::{Hint, etcdops};
use crate::cluster::host::Encrypt;
use crate::etcd_files::host_files::HostFiles;
use crate::op::Fault;
use crate::procedures::backup::off_site_choice::add_copies;
use crate::procedures::backup::rebuild::suggest_saving_files;
use crate::procedures::backup::store::BackupStore;
use crate::procedures::backup::unpack_files::{Unpacked, unpack};
use crate::session::backups::reader::{BackupReader, resolve_file_path};
use crate::session::{Context, Exit, Failure};
use crate::ui::{can_prompt, rebuild_view};

#[derive(Serialize)]
struct Document<'a> {
    #[serde(flatten)]
    backup: &'a StoredBackup,
    unpacked: &'a Unpacked,
}

pub(super) async fn extract(context: &Context, name: Option<&str>, dir: &Path) -> Result<Exit, Failure> {
    let is_file = name.is_some_and(|name| resolve_file_path(&BackupList::default(), name).is_some());
    let settings = if is_file { context.settings_or_standalone().await? } else { context.local_settings().await? };
    let commands = BackupCommands::new(context, settings)?;

    let backup = match name {
        Some(name) => commands.find_anywhere(name).await?,
        None => commands.find_newest_with_files().await?,
    };
    let files = commands.read_host_files(&backup).await?;
    let unpacked = unpack(&files, dir)
        .map_err(|error| Failure::from_error(Exit::Refused, &error).hint("name a new directory with --files"))?;

    let ui = &context.ui;
    if ui.is_json() {
        ui.json(&Document { backup: &backup, unpacked: &unpacked });
    } else {
        ui.data(&rebuild_view::render_unpacked(&backup.manifest.name, &unpacked));
    }
    for (host, reason) in &backup.manifest.attachments.unsaved {
        ui.warn(&format!("the backup lacks the files of {host}: {reason}"));
    }
    ui.warn(&format!("{} has unencrypted private keys. Delete it when you are done.", dir.display()));
    Ok(Exit::Done)
}

impl BackupCommands<'_> {
    /// A path or a local backup is found without the network.
    async fn find_anywhere(&self, name: &str) -> Result<StoredBackup, Failure> {
        let reader = BackupReader::for_cluster(self.context, self.settings.clone());
        let is_local = reader.read_stored(name).is_some_and(|backup| backup.manifest.damage.is_none());
        if is_local || reader.resolve_file_path(name)?.is_some() {
            return reader.find(Some(name));
        }

        let all = self.list_with_copies().await?;
        self.find(&all, Some(name)).cloned()
    }

    async fn find_newest_with_files(&self) -> Result<StoredBackup, Failure> {
        let mut all = self.list_with_copies().await?;
        let newest = all.last_taken().map(|backup| backup.manifest.name.clone());
        all.backups.retain(|backup| backup.manifest.attachments.files.is_some());

        let Some(backup) = all.last_taken() else {
            return Err(self.no_files_error(format!("no backup of {} has host files", self.settings.cluster.name)));
        };
        if let Some(newest) = newest.filter(|name| *name != backup.manifest.name) {
            self.context.ui.warn(&format!("the newest backup, {newest}, has no host files, so an older one is used"));
        }

        let complete = all.backups.iter().find(|other| other.manifest.attachments.unsaved.is_empty());
        if let Some(complete) = complete.filter(|_| !backup.manifest.attachments.unsaved.is_empty()) {
            self.context
                .ui
                .warn(&format!("the newest backup with the files of all hosts is {}", complete.manifest.name));
        }
        Ok(backup.clone())
    }

    async fn list_with_copies(&self) -> Result<BackupList, Failure> {
        let mut all = self.list_backups().await?;
        let gaps = add_copies(&mut all, self.copies().await?);
        if let Some(doubt) = gaps.describe_doubt(all.last_taken()) {
            self.context.ui.warn(&doubt);
        }
        Ok(all)
    }

    async fn read_host_files(&self, backup: &StoredBackup) -> Result<HostFiles, Failure> {
        let Some(saved) = &backup.manifest.attachments.files else {
            return Err(self.no_files_error(format!("backup {} has no host files", backup.manifest.name)));
        };
        let cluster = &self.settings.cluster;
        let store = BackupStore::for_cluster(cluster)
            .unwrap_or_else(|| BackupStore::for_files(cluster.backups.encrypt.identity.clone(), None));

        let mut files = Box::pin(store.read_host_files(backup)).await;
        if files.as_ref().is_err_and(|error| error.fault == Fault::Auth) && can_prompt() {
            self.prompt_for_key(&saved.to).await?;
            files = Box::pin(store.read_host_files(backup)).await;
        }
        files.map_err(|error| {
            let failure = Failure::from_error(Exit::Refused, &error);
            if error.fault == Fault::Auth {
                failure.hint("repeat this command with --identity FILE")
            } else {
                failure.hint(Hint::when("to choose another backup", etcdops("backups list")))
            }
        })
    }

    /// Asks for a private key of one of these recipients, or for the passphrase of the configured key.
    async fn prompt_for_key(&self, recipients: &[String]) -> Result<(), Failure> {
        let backups = &self.settings.cluster.backups;
        let own_identity = backups.files.as_ref().and_then(|files| files.encrypt.identity.clone());
        let encrypt = Encrypt {
            // A manifest is untrusted, and any other text would be read as the path of a file.
            to: recipients.iter().filter(|recipient| is_key(recipient)).cloned().collect(),
            identity: self.context.given_identity().or(own_identity).or_else(|| backups.encrypt.identity.clone()),
        };

        let mut settings = self.settings.clone();
        settings.cluster.backups.encrypt = encrypt;
        Box::pin(self.context.ensure_key_for_new_backups(&settings)).await
    }

    fn no_files_error(&self, message: String) -> Failure {
        Failure::refused(message)
            .cause("A backup has them only if the inventory sets `backups.files` when it is taken.")
            .hint(suggest_saving_files(&self.settings.cluster))
    }
}
