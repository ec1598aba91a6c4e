//! Renames namespaces, so that one cluster's log can be replayed against copies of its namespaces.

use std::{borrow::Cow, collections::BTreeMap};

use kperf_sdk::Failure;

/// Patterns and their replacements. The first matching pattern wins.
#[derive(Debug, Default)]
pub(crate) struct Rename(Vec<(Pattern, Pattern)>);

/// A name with at most one `*`, which matches any text.
#[derive(Debug)]
struct Pattern {
    before: String,
    after: Option<String>,
}

impl Pattern {
    fn new(text: &str) -> Self {
        let (before, after) = match text.split_once('*') {
            Some((before, after)) => (before, Some(after.to_owned())),
            None => (text, None),
        };
        Self {
            before: before.to_owned(),
            after,
        }
    }

    /// Returns the text that `*` matches in `name`, or `None` if the pattern does not match.
    fn find<'a>(&self, name: &'a str) -> Option<&'a str> {
        let rest = name.strip_prefix(&*self.before)?;
        match &self.after {
            Some(after) => rest.strip_suffix(&**after),
            None => rest.is_empty().then_some(""),
        }
    }
}

impl Rename {
    pub(crate) fn new(patterns: BTreeMap<String, String>) -> Result<Self, Failure> {
        let several = |text: &str| text.matches('*').count() > 1;
        if let Some((from, to)) = patterns
            .iter()
            .find(|(from, to)| several(from) || several(to))
        {
            return Err(Failure::invalid_config(
                "namespaces",
                format!("invalid rename `{from}: {to}`: each side may contain at most one `*`"),
            ));
        }
        let patterns = patterns.iter();
        let patterns = patterns.map(|(from, to)| (Pattern::new(from), Pattern::new(to)));
        Ok(Self(patterns.collect()))
    }

    pub(crate) fn namespace<'a>(&self, name: &'a str) -> Cow<'a, str> {
        let mut patterns = self.0.iter();
        let renamed = patterns.find_map(|(from, to)| {
            let part = from.find(name)?;
            Some(match &to.after {
                Some(after) => format!("{}{part}{after}", to.before),
                None => to.before.clone(),
            })
        });
        renamed.map_or(Cow::Borrowed(name), Cow::Owned)
    }

    /// Renames a user or group, because the names of service accounts contain their namespace.
    pub(crate) fn user(&self, name: &str) -> String {
        let beginnings = ["system:serviceaccount:", "system:serviceaccounts:"];
        let account = |before| Some((before, name.strip_prefix(before)?));
        let Some((before, rest)) = beginnings.into_iter().find_map(account) else {
            return name.to_owned();
        };
        let (namespace, account) = rest.split_at(rest.find(':').unwrap_or(rest.len()));
        format!("{before}{}{account}", self.namespace(namespace))
    }

    pub(crate) fn path(&self, path: &str) -> String {
        let Some((before, rest)) = path
            .split_once("/namespaces/")
            .filter(|_| !self.0.is_empty())
        else {
            return path.to_owned();
        };
        let (name, after) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
        format!("{before}/namespaces/{}{after}", self.namespace(name))
    }
}

#[cfg(test)]
mod tests;
