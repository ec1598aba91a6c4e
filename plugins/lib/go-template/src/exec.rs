//! Renders a parsed template.

mod evaluate;

use std::collections::BTreeMap;
use std::rc::Rc;

use serde_json::Value;

use crate::ast::{Branch, Node, Operand, Pipe, Term};
use crate::comparison::{integer, is_true};
use crate::error::OffsetError;
use crate::printf::quote;
use crate::value_formatting::{self, print};
use crate::{MissingKey, RenderOptions, Template};

type Result<T> = std::result::Result<T, OffsetError>;

/// Expressions that were printed without a value, keyed by source index and byte offset.
type MissingExpressions = BTreeMap<(usize, usize), String>;

/// The name under which `.` is stored on the variable stack.
const DOT: &str = ".";

/// Renders a template. Returns the output, and the expressions that had no value.
pub(crate) fn execute(
    template: &Template,
    dot: &Value,
    options: &RenderOptions,
) -> Result<(String, MissingExpressions)> {
    let dot = Item::Borrowed(dot);
    let mut interpreter = Interpreter {
        template,
        options,
        out: String::new(),
        variables: vec![("$", dot.clone()), (DOT, dot)],
        source: 0,
        depth: 0,
        steps: 0,
        missing: BTreeMap::new(),
    };
    interpreter.walk(&template.root)?;
    Ok((interpreter.out, interpreter.missing))
}

/// A value during evaluation: borrowed from the input data, or computed by the template.
#[derive(Clone)]
enum Item<'d> {
    Borrowed(&'d Value),
    Owned(Rc<Value>),
    /// The value of a key that is missing from the data.
    Missing,
}

impl<'d> Item<'d> {
    fn owned(value: Value) -> Self {
        Self::Owned(Rc::new(value))
    }

    fn value(&self) -> &Value {
        match self {
            Self::Borrowed(value) => value,
            Self::Owned(value) => value,
            Self::Missing => &Value::Null,
        }
    }

    fn ptr_eq(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Borrowed(left), Self::Borrowed(other)) => std::ptr::eq(*left, *other),
            (Self::Owned(left), Self::Owned(other)) => Rc::ptr_eq(left, other),
            _ => false,
        }
    }

    /// Returns the nested value that `select` finds. It is cloned unless it is borrowed from the input data.
    fn project(&self, select: impl Fn(&Value) -> Option<&Value>) -> Option<Self> {
        match self {
            Self::Borrowed(value) => select(value).map(Item::Borrowed),
            Self::Owned(value) => select(value).cloned().map(Item::owned),
            Self::Missing => None,
        }
    }
}

/// Control flow after a node.
#[derive(PartialEq, Eq)]
enum Flow {
    Next,
    Break,
    Continue,
}

struct Interpreter<'t, 'd> {
    template: &'t Template,
    options: &'t RenderOptions,
    out: String,
    /// The variable stack; variables of the innermost block come last.
    variables: Vec<(&'t str, Item<'d>)>,
    /// Index of the source that is being rendered.
    source: usize,
    depth: usize,
    steps: u64,
    missing: MissingExpressions,
}

impl<'t, 'd> Interpreter<'t, 'd> {
    fn charge_steps(&mut self, offset: usize, steps: u64) -> Result<()> {
        self.steps = self.steps.saturating_add(steps);
        if self.steps > self.options.max_steps {
            let message = format!(
                "rendering exceeds the limit of {} steps",
                self.options.max_steps
            );
            return Err(OffsetError::new(offset, message));
        }
        Ok(())
    }

    fn enter(&mut self, offset: usize) -> Result<()> {
        self.depth += 1;
        if self.depth > self.options.max_depth {
            let message = format!(
                "template is nested deeper than {} levels",
                self.options.max_depth
            );
            return Err(OffsetError::new(offset, message));
        }
        Ok(())
    }

