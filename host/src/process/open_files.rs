//! The open file limit, which mainly limits the number of connections.

use nix::sys::resource::{Resource, getrlimit, rlim_t, setrlimit};

/// `OPEN_MAX` on macOS, which reports an unlimited hard limit but may reject values above this.
const ALWAYS_ALLOWED: rlim_t = 10_240;

/// Raises the soft limit to the hard limit. Shells set 1024 for programs that call `select`, but some scenarios need
/// thousands of connections. A failure is ignored here, and shows up later as a connection error.
pub fn allow_most() {
    if let Ok((soft, hard)) = getrlimit(Resource::RLIMIT_NOFILE)
        && soft < hard
    {
        let take = |most| setrlimit(Resource::RLIMIT_NOFILE, most, hard);
        take(hard)
            .or_else(|_| take(ALWAYS_ALLOWED.clamp(soft, hard)))
            .ok();
    }
}

#[cfg(test)]
mod tests {
    use nix::sys::resource::RLIM_INFINITY;

    use super::*;

    #[test]
    fn nothing_is_left_that_could_be_had() {
        allow_most();
        let (soft, hard) = getrlimit(Resource::RLIMIT_NOFILE).unwrap();
        let is_unlimited = hard == RLIM_INFINITY;
        assert!(soft == hard || is_unlimited && soft >= ALWAYS_ALLOWED);
    }
}
