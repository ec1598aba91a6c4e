//! Identifies this machine and its network.

/// Returns the host name, or an empty string if there is none.
pub fn hostname() -> String {
    nix::unistd::gethostname()
        .map(|name| name.to_string_lossy().into_owned())
        .unwrap_or_default()
}

/// Returns an ID that is equal for processes that share ports; empty if unknown.
#[cfg(target_os = "linux")]
pub fn network_namespace() -> String {
    let boot = std::fs::read_to_string("/proc/sys/kernel/random/boot_id");
    let namespace = std::fs::read_link("/proc/self/ns/net");
    match (boot, namespace) {
        (Ok(boot), Ok(namespace)) => format!("{} {}", boot.trim(), namespace.display()),
        _ => String::new(),
    }
}

/// Systems other than Linux have only one network per machine, so the host name identifies it.
#[cfg(not(target_os = "linux"))]
pub fn network_namespace() -> String {
    hostname()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hostname_and_network_namespace_are_not_empty() {
        assert_ne!(hostname(), "");
        assert_ne!(network_namespace(), "");
    }
}
