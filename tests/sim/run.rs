//! The lifecycle of a run: preview, set-up, thresholds, signals, cleanup and result.

mod benchmark_thresholds;
mod cleanup_list;
mod cleanup_ownership;
mod cleanup_waves;
mod common_features;
mod dry_run_outputs;
mod earlier_reports;
mod early_rejection;
mod failed_setup;
mod leftover_advice;
mod live_thresholds;
mod load_cleanup;
mod load_interruptions;
mod load_setup;
mod measured_period;
mod object_thresholds;
mod result_consistency;
mod safeguards;
mod server_warnings;
mod shutdown;
mod tenant;
mod time_limits;
mod uncertainty;
mod uncounted_drops;
mod unfinished_work;
mod unmeasured_work;
