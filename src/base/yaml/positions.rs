//! The position of each key and value of a document.

use std::collections::BTreeMap;
use std::ops::Range;

use saphyr_parser::{Event, Parser, ScalarStyle, Span};

use super::diagnostic::{Diagnostic, SourceFile};
use super::lookalike;

/// The maximum nesting of values.
const MAX_DEPTH: usize = 64;
/// The maximum size of a document with its aliases expanded, in bytes.
const MAX_EXPANDED_SIZE: usize = 32 << 20;
/// The estimated bytes per key or value, in addition to its text and path.
const NODE_OVERHEAD: usize = 64;

#[derive(Clone, PartialEq, Eq, Debug)]
struct EntrySpans {
    key: Option<Range<usize>>,
    value: Range<usize>,
}

/// The spans of all keys and values by JSON pointer, such as `/hosts/etcd-1/ssh`. The root pointer is empty.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Positions {
    spans: BTreeMap<String, EntrySpans>,
    diagnostics: Vec<Diagnostic>,
    has_duplicate_key: bool,
}

impl Positions {
    /// Fails if the source is invalid YAML, empty, too deep or too large, or has several documents.
    pub fn parse(source: &SourceFile) -> Result<Self, Box<Diagnostic>> {
        EventWalk::new(source).run()
    }

    /// Errors that serde misses: duplicate keys and lookalike characters.
    pub fn diagnostics(&self) -> &[Diagnostic] {
        &self.diagnostics
    }

    pub(super) fn has_duplicate_key(&self) -> bool {
        self.has_duplicate_key
    }

    /// The key's position, if the pointer names a mapping's entry.
    pub fn key(&self, pointer: &str) -> Option<Range<usize>> {
        self.spans.get(pointer)?.key.clone()
    }

    /// The span of the value.
    pub fn value(&self, pointer: &str) -> Option<Range<usize>> {
        Some(self.spans.get(pointer)?.value.clone())
    }

    /// The span of the value or, if it does not exist, of its nearest ancestor's key.
    pub fn nearest(&self, pointer: &str) -> Range<usize> {
        if let Some(value) = self.value(pointer) {
            return value;
        }
        let mut rest = pointer;
        while let Some((parent, _)) = rest.rsplit_once('/') {
            if let Some(place) = self.spans.get(parent) {
                return place.key.clone().unwrap_or_else(|| place.value.clone());
            }
            rest = parent;
        }
        0..0
    }

    /// The pointer of the key or value that begins at a byte, keys first.
    pub fn pointer_at(&self, byte: usize) -> Option<&str> {
        let begins = |range: &Range<usize>| range.start == byte;
        let by_key = self.spans.iter().find(|(_, place)| place.key.as_ref().is_some_and(begins));
        by_key
            .or_else(|| self.spans.iter().find(|(_, place)| begins(&place.value)))
            .map(|(pointer, _)| pointer.as_str())
    }
}

/// Escapes one segment of a JSON pointer.
pub(super) fn escape(step: &str) -> String {
    step.replace('~', "~0").replace('/', "~1")
}

/// A mapping or sequence that is still being parsed.
struct OpenCollection {
    pointer: String,
    key: Option<Range<usize>>,
    start: usize,
    /// The next index of a sequence; none for a mapping.
    index: Option<usize>,
    /// The key that waits for its value.
    pending_key: Option<(String, Range<usize>)>,
    /// This is the value of a duplicate key, so its own keys are not reported as duplicates again.
    is_duplicate: bool,
    /// Its anchor, and the size of the document before it.
    anchor: (usize, usize),
}

impl OpenCollection {
    /// Whether the next scalar is a key.
    fn expects_key(&self) -> bool {
        self.index.is_none() && self.pending_key.is_none()
    }
}

struct EventWalk<'a> {
    source: &'a SourceFile,
    /// The byte at which each character begins.
    char_offsets: Vec<usize>,
    open: Vec<OpenCollection>,
    positions: Positions,
    /// The end of the last scalar or bracket. A block collection ends here.
    last_end: usize,
    /// The expanded size of the document so far, and of each anchored value.
    size: usize,
    anchor_sizes: BTreeMap<usize, usize>,
}

impl<'a> EventWalk<'a> {
    fn new(source: &'a SourceFile) -> Self {
        let mut char_offsets: Vec<usize> = source.text.char_indices().map(|(byte, _)| byte).collect();
        char_offsets.push(source.text.len());
        Self {
            source,
            char_offsets,
            open: Vec::new(),
            positions: Positions::default(),
            last_end: 0,
            size: 0,
            anchor_sizes: BTreeMap::new(),
        }
    }

