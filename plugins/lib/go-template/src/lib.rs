//! The subset of Go's `text/template` that Kubernetes workload templates use.
//!
//! Takes template source and a data value, and returns the rendered text or an error with the template name, line and
//! column. Output is not escaped. Rendering does no I/O and terminates even for hostile templates: [`RenderOptions`]
//! limits the nesting depth, the number of steps and the output size.
//!
//! ```
//! use go_template::{Functions, RenderOptions, Template};
//! use serde_json::json;
//!
//! let template = Template::parse("pod.yaml", "name: {{.name}}-{{.replica}}", &Functions::new())?;
//! let text = template.render(&json!({"name": "pod", "replica": 3}), &RenderOptions::default())?;
//! assert_eq!(text, "name: pod-3");
//! # Ok::<(), go_template::TemplateError>(())
//! ```
//!
//! Intentional differences from Go:
//!
//! - Values are JSON, so every number is an `int` or a `float64`.
//! - Times and semantic versions are strings that support field access.
//! - When a function mutates a map, variables that hold the whole map see the change; variables that hold a part of it
//!   do not.
//! - Complex numbers, hexadecimal floats, `call` and `js` are not supported.
//! - `printf` does not support `*`, `[n]` or `%#v`.
//!
//! As in Go, comparing an integer with a float is an error.

mod ast;
mod builtins;
mod comparison;
mod error;
mod exec;
pub mod functions;
mod lex;
mod literal;
mod parse;
mod printf;
mod value_formatting;

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

pub use error::TemplateError;
pub use functions::{Arity, Functions};

/// How to handle a key that is missing from the data.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum MissingKey {
    /// Print `<no value>`, as Go does by default.
    #[default]
    NoValue,
    /// Print nothing, like Go's `html/template` and therefore KubeVirt's load generator.
    Empty,
    /// Print `<no value>`, and report every use of the key except tests of its value, such as `{{if .key}}`.
    Report,
    /// Fail with an error that names the key, like Go's `missingkey=error`. Any use of the key fails, even
    /// `{{if .key}}`.
    Error,
}

/// Rendering options and resource limits.
#[derive(Clone, Debug)]
pub struct RenderOptions {
    pub missing_key: MissingKey,
    /// Maximum size in bytes of the output, and of any string that a function returns.
    pub max_output_bytes: usize,
    /// Maximum total number of actions and loop iterations. Every 16 bytes that a function returns also count as one
    /// step.
    pub max_steps: u64,
    /// Maximum nesting depth of blocks, parentheses and template calls. Values above 200 may overflow the stack.
    pub max_depth: usize,
}

impl Default for RenderOptions {
    fn default() -> Self {
        Self {
            missing_key: MissingKey::default(),
            max_output_bytes: 16 * 1024 * 1024,
            max_steps: 10_000_000,
            max_depth: 200,
        }
    }
}

/// A missing key, and the position at which the template prints it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct MissingValue {
    /// Name of the source that prints the key: the main template, or a file whose blocks it calls.
    pub source: String,
    /// Line number, starting at 1.
    pub line: usize,
    /// Column in characters, starting at 1.
    pub column: usize,
    /// The expression as written in the template: `.containerImg`.
    pub expression: String,
}

/// The output of a template, and the values that were missing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rendered {
    pub text: String,
    /// Expressions that had no value when printed (with [`MissingKey::Report`], when used). Each position is listed
    /// once, in template order.
    pub missing: Vec<MissingValue>,
}

/// A parsed template, which can be rendered any number of times.
#[derive(Clone, Debug)]
pub struct Template {
    /// The main source, followed by the sources added with [`Template::define`].
    sources: Vec<Source>,
    root: Vec<ast::Node>,
    /// The blocks of `{{define}}` and `{{block}}`, by name.
    definitions: BTreeMap<String, Definition>,
    field_names: BTreeSet<String>,
    string_literals: BTreeSet<String>,
    computed_env_names: Vec<MissingValue>,
    functions: Functions,
}

#[derive(Clone, Debug)]
struct Source {
    name: String,
    text: String,
}

#[derive(Clone, Debug)]
struct Definition {
    body: Vec<ast::Node>,
    /// Index of the source that defines the block.
    source: usize,
}

