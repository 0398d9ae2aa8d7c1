//! Backups that were taken while the members' data was in doubt. Their files are intact, but their keys may be wrong or
//! outdated.

use serde::{Deserialize, Serialize};

use super::manifest::Manifest;

/// How a member's data compared with that of the majority of the voters.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Agreement {
    /// It had the majority's hash.
    Majority,
    /// It had a different hash.
    Minority,
    /// It was not compared, or there was no majority.
    Unknown,
    /// The cluster had lost data or was split, so the majority proves nothing.
    Disputed,
}

/// Why a backup is suspect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Suspicion {
    /// Its member had no quorum. Every key is right, but other members may have had later writes.
    Behind,
    /// The members' hashes differed, and its member was not known to have that of the majority.
    Corrupt,
    /// The cluster had lost data or was split.
    Disputed,
    /// It is a data directory that had already been replaced.
    OldData,
}

impl Suspicion {
    pub fn label(self) -> &'static str {
        match self {
            Self::Behind => "possibly behind",
            Self::Corrupt => "possibly corrupt",
            Self::Disputed => "disputed",
            Self::OldData => "old data",
        }
    }
}

impl Manifest {
    /// The recorded comparison. Without one, an alarm in the database itself shows that a comparison was needed. This covers files of other
    /// tools, backups of earlier releases, and etcd 3.3, whose status has no alarms.
    pub fn agreement(&self) -> Option<Agreement> {
        let needs_comparison = self.has_corrupt_alarm() || self.source.possibly_behind;
        self.source.agreement.or(needs_comparison.then_some(Agreement::Unknown))
    }

    fn has_corrupt_alarm(&self) -> bool {
        self.content.alarms.iter().any(|alarm| alarm == "CORRUPT")
    }

    /// Why the data was in doubt, as in `taken during a CORRUPT alarm`. Only meaningful if there is an agreement.
    pub fn describe_occasion(&self) -> &'static str {
        match self.source.agreement {
            _ if self.moved_from.is_some() => "from an old data directory",
            Some(Agreement::Disputed) => "after a data loss or split",
            _ if self.has_corrupt_alarm() => "during a CORRUPT alarm",
            _ if self.source.possibly_behind => "without quorum",
            _ => "while the members' data was in doubt",
        }
    }

    /// The most serious reason to suspect it.
    pub fn suspect_reason(&self) -> Option<Suspicion> {
        Some(match self.agreement()? {
            Agreement::Majority => return None,
            _ if self.moved_from.is_some() => Suspicion::OldData,
            Agreement::Disputed => Suspicion::Disputed,
            Agreement::Unknown if self.source.possibly_behind && !self.has_corrupt_alarm() => Suspicion::Behind,
            Agreement::Unknown | Agreement::Minority => Suspicion::Corrupt,
        })
    }

    /// Whether it may have keys that the cluster never had, or that the operator has abandoned.
    pub fn may_have_wrong_data(&self) -> bool {
        self.suspect_reason().is_some_and(|reason| reason != Suspicion::Behind)
    }

    /// The warning for a suspect backup.
    pub fn describe_suspicion(&self) -> Option<String> {
        let name = &self.name;
        let reason = self.suspect_reason()?;
        let source = match reason {
            Suspicion::OldData => {
                return Some(format!("backup {name} is old data that was moved from {}", self.moved_from.as_deref()?));
            }
            Suspicion::Behind => "may lack the latest writes",
            Suspicion::Disputed => "may have the wrong data",
            Suspicion::Corrupt if self.source.agreement == Some(Agreement::Minority) => {
                "had diverged from the majority"
            }
            Suspicion::Corrupt => "was not verified against a majority",
        };

        let member =
            self.source.host.as_ref().map_or_else(|| "a member that".to_owned(), |host| format!("{host}, which"));
        let occasion = self.describe_occasion();
        Some(format!("backup {name} is {}: it was taken {occasion} from {member} {source}", reason.label()))
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use jiff::Timestamp;

    use super::*;
    use crate::etcd_files::manifest::tests::sample_manifest;

    pub(crate) fn manifest_during_alarm(name: &str, second: i64, agreement: Option<Agreement>) -> Manifest {
        let mut manifest = sample_manifest(name, Timestamp::from_second(second).unwrap());
        manifest.content.alarms = vec!["CORRUPT".to_owned()];
        manifest.source.agreement = agreement;
        manifest
    }

    #[test]
    fn only_a_backup_from_the_majority_is_trusted_during_an_alarm() {
        assert_eq!(manifest_during_alarm("b", 1, Some(Agreement::Majority)).describe_shortcomings(), None);
        for agreement in [None, Some(Agreement::Minority), Some(Agreement::Unknown)] {
            let warning = manifest_during_alarm("b", 1, agreement).describe_shortcomings().unwrap();
            assert!(warning.starts_with("backup b is possibly corrupt"), "{warning}");
        }
    }
}
