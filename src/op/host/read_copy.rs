//! Reads the log, the raft snapshots and some pages of the database, even while etcd is running.

use super::{Op, Query};
use crate::op::CopySeen;

pub const FUNCTIONS: &str = include_str!("read_copy.sh");

#[derive(Clone, Debug, PartialEq)]
pub struct ReadCopy;

impl Op for ReadCopy {
    fn what(&self) -> String {
        "read the data directory".to_owned()
    }
}

impl Query for ReadCopy {
    type Answer = CopySeen;
}
