//! The lifecycle of a run. The [`driver`] takes every kind of run through the same stages, and calls its [`Workload`] for
//! the measurement.
//!
//! Once the first request is sent, no measurement is lost: the report is built and exported even if a later step fails.
#![cfg_attr(not(test), warn(clippy::print_stderr))]
#![warn(clippy::disallowed_methods)]

pub mod cleanup;
pub mod cleanup_command;
mod conclusion;
pub mod consent;
mod control_plane_facts;
pub mod driver;
pub mod earlier_reports;
pub mod exit_hooks;
mod finalizers;
mod input_warnings;
mod interim_summary;
mod invocation;
pub mod job;
pub mod leftovers;
mod live_thresholds;
pub mod local_components;
pub mod local_control_plane;
pub mod logs;
mod measurement;
mod observation;
pub mod output;
mod period;
pub mod preview;
pub mod protected_contexts;
mod remaining_objects;
pub mod run_id;
pub mod server_warnings;
pub mod setup;
pub mod signals;
mod start;
mod stop;
pub mod target;
mod threshold_evaluation;
mod workload;

pub use self::{
    conclusion::{FinishedRun, conclude, conclude_and_export, export, print_and_export},
    input_warnings::InputWarnings,
    invocation::Invocation,
    live_thresholds::{LiveThresholds, LoadFeed},
    observation::{Observation, count_work},
    period::{Opening, Period},
    remaining_objects::{
        add_group_totals, record_group_collections, take_collection_confirmations,
    },
    start::{Run, describe_plugins, environment, format_grants},
    stop::{StopReason, Timeout},
    threshold_evaluation::evaluate_thresholds,
    workload::{Measured, Measurement, Preflight, Workload},
};