    fn check_output(&self, offset: usize) -> Result<()> {
        if self.out.len() > self.options.max_output_bytes {
            let message = format!(
                "rendered output exceeds the limit of {} bytes",
                self.options.max_output_bytes
            );
            return Err(OffsetError::new(offset, message));
        }
        Ok(())
    }

    fn walk(&mut self, nodes: &'t [Node]) -> Result<Flow> {
        for node in nodes {
            let flow = match node {
                Node::Text(text) => {
                    self.out.push_str(text);
                    // Text nodes have no offset, so an output size error points at the start of the template.
                    self.check_output(0)?;
                    Flow::Next
                }
                Node::Action(pipe) => {
                    self.charge_steps(pipe.offset, 1)?;
                    let value = self.pipe(pipe)?;
                    if pipe.variables.is_empty() {
                        self.print(pipe, &value)?;
                    }
                    Flow::Next
                }
                Node::If(branch) => self.conditional(branch, false)?,
                Node::With(branch) => self.conditional(branch, true)?,
                Node::Range(branch) => self.range(branch)?,
                Node::Call { offset, name, pipe } => {
                    self.call_template(*offset, name, pipe.as_ref())?;
                    Flow::Next
                }
                Node::Break => Flow::Break,
                Node::Continue => Flow::Continue,
            };
            if flow != Flow::Next {
                return Ok(flow);
            }
        }
        Ok(Flow::Next)
    }

    fn print(&mut self, pipe: &Pipe, value: &Item<'d>) -> Result<()> {
        if value.value().is_null() {
            self.missing
                .insert((self.source, pipe.offset), pipe.source.clone());
            if self.options.missing_key != MissingKey::Empty {
                self.out.push_str("<no value>");
            }
            return self.check_output(pipe.offset);
        }
        let max_bytes = self.options.max_output_bytes;
        // If the value was too long to print, `check_output` reports the error.
        let _ = print(&mut self.out, value.value(), max_bytes);
        self.check_output(pipe.offset)
    }

    fn conditional(&mut self, branch: &'t Branch, sets_dot: bool) -> Result<Flow> {
        self.charge_steps(branch.offset, 1)?;
        self.enter(branch.offset)?;
        let scope = self.variables.len();
        let value = self.pipe(&branch.pipe)?;
        let flow = if !is_true(value.value()) {
            self.walk(&branch.else_body)?
        } else if sets_dot {
            self.variables.push((DOT, value));
            self.walk(&branch.body)?
        } else {
            self.walk(&branch.body)?
        };
        self.variables.truncate(scope);
        self.depth -= 1;
        Ok(flow)
    }

    fn range(&mut self, branch: &'t Branch) -> Result<Flow> {
        self.charge_steps(branch.offset, 1)?;
        self.enter(branch.offset)?;
        let scope = self.variables.len();
        let collection = self.eval_commands(&branch.pipe)?;
        if let [list] = &*branch.pipe.commands {
            self.record_missing("range", &list.first, &collection);
        }
        let mut iterations = 0_usize;
        match collection.value() {
            Value::Null => {}
            Value::Array(items) => {
                for index in 0..items.len() {
                    iterations += 1;
                    let item = collection.project(|value| value.get(index));
                    if !self.run_iteration(branch, Some(index.into()), item)? {
                        break;
                    }
                }
            }
            Value::Object(entries) => {
                let keys: Vec<String> = value_formatting::sorted(entries)
                    .into_iter()
                    .map(|(key, _)| key.clone())
                    .collect();
                for key in keys {
                    iterations += 1;
                    let item = collection.project(|value| value.get(&key));
                    if !self.run_iteration(branch, Some(key.into()), item)? {
                        break;
                    }
                }
            }
            value => {
                let Some(count) = integer(value) else {
                    let mut text = String::new();
                    let _ = print(&mut text, value, 80);
                    let message = format!("range can't iterate over {text}");
                    return Err(OffsetError::new(branch.pipe.offset, message));
                };
                if branch.pipe.variables.len() > 1 {
                    let message =
                        format!("can't use {count} to iterate over more than one variable");
                    return Err(OffsetError::new(branch.pipe.offset, message));
                }
                let count = u64::try_from(count).unwrap_or(0);
                for index in 0..count {
                    iterations += 1;
                    if !self.run_iteration(branch, None, Some(Item::owned(index.into())))? {
                        break;
                    }
                }
            }
        }
        let mut flow = Flow::Next;
        if iterations == 0 {
            if !branch.pipe.is_assignment {
                for name in &branch.pipe.variables {
                    self.variables.push((name, collection.clone()));
                }
            }
            flow = self.walk(&branch.else_body)?;
        }
        self.variables.truncate(scope);
        self.depth -= 1;
        Ok(flow)
    }

