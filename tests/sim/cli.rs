//! Commands and flags that are not specific to one kind of run.

mod audit_log_users;
mod check_command;
mod data_command;
pub(crate) mod new_command;
mod node_pools;
mod suggested_commands;
mod target_flags;
mod usage_error_hints;
mod virtual_node_warnings;
