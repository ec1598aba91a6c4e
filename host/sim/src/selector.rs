//! Label and field selectors. They are parsed once per request and matched against stored objects.

use serde_json::Value;

use crate::{resource_registry::Resource, status_errors::Status};

/// Label requirements, all of which must be met. An empty selector matches everything.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct LabelSelector(Vec<LabelRequirement>);

#[derive(Clone, Debug, PartialEq)]
struct LabelRequirement {
    key: String,
    operator: LabelOperator,
}

#[derive(Clone, Debug, PartialEq)]
enum LabelOperator {
    In(Vec<String>),
    NotIn(Vec<String>),
    Exists,
    DoesNotExist,
    GreaterThan(i64),
    LessThan(i64),
}

#[derive(Clone, Debug, PartialEq)]
enum Token {
    Word(String),
    Equals,
    DoubleEquals,
    NotEquals,
    Not,
    Open,
    Close,
    Comma,
    Greater,
    Less,
    End,
}

impl Token {
    fn text(&self) -> &str {
        match self {
            Self::Word(word) => word,
            Self::Equals => "=",
            Self::DoubleEquals => "==",
            Self::NotEquals => "!=",
            Self::Not => "!",
            Self::Open => "(",
            Self::Close => ")",
            Self::Comma => ",",
            Self::Greater => ">",
            Self::Less => "<",
            Self::End => "",
        }
    }
}

fn tokenize(text: &str) -> Vec<Token> {
    let mut out = Vec::new();
    let mut chars = text.chars().peekable();
    while let Some(c) = chars.next() {
        out.push(match c {
            ' ' | '\t' | '\r' | '\n' => continue,
            '(' => Token::Open,
            ')' => Token::Close,
            ',' => Token::Comma,
            '>' => Token::Greater,
            '<' => Token::Less,
            '=' if chars.next_if_eq(&'=').is_some() => Token::DoubleEquals,
            '=' => Token::Equals,
            '!' if chars.next_if_eq(&'=').is_some() => Token::NotEquals,
            '!' => Token::Not,
            first => {
                let mut word = String::from(first);
                while let Some(c) = chars.next_if(|c| !" \t\r\n(),=!<>".contains(*c)) {
                    word.push(c);
                }
                Token::Word(word)
            }
        });
    }
    out
}

struct Parser {
    tokens: std::iter::Peekable<std::vec::IntoIter<Token>>,
}

impl Parser {
    fn take(&mut self) -> Token {
        self.tokens.next().unwrap_or(Token::End)
    }

    fn peek(&mut self) -> Token {
        self.tokens.peek().cloned().unwrap_or(Token::End)
    }

    fn parse_requirement(&mut self) -> Result<LabelRequirement, String> {
        let negated = self.peek() == Token::Not;
        if negated {
            self.take();
        }
        let key = match self.take() {
            Token::Word(key) => key,
            other => return Err(format!("found '{}', expected: identifier", other.text())),
        };
        check_key(&key)?;
        if negated {
            return Ok(LabelRequirement {
                key,
                operator: LabelOperator::DoesNotExist,
            });
        }
        let operator = match self.peek() {
            Token::End | Token::Comma => LabelOperator::Exists,
            Token::Equals | Token::DoubleEquals => {
                self.take();
                LabelOperator::In(vec![self.parse_value()?])
            }
            Token::NotEquals => {
                self.take();
                LabelOperator::NotIn(vec![self.parse_value()?])
            }
            token @ (Token::Greater | Token::Less) => {
                self.take();
                let text = self.parse_value()?;
                let number = text
                    .parse()
                    .map_err(|_| format!("values[0]: Invalid value: {text:?}: for 'Gt', 'Lt' operators, the value must be an integer"))?;
                if token == Token::Greater {
                    LabelOperator::GreaterThan(number)
                } else {
                    LabelOperator::LessThan(number)
                }
            }
            Token::Word(word) if word == "in" || word == "notin" => {
                self.take();
                let values = self.parse_value_set()?;
                if word == "in" {
                    LabelOperator::In(values)
                } else {
                    LabelOperator::NotIn(values)
                }
            }
            other => {
                return Err(format!(
                    "found '{}', expected: in, notin, =, ==, !=, gt, lt",
                    other.text()
                ));
            }
        };
        Ok(LabelRequirement { key, operator })
    }

