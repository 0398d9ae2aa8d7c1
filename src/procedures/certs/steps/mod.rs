//! The actions of this procedure. Pure.

pub mod authorities_inspect;
pub mod authorities_trust;
pub mod certificates_inspect;
pub mod certificates_make;
pub mod certificates_renew;
