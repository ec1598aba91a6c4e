//! The layout that all summaries share: labelled fields, headings, lists and tables, in 80 columns.
//!
//! Labels and headings are this program's own text, and only they start in the first column. All other text is treated
//! as untrusted: see [`super::sanitise_and_wrap`].

mod grid;

pub(super) use self::grid::GridColumn;
use super::sanitise_and_wrap::{clean, width, wrap};

/// Maximum width of a line in display columns. Only a single word that does not fit, such as a URL, exceeds it.
pub const WIDTH: usize = 80;

const INDENT: usize = 2;
pub(super) const COLUMN_GAP: usize = 2;
const REMARK_GAP: usize = COLUMN_GAP + 1;
const MIN_LABEL_WIDTH: usize = 8;
/// Minimum width of a column of values, so that the columns of most tables are equally wide.
const MIN_CELL_WIDTH: usize = 7;
/// A wider cell does not widen the other rows.
const MAX_CELL_WIDTH: usize = 30;

/// How a summary is rendered.
#[derive(Clone, Copy, Debug, Default)]
pub struct Style {
    /// Show all rows, and details such as seeds.
    pub verbose: bool,
    /// Use ANSI colours.
    pub colour: bool,
}

/// The meaning of a text, which determines its colour.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Tone {
    #[default]
    Plain,
    Heading,
    Faint,
    Good,
    Caution,
    Bad,
}

impl Style {
    pub(super) fn paint(self, text: &str, tone: Tone) -> String {
        let code = match tone {
            Tone::Plain => return text.to_owned(),
            _ if !self.colour || text.is_empty() => return text.to_owned(),
            Tone::Heading => "1",
            Tone::Faint => "2",
            Tone::Good => "32",
            Tone::Caution => "33",
            Tone::Bad => "31",
        };
        format!("\x1b[{code}m{text}\x1b[0m")
    }
}

/// A labelled value. An empty label continues the previous field.
#[derive(Debug)]
pub struct Field {
    label: &'static str,
    value: String,
    tone: Tone,
}

impl Field {
    pub fn new(label: &'static str, value: impl Into<String>) -> Self {
        Self {
            label,
            value: value.into(),
            tone: Tone::Plain,
        }
    }

    #[must_use]
    pub fn with_tone(self, tone: Tone) -> Self {
        Self { tone, ..self }
    }
}

/// A row of a [`Table`]: `status  name  cells…  remark`.
#[derive(Clone, Debug, Default)]
pub struct Row {
    /// A subheading. Consecutive rows of the same group share it.
    pub group: Option<(String, Tone)>,
    pub status: Option<(&'static str, Tone)>,
    /// A name that is too wide for its column gets its own line.
    pub name: String,
    /// Right-aligned.
    pub cells: Vec<String>,
    /// Follows the cells if it fits, and otherwise gets its own line.
    pub remark: String,
    /// Always gets its own line.
    pub detail: String,
}

impl Row {
    pub fn new(name: impl Into<String>, cells: impl IntoIterator<Item = String>) -> Self {
        Self {
            name: name.into(),
            cells: cells.into_iter().collect(),
            ..Self::default()
        }
    }
}

#[derive(Debug)]
pub struct Table {
    title: String,
    headers: Vec<String>,
    rows: Vec<Row>,
}

/// The widths of a table's columns. `indent` and `status` include the gap that follows them.
struct Columns {
    indent: usize,
    status: usize,
    name: usize,
    cells: Vec<usize>,
}

impl Columns {
    fn name_start(&self) -> usize {
        self.indent + self.status
    }

    fn cells_width(&self) -> usize {
        self.cells.iter().map(|cell| COLUMN_GAP + cell).sum()
    }

    fn align(&self, cells: &[String]) -> String {
        let aligned = cells.iter().zip(&self.cells).map(|(cell, column)| {
            let cell = clean(cell);
            spaces(COLUMN_GAP + column.saturating_sub(width(&cell))) + &cell
        });
        aligned.collect()
    }
}

impl Table {
    pub fn new(title: &str, headers: &[&str], rows: impl IntoIterator<Item = Row>) -> Self {
        Self {
            title: title.to_owned(),
            headers: headers.iter().map(|&header| header.to_owned()).collect(),
            rows: rows.into_iter().collect(),
        }
    }

