//! The automatic revert on a host: the values for `lease.sh`.

use std::collections::BTreeMap;

use super::ScriptVariables;
use super::frame::encode_base64;
use super::shell::{Feed, Scripts};
use crate::base::quote::quote;
use crate::cluster::inventory::address::resolve_host_loopback;
use crate::host::service::ServiceState;
use crate::host::service::log_level::configured_legacy_level;
use crate::host::settings::Setting;
use crate::host::settings::tls::{TlsSide, find_tls_file, is_identified_by_key};
use crate::op::ArmRevertTimer;
use crate::op::host::script::{EntryPoint, Script};

/// etcd's settings for the CA, the certificate and its key; those for peers begin with `peer-`.
const FILES: [&str; 3] = ["trusted-ca-file", "cert-file", "key-file"];
/// The flags of curl and etcdctl for these files.
const FLAGS: [&str; 3] = ["--cacert", "--cert", "--key"];
/// curl's flags for a certificate without a CA: it accepts only the keys that were seen when the timer was armed. `-k` turns
/// off all other checks, but not this one.
const BY_KEY: &str = r#"-k --pinnedpubkey "$keys""#;
/// The flags of `openssl s_client` for these files.
const OPENSSL_FLAGS: [&str; 3] = ["-CAfile", "-cert", "-key"];

/// The shell variables of `op_arm_lease`.
pub(super) fn list_variables(
    scripts: Scripts<'_>,
    service: &ServiceState,
    timer: &ArmRevertTimer,
) -> Result<ScriptVariables, String> {
    let version = service.software.version.ok_or("the version of etcd on this host is not known")?;
    let by_restart = version.log_level_needs_restart();

    let settings = &service.settings;
    let host = scripts.host;
    let own_client = find_first_url(settings, "advertise-client-urls")
        .or_else(|| host.client_url.as_deref().map(resolve_host_loopback));
    let own_peer = find_first_url(settings, "initial-advertise-peer-urls").or_else(|| host.peer_url.clone());
    let own_client = own_client.ok_or("it is not known under which client URL this member is reached")?;
    let own_peer = match own_peer {
        Some(url) => url,
        None if by_restart => return Err("it is not known under which peer URL this member is reached".to_owned()),
        None => String::new(),
    };

    let method = if by_restart { "restart" } else { "put" };
    let by_key =
        is_identified_by_key(settings, TlsSide::Client) || by_restart && is_identified_by_key(settings, TlsSide::Peer);
    if by_key && !service.software.utilities.iter().any(|program| program == "curl") {
        return Err("curl is missing, and only curl can recognise etcd by the key of its certificate".to_owned());
    }
    let curl_substitute = match (by_restart, own_client.starts_with("https:")) {
        (true, _) => service.tool_command("etcdctl"),
        (false, true) => "openssl",
        (false, false) => "bash",
    };

    let tls = |side, flags| format_tls_flags(settings, side, flags);
    let revert_timer = Script::new(EntryPoint::RevertTimer)
        .with("way", method)
        .with("name", &timer.name)
        .with("turn", timer.turn.0.as_secs())
        .with("round", timer.round.0.as_secs())
        .with("own_client", own_client)
        .with("own_peer", own_peer)
        .with("etcdctl", service.tool_command("etcdctl"))
        .flag("by_key", by_key)
        .with("client_tls", tls(TlsSide::Client, FLAGS))
        .with("openssl_client_tls", tls(TlsSide::Client, OPENSSL_FLAGS))
        .with("peer_tls", tls(TlsSide::Peer, FLAGS))
        .with("openssl_peer_tls", tls(TlsSide::Peer, OPENSSL_FLAGS))
        // The configured level: the present level of a running member cannot be read.
        .with("level", configured_legacy_level(service));

    let script = scripts.build_step(&revert_timer, Feed::Lifeline)?.text;
    Ok(vec![
        ("way", method.to_owned()),
        ("instead", curl_substitute.to_owned()),
        ("lease_script", encode_base64(script.as_bytes())),
    ])
}

fn find_first_url(settings: &BTreeMap<String, Setting>, key: &str) -> Option<String> {
    let urls = &settings.get(key)?.value;
    let url = urls.split(',').next()?.trim().trim_end_matches('/');
    (!url.is_empty()).then(|| url.to_owned())
}