    fn run(mut self) -> Result<Positions, Box<Diagnostic>> {
        let mut documents = 0;
        let mut parser = Parser::new_from_str(&self.source.text);
        while let Some(event) = parser.next_event() {
            let (event, span) = event.map_err(|error| {
                let at = self.byte_offset(error.marker().index());
                syntax_error(self.source, at, error.info())
            })?;
            let range = self.range(span);
            self.track_expanded_size(&event, &range)?;

            match event {
                Event::DocumentStart(_) => {
                    documents += 1;
                    if documents > 1 {
                        return Err(self
                            .error_at(range, "a second document begins here")
                            .hint("one file holds one document: take the rest to a file of its own")
                            .into());
                    }
                }
                Event::Scalar(text, style, ..) => {
                    // Whitespace at the end is cut off `range`.
                    let full_span = range.start..self.byte_offset(span.end.index()).max(range.end);
                    let is_plain = style == ScalarStyle::Plain;
                    let diagnostic = lookalike::find_in_scalar(self.source, &text, full_span, is_plain);
                    self.positions.diagnostics.extend(diagnostic);
                    // The parser's span includes comments after the closing quote.
                    let length = quoted_length(self.source.slice(range.clone())).unwrap_or(range.len());
                    self.visit_scalar(&text, style, range.start..range.start + length)?;
                }
                Event::Alias(_) => self.visit_leaf(range),
                Event::MappingStart(anchor, ..) => self.begin_collection(range, None, anchor)?,
                Event::SequenceStart(anchor, ..) => self.begin_collection(range, Some(0), anchor)?,
                Event::MappingEnd | Event::SequenceEnd => self.end_collection(range),
                _ => {}
            }
        }

        let full_span = self.positions.spans.get("").map(|place| place.value.clone());
        let is_empty = full_span.is_none_or(|range| self.source.slice(range).trim().is_empty());
        if documents == 0 || is_empty {
            return Err(self.error_at(0..0, "the file is empty").into());
        }
        Ok(self.positions)
    }

    /// Refuses a document whose values would not fit into memory.
    fn track_expanded_size(&mut self, event: &Event<'_>, range: &Range<usize>) -> Result<(), Box<Diagnostic>> {
        let own = NODE_OVERHEAD + self.open.last().map_or(0, |top| top.pointer.len());
        let (anchor, size) = match (event, self.open.last()) {
            (Event::Scalar(text, _, anchor, _), _) => {
                self.size += own + text.len();
                (*anchor, text.len())
            }
            (Event::Alias(anchor), _) => {
                self.size += own + self.anchor_sizes.get(anchor).copied().unwrap_or(0);
                (0, 0)
            }
            (Event::MappingEnd | Event::SequenceEnd, Some(&OpenCollection { anchor: (anchor, before), .. })) => {
                self.size += own;
                (anchor, self.size - before)
            }
            _ => (0, 0),
        };

        // 0 stands for no anchor.
        if anchor != 0 {
            self.anchor_sizes.insert(anchor, size);
        }
        if self.size > MAX_EXPANDED_SIZE {
            let message = format!("the document expands to more than {} MiB", MAX_EXPANDED_SIZE >> 20);
            return Err(self.error_at(range.clone(), message).hint("use fewer values or aliases").into());
        }
        Ok(())
    }

    fn visit_scalar(&mut self, text: &str, style: ScalarStyle, range: Range<usize>) -> Result<(), Box<Diagnostic>> {
        self.last_end = range.end;
        let Some(top) = self.open.last_mut().filter(|top| top.expects_key()) else {
            self.visit_leaf(range);
            return Ok(());
        };
        if matches!(style, ScalarStyle::Literal | ScalarStyle::Folded) {
            return Err(self.error_at(range, "a key must be on one line").into());
        }
        let pointer = format!("{}/{}", top.pointer, escape(text));
        top.pending_key = Some((text.to_owned(), range.clone()));
        if let Some(first) = self.positions.key(&pointer).filter(|_| !top.is_duplicate) {
            let (line, _) = self.source.line_and_column(first.start);
            let duplicate = self
                .error_at(range, format!("the key `{text}` appears twice"))
                .hint(format!("it first appears on line {line}: keep one of them, or give one another name"))
                .label("again here");
            self.positions.diagnostics.push(duplicate);
            self.positions.has_duplicate_key = true;
        }
        Ok(())
    }

    fn visit_leaf(&mut self, range: Range<usize>) {
        self.last_end = range.end;
        if let Some(top) = self.open.last_mut().filter(|top| top.expects_key()) {
            // Record an alias in key position as a key, so that its value is not mistaken for one.
            let text = self.source.slice(range.clone()).to_owned();
            top.pending_key = Some((text, range));
            return;
        }
        let (pointer, key) = self.next_pointer();
        self.record(pointer, key, range);
    }

