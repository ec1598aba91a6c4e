//! Observes the CPU, memory and Prometheus metrics of components during a run.
//!
//! ```text
//! observer (polls each component) → recorder (one component in one period) → report_metrics, findings
//!                                     ├ instance_record → accumulator (one quantity)
//!                                     └ gaps (which values are only bounds)
//! ```
//!
//! Periods may overlap, as the run and a step of a search do. They share the polls.

mod accumulator;
mod findings;
mod gaps;
mod instance_record;
mod machine_cpu;
mod observer;
mod pprof;
mod profiles;
mod recorder;
mod report_metrics;
#[cfg(test)]
mod tests;

pub use self::{
    machine_cpu::MachineCpu,
    observer::{Observer, Period},
    profiles::Profiles,
    report_metrics::{Observed, Work},
};
