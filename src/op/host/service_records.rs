//! Asks the host's own resolver for the SRV records of a name. The answer has `host:port` of each.

use super::{Op, Query};

#[derive(Clone, Debug, PartialEq)]
pub struct ServiceRecords {
    pub name: String,
}

impl Op for ServiceRecords {
    fn what(&self) -> String {
        format!("ask DNS for {}", self.name)
    }
}

impl Query for ServiceRecords {
    type Answer = Vec<String>;
}
