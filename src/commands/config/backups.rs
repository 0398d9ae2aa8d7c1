//! Whether backups can be taken, encrypted and copied, and whether the configured private key decrypts them: better known on a quiet day than during
//! a recovery.

use super::findings::{CheckVerdict, Finding, finding};
use crate::base::encryption::{KeyError, PrivateKeys, Recipients, check_round_trip};
use crate::base::hint::{Command, etcdops};
use crate::base::join::join_all;
use crate::cluster::host::{Backups, ClusterConfig, Encrypt};
use crate::cluster::observed::Observed;
use crate::procedures::backup::access::{BackupHistory, find_denial};
use crate::procedures::backup::store::{BackupStore, STORE_TIMEOUT, list};
use crate::session::settings::Settings;
use crate::transport::Transport;
use crate::ui::text;

/// `None`: etcd does not deny snapshots to these credentials.
pub(super) async fn access(settings: &Settings, observed: &Observed, transport: &dyn Transport) -> Option<Finding> {
    let cluster = &settings.cluster;
    let denial = find_denial(cluster, observed, transport, settings.query_timeout()).await?;

    let read_history = |store: &BackupStore| list(store.directory()).ok().as_ref().map(BackupHistory::of);
    let history =
        BackupStore::for_cluster(cluster).and_then(|store| store.unless_hung(STORE_TIMEOUT, read_history).ok()?);
    if settings.overrides_etcd_user() || !denial.stops_backups(history.unwrap_or(BackupHistory::Empty)) {
        let text = format!("{} A monitor does not need them.", denial.describe());
        return Some(finding("here", "login", CheckVerdict::Warning, text));
    }

    let repair = Some(denial.suggest_repair(cluster).to_string());
    Some(Finding { repair, ..finding("here", "login", CheckVerdict::Wrong, denial.describe()) })
}

/// `None`: backups are not encrypted.
pub(super) fn encryption(encrypt: &Encrypt) -> Option<Finding> {
    check_keys("backups", encrypt, etcdops("backups verify"))
}

/// `None`: backups have no host files.
pub(super) fn file_encryption(backups: &Backups) -> Option<Finding> {
    let own = &backups.files.as_ref()?.encrypt;
    let shared = &backups.encrypt;
    let encrypt = Encrypt {
        to: if own.to.is_empty() { shared.to.clone() } else { own.to.clone() },
        identity: own.identity.clone().or_else(|| shared.identity.clone()),
    };
    check_keys("host files", &encrypt, etcdops("backups extract").arg("--files").placeholder("DIR"))
}

/// `reader` is a command that decrypts `what`.
fn check_keys(what: &'static str, encrypt: &Encrypt, reader: Command) -> Option<Finding> {
    let found = |verdict, text: String| Some(finding("here", what, verdict, text));
    let keys = encrypt.identity.as_ref().map(|path| (path.display(), PrivateKeys::read(path, None)));
    if encrypt.to.is_empty() {
        let (_, Err(error)) = keys? else { return None };
        return found(CheckVerdict::Wrong, error.to_string());
    }

    let recipients = match Recipients::read(&encrypt.to) {
        Ok(recipients) => recipients,
        Err(reason) => return found(CheckVerdict::Wrong, format!("{what} cannot be encrypted: {reason}")),
    };

    let to = format!("encrypted to {}", text::count(recipients.names().len(), "key"));
    let Some((path, keys)) = keys else {
        let verify = reader.arg("--identity").placeholder("FILE");
        let reason = format!("no private key is configured. Test the key that a recovery will need: {verify}");
        return found(CheckVerdict::Warning, format!("{to}; {reason}"));
    };

    match keys.map(|keys| check_round_trip(&recipients, &keys)) {
        Ok(Ok(())) => found(CheckVerdict::Ok, format!("{to}; {path} decrypts them")),
        Ok(Err(reason)) => found(
            CheckVerdict::Wrong,
            format!("{to}; {path} does not decrypt them, so a recovery would fail: {reason}"),
        ),
        Err(error @ KeyError::Passphrase(_)) => {
            found(CheckVerdict::Warning, format!("{to}; the private key was not tested: {error}"))
        }
        Err(error) => found(CheckVerdict::Wrong, format!("{to}; a recovery would fail to decrypt them: {error}")),
    }
}

/// Writes, reads and removes a few bytes at every place for copies.
pub(super) async fn copies(cluster: &ClusterConfig) -> Vec<Finding> {
    let Some(backup_store) = BackupStore::for_cluster(cluster) else {
        return Vec::new();
    };
    let tried = cluster.backups.copies.iter().map(|place| {
        let backup_store = &backup_store;
        async move {
            let to = &place.to;
            match backup_store.try_place(place).await {
                Ok(from) => {
                    let text = format!("{to} is readable and writable with credentials from {from}");
                    finding("here", "copies", CheckVerdict::Ok, text)
                }
                Err(error) => finding("here", "copies", CheckVerdict::Wrong, format!("{to}: {}", error.message)),
            }
        }
    });
    join_all(tried).await
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::encryption::tests::generate_key_pair;
    use crate::cluster::host::FileBackups;

    #[test]
    fn host_files_with_their_own_recipient_need_its_key() {
        let dir = tempfile::tempdir().unwrap();
        let (shared, own) = (dir.path().join("shared"), dir.path().join("own"));
        let backups = Backups {
            encrypt: Encrypt { to: vec![generate_key_pair(&shared)], identity: Some(shared) },
            ..Backups::default()
        };
        assert_eq!(file_encryption(&backups), None);

        let check = |encrypt| {
            let files = Some(FileBackups { encrypt, paths: Vec::new() });
            file_encryption(&Backups { files, ..backups.clone() }).unwrap().verdict
        };
        let to = vec![generate_key_pair(&own)];
        assert_eq!(check(Encrypt::default()), CheckVerdict::Ok);
        assert_eq!(check(Encrypt { to: to.clone(), identity: None }), CheckVerdict::Wrong);
        assert_eq!(check(Encrypt { to, identity: Some(own) }), CheckVerdict::Ok);
    }
}
