//! Measures the impact on a load, and breaks its latency down into components. `docs/guides/diagnosis.md` has the limits.
//!
//! ```text
//! client_totals (what the run sent) ─┐
//! server_time (per request type) ────┼→ breakdown (one period) → cause (two periods) → explanation (text)
//! server_pressure (CPU, memory) ─────┘
//! ```
//!
//! All times are means or sums, because percentiles do not add up. `findings` lists what a breakdown cannot show, and
//! `impact` decides whether a load was degraded at all. `stage` has the details of the API server's own time.
//! With several API servers, `load_shares` determines where the load went, and `instances` names an unhealthy server.

mod breakdown;
mod cause;
mod client_totals;
mod completeness;
mod component_times;
mod explanation;
mod findings;
mod impact;
mod instances;
mod load_shares;
mod rejections;
mod restarts;
mod server_pressure;
mod server_time;
mod stage;

#[cfg(test)]
mod tests;

pub use breakdown::{Breakdown, Window};
pub use cause::Diagnosis;
pub use client_totals::{ClientTotals, Load};
pub use impact::{Impact, Period, RequestStats};
pub use load_shares::LoadShares;
pub use stage::StageTimes;
