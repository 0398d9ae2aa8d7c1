//! Reads the settings for etcd's next start, and their files.

use super::inspect_service;
use super::script::Script;
use super::{HostQuery, ManualContext, Op};
use crate::cluster::host::Host;
use crate::host::service::{Intent, manager};
use crate::host::settings::ConfigState;

#[derive(Clone, Debug, PartialEq)]
pub struct ReadConfig;

impl Op for ReadConfig {
    fn description(&self) -> String {
        "read the configuration".to_owned()
    }

    fn script(&self, host: &Host) -> Result<Script, String> {
        Ok(Script::new(
            &[manager(host).script(), inspect_service::FUNCTIONS, include_str!("read_config.sh")],
            "op_read_config",
        ))
    }

    fn manual_commands(&self, prompt: &ManualContext<'_>) -> Option<Vec<String>> {
        prompt.service_commands(Intent::ReadConfig)
    }
}

impl HostQuery for ReadConfig {
    type Response = ConfigState;
}
