//! A Markdown document that fits into a GitHub comment: long tables and lists are folded, and then truncated.
//!
//! All arguments are Markdown. Text from a report must first pass through [`crate::inline`].

use crate::inline;

/// No row is added beyond this size. GitHub accepts 65,536 characters, which leaves room for the remaining headings
/// and for a workflow's own text.
const MAX_DOCUMENT_BYTES: usize = 58_000;
/// Keeps one long section from displacing all later sections.
const MAX_SECTION_BYTES: usize = 16_000;
const MAX_MAIN_TABLE_BYTES: usize = 45_000;
/// Further rows are folded.
const MAX_VISIBLE_ROWS: usize = 15;

/// The limits on the rows of a section.
#[derive(Clone, Copy)]
struct Limits {
    /// Further rows are folded.
    visible_rows: usize,
    /// Further rows are omitted.
    bytes: usize,
}

impl Limits {
    const DEFAULT: Self = Self {
        visible_rows: MAX_VISIBLE_ROWS,
        bytes: MAX_SECTION_BYTES,
    };
    const FOLDED: Self = Self {
        visible_rows: 0,
        bytes: MAX_SECTION_BYTES,
    };
    const MAIN_TABLE: Self = Self {
        visible_rows: usize::MAX,
        bytes: MAX_MAIN_TABLE_BYTES,
    };
}

/// The cells of a table row.
pub(crate) type Row = Vec<String>;

#[derive(Clone, Copy)]
pub(crate) enum Column<'a> {
    Text(&'a str),
    /// Aligned to the right.
    Number(&'a str),
}

#[derive(Default)]
pub(crate) struct Document(String);

impl Document {
    /// Adds a heading or a paragraph. The blank line after it also separates the document from text that is appended.
    pub(crate) fn block(&mut self, text: &str) {
        self.0.extend([text, "\n\n"]);
    }

    /// Adds a section with a list, unless there are no items.
    pub(crate) fn list(&mut self, title: &str, items: &[String]) {
        let mut lines = items.iter().map(|item| format!("- {item}\n"));
        self.section(title, "", &mut lines, Limits::DEFAULT);
    }

    /// Adds a section with a table, unless there are no rows. Columns without content are omitted.
    pub(crate) fn table(&mut self, title: &str, columns: &[Column], rows: &[Row]) {
        self.table_with_limits(title, columns, rows, Limits::DEFAULT);
    }

    /// Like [`Self::table`], but folds all rows.
    pub(crate) fn folded_table(&mut self, title: &str, columns: &[Column], rows: &[Row]) {
        self.table_with_limits(title, columns, rows, Limits::FOLDED);
    }

    /// Like [`Self::table`], but folds no rows, and may take most of the document.
    pub(crate) fn main_table(&mut self, title: &str, columns: &[Column], rows: &[Row]) {
        self.table_with_limits(title, columns, rows, Limits::MAIN_TABLE);
    }

    pub(crate) fn into_text(self) -> String {
        self.0
    }

    fn table_with_limits(&mut self, title: &str, columns: &[Column], rows: &[Row], limits: Limits) {
        let has_content = |index: usize| {
            let mut cells = rows.iter().filter_map(|row| row.get(index));
            cells.any(|cell| !cell.is_empty())
        };
        let is_shown: Vec<bool> = (0..columns.len()).map(has_content).collect();
        let line = |cells: &mut dyn Iterator<Item = &str>| {
            let mut line = "|".to_owned();
            for (cell, _) in cells.zip(&is_shown).filter(|(_, is_shown)| **is_shown) {
                line.extend([" ", cell, " |"]);
            }
            line + "\n"
        };
        let names = line(&mut columns.iter().map(|column| match column {
            Column::Text(name) | Column::Number(name) => *name,
        }));
        let alignments = line(&mut columns.iter().map(|column| match column {
            Column::Text(_) => "---",
            Column::Number(_) => "---:",
        }));
        let mut lines = rows
            .iter()
            .map(|row| line(&mut row.iter().map(String::as_str)));
        self.section(title, &(names + &alignments), &mut lines, limits);
    }

    fn section(
        &mut self,
        title: &str,
        header: &str,
        lines: &mut dyn ExactSizeIterator<Item = String>,
        limits: Limits,
    ) {
        let total = lines.len();
        if total == 0 {
            return;
        }
        self.block(&format!("### {title}"));
        let budget = MAX_DOCUMENT_BYTES
            .saturating_sub(self.0.len())
            .min(limits.bytes);
        let mut bytes = 0;
        let lines: Vec<String> = lines
            .take_while(|line| {
                bytes += line.len();
                bytes <= budget
            })
            .collect();
        let (shown, folded) = lines.split_at(lines.len().min(limits.visible_rows));
        self.push_lines(header, shown);
        if !folded.is_empty() {
            let more = if shown.is_empty() { "" } else { " more" };
            let count = inline::count(folded.len() as u64);
            self.block(&format!("<details><summary>Show {count}{more}</summary>"));
            self.push_lines(header, folded);
            self.block("</details>");
        }
        if lines.len() < total {
            self.block(&format!(
                "_Not shown: {} of {}. The JSON report has all of them._",
                inline::count((total - lines.len()) as u64),
                inline::count(total as u64)
            ));
        }
    }

    fn push_lines(&mut self, header: &str, lines: &[String]) {
        if !lines.is_empty() {
            self.0.extend([header, &lines.concat(), "\n"]);
        }
    }
}
