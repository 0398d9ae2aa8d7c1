//! Inspects the service, and searches the WAL for requests that the next minor version rejects.
//!
//! The search reads up to 128 MB. A run inspects a service many times while clients wait, so `InspectService` searches
//! only if the next start depends on it.

use super::{HostQuery, InspectService, ManualContext, Op};
use crate::host::service::ServiceState;

#[derive(Clone, Debug, PartialEq)]
pub struct InspectForUpgrade;

impl Op for InspectForUpgrade {
    fn description(&self) -> String {
        InspectService.description()
    }

    fn manual_commands(&self, prompt: &ManualContext<'_>) -> Option<Vec<String>> {
        InspectService.manual_commands(prompt)
    }
}

impl HostQuery for InspectForUpgrade {
    type Response = ServiceState;
}
