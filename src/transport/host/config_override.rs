//! The values with which a host writes an override.

use std::collections::BTreeMap;

use super::Values;
use super::frame::encode_base64;
use crate::cluster::host::Host;
use crate::config::overriding::draft;
use crate::op::host::{ServiceSeen, override_conflict};
use crate::service::override_target;

/// The shell variables of `op_override`.
pub(super) fn values(
    host: &Host,
    seen: &ServiceSeen,
    name: &str,
    settings: &BTreeMap<String, String>,
) -> Result<Values, String> {
    if let Some(why) = override_conflict(&seen.overrides, name) {
        return Err(why);
    }
    let to = override_target(host, name);
    let draft = draft(&seen.config, to, settings)?;
    let encoded = |text: &str| encode_base64(text.as_bytes());
    let lines: Vec<String> = settings.iter().map(|(key, value)| format!("{key}={value}")).collect();
    let mut variables = vec![
        ("env", encoded(&draft.env_text(to))),
        ("exec", encoded(&draft.drop_in_text(to))),
        ("settings", lines.join("\n")),
    ];
    let (original, copy) = draft.config.unwrap_or_default();
    variables.extend([("original", original), ("copy", encoded(&copy))]);
    Ok(variables)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::super::frame::decode_base64;
    use super::*;
    use crate::config::{ConfigSeen, Setting, SettingFrom};

    #[test]
    fn an_override_that_would_be_overruled_is_refused() {
        let flag = |value: &str| Setting { value: value.to_owned(), from: SettingFrom::Flag };
        let settings = [("log-level", "debug"), ("heartbeat-interval", "100")];
        let config = ConfigSeen {
            command: Some("/usr/bin/etcd --log-level=debug --heartbeat-interval=100".to_owned()),
            settings: settings.map(|(key, value)| (key.to_owned(), flag(value))).into(),
            ..ConfigSeen::default()
        };
        let beside = |there: &str, name: &str| {
            let level = BTreeMap::from([("log-level".to_owned(), "debug".to_owned())]);
            let seen = ServiceSeen {
                overrides: BTreeMap::from([(there.to_owned(), level)]),
                config: Arc::new(config.clone()),
                ..ServiceSeen::default()
            };
            let wanted = BTreeMap::from([("heartbeat-interval".to_owned(), "10".to_owned())]);
            values(&Host::named("h"), &seen, name, &wanted)
        };
        let forced = beside("debug-log", "force-new-cluster").unwrap();
        let text = String::from_utf8(decode_base64(forced[1].1.as_bytes()).unwrap()).unwrap();
        assert!(
            text.ends_with("ExecStart=\nExecStart=/usr/bin/etcd --log-level=debug --heartbeat-interval=10\n"),
            "{text}"
        );
        let why = beside("force-new-cluster", "debug-log").unwrap_err();
        assert!(why.contains("`force-new-cluster` is in place"), "{why}");
    }
}
