//! The state of an object, as `ready`, `updated`, `failed` and milestones describe it.
//!
//! A [`Test`] examines one condition or one field. A [`State`] combines tests. The host evaluates the states of a set-up on
//! whole objects, and the operator benchmark evaluates its states on the fields that its watches capture.

mod entry;
mod state;
mod state_test;

pub use self::{
    entry::{Entry, InvalidEntry, check_pointer},
    state::State,
    state_test::{CONDITIONS, Expected, Subject, Test, find_condition, is_truthy},
};

#[cfg(test)]
mod tests;
