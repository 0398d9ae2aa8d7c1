//! Key pairs for encrypted backups.

use std::path::Path;

use etcdops::base::files::write_private;

/// Writes a new private key to `path`, and returns the public key.
#[expect(deprecated, reason = "the usual keys are X25519")]
pub fn key(path: &Path) -> String {
    use age::secrecy::ExposeSecret;
    let key = age::x25519::Identity::generate();
    write_private(path, key.to_string().expose_secret().as_bytes()).unwrap();
    key.to_public().to_string()
}