    /// Runs one loop iteration. Returns false after a `break`.
    fn run_iteration(
        &mut self,
        branch: &'t Branch,
        index: Option<Value>,
        item: Option<Item<'d>>,
    ) -> Result<bool> {
        self.charge_steps(branch.offset, 1)?;
        let item = item.unwrap_or_else(|| Item::owned(Value::Null));
        let index = Item::owned(index.unwrap_or_default());
        let scope = self.variables.len();
        let values = match branch.pipe.variables.as_slice() {
            [] => Vec::new(),
            [only] => vec![(only, item.clone())],
            [first, second, ..] => vec![(first, index), (second, item.clone())],
        };
        for (name, value) in values {
            if branch.pipe.is_assignment {
                self.assign(name, value);
            } else {
                self.variables.push((name, value));
            }
        }
        self.variables.push((DOT, item));
        let flow = self.walk(&branch.body)?;
        self.variables.truncate(scope);
        Ok(flow != Flow::Break)
    }

    fn call_template(&mut self, offset: usize, name: &str, pipe: Option<&'t Pipe>) -> Result<()> {
        self.charge_steps(offset, 1)?;
        let template: &'t Template = self.template;
        let Some(definition) = template.definitions.get(name) else {
            let message = format!("template {} not defined", quote(name, false));
            return Err(OffsetError::new(offset, message));
        };
        self.enter(offset)?;
        let dot = match pipe {
            Some(pipe) => self.pipe(pipe)?,
            None => Item::owned(Value::Null),
        };
        let callee_variables = vec![("$", dot.clone()), (DOT, dot)];
        let caller_variables = std::mem::replace(&mut self.variables, callee_variables);
        let source = std::mem::replace(&mut self.source, definition.source);
        self.walk(&definition.body)
            .map_err(|error| error.or_source(definition.source))?;
        self.variables = caller_variables;
        self.source = source;
        self.depth -= 1;
        Ok(())
    }

    fn assign(&mut self, name: &str, value: Item<'d>) {
        let variable = self.variables.iter_mut().rev().find(|(n, _)| *n == name);
        if let Some((_, slot)) = variable {
            *slot = value;
        }
    }

    fn variable(&self, name: &str) -> Option<&Item<'d>> {
        let variable = self.variables.iter().rev().find(|(n, _)| *n == name);
        variable.map(|(_, value)| value)
    }

    /// Writes a mutated map back to the variable or field that `operand` refers to, and to every variable that holds
    /// the same value, because Go maps are references.
    fn write_back(&mut self, operand: &Operand, mutated: &Value) {
        let (name, path) = match &operand.term {
            Term::Dot => (DOT, [].as_slice()),
            Term::Field(path) => (DOT, path.as_slice()),
            Term::Variable(name, path) => (name.as_str(), path.as_slice()),
            _ => return,
        };
        let Some(before) = self.variable(name).cloned() else {
            return;
        };
        let mut root = before.value().clone();
        let mut keys = path.iter();
        let target = keys.try_fold(&mut root, |parent, key| parent.get_mut(key));
        let Some(target) = target else { return };
        *target = mutated.clone();
        let after = Item::owned(root);
        let variables = self.variables.iter_mut();
        for (_, value) in variables.filter(|(_, value)| value.ptr_eq(&before)) {
            *value = after.clone();
        }
    }
}
