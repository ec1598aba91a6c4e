//! Evaluates pipelines: fields, variables and function calls.

use serde_json::Value;

use super::{DOT, Item, Result, Run};
use crate::ast::{Command, Operand, Pipe, Term};
use crate::error::Located;
use crate::functions::part_of_text;
use crate::truth::{is_true, type_name};
use crate::{MissingKey, Template, builtins};

/// Functions that only test a value or its presence. Passing them a missing key is not reported.
const ASKING: [&str; 16] = [
    "all",
    "and",
    "any",
    "coalesce",
    "deepEqual",
    "default",
    "empty",
    "eq",
    "kindIs",
    "kindOf",
    "ne",
    "not",
    "or",
    "ternary",
    "typeIs",
    "typeOf",
];

impl<'t, 'd> Run<'t, 'd> {
    /// Evaluates a pipeline, and sets the variables that it declares.
    pub(super) fn pipe(&mut self, pipe: &'t Pipe) -> Result<Item<'d>> {
        let value = self.commands(pipe)?;
        for name in &pipe.variables {
            if pipe.assigns {
                self.assign(name, value.clone());
            } else {
                self.variables.push((name, value.clone()));
            }
        }
        Ok(value)
    }

    pub(super) fn commands(&mut self, pipe: &'t Pipe) -> Result<Item<'d>> {
        let mut value: Option<Item<'d>> = None;
        let mut before: Option<&Operand> = None;
        for command in &pipe.commands {
            if let (Some(item), Some(operand), Term::Function(name)) =
                (&value, before, &command.first.term)
            {
                self.note_missing(name, operand, item);
            }
            value = Some(self.command(command, value)?);
            before = Some(&command.first);
        }
        Ok(value.unwrap_or_else(|| Item::of(Value::Null)))
    }

    /// `piped` is the result of the previous command, and becomes the last argument.
    fn command(&mut self, command: &'t Command, piped: Option<Item<'d>>) -> Result<Item<'d>> {
        let first = &command.first;
        if let Term::Function(name) = &first.term {
            return self.call(first.at, name, &command.arguments, piped);
        }
        if matches!(first.term, Term::Nil) {
            return Err(Located::new(first.at, "nil is not a command"));
        }
        if !command.arguments.is_empty() || piped.is_some() {
            // Treat the method call `now.Format "15:04"` as `date "15:04" now`.
            if let Term::Chain(moment, path) = &first.term
                && path.as_slice() == ["Format"]
            {
                let moment = self.operand(moment)?;
                return self.call(first.at, "date", &command.arguments, Some(moment));
            }
            return Err(Located::new(
                first.at,
                "can't give argument to non-function",
            ));
        }
        self.operand(first)
    }

    fn operand(&mut self, operand: &'t Operand) -> Result<Item<'d>> {
        let at = operand.at;
        match &operand.term {
            Term::Dot => Ok(self.dot()),
            Term::Nil => Ok(Item::of(Value::Null)),
            Term::Literal(value) => Ok(Item::of(value.clone())),
            Term::Field(path) => self.fields(at, "", self.dot(), path),
            Term::Variable(name, path) => {
                let Some(value) = self.variable(name).cloned() else {
                    let message = format!("undefined variable {name:?}");
                    return Err(Located::new(at, message));
                };
                self.fields(at, name, value, path)
            }
            Term::Function(name) => self.call(at, name, &[], None),
            Term::Parenthesised(pipe) => {
                self.enter(at)?;
                let value = self.pipe(pipe)?;
                self.depth -= 1;
                Ok(value)
            }
            Term::Chain(inner, path) => {
                let value = self.operand(inner)?;
                self.fields(at, "( … )", value, path)
            }
        }
    }

    /// Resolves a field path such as `.a.b` on a value. A missing field is nil, and so are all fields below it.
    fn fields(
        &mut self,
        at: usize,
        of: &str,
        mut item: Item<'d>,
        path: &[String],
    ) -> Result<Item<'d>> {
        for (index, key) in path.iter().enumerate() {
            let next = match item.value() {
                Value::Object(_) => item.part(|value| value.get(key)),
                Value::Null if !matches!(item, Item::Borrowed(_)) => None,
                // An explicit null in the input data: Go reports a nil pointer.
                Value::Null => {
                    let message = format!("can't evaluate field {key} of null");
                    return Err(Located::new(at, message));
                }
                other => match part_of_text(other, key) {
                    Some(part) => Some(Item::of(part)),
                    None => {
                        let message =
                            format!("can't evaluate field {key} in type {}", type_name(other));
                        return Err(Located::new(at, message));
                    }
                },
            };
            if next.is_none() && self.options.missing_key == MissingKey::Error {
                let shown = path.get(..=index).unwrap_or_default().join(".");
                let message = format!("{of}.{shown} has no value");
                return Err(Located::new(at, message));
            }
            if matches!(next, Some(Item::Made(_))) {
                let cost = next.as_ref().map_or(0, |next| cost(next.value()));
                self.step(at, cost)?;
            }
            item = next.unwrap_or(Item::Missing);
        }
        Ok(item)
    }

    fn call(
        &mut self,
        at: usize,
        name: &str,
        arguments: &'t [Operand],
        piped: Option<Item<'d>>,
    ) -> Result<Item<'d>> {
        self.step(at, 1)?;
        let template: &'t Template = self.template;
        let registered = template.functions.get(name);
        let arity = registered
            .map(|(arity, _)| arity)
            .or_else(|| builtins::arity(name));
        let count = arguments.len() + usize::from(piped.is_some());
        let Some(arity) = arity else {
            let message = format!("function {name:?} not defined");
            return Err(Located::new(at, message));
        };
        arity
            .check(name, count)
            .map_err(|message| Located::new(at, message))?;
        if registered.is_none() && matches!(name, "and" | "or") {
            let mut value = None;
            for argument in arguments {
                let item = self.operand(argument)?;
                if is_true(item.value()) == (name == "or") {
                    return Ok(item);
                }
                value = Some(item);
            }
            return Ok(piped.or(value).unwrap_or_else(|| Item::of(Value::Null)));
        }
        let mut items = Vec::with_capacity(count);
        for argument in arguments {
            let item = self.operand(argument)?;
            self.note_missing(name, argument, &item);
            items.push(item);
        }
        items.extend(piped);
        let failed = |message: String| Located::new(at, format!("error calling {name}: {message}"));
        let max_bytes = self.options.max_output_bytes;
        let value = match registered {
            None => {
                let values: Vec<&Value> = items.iter().map(Item::value).collect();
                builtins::call(name, &values, max_bytes).map_err(failed)?
            }
            Some((_, function)) => {
                let values: Vec<Value> = items.iter().map(|item| item.value().clone()).collect();
                let copied = values.iter().map(cost).sum();
                self.step(at, copied)?;
                function(&values).map_err(failed)?
            }
        };
        if value.as_str().is_some_and(|text| text.len() > max_bytes) {
            return Err(failed(format!("text longer than {max_bytes} bytes")));
        }
        self.step(at, cost(&value))?;
        if template.functions.changes_first(name)
            && let Some(first) = arguments.first()
        {
            self.change(first, &value);
        }
        Ok(Item::of(value))
    }

