//! The runbook actions of this procedure. They do no I/O.

pub mod authorities_inspect;
pub mod authorities_replacement;
pub mod authorities_retirement;
pub mod authorities_trust;
pub mod certificates_inspect;
pub mod certificates_make;
pub mod certificates_renew;
pub mod certificates_renewal;
pub mod file_put_back;
mod inspect_each;
pub mod tls_apply;
pub mod tls_compare;
pub mod tls_inherit;

use crate::step::ActionKind;

/// The actions of this directory, in the order of the reference.
pub(crate) const ACTIONS: &[ActionKind] = &[
    certificates_inspect::KIND,
    certificates_make::KIND,
    certificates_renew::KIND,
    certificates_renewal::KIND,
    file_put_back::KIND,
    tls_apply::KIND,
    tls_compare::KIND,
    tls_inherit::KIND,
    authorities_inspect::KIND,
    authorities_replacement::KIND,
    authorities_retirement::KIND,
    authorities_trust::KIND,
];
