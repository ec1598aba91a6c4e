//! Plugins: their installation, grants, sandbox and authoring tools.

mod attacks;
mod benchmark_interface;
mod grants;
mod misbehaving_plugins;
mod oci_registry_credentials;
mod plugin_compilation;
mod plugin_diagnostics;
mod plugin_install;
mod plugin_lock;
mod plugin_manifest;
mod plugin_projects;
mod plugin_roles;
mod plugin_test_command;
mod plugin_usage;
