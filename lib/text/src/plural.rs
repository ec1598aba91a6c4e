//! Formats counts with a singular or plural noun.

use std::fmt::Display;

/// Formats a count with a regular noun: `1 pod`, `2 pods`.
pub fn count(number: impl Display, noun: &str) -> String {
    count_as(number, noun, &format!("{noun}s"))
}

/// Formats a count with an irregular noun: `1 retry`, `2 retries`.
pub fn count_as(number: impl Display, singular: &str, plural: &str) -> String {
    let number = number.to_string();
    let noun = if number == "1" { singular } else { plural };
    format!("{number} {noun}")
}

#[cfg(test)]
mod tests;
