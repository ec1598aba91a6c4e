//! The open file limit, which mainly limits the number of connections.

use nix::sys::resource::{Resource, getrlimit, rlim_t, setrlimit};

/// `OPEN_MAX` on macOS, which reports an unlimited hard limit but may reject values above this.
const FALLBACK_LIMIT: rlim_t = 10_240;

/// Raises the soft limit to the hard limit. Shells set 1024 for programs that call `select`, but some scenarios need
/// thousands of connections. A failure is ignored here, and shows up later as a connection error.
pub fn raise_limit() {
    if let Ok((soft, hard)) = getrlimit(Resource::RLIMIT_NOFILE)
        && soft < hard
    {
        let set_soft_limit = |limit| setrlimit(Resource::RLIMIT_NOFILE, limit, hard);
        set_soft_limit(hard)
            .or_else(|_| set_soft_limit(FALLBACK_LIMIT.clamp(soft, hard)))
            .ok();
    }
}

#[cfg(test)]
mod tests {
    use nix::sys::resource::RLIM_INFINITY;

    use super::*;

    #[test]
    fn raises_soft_limit_to_hard_limit() {
        raise_limit();
        let (soft, hard) = getrlimit(Resource::RLIMIT_NOFILE).unwrap();
        let is_unlimited = hard == RLIM_INFINITY;
        assert!(soft == hard || is_unlimited && soft >= FALLBACK_LIMIT);
    }
}
