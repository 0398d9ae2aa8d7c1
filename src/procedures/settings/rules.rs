//! Validates a change against the installed version, the other settings and the database of a member.

use super::change::{Change, Rejection};
use super::member::{MODE, MemberChange, RETENTION};
use crate::base::hint::{Hint, etcdops};
use crate::base::size::format_bytes;
use crate::base::suggest::closest_match;
use crate::cluster::host::ServiceKind;
use crate::cluster::inventory::address::parse_url;
use crate::cluster::version::Version;
use crate::cluster::version::table::V3_7;
use crate::host::settings::flag_check::FlagReport;
use crate::host::settings::next_start::SharedPort;
use crate::host::settings::value::Kind;
use crate::host::settings::{ConfigState, Setting, SettingFrom, catalog, quota, renamed};

const HEARTBEAT: &str = "heartbeat-interval";
const ELECTION: &str = "election-timeout";
const METRICS_URLS: &str = "listen-metrics-urls";
const GATES: &str = "feature-gates";

type Checked = Result<(), Rejection>;

/// The arguments for the flag parser of the installed binary.
pub(super) fn flags(change: &Change) -> Vec<String> {
    change.values().map(|(name, value)| format!("--{name}={value}")).collect()
}

/// `report` is missing if the binary could not be run. Only settings in the catalog are accepted then.
pub(super) fn validate(member: &MemberChange<'_>, report: Option<&FlagReport>) -> Checked {
    member.edits()?;
    let Some(version) = report.map(|report| report.version).or_else(|| member.version()) else {
        return Err(Rejection::new(format!("the etcd version of {} is unknown", member.host), etcdops("health")));
    };
    for (name, value) in member.change.values() {
        is_supported(member, name, value, version, report)?;
        has_one_spelling(member, name)?;
    }
    fits_config_file(member)?;
    timeouts(member)?;
    compaction(member)?;
    above_database(member)?;
    metrics_listener(member)?;
    dependencies(member, version)
}

pub(super) fn unknown_name(name: &str) -> Rejection {
    let near = closest_match(name, catalog::ALL.iter().map(|known| known.name));
    let hint = match near {
        Some(near) => Hint::text(format!("did you mean `{near}`?")),
        None => etcdops("settings").arg("--all").into(),
    };
    Rejection::new(format!("unknown setting `{name}`"), hint)
}

fn is_supported(
    member: &MemberChange<'_>,
    name: &str,
    value: &str,
    version: Version,
    report: Option<&FlagReport>,
) -> Checked {
    let known = catalog::find(name);
    let rejected = report.and_then(|report| report.rejected.get(&format!("--{name}={value}")));
    let installed = format!("etcd {version} on {}", member.host);
    match (known, rejected) {
        (None, _) if rejected.is_some() || report.is_none() => Err(unknown_name(name)),
        (Some(known), _) if !known.is_in(version) => {
            let hint = match translated(name, value, version) {
                Some((name, value)) => {
                    Hint::when("for this version, use", etcdops("settings set").arg(format!("{name}={value}")))
                }
                None => Hint::when("to list the settings of this version", etcdops("settings").arg("--all")),
            };
            Err(Rejection::new(format!("{installed} does not support {name}"), hint))
        }
        (_, Some(reason)) => {
            Err(Rejection { reason: format!("{installed} rejects {name}: {reason}"), hint: None, is_usage: false })
        }
        _ => Ok(()),
    }
}

/// The setting that replaces this one in a version.
fn translated(name: &str, value: &str, version: Version) -> Option<(String, String)> {
    let setting = Setting { value: value.to_owned(), from: SettingFrom::Flag };
    let alone = ConfigState { settings: [(name.to_owned(), setting)].into(), ..ConfigState::default() };
    let replacements = renamed::plan_for_version(&alone, version).ok()?.set;
    replacements.into_iter().find(|(name, _)| catalog::find(name).is_some_and(|known| known.is_in(version)))
}

