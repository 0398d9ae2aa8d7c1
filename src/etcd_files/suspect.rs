//! Backups that were taken while the members' data was in doubt. Their files are intact, but their keys may be wrong.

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
    pub fn occasion(&self) -> &'static str {
        match self.source.agreement {
            _ if self.moved_from.is_some() => "from an old data directory",
            Some(Agreement::Disputed) => "after a data loss or split",
            _ if self.has_corrupt_alarm() => "during a CORRUPT alarm",
            _ if self.source.possibly_behind => "without quorum",
            _ => "while the members' data was in doubt",
        }
    }

    pub fn is_suspect(&self) -> bool {
        self.agreement().is_some_and(|agreement| agreement != Agreement::Majority)
    }

    /// The label of a suspect backup.
    pub fn mark(&self) -> &'static str {
        if self.is_only_behind() { "possibly behind" } else { "suspect" }
    }

    /// Whether the lack of quorum is the only doubt.
    fn is_only_behind(&self) -> bool {
        self.source.possibly_behind && self.agreement() == Some(Agreement::Unknown) && !self.has_corrupt_alarm()
    }

    /// The warning for a suspect backup.
    pub fn suspicion(&self) -> Option<String> {
        let source = match self.agreement()? {
            Agreement::Majority => return None,
            _ if self.moved_from.is_some() => {
                let place = self.moved_from.as_deref()?;
                return Some(format!("backup {} is suspect: it is old data that was moved from {place}", self.name));
            }
            Agreement::Minority => "had diverged from the majority",
            Agreement::Unknown if self.is_only_behind() => "may lack the latest writes",
            Agreement::Unknown => "was not verified against a majority",
            Agreement::Disputed => "may have the wrong data",
        };
        let host = self.source.host.as_ref().map_or_else(String::new, |host| format!(" ({host})"));
        Some(format!(
            "backup {} is {}: it was taken {} from a member that {source}{host}",
            self.name,
            self.mark(),
            self.occasion()
        ))
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use jiff::Timestamp;

    use super::*;
    use crate::etcd_files::StoredBackup;
    use crate::etcd_files::manifest::tests::sample;

    pub(crate) fn during_alarm(name: &str, second: i64, agreement: Option<Agreement>) -> StoredBackup {
        let mut backup = sample(name, Timestamp::from_second(second).unwrap());
        backup.manifest.content.alarms = vec!["CORRUPT".to_owned()];
        backup.manifest.source.agreement = agreement;
        backup
    }

    #[test]
    fn only_a_backup_from_the_majority_is_trusted_during_an_alarm() {
        assert_eq!(during_alarm("b", 1, Some(Agreement::Majority)).manifest.lacks(), None);
        for agreement in [None, Some(Agreement::Minority), Some(Agreement::Unknown)] {
            let warning = during_alarm("b", 1, agreement).manifest.lacks().unwrap();
            assert!(warning.starts_with("backup b is suspect"), "{warning}");
        }
    }
}
