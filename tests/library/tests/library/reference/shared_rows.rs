//! Replaces the rows that an earlier table has with their names and a link to that table.

use super::markdown::table;

/// Shorter descriptions are repeated, because reading them takes less time than following a link.
const MIN_SHARED_WORDS: usize = 20;

/// Renders a series of tables. The first column has the name of a row, and the last column its description.
pub(super) struct Tables<const N: usize> {
    header: [&'static str; N],
    rendered: Vec<RenderedTable<N>>,
}

struct RenderedTable<const N: usize> {
    link: String,
    /// Only the rows that the table shows in full, so that a link never leads to another link.
    rows: Vec<[String; N]>,
}

impl<const N: usize> Tables<N> {
    pub(super) fn new(header: [&'static str; N]) -> Self {
        Self {
            header,
            rendered: Vec::new(),
        }
    }

    /// Later tables refer to this table with `link`.
    pub(super) fn render(&mut self, link: String, mut rows: Vec<[String; N]>) -> String {
        let mut paragraphs = Vec::new();
        while let Some(earlier) = self.best_match(&rows) {
            let names: Vec<String> = rows
                .extract_if(.., |row| earlier.rows.contains(row))
                .map(|row| short_form(&row))
                .collect();
            paragraphs.push(format!(
                "Shares these {}s with {}: {}.\n",
                self.header[0],
                earlier.link,
                names.join(", ")
            ));
        }
        if !rows.is_empty() {
            paragraphs.push(table(self.header, &rows));
        }
        self.rendered.push(RenderedTable { link, rows });
        paragraphs.join("\n")
    }

    fn best_match(&self, rows: &[[String; N]]) -> Option<&RenderedTable<N>> {
        self.rendered
            .iter()
            .rev() // `max_by_key` returns the last of equal matches.
            .max_by_key(|earlier| earlier.shared_words(rows))
            .filter(|earlier| earlier.shared_words(rows) >= MIN_SHARED_WORDS)
    }
}

impl<const N: usize> RenderedTable<N> {
    fn shared_words(&self, rows: &[[String; N]]) -> usize {
        rows.iter()
            .filter(|row| self.rows.contains(row))
            .map(|row| row[N - 1].split_whitespace().count())
            .sum()
    }
}

/// The name of a row without its aliases, and whether the flag or key is required.
fn short_form(row: &[String]) -> String {
    let name = row[0].split(", ").next().unwrap();
    match row.iter().any(|cell| cell == "required") {
        true => format!("{name} (required)"),
        false => name.to_owned(),
    }
}

#[test]
fn links_identical_rows_to_their_full_description() {
    let description = "word ".repeat(MIN_SHARED_WORDS);
    let row = |name: &str, default: &str| [name, default, &description].map(str::to_owned);
    let header = ["flag", "default", "description"];
    let mut tables = Tables::new(header);
    let shared = row("--all, -a", "required");
    tables.render("first".into(), vec![shared.clone(), row("--burst", "1")]);

    let sentence = "Shares these flags with first: --all (required).\n";
    assert_eq!(
        tables.render("second".into(), vec![shared.clone(), row("--burst", "2")]),
        format!("{sentence}\n{}", table(header, &[row("--burst", "2")]))
    );
    assert_eq!(tables.render("third".into(), vec![shared]), sentence);
}
