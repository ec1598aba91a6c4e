//! Functions that templates may call in addition to the built-in ones.

mod arguments;
pub mod cluster_loader;
pub mod kube_burner;
mod random;
pub mod sprig;

pub(crate) use sprig::string_field;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use serde_json::Value;

/// A template function; `Err` describes what is wrong with the arguments.
pub type Function = dyn Fn(&[Value]) -> Result<Value, String> + Send + Sync;

/// Reads a file that a template refers to; `Err` is the reason why it cannot be read.
pub type ReadFile = dyn Fn(&str) -> Result<String, String> + Send + Sync;

/// Number of arguments that a function takes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Arity {
    pub min: usize,
    pub max: usize,
}

impl Arity {
    /// Exactly `count`.
    pub const fn exactly(count: usize) -> Self {
        Self {
            min: count,
            max: count,
        }
    }

    /// `min` or more.
    pub const fn at_least(min: usize) -> Self {
        Self {
            min,
            max: usize::MAX,
        }
    }

    /// Checks the number of arguments. The error messages match Go's.
    pub(crate) fn check(self, name: &str, count: usize) -> Result<(), String> {
        let Self { min, max } = self;
        if (min..=max).contains(&count) {
            Ok(())
        } else if min == max {
            Err(format!(
                "wrong number of args for {name}: want {min} got {count}"
            ))
        } else if count < min {
            Err(format!(
                "wrong number of args for {name}: want at least {min} got {count}"
            ))
        } else {
            Err(format!(
                "wrong number of args for {name}: want at most {max} got {count}"
            ))
        }
    }
}

/// A set of functions, by name. Clones share the functions and their state.
#[derive(Clone, Default)]
pub struct Functions {
    by_name: BTreeMap<String, (Arity, Arc<Function>)>,
    /// Functions that mutate their first argument: the result is written back to the variable or field that was passed.
    mutating: &'static [&'static str],
    /// Functions that exist in Go but are not supported here, each with the reason.
    unsupported: &'static [(&'static str, &'static str)],
}

impl Functions {
    /// Creates an empty set, so that only the built-in functions are available.
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds a function. It replaces any function with the same name, even a built-in one.
    pub fn insert(
        &mut self,
        name: impl Into<String>,
        arity: Arity,
        function: impl Fn(&[Value]) -> Result<Value, String> + Send + Sync + 'static,
    ) {
        self.by_name
            .insert(name.into(), (arity, Arc::new(function)));
    }

    fn alias(&mut self, name: &str, alias: &str) {
        if let Some(function) = self.by_name.get(name).cloned() {
            self.by_name.insert(alias.to_owned(), function);
        }
    }

    pub(crate) fn get(&self, name: &str) -> Option<(Arity, &Function)> {
        self.by_name
            .get(name)
            .map(|(arity, function)| (*arity, function.as_ref()))
    }

    pub(crate) fn mutates_first_argument(&self, name: &str) -> bool {
        self.mutating.contains(&name)
    }

    pub(crate) fn unsupported_reason(&self, name: &str) -> Option<&'static str> {
        let mut unsupported = self.unsupported.iter();
        unsupported.find_map(|(function, reason)| (*function == name).then_some(*reason))
    }

    /// Names of all functions, sorted.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.by_name.keys().map(String::as_str)
    }
}

impl fmt::Debug for Functions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.names()).finish()
    }
}
