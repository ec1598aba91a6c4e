//! Cargo enables only the features that the selected packages need, so `cargo test -p NAME` would build the third-party
//! crates again. This empty crate enables all features of the workspace, and the other packages have it as a
//! dev-dependency. `tests/sim/project/workspace_features.rs` checks that no feature is missing.