    /// Returns whether the name and the cells of every row fit on one line.
    pub fn fits(&self) -> bool {
        let columns = self.columns();
        let is_whole = |row: &Row| width(&clean(&row.name)) <= columns.name;
        columns.name_start() + columns.name + columns.cells_width() <= WIDTH
            && self.rows.iter().all(is_whole)
    }

    /// Removes all remarks if any remark would need its own line.
    pub(super) fn drop_remarks_unless_they_fit(&mut self) {
        let columns = self.columns();
        let start = columns.name_start() + columns.name + columns.cells_width() + REMARK_GAP;
        let is_too_wide = |row: &Row| start + width(&clean(&row.remark)) > WIDTH;
        if self.rows.iter().any(is_too_wide) {
            for row in &mut self.rows {
                row.remark.clear();
            }
        }
    }

    fn columns(&self) -> Columns {
        let cell_widths = self.headers.iter().enumerate().map(|(index, header)| {
            let cells = self.rows.iter().filter_map(|row| row.cells.get(index));
            let widths = cells.chain([header]).map(|cell| width(&clean(cell)));
            widths.fold(MIN_CELL_WIDTH, usize::max).min(MAX_CELL_WIDTH)
        });
        let statuses = self.rows.iter().filter_map(|row| row.status);
        let status = statuses.map(|(status, _)| status.len() + COLUMN_GAP).max();
        let has_groups = self.rows.iter().any(|row| row.group.is_some());
        let mut columns = Columns {
            indent: if has_groups { 2 * INDENT } else { INDENT },
            status: status.unwrap_or(0),
            name: 0,
            cells: cell_widths.collect(),
        };
        // In a table without cells, the remarks are the values, so they need space too.
        let reserved = match columns.cells_width() {
            0 => 2 * (COLUMN_GAP + MIN_CELL_WIDTH),
            cells => cells,
        };
        let available = WIDTH.saturating_sub(columns.name_start() + reserved);
        let names = self.rows.iter().map(|row| width(&clean(&row.name)));
        let title = self.title.len().saturating_sub(columns.name_start());
        columns.name = names
            .filter(|name| *name <= available)
            .fold(title, usize::max);
        columns
    }
}

/// Builds the text of a summary from blocks, with an empty line after each block.
#[derive(Debug)]
pub struct Layout {
    style: Style,
    text: String,
}

impl Layout {
    pub fn new(style: Style) -> Self {
        Self {
            style,
            text: String::new(),
        }
    }

    pub fn is_verbose(&self) -> bool {
        self.style.verbose
    }

    /// Returns how many items of a list to show: `max`, or all in a verbose summary.
    pub fn limit(&self, max: usize) -> usize {
        if self.is_verbose() { usize::MAX } else { max }
    }

    /// Replaces the items after the first `max` with their number, unless the summary is verbose.
    pub(super) fn abridge(
        &self,
        items: impl IntoIterator<Item = String>,
        max: usize,
    ) -> Vec<String> {
        let mut items = items.into_iter();
        let mut shown: Vec<String> = items.by_ref().take(self.limit(max)).collect();
        if let omitted @ 1.. = items.count() {
            shown.push(format!("({omitted} more with -v)"));
        }
        shown
    }

    /// Writes a block of fields, with their values aligned.
    pub fn fields(&mut self, fields: &[Field]) {
        let labels = fields.iter().map(|field| field.label.len());
        let indent = labels.fold(MIN_LABEL_WIDTH, usize::max) + COLUMN_GAP;
        for field in fields {
            let mut prefix =
                self.style.paint(field.label, Tone::Heading) + &spaces(indent - field.label.len());
            for line in wrap(&field.value, WIDTH - indent, WIDTH - indent) {
                self.push(&(prefix + &self.style.paint(&line, field.tone)));
                prefix = spaces(indent);
            }
        }
        self.end_block();
    }

    /// Starts a block of items. [`Layout::end_block`] ends it.
    pub fn heading(&mut self, title: &'static str) {
        self.push(&self.style.paint(title, Tone::Heading));
    }

