//! Input files: their formats, limits and errors, and `validate`.

mod cancelled_settings;
mod file_encodings;
mod file_types;
mod flag_values;
mod ineffective_experiments;
mod inline_manifests;
mod input_limits;
mod invalid_input;
mod large_inputs;
mod multiple_files;
mod name_collisions;
pub(crate) mod unused_input;
mod unused_request_keys;
mod unused_search_input;
mod unused_variables;
mod unused_workload_keys;
mod validate_json;
mod validation_consistency;
mod value_types;
mod variables;
mod workload_files;
