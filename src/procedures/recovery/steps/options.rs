//! The values that `recover` passes whole to its runbooks.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::leases::Revoke;
use crate::cluster::old_data_place::OldDataPlace;

/// What the operator has chosen with the flags of `recover`: `bump`, `raise`, `leases` and `old_data_to`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct RecoveryOptions {
    /// In a restore, bump the revision by this amount.
    pub bump: u64,
    /// Without `bump`, raise the revision by 1000000000 or by twice the highest known revision, whichever is more.
    /// Default: if writes may be lost, or if a restored backup has keys under `/registry/`.
    pub raise: Option<bool>,
    /// The leases to revoke if writes may be lost: `locks` (the default), `all` or `none`.
    #[schemars(with = "String")]
    pub leases: Revoke,
    /// Where the old data of the hosts goes: `backups` or `HOST:PATH`. By default it is renamed.
    #[schemars(with = "String")]
    pub old_data_to: OldDataPlace,
}

impl RecoveryOptions {
    /// Whether a recovery that may lose writes raises the revision.
    pub(super) fn allows_raise(&self) -> bool {
        self.raise != Some(false)
    }
}

/// What failed recoveries have left paused. The recovery that takes over resumes it with `parts/release-holds`.
#[derive(Debug, Default, PartialEq, Eq, Serialize)]
pub struct Paused {
    /// The hosts whose configuration management is paused.
    pub frozen: BTreeSet<String>,
    /// The hosts whose Kubernetes control plane is stopped.
    pub control_planes: BTreeSet<String>,
    /// The clients in the inventory are stopped.
    pub clients: bool,
}
