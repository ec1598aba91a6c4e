//! Substitutes variables in JSON values.

use std::collections::BTreeSet;

use serde_json::{Map, Value};

use crate::{
    BuiltIn, Reference, Token, derive_seed, first_position, into_parsed, padding, random, to_text,
    tokenizer::parse_reference, tokens, unique,
};

/// The JSON pointer to the versions of a CRD, which contain its schemas.
const CRD_VERSIONS: &str = "/spec/versions";

/// The user's variables, `$namespace` and `$run`.
#[derive(Clone, Debug)]
pub struct Variables {
    pub(crate) values: Map<String, Value>,
    /// Makes `$unique` differ between runs with the same seed.
    run_seed: u64,
}

/// Determines the [`BuiltIn`] variables, which have a value only while an object is rendered.
#[derive(Clone, Copy, Debug)]
pub struct ObjectValues {
    /// The value of `$index`.
    pub index: u64,
    /// The length of `$payload`.
    pub payload_bytes: usize,
    /// Determines `$random`, `$unique` and the padding. Use a different seed for each list of objects; see [`derive_seed`].
    pub seed: u64,
}

/// One traversal of a value.
struct Renderer<'a> {
    variables: &'a Variables,
    object: Option<ObjectValues>,
    /// The position of the last `$random`; see [`first_position`].
    position: u64,
    /// The number of paddings so far.
    paddings: u64,
}

impl Variables {
    /// Adds `$namespace` and `$run` to the user's `values`.
    pub fn new(mut values: Map<String, Value>, namespace: &str, run_id: &str) -> Self {
        values.insert("namespace".to_owned(), namespace.into());
        values.insert("run".to_owned(), run_id.into());
        Self {
            values,
            run_seed: derive_seed(0, run_id),
        }
    }

    /// Only the user's `values`, for a file that is read before its run has an ID.
    pub fn declared(values: Map<String, Value>) -> Self {
        Self {
            values,
            run_seed: 0,
        }
    }

    /// Substitutes variables in `value`. A string that consists of a single variable takes the type of that variable's
    /// value. Without `object`, the [`BuiltIn`] variables are left unchanged.
    pub fn substitute(&self, value: &Value, object: Option<ObjectValues>) -> Result<Value, String> {
        let mut renderer = Renderer {
            variables: self,
            object,
            position: 0,
            paddings: 0,
        };
        renderer.render(value)
    }

    /// Like [`Self::substitute`], but leaves `spec.versions` of a CRD unchanged, because the patterns and descriptions of
    /// its schemas contain dollar signs.
    pub fn substitute_manifest(
        &self,
        manifest: &Value,
        object: ObjectValues,
    ) -> Result<Value, String> {
        if manifest["kind"] != "CustomResourceDefinition" {
            return self.substitute(manifest, Some(object));
        }
        let mut template = manifest.clone();
        let versions = template.pointer_mut(CRD_VERSIONS).map(Value::take);
        let mut manifest = self.substitute(&template, Some(object))?;
        if let Some((slot, versions)) = manifest.pointer_mut(CRD_VERSIONS).zip(versions) {
            *slot = versions;
        }
        Ok(manifest)
    }

    pub(crate) fn reference_at<'a>(&self, text: &'a str) -> Option<Reference<'a>> {
        parse_reference(text, &|name| self.values.contains_key(name))
    }

    pub(crate) fn tokens<'a>(&self, text: &'a str) -> Vec<Token<'a>> {
        tokens(text, |name| self.values.contains_key(name))
    }
}