impl Template {
    /// Parses a template. `name` appears in errors, and is usually the file name.
    pub fn parse(name: &str, text: &str, functions: &Functions) -> Result<Self, TemplateError> {
        let mut template = Self {
            sources: Vec::new(),
            root: Vec::new(),
            definitions: BTreeMap::new(),
            field_names: BTreeSet::new(),
            string_literals: BTreeSet::new(),
            computed_env_names: Vec::new(),
            functions: functions.clone(),
        };
        template.root = template.add_source(name, text)?;
        Ok(template)
    }

    /// Adds the blocks of another source, and the source itself as a block called `name`, like Go's `ParseFiles`.
    /// Existing blocks with the same names are replaced.
    pub fn define(&mut self, name: &str, text: &str) -> Result<(), TemplateError> {
        let source = self.sources.len();
        let body = self.add_source(name, text)?;
        let definition = Definition { body, source };
        self.definitions.insert(name.to_owned(), definition);
        Ok(())
    }

    fn add_source(&mut self, name: &str, text: &str) -> Result<Vec<ast::Node>, TemplateError> {
        let parsed = parse::parse(name, text, &self.functions)
            .map_err(|error| error.into_template_error(name, text))?;
        let source = self.sources.len();
        self.sources.push(Source {
            name: name.to_owned(),
            text: text.to_owned(),
        });
        let defined = parsed.definitions.into_iter();
        self.definitions
            .extend(defined.map(|(name, body)| (name, Definition { body, source })));
        self.field_names.extend(parsed.field_names);
        self.string_literals.extend(parsed.string_literals);
        let computed = parsed.computed_env_names.into_iter();
        self.computed_env_names
            .extend(computed.map(|(offset, expression)| {
                let (line, column) = error::line_and_column(text, offset);
                MissingValue {
                    source: name.to_owned(),
                    line,
                    column,
                    expression,
                }
            }));
        Ok(parsed.root)
    }

    /// The name that the template was given when it was parsed.
    pub fn name(&self) -> &str {
        self.sources.first().map_or("", |source| &source.name)
    }

    /// Returns the variables that the template may read: `Nodes` for `.Nodes` and `$.Nodes`, and any of `candidates`
    /// that appears as a string literal, as in `index . "Nodes"`. Inside `range` and `with`, `.` is a different value;
    /// its fields are included too.
    pub fn variables<'t>(
        &'t self,
        candidates: impl Iterator<Item = &'t String>,
    ) -> BTreeSet<String> {
        let quoted = candidates.filter(|name| self.string_literals.contains(*name));
        self.field_names.iter().chain(quoted).cloned().collect()
    }

    /// Returns true if `word` appears in any action of the template, including comments.
    pub fn contains(&self, word: &str) -> bool {
        let sources = self.sources.iter();
        let mut actions = sources.flat_map(|source| source.text.split("{{").skip(1));
        actions.any(|action| {
            let action = action.split("}}").next();
            action.is_some_and(|action| action.contains(word))
        })
    }

    /// Returns the expressions that compute the name of an environment variable, as in `env (printf "%s_URL" .name)`. A
    /// caller cannot find such names by searching the source.
    pub fn computed_env_names(&self) -> &[MissingValue] {
        &self.computed_env_names
    }

    /// Renders the template with `dot` as the value of `.` and `$`.
    pub fn render(&self, dot: &Value, options: &RenderOptions) -> Result<String, TemplateError> {
        Ok(self.render_reporting_missing(dot, options)?.text)
    }

    /// Renders the template, and also returns the expressions that were printed without a value.
    pub fn render_reporting_missing(
        &self,
        dot: &Value,
        options: &RenderOptions,
    ) -> Result<Rendered, TemplateError> {
        let (text, missing) = exec::execute(self, dot, options).map_err(|error| {
            let source = self.sources.get(error.source.unwrap_or_default());
            let (name, text) = source.map_or(("", ""), |source| {
                (source.name.as_str(), source.text.as_str())
            });
            error.into_template_error(name, text)
        })?;
        let missing = missing
            .into_iter()
            .filter_map(|((source, offset), expression)| {
                let source = self.sources.get(source)?;
                let (line, column) = error::line_and_column(&source.text, offset);
                Some(MissingValue {
                    source: source.name.clone(),
                    line,
                    column,
                    expression,
                })
            });
        Ok(Rendered {
            text,
            missing: missing.collect(),
        })
    }
}
