//! Reads the settings for etcd's next start, and their files.

use super::script::{EntryPoint, Script};
use super::{HostQuery, ManualContext, Op};
use crate::cluster::host::Host;
use crate::host::service::Intent;
use crate::host::settings::ConfigState;

#[derive(Clone, Debug, PartialEq)]
pub struct ReadConfig;

impl Op for ReadConfig {
    fn description(&self) -> String {
        "read the configuration".to_owned()
    }

    fn script(&self, _host: &Host) -> Result<Script, String> {
        Ok(Script::new(EntryPoint::ReadConfig))
    }

    fn manual_commands(&self, prompt: &ManualContext<'_>) -> Option<Vec<String>> {
        prompt.service_commands(Intent::ReadConfig)
    }
}

impl HostQuery for ReadConfig {
    type Response = ConfigState;
}
