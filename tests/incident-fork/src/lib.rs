//! The incident benchmark as a third-party plugin. `build.rs` provides the sources.

include!(concat!(env!("OUT_DIR"), "/lib.rs"));
