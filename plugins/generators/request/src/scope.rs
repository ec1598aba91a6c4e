//! Resolves the variables in a string.
//!
//! A captured variable holds a value from the response to an earlier step of a workflow. Its slot is its index among the
//! captured variables.

use std::collections::BTreeMap;

use kperf_formats::json_pointer::Segment;
use kperf_sdk::generator::prelude::*;
use kperf_variables::{
    BuiltIn, MAX_PADDING_BYTES, Reference, Token, first_position, manifest_fields, padding,
    to_text, tokens, validate_name,
};
use serde_json::Map;

use crate::{config::invalid, pattern::Generated, run_label::CreatedObjects};

/// The variables that a request can use.
pub(crate) struct Scope {
    variables: Map<String, Value>,
    /// The variables that the steps so far capture. The index of a variable is its slot in an iteration.
    pub(crate) captured: Vec<CapturedVariable>,
    /// The slot of each captured variable.
    slots: BTreeMap<String, usize>,
    /// The index of the latest step with each name.
    pub(crate) steps: BTreeMap<String, usize>,
    /// The objects that the steps so far create.
    pub(crate) created: CreatedObjects,
    pub(crate) run: String,
    pub(crate) namespace: Option<String>,
    payload_bytes: usize,
}

pub(crate) struct CapturedVariable {
    pub(crate) name: String,
    /// A JSON pointer or `header:NAME`, as in `capture`.
    pub(crate) selector: String,
    /// If the variable is the whole response of a `verb`: the manifest that identifies the object.
    pub(crate) manifest: Option<Value>,
}

/// A part of a string whose variables are resolved.
pub(crate) enum Piece {
    /// Text as the user wrote it.
    Literal(String),
    /// The value of a variable that never changes.
    Constant(String),
    Generated(Generated),
    /// The length of a padding that differs between objects.
    Padding(usize),
    /// The slot of a captured variable.
    Captured(usize),
}

impl Piece {
    fn from_padding(bytes: usize) -> Self {
        match padding::varies(bytes) {
            true => Self::Padding(bytes),
            false => Self::Constant(padding::parts(bytes, 0).collect()),
        }
    }
}

/// Where a string is written: `None` in a request, or in the value of the variable with this name.
pub(crate) type Origin<'a> = Option<&'a str>;

impl Scope {
    pub(crate) fn new(
        context: &OpenContext,
        variables: Map<String, Value>,
        payload: u64,
    ) -> Result<Self, Failure> {
        if payload > MAX_PADDING_BYTES as u64 {
            let message = format!("must be at most {MAX_PADDING_BYTES} bytes (3 MiB)");
            return Err(invalid("payload", message));
        }
        let run = context.label("owner-run").or(context.label("run-id"));
        // The run's namespace may be unknown until the run starts.
        let placeholder = context.label("preflight").map(|_| "default");
        let scope = Self {
            variables,
            captured: Vec::new(),
            slots: BTreeMap::new(),
            steps: BTreeMap::new(),
            created: CreatedObjects::default(),
            run: run.unwrap_or("run").to_owned(),
            namespace: context
                .label("namespace")
                .or(placeholder)
                .map(str::to_owned),
            payload_bytes: payload as usize,
        };
        for (name, value) in &scope.variables {
            validate_name(name)
                .and_then(|()| scope.resolve(&to_text(value.clone()), Some(name)))
                .map_err(|message| invalid(&format!("variables.{name}"), message))?;
        }
        Ok(scope)
    }

    /// Defines a captured variable, or redefines one of an earlier step, and returns its slot.
    pub(crate) fn capture(
        &mut self,
        name: &str,
        selector: &str,
        manifest: Option<Value>,
    ) -> Result<usize, String> {
        validate_name(name)?;
        if self.variables.contains_key(name) {
            return Err(format!(
                "`{name}` is already defined in `variables`; choose another name"
            ));
        }
        let slot = self.slot(name).unwrap_or(self.captured.len());
        self.slots.insert(name.to_owned(), slot);
        // With its new value, the variable may name another object.
        self.created.remove_dependents(slot);
        let variable = CapturedVariable {
            name: name.to_owned(),
            selector: selector.to_owned(),
            manifest,
        };
        match self.captured.get_mut(slot) {
            Some(earlier) => *earlier = variable,
            None => self.captured.push(variable),
        }
        Ok(slot)
    }

    pub(crate) fn slot(&self, name: &str) -> Option<usize> {
        self.slots.get(name).copied()
    }

