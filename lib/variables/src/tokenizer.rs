//! Splits a string into text and references to variables, in one pass, so that `$$` always yields a dollar sign.

use serde_json::Value;

/// A part of a string.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Token<'a> {
    /// Literal text. `$$` yields the text `$`. `$(` is literal, because Kubernetes expands `$(VAR)` in containers.
    Text(&'a str),
    /// A variable.
    Variable(Reference<'a>),
}

/// A use of a variable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Reference<'a> {
    /// Empty if the `$` is not followed by a name.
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
        } else {
            let reference = parse_reference(from_dollar, &is_defined);
            tokens.push(Token::Variable(reference));
            rest = from_dollar.split_at(reference.source.len()).1;
        }
    }
    if !rest.is_empty() {
        tokens.push(Token::Text(rest));
    }
    tokens
}

/// Parses the reference at the start of `text`, which starts with `$`.
fn parse_reference<'a>(text: &'a str, is_defined: &impl Fn(&str) -> bool) -> Reference<'a> {
    let parse = |(open, close): (&str, &str)| {
        let rest = text.strip_prefix(open)?;
        let end = rest.find(|c: char| !c.is_ascii_alphanumeric() && c != '_');
        let (name, rest) = rest.split_at(end.unwrap_or(rest.len()));
        let is_function = matches!(name, "random" | "padding") && !is_defined(name);
        let call = rest.strip_prefix('(').filter(|_| is_function);
        let call = call.and_then(|call| call.split_once(')'));
        let rest = call.map_or(rest, |(_, rest)| rest).strip_prefix(close)?;
        (!name.is_empty()).then(|| Reference {
            name,
            arguments: call.map(|(arguments, _)| arguments),
            as_number: close == "}}",
            source: text.split_at(text.len() - rest.len()).0,
        })
    };
    let forms = [("${{", "}}"), ("${", "}"), ("$", "")];
    forms.into_iter().find_map(parse).unwrap_or(Reference {
        name: "",
        arguments: None,
        as_number: false,
        source: "$",
    })
}
