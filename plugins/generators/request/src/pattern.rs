//! Precompiled text with variables: a path, a header value or a body.
//!
//! An iteration is one execution of a request, or of all steps of a workflow. Padding is filler text of a given length.
//! A captured variable holds a value from the response to an earlier step of a workflow. Its slot is its index among the
//! captured variables.

use kperf_sdk::generator::Part as _;
use kperf_variables::{derive_seed, padding};

use crate::{encoding::Encoding, json_slices, scope::Piece};

#[derive(Default)]
pub(crate) struct Pattern(Vec<Segment>);

enum Segment {
    /// Encoded text.
    Bytes(Vec<u8>),
    Generated(Generated),
    /// Padding of this length, whose text depends on [`Seeds::object`].
    Padding(usize),
    Captured(usize, Format),
}

/// A value that is a function of the iteration. It consists of letters and digits, so it needs no encoding.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Generated {
    Index,
    Unique,
    /// One of `count` numbers from `min` upwards. `position` distinguishes the uses of `$random` in an iteration.
    Random {
        min: u64,
        count: u64,
        position: u64,
    },
}

/// How a captured value is written.
#[derive(Clone, Copy)]
pub(crate) enum Format {
    /// As JSON, with its type.
    Json,
    /// As JSON, but a string of digits becomes a number.
    Number,
    /// As text: a string without its quotes.
    Text(Encoding),
}

#[derive(Clone, Copy)]
pub(crate) struct Seeds {
    pub(crate) random: u64,
    /// Also depends on the run, so that runs with the same seed create different names.
    pub(crate) unique: u64,
    /// Identifies the object that a request writes.
    pub(crate) object: u64,
}

/// The values of the variables in one iteration.
pub(crate) struct Iteration<'a> {
    pub(crate) index: u64,
    pub(crate) seeds: Seeds,
    /// The JSON of each captured variable, by slot; empty if the value is missing.
    pub(crate) captured: &'a [Vec<u8>],
    /// Whether each step of the workflow has created an object.
    pub(crate) created: &'a [bool],
}

/// A captured value that cannot be sent, with its slot.
#[derive(Clone, Copy)]
pub(crate) enum CaptureError {
    Missing(usize),
    /// The value is not allowed in a path or header, or `set` does not fit its structure.
    Invalid(usize),
}

impl Iteration<'_> {
    pub(crate) fn get(&self, slot: usize) -> Result<&[u8], CaptureError> {
        let json = self.captured.get(slot).filter(|json| !json.is_empty());
        json.map(Vec::as_slice).ok_or(CaptureError::Missing(slot))
    }
}

impl Pattern {
    /// Appends text that needs no encoding.
    pub(crate) fn push_str(&mut self, text: &str) {
        self.push_bytes(text.as_bytes());
    }

    fn push_bytes(&mut self, bytes: &[u8]) {
        match self.0.last_mut() {
            Some(Segment::Bytes(last)) => last.extend_from_slice(bytes),
            _ => self.0.push(Segment::Bytes(bytes.to_vec())),
        }
    }

    pub(crate) fn push_captured(&mut self, slot: usize, format: Format) {
        self.0.push(Segment::Captured(slot, format));
    }

    /// Appends `pieces`, with one encoding for the text that the user wrote and one for the values of variables.
    pub(crate) fn push_pieces(
        &mut self,
        pieces: &[Piece],
        literal: Encoding,
        value: Encoding,
    ) -> Result<(), String> {
        for piece in pieces {
            match piece {
                Piece::Literal(text) => self.push_encoded(text, literal)?,
                Piece::Constant(text) => self.push_encoded(text, value)?,
                Piece::Generated(generated) => self.0.push(Segment::Generated(*generated)),
                Piece::Padding(bytes) => self.0.push(Segment::Padding(*bytes)),
                Piece::Captured(slot) => self.push_captured(*slot, Format::Text(value)),
            }
        }
        Ok(())
    }

    fn push_encoded(&mut self, text: &str, encoding: Encoding) -> Result<(), String> {
        if !encoding.accepts(text.as_bytes()) {
            return Err(encoding.requirement().to_owned());
        }
        let mut bytes = Vec::with_capacity(text.len());
        encoding.write(text.as_bytes(), &mut bytes);
        self.push_bytes(&bytes);
        Ok(())
    }

    /// Makes the padding the same in every iteration.
    pub(crate) fn fix_padding(&mut self) {
        for (position, segment) in std::mem::take(&mut self.0).into_iter().enumerate() {
            match segment {
                Segment::Bytes(bytes) => self.push_bytes(&bytes),
                Segment::Padding(bytes) => {
                    padding::parts(bytes, position as u64).for_each(|part| self.push_str(part));
                }
                variable => self.0.push(variable),
            }
        }
    }

    pub(crate) fn has_variable_padding(&self) -> bool {
        let mut segments = self.0.iter();
        segments.any(|segment| matches!(segment, Segment::Padding(_)))
    }

    /// Returns a number that is equal for the iterations in which the variables have equal values.
    pub(crate) fn digest(&self, iteration: &Iteration<'_>) -> u64 {
        let add = |digest: u64, segment: &Segment| match segment {
            Segment::Bytes(_) | Segment::Padding(_) => digest,
            // Hashing the digest first makes the result depend on the order of the values.
            Segment::Generated(generated) => derive_seed(digest, "") ^ generated.number(iteration),
            Segment::Captured(slot, _) => {
                let json = iteration.get(*slot).unwrap_or_default();
                derive_seed(digest, str::from_utf8(json).unwrap_or_default())
            }
        };
        self.0.iter().fold(0, add)
    }

