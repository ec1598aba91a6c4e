//! A table whose headers and cells are all untrusted, and wrap within their columns.

use super::{COLUMN_GAP, Layout, Tone, spaces};
use crate::terminal_summary::sanitise_and_wrap::{break_words, width, wrap};

#[derive(Clone, Debug)]
pub(crate) struct GridColumn {
    /// The lines of the header and of each cell.
    cells: Vec<(Vec<String>, Tone)>,
    width: usize,
    gap: usize,
    is_left_aligned: bool,
}

impl GridColumn {
    /// Returns `None` if all cells are empty. A column without a header continues the previous column.
    pub(crate) fn new(
        header: &str,
        max_width: usize,
        cells: impl Iterator<Item = (String, Tone)>,
    ) -> Option<Self> {
        let wrapped = |text: &str| wrap(&break_words(text, max_width), max_width, max_width);
        // A parenthesis, such as an interval, is easier to read on a line of its own than in two parts.
        let lines = |text: &str| match text.split_once(" (") {
            Some((head, rest)) if width(text) > max_width => {
                [wrapped(head), wrapped(&format!("({rest}"))].concat()
            }
            _ => wrapped(text),
        };
        let mut cells: Vec<_> = cells.map(|(text, tone)| (lines(&text), tone)).collect();
        cells.iter().find(|(lines, _)| !lines.is_empty())?;
        cells.insert(0, (lines(header), Tone::Heading));
        let all_lines = cells.iter().flat_map(|(lines, _)| lines);
        Some(Self {
            width: all_lines.map(|line| width(line)).max()?,
            cells,
            gap: if header.is_empty() { 1 } else { COLUMN_GAP },
            is_left_aligned: header.is_empty(),
        })
    }

    pub(crate) fn align_left(mut self) -> Self {
        self.is_left_aligned = true;
        self
    }

    pub(crate) fn total_width(columns: &[Self]) -> usize {
        columns.iter().map(|column| column.gap + column.width).sum()
    }
}

impl Layout {
    /// Writes the columns as a complete block.
    pub(crate) fn grid(&mut self, columns: &[GridColumn]) {
        let rows = columns.iter().map(|column| column.cells.len()).min();
        for row in 0..rows.unwrap_or(0) {
            let height = columns.iter().map(|column| column.cells[row].0.len()).max();
            for index in 0..height.unwrap_or(0) {
                let mut line = String::new();
                for column in columns {
                    let (lines, tone) = &column.cells[row];
                    let text = lines.get(index).map_or("", String::as_str);
                    let padding = column.width - width(text);
                    let after = if column.is_left_aligned { padding } else { 0 };
                    let before = spaces(column.gap + padding - after);
                    line.extend([before, self.style.paint(text, *tone), spaces(after)]);
                }
                self.push(&line);
            }
        }
        self.end_block();
    }
}
