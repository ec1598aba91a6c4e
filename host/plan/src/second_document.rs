//! Finds a second YAML document in a file of which, as in other tools, only the first document is read. The readers of
//! our own formats reject such a file.

use std::path::Path;

use kperf_input::{profile::Problem, warning::Warning};
use kperf_text::file::{self, Kind};

/// Leaves a pipe that the host has not read to the plugin.
pub(super) fn warning(path: &Path) -> Option<Warning> {
    if !file::can_reread(path) {
        return None;
    }
    find(path, &file::read(path, Kind::CONFIGURATION).ok()?)
}

pub(super) fn find(path: &Path, text: &str) -> Option<Warning> {
    let line = start_line(text)?;
    Some(Warning::IgnoredKey(Problem {
        file: Some(path.to_owned()),
        position: Some((line, 1)),
        path: String::new(),
        message: "a second YAML document starts here, but only the first is read; merge it into the first document, or remove it".to_owned(),
    }))
}

/// Scans the lines, because a template is not valid YAML. YAML allows a marker at the start of a line only between
/// documents.
fn start_line(text: &str) -> Option<usize> {
    let (mut has_content, mut marker_line) = (false, None);
    for (number, mut line) in (1..).zip(text.lines()) {
        let marker = line.split([' ', '\t']).next().unwrap_or_default();
        if matches!(marker, "---" | "...") {
            marker_line = has_content.then_some(number);
            line = line.strip_prefix(marker).unwrap_or_default();
        }
        // Comments, directives and template actions are no content.
        let line = line.trim_start();
        if !line.is_empty() && !line.starts_with(['#', '%']) && !line.starts_with("{{") {
            if marker_line.is_some() {
                return marker_line;
            }
            has_content = true;
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_only_a_second_document_with_content() {
        for (text, expected) in [
            ("a: 1\n---\nb: 2\n", Some(2)),
            ("---\na: 1\n...\n--- {b: 2}\n", Some(4)),
            ("# comment\n{{$a := 1}}\n---\na: {{$a}}\n", None),
            ("a: 1\n---\n# comment\n", None),
            ("a: |\n  ---\n  b\n", None),
        ] {
            assert_eq!(start_line(text), expected, "{text}");
        }
    }
}
