//! Which members can open new connections to each other's peer URLs.

use std::collections::BTreeMap;

use super::Outcome;

/// The tested peer connections. A member is named by its host, or by its endpoint if the inventory has no host for it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Links {
    /// The result for each source and destination. A failure has the cause.
    pub tested: BTreeMap<(String, String), Outcome<String>>,
}
