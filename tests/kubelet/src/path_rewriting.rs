//! Rewrites container paths in strings to the host paths of their volumes.

use std::path::PathBuf;

/// Pairs of mount path and host path.
#[derive(Clone, Debug, Default)]
pub(crate) struct Mounts(Vec<(String, PathBuf)>);

impl Mounts {
    /// Sorts the longest paths first, so that nested mounts take precedence.
    pub(crate) fn new(mut mounts: Vec<(String, PathBuf)>) -> Self {
        mounts.sort_by_key(|(path, _)| std::cmp::Reverse(path.len()));
        Self(mounts)
    }

    /// Translates a container path to a host path, if it is inside a mount.
    pub(crate) fn host_path(&self, path: &str) -> Option<PathBuf> {
        self.0.iter().find_map(|(mount, host_path)| {
            let rest = path.strip_prefix(mount.as_str())?;
            match rest.strip_prefix('/') {
                Some(rest) => Some(host_path.join(rest)),
                None => rest.is_empty().then(|| host_path.clone()),
            }
        })
    }

    /// Replaces every container path in the text that is inside a mount.
    pub(crate) fn rewrite(&self, text: &str) -> String {
        let mut rewritten = String::with_capacity(text.len());
        let mut rest = text;
        let mut previous = None;
        while let Some(next) = rest.chars().next() {
            let matched = (next == '/' && !previous.is_some_and(is_path_char))
                .then(|| self.match_prefix(rest))
                .flatten();
            let consumed = match matched {
                Some((mount_length, host_path)) => {
                    rewritten.push_str(&host_path);
                    mount_length
                }
                None => {
                    rewritten.push(next);
                    next.len_utf8()
                }
            };
            previous = rest[..consumed].chars().next_back();
            rest = &rest[consumed..];
        }
        rewritten
    }

    /// If the text starts with a mount path, returns the length of that path and the mount's host path.
    fn match_prefix(&self, text: &str) -> Option<(usize, String)> {
        self.0.iter().find_map(|(mount, host_path)| {
            let rest = text.strip_prefix(mount.as_str())?;
            let at_boundary = rest
                .chars()
                .next()
                .is_none_or(|c| c == '/' || !is_path_char(c));
            at_boundary.then(|| (mount.len(), host_path.display().to_string()))
        })
    }
}

/// Whether a character can be part of a path or host name. A slash after such a character does not start a new path.
fn is_path_char(c: char) -> bool {
    c.is_alphanumeric() || matches!(c, '/' | '.' | '_' | '-' | '~')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rewrites_mount_paths_only_at_path_boundaries() {
        let mounts = Mounts::new(vec![
            ("/etc/app".to_owned(), "/real/a".into()),
            ("/etc/app/tls".to_owned(), "/real/t".into()),
        ]);
        for (text, expected) in [
            ("/etc/app", "/real/a"),
            ("/etc/app/x.yaml", "/real/a/x.yaml"),
            ("/etc/app/tls/ca.crt", "/real/t/ca.crt"),
            ("--tls=/etc/app/tls", "--tls=/real/t"),
            (
                "cat '/etc/app/x' >/etc/app/y; ls /etc/app",
                "cat '/real/a/x' >/real/a/y; ls /real/a",
            ),
            ("/etc/application", "/etc/application"),
            ("/etc/app.d", "/etc/app.d"),
            ("/old/etc/app", "/old/etc/app"),
            ("http://host/etc/app", "http://host/etc/app"),
            ("/etc", "/etc"),
            ("größe:/etc/app", "größe:/real/a"),
            ("", ""),
        ] {
            assert_eq!(mounts.rewrite(text), expected);
        }
        assert_eq!(mounts.host_path("/etc/app/tls/x"), Some("/real/t/x".into()));
        assert_eq!(mounts.host_path("/etc/app"), Some("/real/a".into()));
        assert_eq!(mounts.host_path("/etc/apps"), None);
    }
}
