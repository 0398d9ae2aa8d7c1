//! A requested change of settings, checked as far as that is possible without a cluster.

use std::collections::BTreeMap;

use crate::base::hint::{Hint, etcdops};
use crate::host::settings::catalog::{self, Structural};

/// The settings to change, by the names of their flags. `None` removes a setting.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Change(pub BTreeMap<String, Option<String>>);

/// Why a change is not made.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rejection {
    pub reason: String,
    pub hint: Option<Hint>,
    /// The request is malformed, as opposed to unsafe.
    pub is_usage: bool,
}

impl Rejection {
    pub(super) fn new(reason: impl Into<String>, hint: impl Into<Hint>) -> Self {
        Self { reason: reason.into(), hint: Some(hint.into()), is_usage: false }
    }

    fn usage(reason: String) -> Self {
        Self { reason, hint: None, is_usage: true }
    }
}

impl Change {
    /// Parses `NAME=VALUE` pairs and the names to remove.
    ///
    /// # Errors
    /// A name or value is invalid, or a rolling restart cannot change the setting safely.
    pub fn parse(set: &[String], unset: &[String]) -> Result<Self, Rejection> {
        let mut change = Self::default();
        for pair in set {
            let (name, typed) = split_assignment(pair)?;
            let name = changeable(name)?;
            let value = value_of(&name, typed.trim())?;
            change.add(name, Some(value))?;
        }
        for name in unset {
            change.add(changeable(name)?, None)?;
        }
        if change.0.is_empty() {
            return Err(Rejection::usage("no setting is given".to_owned()));
        }
        Ok(change)
    }

    /// Like [`Self::parse`], but also accepts URLs, TLS files and the other structural settings.
    pub(super) fn parse_structural(set: &[String]) -> Result<Self, Rejection> {
        let mut change = Self::default();
        for pair in set {
            let (name, value) = split_assignment(pair)?;
            change.add(flag_name(name), Some(value.to_owned()))?;
        }
        Ok(change)
    }

    fn add(&mut self, name: String, value: Option<String>) -> Result<(), Rejection> {
        if self.0.get(&name).is_some_and(|earlier| *earlier != value) {
            return Err(Rejection::usage(format!("{name} is given twice with different values")));
        }
        self.0.insert(name, value);
        Ok(())
    }

    pub fn names(&self) -> Vec<&str> {
        self.0.keys().map(String::as_str).collect()
    }

    pub(super) fn has(&self, name: &str) -> bool {
        self.0.contains_key(name)
    }

    /// The settings that get a value.
    pub(super) fn values(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().filter_map(|(name, value)| Some((name.as_str(), value.as_deref()?)))
    }
}

fn split_assignment(pair: &str) -> Result<(&str, &str), Rejection> {
    pair.split_once('=').ok_or_else(|| Rejection::usage(format!("expected NAME=VALUE, found `{pair}`")))
}

/// The name of the flag for `name`, `--name` or `ETCD_NAME`.
pub fn flag_name(typed: &str) -> String {
    let name = typed.trim().trim_start_matches('-');
    name.strip_prefix("ETCD_").unwrap_or(name).to_ascii_lowercase().replace('_', "-")
}

fn changeable(typed: &str) -> Result<String, Rejection> {
    let name = flag_name(typed);
    let is_name = |letter: char| letter.is_ascii_alphanumeric() || letter == '-';
    if !name.starts_with(|letter: char| letter.is_ascii_alphabetic()) || !name.chars().all(is_name) {
        return Err(Rejection::usage(format!("`{typed}` is not the name of a setting")));
    }
    match catalog::find_structural(&name) {
        Some(what) => Err(unsafe_setting(&name, what)),
        None => Ok(name),
    }
}

