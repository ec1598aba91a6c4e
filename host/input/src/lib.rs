//! User input: file format detection, load profiles, durations and other values with units.
#![cfg_attr(not(test), warn(clippy::print_stderr))]
#![warn(clippy::disallowed_methods)]

pub mod benchmark_file;
pub mod common_keys;
pub mod document;
pub mod duration;
mod field_types;
pub mod file_types;
pub mod format_detection;
pub mod keys;
pub mod open_file;
pub mod overrides;
pub mod plugins;
pub mod profile;
pub mod query_formats;
pub mod report_files;
pub mod request_config;
pub mod settings;
pub mod units;
pub mod variables;
pub mod warning;
pub mod yaml_value;
