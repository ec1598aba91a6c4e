//! The exit codes of a run, as the manual documents them.

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Exit {
    Success = 0,
    Failure = 1,
    Usage = 2,
    NotPassed = 3,
    Target = 4,
    Plugin = 5,
    Output = 6,
    Leftovers = 7,
    Interrupted = 130,
}