    /// Writes an item of a list, with a hanging indent.
    pub fn item(&mut self, text: &str, tone: Tone) {
        self.wrapped(text, tone, (INDENT, 2 * INDENT));
    }

    /// Writes an indented paragraph.
    pub fn paragraph(&mut self, text: &str, tone: Tone) {
        self.wrapped(text, tone, (INDENT, INDENT));
    }

    /// Writes how many items only a verbose summary shows, if there are any.
    pub fn omitted(&mut self, total: usize, shown: usize) {
        if let Some(omitted @ 1..) = total.checked_sub(shown) {
            self.item(&format!("({omitted} more with -v)"), Tone::Faint);
        }
    }

    /// Writes a table, unless it has no rows. [`Layout::end_block`] ends it, so that remarks can follow.
    pub fn table(&mut self, table: &Table) {
        if table.rows.is_empty() {
            return;
        }
        let columns = table.columns();
        let padding = (columns.name_start() + columns.name).saturating_sub(table.title.len());
        let title = self.style.paint(&table.title, Tone::Heading);
        self.push(&(title + &spaces(padding) + &columns.align(&table.headers)));
        let mut group = None;
        for row in &table.rows {
            if let Some((name, tone)) = row.group.as_ref().filter(|new| group != Some(*new)) {
                self.item(name, *tone);
            }
            group = row.group.as_ref();
            self.row(row, &columns);
        }
    }

    /// Writes a table as a complete block. Shows its first `max_rows` rows, or all in a verbose summary.
    pub fn limited_table(&mut self, mut table: Table, max_rows: usize) {
        let total = table.rows.len();
        table.rows.truncate(self.limit(max_rows));
        self.table(&table);
        self.omitted(total, table.rows.len());
        self.end_block();
    }

    pub fn end_block(&mut self) {
        if !self.text.is_empty() && !self.text.ends_with("\n\n") {
            self.text.push('\n');
        }
    }

    pub fn into_text(self) -> String {
        self.text
    }

    fn row(&mut self, row: &Row, columns: &Columns) {
        let start = columns.name_start();
        let (hanging, name_end) = (start + INDENT, start + columns.name);
        let (status, tone) = row.status.unwrap_or_default();
        let mut line = spaces(columns.indent)
            + &self.style.paint(status, tone)
            + &spaces(columns.status - status.len());
        let mut column = start;
        let name = wrap(&row.name, WIDTH - start, WIDTH - hanging);
        for (index, part) in name.iter().enumerate() {
            if index > 0 {
                self.push(&line);
                (line, column) = (spaces(hanging), hanging);
            }
            line.push_str(part);
            column += width(part);
        }
        let cells = columns.align(&row.cells);
        if column > name_end && !cells.is_empty() {
            self.push(&line);
            (line, column) = (String::new(), 0);
        }
        line = line + &spaces(name_end.saturating_sub(column)) + &cells;
        column = column.max(name_end) + width(&cells);

        // Without cells, the remark is the row's value.
        let tone = if cells.is_empty() {
            Tone::Plain
        } else {
            Tone::Faint
        };
        let (remark, gap) = (clean(&row.remark), REMARK_GAP);
        if column + gap + width(&remark) <= WIDTH {
            self.push(&(line + &spaces(gap) + &self.style.paint(&remark, tone)));
        } else {
            self.push(&line);
            self.wrapped(&remark, tone, (hanging, hanging));
        }
        self.wrapped(&row.detail, Tone::Plain, (hanging, hanging));
    }

    fn wrapped(&mut self, text: &str, tone: Tone, (first, rest): (usize, usize)) {
        for (index, line) in wrap(text, WIDTH - first, WIDTH - rest).iter().enumerate() {
            let indent = if index == 0 { first } else { rest };
            self.push(&(spaces(indent) + &self.style.paint(line, tone)));
        }
    }

    fn push(&mut self, line: &str) {
        self.text.push_str(line.trim_end());
        self.text.push('\n');
    }
}

fn spaces(count: usize) -> String {
    " ".repeat(count)
}
