//! Appends records to the WAL of a stopped member.

use super::Op;
use super::script::Script;
use crate::base::frame::encode_base64;
use crate::cluster::host::Host;
use crate::etcd_files::wal::Appendix;
use crate::op::copy::WalEnd;

#[derive(Clone, Debug, PartialEq)]
pub struct AppendWal {
    pub end: WalEnd,
    pub appendix: Appendix,
}

impl Op for AppendWal {
    fn what(&self) -> String {
        format!("append to {}", self.end.segment)
    }

    fn script(&self, _host: &Host) -> Result<Script, String> {
        let script = Script::new(&[include_str!("append_wal.sh")], "op_append_wal");
        Ok(script.with("path", &self.end.segment).with("offset", self.end.offset))
    }

    fn input(&self) -> Result<Option<String>, String> {
        Ok(Some(encode_base64(&self.appendix.frames(self.end.crc))))
    }
}
