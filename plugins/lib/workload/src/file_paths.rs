//! Resolves the relative paths of files that a workload refers to.

use kperf_sdk::Failure;

/// Turns the failure to read a missing, forbidden, oversized or undecodable file into a rejection of the input.
pub fn reject_unreadable(failure: Failure) -> Failure {
    match &*failure.code {
        "not-found" | "denied" | "too-large" | "invalid" => {
            Failure::invalid_config("", failure.message)
        }
        _ => failure,
    }
}

/// Joins `path` to `directory` as ClusterLoader2 does, even if `path` starts with `/`. Resolves `.` and `..` where
/// possible.
pub fn join(directory: &str, path: &str) -> String {
    let mut parts: Vec<&str> = Vec::new();
    for part in directory.split('/').chain(path.split('/')) {
        match part {
            "" | "." => {}
            ".." if parts.last().is_some_and(|last| *last != "..") => {
                parts.pop();
            }
            part => parts.push(part),
        }
    }
    let root = if directory.starts_with('/') { "/" } else { "" };
    format!("{root}{}", parts.join("/"))
}

/// Returns the parent directory of a path, which is empty for a bare file name.
pub fn parent_directory(path: &str) -> &str {
    path.rsplit_once('/').map_or("", |(directory, _)| directory)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn resolves_paths_relative_to_referencing_file() {
        assert_eq!(join("", "a.yaml"), "a.yaml");
        assert_eq!(join("x/y", "../m/a.yaml"), "x/m/a.yaml");
        assert_eq!(join("x", "../../a.yaml"), "../a.yaml");
        assert_eq!(join("x", "/modules/a.yaml"), "x/modules/a.yaml");
        assert_eq!(join("/x", "./a.yaml"), "/x/a.yaml");
        assert_eq!(parent_directory("x/y/config.yaml"), "x/y");
        assert_eq!(parent_directory("config.yaml"), "");
    }
}
