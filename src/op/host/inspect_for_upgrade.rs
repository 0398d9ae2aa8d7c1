//! Inspects the service, and searches the WAL for requests that the next minor version rejects.
//!
//! The search reads up to 128 MB. A run inspects a service many times while clients wait, so `InspectService` searches
//! only if the next start depends on it.

use super::{HostPrompt, HostQuery, InspectService, Op};
use crate::host::service::ServiceState;

#[derive(Clone, Debug, PartialEq)]
pub struct InspectForUpgrade;

impl Op for InspectForUpgrade {
    fn what(&self) -> String {
        InspectService.what()
    }

    fn by_hand(&self, prompt: &HostPrompt<'_>) -> Option<Vec<String>> {
        InspectService.by_hand(prompt)
    }
}

impl HostQuery for InspectForUpgrade {
    type Response = ServiceState;
}
