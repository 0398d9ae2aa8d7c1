use super::*;
use crate::host::settings::reader::{self, Sources};
use crate::host::settings::{ConfigKind, ConfigText, writer};

const ENV_FILE: &str = "/etc/default/etcd";
const CONFIG_FILE: &str = "/etc/etcd.yaml";

/// The configuration of a unit that reads its settings from this text.
fn read(path: &str, text: &str) -> ConfigState {
    let flags = if path == CONFIG_FILE { " --config-file /etc/etcd.yaml" } else { "" };
    let unit = format!("[Service]\nEnvironmentFile=-{ENV_FILE}\nExecStart=/usr/bin/etcd{flags}\n");
    reader::read(&Sources {
        inherited: "",
        wildcard: &|_| Vec::new(),
        unit: "etcd",
        machine: "etcd-1",
        version: None,
        parts: vec![ConfigText::new("/lib/systemd/system/etcd.service", ConfigKind::Unit, Some(unit))],
        resolved: "",
        file: &|asked, kind| ConfigText::new(asked, kind, (asked == path).then(|| text.to_owned())),
        volume: &|_| None,
    })
}

/// The file after the edits for a version. No further edits may be needed.
fn migrate_file(path: &str, text: &str, to: &str) -> Result<String, String> {
    let (config, to) = (read(path, text), to.parse().unwrap());
    let edits = writer::plan_edits("etcd", &config, &plan_for_version(&config, to)?).unwrap();
    let text = edits.first().map_or(text, |edit| &edit.after);
    assert_eq!(plan_for_version(&read(path, text), to), Ok(WantedSettings::default()), "{text}");
    Ok(text.to_owned())
}

/// The settings of an environment file after the edits. Both sides are `flag=value`, separated by spaces.
fn migrate_settings(settings: &str, to: &str) -> String {
    let pairs = settings.split(' ').filter_map(|setting| setting.split_once('='));
    let text: String = pairs.map(|(flag, value)| format!("{}={value}\n", env_var_name(flag))).collect();
    let config = read(ENV_FILE, &migrate_file(ENV_FILE, &text, to).unwrap());
    let settings: Vec<String> =
        config.settings.iter().map(|(key, setting)| format!("{key}={}", setting.value)).collect();
    settings.join(" ")
}

#[test]
fn unsupported_settings_are_renamed_or_removed() {
    for (to, before, after) in [
        ("3.5.35", "experimental-backend-bbolt-freelist-type=map", "backend-bbolt-freelist-type=map"),
        ("3.5.35", "debug=1 next-cluster-version-compatible=true", "log-level=debug"),
        ("3.6.16", "enable-v2=true experimental-initial-corrupt-check=true", "experimental-initial-corrupt-check=true"),
        ("3.7.3", "experimental-corrupt-check-time=1h experimental-enable-v2v3=/v2", "corrupt-check-time=1h"),
        (
            "3.7.3",
            "experimental-initial-corrupt-check=true feature-gates=CompactHashCheck=true",
            "feature-gates=CompactHashCheck=true,InitialCorruptCheck=true",
        ),
    ] {
        assert_eq!(migrate_settings(before, to), after, "{to}");
    }
}

#[test]
fn a_downgrade_writes_only_flags_of_the_older_version() {
    for (to, before, after) in [
        ("3.5.35", "max-learners=2 log-format=json warning-unary-request-duration=1s discovery-token=t", ""),
        ("3.5.35", "warning-apply-duration=1s", "experimental-warning-apply-duration=1s"),
        ("3.5.35", "feature-gates=InitialCorruptCheck=true", "experimental-initial-corrupt-check=true"),
        ("3.6.16", "feature-gates=FastLeaseKeepAlive=true,LeaseCheckpoint=true", "feature-gates=LeaseCheckpoint=true"),
        ("3.6.16", "feature-gates=PriorityRequest=true max-learners=2", "max-learners=2"),
    ] {
        assert_eq!(migrate_settings(before, to), after, "{to}");
    }
}

