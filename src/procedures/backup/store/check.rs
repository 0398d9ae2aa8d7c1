//! Re-verifies a stored backup.

use std::path::Path;

use super::backup_list::MANIFEST;
use super::boot::BootFailure;
use super::intact_attachments::IntactAttachments;
use super::take::{digest, read, to_json};
use super::{BackupStore, Plain, backup_list, file_error, in_use, is_path, refused};
use crate::backup_list::StoredBackup;
use crate::backup_list::chain::Chain;
use crate::base::clock;
use crate::base::files::replace;
use crate::base::id::RunId;
use crate::cluster::member::Id;
use crate::etcd_files::file::read_database_content;
use crate::etcd_files::keys::DatabasePart;
use crate::etcd_files::manifest::Encrypted;
use crate::etcd_files::wal::Position;
use crate::etcd_files::{
    BootVerification, ClientData, DigestAlgorithm, Inspected, Manifest, READER_VERSION, Verified, WantedDigests,
};
use crate::op::{CallError, Fault, NoProgress, ProgressSink};

impl BackupStore {
    /// Verifies a backup for a run. The attachments never fail it, because the run may be a restore.
    pub(super) async fn verify(
        &self,
        name: &str,
        boot: bool,
        run: Option<&RunId>,
        watch: &dyn ProgressSink,
    ) -> Result<(), CallError> {
        self.verify_data(name, boot, run, watch).await?;
        if let Err(error) = self.verify_attachments(name) {
            watch.line(&error.to_string());
        }
        Ok(())
    }

    /// Fails if an attachment is damaged, and drops it from the manifest.
    fn verify_attachments(&self, name: &str) -> Result<(), CallError> {
        let what = format!("verify backup {name}");
        let backup = self.kept(name, &what)?;
        let intact = IntactAttachments::read(&backup)?;
        let Some(reason) = describe_damaged_attachments(&intact) else { return Ok(()) };

        // The caller learns of the damage in any case.
        let _ = update_manifest(&self.dir, name, |stored| stored.attachments = intact.listed);
        Err(damaged_error(what, backup.path, reason))
    }

    /// Reads every byte of a backup's file, and records the result. A file that cannot be read now is an error, and nothing is recorded: it
    /// may be as good as ever.
    async fn verify_data(
        &self,
        name: &str,
        boot: bool,
        run: Option<&RunId>,
        watch: &dyn ProgressSink,
    ) -> Result<(), CallError> {
        let what = format!("verify backup {name}");
        let kept = self.kept(name, &what)?;
        let manifest = self.examine(&kept, boot, run, watch).await?;
        let damage = manifest.damage.clone();

        // Damage is reported even if it cannot be recorded: this disk may be full or read-only.
        let recorded = update_manifest(&self.dir, name, |stored| {
            // Other processes may have changed these meanwhile.
            let source = stored.source.clone();
            let restored_as = stored.restored_as.clone();
            let attachments = stored.attachments.clone();
            let chain_mismatch = stored.chain_mismatch.clone();
            *stored = Manifest { source, restored_as, attachments, chain_mismatch, ..manifest };
        });

        match (damage, recorded.map(drop)) {
            (Some(reason), Ok(())) => Err(damaged_error(what, kept.path, reason)),
            (Some(reason), Err(error)) => {
                let reason = format!("{reason} (which could not be recorded: {})", error.message);
                Err(damaged_error(what, kept.path, reason))
            }
            (None, Ok(())) => Ok(()),
            (None, Err(error)) => Err(CallError {
                message: format!("the backup is intact, but the result could not be recorded: {}", error.message),
                ..error
            }),
        }
    }

    /// Verifies a backup of the store or a file, and returns it with the result.
    pub async fn verify_named(&self, name: &str, boot: bool) -> Result<StoredBackup, CallError> {
        let what = format!("verify backup {name}");
        if !is_path(name) {
            let ended = self.verify_data(name, boot, None, &NoProgress).await;
            let ended = ended.and_then(|()| self.verify_attachments(name));
            self.share_own_entries();
            return ended.and_then(|()| require_whole_chain(self.verify_chain(name)?, &what));
        }
        let kept = tokio::task::block_in_place(|| self.open_file(name))?;
        let manifest = self.examine(&kept, boot, None, &NoProgress).await?;
        if let Some(reason) = manifest.damage {
            return Err(damaged_error(what, kept.path, reason));
        }
        // This is not a `damaged_error`, whose hint would be to salvage the data.
        if let Some(reason) = describe_damaged_attachments(&IntactAttachments::read(&kept)?) {
            return Err(refused(&what, reason));
        }
        Ok(StoredBackup { manifest, ..kept })
    }

