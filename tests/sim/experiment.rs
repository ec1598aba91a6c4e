//! Experiments, their tables, and the comparison of stored reports.

mod compare_command;
mod compare_stored_runs;
mod cpu_columns;
mod described_metrics;
mod experiment_input;
mod experiment_outputs;
mod experiment_runs;
mod gate_agreement;
mod gate_evidence;
mod gate_failed_runs;
mod gate_inconclusive_runs;
mod gate_proof;
mod gate_repetitions;
mod gated_metrics;
mod report_tables;
mod run_variation;
mod shared_bounds;
mod table_gate_scope;
mod table_messages;
mod table_uncertainty;
mod variant_differences;
