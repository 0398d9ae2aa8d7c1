//! File encryption in the age format (age-encryption.org), with age or SSH keys.

use std::collections::HashMap;
use std::fmt;
use std::io::{self, BufReader, Read, Write};
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError, RwLock};

use age::secrecy::SecretString;

use super::files::{FileError, read_private_bytes};
use super::secret::Secret;

/// In bytes.
const MAX_RECIPIENTS_FILE_SIZE: u64 = 1 << 20;

/// Prompts for a passphrase. Returns `None` if the operator enters none.
pub type AskPassphrase = dyn Fn(&str) -> Option<Secret<String>> + Send + Sync;

/// The public keys to which a file is encrypted.
pub struct Recipients {
    keys: Vec<Box<dyn age::Recipient + Send + Sync>>,
    names: Vec<String>,
}

impl Recipients {
    /// Each item of `to` is a public key, or the path of a file with one key per line.
    pub fn read(to: &[String]) -> Result<Self, String> {
        let mut found = Self { keys: Vec::new(), names: Vec::new() };
        for text in to {
            if is_key(text) {
                found.add(text)?;
                continue;
            }
            let lines =
                read_recipients_file(Path::new(text)).map_err(|error| format!("recipients in {text}: {error}"))?;
            let own = lines.lines().enumerate().map(|(number, line)| (number + 1, line.trim()));
            for (number, line) in own.filter(|(_, line)| !line.is_empty() && !line.starts_with('#')) {
                found.add(line).map_err(|reason| format!("{text}, line {number}: {reason}"))?;
            }
        }
        if found.keys.is_empty() {
            return Err("no public key is named".to_owned());
        }
        Ok(found)
    }

    fn add(&mut self, text: &str) -> Result<(), String> {
        self.keys.push(parse_recipient(text)?);
        self.names.push(text.to_owned());
        Ok(())
    }

    /// The public keys as they were written, with their comments.
    pub fn names(&self) -> &[String] {
        &self.names
    }
}

fn read_recipients_file(path: &Path) -> io::Result<String> {
    let mut text = String::new();
    std::fs::File::open(path)?.take(MAX_RECIPIENTS_FILE_SIZE).read_to_string(&mut text)?;
    Ok(text)
}

/// Whether this is a public key, not the name of a file.
pub fn is_key(text: &str) -> bool {
    text.starts_with("age1") || text.starts_with("ssh-")
}

#[expect(deprecated, reason = "X25519 and ssh keys are what operators have; post-quantum keys are accepted, too")]
fn parse_recipient(text: &str) -> Result<Box<dyn age::Recipient + Send + Sync>, String> {
    if text.starts_with("age1pq1") {
        let key: Result<age::pq::Recipient, _> = text.parse();
        return key.map(|key| Box::new(key) as _).map_err(|reason| format!("not a public key of age: {reason}"));
    }
    if text.starts_with("age1") {
        let key: Result<age::x25519::Recipient, _> = text.parse();
        return key.map(|key| Box::new(key) as _).map_err(|reason| format!("not a public key of age: {reason}"));
    }
    let key: Result<age::ssh::Recipient, _> = text.parse();
    key.map(|key| Box::new(key) as _)
        .map_err(|_| "neither a public key of age nor an ssh key of type ed25519 or rsa".to_owned())
}

/// Validates a public key.
pub fn check_key(text: &str) -> Result<(), String> {
    parse_recipient(text).map(|_| ())
}

/// Private keys.
#[derive(Default)]
pub struct PrivateKeys {
    keys: Vec<Box<dyn age::Identity + Send + Sync>>,
    /// The matching public keys.
    public: Vec<String>,
}

impl fmt::Debug for PrivateKeys {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "the private keys of {:?}", self.public)
    }
}

/// Private keys that the operator supplied at run time. They take precedence over the configured keys.
static KEY_OVERRIDE: RwLock<Option<Arc<PrivateKeys>>> = RwLock::new(None);

/// Uses these keys from now on.
pub fn set_key_override(keys: PrivateKeys) {
    *KEY_OVERRIDE.write().unwrap_or_else(PoisonError::into_inner) = Some(Arc::new(keys));
}

/// The keys passed to [`set_key_override`].
pub fn key_override() -> Option<Arc<PrivateKeys>> {
    KEY_OVERRIDE.read().unwrap_or_else(PoisonError::into_inner).clone()
}

