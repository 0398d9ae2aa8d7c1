//! The steps from one version of etcd to another: one minor version at a time, and the patch releases that etcd needs
//! in between.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use super::version::{InvalidVersion, Version};
use crate::base::hint::etcdops;

/// A release such as `3.6.16`, or a series such as `3.6`, which any of its patch releases satisfies.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct WantedVersion {
    pub major: u16,
    pub minor: u16,
    pub patch: Option<u16>,
}

impl WantedVersion {
    pub fn exactly(version: Version) -> Self {
        Self { patch: Some(version.patch), ..Self::any_patch(version) }
    }

    fn any_patch(version: Version) -> Self {
        Self { major: version.major, minor: version.minor, patch: None }
    }

    pub fn is_satisfied_by(&self, version: Version) -> bool {
        (self.major, self.minor) == version.series() && self.patch.is_none_or(|patch| patch == version.patch)
    }

    /// The version whose rules apply: for a series, the first release that etcd's documentation recommends.
    pub fn version(&self) -> Version {
        let first = match (self.major, self.minor) {
            (3, 5) => MIN_BEFORE_3_6.patch,
            (3, 6) => MIN_BEFORE_3_7.patch,
            _ => 0,
        };
        Version::new(self.major, self.minor, self.patch.unwrap_or(first))
    }
}

impl fmt::Display for WantedVersion {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}.{}", self.major, self.minor)?;
        self.patch.map_or(Ok(()), |patch| write!(out, ".{patch}"))
    }
}

impl FromStr for WantedVersion {
    type Err = InvalidVersion;

    fn from_str(text: &str) -> Result<Self, InvalidVersion> {
        let version: Version = text.parse()?;
        let numbers = text.trim().trim_start_matches('v').split('.').count();
        Ok(if numbers > 2 { Self::exactly(version) } else { Self::any_patch(version) })
    }
}

/// 3.6 reads its members from a store that earlier patch releases of 3.5 maintain wrongly: removed members would return, and promoted
/// ones would be learners again. This release corrects the store.
const MIN_BEFORE_3_6: Version = Version::new(3, 5, 32);
const MIN_BEFORE_3_7: Version = Version::new(3, 6, 11);
/// Earlier releases of 3.7 choose the storage version wrongly when they are downgraded.
const FIRST_DOWNGRADABLE_3_7: Version = Version::new(3, 7, 2);
/// 3.5.0 to 3.5.2 can lose acknowledged writes in a crash.
const FIRST_SAFE_3_5: Version = Version::new(3, 5, 3);

/// The release that every member must run before the next minor version.
fn required_before(next: Version) -> Option<Version> {
    match next.series() {
        (3, 6) => Some(MIN_BEFORE_3_6),
        (3, 7) => Some(MIN_BEFORE_3_7),
        _ => None,
    }
}

/// The releases that can be installed.
#[derive(Clone, Copy, Debug)]
pub enum Available<'a> {
    Any,
    Only(&'a [Version]),
}

/// Chooses the newest available release that satisfies `wanted`, which is a step on the path to `to`.
fn choose_newest(wanted: WantedVersion, to: WantedVersion, available: Available<'_>) -> Result<WantedVersion, String> {
    let Available::Only(available) = available else { return Ok(wanted) };
    if let Some(newest) = available.iter().copied().filter(|version| wanted.is_satisfied_by(*version)).max() {
        return Ok(WantedVersion::exactly(newest));
    }

    let mut sorted = available.to_vec();
    sorted.sort_unstable();
    let known: Vec<String> = sorted.iter().map(ToString::to_string).collect();
    let intermediate_note =
        if wanted == to { String::new() } else { format!(", which the upgrade path to {to} needs,") };
    Err(format!("etcd {wanted}{intermediate_note} is not available; found: {}", known.join(", ")))
}

/// `from` is the lowest version of a member.
///
/// # Errors
/// etcd does not support the upgrade, or a version that it needs is not available.
pub fn find_upgrade_path(
    from: Version,
    to: WantedVersion,
    available: Available<'_>,
) -> Result<Vec<WantedVersion>, String> {
    let goal = to.version();
    if goal.major != from.major {
        return Err(format!(
            "no supported upgrade path from etcd {from} to {to}: choose a version of etcd {}",
            from.major
        ));
    }
    if goal.series() < from.series() || to.patch.is_some() && goal < from {
        return Err(format!("members run etcd {from} already: {}", etcdops("downgrade").arg("--to").arg(to)));
    }
    if (Version::new(3, 5, 0)..FIRST_SAFE_3_5).contains(&goal) {
        return Err(format!("etcd {to} can lose acknowledged writes in a crash: choose {FIRST_SAFE_3_5} or newer"));
    }

    let choose = |minor: Version, required: Option<Version>| -> Result<WantedVersion, String> {
        let wanted = if minor.series() == goal.series() { to } else { WantedVersion::any_patch(minor) };
        let found = choose_newest(wanted, to, available)?;
        match required.filter(|required| found.version() < *required) {
            None => Ok(found),
            Some(required) => Err(format!(
                "the next minor version needs etcd {required} or newer on every member first, and {found} is the newest available one"
            )),
        }
    };

    let mut steps = Vec::new();
    let mut current = from;
    while current.series() < goal.series() {
        let next = Version::new(current.major, current.minor + 1, 0);
        if let Some(required) = required_before(next).filter(|required| current < *required) {
            steps.push(choose(current, Some(required))?);
        }

        let is_last = next.series() == goal.series();
        let required = if is_last { None } else { required_before(Version::new(next.major, next.minor + 1, 0)) };
        let step = choose(next, required)?;
        current = step.version().max(next);
        steps.push(step);
    }

    if steps.is_empty() {
        let step = choose(from, None)?;
        if step.patch.is_none_or(|patch| patch > from.patch) {
            steps.push(step);
        }
    }
    Ok(steps)
}

