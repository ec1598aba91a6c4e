//! Splits a string into text and references to variables, in one pass, so that `$$` always yields a dollar sign.

use serde_json::Value;

/// A part of a string.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Token<'a> {
    /// Literal text. `$$` yields the text `$`. A `$` that cannot be a variable is literal, as in `$(VAR)`, `^a$`, `$1` and
    /// `${VAR:-default}`.
    Text(&'a str),
    /// A variable.
    Variable(Reference<'a>),
}

/// A use of a variable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Reference<'a> {
    pub name: &'a str,
    /// The text between the parentheses of `$random(…)` or `$padding(…)`.
    pub arguments: Option<&'a str>,
    /// Whether the reference has the form `${{name}}`.
    pub as_number: bool,
    /// The reference as written.
    pub source: &'a str,
}

impl Reference<'_> {
    /// Returns the value of a string that consists of this reference, given the value of the variable.
    pub(crate) fn convert(&self, value: Value) -> Value {
        let text = value.as_str().filter(|_| self.as_number);
        let number = text.and_then(|text| text.parse::<u64>().ok());
        number.map_or(value, Value::from)
    }
}

/// Splits `text`. Parentheses after `$random` and `$padding` are literal text if `is_defined` returns true for the name,
/// because the user's variable takes precedence.
pub fn tokens<'a>(text: &'a str, is_defined: impl Fn(&str) -> bool) -> Vec<Token<'a>> {
    let mut tokens = Vec::new();
    let mut rest = text;
    while let Some(dollar) = rest.find('$') {
        let (before, from_dollar) = rest.split_at(dollar);
        if !before.is_empty() {
            tokens.push(Token::Text(before));
        }
        if let Some(after) = from_dollar.strip_prefix("$$") {
            tokens.push(Token::Text("$"));
            rest = after;
        } else if let Some(after) = from_dollar.strip_prefix("$(") {
            tokens.push(Token::Text("$("));
            rest = after;
        } else if let Some(reference) = parse_reference(from_dollar, &is_defined) {
            tokens.push(Token::Variable(reference));
            rest = from_dollar.split_at(reference.source.len()).1;
        } else {
            tokens.push(Token::Text("$"));
            rest = from_dollar.split_at(1).1;
        }
    }
    if !rest.is_empty() {
        tokens.push(Token::Text(rest));
    }
    tokens
}

/// Parses the reference at the start of `text`, if any.
pub(crate) fn parse_reference<'a>(
    text: &'a str,
    is_defined: &impl Fn(&str) -> bool,
) -> Option<Reference<'a>> {
    let parse = |(open, close): (&str, &str)| {
        let rest = text.strip_prefix(open)?;
        let end = rest.find(|c: char| !c.is_ascii_alphanumeric() && c != '_');
        let (name, rest) = rest.split_at(end.unwrap_or(rest.len()));
        let is_function = matches!(name, "random" | "padding") && !is_defined(name);
        let call = rest.strip_prefix('(').filter(|_| is_function);
        // Arguments contain no quotes, so they never span two strings of a JSON text.
        let call = call.and_then(|call| {
            let (arguments, rest) = call.split_at(call.find([')', '(', '"'])?);
            Some((arguments, rest.strip_prefix(')')?))
        });
        let rest = call.map_or(rest, |(_, rest)| rest).strip_prefix(close)?;
        let is_name = !name.chars().next()?.is_ascii_digit() || is_defined(name);
        is_name.then(|| Reference {
            name,
            arguments: call.map(|(arguments, _)| arguments),
            as_number: close == "}}",
            source: text.split_at(text.len() - rest.len()).0,
        })
    };
    let forms = [("${{", "}}"), ("${", "}"), ("$", "")];
    forms.into_iter().find_map(parse)
}

/// Checks the name of a variable that the user declares.
pub fn validate_name(name: &str) -> Result<(), String> {
    if name.is_empty() || !name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_') {
        return Err("the name of a variable consists of letters, digits and `_`".to_owned());
    }
    if matches!(name, "index" | "namespace" | "payload" | "run") {
        return Err(format!(
            "`${name}` is a built-in variable; choose another name"
        ));
    }
    Ok(())
}
