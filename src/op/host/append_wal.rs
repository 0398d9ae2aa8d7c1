//! Appends records to the WAL of a stopped member.

use super::script::Script;
use super::{HostPrompt, Op};
use crate::base::frame::encode_base64;
use crate::base::quote::quote;
use crate::cluster::host::Host;
use crate::etcd_files::wal::Appendix;
use crate::op::copy::WalEnd;

#[derive(Clone, Debug, PartialEq)]
pub struct AppendWal {
    pub end: WalEnd,
    pub appendix: Appendix,
}

impl AppendWal {
    fn encoded(&self) -> String {
        encode_base64(&self.appendix.frames(self.end.crc))
    }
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
        Ok(Some(self.encoded()))
    }

    fn by_hand(&self, _prompt: &HostPrompt<'_>) -> Option<Vec<String>> {
        let (path, offset) = (quote(&self.end.segment), self.end.offset);
        Some(vec![format!("truncate -s {offset} {path}"), format!("echo {} | base64 -d >>{path}", self.encoded())])
    }
}