impl Renderer<'_> {
    fn render(&mut self, value: &Value) -> Result<Value, String> {
        Ok(match value {
            Value::String(text) => match self.start_string(text).as_slice() {
                [Token::Variable(reference)] => {
                    into_parsed(reference.convert(self.get(reference)?))
                }
                tokens => join(text, tokens, |reference| self.get(reference))?.into(),
            },
            Value::Array(items) => items
                .iter()
                .map(|item| self.render(item))
                .collect::<Result<_, _>>()?,
            Value::Object(map) => map
                .iter()
                .map(|(key, value)| {
                    // Keys such as `$patch` and `$ref` have a meaning in Kubernetes, so an undefined name in a key is
                    // not an error.
                    let key = join(key, &self.start_string(key), |reference| {
                        Ok(self
                            .get(reference)
                            .unwrap_or_else(|_| reference.source.into()))
                    })?;
                    Ok((key, self.render(value)?))
                })
                .collect::<Result<Map<_, _>, String>>()?
                .into(),
            other => other.clone(),
        })
    }

    fn start_string<'a>(&mut self, text: &'a str) -> Vec<Token<'a>> {
        self.position = first_position(None, text);
        self.variables.tokens(text)
    }

    fn get(&mut self, reference: &Reference<'_>) -> Result<Value, String> {
        let values = &self.variables.values;
        if let Some(built_in) = BuiltIn::parse(reference, values)? {
            let text = self.evaluate(built_in);
            return Ok(text.unwrap_or_else(|| reference.source.to_owned()).into());
        }
        let name = reference.name;
        let value = values.get(name).ok_or_else(|| undefined(name))?;
        let position = self.position;
        let expanded = self.expand(name, value);
        self.position = position;
        Ok(expanded)
    }

    fn evaluate(&mut self, built_in: BuiltIn) -> Option<String> {
        let object = self.object?;
        Some(match built_in {
            BuiltIn::Index => object.index.to_string(),
            BuiltIn::Unique => {
                let id = unique(object.seed ^ self.variables.run_seed, object.index);
                id.into_iter().map(char::from).collect()
            }
            BuiltIn::Random { min, count } => {
                self.position = self.position.wrapping_add(1);
                (min + random(object.seed, object.index, self.position, count)).to_string()
            }
            BuiltIn::Payload => self.next_padding(object, object.payload_bytes),
            BuiltIn::Padding(bytes) => self.next_padding(object, bytes),
        })
    }

    fn next_padding(&mut self, object: ObjectValues, bytes: usize) -> String {
        self.paddings += 1;
        let seed = random(object.seed, object.index, self.paddings, u64::MAX);
        let mut text = String::with_capacity(bytes);
        text.extend(padding::parts(bytes, seed));
        text
    }

    /// The value of a variable may contain built-in variables, for example a name that is given with `--set`. Any other
    /// `$` in the value is literal.
    fn expand(&mut self, name: &str, value: &Value) -> Value {
        map_strings(value, &mut |text| {
            self.position = first_position(Some(name), text);
            let variables = self.variables;
            let parts = variables.split_value(text).into_iter();
            parts
                .map(|(source, built_in)| {
                    let value = built_in.and_then(|built_in| self.evaluate(built_in));
                    value.unwrap_or_else(|| source.to_owned())
                })
                .collect::<String>()
                .into()
        })
    }
}

impl Variables {
    /// Splits the value of a variable into literal text and built-in variables. Unlike elsewhere, `$$` is not an escape,
    /// and `$index` and `$payload` may be followed directly by a letter.
    pub(crate) fn split_value<'a>(&self, text: &'a str) -> Vec<(&'a str, Option<BuiltIn>)> {
        let prefixes = [("$index", BuiltIn::Index), ("$payload", BuiltIn::Payload)];
        let mut parts = Vec::new();
        let mut rest = text;
        while !rest.is_empty() {
            let prefix = prefixes.iter().find(|(name, _)| rest.starts_with(name));
            let variable = prefix.map(|(name, built_in)| (name.len(), *built_in));
            let variable = variable.or_else(|| {
                let reference = self.reference_at(rest)?;
                let built_in = BuiltIn::parse(&reference, &self.values).ok()??;
                Some((reference.source.len(), built_in))
            });
            let mut dollars = rest.match_indices('$').map(|(offset, _)| offset);
            let text_length = dollars.find(|offset| *offset > 0).unwrap_or(rest.len());
            let (part, after) = rest.split_at(variable.map_or(text_length, |(length, _)| length));
            parts.push((part, variable.map(|(_, built_in)| built_in)));
            rest = after;
        }
        parts
    }
}

/// Applies `replace` to every string and key.
pub(crate) fn map_strings(value: &Value, replace: &mut impl FnMut(&str) -> Value) -> Value {
    match value {
        Value::String(text) => into_parsed(replace(text)),
        Value::Array(items) => items
            .iter()
            .map(|item| map_strings(item, replace))
            .collect(),
        Value::Object(map) => map
            .iter()
            .map(|(key, value)| (to_text(replace(key)), map_strings(value, replace)))
            .collect(),
        other => other.clone(),
    }
}

/// The names that `text` refers to, except those of built-in variables that `values` does not override.
pub fn used_in<'a>(text: &'a str, values: &Map<String, Value>) -> BTreeSet<&'a str> {
    let mut names = BTreeSet::new();
    for token in tokens(text, |name| values.contains_key(name)) {
        let Token::Variable(reference) = token else {
            continue;
        };
        if let Some(arguments) = reference.arguments {
            names.extend(used_in(arguments, values));
        }
        if !matches!(reference.name, "namespace" | "run")
            && BuiltIn::parse(&reference, values) == Ok(None)
        {
            names.insert(reference.name);
        }
    }
    names
}

fn join<'a>(
    text: &str,
    tokens: &[Token<'a>],
    mut lookup: impl FnMut(&Reference<'a>) -> Result<Value, String>,
) -> Result<String, String> {
    let mut joined = String::new();
    for token in tokens {
        match token {
            Token::Text(literal) => joined.push_str(literal),
            Token::Variable(reference) => {
                joined.push_str(&reference.format_in(text, lookup(reference)?));
            }
        }
    }
    Ok(joined)
}

/// The error message for a reference to `name`, which is not defined.
pub fn undefined(name: &str) -> String {
    format!("undefined variable `{name}`; add it to `variables`, or write `$$` for a dollar sign")
}

#[cfg(test)]
mod tests;
