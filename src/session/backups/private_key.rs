//! Tests the private key for encrypted backups before planning, and prompts for another if it does not work.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use tokio::runtime::Handle;
use tokio::task::block_in_place;

use crate::backup_list::StoredBackup;
use crate::base::encryption::{
    AskPassphrase, PrivateKeys, Recipients, check_round_trip, key_override, set_key_override,
};
use crate::base::hint::etcdops;
use crate::base::secret::Secret;
use crate::connect::RealTransport;
use crate::engine::run::store::StoredRun;
use crate::etcd_files::host_files::HostFiles;
use crate::op::Fault;
use crate::procedures::backup::store::BackupStore;
use crate::session::settings::Settings;
use crate::session::{Context, Exit, Failure};
use crate::step::effects::BackupEffect;
use crate::ui::can_prompt;
use crate::ui::prompt::Prompt;

/// The number of files that may be tried.
const MAX_ATTEMPTS: usize = 3;

/// A command may plan several times, but asks only once for a key that it can do without.
static HAS_ASKED_FOR_HOST_FILES: AtomicBool = AtomicBool::new(false);

impl Context {
    /// Prompts for a key if the backup cannot be decrypted. Does nothing without a terminal, because planning then
    /// reports the missing key.
    pub(crate) async fn ensure_key_for_backup(
        &self,
        settings: &Settings,
        transport: &RealTransport,
        backup: Option<&StoredBackup>,
    ) -> Result<(), Failure> {
        let (Some(backup_store), Some(backup)) = (transport.backup_store(), backup) else {
            return Ok(());
        };
        let find_decryption_error = || match block_in_place(|| backup_store.can_decrypt(backup)) {
            Err(error) if error.fault == Fault::Auth => Some(error.message),
            _ => None,
        };
        if !can_prompt() {
            return Ok(());
        }
        let configured = settings.cluster.backups.encrypt.identity.clone();
        self.prompt_for_working_key(configured, &format!("backup {}", backup.manifest.name), &find_decryption_error)
            .await
    }

    /// The host files of a backup. If they cannot be opened, it warns, because a restore may not need them.
    pub(crate) async fn open_host_files(
        &self,
        settings: &Settings,
        store: &BackupStore,
        backup: &StoredBackup,
    ) -> Option<HostFiles> {
        backup.manifest.attachments.files.as_ref()?;
        self.offer_key_for_host_files(settings, store, backup).await;

        let opened = Box::pin(store.read_host_files(backup)).await;
        opened.inspect_err(|error| self.ui.warn_once(&error.to_string())).ok()
    }

    /// Prompts for a key if the host files of the backup cannot be decrypted. The operator may decline.
    pub(crate) async fn offer_key_for_host_files(
        &self,
        settings: &Settings,
        store: &BackupStore,
        backup: &StoredBackup,
    ) {
        let may_ask = can_prompt() && !self.ui.is_trial() && !HAS_ASKED_FOR_HOST_FILES.load(Ordering::Relaxed);
        if !may_ask || !has_host_files_for_one_key(backup) {
            return;
        }
        HAS_ASKED_FOR_HOST_FILES.store(true, Ordering::Relaxed);

        let find_decryption_error = || {
            let opened = block_in_place(|| Handle::current().block_on(store.read_host_files(backup)));
            opened.err().filter(|error| error.fault == Fault::Auth).map(|error| error.message)
        };
        let backups = &settings.cluster.backups;
        let own_identity = backups.files.as_ref().and_then(|files| files.encrypt.identity.as_ref());
        let configured = own_identity.or(backups.encrypt.identity.as_ref()).cloned();

        // The plan reports the files that it lacks.
        let content = format!("the host files of backup {}", backup.manifest.name);
        let _declined = self.prompt_for_working_key(configured, &content, &find_decryption_error).await;
    }

