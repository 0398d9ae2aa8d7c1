//! Looks up SRV records with the host's resolver, and returns each as `host:port`.

use super::{HostQuery, Op};

#[derive(Clone, Debug, PartialEq)]
pub struct ServiceRecords {
    pub name: String,
}

impl Op for ServiceRecords {
    fn description(&self) -> String {
        format!("query DNS for {}", self.name)
    }
}

impl HostQuery for ServiceRecords {
    type Response = Vec<String>;
}
