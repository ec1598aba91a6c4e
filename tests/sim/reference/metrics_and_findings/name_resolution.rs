//! Determines the strings that an argument can hold: a literal, a constant, a `format!`, or a column of a table of
//! tuples such as `for (name, value) in [("a", 1), ("b", 2)]`.

use super::rust_tokens::{is_word, items, literal, until};

pub(super) struct SourceFile<'s> {
    /// Relative to the root of the repository.
    pub(super) path: &'s str,
    pub(super) tokens: Vec<&'s str>,
}

pub(super) struct Constant<'s> {
    path: &'s str,
    name: &'s str,
    value: &'s [&'s str],
}

impl SourceFile<'_> {
    /// Returns the constants whose values contain strings.
    pub(super) fn string_constants(&self) -> impl Iterator<Item = Constant<'_>> {
        self.tokens.iter().enumerate().filter_map(|(index, token)| {
            if *token != "const" {
                return None;
            }
            let [name, ":", rest @ ..] = &self.tokens[index + 1..] else {
                return None;
            };
            let value = until(rest.get(until(rest, &["="]).len() + 1..)?, &[";"]);
            let has_strings = value.iter().any(|token| literal(token).is_some());
            let path = self.path;
            has_strings.then_some(Constant { path, name, value })
        })
    }
}

/// A position in a source file.
#[derive(Clone, Copy)]
pub(super) struct Site<'s> {
    pub(super) constants: &'s [Constant<'s>],
    pub(super) file: &'s SourceFile<'s>,
    pub(super) index: usize,
}

impl<'s> Site<'s> {
    /// The tokens from the name of the enclosing function to this position.
    pub(super) fn preceding(self) -> &'s [&'s str] {
        let before = &self.file.tokens[..self.index];
        let keyword = before.iter().rposition(|token| *token == "fn");
        &before[keyword.map_or(0, |index| index + 1)..]
    }

    /// Returns the position of a token of [`Self::preceding`].
    fn back_to(self, offset: usize) -> Self {
        let index = self.index - self.preceding().len() + offset;
        Self { index, ..self }
    }

    /// Returns the possible values, with `*` for the parts that are only known at run time. Empty if nothing is known.
    pub(super) fn resolve(self, expression: &[&str]) -> Vec<String> {
        let expression = expression.strip_prefix(&["&"]).unwrap_or(expression);
        match expression {
            ["format", "!", "(", template, ..] => self.expand(literal(template).unwrap()),
            // A dereferenced number, such as an HTTP status.
            ["*", _] => vec!["*".to_owned()],
            [value] | [value, ".", "to_owned" | "into", "(", ")"] | [.., ":", ":", value] => {
                if let Some(text) = literal(value) {
                    vec![text.to_owned()]
                } else if let Some(definition) = self.constant(value) {
                    self.resolve(definition)
                } else {
                    self.column(value).unwrap_or_else(|| self.variable(value))
                }
            }
            _ => Vec::new(),
        }
    }

    fn expand(self, template: &str) -> Vec<String> {
        let Some((before, rest)) = template.split_once('{') else {
            return vec![template.to_owned()];
        };
        let (placeholder, rest) = rest.split_once('}').unwrap();
        let mut values = self.resolve(&[placeholder]);
        if values.is_empty() {
            values.push("*".to_owned());
        }
        let endings = self.expand(rest);
        let with_endings = |value: String| {
            let start = format!("{before}{value}");
            endings.iter().map(move |end| format!("{start}{end}"))
        };
        values.into_iter().flat_map(with_endings).collect()
    }

    /// Finds the value of a constant. Prefers the file whose path is closest to this one, and then a shared library.
    fn constant(self, name: &str) -> Option<&'s [&'s str]> {
        let definitions = self
            .constants
            .iter()
            .filter(|constant| constant.name == name);
        let closest = definitions.max_by_key(|constant| {
            let bytes = constant.path.bytes().zip(self.file.path.bytes());
            let common_prefix = bytes.take_while(|(a, b)| a == b).count();
            (common_prefix, constant.path.starts_with("lib/"))
        });
        closest.map(|constant| constant.value)
    }

    /// Resolves a variable that a tuple pattern binds. `None` if there is no such pattern.
    fn column(self, name: &str) -> Option<Vec<String>> {
        let preceding = self.preceding();
        let shadowed_until = self.binding(name).unwrap_or(1);
        (shadowed_until..preceding.len()).rev().find_map(|open| {
            let keyword = preceding[open - 1];
            if preceding[open] != "(" || !["for", "let", "|"].contains(&keyword) {
                return None;
            }
            let pattern = items(&preceding[open + 1..]);
            let column = pattern.iter().position(|item| *item == [name])?;
            // Skip the pattern and `in` or `=`.
            let source = open + until(&preceding[open + 1..], &[]).len() + 3;
            let table = match keyword {
                "for" => until(&preceding[source..], &["{"]),
                "let" => until(&preceding[source..], &[";"]),
                _ => &preceding[..open],
            };
            let table = self.constant(table[0]).unwrap_or(table);
            let rows = tuples(table).filter(|row| row.len() == pattern.len());
            let outer = self.back_to(open);
            Some(rows.flat_map(|row| outer.resolve(row[column])).collect())
        })
    }

    /// Resolves a variable that `let` binds to a `format!` or to a `match` with literal arms.
    fn variable(self, name: &str) -> Vec<String> {
        let Some(start) = self.binding(name) else {
            return Vec::new();
        };
        match until(&self.preceding()[start..], &[";"]) {
            ["match", arms @ ..] => arms
                .iter()
                .filter_map(|token| literal(token).map(str::to_owned))
                .collect(),
            value @ ["format", ..] => self.back_to(start - 1).resolve(value),
            _ => Vec::new(),
        }
    }

    /// Returns the index in [`Self::preceding`] after the last `let name =`.
    fn binding(self, name: &str) -> Option<usize> {
        let mut windows = self.preceding().windows(3);
        Some(windows.rposition(|window| window == ["let", name, "="])? + 3)
    }
}

/// Returns the items of each pair of parentheses that does not belong to a call.
fn tuples<'s>(tokens: &'s [&'s str]) -> impl Iterator<Item = Vec<&'s [&'s str]>> {
    (1..tokens.len())
        .filter(|&open| {
            tokens[open] == "(" && !is_word(tokens[open - 1]) && tokens[open - 1] != "!"
        })
        .map(|open| items(&tokens[open + 1..]))
}