    /// Ensures a working key for every backup that the remaining steps upload or restore keys from.
    pub(crate) async fn ensure_keys_for_plan(
        &self,
        settings: &Settings,
        transport: &RealTransport,
        stored: &StoredRun,
    ) -> Result<(), Failure> {
        let remaining = stored.plan.steps.iter().filter(|step| !stored.state.is_done(&step.path));
        let decrypted = remaining.flat_map(|step| &step.calls).filter_map(|call| match &call.effects().backups {
            Some(BackupEffect::Decrypts(name)) => name.as_deref(),
            _ => None,
        });
        let names: BTreeSet<&str> = decrypted.collect();
        for name in names {
            self.ensure_key_for_backup(settings, transport, super::read_backup(&settings.cluster, name).as_ref())
                .await?;
        }
        Ok(())
    }

    /// Ensures that future backups can be decrypted, for commands that take a backup and then restore it.
    pub(crate) async fn ensure_key_for_new_backups(&self, settings: &Settings) -> Result<(), Failure> {
        let encryption = &settings.cluster.backups.encrypt;
        if encryption.to.is_empty() {
            return Ok(());
        }
        let recipients = Recipients::read(&encryption.to).map_err(|reason| {
            Failure::refused(format!("backups cannot be encrypted: {reason}; nothing was changed"))
                .hint(etcdops("config check"))
        })?;
        let find_decryption_error = || {
            let keys = match (key_override(), &encryption.identity) {
                (Some(keys), _) => keys,
                (None, Some(path)) => match PrivateKeys::read(path, None) {
                    Ok(keys) => Arc::new(keys),
                    Err(error) => return Some(error.to_string()),
                },
                (None, None) => return Some("no private key is configured".to_owned()),
            };
            let opened = check_round_trip(&recipients, &keys);
            opened.err().map(|reason| reason.to_string())
        };
        self.prompt_for_working_key(
            encryption.identity.clone(),
            "the backup that will be restored",
            &find_decryption_error,
        )
        .await
    }

    async fn prompt_for_working_key(
        &self,
        configured: Option<PathBuf>,
        backup: &str,
        find_decryption_error: &dyn Fn() -> Option<String>,
    ) -> Result<(), Failure> {
        let Some(mut reason) = find_decryption_error() else { return Ok(()) };

        let prompt = Prompt::new(&self.ui);
        let passphrase = {
            let prompt = Prompt::new(&self.ui);
            move |question: &str| -> Option<Secret<String>> {
                block_in_place(|| Handle::current().block_on(prompt.ask_password(question)).ok().flatten())
            }
        };
        let passphrase: Arc<AskPassphrase> = Arc::new(passphrase);

        // Try the configured key first. It may only need its passphrase.
        let mut file = configured;
        for _ in 0..MAX_ATTEMPTS {
            if !can_prompt() {
                break;
            }

            let path = match file.take() {
                Some(path) => path,
                None => {
                    self.ui.eprint(&reason);
                    let question = format!("Private key file for {backup} (Enter to cancel): ");
                    match prompt.ask_text(&question).await.ok().flatten() {
                        Some(line) if !line.trim().is_empty() => PathBuf::from(line.trim()),
                        _ => break,
                    }
                }
            };

            match block_in_place(|| PrivateKeys::read(&path, Some(&passphrase))) {
                Ok(keys) => set_key_override(keys),
                Err(error) => {
                    reason = error.to_string();
                    continue;
                }
            }
            match find_decryption_error() {
                None => return Ok(()),
                Some(error) => reason = error,
            }
        }

        Err(Failure::new(Exit::Refused, format!("{backup} cannot be decrypted here; nothing was changed"))
            .cause(reason)
            .hint("the same command with --identity FILE"))
    }
}

/// Whether the backup has host files, and each of their keys also opens its data. The key from a prompt replaces the
/// configured one, so any other key would make the snapshot unreadable.
fn has_host_files_for_one_key(backup: &StoredBackup) -> bool {
    let Some(files) = &backup.manifest.attachments.files else { return false };
    backup.manifest.encrypted.as_ref().is_none_or(|data| files.to.iter().all(|key| data.to.contains(key)))
}
