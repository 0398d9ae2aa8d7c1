//! Sends the data directory of a stopped and fenced member to another host as one archive, through the bastion, which keeps nothing of it.
//! The archive gets its name when its digest equals that of the sent data.

use super::Op;
use super::old_data::on_data;
use super::script::{FILE, Script};
use crate::cluster::host::Host;

const FUNCTIONS: &str = include_str!("send_data.sh");

#[derive(Clone, Debug, PartialEq)]
pub struct SendData {
    pub data_dir: String,
    /// The log directory, if separate.
    pub wal_dir: Option<String>,
    /// The other host.
    pub to: String,
    /// The archive there.
    pub path: String,
}

impl Op for SendData {
    fn what(&self) -> String {
        format!("send {} to {}:{}", self.data_dir, self.to, self.path)
    }
}

impl SendData {
    /// The step that writes the archive to its output.
    pub fn pack(&self, host: &Host) -> Script {
        on_data(host, (FUNCTIONS, "op_pack_data"), &self.data_dir, self.wal_dir.as_deref())
    }

    /// A step on the other host: the archive is next to its destination until it gets its name.
    pub fn receive(&self, call: &'static str) -> Script {
        Script::new(&[FILE, FUNCTIONS], call).with("path", &self.path)
    }
}
