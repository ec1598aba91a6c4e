//! The state of one command, from its start to the end of the process.

/// Everything that the runs of one command share. The binary creates one value, and passes it down.
///
/// Each field is a handle, so clones are cheap and share their state. Code that needs one part takes only that handle.
#[derive(Clone, Default)]
#[non_exhaustive]
pub struct Invocation {}
