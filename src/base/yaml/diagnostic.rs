//! Errors with source locations, rendered in the style of rustc.

use std::fmt;
use std::ops::Range;

use annotate_snippets::renderer::DEFAULT_TERM_WIDTH;
use annotate_snippets::{AnnotationKind, Level, Renderer, Snippet};
use encoding_rs::UTF_8;

use crate::base::files::{MAX_TEXT_FILE_SIZE, read_prefix};
use crate::base::printable::{escape_controls, escape_line, mark_trusted_colours};

/// The maximum number of errors shown per file.
pub const MAX_DIAGNOSTICS: usize = 20;

/// A file's text and the name to show for it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SourceFile {
    /// The path or another display name.
    pub name: String,
    pub text: String,
    /// The byte at which each line after the first begins.
    line_starts: Vec<usize>,
}

impl SourceFile {
    pub fn new(name: impl Into<String>, text: impl Into<String>) -> Self {
        let text = text.into();
        let line_starts = text.match_indices('\n').map(|(feed, _)| feed + 1).collect();
        Self { name: name.into(), text, line_starts }
    }

    /// Reads as much of a file as [`Self::from_bytes`] needs to accept or refuse it.
    pub fn read_bytes(path: &std::path::Path) -> std::io::Result<Vec<u8>> {
        read_prefix(path, MAX_TEXT_FILE_SIZE + 1)
    }

    /// Decodes a file as UTF-8, or as UTF-16 if it has that byte-order mark. Invalid bytes are an error.
    pub fn from_bytes(name: &str, bytes: &[u8]) -> Result<Self, Box<InvalidFile>> {
        if bytes.len() as u64 > MAX_TEXT_FILE_SIZE {
            let source = Self::new(name, "");
            let problem = Diagnostic::at(&source, 0..0, "the file is larger than 4 MiB");
            return Err(Box::new(InvalidFile { source, problem }));
        }

        let (text, encoding, is_malformed) = UTF_8.decode(bytes);
        let source = Self::new(name, text);
        if !is_malformed {
            return Ok(source);
        }

        let start = source.text.find(char::REPLACEMENT_CHARACTER).unwrap_or_default();
        let message = if encoding == UTF_8 {
            format!("byte {start} is not UTF-8 text")
        } else {
            "this character is not UTF-16 text".to_owned()
        };
        let problem = Diagnostic::at(&source, start..start, message).hint("save the file as UTF-8");
        Err(Box::new(InvalidFile { source, problem }))
    }

    /// The part of the text in a range; empty if the range is outside the text.
    pub fn slice(&self, range: Range<usize>) -> &str {
        self.text.get(range).unwrap_or_default()
    }

    /// Line and column (both from 1, columns in characters) of a byte.
    pub fn line_and_column(&self, byte: usize) -> (usize, usize) {
        let byte = self.text.floor_char_boundary(byte);
        let earlier = &self.line_starts[..self.line_starts.partition_point(|start| *start <= byte)];
        (earlier.len() + 1, self.slice(earlier.last().copied().unwrap_or(0)..byte).chars().count() + 1)
    }

    /// The byte offset of a line and column (from 1), at most the text's end.
    pub fn byte_offset(&self, line: usize, column: usize) -> usize {
        let start = match line {
            0 | 1 => 0,
            _ => match self.line_starts.get(line - 2) {
                Some(start) => *start,
                None => return self.text.len(),
            },
        };
        let rest = &self.text[start..];
        let width = rest
            .char_indices()
            .take_while(|(_, letter)| *letter != '\n')
            .take(column.saturating_sub(1))
            .map(|(_, letter)| letter.len_utf8())
            .sum::<usize>();
        start + width
    }
}

/// A file that is too large, or has bytes that are not text.
#[derive(Debug)]
pub struct InvalidFile {
    /// The text to show with the error. It has U+FFFD for invalid bytes, and is empty if the file is too large.
    pub source: SourceFile,
    pub problem: Diagnostic,
}

/// An error at a position in a file.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error, serde::Serialize)]
pub struct Diagnostic {
    /// The source's name.
    pub file: String,
    /// From 1.
    pub line: usize,
    /// From 1, in characters.
    pub column: usize,
    /// The byte range in the source.
    #[serde(skip)]
    pub span: Range<usize>,
    pub message: String,
    /// The suggested correction.
    pub hint: Option<String>,
    /// The hint only lists the valid names, so a more specific hint may replace it.
    #[serde(skip)]
    pub hint_is_generic: bool,
    /// The text shown next to the caret.
    #[serde(skip)]
    pub label: Option<String>,
}

impl Diagnostic {
    /// Creates an error at `span`, which is clamped to the source.
    pub fn at(source: &SourceFile, span: Range<usize>, message: impl Into<String>) -> Self {
        let start = source.text.floor_char_boundary(span.start);
        let end = source.text.floor_char_boundary(span.end.max(start));
        let (line, column) = source.line_and_column(start);
        Self {
            file: source.name.clone(),
            line,
            column,
            span: start..end,
            message: message.into(),
            hint: None,
            hint_is_generic: false,
            label: None,
        }
    }

    /// Sets the suggested correction.
    #[must_use]
    pub fn hint(mut self, hint: impl Into<String>) -> Self {
        self.hint = Some(hint.into());
        self
    }

