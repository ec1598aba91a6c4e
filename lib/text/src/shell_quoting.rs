//! Shell-quotes flags in messages, because users paste them into a shell. An untrusted value must not be executed as a
//! command or parsed as another flag.

use std::fmt;

use super::is_unprintable;

/// Formats a flag with its quoted value, such as `--allow sh` or `--output 'a b.json'`.
pub fn flag(name: &str, value: impl fmt::Display) -> String {
    let value = value.to_string();
    // After a space, a value that starts with `-` would be parsed as another flag.
    let separator = if value.starts_with('-') { '=' } else { ' ' };
    format!("{name}{separator}{}", shell_quote(value))
}

/// Formats `text` as a single shell word, quoting it if necessary.
pub fn shell_quote(text: impl fmt::Display) -> String {
    // Terminals interpret control characters even in quotes: a pasted Ctrl-C would end the quoted text.
    let text = text.to_string().replace(is_unprintable, "\u{fffd}");
    let is_plain = !text.is_empty()
        && !text.starts_with('=')
        && text
            .chars()
            .all(|c| c.is_alphanumeric() || "+-./:@_=,%".contains(c));
    if is_plain {
        return text;
    }
    // Quoting fails only for a NUL, which was replaced above.
    shlex::try_quote(&text).unwrap_or_default().into_owned()
}

#[cfg(test)]
mod tests;
