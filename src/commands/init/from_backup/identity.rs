//! The recipients of future backups. A forged backup must not add one, so they are all keys of the operator.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;

use tokio::runtime::Handle;
use tokio::task::block_in_place;

use super::choose::Choice;
use super::make_absolute;
use crate::base::encryption::{AskPassphrase, PrivateKeys, set_key_override};
use crate::base::humanize::abbreviate_inline;
use crate::base::printable::escape_line;
use crate::base::secret::Secret;
use crate::cluster::description::ClusterDescription;
use crate::procedures::backup::store::place::Root;
use crate::procedures::discovery::rebuild::{BackupKeys, is_same_key};
use crate::session::{Context, Exit, Failure};
use crate::ui::can_prompt;
use crate::ui::prompt::Prompt;

/// The file that `--identity` or its variable names.
pub(super) struct Identity {
    path: PathBuf,
    public: Vec<String>,
}

impl Identity {
    /// Reads the private keys, and makes them those of this process.
    pub(super) fn load(context: &Context) -> Result<Option<Self>, Failure> {
        let Some(path) = context.given_identity() else { return Ok(None) };

        let prompt = Prompt::new(&context.ui);
        let ask: Arc<AskPassphrase> = Arc::new(move |question: &str| -> Option<Secret<String>> {
            block_in_place(|| Handle::current().block_on(prompt.ask_password(question)).ok().flatten())
        });
        let keys = block_in_place(|| PrivateKeys::read(&path, can_prompt().then_some(&ask)));
        let keys = keys.map_err(|error| Failure::from_error(Exit::Refused, &error))?;

        let public = keys.public().to_vec();
        set_key_override(keys);
        Ok(Some(Self { path: make_absolute(&path), public }))
    }
}

pub(super) struct Recipients {
    pub(super) keys: BackupKeys,
    /// The recipients of the backup that are not keys of the operator.
    others: Vec<String>,
}

impl Recipients {
    pub(super) fn describe_others(&self) -> Option<String> {
        if self.others.is_empty() {
            return None;
        }
        let keys = self.others.join("\n");
        Some(format!(
            "The backup has other recipients. Add those that you trust, or they cannot read new backups:\n{keys}"
        ))
    }
}

pub(super) fn choose_recipients(
    identity: Option<&Identity>,
    choice: &Choice,
    description: &ClusterDescription,
) -> Result<Recipients, Failure> {
    let manifest = &choice.backup.manifest;
    let own = identity.map_or(&[][..], |identity| identity.public.as_slice());
    let of_data = manifest.encrypted.as_ref().map_or(&[][..], |encrypted| encrypted.to.as_slice());
    let of_files = match (&manifest.attachments.files, &description.inventory.backups.files) {
        (Some(saved), _) => saved.to.as_slice(),
        (None, Some(files)) if !files.encrypt.to.is_empty() => files.encrypt.to.as_slice(),
        (None, _) => of_data,
    };

    let mut to = select_keys(own, of_data);
    let files_to = select_keys(own, of_files);
    let must_encrypt = manifest.encrypted.is_some() || matches!(choice.directory.root, Root::Bucket(_));
    if must_encrypt && to.is_empty() {
        return Err(missing_key_error(&manifest.name, identity, of_data));
    }
    // An operator who gives a key expects encryption, even if a forged backup has none.
    if to.is_empty() && files_to.is_empty() {
        to = own.to_vec();
    }

    let others = of_data.iter().chain(of_files).filter(|key| !own.iter().any(|own| is_same_key(own, key)));
    let others: BTreeSet<String> = others.map(|key| escape_line(key)).collect();
    let identity = identity.map(|identity| identity.path.clone());
    Ok(Recipients {
        keys: BackupKeys { root: choice.find_root().cloned(), identity, to, files_to },
        others: others.into_iter().collect(),
    })
}

/// The operator's keys that are among the recipients.
fn select_keys(own: &[String], recipients: &[String]) -> Vec<String> {
    own.iter().filter(|key| recipients.iter().any(|recipient| is_same_key(key, recipient))).cloned().collect()
}

fn missing_key_error(backup: &str, identity: Option<&Identity>, recipients: &[String]) -> Failure {
    let reason = match identity {
        Some(identity) => format!("{} is not its private key", identity.path.display()),
        None => "no private key is given".to_owned(),
    };
    let cause = if recipients.is_empty() {
        "It names no recipient, although every off-site copy is encrypted.".to_owned()
    } else {
        format!("It is encrypted to {}.", escape_line(&abbreviate_inline(recipients)))
    };
    Failure::refused(format!("cannot decrypt backup {backup}: {reason}"))
        .cause(cause)
        .hint("name the private key with --identity FILE")
}
