//! Shortens the output of similar dry runs to the lines that the first one did not print.

use std::{collections::BTreeSet, mem::take, sync::LazyLock};

use regex::Regex;

use super::state::TERMINAL;

#[expect(clippy::expect_used, reason = "the pattern is a constant")]
static RUN_ID: LazyLock<Regex> =
    LazyLock::new(|| Regex::new("r[0-9a-f]{8}-[0-9a-f]{6}").expect("valid pattern"));

#[derive(Default)]
pub struct LineFilter {
    /// Each line of the first output, after its headings and without run IDs.
    recorded: BTreeSet<String>,
    has_recorded: bool,
}

impl LineFilter {
    /// The first call records the printed lines, and later calls omit them.
    pub fn apply<T>(&mut self, print: impl FnOnce() -> T) -> T {
        TERMINAL.lock().line_filter = Some(take(self));
        let result = print();
        *self = TERMINAL.lock().line_filter.take().unwrap_or_default();
        self.has_recorded = true;
        result
    }
}

/// A remaining line keeps its headings, which are the less indented lines above it.
pub(super) fn filter(text: String) -> String {
    let mut terminal = TERMINAL.lock();
    let Some(filter) = &mut terminal.line_filter else {
        return text;
    };
    let indent = |line: &str| line.len() - line.trim_start_matches(' ').len();
    let (mut path, mut printed_depth, mut output) = (Vec::<&str>::new(), 0, String::new());
    for line in text.split_inclusive('\n') {
        path.retain(|heading| indent(heading) < indent(line));
        printed_depth = path.len().min(printed_depth);
        path.push(line);
        let key = RUN_ID.replace_all(&path.concat(), "").into_owned();
        if !filter.has_recorded {
            filter.recorded.insert(key);
        } else if filter.recorded.contains(&key) {
            continue;
        }
        output.extend(path.iter().skip(printed_depth).copied());
        printed_depth = path.len();
    }
    output
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn omits_lines_of_first_output() {
        let text = || "warning-events: 5 requests\n".to_owned();
        let mut line_filter = LineFilter::default();
        assert_eq!(line_filter.apply(|| filter(text())), text());
        assert_eq!(line_filter.apply(|| filter(text())), "");
        assert_eq!(filter(text()), text());
    }
}
