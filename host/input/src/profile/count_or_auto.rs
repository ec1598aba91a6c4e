//! The value of `client`, `conns` and their flags.

use std::{fmt, str::FromStr};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CountOrAuto {
    /// Clients are added on demand, or the number of connections follows from the load.
    Auto,
    /// The number as written, which may be out of range.
    Fixed(i64),
}

impl CountOrAuto {
    pub const AUTO: &str = "auto";

    #[must_use]
    pub fn fixed(self) -> Option<i64> {
        match self {
            Self::Auto => None,
            Self::Fixed(count) => Some(count),
        }
    }
}

impl fmt::Display for CountOrAuto {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Auto => f.write_str(Self::AUTO),
            Self::Fixed(count) => write!(f, "{count}"),
        }
    }
}

impl FromStr for CountOrAuto {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text.parse::<u32>() {
            Ok(count) => Ok(Self::Fixed(count.into())),
            Err(_) if text == Self::AUTO => Ok(Self::Auto),
            Err(_) => Err("expected a number, or `auto`"),
        }
    }
}