/// `from` is the highest version of a member.
///
/// # Errors
/// etcd does not support the downgrade, or a version that it needs is not available.
pub fn find_downgrade_path(
    from: Version,
    to: WantedVersion,
    available: Available<'_>,
) -> Result<Vec<WantedVersion>, String> {
    let goal = to.version();
    if goal.series() > from.series() || to.patch.is_some() && goal > from {
        return Err(format!("members run etcd {from}: {}", etcdops("upgrade").arg("--to").arg(to)));
    }
    if to.is_satisfied_by(from) {
        return Ok(Vec::new());
    }
    if goal.series() != from.series() && goal < Version::new(3, 5, 0) {
        return Err(format!(
            "etcdops goes back to 3.5 at the lowest: etcd {to} does not start with newer data as it is. Restore a backup from before the upgrade: {}",
            etcdops("backups list")
        ));
    }
    if (Version::new(3, 7, 0)..FIRST_DOWNGRADABLE_3_7).contains(&from) && goal.minor < from.minor {
        return Err(format!(
            "etcd {from} can leave its data in a form that an older version refuses: first etcdops upgrade --to {FIRST_DOWNGRADABLE_3_7}"
        ));
    }

    let mut steps = Vec::new();
    let mut minor = from.minor;
    while minor > goal.minor || steps.is_empty() {
        minor = minor.saturating_sub(1).max(goal.minor);
        let series = Version::new(from.major, minor, 0);
        let wanted = if minor == goal.minor { to } else { WantedVersion::any_patch(series) };
        steps.push(choose_newest(wanted, to, available)?);
    }
    Ok(steps)
}

#[cfg(test)]
mod tests {
    use super::*;

    const AVAILABLE: [&str; 7] = ["3.3.25", "3.4.23", "3.5.16", "3.5.30", "3.5.35", "3.6.16", "3.7.3"];

    fn versions(texts: &[&str]) -> Vec<Version> {
        texts.iter().map(|text| text.parse().unwrap()).collect()
    }

    fn format_path(steps: Result<Vec<WantedVersion>, String>) -> String {
        let steps = steps.map(|steps| steps.iter().map(WantedVersion::to_string).collect::<Vec<_>>().join(" "));
        steps.unwrap_or_else(|reason| reason)
    }

    #[test]
    fn an_upgrade_has_a_step_for_each_minor_version_and_required_patch() {
        let all = versions(&AVAILABLE);
        for (from, to, path) in [
            ("3.3.25", "3.7", "3.4.23 3.5.35 3.6.16 3.7.3"),
            ("3.5.16", "3.6", "3.5.35 3.6.16"),
            ("3.5.35", "3.6.16", "3.6.16"),
            ("3.5.16", "3.5", "3.5.35"),
            ("3.5.35", "3.5", ""),
            ("3.5.35", "3.5.35", ""),
            ("3.6.10", "3.7.3", "3.6.16 3.7.3"),
            ("3.6.16", "3.5", "members run etcd 3.6.16 already: etcdops downgrade --to 3.5"),
            ("3.4.23", "3.5.2", "etcd 3.5.2 can lose acknowledged writes in a crash: choose 3.5.3 or newer"),
            (
                "3.6.16",
                "3.8",
                "etcd 3.8 is not available; found: 3.3.25, 3.4.23, 3.5.16, 3.5.30, 3.5.35, 3.6.16, 3.7.3",
            ),
        ] {
            let steps = find_upgrade_path(from.parse().unwrap(), to.parse().unwrap(), Available::Only(&all));
            assert_eq!(format_path(steps), path, "{from} to {to}");
        }
        let few = versions(&["3.5.30", "3.6.16"]);
        let refused = find_upgrade_path("3.4.23".parse().unwrap(), "3.6".parse().unwrap(), Available::Only(&few));
        assert!(format_path(refused).contains("needs etcd 3.5.32 or newer on every member first"));
        let any = find_upgrade_path("3.4.23".parse().unwrap(), "3.6.16".parse().unwrap(), Available::Any);
        assert_eq!(format_path(any), "3.5 3.6.16");
        let typo = find_upgrade_path("3.5.35".parse().unwrap(), "4.6".parse().unwrap(), Available::Any);
        assert_eq!(format_path(typo), "no supported upgrade path from etcd 3.5.35 to 4.6: choose a version of etcd 3");
    }

    #[test]
    fn a_downgrade_has_a_step_for_each_minor_version() {
        let all = versions(&AVAILABLE);
        for (from, to, path) in [
            ("3.7.3", "3.5", "3.6.16 3.5.35"),
            ("3.7.3", "3.6.16", "3.6.16"),
            ("3.5.35", "3.5.30", "3.5.30"),
            ("3.5.35", "3.5.35", ""),
            ("3.5.30", "3.5", ""),
        ] {
            let steps = find_downgrade_path(from.parse().unwrap(), to.parse().unwrap(), Available::Only(&all));
            assert_eq!(format_path(steps), path, "{from} to {to}");
        }
        for (from, to, reason) in [
            ("3.5.35", "3.4", "Restore a backup from before the upgrade"),
            ("3.7.1", "3.6", "first etcdops upgrade --to 3.7.2"),
            ("3.5.35", "3.6", "etcdops upgrade --to 3.6"),
        ] {
            let refused = find_downgrade_path(from.parse().unwrap(), to.parse().unwrap(), Available::Only(&all));
            assert!(format_path(refused).contains(reason), "{from} to {to}");
        }
    }
}
