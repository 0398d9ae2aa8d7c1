//! Escapes untrusted text for terminals. Control, bidirectional and invisible characters are shown as escapes such as
//! `\u{202e}`.

use std::borrow::Cow;
use std::hash::{BuildHasher, Hasher, RandomState};
use std::sync::LazyLock;

/// The ANSI control sequence introducer.
const CSI: &str = "\x1b[";

/// Stands in for `CSI` in our own colour codes until they are printed. It contains a random number, so untrusted text
/// cannot forge it.
static TRUSTED_CSI: LazyLock<String> = LazyLock::new(|| {
    let number = format!("{:020}", RandomState::new().build_hasher().finish());
    // Width measurement only recognizes colour parameters of up to four digits.
    let groups = number.as_bytes().chunks(4).map(String::from_utf8_lossy);
    format!("{CSI}{};", groups.collect::<Vec<_>>().join(";"))
});

/// Marks colour codes so that [`sanitize_for_terminal`] keeps them. Untrusted parts of `text` must already be escaped.
pub fn mark_trusted_colours(text: &str) -> String {
    text.replace(CSI, &TRUSTED_CSI)
}

/// Keeps trusted colour codes and applies [`escape_controls`] to the rest.
pub fn sanitize_for_terminal(text: &str) -> Cow<'_, str> {
    if text.bytes().all(|byte| byte == b'\n' || (b' '..=b'~').contains(&byte)) {
        return Cow::Borrowed(text);
    }
    let mut parts = text.split(TRUSTED_CSI.as_str());
    let mut output = escape_controls(parts.next().unwrap_or_default());
    for part in parts {
        let colour =
            part.len() - part.trim_start_matches(|letter: char| letter.is_ascii_digit() || letter == ';').len();
        if part[colour..].starts_with('m') {
            output.push_str(CSI);
            output.push_str(&part[..=colour]);
            output.push_str(&escape_controls(&part[colour + 1..]));
        } else {
            output.push_str(&escape_controls(part));
        }
    }
    Cow::Owned(output)
}

/// Escapes control and invisible characters, except line feeds and tabs.
pub fn escape_controls(text: &str) -> String {
    escape_hidden(text, |letter| letter == '\n' || letter == '\t')
}

/// Converts bytes to text, writing invalid UTF-8 as `\xff`.
pub fn escape_invalid_utf8(bytes: &[u8]) -> String {
    let mut text = String::with_capacity(bytes.len());
    for part in bytes.utf8_chunks() {
        text.push_str(part.valid());
        text.extend(part.invalid().iter().map(|byte| format!("\\x{byte:02x}")));
    }
    text
}

/// Writes hidden characters and invalid UTF-8 in a key as `\xNN`. [`unescape_key`] is the inverse.
pub fn escape_key(key: &[u8]) -> String {
    let mut text = String::with_capacity(key.len());
    let escape = |text: &mut String, bytes: &[u8]| text.extend(bytes.iter().map(|byte| format!("\\x{byte:02x}")));
    for part in key.utf8_chunks() {
        for (at, letter) in part.valid().char_indices() {
            let rest = &part.valid()[at..];
            if is_hidden(letter) || parse_byte_escape(rest).is_some() {
                escape(&mut text, &rest.as_bytes()[..letter.len_utf8()]);
            } else {
                text.push(letter);
            }
        }
        escape(&mut text, part.invalid());
    }
    text
}

/// Parses a leading `\xNN`. Printable ASCII other than the backslash is never escaped, so `\x2d` is plain text.
fn parse_byte_escape(text: &str) -> Option<u8> {
    let digits =
        text.strip_prefix("\\x")?.get(..2).filter(|digits| digits.bytes().all(|digit| digit.is_ascii_hexdigit()));
    u8::from_str_radix(digits?, 16).ok().filter(|byte| *byte == b'\\' || !(b' '..=b'~').contains(byte))
}

/// The inverse of [`escape_key`].
pub fn unescape_key(text: &str) -> Cow<'_, [u8]> {
    unescape(text, |_| true)
}

/// The inverse of [`escape_invalid_utf8`]. Only `\x80` to `\xff` count as escapes.
pub fn unescape_non_ascii(text: &str) -> Cow<'_, [u8]> {
    unescape(text, |byte| !byte.is_ascii())
}

fn unescape(text: &str, is_escaped: fn(u8) -> bool) -> Cow<'_, [u8]> {
    if !text.contains('\\') {
        return Cow::Borrowed(text.as_bytes());
    }
    let mut bytes = Vec::new();
    let mut rest = text;
    while let Some(at) = rest.find('\\') {
        bytes.extend_from_slice(&rest.as_bytes()[..at]);
        let escaped = parse_byte_escape(&rest[at..]).filter(|byte| is_escaped(*byte));
        let (byte, length) = escaped.map_or((b'\\', 1), |byte| (byte, "\\x00".len()));
        bytes.push(byte);
        rest = &rest[at + length..];
    }
    bytes.extend_from_slice(rest.as_bytes());
    Cow::Owned(bytes)
}

/// Like [`escape_controls`], but also escapes line feeds and tabs, so that an untrusted name cannot forge a line of
/// output.
pub fn escape_line(text: &str) -> String {
    escape_hidden(text, |_| false)
}

