//! Renders a parsed template.

mod evaluate;

use std::collections::BTreeMap;
use std::rc::Rc;

use serde_json::Value;

use crate::ast::{Branch, Node, Operand, Pipe, Term};
use crate::error::Located;
use crate::print::{self, print};
use crate::printf::quote;
use crate::truth::{integer, is_true};
use crate::{MissingKey, RenderOptions, Template};

type Result<T> = std::result::Result<T, Located>;

/// Expressions that were printed without a value, keyed by source index and byte offset.
type Missing = BTreeMap<(usize, usize), String>;

/// The name under which `.` is stored on the variable stack.
const DOT: &str = ".";

/// Renders a template. Returns the output, and the expressions that had no value.
pub(crate) fn execute(
    template: &Template,
    dot: &Value,
    options: &RenderOptions,
) -> Result<(String, Missing)> {
    let dot = Item::Borrowed(dot);
    let mut run = Run {
        template,
        options,
        out: String::new(),
        variables: vec![("$", dot.clone()), (DOT, dot)],
        source: 0,
        depth: 0,
        steps: 0,
        missing: BTreeMap::new(),
    };
    run.walk(&template.root)?;
    Ok((run.out, run.missing))
}

/// A value during evaluation: borrowed from the input data, or computed by the template.
#[derive(Clone)]
enum Item<'d> {
    Borrowed(&'d Value),
    Made(Rc<Value>),
    /// The value of a key that is missing from the data.
    Missing,
}

impl<'d> Item<'d> {
    fn of(value: Value) -> Self {
        Self::Made(Rc::new(value))
    }

    fn value(&self) -> &Value {
        match self {
            Self::Borrowed(value) => value,
            Self::Made(value) => value,
            Self::Missing => &Value::Null,
        }
    }