/// etcd 3.6 does not start with both an experimental flag and its replacement.
fn has_one_spelling(member: &MemberChange<'_>, name: &str) -> Checked {
    for old in catalog::ALL.iter().map(|known| known.name).filter(|old| old.starts_with("experimental-")) {
        let replaced = member.next(old).and_then(|value| translated(old, &value, V3_7));
        let Some((new, gate)) = replaced.filter(|(new, _)| name == old || name == new) else { continue };
        let gate = gate.split('=').next().unwrap_or_default();
        let has_gate = |gates: &str| gates.split(',').any(|one| one.split('=').next().map(str::trim) == Some(gate));
        if member.next(&new).is_some_and(|value| new != GATES || has_gate(&value)) {
            let other = if name == old { new.as_str() } else { old };
            return Err(Rejection::new(
                format!("etcd on {} does not start with both {old} and {new}", member.host),
                Hint::when("first run", etcdops("settings unset").arg(other)),
            ));
        }
    }
    Ok(())
}

fn fits_config_file(member: &MemberChange<'_>) -> Checked {
    let Some(path) = member.config.value("config-file") else { return Ok(()) };
    let text = member.config.text(path).unwrap_or_default();
    let is_unsupported = |(name, value): &(&String, &Option<String>)| match value {
        Some(_) => catalog::find(name).is_none() || catalog::NOT_IN_FILE.contains(&name.as_str()),
        // The reader does not report YAML sequences, so the writer would not remove them.
        None => catalog::kind_of(name) == Kind::List && text.lines().any(|line| line.starts_with(name.as_str())),
    };
    match member.change.0.iter().find(is_unsupported) {
        Some((name, _)) => Err(Rejection::new(
            format!("changing {name} in a configuration file is not supported ({path} on {})", member.host),
            Hint::repair("edit the file on one host at a time").and_run(etcdops("restart").placeholder("HOST")),
        )),
        None => Ok(()),
    }
}

fn timeouts(member: &MemberChange<'_>) -> Checked {
    if !member.change.has(HEARTBEAT) && !member.change.has(ELECTION) {
        return Ok(());
    }

    let number = |value: Option<String>, default: u64| value.and_then(|value| value.parse().ok()).unwrap_or(default);
    let heartbeat = number(member.next(HEARTBEAT), 100);
    let election = number(member.next(ELECTION), 1000);
    let present = number(member.configured(HEARTBEAT), 100);

    let (reason, hint) = if election > 50_000 {
        (
            format!("{ELECTION} ({election} ms) exceeds etcd's limit of 50000 ms"),
            Hint::text(format!("lower {ELECTION}")),
        )
    } else if election < heartbeat.saturating_mul(5) {
        (
            format!("{ELECTION} ({election} ms) must be at least 5 times {HEARTBEAT} ({heartbeat} ms)"),
            suggest_setting_both([format!("{HEARTBEAT}=250"), format!("{ELECTION}=2500")]),
        )
    } else if election < present.saturating_mul(2) {
        (
            format!("{ELECTION} ({election} ms) is too short while the leader sends a heartbeat every {present} ms"),
            Hint::when("first run", etcdops("settings set").arg(format!("{HEARTBEAT}={heartbeat}"))),
        )
    } else {
        return Ok(());
    };
    Err(Rejection::new(reason, hint))
}

fn suggest_setting_both(assignments: [String; 2]) -> Hint {
    Hint::when("set both together, such as", etcdops("settings set").args(assignments))
}

/// The mode decides whether the retention counts time or revisions.
fn compaction(member: &MemberChange<'_>) -> Checked {
    let is_changed = member.change.has(MODE) || member.change.has(RETENTION);
    let Some(retention) = member.next(RETENTION).filter(|retention| is_changed && retention != "0") else {
        return Ok(());
    };
    let by_revision = |mode: Option<String>| mode.as_deref() == Some("revision");
    let was = by_revision(member.configured(MODE));
    let will_be = by_revision(member.next(MODE));
    let reason = if will_be && retention.parse::<u64>().is_err() {
        format!("{MODE}=revision needs a number of revisions, but {RETENTION} is {retention}")
    } else if was != will_be && !member.change.has(RETENTION) {
        format!("changing {MODE} changes the meaning of {RETENTION}={retention} on {}", member.host)
    } else {
        return Ok(());
    };
    Err(Rejection::new(reason, suggest_setting_both([format!("{MODE}=periodic"), format!("{RETENTION}=1h")])))
}

