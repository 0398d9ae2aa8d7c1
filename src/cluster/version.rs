//! An etcd version, ordered. What each version can do is in [`table`].

pub mod table;

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// Without this variable, etcd 3.3 and 3.4 do not even print their version on arm64.
pub const ALLOW_ARM64: (&str, &str) = ("ETCD_UNSUPPORTED_ARCH", "arm64");

/// `major.minor.patch`, as etcd prints it. Anything after a `-` or `+` is ignored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct Version {
    pub major: u16,
    pub minor: u16,
    pub patch: u16,
}

impl Version {
    pub const fn new(major: u16, minor: u16, patch: u16) -> Self {
        Self { major, minor, patch }
    }

    /// Major and minor version.
    pub fn series(self) -> (u16, u16) {
        (self.major, self.minor)
    }
}

impl fmt::Display for Version {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}.{}.{}", self.major, self.minor, self.patch)
    }
}

#[derive(Debug, thiserror::Error)]
#[error("`{0}` is not an etcd version (expected something like 3.5.30)")]
pub struct InvalidVersion(String);

impl FromStr for Version {
    type Err = InvalidVersion;

    fn from_str(text: &str) -> Result<Self, InvalidVersion> {
        let core = text.trim().trim_start_matches('v').split(['-', '+']).next().unwrap_or_default();
        let mut parts = core.split('.').map(str::parse::<u16>);
        match (parts.next(), parts.next(), parts.next(), parts.next()) {
            (Some(Ok(major)), Some(Ok(minor)), Some(Ok(patch)), None) => Ok(Self { major, minor, patch }),
            (Some(Ok(major)), Some(Ok(minor)), None, None) => Ok(Self { major, minor, patch: 0 }),
            _ => Err(InvalidVersion(text.to_owned())),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Version;

    #[test]
    fn a_version_is_ordered_and_printed_without_its_suffix() {
        let old: Version = "3.4.23+dfsg".parse().unwrap();
        assert!(old < "3.5.0".parse().unwrap());
        assert_eq!(old.to_string(), "3.4.23");
        assert!("3.x".parse::<Version>().is_err());
    }

    #[test]
    fn the_member_store_bugs_depend_on_the_patch_release_of_3_5() {
        for (text, forgets, keeps) in [
            ("3.4.45", false, false),
            ("3.5.0", false, true),
            ("3.5.1", true, true),
            ("3.5.19", true, true),
            ("3.5.20", false, true),
            ("3.5.25", false, true),
            ("3.5.26", false, false),
            ("3.6.0", false, false),
        ] {
            let version: Version = text.parse().unwrap();
            assert_eq!((version.forgets_promotions(), version.keeps_zombies()), (forgets, keeps), "{text}");
        }
    }

    #[test]
    fn the_add_rule_changed_in_three_patch_releases() {
        for (text, only_quorum) in [
            ("3.5.29", false),
            ("3.5.30", true),
            ("3.6.10", false),
            ("3.6.11", true),
            ("3.7.0", true),
            ("3.4.45", false),
        ] {
            assert_eq!(text.parse::<Version>().unwrap().add_needs_only_quorum(), only_quorum, "{text}");
        }
    }
}