/// The flags of curl, etcdctl or openssl with the files that etcd uses, quoted for a shell
/// that reads them twice. Without a CA curl compares keys instead.
fn format_tls_flags(settings: &BTreeMap<String, Setting>, side: TlsSide, flags: [&str; 3]) -> String {
    let by_key = is_identified_by_key(settings, side);
    let files = std::iter::zip(flags, FILES).filter(|(_, file)| !by_key || *file != FILES[0]);
    let files =
        files.filter_map(|(flag, file)| Some(format!("{flag} {}", quote(find_tls_file(settings, side, file)?))));
    let key = (by_key && flags == FLAGS).then(|| BY_KEY.to_owned());
    files.chain(key).collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::super::frame::decode_base64;
    use super::*;
    use crate::base::duration::Span;
    use crate::cluster::host::Host;
    use crate::cluster::version::Version;
    use crate::host::service::SoftwareState;
    use crate::host::settings::SettingFrom;

    fn service_state(version: Version) -> ServiceState {
        let setting = |value: &str| Setting { value: value.to_owned(), from: SettingFrom::Process };
        ServiceState {
            software: SoftwareState { version: Some(version), ..SoftwareState::default() },
            settings: BTreeMap::from([
                ("advertise-client-urls".to_owned(), setting("https://a:2379/")),
                ("initial-advertise-peer-urls".to_owned(), setting("https://a:2380")),
                ("trusted-ca-file".to_owned(), setting("/etc/etcd/ca file.pem")),
            ]),
            ..ServiceState::default()
        }
    }

    fn revert_timer_values(service: &ServiceState) -> Result<ScriptVariables, String> {
        let host = Host::named("h");
        let scripts = Scripts { host: &host, cluster: "c" };
        let timer = ArmRevertTimer {
            name: "debug-log".to_owned(),
            after: Span::seconds(60),
            turn: Span::seconds(0),
            round: Span::seconds(15),
        };
        list_variables(scripts, service, &timer)
    }

    #[test]
    fn revert_method_depends_on_the_version() {
        for (version, method) in [(Version::new(3, 4, 23), "put"), (Version::new(3, 5, 0), "restart")] {
            let values = revert_timer_values(&service_state(version)).unwrap();
            assert_eq!(values[0], ("way", method.to_owned()));
        }
        assert!(revert_timer_values(&ServiceState::default()).is_err());
    }

    #[test]
    fn the_log_level_is_reverted_to_the_configured_one() {
        for (key, value, level) in [("debug", "true", "DEBUG"), ("log-level", "warn", "WARNING"), ("x", "y", "INFO")] {
            let mut service = service_state(Version::new(3, 4, 23));
            let setting =
                Setting { value: value.to_owned(), from: SettingFrom::EnvFile("/etc/default/etcd".to_owned()) };
            service.settings.insert(key.to_owned(), setting);
            let values = revert_timer_values(&service).unwrap();
            let script = decode_base64(values[2].1.as_bytes()).unwrap();
            let script = String::from_utf8(script).unwrap();
            assert!(script.contains(&format!("level={level}\n")), "{script}");
        }
    }

    #[test]
    fn only_known_keys_are_accepted_without_a_ca() {
        let mut service = service_state(Version::new(3, 5, 0));
        let ca = service.settings.remove("trusted-ca-file").unwrap();
        assert_eq!(format_tls_flags(&service.settings, TlsSide::Client, FLAGS), "", "no TLS at all");
        service.settings.insert("cert-file".to_owned(), ca.clone());
        let by_key = format!("--cert '/etc/etcd/ca file.pem' {BY_KEY}");
        assert_eq!(format_tls_flags(&service.settings, TlsSide::Client, FLAGS), by_key);
        assert!(revert_timer_values(&service).is_err(), "only curl compares keys");
        service.software.utilities = vec!["curl".to_owned()];
        assert!(revert_timer_values(&service).is_ok());
        service.settings.insert("trusted-ca-file".to_owned(), ca);
        assert!(!format_tls_flags(&service.settings, TlsSide::Client, FLAGS).contains("-k"));
    }

    #[test]
    fn paths_with_spaces_stay_one_word() {
        let service = service_state(Version::new(3, 5, 0));
        assert_eq!(format_tls_flags(&service.settings, TlsSide::Client, FLAGS), "--cacert '/etc/etcd/ca file.pem'");
    }
}
