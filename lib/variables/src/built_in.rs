//! The built-in variables that have a value only while an object or a request is rendered.

use kperf_splitmix::{SplitMix64, mix64};
use serde_json::{Map, Value};

use crate::{Reference, into_parsed};

/// The request size limit of API servers.
pub const MAX_PADDING_BYTES: usize = 3 << 20;

pub const RUN_VARIABLES: [&str; 2] = ["namespace", "run"];
/// Only templates and the `request` generator substitute these variables.
pub const OBJECT_VARIABLES: [&str; 5] = ["index", "unique", "random", "payload", "padding"];

/// A variable that is evaluated for each object or iteration. Its value is a string.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BuiltIn {
    /// `$index`: the number of the object or iteration, from 0.
    Index,
    /// `$unique`: see [`unique`].
    Unique,
    /// `$random(N)`, from 0 to N-1, or `$random(A,B)`, from A to B inclusive.
    Random {
        /// The lowest value.
        min: u64,
        /// The number of possible values.
        count: u64,
    },
    /// `$payload`: as many bytes of [padding](crate::padding) as the key `payload` specifies.
    Payload,
    /// `$padding(BYTES)`: that many bytes of [padding](crate::padding).
    Padding(usize),
}

impl BuiltIn {
    /// Returns `None` if `reference` names another variable. An argument is an integer, or the `$name` of one in `values`.
    pub fn parse(
        reference: &Reference<'_>,
        values: &Map<String, Value>,
    ) -> Result<Option<Self>, String> {
        let integer = |argument: &str| match argument.trim().strip_prefix('$') {
            Some(name) => {
                let value = into_parsed(values.get(name.trim_matches(['{', '}']))?.clone());
                value.as_u64().or_else(|| value.as_str()?.parse().ok())
            }
            None => argument.trim().parse().ok(),
        };
        let arguments: Option<Vec<u64>> = reference
            .arguments
            .and_then(|arguments| arguments.split(',').map(integer).collect());
        Ok(Some(match (reference.name, arguments.as_deref()) {
            ("index", _) => Self::Index,
            ("payload", _) => Self::Payload,
            (name, _) if values.contains_key(name) => return Ok(None),
            ("unique", _) => Self::Unique,
            ("random", Some(&[count])) if count > 0 => Self::Random { min: 0, count },
            ("random", Some(&[min, max])) if min <= max => Self::Random {
                min,
                count: (max - min).saturating_add(1),
            },
            ("random", _) => {
                return Err(
                    "expected `$random(N)` with N > 0, or `$random(A,B)` with 0 <= A <= B; \
                            inside YAML's `{…}` or `[…]`, quote a string that contains a comma"
                        .to_owned(),
                );
            }
            ("padding", Some(&[bytes])) if bytes <= MAX_PADDING_BYTES as u64 => {
                Self::Padding(bytes as usize)
            }
            ("padding", _) => {
                return Err(format!(
                    "expected `$padding(BYTES)` with at most {MAX_PADDING_BYTES} bytes (3 MiB)"
                ));
            }
            _ => return Ok(None),
        }))
    }

    /// Formats a reference to this variable, in braces and with literal arguments.
    pub(crate) fn to_reference(self, as_number: bool) -> String {
        let name = match self {
            Self::Index => "index".to_owned(),
            Self::Unique => "unique".to_owned(),
            Self::Random { min, count } => format!("random({min},{})", min + (count - 1)),
            Self::Payload => "payload".to_owned(),
            Self::Padding(bytes) => format!("padding({bytes})"),
        };
        let (open, close) = if as_number {
            ("${{", "}}")
        } else {
            ("${", "}")
        };
        [open, &name, close].concat()
    }
}

/// Derives an independent seed from `seed` and a name.
pub fn derive_seed(seed: u64, name: &str) -> u64 {
    let mix = |state: u64, byte: u8| SplitMix64::new(state ^ u64::from(byte)).next_u64();
    name.bytes().fold(SplitMix64::new(seed).next_u64(), mix)
}

/// Returns the position from which the `$random` variables in `text` are numbered. `variable` is the name of the variable
/// whose value `text` is, if any.
///
/// Equal strings therefore have equal values within an object or iteration: a selector matches its labels, and the name
/// in a path matches the name in the body. Different variables are independent.
pub fn first_position(variable: Option<&str>, text: &str) -> u64 {
    derive_seed(derive_seed(0, variable.unwrap_or_default()), text)
}

/// Returns a number below `count` for the `$random` at `position` in the object or iteration `index`.
#[inline]
pub fn random(seed: u64, index: u64, position: u64, count: u64) -> u64 {
    let object = SplitMix64::new(mix64(seed).wrapping_add(index)).next_u64();
    SplitMix64::new(object.wrapping_add(position)).below(count)
}

/// Returns the value of `$unique`: 13 lowercase letters and digits that start with a letter, which is a valid DNS label.
/// The values of one seed never repeat. Two values of different seeds are equal with a probability of 2^-64.
#[inline]
pub fn unique(seed: u64, index: u64) -> [u8; 13] {
    let bits = mix64(SplitMix64::new(seed).next_u64().wrapping_add(index));
    // Base 32, with 5 bits for each character. The first character has only 4 bits, so it is a letter.
    std::array::from_fn(|position| match (bits >> (60 - 5 * position)) as u8 & 31 {
        letter @ 0..26 => b'a' + letter,
        digit => b'2' + (digit - 26),
    })
}