/// A failure to load a private key file.
#[derive(Debug, thiserror::Error)]
pub enum KeyError {
    #[error(transparent)]
    File(#[from] FileError),
    #[error("{0} has a passphrase, which can be typed only at a terminal")]
    Passphrase(String),
    #[error("{0} is not a private key of age or ssh: {1}")]
    Other(String, String),
}

impl PrivateKeys {
    /// A file of age keys or a private ssh key, either with or without a passphrase. Refused if other users can read it.
    #[expect(deprecated, reason = "ssh keys are what operators have")]
    pub fn read(path: &Path, ask: Option<&Arc<AskPassphrase>>) -> Result<Self, KeyError> {
        let content = read_private_bytes(path)?;
        let shown = path.display().to_string();
        let other = |reason: String| KeyError::Other(shown.clone(), reason);
        let prompt = PassphrasePrompt { ask: ask.cloned(), passphrases: Arc::default() };
        let bytes = content.expose().as_slice();

        if bytes.starts_with(b"-----BEGIN") && !bytes.starts_with(b"-----BEGIN AGE") {
            let key = age::ssh::Identity::from_buffer(bytes, Some(shown.clone()));
            let key = key.map_err(|error| other(error.to_string()))?;
            if matches!(key, age::ssh::Identity::Encrypted(_)) && ask.is_none() {
                return Err(KeyError::Passphrase(shown));
            }
            let public = age::ssh::Recipient::try_from(key.clone())
                .map_err(|_| other("of ssh keys only ed25519 and rsa can decrypt".to_owned()))?;
            return Ok(Self { keys: vec![Box::new(key.with_callbacks(prompt))], public: vec![public.to_string()] });
        }

        if bytes.starts_with(b"age-encryption.org/") || bytes.starts_with(b"-----BEGIN AGE") {
            if ask.is_none() {
                return Err(KeyError::Passphrase(shown));
            }
            let plain = age::armor::ArmoredReader::new(bytes);
            let opened = age::Decryptor::new(plain).map_err(|error| other(error.to_string()))?;
            let locked = age::encrypted::EncryptedIdentity::new(opened, prompt, None)
                .ok_or_else(|| other("it is encrypted to a key, not with a passphrase".to_owned()))?;
            let keys = locked.decrypt(Some(&shown)).map_err(|error| other(error.to_string()))?;
            return Self::from_identity_file(keys).map_err(other);
        }

        let keys = age::IdentityFile::from_buffer(bytes).map_err(|error| other(error.to_string()))?;
        Self::from_identity_file(keys).map_err(other)
    }

    fn from_identity_file<C: age::Callbacks>(file: age::IdentityFile<C>) -> Result<Self, String> {
        let mut public = Vec::new();
        file.write_recipients_file(&mut public).map_err(|error| error.to_string())?;
        let public = String::from_utf8_lossy(&public).lines().map(str::to_owned).collect();
        let keys = file.into_identities().map_err(|error| error.to_string())?;
        Ok(Self { keys, public })
    }

    /// The matching public keys.
    pub fn public(&self) -> &[String] {
        &self.public
    }
}

/// Asks once for each passphrase.
#[derive(Clone)]
struct PassphrasePrompt {
    ask: Option<Arc<AskPassphrase>>,
    passphrases: Arc<Mutex<HashMap<String, Secret<String>>>>,
}

impl age::Callbacks for PassphrasePrompt {
    fn display_message(&self, _message: &str) {}

    fn confirm(&self, _message: &str, _yes: &str, _no: Option<&str>) -> Option<bool> {
        None
    }

    fn request_public_string(&self, _description: &str) -> Option<String> {
        None
    }

    fn request_passphrase(&self, description: &str) -> Option<SecretString> {
        let mut passphrases = self.passphrases.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(known) = passphrases.get(description) {
            return Some(known.expose().clone().into());
        }
        let passphrase = self.ask.as_ref()?(description)?;
        passphrases.insert(description.to_owned(), passphrase.clone());
        Some(passphrase.expose().clone().into())
    }
}

/// Encrypts the stream `from` into `to`.
pub fn encrypt<W: Write>(from: &mut dyn Read, to: W, recipients: &Recipients) -> io::Result<W> {
    let keys = recipients.keys.iter().map(|key| key.as_ref() as &dyn age::Recipient);
    let encryptor = age::Encryptor::with_recipients(keys).map_err(io::Error::other)?;
    let mut writer = encryptor.wrap_output(to)?;
    io::copy(&mut BufReader::with_capacity(1 << 20, from), &mut writer)?;
    writer.finish()
}

/// Why a file could not be decrypted.
#[derive(Debug, thiserror::Error)]
pub enum DecryptionError {
    #[error("the private key does not open it")]
    NoKey,
    #[error("the passphrase of the private key is missing or wrong")]
    Passphrase,
    #[error("it is encrypted with a passphrase, not to a key")]
    ByPassphrase,
    #[error("it is damaged: {0}")]
    Damaged(String),
}

/// The content of an encrypted file.
pub fn decrypt<'r, R: Read + 'r>(from: R, keys: &PrivateKeys) -> Result<Box<dyn Read + 'r>, DecryptionError> {
    use age::DecryptError;
    let damaged = |error: &DecryptError| DecryptionError::Damaged(error.to_string());
    let plain = age::armor::ArmoredReader::new(BufReader::with_capacity(1 << 20, from));
    let encrypted = age::Decryptor::new_buffered(plain).map_err(|error| damaged(&error))?;
    if encrypted.is_scrypt() {
        return Err(DecryptionError::ByPassphrase);
    }
    let keys = keys.keys.iter().map(|key| key.as_ref() as &dyn age::Identity);
    match encrypted.decrypt(keys) {
        Ok(opened) => Ok(Box::new(opened)),
        Err(DecryptError::NoMatchingKeys) => Err(DecryptionError::NoKey),
        Err(DecryptError::KeyDecryptionFailed) => Err(DecryptionError::Passphrase),
        Err(error) => Err(damaged(&error)),
    }
}

