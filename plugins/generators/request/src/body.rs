//! Reads and compiles the body of a request.
//!
//! A captured variable holds a value from the response to an earlier step of a workflow. Its slot is its index among the
//! captured variables.

use std::{collections::BTreeMap, io::Read as _};

use kperf_formats::json_pointer;
use kperf_sdk::generator::prelude::*;

use crate::{
    config::{conceal, invalid, key_of, nest},
    encoding::Encoding,
    field_edits::Edit,
    pattern::{CaptureError, Format, Generated, Iteration, Pattern},
    scope::{Origin, Piece, Scope},
};

/// Above the API server's limit of 3 MiB, so that its rejection can be tested, and below the size limit of a batch.
const MAX_BODY_BYTES: usize = 8 << 20;
const TOO_LARGE: &str = "the body exceeds the limit of 8 MiB";

/// A manifest or body, and where it was written.
#[derive(Clone)]
pub(crate) struct Document {
    pub(crate) value: Value,
    source: Source,
}

#[derive(Clone)]
enum Source {
    Key(&'static str),
    File(String),
}

pub(crate) enum Body {
    Pattern(Pattern),
    /// The captured variable in this slot, with the changes of `set`.
    Edited(usize, Edit),
    /// A body that receives the run label after it is rendered.
    Labelled {
        body: Box<Body>,
        label: Edit,
        /// The step that must have created the object. `None` if this request creates it.
        created_by: Option<usize>,
    },
}

impl Document {
    pub(crate) fn inline(key: &'static str, value: &Value) -> Self {
        Self {
            value: value.clone(),
            source: Source::Key(key),
        }
    }

    /// Reads a YAML or JSON file or, without `is_structured`, a text file.
    pub(crate) fn read(name: &str, is_structured: bool) -> Result<Self, Failure> {
        let file = kperf_sdk::data::File::open(name)
            .map_err(|failure| invalid("file", failure.message))?;
        let error = |message: String| invalid("file", format!("{name}: {message}"));
        let mut bytes = Vec::new();
        let read = file.take(MAX_BODY_BYTES as u64 + 1).read_to_end(&mut bytes);
        if read.map_err(|cause| error(cause.to_string()))? > MAX_BODY_BYTES {
            return Err(error(TOO_LARGE.to_owned()));
        }
        let text = kperf_text::decode(&bytes).map_err(|cause| error(cause.to_string()))?;
        let value = if is_structured {
            let documents = yaml::documents(&text).map_err(|cause| error(cause.to_string()))?;
            let count = documents.len();
            let [document] = <[Value; 1]>::try_from(documents)
                .map_err(|_| error(format!("expected one YAML document, but found {count}")))?;
            document
        } else {
            text.into_owned().into()
        };
        Ok(Self {
            value,
            source: Source::File(name.to_owned()),
        })
    }

    /// Converts a failure whose key is relative to this document.
    pub(crate) fn locate(&self, failure: &Failure) -> Failure {
        let message = &failure.message;
        match (&self.source, key_of(failure)) {
            (Source::Key(key), _) => nest(key, failure),
            (Source::File(name), "") => invalid("file", format!("{name}: {message}")),
            (Source::File(name), key) => invalid("file", format!("{name}: {key}: {message}")),
        }
    }

    /// Converts text that is a JSON object or array to the same YAML value.
    pub(crate) fn parse_json_text(&self) -> Option<Self> {
        let value: Value = serde_json::from_str(self.value.as_str()?).ok()?;
        (value.is_object() || value.is_array()).then(|| Self {
            value,
            source: self.source.clone(),
        })
    }
}

impl Body {
    /// `is_json` determines how variables in a text body are escaped.
    pub(crate) fn compile(
        document: &Document,
        is_json: bool,
        scope: &Scope,
    ) -> Result<Self, Failure> {
        let mut pattern = Pattern::default();
        let compiled = match &document.value {
            Value::String(text) if !is_json || scope.single_reference(text).is_none() => {
                let encoding = if is_json {
                    Encoding::JsonString
                } else {
                    Encoding::Verbatim
                };
                scope
                    .resolve(text, None)
                    .and_then(|pieces| pattern.push_pieces(&pieces, Encoding::Verbatim, encoding))
                    .map_err(|message| invalid("", message))
            }
            value => push_json(&mut pattern, &scope.fill_typed_fields(value), scope, None),
        };
        let is_secret = document
            .value
            .get("kind")
            .is_some_and(|kind| kind == "Secret");
        compiled.map_err(|failure| {
            document.locate(&if is_secret {
                conceal(&failure)
            } else {
                failure
            })
        })?;
        if pattern.constant_len() > MAX_BODY_BYTES {
            return Err(document.locate(&invalid("", TOO_LARGE)));
        }
        Ok(Self::Pattern(pattern))
    }

    pub(crate) fn edited(
        slot: usize,
        set: &BTreeMap<String, Value>,
        scope: &Scope,
    ) -> Result<Self, Failure> {
        let mut edit = Edit::Children(Vec::new());
        let mut bytes = 0;
        for (pointer, value) in set {
            let key = format!("set.{pointer}");
            let tokens = json_pointer::parse_lenient(pointer).filter(|tokens| !tokens.is_empty());
            let tokens = tokens
                .ok_or_else(|| invalid(&key, "expected a JSON pointer such as `/spec/replicas`"))?;
            let value = scope.fill_edited_field(slot, &tokens, value);
            let pattern = compile_json(&value, scope).map_err(|failure| nest(&key, &failure))?;
            bytes += pattern.constant_len();
            if bytes > MAX_BODY_BYTES {
                return Err(invalid(&key, TOO_LARGE));
            }
            edit.insert(&tokens, pattern)
                .map_err(|message| invalid(&key, message))?;
        }
        Ok(Self::Edited(slot, edit))
    }

