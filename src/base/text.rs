//! Text decoding and line wrapping.

use std::borrow::Cow;

const BOM: char = '\u{feff}';

/// Converts text with a byte-order mark to UTF-8 without one. Input that has no mark or fails to decode is returned
/// unchanged.
pub fn decode_with_bom(bytes: &[u8]) -> Cow<'_, [u8]> {
    let wide = match bytes {
        [0xef, 0xbb, 0xbf, rest @ ..] => return Cow::Borrowed(rest),
        [0xff, 0xfe, ..] => utf16_units(bytes, u16::from_le_bytes),
        [0xfe, 0xff, ..] => utf16_units(bytes, u16::from_be_bytes),
        _ => return Cow::Borrowed(bytes),
    };
    let text = wide.and_then(|wide| String::from_utf16(&wide).ok());
    text.map_or(Cow::Borrowed(bytes), |text| Cow::Owned(text.trim_start_matches(BOM).as_bytes().to_vec()))
}

fn utf16_units(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Option<Vec<u16>> {
    let (pairs, rest) = bytes.as_chunks::<2>();
    rest.is_empty().then(|| pairs.iter().map(|pair| unit(*pair)).collect())
}

/// Columns that the text takes on a terminal; escape sequences take none.
pub fn width(text: &str) -> usize {
    console::measure_text_width(text)
}

/// Wraps text at spaces to `max_width` columns.
pub fn wrap_text(text: &str, max_width: usize) -> Vec<String> {
    let mut lines = vec![String::new()];
    for word in text.split(' ').filter(|word| !word.is_empty()) {
        let line = lines.last_mut().expect("it starts with one line");
        if line.is_empty() {
            line.push_str(word);
        } else if width(line) + 1 + width(word) <= max_width {
            line.push(' ');
            line.push_str(word);
        } else {
            lines.push(word.to_owned());
        }
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bom_selects_the_encoding_and_is_stripped() {
        let wide = |unit: fn(u16) -> [u8; 2]| "\u{feff}a: ü\r\n".encode_utf16().flat_map(unit).collect::<Vec<u8>>();
        for bytes in [
            "a: ü\r\n".as_bytes().to_vec(),
            "\u{feff}a: ü\r\n".as_bytes().to_vec(),
            wide(u16::to_le_bytes),
            wide(u16::to_be_bytes),
        ] {
            assert_eq!(decode_with_bom(&bytes), "a: ü\r\n".as_bytes(), "{bytes:?}");
        }
    }

    #[test]
    fn undecodable_input_is_unchanged() {
        for bytes in [&b""[..], b"\xff", b"\xff\xfea", b"\xfe\xff\xd8\x00", b"\xfc"] {
            assert_eq!(decode_with_bom(bytes), bytes);
        }
    }
}