    fn parse_value(&mut self) -> Result<String, String> {
        match self.peek() {
            // `key=` selects objects whose label is empty.
            Token::End | Token::Comma => Ok(String::new()),
            Token::Word(word) => {
                self.take();
                check_value(&word)?;
                Ok(word)
            }
            other => Err(format!("found '{}', expected: identifier", other.text())),
        }
    }

    fn parse_value_set(&mut self) -> Result<Vec<String>, String> {
        match self.take() {
            Token::Open => {}
            other => return Err(format!("found '{}' expected: '('", other.text())),
        }
        let mut values = Vec::new();
        loop {
            match self.take() {
                Token::Word(word) => {
                    check_value(&word)?;
                    values.push(word);
                    match self.take() {
                        Token::Comma => {}
                        Token::Close => return Ok(values),
                        other => {
                            return Err(format!("found '{}', expected: ',' or ')'", other.text()));
                        }
                    }
                }
                Token::Comma => values.push(String::new()),
                Token::Close => {
                    values.push(String::new());
                    return Ok(values);
                }
                other => {
                    return Err(format!(
                        "found '{}', expected: ',', ')' or identifier",
                        other.text()
                    ));
                }
            }
        }
    }
}

fn is_name(text: &str) -> bool {
    let is_alphanumeric = |c: Option<char>| c.is_some_and(|c| c.is_ascii_alphanumeric());
    text.len() <= 63
        && is_alphanumeric(text.chars().next())
        && is_alphanumeric(text.chars().next_back())
        && text
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c))
}

fn check_key(key: &str) -> Result<(), String> {
    let name = key.rsplit_once('/').map_or(key, |(_, name)| name);
    if is_name(name) {
        Ok(())
    } else {
        Err(format!(
            "key: Invalid value: {key:?}: name part must consist of alphanumeric characters, '-', '_' or '.', and must start and end with an alphanumeric character (e.g. 'MyName',  or 'my.name',  or '123-abc', regex used for validation is '([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9]')"
        ))
    }
}

fn check_value(value: &str) -> Result<(), String> {
    if value.is_empty() || is_name(value) {
        Ok(())
    } else {
        Err(format!(
            "values[0]: Invalid value: {value:?}: a valid label must be an empty string or consist of alphanumeric characters, '-', '_' or '.', and must start and end with an alphanumeric character (e.g. 'MyValue',  or 'my_value',  or '12345', regex used for validation is '(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])?')"
        ))
    }
}

