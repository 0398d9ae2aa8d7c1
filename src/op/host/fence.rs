//! Fences etcd with a drop-in and a marker file, and verifies that it no longer starts.

use super::script::{EntryPoint, Script};
use super::{ManualContext, Op};
use crate::cluster::host::Host;
use crate::host::service::Intent;

/// etcd's default port for peers.
const PEER_PORT: u16 = 2380;

#[derive(Clone, Debug, PartialEq)]
pub struct Fence {
    /// Stop etcd only when no other member is connected to its peer port, or after 3 s.
    pub last: bool,
}

impl Op for Fence {
    fn description(&self) -> String {
        "fence etcd".to_owned()
    }

    fn script(&self, host: &Host) -> Result<Script, String> {
        let port = |url: &str| url::Url::parse(url.trim()).ok()?.port_or_known_default();
        let port = host.peer_url.as_deref().and_then(port).unwrap_or(PEER_PORT);
        Ok(Script::new(EntryPoint::Fence).with("port", port).flag("last", self.last))
    }

    fn manual_commands(&self, prompt: &ManualContext<'_>) -> Option<Vec<String>> {
        prompt.service_commands(Intent::Fence)
    }
}
