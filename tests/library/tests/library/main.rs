//! Tests that call the host's crates, and often compare them with the binary. They are apart from the end-to-end tests, so
//! that an edit in the host does not rebuild those.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    reason = "a panic is how a test fails"
)]

mod builtin_plugin_names;
mod completions_and_man;
mod dependency_rules;
mod full_screen;
mod help_pages;
mod html_gateway_response;
mod kubelet_trace;
mod mutated_values;
mod network_tool_parsers;
mod rbac_page;
mod reference;
mod released_interface;
mod scraper_behind_balancer;
