//! Warns about values of `--set` that are valid, but probably not what the user meant. A value may be a secret, so no
//! message quotes it.

use std::path::Path;

use serde_json::{Map, Value};

use super::{Override, OverrideValue, split_index};
use crate::{document::Document, settings::Origin};

impl Override {
    /// `splits_assignments` is true if the file's format accepts several key paths in one flag. `variables` are those of the file.
    pub fn likely_mistake(
        &self,
        splits_assignments: bool,
        variables: &Map<String, Value>,
    ) -> Option<String> {
        let name = self.name();
        if let Some(key) = self.path.iter().find(|key| split_index(key).is_some()) {
            return Some(format!(
                "{}: `{key}` is a key with brackets, not an item of a list; to add a list, set it as JSON, such as [\"a\"]",
                self.origin
            ));
        }
        let OverrideValue::Text(text) = &self.value else {
            return None;
        };
        if self.origin != Origin::Set {
            return None;
        }
        if text.starts_with(['[', '{']) && serde_json::from_str::<Value>(text).is_ok() {
            let document = Document::parse_plain(text, Path::new(""), false).ok()?;
            let problem = document.changed_digits("", &document.value)?;
            return Some(format!("--set {name}: {}", problem.message));
        }
        let is_split = splits_assignments && self.clone().split_assignments().len() > 1;
        let next = next_assignment(self.unquoted_text()?).filter(|_| !is_split)?;
        // A label selector such as `app,tier=web` has the same syntax.
        let lower_case = name.to_ascii_lowercase();
        let is_selector = lower_case.contains("sel") || lower_case.contains("label");
        let is_key = !is_selector || variables.contains_key(next);
        is_key.then(|| {
            format!(
                "--set {name}: the text after the comma is a part of the value; use one --set for each key, \
                 or quote the value: --set '{name}=\"VALUE\"'"
            )
        })
    }
}

/// Returns the second name of Helm's `--set a=1,b=2`. The value of `--set selector=a=1,b=2` starts with an assignment.
fn next_assignment(value: &str) -> Option<&str> {
    let (first, rest) = value.split_once(',')?;
    let (name, _) = rest.split_once('=')?;
    let is_name = name.starts_with(|c: char| c.is_ascii_alphabetic())
        && name
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || "_.-".contains(c));
    (is_name && !first.contains('=')).then_some(name)
}
