//! Substitutes `$name` in an incident file, in one pass, so that `$$` always yields a literal dollar sign.

use std::collections::BTreeSet;

use kperf_sdk::benchmark::prelude::*;
use serde_json::Map;

/// Variables that are defined in every file.
const BUILT_IN: [&str; 4] = ["index", "namespace", "payload", "run"];

#[derive(Clone, Debug)]
pub(crate) struct Variables {
    values: Map<String, Value>,
}

/// The values of `$index` and `$payload`, which exist only while an object is rendered.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ObjectValues {
    pub(crate) index: u64,
    pub(crate) payload_bytes: usize,
}

#[derive(Clone, Copy, Debug)]
enum Token<'a> {
    Text(&'a str),
    Variable(&'a str),
}

impl Variables {
    pub(crate) fn new(mut values: Map<String, Value>, namespace: &str, run_id: &str) -> Self {
        values.insert("namespace".to_owned(), namespace.into());
        values.insert("run".to_owned(), run_id.into());
        Self { values }
    }

    /// Substitutes variables in `value`. A string that consists of a single variable takes the type of that variable's
    /// value. Without `object`, `$index` and `$payload` are left unchanged.
    pub(crate) fn substitute(
        &self,
        value: &Value,
        object: Option<ObjectValues>,
    ) -> Result<Value, String> {
        Ok(match value {
            Value::String(text) => {
                let lookup = |name| self.get(name, object).ok_or_else(|| undefined(name));
                match tokens(text).as_slice() {
                    [Token::Variable(name)] => lookup(name)?,
                    tokens => join(tokens, lookup)?.into(),
                }
            }
            Value::Array(items) => items
                .iter()
                .map(|item| self.substitute(item, object))
                .collect::<Result<_, _>>()?,
            Value::Object(map) => {
                // Keys such as `$patch` and `$ref` have a meaning in Kubernetes, so an undefined name in a key is not
                // an error.
                let lookup = |name| {
                    let value = self.get(name, object);
                    Ok(value.unwrap_or_else(|| format!("${name}").into()))
                };
                map.iter()
                    .map(|(key, value)| {
                        Ok((join(&tokens(key), lookup)?, self.substitute(value, object)?))
                    })
                    .collect::<Result<Map<_, _>, String>>()?
                    .into()
            }
            other => other.clone(),
        })
    }

    fn get(&self, name: &str, object: Option<ObjectValues>) -> Option<Value> {
        let value = match name {
            "index" | "payload" => &Value::from(format!("${name}")),
            _ => self.values.get(name)?,
        };
        Some(object.map_or_else(|| value.clone(), |object| object.replace_in(value)))
    }
}

impl ObjectValues {
    /// The value of another variable may contain `$index` and `$payload`, for example a name that is given with `--set`.
    fn replace_in(self, value: &Value) -> Value {
        let replace = |text: &str| {
            let text = text.replace("$index", &self.index.to_string());
            if text.contains("$payload") {
                text.replace("$payload", &"x".repeat(self.payload_bytes))
            } else {
                text
            }
        };
        match value {
            Value::String(text) => replace(text).into(),
            Value::Array(items) => items.iter().map(|item| self.replace_in(item)).collect(),
            Value::Object(map) => map
                .iter()
                .map(|(key, value)| (replace(key), self.replace_in(value)))
                .collect(),
            other => other.clone(),
        }
    }
}

/// The names of the user's variables that `text` refers to.
pub(crate) fn used_in(text: &str) -> BTreeSet<&str> {
    tokens(text)
        .into_iter()
        .filter_map(|token| match token {
            Token::Variable(name) if !name.is_empty() && !BUILT_IN.contains(&name) => Some(name),
            Token::Variable(_) | Token::Text(_) => None,
        })
        .collect()
}

fn tokens(text: &str) -> Vec<Token<'_>> {
    let mut tokens = Vec::new();
    let mut rest = text;
    while let Some((before, after)) = rest.split_once('$') {
        if !before.is_empty() {
            tokens.push(Token::Text(before));
        }
        if let Some(after) = after.strip_prefix('$') {
            tokens.push(Token::Text("$"));
            rest = after;
            continue;
        }
        let end = after.find(|c: char| !c.is_ascii_alphanumeric() && c != '_');
        let (name, after) = after.split_at(end.unwrap_or(after.len()));
        tokens.push(Token::Variable(name));
        rest = after;
    }
    if !rest.is_empty() {
        tokens.push(Token::Text(rest));
    }
    tokens
}

fn join<'a>(
    tokens: &[Token<'a>],
    lookup: impl Fn(&'a str) -> Result<Value, String>,
) -> Result<String, String> {
    let mut joined = String::new();
    for token in tokens {
        match *token {
            Token::Text(text) => joined.push_str(text),
            Token::Variable(name) => joined.push_str(&to_text(lookup(name)?)),
        }
    }
    Ok(joined)
}

/// Formats a string without quotes, and any other value as JSON.
pub(crate) fn to_text(value: Value) -> String {
    match value {
        Value::String(text) => text,
        other => other.to_string(),
    }
}

fn undefined(name: &str) -> String {
    if name.is_empty() {
        return "`$` is not followed by the name of a variable; write `$$` for a dollar sign"
            .to_owned();
    }
    format!("undefined variable `{name}`; add it to `variables`, or write `$$` for a dollar sign")
}

#[cfg(test)]
mod tests;
