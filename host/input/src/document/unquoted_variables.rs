//! Finds variables that need quotes in YAML's flow style, where braces and commas end an unquoted string.

use yaml::Position;

use super::source_map;
use crate::yaml_value::Yaml;

const BRACES: &str = "inside `{…}` or `[…]`, a brace ends an unquoted string; quote the string, as in \"name-${id}\"";
pub(super) const SPLIT_CALL: &str =
    "inside `{…}`, a comma ends an unquoted string; quote the string, as in \"$random(1,10)\"";

/// Returns a better message if the syntax error at `position` is the brace of `${`.
pub(super) fn explain_syntax_error(text: &str, (line, column): Position) -> Option<&'static str> {
    let line = text.lines().nth(line.checked_sub(1)?)?;
    let characters = line.chars().skip(column.checked_sub(2)?);
    characters.take(2).eq("${".chars()).then_some(BRACES)
}

/// Returns the path of the first value such as `{id: $random(1,10)}`, which YAML reads as two entries.
pub(super) fn find_split_call(path: &str, value: &Yaml) -> Option<String> {
    match value {
        Yaml::Sequence(items) => items
            .iter()
            .enumerate()
            .find_map(|(index, item)| find_split_call(&source_map::item_path(path, index), item)),
        Yaml::Mapping(entries) => {
            let mut following = entries.iter().skip(1);
            entries.iter().find_map(|(key, value)| {
                let is_closed_by_next = following.next().is_some_and(|(key, value)| {
                    value.is_null() && key.as_str().is_some_and(|key| key.contains(')'))
                });
                let is_open = value
                    .as_str()
                    .and_then(|text| text.rsplit_once("$random("))
                    .is_some_and(|(_, arguments)| !arguments.contains(')'));
                let path = source_map::key_path(path, key.as_str()?);
                if is_open && is_closed_by_next {
                    Some(path)
                } else {
                    find_split_call(&path, value)
                }
            })
        }
        _ => None,
    }
}