/// Encrypts a few bytes to the recipients and decrypts them with the keys.
pub fn check_round_trip(recipients: &Recipients, keys: &PrivateKeys) -> Result<(), DecryptionError> {
    let damaged = |error: io::Error| DecryptionError::Damaged(error.to_string());
    let encrypted = encrypt(&mut &b"etcdops"[..], Vec::new(), recipients).map_err(damaged)?;
    decrypt(encrypted.as_slice(), keys).map(|_| ())
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::base::files::write_private;

    /// Writes a new private key to `path` and returns its public key.
    #[expect(deprecated, reason = "the usual keys are X25519")]
    pub(crate) fn generate_key_pair(path: &Path) -> String {
        use age::secrecy::ExposeSecret;
        let key = age::x25519::Identity::generate();
        write_private(path, key.to_string().expose_secret().as_bytes()).unwrap();
        key.to_public().to_string()
    }

    fn decrypt_to_vec(content: &[u8], keys: &PrivateKeys) -> Result<Vec<u8>, String> {
        let mut found = Vec::new();
        let mut plain = decrypt(content, keys).map_err(|error| error.to_string())?;
        plain.read_to_end(&mut found).map_err(|error| error.to_string())?;
        Ok(found)
    }

    #[test]
    fn decryption_rejects_wrong_keys_and_corrupt_data() {
        let dir = tempfile::tempdir().unwrap();
        let (own, other) = (dir.path().join("own"), dir.path().join("other"));
        let listed = dir.path().join("recipients");
        write_private(&listed, format!("# ours\n{}\n", generate_key_pair(&own)).as_bytes()).unwrap();
        let _ = generate_key_pair(&other);
        let recipients = Recipients::read(&[listed.display().to_string()]).unwrap();
        let content: Vec<u8> = (0..200_000_u32).flat_map(u32::to_le_bytes).collect();
        let encrypted = encrypt(&mut content.as_slice(), Vec::new(), &recipients).unwrap();
        assert!(encrypted.starts_with(b"age-encryption.org/v1"));
        let keys = |path: &Path| PrivateKeys::read(path, None).unwrap();
        assert_eq!(decrypt_to_vec(&encrypted, &keys(&own)).unwrap(), content);
        assert!(decrypt_to_vec(&encrypted, &keys(&other)).unwrap_err().contains("does not open it"));
        let mut changed = encrypted.clone();
        changed[500_000] ^= 1;
        assert!(decrypt_to_vec(&changed, &keys(&own)).is_err());
        assert!(decrypt_to_vec(&encrypted[..500_000], &keys(&own)).is_err(), "it is cut off");
    }

    #[test]
    fn world_readable_or_invalid_key_files_are_rejected() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("key");
        let public = generate_key_pair(&path);
        std::fs::set_permissions(&path, std::os::unix::fs::PermissionsExt::from_mode(0o644)).unwrap();
        assert!(PrivateKeys::read(&path, None).unwrap_err().to_string().contains("chmod 600"));
        write_private(&path, public.as_bytes()).unwrap();
        let refused = PrivateKeys::read(&path, None).unwrap_err().to_string();
        assert!(refused.contains("is not a private key"), "{refused}");
        assert!(check_key(&public).is_ok());
        for wrong in ["age1abc", "ssh-ed25519 AAAA", "ssh-dss AAAAB3NzaC1kc3M="] {
            assert!(check_key(wrong).is_err(), "{wrong}");
        }
    }
}