    /// The body as it is written, unless it is a captured object.
    pub(crate) fn pattern_mut(&mut self) -> Option<&mut Pattern> {
        match self {
            Self::Pattern(pattern) => Some(pattern),
            Self::Edited(..) => None,
            Self::Labelled { body, .. } => body.pattern_mut(),
        }
    }

    pub(crate) fn as_constant(&self) -> Option<&[u8]> {
        match self {
            Self::Pattern(pattern) => pattern.as_constant(),
            Self::Edited(..) | Self::Labelled { .. } => None,
        }
    }

    pub(crate) fn render(
        &self,
        iteration: &Iteration<'_>,
        out: &mut Vec<u8>,
    ) -> Result<(), CaptureError> {
        match self {
            Self::Pattern(pattern) => pattern.render(iteration, out),
            Self::Edited(slot, edit) => edit.render(iteration.get(*slot)?, *slot, iteration, out),
            Self::Labelled {
                body,
                label,
                created_by,
            } => {
                let start = out.len();
                body.render(iteration, out)?;
                if created_by.is_none_or(|step| iteration.created.get(step) == Some(&true)) {
                    let unlabelled = out.split_off(start);
                    // A body that is not an object is sent unchanged, for the server to reject.
                    // The slot only identifies a variable in the error, which is discarded.
                    let unused_slot = 0;
                    if label
                        .render(&unlabelled, unused_slot, iteration, out)
                        .is_err()
                    {
                        out.truncate(start);
                        out.extend_from_slice(&unlabelled);
                    }
                }
                Ok(())
            }
        }
    }
}

/// Compiles a value to JSON. The key of a failure is relative to `value`.
pub(crate) fn compile_json(value: &Value, scope: &Scope) -> Result<Pattern, Failure> {
    let mut pattern = Pattern::default();
    push_json(&mut pattern, value, scope, None)?;
    Ok(pattern)
}

fn push_json(
    pattern: &mut Pattern,
    value: &Value,
    scope: &Scope,
    origin: Origin<'_>,
) -> Result<(), Failure> {
    match value {
        Value::String(text) => push_string(pattern, text, scope, origin)?,
        Value::Array(items) => {
            pattern.push_str("[");
            for (index, item) in items.iter().enumerate() {
                pattern.push_str(if index == 0 { "" } else { "," });
                push_json(pattern, item, scope, origin)
                    .map_err(|failure| nest(&format!("[{index}]"), &failure))?;
            }
            pattern.push_str("]");
        }
        Value::Object(map) => {
            pattern.push_str("{");
            for (index, (key, value)) in map.iter().enumerate() {
                pattern.push_str(if index == 0 { "" } else { "," });
                push_quoted(pattern, &scope.resolve_key(key, origin))?;
                pattern.push_str(":");
                push_json(pattern, value, scope, origin).map_err(|failure| nest(key, &failure))?;
            }
            pattern.push_str("}");
        }
        scalar => pattern.push_str(&scalar.to_string()),
    }
    Ok(())
}

/// A string that consists of a single variable takes the type of that variable's value.
fn push_string(
    pattern: &mut Pattern,
    text: &str,
    scope: &Scope,
    origin: Origin<'_>,
) -> Result<(), Failure> {
    let pieces = scope
        .resolve(text, origin)
        .map_err(|message| invalid("", message))?;
    let Some(reference) = scope.single_reference(text) else {
        return push_quoted(pattern, &pieces);
    };
    let is_integer = |text: &str| {
        text.parse::<u64>()
            .is_ok_and(|number| number.to_string() == text)
    };
    let is_number = reference.as_number
        && match pieces.as_slice() {
            [Piece::Generated(generated)] => !matches!(generated, Generated::Unique),
            [Piece::Constant(text)] => is_integer(text),
            _ => false,
        };
    match (pieces.as_slice(), scope.variable(reference.name)) {
        ([Piece::Captured(slot)], _) if reference.as_number => {
            pattern.push_captured(*slot, Format::Number)
        }
        ([Piece::Captured(slot)], _) => pattern.push_captured(*slot, Format::Json),
        _ if is_number => pattern
            .push_pieces(&pieces, Encoding::Verbatim, Encoding::Verbatim)
            .map_err(|message| invalid("", message))?,
        (_, Some(value)) => {
            let value = kperf_variables::into_parsed(value.clone());
            push_json(pattern, &value, scope, Some(reference.name))?;
        }
        (_, None) => push_quoted(pattern, &pieces)?,
    }
    Ok(())
}

fn push_quoted(pattern: &mut Pattern, pieces: &[Piece]) -> Result<(), Failure> {
    pattern.push_str("\"");
    pattern
        .push_pieces(pieces, Encoding::JsonString, Encoding::JsonString)
        .map_err(|message| invalid("", message))?;
    pattern.push_str("\"");
    Ok(())
}