#[test]
fn client_certificates_stay_required_after_3_3() {
    assert_eq!(migrate_settings("ca-file=/ca", "3.3.25"), "ca-file=/ca");
    assert_eq!(
        migrate_settings("ca-file=/ca client-cert-auth=false peer-ca-file=/peer peer-trusted-ca-file=/peer", "3.4.23"),
        "client-cert-auth=true peer-client-cert-auth=true peer-trusted-ca-file=/peer trusted-ca-file=/ca"
    );
    let yaml = "client-transport-security:\n  cert-file: /crt\n  ca-file: /ca\nlog-output: stderr\n";
    assert_eq!(
        migrate_file(CONFIG_FILE, yaml, "3.4.23").unwrap(),
        "client-transport-security:\n  trusted-ca-file: '/ca'\n  client-cert-auth: true\n  cert-file: /crt\n  # ca-file: /ca\n\
         # log-output: stderr\nlog-outputs: [\"stderr\"]\n"
    );
    let only_key = migrate_file(CONFIG_FILE, "peer-transport-security:\n  ca-file: /ca\nname: a\n", "3.4.23").unwrap();
    let config = read(CONFIG_FILE, &only_key);
    assert_eq!(config.value("peer-transport-security.trusted-ca-file"), Some("/ca"), "{only_key}");
    assert_eq!(config.value("peer-transport-security.client-cert-auth"), Some("true"), "{only_key}");
}

#[test]
fn a_security_setting_without_an_equivalent_is_refused() {
    let reason = migrate_file(ENV_FILE, "ETCD_TRUSTED_CA_FILE=/b\nETCD_CA_FILE=/a\n", "3.4.23").unwrap_err();
    assert!(reason.starts_with("ca-file (/etc/default/etcd line 2) has no equivalent in etcd 3.4.23"), "{reason}");
    assert!(reason.contains("Append /a to /b"), "{reason}");
    let yaml = "peer-transport-security:\n  skip-client-san-verification: true\n";
    let reason = migrate_file(CONFIG_FILE, yaml, "3.5.35").unwrap_err();
    assert!(reason.contains("(/etc/etcd.yaml line 2) has no equivalent"), "{reason}");
}

#[test]
fn keys_of_the_configuration_file_keep_their_own_spelling() {
    let old = "experimental-snapshot-catch-up-entries: 100\n";
    assert_eq!(migrate_file(CONFIG_FILE, old, "3.7.3").unwrap(), format!("# {old}snapshot-catchup-entries: 100\n"));
    let new = "snapshot-catchup-entries: 100\n";
    assert_eq!(migrate_file(CONFIG_FILE, new, "3.5.35").unwrap(), format!("# {new}{old}"));
    let old = "experimental-peer-skip-client-san-verification: true\n";
    let new = "peer-transport-security:\n  skip-client-san-verification: true\n";
    assert_eq!(migrate_file(CONFIG_FILE, old, "3.7.3").unwrap(), format!("# {old}{new}"));
}

/// etcd ignores `client-cert-auth` at the top level of the file.
#[test]
fn tls_settings_are_written_to_their_section() {
    let set = [("client-cert-auth".to_owned(), "true".to_owned())].into();
    let wanted = WantedSettings { set, ..WantedSettings::default() };
    for (before, after) in [
        ("name: a\n", "name: a\nclient-transport-security:\n  client-cert-auth: true\n"),
        (
            "client-transport-security: {key-file: k}\n",
            "client-transport-security: {client-cert-auth: true, key-file: k}\n",
        ),
    ] {
        assert_eq!(writer::plan_edits("etcd", &read(CONFIG_FILE, before), &wanted).unwrap()[0].after, after);
        assert_eq!(writer::plan_edits("etcd", &read(CONFIG_FILE, after), &wanted), Ok(Vec::new()));
    }
}
