//! `$port(NAME)` in the entries that start a program. A variable named `port` has been substituted before, so it takes precedence.

const PREFIX: &str = "$port(";

/// Returns the names of the ports that a text refers to.
pub fn names(text: &str) -> impl Iterator<Item = &str> {
    let after_prefixes = text.split(PREFIX).skip(1);
    after_prefixes.filter_map(|rest| Some(rest.split_once(')')?.0))
}

/// Replaces each reference for which `port` returns a number.
pub fn substitute(text: &str, port: impl Fn(&str) -> Option<u16>) -> String {
    names(text).fold(text.to_owned(), |text, name| match port(name) {
        Some(number) => text.replace(&format!("{PREFIX}{name})"), &number.to_string()),
        None => text,
    })
}