fn unsafe_setting(name: &str, what: Structural) -> Rejection {
    let restart = || etcdops("restart").placeholder("HOST");
    let replace = || etcdops("replace-member").placeholder("MEMBER");
    let by_hand = || Hint::repair("edit it on one host at a time").and_run(restart());

    let (reason, hint) = match what {
        Structural::Name => ("identifies a single member", Hint::when("to get a new member", replace())),
        Structural::Directory => (
            "locates the data of a member, and a restart does not move the data",
            Hint::when("to move the data, run the example runbook", etcdops("run").arg("./move-data.yaml"))
                .or(Hint::when("rebuild the member", replace())),
        ),
        Structural::PeerUrls => (
            "must match the member list",
            etcdops("update-member").placeholder("MEMBER").arg("--peer-url").placeholder("URL").into(),
        ),
        Structural::ClientUrls => (
            "must match the address of each member in the inventory",
            Hint::repair("edit it on one host at a time, run '")
                + restart()
                + "', and update client_url in the inventory",
        ),
        Structural::Bootstrap => (
            "has no effect on a member that has data",
            Hint::text("to change the membership: ")
                + etcdops("add-member").placeholder("HOST")
                + ", or "
                + etcdops("remove-member").placeholder("MEMBER"),
        ),
        Structural::ForceNewCluster => (
            "makes each member a cluster of its own",
            Hint::when("to recover from quorum loss", etcdops("recover"))
                .otherwise(Hint::when("to find a leftover flag", etcdops("config check"))),
        ),
        Structural::Certificates => (
            "must match the certificates of the other members",
            Hint::when("to renew certificates", etcdops("certs renew"))
                .otherwise(Hint::when("to change the CA", etcdops("certs replace-ca")))
                .otherwise(Hint::when("to add TLS or client certificates", etcdops("certs enable"))),
        ),
        Structural::PeerAccess => ("can make a member reject its peers", by_hand()),
        Structural::Mode => ("changes how etcd is started", by_hand()),
    };
    Rejection::new(format!("{name} {reason}"), hint)
}

fn value_of(name: &str, typed: &str) -> Result<String, Rejection> {
    if typed.is_empty() {
        let hint = Some(Hint::when("to use the default", etcdops("settings unset").arg(name)));
        return Err(Rejection { hint, ..Rejection::usage(format!("the value of {name} is empty")) });
    }
    // systemd, shells and kubelet each expand these differently.
    if typed.contains(|letter: char| letter.is_control() || matches!(letter, '$' | '`')) {
        return Err(Rejection::usage(format!("the value of {name} contains `$`, a backtick or a control character")));
    }
    let invalid =
        |expected: String| Rejection::usage(format!("invalid value `{typed}` for {name}: expected {expected}"));
    let value = catalog::kind_of(name).parse(typed).map_err(invalid)?;
    match (name, value.as_str()) {
        ("unsafe-no-fsync", "true") => Err(Rejection::new(
            "unsafe-no-fsync loses acknowledged writes in a power failure",
            Hint::when("to find out why writes are slow", etcdops("diagnose")),
        )),
        ("v2-deprecation", "write-only-drop-data" | "gone") => Err(Rejection::new(
            format!("v2-deprecation={value} deletes data, which a rollback cannot restore"),
            Hint::repair("take a backup, edit it on one host at a time")
                .and_run(etcdops("restart").placeholder("HOST")),
        )),
        _ => Ok(value),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn set(pairs: &[&str]) -> Result<Change, Rejection> {
        Change::parse(&pairs.iter().map(ToString::to_string).collect::<Vec<_>>(), &[])
    }

    #[test]
    fn flags_and_variables_name_the_same_setting() {
        let change = set(&["ETCD_QUOTA_BACKEND_BYTES=8GiB", "--quota-backend-bytes=8589934592"]).unwrap();
        assert_eq!(change.values().collect::<Vec<_>>(), [("quota-backend-bytes", "8589934592")]);
    }

    #[test]
    fn unsafe_settings_name_the_right_command() {
        for (name, command) in [
            ("name", "etcdops replace-member"),
            ("data-dir", "move-data"),
            ("ETCD_WAL_DIR", "move-data"),
            ("listen-peer-urls", "etcdops update-member"),
            ("initial-advertise-peer-urls", "etcdops update-member"),
            ("force-new-cluster", "etcdops recover"),
            ("initial-cluster-state", "etcdops add-member"),
            ("peer-trusted-ca-file", "etcdops certs"),
            ("version", "etcdops restart"),
        ] {
            for rejection in [set(&[&format!("{name}=true")]), Change::parse(&[], &[name.to_owned()])] {
                let rejection = rejection.unwrap_err();
                assert!(!rejection.is_usage && rejection.hint.unwrap().to_string().contains(command), "{name}");
            }
        }
        assert!(set(&["unsafe-no-fsync=yes"]).is_err() && set(&["unsafe-no-fsync=false"]).is_ok());
    }

    #[test]
    fn malformed_requests_are_usage_errors() {
        for pairs in [
            &[][..],
            &["snapshot-count"],
            &["=1"],
            &["a b=1"],
            &["snapshot-count="],
            &["snapshot-count=many"],
            &["snapshot-count=1", "snapshot-count=2"],
            &["cors=$(id)"],
            &["cors=a\nb"],
        ] {
            assert!(set(pairs).unwrap_err().is_usage, "{pairs:?}");
        }
    }
}
