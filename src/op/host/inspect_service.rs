//! Inspects the etcd service: its unit, settings, process, data directory, fence and overrides, and whether it is
//! verifiably stopped.

use super::{HostQuery, ManualContext, Op};
use crate::host::service::{Intent, ServiceState};
use crate::op::Fault;

#[derive(Clone, Debug, PartialEq)]
pub struct InspectService;

impl Op for InspectService {
    fn description(&self) -> String {
        "check the service".to_owned()
    }

    fn manual_commands(&self, prompt: &ManualContext<'_>) -> Option<Vec<String>> {
        prompt.service_commands(Intent::Inspect)
    }
}

impl HostQuery for InspectService {
    type Response = ServiceState;
}

impl ServiceState {
    /// The reason why it is unknown whether the host has data.
    pub fn unknown_data_reason(&self) -> Option<(Fault, String)> {
        let doubt = self.data_dir_doubt()?;
        let unknown = || self.unit.exists.then(|| (Fault::Missing, format!("{}: {}", doubt.message, doubt.remedy)));
        self.masked_unit_error().map(|reason| (Fault::Masked, reason)).or_else(unknown)
    }
}
