//! Generates `docs/reference/` and `docs/schemas/`, and fails if the committed files differ. Set `KPERF_BLESS=1` to
//! rewrite them.

mod builtin_plugins;
mod cli_page;
mod environment_variables;
mod file_format_pages;
mod file_schemas;
mod flag_list;
mod incident_schema;
mod markdown;
mod metrics_and_findings;
mod plugins_page;
mod profile_schema;
mod schema_to_markdown;
mod schema_validation;
mod shared_rows;
mod variable_schema;

use kperf_input::keys::schema as key_schema;
