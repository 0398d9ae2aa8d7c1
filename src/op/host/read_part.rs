//! Reads a byte range of a file. The result is shorter if the file ends within the range.

use super::{HostQuery, Op};

#[derive(Clone, Debug, PartialEq)]
pub struct ReadPart {
    pub path: String,
    pub offset: u64,
    /// Bytes, at most 32 MiB.
    pub length: u64,
}

impl Op for ReadPart {
    fn description(&self) -> String {
        format!("read {}", self.path)
    }
}

impl HostQuery for ReadPart {
    type Response = FilePart;
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FilePart {
    pub bytes: Vec<u8>,
    /// The size of the entire file.
    pub size: u64,
}
