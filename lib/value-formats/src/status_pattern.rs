//! HTTP statuses, as written in `expect`, `--expect` and `retry.on`.

use std::{ops::RangeInclusive, str::FromStr};

/// An HTTP status such as `404`, or a class of statuses such as `2xx`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StatusPattern {
    /// A single status.
    Status(u16),
    /// The first digit of the statuses.
    Class(u16),
}

impl StatusPattern {
    /// Returns the statuses that match.
    pub fn statuses(self) -> RangeInclusive<u16> {
        match self {
            Self::Status(status) => status..=status,
            Self::Class(digit) => digit * 100..=digit * 100 + 99,
        }
    }
}

impl FromStr for StatusPattern {
    type Err = String;

    /// Rejects 1xx, which is never the final status of a response.
    fn from_str(text: &str) -> Result<Self, String> {
        let text = text.trim().to_ascii_lowercase();
        match (text.strip_suffix("xx").map(str::parse), text.parse()) {
            (Some(Ok(digit @ 2..=5)), _) => Ok(Self::Class(digit)),
            (_, Ok(status @ 200..=599)) => Ok(Self::Status(status)),
            _ => {
                Err("must be an HTTP status from 200 to 599, or a class from 2xx to 5xx".to_owned())
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_statuses_and_classes() {
        let statuses = |text: &str| text.parse().map(StatusPattern::statuses).ok();
        assert_eq!(statuses("404"), Some(404..=404));
        assert_eq!(statuses(" 2XX"), Some(200..=299));
        for invalid in ["", "xx", "1xx", "6xx", "20x", "199", "600", "404.0", "ok"] {
            assert_eq!(statuses(invalid), None, "{invalid}");
        }
    }
}
