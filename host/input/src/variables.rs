//! The common key `variables`: applies `--set` to a file, and substitutes the variables before any other key is read.

mod manifest_files;
pub mod manifest_secrets;
mod misspellings;
mod name_resolution;
pub mod nested;
pub mod report_facts;
mod substitution;
mod unintended_text;
mod untyped_fields;
pub(super) mod variants;

use std::sync::Arc;

use kperf_process::terminal::did_you_mean::closest_match;
use serde_json::{Map, Value};

pub use self::report_facts::fingerprint;
pub(super) use self::substitution::check_growth;
use super::{
    document::{Document, Problem, ProfileError, source_map::key_path},
    field_types,
    overrides::{Override, Overrides, load_flags},
    settings::{InputFile, Origin, Settings},
};

/// The properties of a file format that affect overrides and substitution.
pub(super) struct Format<'a> {
    /// The top-level keys, including the common keys.
    pub(super) keys: Vec<&'a str>,
    /// The schema of a plugin's own keys, or null.
    pub(super) schema: &'a Value,
    /// The keys that a plugin renders again for each object.
    pub(super) templates: &'a [String],
}

#[derive(Default)]
pub(super) struct ResolvedVariables {
    pub(super) values: Map<String, Value>,
    /// The values before the variables inside them are substituted.
    pub(super) written: Map<String, Value>,
    /// The file with its overrides, before substitution.
    pub(super) file: Arc<Value>,
    pub(super) settings: Settings,
    undeclared: Vec<UndeclaredVariable>,
    /// The warnings about the optional variables that [`Self::check_undeclared`] has removed.
    pub(super) unknown: Vec<Problem>,
}

/// A name that only an override defines.
struct UndeclaredVariable {
    name: String,
    is_optional: bool,
    /// Describes the name as a misspelling.
    problem: Problem,
}

impl ResolvedVariables {
    /// An override may define a variable that the file uses without declaring it. Removes the other undeclared variables
    /// if they are optional, and rejects them otherwise. `is_used` receives a name and all variables.
    pub(super) fn check_undeclared(
        &mut self,
        is_used: impl Fn(&str, &Map<String, Value>) -> bool,
    ) -> Result<(), ProfileError> {
        for variable in std::mem::take(&mut self.undeclared) {
            if is_used(&variable.name, &self.values) {
                continue;
            }
            if !variable.is_optional {
                return Err(variable.problem.into());
            }
            self.values.remove(&variable.name);
            self.unknown.push(variable.problem);
        }
        Ok(())
    }
}

/// Resolves a profile or a runner group file, whose top-level keys are `keys`.
pub(super) fn resolve_load(
    document: &mut Document,
    overrides: &Overrides,
    keys: Vec<&str>,
) -> Result<ResolvedVariables, ProfileError> {
    let mut variables = Format::without_plugin(keys).resolve(document, overrides)?;
    let file = Arc::clone(&variables.file);
    variables.check_undeclared(|name, values| {
        kperf_variables::used_in(&file.to_string(), values).contains(name)
    })?;
    Ok(variables)
}

impl<'a> Format<'a> {
    pub(super) fn without_plugin(keys: Vec<&'a str>) -> Self {
        Self {
            keys,
            schema: &Value::Null,
            templates: &[],
        }
    }

    /// Applies the overrides to the document, and substitutes its variables.
    pub(super) fn resolve(
        &self,
        document: &mut Document,
        overrides: &Overrides,
    ) -> Result<ResolvedVariables, ProfileError> {
        if overrides.is_empty() && document.value.get("variables").is_none() {
            return Ok(ResolvedVariables::default());
        }
        let file = document.to_json()?;
        let flag_problem = |message: String| Problem {
            position: None,
            ..document.problem("", message)
        };
        let declared = read_values(&file, document)?;
        let qualified = overrides.0.iter().map(|item| self.qualify(item, &file));
        let overrides = Overrides(qualified.collect::<Result<_, _>>().map_err(flag_problem)?);
        let undeclared = self.find_undeclared(&overrides, &declared, &file, flag_problem)?;
        let mut settings = Settings::default();
        let file = overrides
            .apply_and_record(file, self.schema, &mut settings)
            .map(Arc::new)
            .map_err(|error| flag_problem(format!("{error:#}")))?;
        settings.set_file(InputFile {
            path: document.file.clone(),
            content: Arc::clone(&file),
            declared,
        });
        let mut written = read_values(&file, document)?;
        for (name, value) in &mut written {
            *value = keep_text(name, value.take(), &overrides, document);
            let hint = file_hint(name, &overrides).map(|hint| (name.clone(), hint));
            document.variable_hints.extend(hint);
        }
        let problem = |message: String| document.problem("variables", message);
        let values = nested::expand(&written).map_err(problem)?;
        check_growth(&file, &values).map_err(problem)?;
        let typed = kperf_variables::fill_typed_fields(&file, &values, |file, path| match path {
            // The set-up renders its manifests itself, unless they are literal.
            [key, _, entry_key, ..] if key == "setup" && entry_key == "manifest" => None,
            _ => field_types::find(self.schema, file, path),
        });
        document.update(&substitution::substitute_file(&typed, &values, self));
        Ok(ResolvedVariables {
            file,
            values,
            written,
            settings,
            undeclared,
            unknown: Vec::new(),
        })
    }