    /// The manifest with the result of a new check.
    async fn examine(
        &self,
        backup: &StoredBackup,
        boot: bool,
        run: Option<&RunId>,
        watch: &dyn ProgressSink,
    ) -> Result<Manifest, CallError> {
        let mut checked = self.checked(backup).await?;
        let is_undecryptable = backup.manifest.encrypted.is_some() && checked.plain.is_none();
        if is_undecryptable && backup.manifest.was_taken_damaged() {
            return Ok(backup.manifest.clone());
        }

        let mut boot_result = backup.manifest.verified.as_ref().and_then(|verified| verified.boot.clone());
        if boot && checked.damage.is_none() && is_undecryptable {
            boot_result =
                Some(BootVerification::NotTried("it is encrypted, and the private key is not here".to_owned()));
        } else if boot && checked.damage.is_none() {
            match self.boot(backup, watch).await {
                Ok(found) => boot_result = Some(found),
                Err(BootFailure::NotTried(reason)) => boot_result = Some(BootVerification::NotTried(reason)),
                Err(BootFailure::Damage(reason)) => checked.damage = Some(reason),
                Err(BootFailure::Failed(error)) => return Err(error),
            }
        }

        let mut manifest = Manifest { damage: checked.damage, ..backup.manifest.clone() };
        if manifest.damage.is_none() {
            // This digest was computed in the same pass as a matching SHA-256, so it is equally trustworthy.
            manifest.blake3 = manifest.blake3.or(checked.blake3);
            manifest.reader = Some(READER_VERSION);
            manifest.content.log_end = manifest.content.log_end.or(checked.log_end);
            let now = clock::now();

            if let Some(encrypted) = &mut manifest.encrypted
                && checked.plain.is_some()
            {
                encrypted.content_read = Some(now);
            }
            manifest.verified =
                Some(Verified { at: now, run: run.cloned(), digest: Some(checked.compared), boot: boot_result });
        }
        Ok(manifest)
    }

    /// One backup whose file was compared with its digest. Damage is recorded if this disk can be written.
    pub(super) async fn find_checked(&self, name: &str) -> Result<Option<StoredBackup>, CallError> {
        let Some(mut backup) = backup_list::find(&self.dir, name)? else {
            return Ok(None);
        };
        if backup.manifest.damage.is_some() {
            return Ok(Some(backup));
        }
        let path = Path::new(&backup.path);
        backup.manifest.damage = match &backup.manifest.encrypted {
            Some(encrypted) => changed(path, encrypted).await?,
            None => checked(&backup.manifest, path).await?.damage,
        };
        if backup.manifest.damage.is_some() {
            // The caller learns of the damage in any case.
            let _ = update_manifest(&self.dir, name, |stored| stored.damage.clone_from(&backup.manifest.damage));
        } else if backup.manifest.content.clients.is_none() && backup.manifest.is_restorable() {
            backup.manifest.content.clients = self.client_data(&backup).await;
        }
        Ok(Some(backup))
    }

    /// Reads the summary that the manifests of older versions lack. `None`: the backup cannot be decrypted here.
    async fn client_data(&self, backup: &StoredBackup) -> Option<ClientData> {
        let backup_store = self.clone();
        let backup = backup.clone();
        let read = move || {
            let plain = backup_store.plain(&backup).ok()?;
            read_database_content(&DatabasePart::open(plain.path()).ok()?).ok()?.clients
        };
        tokio::task::spawn_blocking(read).await.ok()?
    }

    /// Checks the file of an encrypted backup against its digest, and then its content, if there is a private key for it.
    async fn checked(&self, backup: &StoredBackup) -> Result<CheckResult, CallError> {
        let path = Path::new(&backup.path);
        let Some(encrypted) = &backup.manifest.encrypted else {
            return checked(&backup.manifest, self.plain(backup)?.path()).await;
        };
        let damaged = |reason: String| CheckResult::new(DigestAlgorithm::Blake3, Some(reason));
        if let Some(reason) = changed(path, encrypted).await? {
            return Ok(damaged(reason));
        }
        match tokio::task::block_in_place(|| self.plain(backup)) {
            Ok(plain) => {
                let found = checked(&backup.manifest, plain.path()).await?;
                Ok(CheckResult { plain: Some(plain), ..found })
            }
            Err(error) if error.fault == Fault::Auth => Ok(CheckResult::new(DigestAlgorithm::Blake3, None)),
            Err(error) if error.fault == Fault::InvalidResponse => Ok(damaged(error.message)),
            Err(error) => Err(error),
        }
    }

    /// Clears the suspect mark of each backup for which `is_cleared` holds, and returns their names.
    pub fn clear_suspect_marks(&self, is_cleared: impl Fn(&Manifest) -> bool) -> Result<Vec<String>, CallError> {
        let mut names = Vec::new();
        for backup in backup_list::list(&self.dir)?.backups.into_iter().filter(|backup| is_cleared(&backup.manifest)) {
            let cleared = update_manifest(&self.dir, &backup.manifest.name, |stored| stored.source.agreement = None)?;
            names.extend(cleared.filter(|manifest| manifest.suspect_reason().is_none()).map(|manifest| manifest.name));
        }
        Ok(names)
    }

    pub(super) fn kept(&self, name: &str, what: &str) -> Result<StoredBackup, CallError> {
        let found = backup_list::find(&self.dir, name)?;
        found.ok_or_else(|| CallError::new(Fault::Missing, what, self.label(), "there is no such backup"))
    }
}

