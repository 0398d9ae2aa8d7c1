//! Quoting for systemd: words of a unit file, and names of units.

/// Quotes a word of `ExecStart=`, so that systemd passes it on unchanged. Fails on a line break or NUL, which a unit file
/// cannot represent.
pub fn quote_argument(word: &str) -> Option<String> {
    quote_environment_word(word).map(|word| word.replace('$', "$$"))
}

/// Quotes a word of `Environment=`, where `$` has no special meaning. Fails on a line break or NUL.
pub fn quote_environment_word(word: &str) -> Option<String> {
    if word.contains(['\n', '\r', '\0']) {
        return None;
    }
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "_@+=:,./-".contains(c);
    let text = word.replace('\\', r"\\").replace('"', "\\\"").replace('%', "%%");
    // Unquoted, a leading `-`, `@` or `;` has a special meaning.
    if !word.is_empty() && word.chars().all(is_plain) && !word.starts_with(['-', '@', '+', ':']) {
        return Some(text);
    }
    Some(format!("\"{text}\""))
}

/// Only `%` has a special meaning in `Description=`.
pub fn escape_description(text: &str) -> String {
    let clean: String = text.chars().filter(|c| !c.is_control()).collect();
    clean.replace('%', "%%")
}

/// Escapes a part of a unit's name. Different texts give different names.
pub fn escape_name_part(text: &str) -> String {
    let mut out = String::new();
    for byte in text.bytes() {
        if byte.is_ascii_alphanumeric() || b"_.-:".contains(&byte) {
            out.push(char::from(byte));
        } else {
            out.push_str(&format!("\\x{byte:02x}"));
        }
    }
    out
}

/// Reverts the `\xNN` escapes in a part of a unit's name. Unlike `%I`, it keeps dashes. Text with an invalid escape is returned unchanged.
pub fn unescape_name_part(text: &str) -> String {
    let mut parts = text.split(r"\x");
    let first = parts.next().unwrap_or_default().as_bytes().to_vec();
    let bytes = parts.try_fold(first, |mut bytes, part| {
        let (hex, rest) = part.split_at_checked(2)?;
        bytes.push(u8::from_str_radix(hex, 16).ok()?);
        bytes.extend(rest.as_bytes());
        Some(bytes)
    });
    bytes.and_then(|bytes| String::from_utf8(bytes).ok()).unwrap_or_else(|| text.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::systemd::{Argument, ExecStart};
    use proptest::prelude::*;

    #[test]
    fn only_special_characters_are_quoted_or_escaped() {
        assert_eq!(quote_argument("/usr/bin/etcdops").unwrap(), "/usr/bin/etcdops");
        assert_eq!(quote_argument("--yes").unwrap(), "\"--yes\"");
        assert_eq!(quote_argument("a b%h$HOME\"\\").unwrap(), r#""a b%%h$$HOME\"\\""#);
        assert_eq!(quote_environment_word("X=$a").unwrap(), "\"X=$a\"");
        assert_eq!(quote_argument("").unwrap(), "\"\"");
        assert_eq!(quote_argument("a\nb"), None);
        assert_eq!(escape_name_part("prod-1"), "prod-1");
        assert_eq!(escape_name_part("a b/c%"), r"a\x20b\x2fc\x25");
    }

    #[test]
    fn escapes_in_an_instance_name_are_reverted_and_dashes_are_kept() {
        for name in ["tools-k8s", "a+b@c", "zürich-1", "100%"] {
            assert_eq!(unescape_name_part(&escape_name_part(name)), name);
        }
        assert_eq!(unescape_name_part(r"tools\x2dk8s"), "tools-k8s");
        for invalid in [r"a\x", r"a\xzz", r"a\xff", r"a\x1ü"] {
            assert_eq!(unescape_name_part(invalid), invalid);
        }
    }

    proptest! {
        /// Our parser follows systemd's word splitting, but leaves `%` escapes in place.
        #[test]
        fn quoted_arguments_are_read_back_unchanged(words in proptest::collection::vec("[^\n\r\0]{0,20}", 0..4)) {
            let line: Vec<String> = words.iter().filter_map(|word| quote_argument(word)).collect();
            let exec = ExecStart { prefixes: "", command: &line.join(" ") };
            let read = exec.expand_arguments(&std::collections::BTreeMap::new()).unwrap();
            let texts: Vec<String> = read.into_iter().map(|Argument { text, .. }| text.replace("%%", "%")).collect();
            prop_assert_eq!(texts, words);
        }
    }
}
