//! Sets a timer on the host that drops an override, and restarts etcd if that is safe, in case the bastion does not. The transport adds the
//! script that the timer runs.

use super::Op;
use super::script::{EntryPoint, Script};
use crate::base::duration::Span;
use crate::cluster::host::Host;

#[derive(Clone, Debug, PartialEq)]
pub struct ArmRevertTimer {
    pub name: String,
    pub after: Span,
    /// The start of this host's turn within each round. Hosts take turns by the clock, so that they never restart etcd together.
    pub turn: Span,
    pub round: Span,
}

impl Op for ArmRevertTimer {
    fn description(&self) -> String {
        format!("arm the timer for {}", self.name)
    }

    fn script(&self, _host: &Host) -> Result<Script, String> {
        Ok(Script::for_override(EntryPoint::ArmRevertTimer, &self.name)?.with("after", self.after.0.as_secs().max(1)))
    }
}
