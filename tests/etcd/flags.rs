//! Compares the table of renamed settings with the flag parser of every etcd version in the lab.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::process::Command;

use etcdops::cluster::version::Version;
use etcdops::host::settings::flag_check::FlagReport;
use etcdops::host::settings::writer::WantedSettings;
use etcdops::host::settings::{ConfigState, Setting, SettingFrom, file_keys, renamed};
use etcdops::op::host::check_flags;

use crate::support::etcd::{DEFAULT_VERSION, binary_dir};

/// Flags that no `--help` lists.
const HIDDEN: [&str; 1] = ["--next-cluster-version-compatible"];

/// Words in the names of security settings.
const SECURITY_WORDS: [&str; 9] = ["acl", "auth", "ca", "cacert", "cert", "crl", "key", "san", "tls"];

struct Etcd {
    version: Version,
    path: String,
}

#[expect(clippy::disallowed_methods, reason = "tests start programs themselves")]
fn output_of(script: &str) -> String {
    String::from_utf8(Command::new("sh").args(["-c", script]).output().unwrap().stdout).unwrap()
}

impl Etcd {
    /// All versions, the oldest first.
    fn all() -> Vec<Self> {
        let read = |directory: &Path| {
            let version = directory.file_name()?.to_str()?.parse().ok()?;
            Some(Self { version, path: directory.join("etcd").display().to_string() })
        };
        let directories = binary_dir(DEFAULT_VERSION).parent().unwrap().read_dir().unwrap();
        let mut all: Vec<Self> = directories.filter_map(|entry| read(&entry.unwrap().path())).collect();
        all.sort_by_key(|etcd| etcd.version);
        let series: BTreeSet<u16> = all.iter().map(|etcd| etcd.version.minor).collect();
        assert!(series.is_superset(&(3..=7).collect()), "`tests/setup test` fetches etcd 3.3 to 3.7, found {series:?}");
        all
    }

    /// The flags and feature gates in `--help`.
    fn documented(&self) -> Vec<String> {
        let help = output_of(&format!("{} --help 2>&1", self.path));
        let flag = |word: &str| match word.strip_suffix("=true|false") {
            Some(gate) => Some(format!("--feature-gates={gate}=true")),
            None => (word.starts_with("--") && !word.contains(['=', '\''])).then(|| word.to_owned()),
        };
        help.lines().filter_map(|line| flag(line.split_whitespace().next()?)).collect()
    }

    fn accepted(&self, flags: &BTreeSet<String>) -> BTreeSet<String> {
        let flags: Vec<String> = flags.iter().cloned().collect();
        let report = FlagReport::parse(&output_of(&check_flags::local_command(&self.path, &flags))).unwrap();
        assert_eq!(report.version, self.version);
        flags.into_iter().filter(|flag| !report.rejected.contains_key(flag)).collect()
    }

    /// The keys that the binary's structs can read from a configuration file.
    fn file_keys(&self) -> BTreeSet<String> {
        let tags = output_of(&format!("LC_ALL=C grep -aoE 'json:\"[a-z0-9-]+' {}", self.path));
        tags.lines().filter_map(|tag| tag.split('"').nth(1)).map(str::to_owned).collect()
    }
}

/// The table's changes for a host that has only this flag.
fn changes(flag: &str, to: Version) -> WantedSettings {
    let flag = flag.trim_start_matches('-');
    let (key, value) = flag.split_once('=').unwrap_or((flag, "true"));
    let setting = Setting { value: value.to_owned(), from: SettingFrom::Flag };
    let config = ConfigState { settings: [(key.to_owned(), setting)].into(), ..ConfigState::default() };
    renamed::plan_for_version(&config, to).unwrap()
}

/// The differences between the table and the binaries for one flag of the previous version.
fn mistakes(flag: &str, to: Version, accepted: &BTreeSet<String>, keys: &BTreeSet<String>) -> Vec<String> {
    let wanted = changes(flag, to);
    let mut found = Vec::new();
    match (accepted.contains(flag), wanted == WantedSettings::default()) {
        (true, false) => found.push("is supported, but the table changes it".to_owned()),
        (false, true) => found.push("is not supported, and the table keeps it".to_owned()),
        _ => {}
    }
    for (name, value) in &wanted.set {
        let new = if name == "feature-gates" { format!("--{name}={value}") } else { format!("--{name}") };
        if !accepted.contains(&new) {
            found.push(format!("becomes {new}, which is not supported"));
        }
        // The table refuses the one flag that has no key.
        let key = file_keys::key_of(name);
        if !keys.contains(key.rsplit('.').next().unwrap()) && name != "experimental-peer-skip-client-san-verification" {
            found.push(format!("becomes the key {key}, which is not read"));
        }
    }
    // The TLS settings of discovery belong to a client that runs only at bootstrap.
    let is_security = flag.split('-').any(|word| SECURITY_WORDS.contains(&word)) && !flag.starts_with("--discovery-");
    if is_security && !wanted.without.is_empty() && wanted.set.is_empty() {
        found.push("is a security setting, and the table drops it".to_owned());
    }
    found.into_iter().map(|mistake| format!("to {to}: {flag} {mistake}")).collect()
}

#[test]
fn the_table_agrees_with_every_etcd_version() {
    let all = Etcd::all();
    let candidates: BTreeSet<String> = all.iter().flat_map(Etcd::documented).chain(HIDDEN.map(str::to_owned)).collect();
    let accepted: BTreeMap<Version, BTreeSet<String>> =
        all.iter().map(|etcd| (etcd.version, etcd.accepted(&candidates))).collect();
    let mut found = BTreeSet::new();
    for to in &all {
        assert!(accepted[&to.version].len() > 50, "{}: {:?}", to.version, accepted[&to.version]);
        let keys = to.file_keys();
        // Downgrades end at 3.5.
        let is_step =
            |from: Version| from.minor.abs_diff(to.version.minor) <= 1 && (from <= to.version || to.version.minor >= 5);
        for from in all.iter().filter(|from| is_step(from.version)) {
            let flags = accepted[&from.version].iter();
            found.extend(flags.flat_map(|flag| mistakes(flag, to.version, &accepted[&to.version], &keys)));
        }
    }
    assert!(found.is_empty(), "{found:#?}");
}

#[test]
fn flag_support_comes_from_the_parser_and_not_the_help_text() {
    let accepts = |version: &str, flag: &str| {
        let etcd =
            Etcd { version: version.parse().unwrap(), path: binary_dir(version).join("etcd").display().to_string() };
        let is_accepted = !etcd.accepted(&[flag.to_owned()].into()).is_empty();
        (etcd.documented().iter().any(|listed| listed == flag), is_accepted)
    };
    assert_eq!(accepts("3.7.3", "--discovery"), (true, false));
    assert_eq!(accepts("3.4.23", "--log-output"), (false, true));
    assert_eq!(accepts("3.6.16", "--heartbeat-interval=soon"), (false, false));
    assert_eq!(accepts("3.6.16", "--version=false"), (false, true), "etcd must exit without starting");
}
