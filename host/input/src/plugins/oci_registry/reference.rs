//! `oci://HOST/REPOSITORY:TAG`: the name of a plugin in a registry.

use std::{fmt, str::FromStr};

use anyhow::{Context as _, bail, ensure};

/// The prefix of a registry reference.
pub const SCHEME: &str = "oci://";

/// A reference as defined by the OCI distribution specification. The host is always explicit.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Reference {
    /// Host name or address, with the port if one was given.
    pub host: String,
    /// Path within the registry.
    pub(crate) repository: String,
    /// `latest` if neither tag nor digest was given. `None` if there is a digest, which takes precedence.
    pub tag: Option<String>,
    /// `sha256:` and the hexadecimal digest of the manifest.
    pub digest: Option<String>,
}

impl Reference {
    /// The version to request from the registry: the digest, or else the tag.
    pub fn version(&self) -> &str {
        let version = self.digest.as_deref().or(self.tag.as_deref());
        version.unwrap_or("latest")
    }

    /// The same repository, pinned to `digest`.
    pub fn with_digest(&self, digest: &str) -> Self {
        Self {
            tag: None,
            digest: Some(digest.to_owned()),
            ..self.clone()
        }
    }
}

impl FromStr for Reference {
    type Err = anyhow::Error;

    fn from_str(text: &str) -> anyhow::Result<Self> {
        parse(text).with_context(|| {
            format!("invalid registry reference `{text}`; expected {SCHEME}HOST/NAME:TAG or {SCHEME}HOST/NAME@sha256:DIGEST")
        })
    }
}

pub(super) fn check_digest(digest: &str) -> anyhow::Result<()> {
    let hex = digest
        .strip_prefix("sha256:")
        .context("only sha256 digests are supported")?;
    let is_hex = |byte: u8| matches!(byte, b'0'..=b'9' | b'a'..=b'f');
    ensure!(
        hex.len() == 64 && hex.bytes().all(is_hex),
        "a digest must have 64 lower-case hexadecimal digits"
    );
    Ok(())
}

fn parse(text: &str) -> anyhow::Result<Reference> {
    let name = text
        .strip_prefix(SCHEME)
        .context("the scheme must be oci://")?;
    let (name, digest) = match name.split_once('@') {
        Some((name, digest)) => (name, Some(digest.to_owned())),
        None => (name, None),
    };
    if let Some(digest) = &digest {
        check_digest(digest)?;
    }
    let (host, path) = name
        .split_once('/')
        .context("the repository name is missing")?;
    let (repository, tag) = match path.split_once(':') {
        Some((repository, tag)) => (repository, Some(tag.to_owned())),
        None => (path, None),
    };
    let is_host = |byte: u8| byte.is_ascii_alphanumeric() || b".-:[]".contains(&byte);
    ensure!(
        !host.is_empty() && host.bytes().all(is_host),
        "invalid host `{host}`"
    );
    let is_part = |part: &str| {
        let is_allowed = |byte: u8| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'.' | b'_' | b'-');
        part.bytes().all(is_allowed) && part.starts_with(|c: char| c.is_ascii_alphanumeric())
    };
    if !repository.split('/').all(is_part) {
        bail!(
            "invalid repository `{repository}`: use lower-case letters, digits, `.`, `_` and `-`, and start each path segment with a letter or digit"
        );
    }
    if let Some(tag) = &tag {
        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
        ensure!(
            (1..=128).contains(&tag.len())
                && tag.bytes().all(is_allowed)
                && !tag.starts_with(['.', '-']),
            "invalid tag `{tag}`"
        );
    }
    let tag = match &digest {
        Some(_) => None,
        None => Some(tag.unwrap_or_else(|| "latest".to_owned())),
    };
    Ok(Reference {
        host: host.to_ascii_lowercase(),
        repository: repository.to_owned(),
        tag,
        digest,
    })
}

impl fmt::Display for Reference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let separator = if self.digest.is_some() { '@' } else { ':' };
        let (host, repository, version) = (&self.host, &self.repository, self.version());
        write!(f, "{SCHEME}{host}/{repository}{separator}{version}")
    }
}

#[cfg(test)]
mod tests;
