//! Where the old data of a host goes before the host gets new data.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

const BACKUP_STORE: &str = "backups";

/// The value of the flag `--old-data-to`, and of the runbook parameter `old_data_to`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(try_from = "String", into = "String")]
pub enum OldDataPlace {
    /// The data directory is only renamed. Runbooks write this as an empty text.
    #[default]
    SameDisk,
    BackupStore,
    /// The condition `old_data` verifies that the host has this directory.
    Host {
        host: String,
        directory: String,
    },
}

// The outputs of a fact that tell its runbook where old data goes. They are named like the parameters of `disk`.
#[derive(Debug, Default, Serialize, schemars::JsonSchema)]
pub struct OldDataOutputs {
    /// The place for old data, as the parameter `old_data_to` takes it.
    #[schemars(with = "String")]
    old_data_to: OldDataPlace,
    /// The host that receives old data, or none.
    kept_on: Option<String>,
    /// The destination directory on that host, or none.
    kept_in: Option<String>,
    /// The backup store receives old data.
    kept_in_backups: bool,
}

impl OldDataPlace {
    /// The host that receives the data, if it goes to a host.
    pub fn host(&self) -> Option<&str> {
        match self {
            Self::Host { host, .. } => Some(host),
            Self::SameDisk | Self::BackupStore => None,
        }
    }

    /// Whether the data of `host` leaves that host. Sending data to its own host would free no space.
    pub fn takes_data_from(&self, host: &str) -> bool {
        *self != Self::SameDisk && self.host() != Some(host)
    }

    /// The destination in a sentence, such as "copied to …".
    pub fn describe(&self) -> String {
        match self {
            Self::SameDisk => "the same disk".to_owned(),
            Self::BackupStore => "the backup store".to_owned(),
            Self::Host { .. } => self.to_string(),
        }
    }

    pub fn to_outputs(&self) -> OldDataOutputs {
        let mut outputs = OldDataOutputs { old_data_to: self.clone(), ..OldDataOutputs::default() };
        match self {
            Self::SameDisk => {}
            Self::BackupStore => outputs.kept_in_backups = true,
            Self::Host { host, directory } => {
                outputs.kept_on = Some(host.clone());
                outputs.kept_in = Some(directory.clone());
            }
        }
        outputs
    }
}

/// Parses the flag, which cannot be empty.
impl FromStr for OldDataPlace {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if text == BACKUP_STORE {
            return Ok(Self::BackupStore);
        }

        match text.split_once(':') {
            Some((host, directory)) if !host.is_empty() && directory.starts_with('/') => {
                Ok(Self::Host { host: host.to_owned(), directory: directory.to_owned() })
            }
            _ => Err(format!("expected HOST:PATH, with an inventory host and an absolute path, or `{BACKUP_STORE}`")),
        }
    }
}

impl TryFrom<String> for OldDataPlace {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        if text.is_empty() {
            return Ok(Self::SameDisk);
        }
        text.parse().map_err(|reason| format!("invalid old_data_to `{text}`: {reason}"))
    }
}

impl fmt::Display for OldDataPlace {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::SameDisk => Ok(()),
            Self::BackupStore => out.write_str(BACKUP_STORE),
            Self::Host { host, directory } => write!(out, "{host}:{directory}"),
        }
    }
}

impl From<OldDataPlace> for String {
    fn from(place: OldDataPlace) -> Self {
        place.to_string()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn every_place_survives_a_runbook_parameter() {
        for text in ["", "backups", "etcd-1:/srv/old", "etcd-1:/srv/a:b c"] {
            let place: OldDataPlace = serde_json::from_value(json!(text)).unwrap();
            assert_eq!(json!(place), text);
        }
    }

    #[test]
    fn a_mistyped_place_is_not_taken_for_the_backup_store() {
        for text in ["backup", "etcd-1", "etcd-1:srv", ":/srv", "/srv/old"] {
            assert!(serde_json::from_value::<OldDataPlace>(json!(text)).is_err(), "{text}");
        }
        assert!("".parse::<OldDataPlace>().is_err());
    }

    #[test]
    fn the_receiving_host_keeps_its_own_data() {
        let place: OldDataPlace = "etcd-1:/srv/old".parse().unwrap();
        assert!(place.takes_data_from("etcd-2") && !place.takes_data_from("etcd-1"));
        assert!(OldDataPlace::BackupStore.takes_data_from("etcd-1"));
        assert!(!OldDataPlace::SameDisk.takes_data_from("etcd-1"));
    }
}
