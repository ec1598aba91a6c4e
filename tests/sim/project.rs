//! The repository itself: its structure, its manual and its generated files.

mod builtin_plugin_names;
pub(crate) mod dependency_rules;
mod documentation;
mod rbac_page;
pub(crate) mod reference;
mod source_archive;
mod workspace_features;