    /// Sets the text shown next to the caret.
    #[must_use]
    pub fn label(mut self, label: impl Into<String>) -> Self {
        self.label = Some(label.into());
        self
    }
}

impl fmt::Display for Diagnostic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}:{}: {}", self.file, self.line, self.column, self.message)?;
        match &self.hint {
            Some(hint) => write!(f, " ({hint})"),
            None => Ok(()),
        }
    }
}

/// Renders diagnostics with source snippets. Lines wider than `columns` are trimmed around the error.
pub fn render(found: &[Diagnostic], source: &SourceFile, colour: bool, columns: Option<usize>) -> String {
    let renderer = if colour { Renderer::styled() } else { Renderer::plain() };
    let renderer = renderer.term_width(columns.unwrap_or(DEFAULT_TERM_WIDTH));
    let shown = SourceFile::new(&source.name, mask_passwords(&source.text));

    let mut texts: Vec<String> =
        found.iter().take(MAX_DIAGNOSTICS).map(|diagnostic| render_one(diagnostic, &shown, &renderer)).collect();
    if found.len() > MAX_DIAGNOSTICS {
        texts.push(format!("Only the first {MAX_DIAGNOSTICS} errors are shown."));
    }

    // The renderer has replaced all control characters of the file.
    mark_trusted_colours(&texts.join("\n\n"))
}

/// Replaces passwords with asterisks, preserving byte offsets. This covers `password:` values, `user: name:password`
/// and credentials in URLs. The input need not be valid YAML.
fn mask_passwords(text: &str) -> String {
    let mut hidden: Vec<Range<usize>> = Vec::new();
    let mut start = 0;
    for line in text.split_inclusive('\n') {
        let end = start + line.trim_end().len();
        for (key, offset) in find_credential_values(line) {
            let value = start + offset..end;
            match key {
                "password" => hidden.push(value),
                _ => {
                    let rest = &text[value.clone()];
                    let scalar = &rest[..rest.find([',', '}']).unwrap_or(rest.len())];
                    if let Some(colon) = scalar.find(':') {
                        hidden.push(value.start + colon + 1..value.start + scalar.len());
                    }
                }
            }
        }

        for (offset, _) in line.match_indices("://") {
            let from = offset + "://".len();
            let word = line[from..].find(['/', ' ', ',', '"', '\'']).map_or(line.len(), |length| from + length);
            if let Some(at) = line[from..word].rfind('@') {
                hidden.push(start + from..start + from + at);
            }
        }
        start += line.len();
    }

    let mut bytes = text.as_bytes().to_vec();
    for byte in hidden.into_iter().flatten() {
        if !bytes[byte].is_ascii_whitespace() {
            bytes[byte] = b'*';
        }
    }
    String::from_utf8_lossy(&bytes).into_owned()
}

/// Returns the offsets of the `password` and `user` values in a line. The keys may be quoted.
fn find_credential_values(line: &str) -> Vec<(&'static str, usize)> {
    let mut found = Vec::new();
    for key in ["password", "user"] {
        for (offset, _) in line.match_indices(key) {
            let before = line[..offset].chars().next_back();
            let starts_word = before.is_none_or(|letter| !letter.is_alphanumeric() && letter != '_' && letter != '-');
            let behind = line[offset + key.len()..].trim_start_matches(['"', '\'']).trim_start();
            if let Some(value) = behind.strip_prefix(':').filter(|_| starts_word) {
                found.push((key, line.len() - value.len()));
            }
        }
    }
    found
}

fn render_one(diagnostic: &Diagnostic, source: &SourceFile, renderer: &Renderer) -> String {
    let start = source.text.floor_char_boundary(diagnostic.span.start);
    let end = source.text.floor_char_boundary(diagnostic.span.end).max(start);
    let mark = AnnotationKind::Primary.span(start..end).label(diagnostic.label.as_deref());
    // The renderer escapes the source text, but not the file name.
    let snippet = Snippet::source(source.text.as_str()).path(escape_line(&diagnostic.file)).annotation(mark);
    let mut report = Level::ERROR.primary_title(escape_controls(&diagnostic.message)).element(snippet);
    if let Some(hint) = &diagnostic.hint {
        report = report.element(Level::HELP.message(escape_controls(hint)));
    }
    renderer.render(&[report])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn passwords_are_masked() {
        for (text, shown) in [
            ("auth: {user: root, password: s3 cret}", "auth: {user: root, password: ** *****"),
            ("  password: 'é'\n  user: root", "  password: ****\n  user: root"),
            ("auth: {user: 'root:s3cret', x: 1}", "auth: {user: 'root:*******, x: 1}"),
            ("- https://u:p@a:2379, http://b:1", "- https://***@a:2379, http://b:1"),
            ("password_file: x", "password_file: x"),
            ("ssh: {user: ops, port: 22}", "ssh: {user: ops, port: 22}"),
        ] {
            assert_eq!(mask_passwords(text), shown);
        }
    }

    #[test]
    fn masking_preserves_byte_length() {
        let text = "a: https://é:ü@b\npassword: ñ\n\tuser: é:ü, b";
        assert_eq!(mask_passwords(text).len(), text.len());
    }
}
