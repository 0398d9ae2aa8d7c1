//! Enables TLS, lists, issues and renews certificates, and replaces their CA. `renewal` does the I/O.
//!
//! - Commands: `certs`
//! - Runbooks: `enable-tls`, `renew-certificates`, `replace-ca`, `retire-ca`
//! - Actions: `authorities.inspect`, `authorities.replacement`, `authorities.retirement`, `authorities.trust`,
//!   `certificates.inspect`, `certificates.make`, `certificates.renew`, `certificates.renewal`, `file.put_back`,
//!   `tls.apply`, `tls.compare`, `tls.inherit`
//! - Conditions: `ca_key`, `certificates`, `served`, `tls_available`

pub mod checks;
pub mod enable;
pub mod expiry;
pub(crate) mod inherit;
mod key_pair;
pub mod listing;
mod renewal;
pub mod steps;
