//! Records every value that a run gets from outside its file, and reports those that had no effect.
//!
//! A setting has no effect if a later one replaces it, or if it sets a variable that nothing reads. For example, with
//! `rate: $speed` in the file, `--rate 200` replaces the value that `--set speed=50` gives to that key.

mod origin;
mod unread_variables;

use std::{collections::BTreeSet, fmt, path::PathBuf, sync::Arc};

use kperf_variables::{into_parsed, used_in};
use serde_json::{Map, Value};

pub use self::origin::Origin;
use super::{field_types::value_at, overrides::unqualified, warning::Warning};
use crate::plugins::opened_files::OpenedFiles;

#[derive(Clone, Debug, Default)]
pub struct Settings {
    /// Later assignments take precedence.
    assignments: Vec<Assignment>,
    file: Arc<InputFile>,
}

/// The run's file, if it has the common key `variables`.
#[derive(Debug, Default)]
pub(super) struct InputFile {
    pub(super) path: PathBuf,
    /// With its overrides, but before substitution.
    pub(super) content: Arc<Value>,
    /// The variables that the file itself declares.
    pub(super) declared: Map<String, Value>,
}

#[derive(Clone, Debug)]
struct Assignment {
    origin: Origin,
    path: Vec<String>,
    /// `None` for a change after the substitution. Its value is not recorded, and counts as different from all others.
    value: Option<Value>,
    /// The earlier value, before substitution.
    replaced: Value,
}

impl Assignment {
    fn name(&self) -> String {
        unqualified(&self.path.join(".")).to_owned()
    }

    fn variable(&self) -> Option<&str> {
        match self.path.as_slice() {
            [key, name, ..] if key == "variables" => Some(name),
            _ => None,
        }
    }

    /// Returns the value that this assignment gives to `path`.
    fn value_at(&self, path: &[String]) -> Option<&Value> {
        value_at(self.value.as_ref()?, path.strip_prefix(&*self.path)?)
    }
}

/// `winner` replaces the value that the setting `name` of `origin` gives to `key`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Replacement {
    pub origin: Origin,
    pub name: String,
    pub key: String,
    pub winner: Origin,
}

impl fmt::Display for Replacement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { key, winner, .. } = self;
        let winner = match *winner == self.origin {
            true => format!("a later {winner}"),
            false => winner.to_string(),
        };
        match self.origin.describe(&self.name) {
            setting if setting == *key => {
                write!(f, "{setting} has no effect: {winner} overrides it")?
            }
            setting => write!(
                f,
                "{winner} overrides `{key}`, so {setting} has no effect on it"
            )?,
        }
        f.write_str("; remove one of them")
    }
}

impl Replacement {
    pub fn to_warning(&self) -> Warning {
        // The setting may still apply to other variants. The experiment checks all variants together.
        if self.winner == Origin::Experiment {
            return Warning::General(self.to_string());
        }
        self.origin.without_effect(self.to_string())
    }
}

impl Settings {
    /// Returns a warning for each replaced setting and, with `includes_unread`, for each variable that nothing reads.
    pub fn without_effect(&self, includes_unread: bool, opened: &OpenedFiles) -> Vec<Warning> {
        let mut warnings = Vec::from_iter(self.replacements().iter().map(Replacement::to_warning));
        if includes_unread {
            warnings.extend(self.unread_variables(opened).into_values());
        }
        warnings
    }

    /// Records that `origin` has changed the value at `path` from `replaced` to `value`.
    pub fn record(&mut self, origin: Origin, path: Vec<String>, value: Value, replaced: Value) {
        self.assignments.push(Assignment {
            origin,
            path,
            value: Some(into_parsed(value)),
            replaced,
        });
    }

    /// Records that `origin` gives a key another value, after the variables were substituted. Dots separate the parts of `key`.
    pub fn record_change(&mut self, origin: Origin, key: &str) {
        let path = Vec::from_iter(key.split('.').map(str::to_owned));
        let replaced = value_at(&self.file.content, &path).cloned();
        self.assignments.push(Assignment {
            origin,
            path,
            value: None,
            replaced: replaced.unwrap_or_default(),
        });
    }

