//! Warns about values of `--set` that are valid, but probably not what the user meant. A value may be a secret, so no
//! message quotes it.

use std::path::Path;

use super::{Override, OverrideValue};
use crate::input::document::Document;

impl Override {
    /// `splits_assignments` is true if the file's format accepts several key paths in one flag.
    pub fn likely_mistake(&self, splits_assignments: bool) -> Option<String> {
        let OverrideValue::Text(text) = &self.value else {
            return None;
        };
        if self.is_varied || self.source() != "--set" {
            return None;
        }
        let name = self.name();
        if text.starts_with(['[', '{']) && serde_json::from_str::<serde_json::Value>(text).is_ok() {
            let document = Document::parse_plain(text, Path::new(""), false).ok()?;
            let problem = document.changed_digits("", &document.value).pop()?;
            return Some(format!("--set {name}: {}", problem.message));
        }
        let is_split = splits_assignments && self.clone().split_assignments().len() > 1;
        (has_further_assignment(self.unquoted_text()?) && !is_split).then(|| {
            format!(
                "--set {name}: the text after the comma is a part of the value; use one --set for each key, \
                 or quote the value: --set '{name}=\"VALUE\"'"
            )
        })
    }
}

/// Recognises Helm's `--set a=1,b=2`. The value of `--set selector=a=1,b=2` starts with an assignment.
fn has_further_assignment(value: &str) -> bool {
    let Some((first, rest)) = value.split_once(',') else {
        return false;
    };
    let is_name = |text: &str| {
        text.starts_with(|c: char| c.is_ascii_alphabetic())
            && text
                .chars()
                .all(|c| c.is_ascii_alphanumeric() || "_.-".contains(c))
    };
    !first.contains('=') && rest.split_once('=').is_some_and(|(name, _)| is_name(name))
}
