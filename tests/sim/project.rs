//! The repository itself: its manual, its source archive and its Cargo features.

mod documentation;
mod source_archive;
mod workspace_features;
