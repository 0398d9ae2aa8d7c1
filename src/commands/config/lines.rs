//! The lines that correct the hosts of an inventory.

use serde_json::{Map, Value};

use crate::base::yaml::edit::pointer;
use crate::base::yaml::line::format_inline;

/// The hosts of a cluster, as its file has them.
pub(super) struct WrittenHosts(Map<String, Value>);

impl WrittenHosts {
    pub(super) fn read(file: Option<&String>, cluster: &str) -> Self {
        Self::of(&file.and_then(|file| std::fs::read_to_string(file).ok()).unwrap_or_default(), cluster)
    }

    fn of(text: &str, cluster: &str) -> Self {
        let mut document: Value = serde_yaml::from_str(text).unwrap_or_default();
        match document.pointer_mut(&pointer(["clusters", cluster, "hosts"])).map(Value::take) {
            Some(Value::Object(hosts)) => Self(hosts),
            _ => Self(Map::new()),
        }
    }

    /// The line with the host's other keys: it can take the place of the present one. `None`: the file does not have the host.
    pub(super) fn completed(&self, line: &str) -> Option<String> {
        let corrected: Map<String, Value> = serde_yaml::from_str(line).ok()?;
        let (host, Value::Object(keys)) = corrected.into_iter().next()? else { return None };

        let mut merged = self.0.get(&host)?.as_object().cloned().unwrap_or_default();
        for (key, value) in keys {
            match (merged.get(&key).cloned(), value) {
                // `service: {kind: …, unit: …}`
                (Some(Value::Object(mut parts)), Value::Object(new)) => {
                    // A container excludes the keys of a unit, and the reverse.
                    if parts.contains_key("container") != new.contains_key("container") {
                        parts.clear();
                    }
                    parts.extend(new);
                    merged.insert(key, Value::Object(parts));
                }
                // `ssh: {user: …, destination: …}`
                (Some(Value::Object(mut parts)), Value::String(new)) => {
                    parts.insert("destination".to_owned(), new.into());
                    merged.insert(key, Value::Object(parts));
                }
                // `ssh: USER@HOST`
                (Some(Value::String(old)), Value::String(new)) if key == "ssh" && old.contains('@') => {
                    let user = old.split('@').next().unwrap_or_default();
                    merged.insert(key, format!("{user}@{new}").into());
                }
                (_, value) => {
                    merged.insert(key, value);
                }
            }
        }
        Some(format!("{host}: {}", format_inline(&Value::Object(merged))))
    }
}

#[cfg(test)]
mod tests {
    use super::WrittenHosts;

    #[test]
    fn a_corrected_line_keeps_the_other_keys_of_its_host() {
        let hosts = WrittenHosts::of(
            "clusters:\n  c:\n    hosts:\n      a: {ssh: 10.0.0.2, client_url: \"https://a:2379\"}\n      b:\n        ssh: {user: ops, destination: x}\n      d: {ssh: ops@x}\n      e:\n      f: {service: {kind: container, unit: x}}\n",
            "c",
        );
        for (line, expected) in [
            ("a: {ssh: 10.0.0.1}", Some("a: {ssh: 10.0.0.1, client_url: https://a:2379}")),
            ("b: {ssh: b}", Some("b: {ssh: {user: ops, destination: b}}")),
            ("d: {ssh: d}", Some("d: {ssh: ops@d}")),
            ("e: {peer_url: \"https://e:2380\"}", Some("e: {peer_url: https://e:2380}")),
            ("f: {service: {unit: other}}", Some("f: {service: {kind: container, unit: other}}")),
            ("f: {service: {container: kv}}", Some("f: {service: {container: kv}}")),
            ("new: {ssh: new}", None),
        ] {
            assert_eq!(hosts.completed(line).as_deref(), expected);
        }
    }
}