    /// Returns the text if it is the same in every iteration.
    pub(crate) fn as_constant(&self) -> Option<&[u8]> {
        match self.0.as_slice() {
            [] => Some(&[]),
            [Segment::Bytes(bytes)] => Some(bytes),
            _ => None,
        }
    }

    /// Returns the slot of the first captured variable.
    pub(crate) fn first_capture(&self) -> Option<usize> {
        self.0.iter().find_map(|segment| match segment {
            Segment::Captured(slot, _) => Some(*slot),
            _ => None,
        })
    }

    /// The length without the variables that differ between iterations.
    pub(crate) fn constant_len(&self) -> usize {
        let lengths = self.0.iter().map(|segment| match segment {
            Segment::Bytes(bytes) => bytes.len(),
            Segment::Padding(bytes) => *bytes,
            Segment::Generated(_) | Segment::Captured(..) => 0,
        });
        lengths.sum()
    }

    /// Returns the text with `$name` in place of each variable that differs between iterations.
    pub(crate) fn to_placeholder_text(&self) -> String {
        let texts = self.0.iter().map(|segment| match segment {
            Segment::Bytes(bytes) => String::from_utf8_lossy(bytes),
            Segment::Generated(Generated::Index) => "$index".into(),
            Segment::Generated(Generated::Unique) => "$unique".into(),
            Segment::Generated(Generated::Random { .. }) => "$random".into(),
            Segment::Padding(_) => "$padding".into(),
            Segment::Captured(..) => "$captured".into(),
        });
        texts.collect()
    }

    /// Returns text that is equal for two patterns only if they render the same text within an iteration.
    pub(crate) fn to_key(&self) -> String {
        let texts = self.0.iter().map(|segment| match segment {
            Segment::Bytes(bytes) => String::from_utf8_lossy(bytes).into_owned(),
            Segment::Generated(generated) => format!("\0{generated:?}\0"),
            Segment::Padding(bytes) => format!("\0Padding({bytes})\0"),
            Segment::Captured(slot, _) => Self::captured_key(*slot),
        });
        texts.collect()
    }

    /// The text that stands for a captured variable in [`Pattern::to_key`].
    pub(crate) fn captured_key(slot: usize) -> String {
        format!("\0Captured({slot})\0")
    }

    /// The slots of the captured variables in a result of [`Pattern::to_key`].
    pub(crate) fn captured_slots(key: &str) -> impl Iterator<Item = usize> {
        key.split('\0').filter_map(|part| {
            part.strip_prefix("Captured(")?
                .strip_suffix(')')?
                .parse()
                .ok()
        })
    }

    /// Returns whether no variable other than `$index` differs between iterations.
    pub(crate) fn is_function_of_index(&self) -> bool {
        self.0.iter().all(|segment| {
            matches!(
                segment,
                Segment::Bytes(_) | Segment::Generated(Generated::Index)
            )
        })
    }

    /// Appends the text of an iteration to `out`.
    pub(crate) fn render(
        &self,
        iteration: &Iteration<'_>,
        out: &mut Vec<u8>,
    ) -> Result<(), CaptureError> {
        for (position, segment) in self.0.iter().enumerate() {
            match segment {
                Segment::Bytes(bytes) => out.extend_from_slice(bytes),
                Segment::Generated(generated) => generated.write(iteration, out),
                Segment::Padding(bytes) => {
                    // Each padding in a body gets its own seed.
                    let seed = iteration.seeds.object ^ ((position as u64) << 40);
                    for part in padding::parts(*bytes, seed) {
                        out.extend_from_slice(part.as_bytes());
                    }
                }
                Segment::Captured(slot, format) => {
                    let written = format.write(iteration.get(*slot)?, out);
                    written.ok_or(CaptureError::Invalid(*slot))?;
                }
            }
        }
        Ok(())
    }
}

impl Generated {
    /// The value, or the number that determines the text of `$unique`.
    fn number(self, iteration: &Iteration<'_>) -> u64 {
        let Iteration { index, seeds, .. } = *iteration;
        match self {
            Self::Index | Self::Unique => index,
            Self::Random {
                min,
                count,
                position,
            } => min + kperf_variables::random(seeds.random, index, position, count),
        }
    }

    fn write(self, iteration: &Iteration<'_>, out: &mut Vec<u8>) {
        let number = self.number(iteration);
        match self {
            Self::Unique => {
                out.extend_from_slice(&kperf_variables::unique(iteration.seeds.unique, number));
            }
            Self::Index | Self::Random { .. } => number.write(out),
        }
    }
}

impl Format {
    /// Returns `None` if the encoding does not accept the value.
    fn write(self, json: &[u8], out: &mut Vec<u8>) -> Option<()> {
        match self {
            Self::Json => out.extend_from_slice(json),
            Self::Number => {
                let text = json_slices::to_text(json);
                match str::from_utf8(&text)
                    .ok()
                    .and_then(|text| text.parse::<u64>().ok())
                {
                    Some(number) => number.write(out),
                    None => out.extend_from_slice(json),
                }
            }
            Self::Text(encoding) => {
                let text = json_slices::to_text(json);
                encoding
                    .accepts(&text)
                    .then(|| encoding.write(&text, out))?;
            }
        }
        Some(())
    }
}
