//! Combinations of tests.

use std::fmt;

use serde_json::{Value, json};

use crate::Test;

/// `T` is a [`Test`], with any data that the caller needs to evaluate it.
#[derive(Clone, Debug, PartialEq)]
pub enum State<T = Test> {
    Test(T),
    AllOf(Vec<Self>),
    AnyOf(Vec<Self>),
}

impl<T> State<T> {
    pub fn holds(&self, is_met: &dyn Fn(&T) -> bool) -> bool {
        match self {
            Self::Test(test) => is_met(test),
            Self::AllOf(states) => states.iter().all(|state| state.holds(is_met)),
            Self::AnyOf(states) => states.iter().any(|state| state.holds(is_met)),
        }
    }

    /// Returns all tests, in the order of the file.
    pub fn tests(&self) -> Vec<&T> {
        match self {
            Self::Test(test) => vec![test],
            Self::AllOf(states) | Self::AnyOf(states) => {
                states.iter().flat_map(Self::tests).collect()
            }
        }
    }

    /// Returns the tests that explain why the state holds, or why it does not.
    pub fn deciding_tests(&self, is_met: &dyn Fn(&T) -> bool) -> Vec<&T> {
        let holds = self.holds(is_met);
        match self {
            Self::Test(test) => vec![test],
            Self::AllOf(states) | Self::AnyOf(states) => states
                .iter()
                .filter(|state| state.holds(is_met) == holds)
                .flat_map(|state| state.deciding_tests(is_met))
                .collect(),
        }
    }
}

impl<T: Clone> State<T> {
    /// Returns what remains to be checked if all tests but the selected ones count as met.
    pub fn restricted_to(&self, is_selected: &dyn Fn(&T) -> bool) -> Option<Self> {
        let restrict = |state: &Self| state.restricted_to(is_selected);
        match self {
            Self::Test(test) => is_selected(test).then(|| self.clone()),
            Self::AllOf(states) => {
                let remaining = Vec::from_iter(states.iter().filter_map(restrict));
                (!remaining.is_empty()).then_some(Self::AllOf(remaining))
            }
            Self::AnyOf(states) => {
                let remaining: Option<_> = states.iter().map(restrict).collect();
                remaining.map(Self::AnyOf)
            }
        }
    }
}

impl State {
    /// The state in the syntax of a file.
    pub fn to_json(&self) -> Value {
        let list = |states: &[Self]| Value::from_iter(states.iter().map(Self::to_json));
        match self {
            Self::Test(test) => test.to_json(),
            Self::AllOf(states) => json!({"allOf": list(states)}),
            Self::AnyOf(states) => json!({"anyOf": list(states)}),
        }
    }
}

impl<T: fmt::Display> fmt::Display for State<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (states, separator) = match self {
            Self::Test(test) => return test.fmt(f),
            Self::AllOf(states) => (states, " and "),
            Self::AnyOf(states) => (states, " or "),
        };
        let parts = states.iter().map(|state| match state {
            Self::Test(test) => test.to_string(),
            list => format!("({list})"),
        });
        f.write_str(&Vec::from_iter(parts).join(separator))
    }
}