    pub(crate) fn tokens<'a>(&self, text: &'a str) -> Vec<Token<'a>> {
        tokens(text, |name| {
            self.variables.contains_key(name) || self.slot(name).is_some()
        })
    }

    /// Returns the variable of which `text` consists.
    pub(crate) fn single_reference<'a>(&self, text: &'a str) -> Option<Reference<'a>> {
        match self.tokens(text).as_slice() {
            [Token::Variable(reference)] => Some(*reference),
            _ => None,
        }
    }

    /// Returns the slot of the captured variable of which `value` consists.
    pub(crate) fn single_capture(&self, value: &Value) -> Option<usize> {
        self.slot(self.single_reference(value.as_str()?)?.name)
    }

    /// Returns the value of one of the user's `variables`.
    pub(crate) fn variable(&self, name: &str) -> Option<&Value> {
        self.variables.get(name)
    }

    /// Converts the user's `variables` that fill a field of a manifest or a patch.
    pub(crate) fn fill_typed_fields(&self, body: &Value) -> Value {
        kperf_variables::fill_typed_fields(body, &self.variables, manifest_fields::find)
    }

    /// Like [`Self::fill_typed_fields`], for a value that `set` stores at `pointer` in the captured object in `slot`.
    pub(crate) fn fill_edited_field(
        &self,
        slot: usize,
        pointer: &[Segment],
        value: &Value,
    ) -> Value {
        let manifest = self
            .captured
            .get(slot)
            .and_then(|variable| variable.manifest.as_ref())
            .unwrap_or(&Value::Null);
        let keys = Vec::from_iter(pointer.iter().map(|segment| segment.token.as_str()));
        kperf_variables::fill_typed_fields(value, &self.variables, |value, path| {
            manifest_fields::find_below_pointer(manifest, &keys, value, path)
        })
    }

    /// Returns the text of the variable of which `value` consists, if parsing has changed that text.
    pub(crate) fn written_text(&self, value: &Value) -> Option<&str> {
        let variable = kperf_variables::referenced_value(value.as_str()?, &self.variables)?;
        kperf_variables::written_text(variable)
    }

    pub(crate) fn resolve(&self, text: &str, origin: Origin<'_>) -> Result<Vec<Piece>, String> {
        self.resolve_with(text, origin, Err)
    }

    /// Keys such as `$patch` have a meaning in Kubernetes, so an undefined name in a key is literal text.
    pub(crate) fn resolve_key(&self, key: &str, origin: Origin<'_>) -> Vec<Piece> {
        self.resolve_with(key, origin, |_| Ok(()))
            .unwrap_or_default()
    }

    /// If `on_error` returns `Ok`, an invalid reference stays in the result as literal text.
    fn resolve_with(
        &self,
        text: &str,
        origin: Origin<'_>,
        on_error: impl Fn(String) -> Result<(), String>,
    ) -> Result<Vec<Piece>, String> {
        let mut pieces = Vec::new();
        // The position distinguishes the uses of `$random`, so that each has its own value.
        let mut position = first_position(origin, text);
        for token in self.tokens(text) {
            position = position.wrapping_add(1);
            match token {
                Token::Text(text) if origin.is_some() => pieces.push(Piece::Constant(text.into())),
                Token::Text(text) => pieces.push(Piece::Literal(text.into())),
                Token::Variable(reference) => match self.lookup(&reference, text, origin, position)
                {
                    Ok(resolved) => pieces.extend(resolved),
                    Err(message) => {
                        on_error(message)?;
                        pieces.push(Piece::Literal(reference.source.into()));
                    }
                },
            }
        }
        Ok(pieces)
    }

    fn lookup(
        &self,
        reference: &Reference<'_>,
        text: &str,
        origin: Origin<'_>,
        position: u64,
    ) -> Result<Vec<Piece>, String> {
        let name = reference.name;
        if let Some(slot) = self.slot(name).filter(|_| origin.is_none()) {
            return Ok(vec![Piece::Captured(slot)]);
        }
        let piece = match BuiltIn::parse(reference, &self.variables)? {
            Some(BuiltIn::Index) => Piece::Generated(Generated::Index),
            Some(BuiltIn::Unique) => Piece::Generated(Generated::Unique),
            Some(BuiltIn::Random { min, count }) => Piece::Generated(Generated::Random {
                min,
                count,
                position,
            }),
            Some(BuiltIn::Payload) => Piece::from_padding(self.payload_bytes),
            Some(BuiltIn::Padding(bytes)) => Piece::from_padding(bytes),
            None if name == "run" => Piece::Constant(self.run.clone()),
            None if name == "namespace" => Piece::Constant(self.namespace.clone().ok_or(
                "`$namespace` has no value, because this run has no namespace; pass `--namespace NAME`",
            )?),
            None if origin.is_some() => {
                return Err(format!(
                    "the value of a variable can use only built-in variables, and `{name}` is not one; \
                     write `$$` for a dollar sign"
                ));
            }
            None => {
                let value = self.variables.get(name).ok_or_else(|| {
                    format!(
                        "undefined variable `{name}`; add it to `variables`, `capture` it in an earlier step, \
                         or write `$$` for a dollar sign{}",
                        self.list_defined()
                    )
                })?;
                return self.resolve(&reference.format_in(text, value.clone()), Some(name));
            }
        };
        Ok(vec![piece])
    }

    /// Lists the captured variables and the user's `variables`, as the end of an error message.
    pub(crate) fn list_defined(&self) -> String {
        let captured: Vec<&str> = self
            .captured
            .iter()
            .map(|variable| variable.name.as_str())
            .collect();
        let declared: Vec<&str> = self.variables.keys().map(String::as_str).collect();
        [("captured", captured), ("in `variables`", declared)]
            .iter()
            .filter(|(_, names)| !names.is_empty())
            .map(|(title, names)| format!("; {title}: `{}`", names.join("`, `")))
            .collect::<Vec<_>>()
            .concat()
    }

    /// Formats `text` for the name of a series, with a placeholder such as `:index` for each variable.
    pub(crate) fn with_placeholders(&self, text: &str) -> String {
        let tokens = self.tokens(text).into_iter();
        tokens
            .map(|token| match token {
                Token::Text(text) => text.replace(char::is_control, " "),
                Token::Variable(reference) => format!(":{}", reference.name),
            })
            .collect()
    }
}
