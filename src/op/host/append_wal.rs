//! Appends records to the WAL of a stopped and fenced member.

use super::Op;
use super::old_data::data_dir_script;
use super::script::{EntryPoint, Script};
use crate::base::frame::encode_base64;
use crate::cluster::host::Host;
use crate::etcd_files::wal::Appendix;
use crate::op::data_dir::WalEnd;

#[derive(Clone, Debug, PartialEq)]
pub struct AppendWal {
    pub data_dir: String,
    pub end: WalEnd,
    pub appendix: Appendix,
}

impl Op for AppendWal {
    fn description(&self) -> String {
        format!("append to {}", self.end.segment)
    }

    fn script(&self, _host: &Host) -> Result<Script, String> {
        let (log, segment) = self.end.segment.rsplit_once('/').ok_or("the path of the WAL is not known")?;
        let script = data_dir_script(EntryPoint::AppendWal, &self.data_dir, Some(log));
        Ok(script.with("segment", segment).with("offset", self.end.offset).with("torn", self.end.torn))
    }

    fn stdin(&self) -> Result<Option<String>, String> {
        Ok(Some(encode_base64(&self.appendix.encode_frames(self.end.crc))))
    }
}
