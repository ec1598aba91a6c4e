//! Tests of the tool's commands and of the parser of its output.

mod captured_outputs;
mod command_plan;
mod edge_cases;