    fn begin_collection(
        &mut self,
        range: Range<usize>,
        index: Option<usize>,
        anchor: usize,
    ) -> Result<(), Box<Diagnostic>> {
        if self.open.len() >= MAX_DEPTH {
            return Err(self.error_at(range, format!("values are nested deeper than {MAX_DEPTH} levels")).into());
        }
        if self.open.last().is_some_and(OpenCollection::expects_key) {
            return Err(self
                .error_at(range, "a key must be plain text")
                .hint("an expression such as `${{ x }}` must be quoted, a value such as `{a: b}` needs a key")
                .into());
        }

        let (pointer, key) = self.next_pointer();
        self.last_end = range.end;
        let is_duplicate = self.positions.spans.contains_key(&pointer);
        self.open.push(OpenCollection {
            pointer,
            key,
            start: range.start,
            index,
            pending_key: None,
            is_duplicate,
            anchor: (anchor, self.size),
        });
        Ok(())
    }

    fn end_collection(&mut self, range: Range<usize>) {
        // A flow collection ends at its closing bracket, and a block collection at its last value.
        let closed = self.source.slice(range.clone()).starts_with(['}', ']']);
        let end = if closed { range.start + 1 } else { self.last_end };
        self.last_end = end;
        if let Some(done) = self.open.pop() {
            let range = done.start..end.max(done.start);
            self.record(done.pointer, done.key, range);
        }
    }

    /// Advances to the next value and returns its pointer and key span.
    fn next_pointer(&mut self) -> (String, Option<Range<usize>>) {
        let Some(top) = self.open.last_mut() else {
            return (String::new(), None);
        };
        if let Some(index) = &mut top.index {
            let pointer = format!("{}/{index}", top.pointer);
            *index += 1;
            return (pointer, None);
        }
        match top.pending_key.take() {
            Some((text, range)) => (format!("{}/{}", top.pointer, escape(&text)), Some(range)),
            None => (top.pointer.clone(), None),
        }
    }

    fn record(&mut self, pointer: String, key: Option<Range<usize>>, value: Range<usize>) {
        // For duplicate keys, the first span wins.
        self.positions.spans.entry(pointer).or_insert(EntrySpans { key, value });
    }

    fn error_at(&self, range: Range<usize>, message: impl Into<String>) -> Diagnostic {
        Diagnostic::at(self.source, range, message)
    }

    fn byte_offset(&self, index: usize) -> usize {
        self.char_offsets.get(index).copied().unwrap_or(self.source.text.len())
    }

    fn range(&self, span: Span) -> Range<usize> {
        let start = self.byte_offset(span.start.index());
        let end = self.byte_offset(span.end.index()).max(start);
        let kept = self.source.slice(start..end).trim_end().len();
        start..start + kept
    }
}

/// The length of the leading quoted string, or `None` if there is none or it is unterminated.
fn quoted_length(text: &str) -> Option<usize> {
    let quote = text.chars().next().filter(|first| matches!(first, '"' | '\''))?;
    let mut letters = text.char_indices().skip(1).peekable();
    while let Some((at, letter)) = letters.next() {
        if quote == '"' && letter == '\\' {
            letters.next();
        } else if letter == quote {
            if quote == '\'' && letters.next_if(|(_, next)| *next == quote).is_some() {
                continue;
            }
            return Some(at + 1);
        }
    }
    None
}

/// Builds the diagnostic for a syntax error, with hints for common causes such as tabs.
pub(super) fn syntax_error(source: &SourceFile, at: usize, info: &str) -> Diagnostic {
    if let Some(tab) = tab_in_indentation(source, at) {
        return Diagnostic::at(source, tab..tab + 1, "a tab is used for indentation; YAML needs spaces")
            .hint("indent with spaces only")
            .label("this is a tab");
    }

    let found = Diagnostic::at(source, at..at, format!("not YAML: {info}"));
    let line_start = source.byte_offset(found.line, 1);
    let line = source.slice(line_start..source.text.len());
    let line = line.lines().next().unwrap_or_default();
    let before = source.byte_offset(found.line.saturating_sub(2).max(1), 1);
    if let Some(diagnostic) = lookalike::find_in_lines(source, before..line_start + line.len()) {
        return diagnostic;
    }

    if line.contains("{{") {
        return found.hint("quote text that holds `${{ … }}` within braces or brackets");
    }
    if info.contains("unknown escape character") {
        return found.hint("between double quotes `\\` begins an escape: write it between single ones");
    }
    if source.text.contains('\0') {
        return found.hint("save the file as UTF-8 text");
    }
    found
}

/// The first tab in the indentation of the line at `at`, or of the two lines before it; or the one right at `at`.
fn tab_in_indentation(source: &SourceFile, at: usize) -> Option<usize> {
    if let Some(tab) = [at.saturating_sub(1), at].into_iter().find(|byte| source.slice(*byte..*byte + 1) == "\t") {
        return Some(tab);
    }
    let (line, _) = source.line_and_column(at);
    (line.saturating_sub(2).max(1)..=line).find_map(|number| {
        let start = source.byte_offset(number, 1);
        let indent = source
            .slice(start..source.text.len())
            .bytes()
            .take_while(|byte| matches!(byte, b' ' | b'\t' | b'-'))
            .position(|byte| byte == b'\t')?;
        Some(start + indent)
    })
}
