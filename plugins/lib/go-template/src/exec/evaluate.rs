//! Evaluates pipelines: fields, variables and function calls.

use serde_json::Value;

use super::{DOT, Interpreter, Item, Result};
use crate::ast::{Command, Operand, Pipe, Term};
use crate::comparison::{is_true, type_name};
use crate::error::OffsetError;
use crate::functions::string_field;
use crate::{MissingKey, Template, builtins};

/// Functions that only test a value or its presence. Passing them a missing key is not reported.
const TESTING_FUNCTIONS: [&str; 16] = [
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

impl<'t, 'd> Interpreter<'t, 'd> {
    /// Evaluates a pipeline, and sets the variables that it declares.
    pub(super) fn pipe(&mut self, pipe: &'t Pipe) -> Result<Item<'d>> {
        let value = self.eval_commands(pipe)?;
        for name in &pipe.variables {
            if pipe.is_assignment {
                self.assign(name, value.clone());
            } else {
                self.variables.push((name, value.clone()));
            }
        }
        Ok(value)
    }

    pub(super) fn eval_commands(&mut self, pipe: &'t Pipe) -> Result<Item<'d>> {
        let mut value: Option<Item<'d>> = None;
        let mut previous: Option<&Operand> = None;
        for command in &pipe.commands {
            if let (Some(item), Some(operand), Term::Function(name)) =
                (&value, previous, &command.first.term)
            {
                self.record_missing(name, operand, item);
            }
            value = Some(self.command(command, value)?);
            previous = Some(&command.first);
        }
        Ok(value.unwrap_or_else(|| Item::owned(Value::Null)))
    }

    /// `piped` is the result of the previous command, and becomes the last argument.
    fn command(&mut self, command: &'t Command, piped: Option<Item<'d>>) -> Result<Item<'d>> {
        let first = &command.first;
        if let Term::Function(name) = &first.term {
            return self.call(first.offset, name, &command.arguments, piped);
        }
        if matches!(first.term, Term::Nil) {
            return Err(OffsetError::new(first.offset, "nil is not a command"));
        }
        if !command.arguments.is_empty() || piped.is_some() {
            // Treat the method call `now.Format "15:04"` as `date "15:04" now`.
            if let Term::Chain(time, path) = &first.term
                && path.as_slice() == ["Format"]
            {
                let time = self.operand(time)?;
                return self.call(first.offset, "date", &command.arguments, Some(time));
            }
            return Err(OffsetError::new(
                first.offset,
                "can't give argument to non-function",
            ));
        }
        self.operand(first)
    }

    fn operand(&mut self, operand: &'t Operand) -> Result<Item<'d>> {
        let offset = operand.offset;
        match &operand.term {
            Term::Dot => Ok(self.dot()),
            Term::Nil => Ok(Item::owned(Value::Null)),
            Term::Literal(value) => Ok(Item::owned(value.clone())),
            Term::Field(path) => self.eval_fields(offset, "", self.dot(), path),
            Term::Variable(name, path) => {
                let Some(value) = self.variable(name).cloned() else {
                    let message = format!("undefined variable {name:?}");
                    return Err(OffsetError::new(offset, message));
                };
                self.eval_fields(offset, name, value, path)
            }
            Term::Function(name) => self.call(offset, name, &[], None),
            Term::Parenthesised(pipe) => {
                self.enter(offset)?;
                let value = self.pipe(pipe)?;
                self.depth -= 1;
                Ok(value)
            }
            Term::Chain(inner, path) => {
                let value = self.operand(inner)?;
                self.eval_fields(offset, "( … )", value, path)
            }
        }
    }

    /// Resolves a field path such as `.a.b` on a value. A missing field is nil, and so are all fields below it.
    fn eval_fields(
        &mut self,
        offset: usize,
        receiver: &str,
        mut item: Item<'d>,
        path: &[String],
    ) -> Result<Item<'d>> {
        for (index, key) in path.iter().enumerate() {
            let next = match item.value() {
                Value::Object(_) => item.project(|value| value.get(key)),
                Value::Null if !matches!(item, Item::Borrowed(_)) => None,
                // An explicit null in the input data: Go reports a nil pointer.
                Value::Null => {
                    let message = format!("can't evaluate field {key} of null");
                    return Err(OffsetError::new(offset, message));
                }
                other => match string_field(other, key) {
                    Some(field) => Some(Item::owned(field)),
                    None => {
                        let message =
                            format!("can't evaluate field {key} in type {}", type_name(other));
                        return Err(OffsetError::new(offset, message));
                    }
                },
            };
            if next.is_none() && self.options.missing_key == MissingKey::Error {
                let missing_path = path.get(..=index).unwrap_or_default().join(".");
                let message = format!("{receiver}.{missing_path} has no value");
                return Err(OffsetError::new(offset, message));
            }
            if matches!(next, Some(Item::Owned(_))) {
                let cost = next.as_ref().map_or(0, |next| cost(next.value()));
                self.charge_steps(offset, cost)?;
            }
            item = next.unwrap_or(Item::Missing);
        }
        Ok(item)
    }

    fn call(
        &mut self,
        offset: usize,
        name: &str,
        arguments: &'t [Operand],
        piped: Option<Item<'d>>,
    ) -> Result<Item<'d>> {
        self.charge_steps(offset, 1)?;
        let template: &'t Template = self.template;
        let registered = template.functions.get(name);
        let arity = registered
            .map(|(arity, _)| arity)
            .or_else(|| builtins::arity(name));
        let count = arguments.len() + usize::from(piped.is_some());
        let Some(arity) = arity else {
            let message = format!("function {name:?} not defined");
            return Err(OffsetError::new(offset, message));
        };
        arity
            .check(name, count)
            .map_err(|message| OffsetError::new(offset, message))?;
        if registered.is_none() && matches!(name, "and" | "or") {
            return self.short_circuit(name, arguments, piped);
        }
        let mut items = Vec::with_capacity(count);
        for argument in arguments {
            let item = self.operand(argument)?;
            self.record_missing(name, argument, &item);
            items.push(item);
        }
        items.extend(piped);
        let call_error =
            |message: String| OffsetError::new(offset, format!("error calling {name}: {message}"));
        let max_bytes = self.options.max_output_bytes;
        let value = match registered {
            None => {
                let values: Vec<&Value> = items.iter().map(Item::value).collect();
                builtins::call(name, &values, max_bytes).map_err(call_error)?
            }
            Some((_, function)) => {
                let values: Vec<Value> = items.iter().map(|item| item.value().clone()).collect();
                let copy_cost = values.iter().map(cost).sum();
                self.charge_steps(offset, copy_cost)?;
                function(&values).map_err(call_error)?
            }
        };
        if value.as_str().is_some_and(|text| text.len() > max_bytes) {
            return Err(call_error(format!(
                "string exceeds the limit of {max_bytes} bytes"
            )));
        }
        self.charge_steps(offset, cost(&value))?;
        if template.functions.mutates_first_argument(name)
            && let Some(first) = arguments.first()
        {
            self.write_back(first, &value);
        }
        Ok(Item::owned(value))
    }

    /// Evaluates `and` or `or`. Returns the first false argument of `and`, the first true argument of `or`, or else the last
    /// argument.
    fn short_circuit(
        &mut self,
        name: &str,
        arguments: &'t [Operand],
        piped: Option<Item<'d>>,
    ) -> Result<Item<'d>> {
        let stops_at_true = name == "or";
        let mut last = None;
        for argument in arguments {
            let item = self.operand(argument)?;
            if is_true(item.value()) == stops_at_true {
                return Ok(item);
            }
            last = Some(item);
        }
        Ok(piped.or(last).unwrap_or_else(|| Item::owned(Value::Null)))
    }

    fn dot(&self) -> Item<'d> {
        let dot = self.variable(DOT).cloned();
        dot.unwrap_or_else(|| Item::owned(Value::Null))
    }

    /// Records a missing function argument, because the function either prints it or computes its result without it.
    pub(super) fn record_missing(&mut self, function: &str, argument: &Operand, item: &Item<'d>) {
        let prints = matches!(
            function,
            "print" | "printf" | "println" | "html" | "urlquery"
        );
        let reports_use = self.options.missing_key == MissingKey::Report
            && !TESTING_FUNCTIONS.contains(&function);
        let is_missing = matches!(item, Item::Missing);
        if !(prints && item.value().is_null() || reports_use && is_missing) {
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
        self.missing
            .insert((self.source, argument.offset), expression);
    }
}

/// Returns the number of steps charged for creating a value: one for every 16 bytes of text, 2 for each list element and 8
/// for each map entry. The limit on steps thus also limits the memory that a template allocates.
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