fn require_whole_chain(backup: StoredBackup, what: &str) -> Result<StoredBackup, CallError> {
    let Some(Chain { revision, ends_early: Some(reason), .. }) = &backup.chain else { return Ok(backup) };
    let reason = format!("its data is intact, but its changes end at revision {revision}, because {reason}");
    Err(damaged_error(what.to_owned(), backup.path, reason))
}

fn describe_damaged_attachments(intact: &IntactAttachments) -> Option<String> {
    if intact.damage.is_empty() {
        return None;
    }
    Some(format!("its data is intact, but {}", intact.damage.join(", and ")))
}

/// How an encrypted file differs from what was written.
async fn changed(path: &Path, encrypted: &Encrypted) -> Result<Option<String>, CallError> {
    Ok(match digest(path).await? {
        Err(damage) => Some(damage.to_string()),
        Ok(found) if found != encrypted.blake3 => {
            Some(format!("the BLAKE3 of its file is {found}, not {}", encrypted.blake3))
        }
        Ok(_) => None,
    })
}

/// The number of restores that a manifest records.
const MAX_RESTORES: usize = 32;

/// Records in a backup's manifest that its restore created this cluster, so that every machine with the backup store knows the lineage.
pub fn note_restore(dir: &Path, name: &str, cluster: Id) -> Result<Option<Manifest>, CallError> {
    update_manifest(dir, name, |manifest| {
        if !manifest.restored_as.contains(&cluster) {
            manifest.restored_as.push(cluster);
            manifest.restored_as.drain(..manifest.restored_as.len().saturating_sub(MAX_RESTORES));
        }
    })
}

/// Changes the manifest as it is stored now, and returns the result. `None`: the backup is gone.
///
/// The owner stays: root may verify a backup of a user, who must be able to read it afterwards.
pub(super) fn update_manifest(
    store: &Path,
    name: &str,
    change: impl FnOnce(&mut Manifest),
) -> Result<Option<Manifest>, CallError> {
    let _lock = in_use::exclude_updates(store);
    let Some(mut manifest) = backup_list::stored_manifest(store, name)? else { return Ok(None) };
    let before = manifest.clone();
    change(&mut manifest);
    if manifest != before {
        let path = store.join(name).join(MANIFEST);
        replace(&path, &to_json(&manifest)).map_err(|error| file_error("write the manifest", &error))?;
    }
    Ok(Some(manifest))
}

/// The error of a backup that is certainly damaged.
pub(super) fn damaged_error(what: String, path: String, reason: String) -> CallError {
    CallError { maybe_done: false, ..CallError::new(Fault::InvalidResponse, what, path, reason) }
}

/// The result of a check.
struct CheckResult {
    compared: DigestAlgorithm,
    blake3: Option<String>,
    /// Of a data directory that was read.
    log_end: Option<Position>,
    damage: Option<String>,
    /// The content of an encrypted backup, if there is a key for it. Kept so that a boot does not decrypt it again.
    plain: Option<Plain>,
}

impl CheckResult {
    fn new(compared: DigestAlgorithm, damage: Option<String>) -> Self {
        Self { compared, blake3: None, log_end: None, damage, plain: None }
    }
}

/// If our reader has read the same bytes before, their digest is enough. If it differs or is not known, every page is read, which also
/// shows where the damage is.
async fn checked(manifest: &Manifest, path: &Path) -> Result<CheckResult, CallError> {
    // Older versions did not record where the log of a data directory ends.
    let is_described = !manifest.form.is_archive() || manifest.content.log_end.is_some();
    let known = manifest.blake3.as_ref().filter(|_| manifest.reader == Some(READER_VERSION) && is_described);
    if let Some(known) = known
        && digest(path).await?.is_ok_and(|found| found == *known)
    {
        return Ok(CheckResult::new(DigestAlgorithm::Blake3, None));
    }
    let (wanted, compared) = match manifest.blake3 {
        Some(_) => (WantedDigests::Blake3, DigestAlgorithm::Blake3),
        None => (WantedDigests::Both, DigestAlgorithm::Sha256),
    };
    Ok(match read(path, manifest.form, wanted).await? {
        Ok(found) => {
            let checked = CheckResult::new(compared, difference(manifest, &found));
            CheckResult { blake3: Some(found.blake3), log_end: found.content.log_end, ..checked }
        }
        Err(damage) => CheckResult::new(compared, Some(damage.to_string())),
    })
}

/// How the file differs from its manifest.
pub(super) fn difference(manifest: &Manifest, found: &Inspected) -> Option<String> {
    if manifest.size != found.size {
        return Some(format!("it has {} bytes, not {}", found.size, manifest.size));
    }
    if let Some(sha256) = &found.sha256
        && manifest.sha256 != *sha256
    {
        return Some(format!("its SHA-256 is {sha256}, not {}", manifest.sha256));
    }
    if let Some(blake3) = &manifest.blake3
        && found.blake3 != *blake3
    {
        return Some(format!("its BLAKE3 is {}, not {blake3}", found.blake3));
    }
    (manifest.content.hash != found.content.hash)
        .then(|| format!("etcd's hash of it is {}, not {}", found.content.hash, manifest.content.hash))
}
