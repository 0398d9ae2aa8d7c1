//! Detects invisible characters and typographic quotes. They come with text pasted from documents, chats and web pages,
//! and YAML treats them as content.

use std::ops::Range;

use super::diagnostic::{Diagnostic, SourceFile};

/// The name of an invisible character.
fn invisible_char_name(letter: char) -> Option<&'static str> {
    match letter {
        '\u{a0}' | '\u{2007}' | '\u{202f}' => Some("no-break space"),
        '\u{200b}' | '\u{2060}' | '\u{feff}' => Some("zero-width space"),
        '\u{ad}' => Some("soft hyphen"),
        '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}' => Some("text direction mark"),
        _ => None,
    }
}

/// Reports the first lookalike character in a scalar. Escaped characters are intentional and are ignored.
pub(super) fn find_in_scalar(
    source: &SourceFile,
    text: &str,
    place: Range<usize>,
    is_plain: bool,
) -> Option<Diagnostic> {
    let first = text.chars().next().filter(|first| is_plain && "“”„‘’‚«»".contains(*first));
    if let Some(quote) = first {
        let end = place.start + quote.len_utf8();
        let message = format!("`{quote}` is not a YAML quote: it would become part of the text");
        let hint = "type ' or \" instead; if it belongs to the text, put the whole text in such quotes";
        return Some(Diagnostic::at(source, place.start..end, message).hint(hint));
    }
    let raw = source.slice(place.clone());
    let is_unescaped_invisible = |letter: &char| invisible_char_name(*letter).is_some() && raw.contains(*letter);
    let letter = text.chars().find(is_unescaped_invisible)?;
    diagnostic_at(source, place.start + raw.find(letter)?)
}

/// Reports the first invisible character outside comments, as the likely cause of a syntax error.
pub(super) fn find_in_lines(source: &SourceFile, lines: Range<usize>) -> Option<Diagnostic> {
    let mut start = lines.start;
    for line in source.slice(lines).split_inclusive('\n') {
        let code = line.split(" #").next().unwrap_or_default();
        if let Some(place) = code.find(|letter: char| invisible_char_name(letter).is_some()) {
            return diagnostic_at(source, start + place);
        }
        start += line.len();
    }
    None
}

fn diagnostic_at(source: &SourceFile, byte: usize) -> Option<Diagnostic> {
    let letter = source.slice(byte..source.text.len()).chars().next()?;
    let message = format!("invisible character: {}", invisible_char_name(letter)?);
    let hint = format!(
        "remove it or replace it with a space; to keep it, write \\u{:04x} in double quotes",
        u32::from(letter)
    );
    Some(Diagnostic::at(source, byte..byte + letter.len_utf8(), message).hint(hint))
}