    fn dot(&self) -> Item<'d> {
        let dot = self.variable(DOT).cloned();
        dot.unwrap_or_else(|| Item::of(Value::Null))
    }

    /// Records a missing function argument, because the function either prints it or computes its result without it.
    pub(super) fn note_missing(&mut self, function: &str, argument: &Operand, item: &Item<'d>) {
        let prints = matches!(
            function,
            "print" | "printf" | "println" | "html" | "urlquery"
        );
        let uses = self.options.missing_key == MissingKey::Noted && !ASKING.contains(&function);
        let is_missing = matches!(item, Item::Missing);
        if !(prints && item.value().is_null() || uses && is_missing) {
            return;
        }
        let expression = match &argument.term {
            Term::Field(path) => format!(".{}", path.join(".")),
            Term::Variable(name, path) => std::iter::once(name.as_str())
                .chain(path.iter().map(String::as_str))
                .collect::<Vec<_>>()
                .join("."),
            _ => return,
        };
        self.missing.insert((self.source, argument.at), expression);
    }
}

/// Returns the number of steps charged for creating a value.
fn cost(value: &Value) -> u64 {
    match value {
        Value::String(text) => text.len() as u64 / 16,
        Value::Array(items) => items.iter().map(|item| 2 + cost(item)).sum(),
        Value::Object(entries) => entries
            .iter()
            .map(|(key, item)| 8 + key.len() as u64 / 16 + cost(item))
            .sum(),
        _ => 0,
    }
}
