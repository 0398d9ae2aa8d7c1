//! Reads the certificate arguments of `certs` and `create-cluster`.

use crate::base::files::{MAX_TEXT_FILE_SIZE, read_limited};
use crate::cluster::host::is_host_location;
use crate::session::Failure;
use std::path::Path;

/// A year, as most CAs issue certificates.
pub(crate) const DEFAULT_VALIDITY: &str = "365d";

/// Makes a local path absolute, because the run may be resumed from another directory. `HOST:FILE` is unchanged.
pub(crate) fn resolve_key_location(given: &str) -> Result<String, Failure> {
    if is_host_location(given) {
        return Ok(given.to_owned());
    }
    let absolute = std::fs::canonicalize(given);
    let absolute = absolute.map_err(|error| Failure::usage(format!("cannot read the CA key {given}: {error}")))?;
    Ok(absolute.display().to_string())
}

/// The text of a file that the operator has named.
pub(crate) fn read_text_file(path: &Path) -> Result<String, Failure> {
    let text = read_limited(path, MAX_TEXT_FILE_SIZE)
        .and_then(|bytes| String::from_utf8(bytes).map_err(std::io::Error::other));
    text.map_err(|error| Failure::usage(format!("cannot read {}: {error}", path.display())))
}