    fn is_same(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Borrowed(one), Self::Borrowed(other)) => std::ptr::eq(*one, *other),
            (Self::Made(one), Self::Made(other)) => Rc::ptr_eq(one, other),
            _ => false,
        }
    }

    /// Returns the nested value that `select` finds. It is cloned unless it is borrowed from the input data.
    fn part(&self, pick: impl Fn(&Value) -> Option<&Value>) -> Option<Self> {
        match self {
            Self::Borrowed(value) => pick(value).map(Item::Borrowed),
            Self::Made(value) => pick(value).cloned().map(Item::of),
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

struct Run<'t, 'd> {
    template: &'t Template,
    options: &'t RenderOptions,
    out: String,
    /// The variable stack; variables of the innermost block come last.
    variables: Vec<(&'t str, Item<'d>)>,
    /// Index of the source that is being rendered.
    source: usize,
    depth: usize,
    steps: u64,
    missing: Missing,
}

impl<'t, 'd> Run<'t, 'd> {
    fn step(&mut self, at: usize, steps: u64) -> Result<()> {
        self.steps = self.steps.saturating_add(steps);
        if self.steps > self.options.max_steps {
            let message = format!(
                "rendering exceeds the limit of {} steps",
                self.options.max_steps
            );
            return Err(Located::new(at, message));
        }
        Ok(())
    }

    fn enter(&mut self, at: usize) -> Result<()> {
        self.depth += 1;
        if self.depth > self.options.max_depth {
            let message = format!("nested deeper than {} levels", self.options.max_depth);
            return Err(Located::new(at, message));
        }
        Ok(())
    }

    fn check_output(&self, at: usize) -> Result<()> {
        if self.out.len() > self.options.max_output_bytes {
            let message = format!("output longer than {} bytes", self.options.max_output_bytes);
            return Err(Located::new(at, message));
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
                    self.step(pipe.at, 1)?;
                    let value = self.pipe(pipe)?;
                    if pipe.variables.is_empty() {
                        self.print(pipe, &value)?;
                    }
                    Flow::Next
                }
                Node::If(branch) => self.conditional(branch, false)?,
                Node::With(branch) => self.conditional(branch, true)?,
                Node::Range(branch) => self.range(branch)?,
                Node::Call { at, name, pipe } => {
                    self.call_template(*at, name, pipe.as_ref())?;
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
                .insert((self.source, pipe.at), pipe.source.clone());
            if self.options.missing_key != MissingKey::Empty {
                self.out.push_str("<no value>");
            }
            return self.check_output(pipe.at);
        }
        let max_bytes = self.options.max_output_bytes;
        // If the value was too long to print, `check_output` reports the error.
        let _ = print(&mut self.out, value.value(), max_bytes);
        self.check_output(pipe.at)
    }

    fn conditional(&mut self, branch: &'t Branch, with: bool) -> Result<Flow> {
        self.step(branch.at, 1)?;
        self.enter(branch.at)?;
        let scope = self.variables.len();
        let value = self.pipe(&branch.pipe)?;
        let flow = if !is_true(value.value()) {
            self.walk(&branch.otherwise)?
        } else if with {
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
        self.step(branch.at, 1)?;
        self.enter(branch.at)?;
        let scope = self.variables.len();
        let over = self.commands(&branch.pipe)?;
        if let [list] = &*branch.pipe.commands {
            self.note_missing("range", &list.first, &over);
        }
        let mut rounds = 0_usize;
        match over.value() {
            Value::Null => {}
            Value::Array(items) => {
                for index in 0..items.len() {
                    rounds += 1;
                    let item = over.part(|value| value.get(index));
                    if !self.round(branch, Some(index.into()), item)? {
                        break;
                    }
                }
            }
            Value::Object(entries) => {
                let keys: Vec<String> = print::sorted(entries)
                    .into_iter()
                    .map(|(key, _)| key.clone())
                    .collect();
                for key in keys {
                    rounds += 1;
                    let item = over.part(|value| value.get(&key));
                    if !self.round(branch, Some(key.into()), item)? {
                        break;
                    }
                }
            }
            value => {
                let Some(count) = integer(value) else {
                    let mut text = String::new();
                    let _ = print(&mut text, value, 80);
                    let message = format!("range can't iterate over {text}");
                    return Err(Located::new(branch.pipe.at, message));
                };
                if branch.pipe.variables.len() > 1 {
                    let message =
                        format!("can't use {count} to iterate over more than one variable");
                    return Err(Located::new(branch.pipe.at, message));
                }
                let count = u64::try_from(count).unwrap_or(0);
                for index in 0..count {
                    rounds += 1;
                    if !self.round(branch, None, Some(Item::of(index.into())))? {
                        break;
                    }
                }
            }
        }
        let mut flow = Flow::Next;
        if rounds == 0 {
            if !branch.pipe.assigns {
                for name in &branch.pipe.variables {
                    self.variables.push((name, over.clone()));
                }
            }
            flow = self.walk(&branch.otherwise)?;
        }
        self.variables.truncate(scope);
        self.depth -= 1;
        Ok(flow)
    }

    /// Runs one loop iteration. Returns false after a `break`.
    fn round(
        &mut self,
        branch: &'t Branch,
        index: Option<Value>,
        item: Option<Item<'d>>,
    ) -> Result<bool> {
        self.step(branch.at, 1)?;
        let item = item.unwrap_or_else(|| Item::of(Value::Null));
        let index = Item::of(index.unwrap_or_default());
        let scope = self.variables.len();
        let values = match branch.pipe.variables.as_slice() {
            [] => Vec::new(),
            [only] => vec![(only, item.clone())],
            [first, second, ..] => vec![(first, index), (second, item.clone())],
        };
        for (name, value) in values {
            if branch.pipe.assigns {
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

    fn call_template(&mut self, at: usize, name: &str, pipe: Option<&'t Pipe>) -> Result<()> {
        self.step(at, 1)?;
        let template: &'t Template = self.template;
        let Some(definition) = template.defined.get(name) else {
            let message = format!("template {} not defined", quote(name, false));
            return Err(Located::new(at, message));
        };
        self.enter(at)?;
        let dot = match pipe {
            Some(pipe) => self.pipe(pipe)?,
            None => Item::of(Value::Null),
        };
        let own = vec![("$", dot.clone()), (DOT, dot)];
        let outer = std::mem::replace(&mut self.variables, own);
        let source = std::mem::replace(&mut self.source, definition.source);
        self.walk(&definition.body)
            .map_err(|error| error.of_source(definition.source))?;
        self.variables = outer;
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
    fn change(&mut self, operand: &Operand, changed: &Value) {
        let (name, path) = match &operand.term {
            Term::Dot => (DOT, [].as_slice()),
            Term::Field(path) => (DOT, path.as_slice()),
            Term::Variable(name, path) => (name.as_str(), path.as_slice()),
            _ => return,
        };
        let Some(before) = self.variable(name).cloned() else {
            return;
        };
        let mut whole = before.value().clone();
        let mut steps = path.iter();
        let found = steps.try_fold(&mut whole, |within, key| within.get_mut(key));
        let Some(found) = found else { return };
        *found = changed.clone();
        let after = Item::of(whole);
        let same = self.variables.iter_mut();
        for (_, value) in same.filter(|(_, value)| value.is_same(&before)) {
            *value = after.clone();
        }
    }
}
