//! Reads the settings of a running etcd from its command line and environment.

use std::collections::BTreeMap;

use super::reader::{Variables, map_settings_to_host, resolve_settings};
use super::{ConfigKind, ConfigState, ConfigText, Setting, SettingFrom, literal_argument};
use crate::base::sort::CollectMap;
use crate::cluster::version::Version;
use crate::host::systemd::Argument;

/// The settings of a process with these variables and this command line. A setting that will be the same at the next start has the source
/// that it will have then.
pub fn read(
    environment: &[String],
    command: &[String],
    version: Option<Version>,
    file: &dyn Fn(&str, ConfigKind) -> ConfigText,
    next: &ConfigState,
) -> BTreeMap<String, Setting> {
    let pairs = environment.iter().filter_map(|pair| pair.split_once('='));
    let environment: Variables =
        pairs.map(|(name, value)| (name.to_owned(), (value.to_owned(), SettingFrom::Process))).collect_map();
    let arguments: Vec<Argument> = command.iter().map(literal_argument).collect();

    // Doubts about the process also concern the next start, and are reported there.
    let container = next.mounts();
    let mut found = resolve_settings(&environment, &arguments, version, container, file).settings;
    if let Some(container) = container {
        container.resolve_data_dir(&mut found);
        map_settings_to_host(container, &mut found);
    }

    for (key, setting) in &mut found {
        if setting.from == SettingFrom::Flag {
            setting.from = SettingFrom::Process;
        }
        if let Some(known) = next.settings.get(key).filter(|known| known.value == setting.value) {
            setting.from = known.from.clone();
        }
    }
    found
}
