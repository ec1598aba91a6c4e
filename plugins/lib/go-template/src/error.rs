//! Template errors and their source positions.

use std::fmt;

/// An error from parsing or rendering a template: `density.yaml:3:14: function "foo" not defined`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TemplateError {
    /// The name that the template was given when it was parsed.
    pub name: String,
    /// Line number, starting at 1.
    pub line: usize,
    /// Column in characters, starting at 1.
    pub column: usize,
    /// A one-sentence description of the error.
    pub message: String,
}

impl fmt::Display for TemplateError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            name,
            line,
            column,
            message,
        } = self;
        write!(f, "{name}:{line}:{column}: {message}")
    }
}

impl std::error::Error for TemplateError {}

/// An error whose position is a byte offset that has not yet been converted to a line and column.
#[derive(Debug)]
pub(crate) struct OffsetError {
    pub(crate) byte_offset: usize,
    /// Index of the source that the offset refers to; `None` means the main source.
    pub(crate) source: Option<usize>,
    pub(crate) message: String,
}

impl OffsetError {
    pub(crate) fn new(byte_offset: usize, message: impl Into<String>) -> Self {
        Self {
            byte_offset,
            source: None,
            message: message.into(),
        }
    }

    /// Sets the source index unless it is already set, so that the innermost template call wins.
    pub(crate) fn or_source(mut self, source: usize) -> Self {
        self.source.get_or_insert(source);
        self
    }

    pub(crate) fn into_template_error(self, name: &str, text: &str) -> TemplateError {
        let (line, column) = line_and_column(text, self.byte_offset);
        TemplateError {
            name: name.to_owned(),
            line,
            column,
            message: self.message,
        }
    }
}

/// Converts a byte offset to a line and column, both starting at 1. An offset past the end is treated as the end.
pub(crate) fn line_and_column(text: &str, byte_offset: usize) -> (usize, usize) {
    let before = text
        .char_indices()
        .take_while(|(offset, _)| *offset < byte_offset)
        .map(|(_, character)| character);
    let (mut line, mut column) = (1, 1);
    for character in before {
        if character == '\n' {
            line += 1;
            column = 1;
        } else {
            column += 1;
        }
    }
    (line, column)
}
