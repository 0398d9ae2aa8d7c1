//! `quota-backend-bytes`: etcd refuses every write once its database has this size.

use std::fmt;

use super::{ConfigState, SettingFrom, env_var_name};
use crate::base::size::format_bytes;

pub const SETTING: &str = "quota-backend-bytes";

/// The quota in bytes if none is configured.
pub const DEFAULT_QUOTA: u64 = 2 << 30;

/// The quota in bytes for this value of the setting. A negative value disables the quota, which gives `u64::MAX`.
pub fn parse_effective_quota(set: Option<&str>) -> u64 {
    match set.and_then(|value| super::value::parse_integer(value.trim(), true)) {
        None | Some(0) => DEFAULT_QUOTA,
        Some(set) => u64::try_from(set).unwrap_or(u64::MAX),
    }
}

/// Rounds to whole MiB or GiB.
fn double_and_round_up(bytes: u64) -> u64 {
    let twice = bytes.saturating_mul(2);
    let unit = if twice < 1 << 30 { 1 << 20 } else { 1 << 30 };
    twice.div_ceil(unit).saturating_mul(unit)
}

/// The argument of `settings set` that doubles a quota.
pub fn format_doubled_argument(quota: u64) -> String {
    format_argument(double_and_round_up(quota))
}

/// The argument of `settings set` for this quota.
pub fn format_argument(quota: u64) -> String {
    match quota {
        _ if quota.is_multiple_of(1 << 30) => format!("{SETTING}={}GiB", quota >> 30),
        _ if quota.is_multiple_of(1 << 20) => format!("{SETTING}={}MiB", quota >> 20),
        _ => format!("{SETTING}={quota}"),
    }
}

/// The edit that makes space for a database of this size: `set ETCD_QUOTA_BACKEND_BYTES=4294967296 in /etc/default/etcd`.
pub fn describe_raise(config: &ConfigState, database_size: u64) -> String {
    let value = double_and_round_up(database_size);
    // A setting that is not there yet belongs next to the others.
    let neighbor = [SETTING, "data-dir", "name"].into_iter().find_map(|key| config.settings.get_key_value(key));

    let assignment = match neighbor.map(|(_, setting)| &setting.from) {
        Some(SettingFrom::Flag | SettingFrom::ArgsVariable { .. }) => format!("--{SETTING}={value}"),
        Some(SettingFrom::ConfigFile(_)) => format!("`{SETTING}: {value}`"),
        _ => format!("{}={value}", env_var_name(SETTING)),
    };
    match neighbor.and_then(|(key, _)| config.locate_setting(key)) {
        Some(place) => format!("set {assignment} in {}", place.path),
        None => format!("set {assignment}"),
    }
}

/// The database is too large for the quota of the next start.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LowQuota {
    quota: u64,
    database_size: u64,
    pub remedy: String,
}

impl LowQuota {
    pub fn find(config: &ConfigState, database_size: u64) -> Option<Self> {
        let quota = parse_effective_quota(config.value(SETTING));
        if database_size < quota || config.find_doubt_about(SETTING).is_some() {
            return None;
        }
        Some(Self { quota, database_size, remedy: describe_raise(config, database_size) })
    }
}

impl fmt::Display for LowQuota {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [size, quota] = [self.database_size, self.quota].map(format_bytes);
        write!(out, "the database has {size}, but the configured quota is {quota}")
    }
}

#[cfg(test)]
mod tests {
    use super::parse_effective_quota;

    #[test]
    fn zero_is_the_default_and_a_negative_number_is_no_quota() {
        let cases = [(None, 2 << 30), (Some("0"), 2 << 30), (Some(" 8589934592 "), 8 << 30), (Some("-1"), u64::MAX)];
        for (set, quota) in cases {
            assert_eq!(parse_effective_quota(set), quota, "{set:?}");
        }
    }
}