    /// Returns whether a flag has set the value at `path`, or a collection that contains it.
    pub(super) fn is_from_command_line(&self, path: &[String]) -> bool {
        let mut assignments = self.assignments.iter();
        let last = assignments.rfind(|assignment| path.starts_with(&assignment.path));
        last.is_some_and(|last| matches!(last.origin, Origin::Set | Origin::Vary | Origin::Flag(_)))
    }

    pub(super) fn set_file(&mut self, file: InputFile) {
        self.file = Arc::new(file);
    }

    /// Returns the values that a later setting replaces, unless that is its purpose.
    pub fn replacements(&self) -> Vec<Replacement> {
        let mut replacements = Vec::new();
        for (index, earlier) in self.assignments.iter().enumerate() {
            for later in &self.assignments[index + 1..] {
                if !later.origin.is_meant_to_replace(&earlier.origin)
                    && let Some(key) = self.replaced_key(earlier, later)
                {
                    replacements.push(Replacement {
                        origin: earlier.origin.clone(),
                        name: earlier.name(),
                        key: key.name(),
                        winner: later.origin.clone(),
                    });
                }
                // `later` has overwritten all of `earlier`, so further assignments cannot replace it again.
                if earlier.path.starts_with(&later.path) {
                    break;
                }
            }
        }
        replacements
    }

    /// If `later` replaces the value of `earlier`, returns the one of them whose path is the affected key.
    fn replaced_key<'a>(
        &self,
        earlier: &'a Assignment,
        later: &'a Assignment,
    ) -> Option<&'a Assignment> {
        if self.hides_variable(earlier, later) {
            return differ(earlier.value.as_ref()?, later.value.as_ref()).then_some(later);
        }
        // One path may contain the other, as `a` contains `a.b`. The values are compared at the longer path.
        let key = if earlier.path.starts_with(&later.path) {
            earlier
        } else {
            later
        };
        differ(earlier.value_at(&key.path)?, later.value_at(&key.path)).then_some(key)
    }

    /// True if `later` replaces a use of the variable that `earlier` sets, and the variable is varied or has no other use.
    fn hides_variable(&self, earlier: &Assignment, later: &Assignment) -> bool {
        let InputFile {
            content, declared, ..
        } = &*self.file;
        earlier.variable().is_some_and(|name| {
            // A variable that the file no longer mentions is reported as unread.
            used_in(&content.to_string(), declared).contains(name)
                && self.uses_variable(&later.replaced, name)
                && (earlier.origin.is_varied() || !self.uses_variable(&self.effective_keys(), name))
        })
    }

    /// Returns the file without its variables, and without the keys that were changed after the substitution.
    fn effective_keys(&self) -> Value {
        let mut content = Value::clone(&self.file.content);
        let changes = self
            .assignments
            .iter()
            .filter(|change| change.value.is_none());
        let pointers = changes.map(|change| format!("/{}", change.path.join("/")));
        for pointer in pointers.chain(["/variables".to_owned()]) {
            content.pointer_mut(&pointer).map(Value::take);
        }
        content
    }

    fn uses_variable(&self, value: &Value, variable: &str) -> bool {
        let InputFile {
            content, declared, ..
        } = &*self.file;
        let mut pending = vec![value];
        let mut used = BTreeSet::new();
        // A value may use the variable through other variables.
        while let Some(value) = pending.pop() {
            for name in used_in(&value.to_string(), declared) {
                if used.insert(name.to_owned()) {
                    pending.push(&content["variables"][name]);
                }
            }
        }
        used.contains(variable)
    }
}

/// The numbers of some variable files are floats, so `3.0` equals `3`.
pub(super) fn differ(value: &Value, other: Option<&Value>) -> bool {
    other.is_none_or(|other| match (value.as_f64(), other.as_f64()) {
        (Some(number), Some(other)) => number != other,
        _ => value != other,
    })
}

#[cfg(test)]
mod tests;
