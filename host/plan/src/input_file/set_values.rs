//! Checks the values that flags pass to the templates of another tool. `--set` parses them as JSON, as that tool does.

use kperf_input::{file_types::FileType, overrides::Override, settings::Origin};
use serde_json::Number;

use super::environment::parse_without_loss;

/// Strings that are false in YAML 1.1 or in an environment variable.
const FALSE_WORDS: [&str; 3] = ["off", "no", "false"];

/// Returns a warning if a template does not get the value of `--set` as the user probably meant it.
pub(super) fn type_warning(item: &Override, file_type: &FileType) -> Option<String> {
    if item.origin != Origin::Set {
        return None;
    }
    let name =
        name_below(item, file_type.variables.as_deref()).or_else(|| text_path(item, file_type))?;
    let text = item.unquoted_text()?;
    // The value may be a secret, so the messages do not quote it.
    if loses_digits(text) {
        return Some(format!(
            "--set {name}: the value is parsed as a number, and is written with other digits (1.30 becomes 1.3); \
             write the shortest form of a number, or quote text: --set '{name}=\"VALUE\"'"
        ));
    }
    let is_false_word =
        text != "false" && FALSE_WORDS.contains(&text.to_ascii_lowercase().as_str());
    is_false_word.then(|| {
        format!(
            "--set {name}: the value is a string, which a template treats as true; write `false` for the boolean, \
             or quote the string: --set '{name}=\"VALUE\"'"
        )
    })
}

/// Makes the varied value of a key path a string if a number would have other digits.
pub(super) fn keep_varied_digits(item: Override, file_type: &FileType) -> Override {
    let is_varied_text = item.origin.is_varied() && text_path(&item, file_type).is_some();
    match item.unquoted_text() {
        Some(text) if is_varied_text && loses_digits(text) => {
            item.with_value(&item.path.join("."), text)
        }
        _ => item,
    }
}

/// Returns an override with the names of the variables that a template must use. A file of variables may serve other
/// tests too, and an experiment checks its varied variables itself.
pub(super) fn explicit_variables(overrides: &[Override], file_type: &FileType) -> Option<Override> {
    let key = file_type.explicit_variables.as_ref()?;
    let names: Vec<&str> = overrides
        .iter()
        .filter(|item| !item.origin.is_varied() && !item.origin.is_shared())
        .filter(|item| file_type.variables.as_deref() == Some(item.key()))
        .filter_map(|item| item.path.get(1).map(String::as_str))
        .collect();
    (!names.is_empty()).then(|| Override::new(key, names, Origin::Default))
}

fn loses_digits(text: &str) -> bool {
    text.parse::<Number>().is_ok() && parse_without_loss(text).is_string()
}

/// Returns the path that an override has below the configuration key `key`.
fn name_below(item: &Override, key: Option<&str>) -> Option<String> {
    let (first, rest) = item.path.split_first()?;
    (key == Some(first.as_str()) && !rest.is_empty()).then(|| rest.join("."))
}

/// Returns the key path that an override sets in the file, if the value there has no fixed numeric type.
fn text_path(item: &Override, file_type: &FileType) -> Option<String> {
    let is_text = item
        .path
        .iter()
        .any(|key| file_type.text_keys.contains(key));
    name_below(item, file_type.paths.as_deref()).filter(|_| is_text)
}