impl LabelSelector {
    /// Parses all operators: `=`, `==`, `!=`, `in`, `notin`, existence, `!`, `>`, `<`.
    pub(crate) fn parse(text: &str) -> Result<Self, Status> {
        let mut parser = Parser {
            tokens: tokenize(text).into_iter().peekable(),
        };
        let mut requirements = Vec::new();
        if parser.peek() == Token::End {
            return Ok(Self(requirements));
        }
        let parse_error =
            |e: String| Status::bad_request(format!("unable to parse requirement: {e}"));
        let mut expected = "!, identifier, or 'end of string'";
        loop {
            let next = parser.peek();
            if !matches!(next, Token::Word(_) | Token::Not) {
                return Err(Status::bad_request(format!(
                    "found '{}', expected: {expected}",
                    next.text()
                )));
            }
            expected = "identifier after ','";
            requirements.push(parser.parse_requirement().map_err(parse_error)?);
            match parser.take() {
                Token::End => return Ok(Self(requirements)),
                Token::Comma => {}
                other => {
                    return Err(Status::bad_request(format!(
                        "found '{}', expected: ',' or 'end of string'",
                        other.text()
                    )));
                }
            }
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn matches(&self, object: &Value) -> bool {
        let labels = &object["metadata"]["labels"];
        self.0.iter().all(|requirement| {
            let value = labels.get(&requirement.key).and_then(Value::as_str);
            match (&requirement.operator, value) {
                (LabelOperator::In(values), Some(value)) => values.iter().any(|v| v == value),
                (LabelOperator::NotIn(values), Some(value)) => values.iter().all(|v| v != value),
                (LabelOperator::Exists, value) => value.is_some(),
                (LabelOperator::DoesNotExist, value) => value.is_none(),
                (LabelOperator::NotIn(_), None) => true,
                (LabelOperator::GreaterThan(n), Some(value)) => {
                    value.parse().is_ok_and(|v: i64| v > *n)
                }
                (LabelOperator::LessThan(n), Some(value)) => {
                    value.parse().is_ok_and(|v: i64| v < *n)
                }
                (
                    LabelOperator::In(_)
                    | LabelOperator::GreaterThan(_)
                    | LabelOperator::LessThan(_),
                    None,
                ) => false,
            }
        })
    }
}

/// Field requirements, all of which must be met. An empty selector matches everything.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct FieldSelector(Vec<FieldRequirement>);

#[derive(Clone, Debug, PartialEq)]
struct FieldRequirement {
    path: String,
    equal: bool,
    value: String,
}

/// Fields by which objects of a kind can be selected, in addition to `metadata.name` and `metadata.namespace`.
fn selectable_fields(resource: &Resource) -> &'static [&'static str] {
    match (resource.group.as_str(), resource.plural.as_str()) {
        ("", "pods") => &[
            "spec.nodeName",
            "spec.restartPolicy",
            "spec.schedulerName",
            "spec.serviceAccountName",
            "spec.hostNetwork",
            "status.phase",
            "status.podIP",
            "status.podIPs",
            "status.nominatedNodeName",
        ],
        ("", "nodes") => &["spec.unschedulable"],
        ("", "namespaces") => &["status.phase"],
        ("", "secrets") => &["type"],
        ("", "services") => &["spec.clusterIP", "spec.type"],
        ("", "replicationcontrollers") | ("apps", "replicasets") => &["status.replicas"],
        ("", "events") => &[
            "involvedObject.kind",
            "involvedObject.namespace",
            "involvedObject.name",
            "involvedObject.uid",
            "involvedObject.apiVersion",
            "involvedObject.resourceVersion",
            "involvedObject.fieldPath",
            "reason",
            "reportingComponent",
            "source",
            "type",
        ],
        ("batch", "jobs") => &["status.successful"],
        _ => &[],
    }
}

impl FieldSelector {
    /// Parses a selector such as `a=b,c!=d`. Fails if the kind does not support a field.
    pub(crate) fn parse(text: &str, resource: &Resource) -> Result<Self, Status> {
        let mut requirements = Vec::new();
        for term in text.split(',').filter(|t| !t.is_empty()) {
            let (path, equal, value) = if let Some((path, value)) = term.split_once("!=") {
                (path, false, value)
            } else if let Some((path, value)) = term.split_once("==") {
                (path, true, value)
            } else if let Some((path, value)) = term.split_once('=') {
                (path, true, value)
            } else {
                return Err(Status::bad_request(format!(
                    "invalid selector: '{text}'; can't understand '{term}'"
                )));
            };
            let selectable = selectable_fields(resource);
            if path != "metadata.name"
                && path != "metadata.namespace"
                && !selectable.contains(&path)
            {
                return Err(Status::bad_request(
                    if selectable.is_empty() && !resource.custom {
                        format!(
                            "{path:?} is not a known field selector: only \"metadata.name\", \"metadata.namespace\""
                        )
                    } else {
                        format!("field label not supported: {path}")
                    },
                ));
            }
            requirements.push(FieldRequirement {
                path: path.to_owned(),
                equal,
                value: value.to_owned(),
            });
        }
        Ok(Self(requirements))
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn matches(&self, object: &Value) -> bool {
        self.0.iter().all(|requirement| {
            let actual = field_value(object, &requirement.path);
            (actual.as_ref() == requirement.value.as_str()) == requirement.equal
        })
    }
}

fn field_value<'a>(object: &'a Value, path: &str) -> std::borrow::Cow<'a, str> {
    let path = match path {
        "source" => "source.component",
        "status.successful" => "status.succeeded",
        "status.podIPs" => "status.podIP",
        other => other,
    };
    let found = path.split('.').fold(object, |value, key| &value[key]);
    match found {
        Value::String(text) => text.as_str().into(),
        Value::Null => match path {
            "spec.unschedulable" | "spec.hostNetwork" => "false".into(),
            "status.replicas" | "status.succeeded" => "0".into(),
            _ => "".into(),
        },
        other => other.to_string().into(),
    }
}

#[cfg(test)]
mod tests;
