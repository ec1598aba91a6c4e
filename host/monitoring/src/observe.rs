//! Observes the CPU, memory and Prometheus metrics of components during a run.
//!
//! ```text
//! observer (polls each component) → recorder (one component in one period) → report_metrics, findings, growth
//!                                     ├ instance_record → accumulator (one quantity)
//!                                     ├ costs → scrapes (the run's own), audit_log
//!                                     └ gaps (which values are only bounds)
//! ```
//!
//! Periods may overlap, as the run and a step of a search do. They share the polls.

mod accumulator;
mod audit_log;
mod costs;
mod findings;
mod gaps;
mod growth;
mod instance_record;
mod machine_cpu;
mod observer;
mod pprof;
mod profiles;
mod recorder;
mod report_metrics;
mod restart_follower;
mod scrapes;
#[cfg(test)]
mod tests;

pub use self::{
    costs::CostSources,
    machine_cpu::MachineCpu,
    observer::{Observer, Period},
    profiles::Profiles,
    report_metrics::{Observed, Work},
    scrapes::{ScrapePause, ScrapeRegistry},
};
