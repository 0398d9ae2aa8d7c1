//! Finds settings that differ between members, so that a request succeeds on one member and fails on another.

use std::collections::BTreeMap;

use super::next_start::UnitOnHost;
use crate::base::hint::{Hint, etcdops};
use crate::base::humanize::and_list;
use crate::cluster::observed::Observed;
use crate::cluster::version::Version;
use crate::findings::CheckResult;
use crate::findings::problem::{Code, warning};
use crate::host::service::ServiceState;
use crate::host::settings::catalog;
use crate::procedures::settings::effective::{self, Inspected};

/// The settings that clients notice.
const COMPARED: [&str; 9] = [
    "enable-v2",
    "quota-backend-bytes",
    "max-request-bytes",
    "max-txn-ops",
    "client-cert-auth",
    "auto-compaction-mode",
    "auto-compaction-retention",
    "auth-token",
    "auth-token-ttl",
];

/// One result for each setting that differs between the running members.
pub(super) fn check(observed: &Observed, units: &[&UnitOnHost]) -> Vec<CheckResult> {
    let is_known = |service: &ServiceState| {
        service.is_active()
            && service.process.read_error.is_none()
            && service.unreadable.is_none()
            && service.changes.overrides.is_empty()
    };
    let members = units.iter().filter_map(|(host, service)| {
        let version = Some(observed.on_host(host)?.version?);
        is_known(service).then_some(Inspected { host, service, version })
    });
    let members: Vec<_> = members.collect();

    // An upgrade changes settings and defaults one member at a time.
    let mut versions = members.iter().filter_map(|member| member.version);
    let Some(version) = versions.next() else { return Vec::new() };
    if versions.any(|other| other.series() != version.series()) {
        return Vec::new();
    }

    let db_size = observed.members.iter().filter_map(|state| state.db_size).max().unwrap_or(0);
    COMPARED.into_iter().filter_map(|name| check_setting(name, &members, version, db_size)).collect()
}

/// Returns a failed result if the setting differs between the members.
fn check_setting(name: &str, members: &[Inspected<'_>], version: Version, db_size: u64) -> Option<CheckResult> {
    let known = catalog::find(name).filter(|known| known.is_in(version))?;
    let setting = effective::setting(name.to_owned(), members);
    if !setting.differs {
        return None;
    }

    let mut hosts_by_value: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for member in &setting.members {
        hosts_by_value.entry(member.canonical.as_deref()?).or_default().push(&member.host);
    }

    let values =
        hosts_by_value.iter().map(|(value, hosts)| format!("{} on {}", known.kind.display(value), and_list(hosts)));
    let problem = warning(
        Code::SettingsDiffer,
        format!("The setting {name} differs between members: {}.", values.collect::<Vec<_>>().join(", ")),
        advice(name, members, db_size)
            .unwrap_or_else(|| Hint::when("To compare the values", etcdops("settings").arg(name))),
    );
    Some(CheckResult::failed(members.iter().map(|member| member.host.to_owned()).collect(), problem))
}

/// The command that gives all members the preferred value.
fn advice(name: &str, members: &[Inspected<'_>], db_size: u64) -> Option<Hint> {
    // The canonical value of a token lacks the paths of its keys.
    let best = effective::preferred(name, members, db_size).filter(|_| name != "auth-token")?;
    let value_of = |name: &str| effective::setting(name.to_owned(), &[best]).members.pop()?.canonical;
    let mut command = etcdops("settings set");
    for name in effective::group_of(name) {
        if effective::setting(name.to_owned(), members).differs {
            let kind = catalog::kind_of(name);
            let value = value_of(name).filter(|value| kind.parse(value).is_ok())?;
            command = command.arg(format!("{name}={}", kind.format_for_command(&value)));
        }
    }
    Some(Hint::when(format!("To use {} on all members", catalog::kind_of(name).display(&value_of(name)?)), command))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::observed::MemberState;
    use crate::findings::Report;
    use crate::host::service::{ActiveState, UnitState};
    use crate::host::settings::{Setting, SettingFrom};
    use crate::observe::sample;

    /// The hints for members with these flags and a database of 3 MiB.
    fn hints(flags: [&str; 3]) -> Vec<String> {
        let (mut observed, mut units) = (Observed::default(), Vec::new());
        for (number, flags) in (1..).zip(flags) {
            let host = format!("etcd-{number}");
            observed.members.push(MemberState {
                member: Some(sample::member(number)),
                host: Some(host.clone()),
                version: Some(Version::new(3, 6, 5)),
                db_size: Some(3 << 20),
                ..MemberState::unreachable("")
            });
            let pairs = flags.split(' ').filter_map(|flag| flag.split_once('='));
            let settings = pairs
                .map(|(name, value)| (name.to_owned(), Setting { value: value.to_owned(), from: SettingFrom::Flag }));
            units.push((
                host,
                ServiceState {
                    unit: UnitState { active: ActiveState::Active, ..UnitState::default() },
                    settings: settings.collect(),
                    ..ServiceState::default()
                },
            ));
        }
        let report = Report { results: check(&observed, &units.iter().collect::<Vec<_>>()), ..Report::default() };
        report.problems().map(|problem| problem.hint.to_string().replace('\'', "")).collect()
    }

    #[test]
    fn equivalent_values_do_not_differ() {
        for flags in [
            ["auto-compaction-retention=60m", "auto-compaction-retention=1h", "auto-compaction-retention=1"],
            ["quota-backend-bytes=0", "quota-backend-bytes=0x80000000", ""],
            ["auth-token=jwt,priv-key=/a", "auth-token=jwt,priv-key=/b", "auth-token=jwt,priv-key=/a enable-v2=true"],
        ] {
            assert_eq!(hints(flags), Vec::<String>::new(), "{flags:?}");
        }
    }

    #[test]
    fn advice_prefers_an_explicit_value_that_allows_writes() {
        let by_revision = "auto-compaction-mode=revision auto-compaction-retention=500";
        for (flags, shown, set) in [
            ("quota-backend-bytes=4294967296", "4 GiB", "quota-backend-bytes=4GiB"),
            ("quota-backend-bytes=8000000000", "7.5 GiB", "quota-backend-bytes=8000000000"),
            ("quota-backend-bytes=2097152", "2 GiB", "quota-backend-bytes=2GiB"),
            ("auto-compaction-retention=1", "1h", "auto-compaction-retention=1h"),
            (by_revision, "revision", by_revision),
        ] {
            assert_eq!(hints(["", flags, ""])[0], format!("To use {shown} on all members: etcdops settings set {set}"));
        }
    }
}
