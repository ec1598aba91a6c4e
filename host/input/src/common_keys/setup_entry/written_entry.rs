//! A set-up entry before the substitution of variables, which shows where its values come from.

use std::path::Path;

use kperf_variables::{Token, tokens};
use serde_json::Value;

use super::program::to_absolute;
use crate::{field_types::value_at, variables::ResolvedVariables};

pub(super) struct WrittenEntry<'a> {
    variables: &'a ResolvedVariables,
    index: usize,
}

impl<'a> WrittenEntry<'a> {
    pub(super) fn new(variables: &'a ResolvedVariables, index: usize) -> Self {
        Self { variables, index }
    }

    /// Returns the variable of which the program's path consists.
    pub(super) fn program_variable(&self) -> Option<&'a str> {
        let text = self.text_at(&self.path(&["start", "0"]))?;
        match tokens(text, |_| true)[..] {
            [Token::Variable(reference)] => Some(reference.name),
            _ => None,
        }
    }

    /// Returns whether the command line sets the value at `keys`, or the variable with which the value starts.
    pub(super) fn starts_on_command_line(&self, keys: &[&str]) -> bool {
        let mut path = self.path(keys);
        // A variable may start with another variable.
        for _ in 0..=self.variables.values.len() {
            if self.variables.settings.is_from_command_line(&path) {
                return true;
            }
            let (_, text) = split_flag(self.text_at(&path).unwrap_or_default());
            let Some(&Token::Variable(reference)) = tokens(text, |_| true).first() else {
                return false;
            };
            path = vec!["variables".to_owned(), reference.name.to_owned()];
        }
        false
    }

    /// Makes `./PATH` or `--flag=./PATH` absolute if it comes from the command line, because the program runs in the file's directory.
    pub(super) fn resolve_path(&self, keys: &[&str], word: String) -> String {
        let (flag, value) = split_flag(&word);
        let is_relative = value.starts_with("./") || value.starts_with("../");
        match is_relative && self.starts_on_command_line(keys) {
            true => format!("{flag}{}", to_absolute(Path::new(value)).display()),
            false => word,
        }
    }

    fn path(&self, keys: &[&str]) -> Vec<String> {
        // A runner group file may have the set-up in its profile.
        let parent = self.variables.file["loadProfile"]
            .get("setup")
            .map(|_| "loadProfile");
        let index = self.index.to_string();
        let path = parent
            .into_iter()
            .chain(["setup", &index])
            .chain(keys.iter().copied());
        path.map(str::to_owned).collect()
    }

    fn text_at(&self, path: &[String]) -> Option<&'a str> {
        value_at(&self.variables.file, path).and_then(Value::as_str)
    }
}

/// Splits `--flag=VALUE` after the equals sign. Any other word is a value.
fn split_flag(word: &str) -> (&str, &str) {
    let end = word.find('=').filter(|_| word.starts_with('-'));
    word.split_at(end.map_or(0, |end| end + 1))
}