    /// Returns the variables that overrides set, but the file does not declare. Fails if such a name is invalid.
    fn find_undeclared(
        &self,
        overrides: &Overrides,
        declared: &Map<String, Value>,
        file: &Value,
        flag_problem: impl Fn(String) -> Problem,
    ) -> Result<Vec<UndeclaredVariable>, Problem> {
        let mut undeclared = Vec::new();
        for item in overrides.0.iter().filter(|item| item.key() == "variables") {
            if let Some(name) = item
                .path
                .get(1)
                .filter(|name| !declared.contains_key(*name) && !item.is_declared_elsewhere)
            {
                let mut message = self.unknown_name(name, declared);
                // For a varied name, the experiment makes its own suggestion.
                let has_load_flags = self.schema.is_null() && file.get("loadProfile").is_none();
                if let Some(flag) =
                    load_flags::find(name).filter(|_| has_load_flags && !item.origin.is_varied())
                {
                    message = format!("{message}; to set the load, use --{flag}");
                }
                if item.origin.is_flag("--speed") {
                    message =
                        format!("--speed sets the pace of a replay; for this file, it {message}");
                }
                message.extend(file_hint(name, overrides));
                let problem = flag_problem(message);
                if kperf_variables::validate_name(name).is_err() {
                    return Err(problem);
                }
                undeclared.push(UndeclaredVariable {
                    name: name.clone(),
                    is_optional: item.is_optional,
                    problem,
                });
            }
        }
        Ok(undeclared)
    }

    fn unknown_name(&self, name: &str, declared: &Map<String, Value>) -> String {
        let names: Vec<&str> = declared.keys().map(String::as_str).collect();
        let hint = match closest_match(name, names.iter().chain(&self.keys).copied()) {
            _ if name.contains('[') => {
                "write the index of a list after a dot, as in `specs.0.rate`".to_owned()
            }
            _ if name == "namespace" => "use --namespace to set `$namespace`".to_owned(),
            Some(closest) if closest != name => format!("did you mean `{closest}`?"),
            _ if names.is_empty() => {
                "the file has no `variables`, and no top-level key of this name".to_owned()
            }
            _ => format!("the file declares {}", names.join(", ")),
        };
        format!("cannot set the unknown variable `{name}`; {hint}")
    }
}

/// Returns a suffix for messages about a variable whose value comes from a file of `--variables`.
fn file_hint(name: &str, overrides: &Overrides) -> Option<String> {
    let item = overrides
        .0
        .iter()
        .rfind(|item| item.path == ["variables", name])?;
    (item.origin == Origin::VariableFile)
        .then(|| format!(" (`{name}` is set by {})", item.location))
}

/// Adds the text that the user wrote for a variable: in its last override, or else in the file.
fn keep_text(name: &str, parsed: Value, overrides: &Overrides, document: &Document) -> Value {
    let sets_variable =
        |item: &&Override| item.path == ["variables"] || item.path == ["variables", name];
    if let Some(item) = overrides.0.iter().rfind(sets_variable) {
        return item.keep_text(parsed);
    }
    // The variables of a runner group file have been moved out of its profile.
    let parent = match document.position("variables") {
        Some(_) => "variables",
        None => "loadProfile.variables",
    };
    document.keep_text(&key_path(parent, name), parsed)
}

fn read_values(file: &Value, document: &Document) -> Result<Map<String, Value>, Problem> {
    let values = match &file["variables"] {
        Value::Null => Map::new(),
        Value::Object(values) => values.clone(),
        _ => return Err(document.problem("variables", "must be a mapping from names to values")),
    };
    for name in values.keys() {
        kperf_variables::validate_name(name)
            .map_err(|message| document.problem(&format!("variables.{name}"), message))?;
    }
    Ok(values)
}
