//! Enabling TLS, renewing certificates and replacing the CA.

mod chain_expiry;
pub mod enable_tls;
mod kubespray;
mod rotation;
