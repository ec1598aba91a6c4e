//! The summary, the exporters, and the commands that read stored reports.

mod breakdown_outputs;
mod component_outputs;
mod exporters;
pub(crate) mod golden_output;
mod intervals;
mod markdown_output;
pub(crate) mod merge_command;
mod output_url_redaction;
mod relevant_findings;
mod report_command;
mod report_layout;
mod terminal_sanitising;
mod terminal_summary;
mod workflow_outputs;
