//! systemd's `ActiveState`, which the other service managers report too.

use std::fmt;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum ActiveState {
    Active,
    Activating,
    Reloading,
    Deactivating,
    Inactive,
    Failed,
    /// Any other state of systemd, such as `maintenance`.
    Other(String),
    /// The host has reported no state.
    #[default]
    Unreported,
}

impl ActiveState {
    /// The name as systemd spells it.
    pub fn as_str(&self) -> &str {
        match self {
            Self::Active => "active",
            Self::Activating => "activating",
            Self::Reloading => "reloading",
            Self::Deactivating => "deactivating",
            Self::Inactive => "inactive",
            Self::Failed => "failed",
            Self::Other(name) => name,
            Self::Unreported => "",
        }
    }
}

impl From<&str> for ActiveState {
    fn from(name: &str) -> Self {
        match name {
            "active" => Self::Active,
            "activating" => Self::Activating,
            "reloading" => Self::Reloading,
            "deactivating" => Self::Deactivating,
            "inactive" => Self::Inactive,
            "failed" => Self::Failed,
            "" => Self::Unreported,
            other => Self::Other(other.to_owned()),
        }
    }
}

impl fmt::Display for ActiveState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_state_is_shown_as_the_host_has_reported_it() {
        for name in ["active", "activating", "reloading", "deactivating", "inactive", "failed", "maintenance", ""] {
            assert_eq!(ActiveState::from(name).to_string(), name);
        }
    }
}