fn above_database(member: &MemberChange<'_>) -> Checked {
    let quota = quota::parse_effective_quota(member.next(quota::SETTING).as_deref());
    let size = member.status.and_then(|status| status.db_size);
    match size.filter(|size| member.change.has(quota::SETTING) && *size >= quota) {
        Some(size) => Err(Rejection::new(
            format!(
                "the database of {} has {}, so a quota of {} would block all writes",
                member.host,
                format_bytes(size),
                format_bytes(quota)
            ),
            Hint::when("choose a larger quota, or shrink the database first", etcdops("defrag").arg("--compact")),
        )),
        None => Ok(()),
    }
}

fn metrics_listener(member: &MemberChange<'_>) -> Checked {
    if !member.change.has(METRICS_URLS) {
        return Ok(());
    }
    let next = member.next(METRICS_URLS);
    let value = |key: &str| if key == METRICS_URLS { next.as_deref() } else { member.config.value(key) };
    if let Some(shared) = SharedPort::find(value) {
        return Err(Rejection::new(format!("{}: {shared}", member.host), "choose another port"));
    }
    // kubelet probes the first of these URLs, and kills etcd minutes later if the probe fails.
    let present = member.configured(METRICS_URLS).filter(|_| member.service.kind == ServiceKind::StaticPod);
    let Some(probed) = present.as_deref().and_then(|urls| parse_url(urls.split(',').next()?)) else { return Ok(()) };
    let is_kept = next.as_deref().unwrap_or_default().split(',').filter_map(parse_url).any(|url| {
        let covers = [probed.host.as_str(), "0.0.0.0", "::"].contains(&url.host.as_str());
        covers && url.port == probed.port && url.is_https == probed.is_https
    });
    if is_kept {
        return Ok(());
    }
    Err(Rejection::new(
        format!("kubelet on {} probes etcd at {}", member.host, probed.url()),
        format!("keep that address in {METRICS_URLS}, or use 0.0.0.0 with the same port"),
    ))
}

/// Settings that are valid only with certain values of others.
fn dependencies(member: &MemberChange<'_>, version: Version) -> Checked {
    const CHECKPOINT: &str = "experimental-enable-lease-checkpoint";
    const PERSIST: &str = "experimental-enable-lease-checkpoint-persist";

    let is = |name: &str, value: &str| member.next(name).as_deref() == Some(value);
    let has = |name: &str| member.next(name).is_some();
    let gate = |gate: &str| member.next(GATES).is_some_and(|gates| gates.contains(&format!("{gate}=true")));
    let persists = is(PERSIST, "true") || gate("LeaseCheckpointPersist");
    let lacks_ca = |prefix: &str| {
        let has_ca = has(&format!("{prefix}trusted-ca-file")) || has(&format!("{prefix}ca-file"));
        is(&format!("{prefix}client-cert-auth"), "true") && !has_ca
    };

    let rules: [(&[&str], bool, &str); 6] = [
        (
            &[PERSIST, CHECKPOINT, GATES],
            persists && !is(CHECKPOINT, "true") && !gate("LeaseCheckpoint"),
            "persistent lease checkpoints need lease checkpoints to be enabled",
        ),
        (&["client-cert-auth"], lacks_ca(""), "client-cert-auth needs trusted-ca-file"),
        (&["peer-client-cert-auth"], lacks_ca("peer-"), "peer-client-cert-auth needs peer-trusted-ca-file"),
        (
            &["tls-min-version", "tls-max-version"],
            is("tls-min-version", "TLS1.3") && is("tls-max-version", "TLS1.2"),
            "tls-min-version is above tls-max-version",
        ),
        (
            &["tls-min-version", "cipher-suites"],
            is("tls-min-version", "TLS1.3") && has("cipher-suites"),
            "cipher-suites cannot be combined with tls-min-version=TLS1.3",
        ),
        (&["logger"], is("logger", "capnslog") && !version.has_capnslog(), "logger=capnslog was removed in etcd 3.5"),
    ];

    for (names, is_broken, reason) in rules {
        if is_broken && names.iter().any(|name| member.change.has(name)) {
            let hint = match names {
                ["client-cert-auth"] => etcdops("certs enable").arg("--client-certs"),
                ["peer-client-cert-auth"] => etcdops("certs enable"),
                _ => etcdops("settings").arg("--all"),
            };
            return Err(Rejection::new(format!("{}: {reason}", member.host), hint));
        }
    }
    Ok(())
}
