//! Writes Markdown that GitHub and mdBook render alike.

/// Renders a table. Cells are Markdown on one line. A column whose cells are all empty is omitted.
pub(super) fn table<const N: usize>(header: [&str; N], rows: &[[String; N]]) -> String {
    let line = |cells: [&str; N]| {
        let cells: Vec<String> = (0..N)
            .filter(|&column| rows.iter().any(|row| !row[column].is_empty()))
            // A `|` ends the cell even inside a code span.
            .map(|column| cells[column].replace('|', "\\|"))
            .collect();
        format!("| {} |\n", cells.join(" | "))
    };
    let body = rows
        .iter()
        .map(|row| line(row.each_ref().map(String::as_str)));
    [line(header), line(["---"; N])]
        .into_iter()
        .chain(body)
        .collect()
}

pub(super) fn code(text: impl std::fmt::Display) -> String {
    format!("`{text}`")
}

/// Formats items as code, separated by commas.
pub(super) fn code_list(items: impl IntoIterator<Item = impl std::fmt::Display>) -> String {
    items.into_iter().map(code).collect::<Vec<_>>().join(", ")
}

/// Links to the heading with the given text. `page` is empty for the current page.
pub(super) fn heading_link(label: &str, page: &str, heading: &str) -> String {
    format!(
        "[{label}]({page}#{})",
        heading.to_lowercase().replace(' ', "-")
    )
}

/// Converts plain text with `code spans` to one line of Markdown.
pub(super) fn escape(text: &str) -> String {
    let line = text.split_whitespace().collect::<Vec<_>>().join(" ");
    line.split('`')
        .enumerate()
        .map(|(index, part)| match index % 2 {
            0 => part.split_inclusive([' ', '(']).map(escape_word).collect(),
            _ => code(part),
        })
        .collect()
}

/// Formats a flag as code, because mdBook would turn its `--` into a dash.
fn escape_word(word: &str) -> String {
    let flag_length = match word.starts_with("--") {
        true => word
            .find(|c: char| !c.is_ascii_alphanumeric() && !"-=".contains(c))
            .unwrap_or(word.len()),
        false => 0,
    };
    let (flag, rest) = word.split_at(flag_length);
    let mut escaped = if flag.is_empty() {
        String::new()
    } else {
        code(flag)
    };
    for c in rest.chars() {
        match c {
            '<' => escaped.push_str("&lt;"),
            '\\' | '*' | '[' | '~' | '$' => escaped.extend(['\\', c]),
            _ => escaped.push(c),
        }
    }
    escaped
}

/// Like [`escape`], and ends the text with a period, which clap removes.
pub(super) fn sentence(text: &str) -> String {
    let text = escape(text);
    if text.is_empty() || text.ends_with(['.', ':', '?']) {
        return text;
    }
    text + "."
}

#[test]
fn escapes_markup_outside_code_spans() {
    let cell = escape("a|b <c>\n *d* (--rate), `x < y|z`");
    assert_eq!(
        table(["used", "empty"], &[[cell, String::new()]]),
        "| used |\n| --- |\n| a\\|b &lt;c> \\*d\\* (`--rate`), `x < y\\|z` |\n"
    );
}
