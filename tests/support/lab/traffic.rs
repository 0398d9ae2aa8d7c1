//! Sends the bursts of traffic that a [`Past`] describes.

use super::{Finished, Lab};
use crate::support::past::Past;

impl Lab {
    pub fn send_traffic(&self, host: &str, past: Past) -> Finished {
        let writes = past.writes.to_string();
        let mut argv = vec!["-c", include_str!("traffic.py"), self.dir().to_str().unwrap(), host, &writes];
        let options = [("compact", past.compacts), ("leases", past.has_leases), ("refusals", past.has_refusals)];
        argv.extend(options.iter().filter(|(_, is_set)| *is_set).map(|(name, _)| name));

        self.bastion().command("python3", &argv).output().unwrap().into()
    }
}
