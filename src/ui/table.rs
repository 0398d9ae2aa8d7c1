//! Aligned columns: fitted to the terminal by wrapping prose, never names or IDs; no trailing blanks.

use comfy_table::{
    Attribute, Cell as ComfyCell, CellAlignment, Color, ColumnConstraint, ContentArrangement, Table as ComfyTable,
    Width, presets,
};

use super::paint::{Paint, Tone};
use super::text;
use crate::base::printable::mark_trusted_colours;

/// The space between two columns.
const GAP: u16 = 2;
/// Prose is not made narrower than this.
const NARROWEST_PROSE: usize = 16;

/// The behaviour of a column.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Column {
    /// Names, IDs, words: as wide as they need.
    Name(&'static str),
    /// Numbers: right-aligned, as wide as they need.
    Number(&'static str),
    /// Sentences: wrapped if the terminal is too narrow.
    Prose(&'static str),
}

impl Column {
    fn name(self) -> &'static str {
        match self {
            Self::Name(name) | Self::Number(name) | Self::Prose(name) => name,
        }
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Cell {
    pub text: String,
    pub tone: Tone,
}

impl Cell {
    pub fn new(text: impl Into<String>) -> Self {
        Self::toned(text, Tone::Plain)
    }

    pub fn toned(text: impl Into<String>, tone: Tone) -> Self {
        Self { text: text.into(), tone }
    }

    pub(super) fn keep_or_delete(is_kept: bool) -> Self {
        if is_kept { Self::toned("keep", Tone::Good) } else { Self::toned("delete", Tone::Warning) }
    }
}

impl<T: Into<String>> From<T> for Cell {
    fn from(text: T) -> Self {
        Self::new(text)
    }
}

struct ColumnWidths {
    /// Below this width, a word would have to be broken.
    minimum: usize,
    /// At this width, nothing is wrapped.
    unwrapped: usize,
}

/// Rows under headings.
#[derive(Clone, Debug)]
pub struct Table {
    columns: Vec<Column>,
    rows: Vec<Vec<Cell>>,
}

impl Table {
    pub fn new(columns: impl Into<Vec<Column>>) -> Self {
        Self { columns: columns.into(), rows: Vec::new() }
    }

    /// Names stay on one line, whatever they contain. Missing cells at the end are empty.
    pub fn row<T: Into<Cell>>(&mut self, cells: impl IntoIterator<Item = T>) {
        let cells = std::iter::zip(cells, &self.columns).map(|(cell, column)| {
            let Cell { text, tone } = cell.into();
            let text = match column {
                Column::Prose(_) => text::escape_controls(&text),
                Column::Name(_) | Column::Number(_) => text::escape_line(&text),
            };
            Cell { text, tone }
        });
        let mut row: Vec<Cell> = cells.collect();
        row.resize(self.columns.len(), Cell::default());
        self.rows.push(row);
    }

    /// Removes these columns, in this order, until the rows fit. Their content must be shown elsewhere.
    #[must_use]
    pub fn drop_columns_to_fit(mut self, max_width: Option<usize>, optional_columns: &[&str]) -> Self {
        for name in optional_columns {
            if self.fits(max_width) {
                break;
            }
            if let Some(place) = self.columns.iter().position(|column| column.name() == *name) {
                self.columns.remove(place);
                for row in &mut self.rows {
                    row.remove(place);
                }
            }
        }
        self
    }

    /// Whether the columns fit side by side, with their prose wrapped.
    pub fn fits(&self, max_width: Option<usize>) -> bool {
        max_width.is_none_or(|max_width| self.measure_minimum_width(&self.list_filled_columns()) <= max_width)
    }

    pub fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }

    /// The table as text without a line feed at its end.
    pub fn render(&self, paint: Paint, max_width: Option<usize>) -> String {
        let shown = self.list_filled_columns();
        if let Some(max_width) = max_width.filter(|max_width| self.measure_minimum_width(&shown) > *max_width) {
            return match self.wrap_last_column(&shown, max_width) {
                Some(table) => table.render(paint, None),
                None => self.render_as_blocks(&shown, paint, max_width),
            };
        }

        let mut inner = ComfyTable::new();
        inner.load_style(presets::NOTHING);
        inner.set_content_arrangement(ContentArrangement::Disabled);
        if paint.on {
            inner.enforce_styling();
        } else {
            inner.force_no_tty();
        }

        inner.set_header(shown.iter().map(|&index| self.build_heading(index, paint)));
        for row in &self.rows {
            inner.add_row(shown.iter().map(|&index| convert_cell(&row[index], self.columns[index], paint)));
        }

        if let Some(max_width) = max_width {
            inner.set_content_arrangement(ContentArrangement::Dynamic);
            inner.set_width(u16::try_from(max_width).unwrap_or(u16::MAX));
        }
        let last = shown.len().saturating_sub(1);
        for (place, column) in inner.column_iter_mut().enumerate() {
            let gap = if place == last { 0 } else { GAP };
            column.set_padding((0, gap));
            let widths = self.measure_column(shown[place]);
            let minimum = u16::try_from(widths.minimum).unwrap_or(u16::MAX).saturating_add(gap);
            column.set_constraint(if widths.minimum < widths.unwrapped {
                ColumnConstraint::LowerBoundary(Width::Fixed(minimum))
            } else {
                ColumnConstraint::ContentWidth
            });
        }

        mark_trusted_colours(&inner.lines().map(|line| trim_line_end(&line)).collect::<Vec<_>>().join("\n"))
    }

    /// Columns in which some row has something.
    fn list_filled_columns(&self) -> Vec<usize> {
        (0..self.columns.len())
            .filter(|&index| self.rows.is_empty() || self.rows.iter().any(|row| !row[index].text.is_empty()))
            .collect()
    }

    /// The width below which names would have to be broken.
    fn measure_minimum_width(&self, shown: &[usize]) -> usize {
        let widths = shown.iter().map(|&index| self.measure_column(index).minimum);
        widths.sum::<usize>() + usize::from(GAP) * shown.len().saturating_sub(1)
    }

    fn measure_column(&self, index: usize) -> ColumnWidths {
        let cells = || self.rows.iter().map(|row| &row[index]);
        let unwrapped = cells().map(|cell| text::width(&cell.text)).max().unwrap_or(0);
        let unwrapped = unwrapped.max(text::width(self.columns[index].name()));
        let words = cells().flat_map(|cell| cell.text.split(' ').map(text::width));
        let minimum = match self.columns[index] {
            // A URL or a path is not broken either.
            Column::Prose(_) => unwrapped.min(NARROWEST_PROSE).max(words.max().unwrap_or(0)),
            Column::Name(_) | Column::Number(_) => unwrapped,
        };
        ColumnWidths { minimum, unwrapped }
    }

    /// For tables in which only the last column has words that are too long, such as paths: these extend beyond the margin, the rest is wrapped.
    fn wrap_last_column(&self, shown: &[usize], max_width: usize) -> Option<Self> {
        let (&last, others) = shown.split_last()?;
        let is_prose = |index: &usize| matches!(self.columns[*index], Column::Prose(_));
        if !is_prose(&last) || others.iter().any(is_prose) {
            return None;
        }
        let before = self.measure_minimum_width(others) + usize::from(GAP);
        let available = max_width.checked_sub(before).filter(|available| *available >= NARROWEST_PROSE)?;
        let mut table = self.clone();
        for row in &mut table.rows {
            row[last].text = text::wrap_text(&row[last].text, available).join("\n");
        }
        Some(table)
    }

    /// For rows that do not fit on a line: the first cell, and the others below it.
    fn render_as_blocks(&self, shown: &[usize], paint: Paint, max_width: usize) -> String {
        let (Some(&first), rest) = (shown.first(), shown.get(1..).unwrap_or_default()) else {
            return String::new();
        };
        let names = rest.iter().map(|&index| text::width(self.columns[index].name()));
        let name_width = names.max().unwrap_or(0);
        let mut lines = Vec::new();
        for row in &self.rows {
            lines.push(paint.tone(row[first].tone, &row[first].text));
            for &index in rest {
                let cell = &row[index];
                if cell.text.is_empty() {
                    continue;
                }
                let name = paint.dim(&text::pad(self.columns[index].name(), name_width));
                let value = paint.tone(cell.tone, &cell.text);
                lines.push(text::wrap(&format!("  {name}  "), &value, max_width));
            }
        }
        lines.join("\n")
    }

    fn build_heading(&self, index: usize, paint: Paint) -> ComfyCell {
        let heading = ComfyCell::new(self.columns[index].name()).set_alignment(choose_alignment(self.columns[index]));
        if paint.on { heading.add_attribute(Attribute::Dim) } else { heading }
    }
}

fn choose_alignment(column: Column) -> CellAlignment {
    match column {
        Column::Number(_) => CellAlignment::Right,
        Column::Name(_) | Column::Prose(_) => CellAlignment::Left,
    }
}

fn convert_cell(cell: &Cell, column: Column, paint: Paint) -> ComfyCell {
    let shown = ComfyCell::new(&cell.text).set_alignment(choose_alignment(column));
    if !paint.on {
        return shown;
    }
    match cell.tone {
        Tone::Plain => shown,
        Tone::Good => shown.fg(Color::Green),
        Tone::Warning => shown.fg(Color::Yellow),
        Tone::Bad => shown.fg(Color::Red).add_attribute(Attribute::Bold),
        Tone::Faint => shown.add_attribute(Attribute::Dim),
        Tone::Strong => shown.add_attribute(Attribute::Bold),
    }
}

/// Removes trailing blanks, also those before the end of a colour.
fn trim_line_end(line: &str) -> String {
    const OFF: &str = "\x1b[0m";
    let bare = line.trim_end();
    match bare.strip_suffix(OFF) {
        Some(text) => format!("{}{OFF}", text.trim_end()),
        None => bare.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sample() -> Table {
        let mut table = Table::new([
            Column::Name("MEMBER"),
            Column::Name("HOST"),
            Column::Number("SIZE"),
            Column::Name("NEVER"),
            Column::Prose("CAUSE"),
        ]);
        table.row(["8211f1d0f64f3269", "tools-k8s-etcd-01.tools.eqiad.wmflabs", "20 KiB", "", ""]);
        table.row([
            "91bc3c398fb3c146",
            "tools-k8s-etcd-02.tools.eqiad.wmflabs",
            "1.5 GiB",
            "",
            "connection refused: nothing listens on port 2379 there",
        ]);
        table
    }

    #[test]
    fn a_table_is_aligned_without_trailing_blanks_or_empty_columns() {
        let text = sample().render(Paint::PLAIN, None);
        assert_eq!(
            text,
            "\
MEMBER            HOST                                      SIZE  CAUSE
8211f1d0f64f3269  tools-k8s-etcd-01.tools.eqiad.wmflabs   20 KiB
91bc3c398fb3c146  tools-k8s-etcd-02.tools.eqiad.wmflabs  1.5 GiB  connection refused: nothing listens on port 2379 there"
        );
    }

    #[test]
    fn prose_is_wrapped_and_names_are_not() {
        let text = sample().render(Paint::PLAIN, Some(90));
        assert_eq!(
            text,
            "\
MEMBER            HOST                                      SIZE  CAUSE
8211f1d0f64f3269  tools-k8s-etcd-01.tools.eqiad.wmflabs   20 KiB
91bc3c398fb3c146  tools-k8s-etcd-02.tools.eqiad.wmflabs  1.5 GiB  connection refused:
                                                                  nothing listens on port
                                                                  2379 there"
        );
    }

    #[test]
    fn a_row_that_does_not_fit_on_a_line_is_split_into_lines() {
        let text = sample().render(Paint::PLAIN, Some(60));
        assert_eq!(
            text,
            "\
8211f1d0f64f3269
  HOST   tools-k8s-etcd-01.tools.eqiad.wmflabs
  SIZE   20 KiB
91bc3c398fb3c146
  HOST   tools-k8s-etcd-02.tools.eqiad.wmflabs
  SIZE   1.5 GiB
  CAUSE  connection refused: nothing listens on port 2379
         there"
        );
    }

    #[test]
    fn a_long_word_at_the_end_reaches_beyond_the_margin() {
        let mut table = Table::new([Column::Name("PLACE"), Column::Prose("DETAIL")]);
        table.row(["here", "/a/path/that/is/longer/than/the/line"]);
        table.row(["etcd-1", "it answers, but is not healthy"]);
        assert_eq!(
            table.render(Paint::PLAIN, Some(32)),
            "\
PLACE   DETAIL
here    /a/path/that/is/longer/than/the/line
etcd-1  it answers, but is not
        healthy"
        );
    }

    #[test]
    fn a_path_is_not_broken_for_the_sentence_next_to_it() {
        let mut table = Table::new([Column::Prose("PLACE"), Column::Prose("WHY")]);
        table.row(["etcd-1: /etc/kubernetes/pki/etcd/server.crt", "it ends in nine days, and nothing renews it"]);
        assert_eq!(
            table.render(Paint::PLAIN, Some(60)),
            "\
PLACE                                WHY
etcd-1:                              it ends in nine days,
/etc/kubernetes/pki/etcd/server.crt  and nothing renews it"
        );
    }

    #[test]
    fn names_are_whole_even_if_they_do_not_fit() {
        let text = sample().render(Paint::PLAIN, Some(20));
        assert!(text.contains("  tools-k8s-etcd-02.tools.eqiad.wmflabs\n"), "{text}");
    }
}
