//! Formats values as single-line YAML, for commands that write or suggest inventory entries.

use serde_json::Value;

/// The value, with quotes only where YAML needs them.
pub(crate) fn format_inline(value: &Value) -> String {
    match value {
        Value::Object(entries) => {
            let entries = entries.iter().map(|(key, value)| format!("{key}: {}", format_inline(value)));
            format!("{{{}}}", entries.collect::<Vec<_>>().join(", "))
        }
        Value::Array(items) => format!("[{}]", items.iter().map(format_inline).collect::<Vec<_>>().join(", ")),
        Value::String(text) => format_scalar(text),
        other => other.to_string(),
    }
}

/// The text, in quotes if YAML would otherwise read something else.
pub(crate) fn format_scalar(text: &str) -> String {
    let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "-_./:@".contains(letter);
    // YAML 1.1 parsers read these as booleans.
    let is_legacy_bool = matches!(text.to_ascii_lowercase().as_str(), "yes" | "no" | "on" | "off" | "y" | "n");
    let is_read_back = || serde_yaml::from_str::<Value>(text).is_ok_and(|read| read == text);
    if !is_legacy_bool && !text.ends_with(':') && text.chars().all(is_plain) && is_read_back() {
        text.to_owned()
    } else {
        Value::from(text).to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::format_scalar;

    #[test]
    fn only_ambiguous_scalars_are_quoted() {
        for plain in ["etcd-1", "10.0.0.1", "https://etcd-1:2379", "ops@etcd-1", "/srv/etcd"] {
            assert_eq!(format_scalar(plain), plain);
        }
        for quoted in ["", "on", "No", "true", "null", "7", "1.5", "a b", "a:", "x #y", "@a"] {
            assert_eq!(format_scalar(quoted), format!("\"{quoted}\""));
        }
    }
}