fn escape_hidden(text: &str, is_allowed: fn(char) -> bool) -> String {
    let mut shown = String::with_capacity(text.len());
    let mut before = ' ';
    for letter in text.chars() {
        // U+FE0F after a symbol only selects its emoji form.
        let is_emoji_selector =
            letter == '\u{fe0f}' && !before.is_ascii() && !before.is_alphanumeric() && !is_hidden(before);
        if is_hidden(letter) && !is_allowed(letter) && !is_emoji_selector {
            shown.extend(letter.escape_default());
        } else {
            shown.push(letter);
        }
        before = letter;
    }
    shown
}

/// Replaces hidden characters with JSON escapes such as `\u202e`, which does not change the parsed value.
pub fn escape_hidden_in_json(document: &str) -> String {
    let mut shown = String::with_capacity(document.len());
    for letter in document.chars() {
        if is_hidden(letter) && letter != '\n' {
            let units = &mut [0; 2];
            shown.extend(letter.encode_utf16(units).iter().map(|unit| format!("\\u{unit:04x}")));
        } else {
            shown.push(letter);
        }
    }
    shown
}

/// Control characters, and what Unicode calls default-ignorable: bidirectional overrides and isolates, characters without width, fillers.
pub fn is_hidden(letter: char) -> bool {
    letter.is_control()
        || matches!(letter,
            '\u{ad}' | '\u{34f}' | '\u{61c}' | '\u{115f}' | '\u{1160}' | '\u{17b4}' | '\u{17b5}' | '\u{3164}' | '\u{feff}' | '\u{ffa0}'
            | '\u{180b}'..='\u{180f}'
            | '\u{200b}'..='\u{200f}'
            | '\u{2028}'..='\u{202e}'
            | '\u{2060}'..='\u{206f}'
            | '\u{fe00}'..='\u{fe0f}'
            | '\u{fff0}'..='\u{fffb}'
            | '\u{1bca0}'..='\u{1bca3}'
            | '\u{1d173}'..='\u{1d17a}'
            | '\u{e0000}'..='\u{e0fff}')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_and_invisible_characters_are_escaped() {
        for (text, shown) in [
            ("a\x1b[2Jb\rc\x08", "a\\u{1b}[2Jb\\rc\\u{8}"),
            ("\u{9b}31mred", "\\u{9b}31mred"),
            ("no\u{202e}sey\u{2066}", "no\\u{202e}sey\\u{2066}"),
            ("etcd\u{200b}-1\u{feff}\u{ad}", "etcd\\u{200b}-1\\u{feff}\\u{ad}"),
            ("é ü 東京 ⚠\u{fe0f} …\tx\ny", "é ü 東京 ⚠\u{fe0f} …\tx\ny"),
            ("etcd-1\u{fe0f}", "etcd-1\\u{fe0f}"),
        ] {
            assert_eq!(escape_controls(text), shown);
            assert_eq!(sanitize_for_terminal(text), shown);
        }
        assert_eq!(escape_line("a\nb\tc"), "a\\nb\\tc");
    }

    #[test]
    fn a_key_is_escaped_only_where_it_must_be() {
        for (key, text) in [
            (&b"a\tb\n\0\x1b\xff"[..], r"a\x09b\x0a\x00\x1b\xff"),
            ("é\u{202e}".as_bytes(), r"é\xe2\x80\xae"),
            (br"a\tb\x2dc\", r"a\tb\x2dc\"),
            (br"\xff\x5c", r"\x5cxff\x5cx5c"),
        ] {
            assert_eq!((escape_key(key).as_str(), &*unescape_key(text)), (text, key));
        }
    }

    proptest::proptest! {
        #[test]
        fn key_escaping_round_trips(
            key in proptest::collection::vec(proptest::sample::select(&b"\\x05cf9\t\0\xff\xc3\xa9"[..]), 0..12)
        ) {
            let text = escape_key(&key);
            proptest::prop_assert_eq!(&*unescape_key(&text), key.as_slice());
            proptest::prop_assert_eq!(escape_line(&text), text.clone());
        }
    }

    #[test]
    fn only_our_own_colours_reach_the_terminal() {
        let ours = mark_trusted_colours("\x1b[1m\x1b[31mname\x1b[0m");
        assert_eq!(sanitize_for_terminal(&format!("é {ours}")), "é \x1b[1m\x1b[31mname\x1b[0m");
        assert_eq!(sanitize_for_terminal(&format!("{ours} \x1b[31m")), "\x1b[1m\x1b[31mname\x1b[0m \\u{1b}[31m");
        assert_eq!(sanitize_for_terminal(&mark_trusted_colours("\x1b[2J")), "2J", "no colour");
        assert_eq!(sanitize_for_terminal("\x1b[1;31m"), "\\u{1b}[1;31m");
    }

    #[test]
    fn escaped_json_parses_to_the_same_value() {
        let value = serde_json::json!({ "name": "a\x1b\u{9b}\u{202e}\u{e0001}\n" });
        let text = escape_hidden_in_json(&serde_json::to_string_pretty(&value).unwrap());
        assert!(!text.chars().any(|letter| is_hidden(letter) && letter != '\n'), "{text:?}");
        assert!(text.contains("\\u202e") && text.contains("\\udb40\\udc01"), "{text}");
        assert_eq!(serde_json::from_str::<serde_json::Value>(&text).unwrap(), value);
    }
}
